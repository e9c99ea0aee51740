---
# SPDX-License-Identifier: Apache-2.0
# Restores the Valkey cluster from a backup of the backup host, into as many shards as it has:
# `-e confirm_restore=<cluster_name>`; with --check it only says what it would do. `-e restore_label=…` names a backup, by default the
# newest good one; `-e restore_existing=` refuse, replace or flush says what becomes of keys that are there. Run it again after an
# interruption. `-e restore_action=back` undoes it.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: restore_valkey

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Restore Valkey
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._reveal', cluster_plan.valkey.connection)
      | combine({'client_cert': cluster_plan.tls_dir ~ '/backup.pem'}) }}"
  pre_tasks:
    - name: Refuse without a confirmation, and what is not known
      ansible.builtin.assert:
        that:
          - __options.confirm_restore == cluster_plan.name or ansible_check_mode
          - __options.restore_action in ['restore', 'back']
          - __options.restore_existing in ['refuse', 'replace', 'flush']
          - cluster_plan.valkey.nodes | length > 0
        fail_msg: >-
          Nothing was changed. This playbook writes into the Valkey cluster of '{{ cluster_plan.name }}' (confirm_restore is
          '{{ __options.confirm_restore }}'; restore_action '{{ __options.restore_action }}', allowed are restore and back;
          restore_existing '{{ __options.restore_existing }}', allowed are refuse, replace and flush; hosts of the group valkey
          are {{ groups['valkey'] | default([]) | join(', ') }}). To do that, run the playbook again with: -e confirm_restore={{ cluster_plan.name }}
        quiet: true
  tasks:
    - name: Restore, continue, or go back
      holdfast.persistence.valkey_restore:
        nodes: "{{ cluster_plan.valkey.endpoints }}"
        cluster: "{{ cluster_plan.name }}"
        backup_dir: "{{ cluster_plan.backup.dir }}"
        label: "{{ __options.restore_label }}"
        action: "{{ __options.restore_action }}"
        existing: "{{ __options.restore_existing }}"
        compare: "{{ __options.restore_compare }}"
      register: __restore

    - name: Show what was restored
      ansible.builtin.debug:
        msg: >-
          {{ 'Would restore' if ansible_check_mode else 'Restored' }} {{ __restore.label or 'nothing (the cluster was empty before, and is empty again)' }}:
          {{ __restore.key_count }} of {{ __restore.keys_total }} keys in {{ __restore.seconds }} s ({{ __restore.keys_per_second }} keys/s),
          {{ __restore.compared }} compared.
          {{ 'The data from before is kept as the backup ' ~ __restore.before ~ '.' if __restore.before else '' }}

    - name: Wait until the replicas hold the restored keys
      holdfast.persistence.valkey_replication_check:
        nodes: "{{ cluster_plan.valkey.nodes }}"
        replicas: "{{ cluster_plan.valkey.replicas }}"
        fail_on: "{{ 'none' if cluster_plan.down.valkey else 'critical' }}"
      register: __replication
      # A host that is down causes other critical findings, which waiting cannot resolve.
      until:
        - __replication is succeeded
        - __replication.findings | selectattr('severity', 'eq', 'critical') | selectattr('rule', 'in', __awaited) | length == 0
      vars:
        __awaited: [replica_lag, replica_link_down, slots_uncovered, primary_missing]
      retries: 120
      delay: 1
      when: not ansible_check_mode
