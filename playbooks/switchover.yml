---
# SPDX-License-Identifier: Apache-2.0
# Promotes a replica. PgBouncer clients are paused during the switchover and receive no errors.
# `-e switchover_candidate=node2` selects the new leader, and `-e switchover_other_zone=true` requires it to be in a different zone.
# Each balancer resumes its pools automatically, even if the playbook is interrupted.
# `-e switchover_engine=valkey` promotes a Valkey replica instead.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: switchover

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: switchover
    __needs_facts: false
  when: __options.switchover_engine == 'postgresql'

- name: Switch PostgreSQL over
  hosts: "postgresql:balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: switchover
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
      when: __options.switchover_engine == 'postgresql'

- name: Switch over to a Valkey replica
  hosts: "valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  run_once: true
  tasks:
    - name: Skip this play for a PostgreSQL switchover
      ansible.builtin.meta: end_play
      when: __options.switchover_engine != 'valkey'

    - name: Check that Valkey is in replication mode
      ansible.builtin.assert:
        that: cluster_plan.valkey.mode == 'replication'
        fail_msg: Nothing was changed. Switchover requires valkey_mode=replication. To fail over a shard, use holdfast.persistence.valkey_failover.
        quiet: true

    - name: Reject PostgreSQL-only options
      ansible.builtin.assert:
        that: not (__options.switchover_candidate or __options.switchover_other_zone)
        fail_msg: >-
          Nothing was changed. switchover_candidate and switchover_other_zone apply only to PostgreSQL.
          To prefer a Valkey host, give it a lower replica-priority in valkey_settings.
        quiet: true

    - name: Pause writes and promote a replica
      holdfast.persistence.valkey_switchover:
        nodes: "{{ cluster_plan.valkey.members }}"
        balancers: "{{ cluster_plan.valkey.balancers }}"
        max_lag: "{{ __options.switchover_maximum_lag }}"
        wait_timeout: "{{ __options.switchover_candidate_timeout }}"
      module_defaults:
        group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
      register: __switchover_valkey

    - name: Report the new Valkey primary
      ansible.builtin.debug:
        msg: >-
          The Valkey primary moved from {{ __switchover_valkey.previous }} to {{ __switchover_valkey.promoted }}.
          Writes were paused for {{ __switchover_valkey.seconds }} seconds.
      when: not ansible_check_mode
