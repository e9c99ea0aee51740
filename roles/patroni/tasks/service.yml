---
# SPDX-License-Identifier: Apache-2.0
- name: service | Show what check mode can't look at
  ansible.builtin.debug:
    msg: >-
      Patroni does not run here yet: would wait for the member, declare the dynamic configuration,
      {{ (__patroni_system_users + cluster_declared.patroni_users) | length }} users and {{ cluster_declared.patroni_databases | length }} databases.
  when: ansible_check_mode and __patroni_unit.state != 'active'

# Settings with which PostgreSQL can't start stand in etcd, where only a declaration takes them back: waiting for the member first would be
# waiting for ever.
- name: service | Ask Patroni whether PostgreSQL is down
  holdfast.persistence.ask:
    module: holdfast.persistence.patroni_cluster_info
    options: "{{ cluster_patroni_connection }}"
  register: __patroni_asked
  when: not ansible_check_mode or __patroni_unit.state == 'active'

- name: service | Declare the dynamic configuration while PostgreSQL is down, for the next start
  holdfast.persistence.patroni_config:
    config: "{{ __patroni_dynamic | combine(__patroni_standby_keys) }}"
    purge: "{{ patroni_purge }}"
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    extension_prefixes: "{{ patroni_extension_prefixes }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  vars:
    # Of the cluster that the first host tells; __patroni_standby_keys reads it.
    __patroni_cluster: "{{ __patroni_asked.result }}"
  run_once: true
  when: __patroni_down | length > 0

- name: service | Wait until the member runs or follows
  holdfast.persistence.patroni_cluster_info:
    wait: "{{ patroni_start_timeout }}"
    monitor_password: "{{ cluster_postgresql_rewind_password }}"
    expect:
      members: ["{{ inventory_hostname }}"]
      minimum_synchronous: "{{ 0 if patroni_synchronous_mode == 'asynchronous'
        else [patroni_synchronous_node_count, ansible_play_hosts | length - 1] | min }}"
    unit: patroni.service
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  register: __patroni_cluster
  when: not ansible_check_mode or __patroni_unit.state == 'active'

- name: service | Use the certificate on disk
  ansible.builtin.import_tasks: certificate.yml

- name: service | Warn where the inventory and the cluster differ about which site leads
  ansible.builtin.debug:
    msg: >-
      WARNING: {{ 'This is a standby cluster, but patroni_standby_cluster is empty: promote it with promote_cluster.yml, or declare which server it follows.'
      if __patroni_is_standby else 'patroni_standby_cluster is declared, but this cluster leads: take the variable out of the inventory, or use '
      ~ 'demote_cluster.yml.' }} Nothing was changed about it.
  run_once: true
  when:
    - not ansible_check_mode or __patroni_unit.state == 'active'
    - (__patroni_is_standby | bool) != (patroni_standby_cluster | length > 0)

- name: service | Declare the dynamic configuration
  holdfast.persistence.patroni_config:
    config: "{{ __patroni_dynamic | combine(__patroni_standby_keys) }}"
    purge: "{{ patroni_purge }}"
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    extension_prefixes: "{{ patroni_extension_prefixes }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  run_once: true
  when: not ansible_check_mode or __patroni_unit.state == 'active'
