---
# SPDX-License-Identifier: Apache-2.0
# Imports a database from a running PostgreSQL server; see specs/import_postgresql.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: import_postgresql

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Import into PostgreSQL
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Require confirmation
      ansible.builtin.assert:
        that: __options.confirm_import == cluster_plan.name or ansible_check_mode
        fail_msg: >-
          Nothing was changed. This would {{ 'block all logins to the source' if __options.import_action == 'cutover' else 'discard the copy' }}.
          To continue, rerun the playbook with -e confirm_import={{ cluster_plan.name }} (the current value is '{{ __options.confirm_import }}').
        quiet: true
      run_once: true
      when: __options.import_action in ['cutover', 'rollback'] or 'recopy' in __options.import_accept

    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Find the Patroni leader
      ansible.builtin.import_tasks: _common/tasks/find_leader.yml

    - name: Check that the cluster has a primary
      ansible.builtin.assert:
        that: __asked_patroni.result.leader | default('') in ansible_play_hosts
        fail_msg: Nothing was changed. The cluster has no primary. Run status.yml.
        quiet: true
      run_once: true

    # Every member saves the CA certificate, because the subscription continues on another after a failover.
    - name: Perform the import action
      holdfast.persistence._postgresql_import:
        action: "{{ __options.import_action }}"
        is_primary: "{{ inventory_hostname == __asked_patroni.result.leader }}"
        source: "{{ lookup('holdfast.persistence._secret_value', __options.import_source) }}"
        source_ca: "{{ __options.import_source_ca }}"
        database: "{{ __options.import_database }}"
        roles: "{{ __options.import_roles }}"
        accept: "{{ __options.import_accept }}"
        max_retained_wal: "{{ __options.import_max_retained_wal }}"
        stall_timeout: "{{ __options.import_timeout }}"
        reverse: "{{ __options.import_reverse }}"
        reverse_hosts: "{{ [__options.import_reverse_host] | select | list or cluster_plan.group_addresses[__import_entry].values() | list }}"
        reverse_port: "{{ __options.import_reverse_port or cluster_plan.ports['haproxy_read_write' if __import_entry == 'balancer' else 'postgresql'] }}"
        patroni: "{{ cluster_plan.patroni.connection }}"
        auth_sql: "{{ lookup('ansible.builtin.file', playbook_dir ~ '/../roles/patroni/files/pgbouncer.sql') }}"
        auth_databases: "{{ cluster_plan.patroni.auth_databases }}"
        data_dir: "{{ cluster_plan.patroni.data_dir }}"
        bin_dir: "{{ cluster_plan.patroni.installation.bin_dir }}"
        port: "{{ cluster_plan.ports.postgresql }}"
      vars:
        __import_entry: "{{ 'balancer' if cluster_plan.groups.balancer else 'postgresql' }}"
      register: __import

    - name: Manage the slot of the reverse replication on the replicas
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: slots.yml
        rolespec_validate: false
      vars:
        __patroni_operation_slots: "{{ hostvars[__asked_patroni.result.leader].__import.slots }}"
      when: __options.import_action != 'copy' and not ansible_check_mode and __patroni_operation_slots | length > 0

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __import.summary }}"
      when: inventory_hostname == __asked_patroni.result.leader
