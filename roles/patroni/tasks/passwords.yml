---
# SPDX-License-Identifier: Apache-2.0
- name: passwords | Ask who leads
  holdfast.persistence.patroni_cluster_info:
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  register: __patroni_cluster

- name: passwords | Change the passwords on the primary and reload the pools at once
  holdfast.persistence.postgresql_passwords:
    users: "{{ __patroni_passwords }}"
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    pools:
      hosts: "{{ dict(__patroni_balancers | zip(__patroni_balancers | map('extract', cluster_addresses))) }}"
      port: "{{ cluster_ports.pgbouncer }}"
      passwords: >-
        {{ [cluster_pgbouncer_console_password]
           + query('ansible.builtin.file', *query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/pgbouncer_console.previous')) }}
      ca_cert: "{{ __patroni_ca_file }}"
      client_cert: "{{ __patroni_tls_file }}"
  vars:
    __patroni_balancers: "{{ groups['balancer'] | default([]) }}"
  when: __patroni_cluster.leader | default('') == inventory_hostname
