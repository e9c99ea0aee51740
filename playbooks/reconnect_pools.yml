---
# SPDX-License-Identifier: Apache-2.0
# Recycles PgBouncer server connections after a schema migration; see specs/reconnect_pools.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: reconnect_pools

- name: Recycle the PgBouncer server connections
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Recycle the server connections
      holdfast.persistence.pgbouncer_pool:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
        state: reconnected
        database: "{{ __options.reconnect_pools_database }}"
        wait: "{{ __options.reconnect_pools_timeout }}"
      register: __reconnect_pools

    - name: Report transactions that are still running
      ansible.builtin.debug:
        msg: >-
          Transactions in {{ __reconnect_pools.pending | join(', ') }} are still running after {{ __options.reconnect_pools_timeout }} seconds.
          Each connection will be recycled when its transaction finishes.
      when: __reconnect_pools.pending | length > 0

- name: Report which pools were recycled
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: false
  tasks:
    - name: Fail if the database is unknown
      ansible.builtin.assert:
        that: >-
          __options.reconnect_pools_database in cluster_plan.patroni.database_names
          or ansible_play_hosts_all | map('extract', hostvars) | map(attribute='__reconnect_pools.known') is any
        fail_msg: >-
          Unknown database {{ __options.reconnect_pools_database }}. It was not found on any load balancer or in patroni_databases
          ({{ cluster_plan.patroni.database_names | join(', ') }}). No connections were recycled.
        quiet: true
      run_once: true

    - name: Report which pools were recycled
      ansible.builtin.debug:
        msg: "{{ __reconnect_pools.renewed | join(', ') | default('no connections', true) }}"
