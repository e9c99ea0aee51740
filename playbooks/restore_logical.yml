---
# SPDX-License-Identifier: Apache-2.0
# Restores a database, individual tables or the roles while the cluster stays online; see specs/restore_logical.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: restore_logical

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Run the logical restore
  ansible.builtin.import_playbook: _common/run_as_restorer.yml
  vars:
    __program_command: restore
    __program_request: "{{ __restore_request | combine(__restore_users if __options.restore_kind == 'globals' else {}) }}"
    __restore_request:
      source: "{{ __options.restore_source }}"
      database: "{{ __options.restore_database }}"
      into: "{{ __options.restore_into }}"
      label: "{{ __options.restore_label }}"
      kind: "{{ __options.restore_kind }}"
      tables: "{{ __options.restore_tables }}"
      replace: "{{ __options.restore_replace }}"
      type: "{{ __options.restore_type }}"
      target: "{{ __options.restore_target }}"
      exclusive: "{{ __options.restore_exclusive }}"
      timeline: "{{ __options.restore_timeline }}"
      system_identifier: "{{ __options.restore_system_identifier }}"
      transaction: "{{ __options.restore_transaction }}"
      since: "{{ __options.restore_since }}"
      parallel: "{{ __options.restore_parallel }}"
      timeout: "{{ __options.restore_timeout }}"
    __restore_users:
      declared_passwords: >-
        {{ lookup('holdfast.persistence._secret_value', cluster_plan.patroni.declared_passwords)
           if __options.restore_kind == 'globals' else {} }}
      absent_users: "{{ cluster_plan.patroni.absent_users }}"
