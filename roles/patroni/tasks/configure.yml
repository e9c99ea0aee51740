---
# SPDX-License-Identifier: Apache-2.0
- name: configure | Warn where quorum commit is missing
  ansible.builtin.debug:
    msg: >-
      WARNING: Patroni {{ cluster_platform.patroni.version }} of Debian {{ ansible_facts['distribution_release'] }} has no quorum commit;
      so `synchronous` is used for patroni_synchronous_mode. That is as safe, but a commit waits for one fixed replica, not for the fastest.
  run_once: true
  when: patroni_synchronous_mode == 'quorum' and not cluster_platform.patroni.quorum

- name: configure | Refuse a standby cluster that follows nobody
  ansible.builtin.assert:
    that: patroni_standby_cluster.host is defined
    fail_msg: >-
      patroni_standby_cluster has no host, only {{ patroni_standby_cluster.keys() | join(', ') }}: name the primary of the other site, or take
      the variable out of the inventory. Nothing was changed.
    quiet: true
  when: patroni_standby_cluster | length > 0

- name: configure | Look at the command that powers hosts off
  ansible.builtin.stat:
    path: "{{ patroni_fencing_command | first }}"
    get_checksum: false
    get_mime: false
  register: __patroni_fencing_found
  when: __patroni_fencing

- name: configure | Refuse a command that can't be run
  ansible.builtin.assert:
    that:
      - __patroni_fencing_found.stat.executable | default(false)
      - patroni_fencing_command | first is match('/')
      - patroni_fencing_silence | float >= 1
    fail_msg: >-
      patroni_fencing_command begins with '{{ patroni_fencing_command | first }}', patroni_fencing_silence is {{ patroni_fencing_silence }};
      allowed are the absolute path of a program that {{ inventory_hostname }} can execute, and 1 second or more. Nothing was changed.
    quiet: true
  when: __patroni_fencing

# PostgreSQL would not start again with the name of a file that is missing.
- name: configure | Refuse tls_revoked until the tag tls has brought the list
  ansible.builtin.slurp:
    src: "{{ __patroni_revoked_file }}"
  when: tls_revoked | default([]) | length > 0 and not ansible_check_mode

- name: configure | Refuse a data directory of another cluster
  holdfast.persistence.patroni_data_directory:
    path: "{{ patroni_data_dir }}"
    cluster_name: "{{ cluster_name }}"
    version: "{{ cluster_platform.postgresql.version }}"
    # A Patroni whose host has moved shows the certificate of the former address until the reload that follows.
    url: "{{ 'localhost' | holdfast.persistence.url(cluster_ports.patroni) if inventory_hostname in __patroni_moved else cluster_patroni_connection.url }}"
    peers: "{{ cluster_groups.postgresql | reject('in', __patroni_moved + [inventory_hostname]) | map('extract', cluster_addresses)
      | map('holdfast.persistence.url', cluster_ports.patroni) }}"
    # Peers that are down are the usual case of a first run; waiting longer for each adds up.
    timeout: 2
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_patroni_connection }}"
  register: __patroni_data

- name: configure | Refuse settings that the running PostgreSQL would not take
  holdfast.persistence.postgresql_settings:
    parameters: "{{ __patroni_dynamic.postgresql.parameters | combine(__patroni_local_parameters) }}"
    extension_prefixes: "{{ patroni_extension_prefixes }}"
    library_dir: "{{ cluster_platform.postgresql.bin_dir | dirname }}/lib"
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
  # What one host can't start with is sent to none: the settings are the whole cluster's.
  any_errors_fatal: true

- name: configure | See whether the member still takes what members of an earlier release show
  ansible.builtin.find:
    paths: "{{ __patroni_config_file | dirname }}"
    patterns: "{{ __patroni_config_file | basename }}"
    contains: '.*hostssl replication replicator 127[.]0[.]0[.]1/32 scram-sha-256 clientcert=verify-ca'
  register: __patroni_former
  when: __patroni_data.state != 'empty'

- name: configure | Look at the certificates
  ansible.builtin.import_tasks: certificates.yml

- name: configure | Write Patroni's configuration and callback, make the folders of data and WAL
  holdfast.persistence.files:
    files: "{{ __patroni_folders + __patroni_wanted_files }}"
  register: __patroni_files
