---
# SPDX-License-Identifier: Apache-2.0
# After a migration: the pools' connections to PostgreSQL are made anew, on one balancer after the other. No client sees an error.
# `-e renew_pools_database=orderdb`; `-e renew_pools_wait=60` waits longer for transactions under way.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: renew_pools

- name: Give the pools of a database new connections
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Give the pools new connections
      holdfast.persistence.pgbouncer_pool:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
        state: reconnected
        database: "{{ __options.renew_pools_database }}"
        wait: "{{ __options.renew_pools_wait }}"
      register: __renew_pools

    - name: Show which transactions still run
      ansible.builtin.debug:
        msg: >-
          After {{ __options.renew_pools_wait }} s transactions of {{ __renew_pools.pending | join(', ') }} still run; their connections are
          renewed when they end.
      when: __renew_pools.pending | length > 0

- name: Tell what was renewed
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: false
  tasks:
    - name: Refuse a database that nobody declared
      ansible.builtin.assert:
        that: >-
          __options.renew_pools_database in cluster_plan.patroni.database_names
          or ansible_play_hosts_all | map('extract', hostvars) | map(attribute='__renew_pools.known') is any
        fail_msg: >-
          No balancer knows a database {{ __options.renew_pools_database }}, and it is not among patroni_databases
          ({{ cluster_plan.patroni.database_names | join(', ') }}). Nothing was renewed.
        quiet: true
      run_once: true

    - name: Tell what was renewed
      ansible.builtin.debug:
        msg: "{{ __renew_pools.renewed | join(', ') | default('no connections', true) }}"
