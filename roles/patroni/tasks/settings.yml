---
# SPDX-License-Identifier: Apache-2.0
- name: settings | Ask who leads
  holdfast.persistence.patroni_cluster_info:
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  register: __patroni_cluster
  # In check mode on a bare host nobody answers yet.
  when: not ansible_check_mode or __patroni_unit.state | default('') == 'active'

# Pools keep a server connection with the settings of its start, so a change reaches clients only through new connections.
- name: settings | Keep the settings of databases and users, and renew the pools' connections
  holdfast.persistence.postgresql_session_defaults:
    databases: "{{ cluster_declared.patroni_databases | selectattr('settings', 'defined') }}"
    roles: "{{ __patroni_role_settings }}"
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    pools: >-
      {{ {'hosts': dict(groups['balancer'] | zip(groups['balancer'] | map('extract', cluster_addresses))),
          'port': cluster_ports.pgbouncer, 'password': cluster_pgbouncer_console_password,
          'ca_cert': __patroni_ca_file, 'client_cert': __patroni_tls_file}
         if groups['balancer'] | default([]) | length > 0 else omit }}
  when: __patroni_cluster.leader | default('') == inventory_hostname and not __patroni_is_standby
