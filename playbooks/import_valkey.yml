---
# SPDX-License-Identifier: Apache-2.0
# Imports the keys of a running Redis or Valkey; see specs/import_valkey.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: import_valkey

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Import into Valkey
  hosts: valkey[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  tasks:
    - name: Require confirmation
      ansible.builtin.assert:
        that: __options.confirm_import == cluster_plan.name or ansible_check_mode
        fail_msg: >-
          Nothing was changed. This would {{ 'delete' if __options.import_action == 'rollback' else 'overwrite' }} keys in the cluster
          '{{ cluster_plan.name }}'. To continue, rerun the playbook with -e confirm_import={{ cluster_plan.name }}
          (the current value is '{{ __options.confirm_import }}').
        quiet: true
      when: __options.import_action == 'rollback' or __options.import_accept | intersect(['existing', 'recopy']) | length > 0

    - name: Perform the import action
      holdfast.persistence._valkey_import:
        nodes: "{{ cluster_plan.valkey.endpoints }}"
        action: "{{ __options.import_action }}"
        source: "{{ lookup('holdfast.persistence._secret_value', __options.import_source) }}"
        source_ca: "{{ __options.import_source_ca }}"
        accept: "{{ __options.import_accept }}"
        stall_timeout: "{{ __options.import_timeout }}"
        # A source can take this long to fork for a snapshot.
        timeout: 60
      register: __import

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __import.summary }}"
