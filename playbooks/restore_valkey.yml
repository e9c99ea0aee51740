---
# SPDX-License-Identifier: Apache-2.0
# Restores Valkey from the backup host; see specs/restore_valkey.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: restore_valkey

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Restore Valkey
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection)
      | combine({'client_cert': cluster_plan.tls_dir ~ '/backup.pem'}) }}"
  pre_tasks:
    - name: Check that the inventory defines Valkey instances
      ansible.builtin.assert:
        that: cluster_plan.valkey.nodes | length > 0
        fail_msg: Nothing was changed. valkey_instances is empty on all Valkey hosts. Define the instances and run site.yml first.
        quiet: true

    - name: Require confirmation
      ansible.builtin.assert:
        that: __options.confirm_restore == cluster_plan.name or ansible_check_mode
        fail_msg: >-
          Nothing was changed. This playbook modifies the Valkey data in the cluster '{{ cluster_plan.name }}'. To continue, rerun it with
          -e confirm_restore={{ cluster_plan.name }} (the current value is '{{ __options.confirm_restore }}').
        quiet: true
  tasks:
    - name: Run, resume or roll back the restore
      holdfast.persistence.valkey_restore:
        nodes: "{{ cluster_plan.valkey.endpoints }}"
        cluster: "{{ cluster_plan.name }}"
        backup_dir: "{{ cluster_plan.backup.dir }}"
        label: "{{ __options.restore_label }}"
        action: "{{ __options.restore_action }}"
        existing: "{{ __options.restore_existing }}"
        unfinished: "{{ __options.restore_unfinished }}"
        compare: "{{ __options.restore_verify_keys }}"
      register: __restore

    - name: Report the result
      ansible.builtin.debug:
        msg: >-
          {{ 'Would restore' if ansible_check_mode else 'Restored' }} {{ __restore.label or __nothing }}:
          {{ __restore.key_count }} of {{ __restore.keys_total }} keys in {{ __restore.seconds }} s ({{ __restore.keys_per_second }} keys/s),
          {{ __restore.compared }} compared with the backup.
          {{ 'The previous data is saved as backup ' ~ __restore.before ~ '.' if __restore.before else '' }}
      vars:
        __nothing: "nothing ({{ 'the cluster was empty before, and is empty again' if __restore.emptied else 'the restore had not changed any keys' }})"

    - name: Wait for the replicas to catch up
      holdfast.persistence.valkey_replication_check:
        nodes: "{{ cluster_plan.valkey.nodes }}"
        replicas: "{{ cluster_plan.valkey.replicas }}"
        fail_on: "{{ 'none' if cluster_plan.down.valkey else 'critical' }}"
        wait: 120
        # A host that is down causes other critical findings, which waiting cannot resolve. Clients' writes can cause any lag.
        wait_for: [replica_link_down, slots_uncovered, primary_missing]
      when: not ansible_check_mode
