---
# SPDX-License-Identifier: Apache-2.0
# Restores the whole PostgreSQL cluster from its backups; see docs/restore_postgresql.md.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: restore_postgresql

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure
  when: __options.restore_action != 'cleanup'

- name: Restore PostgreSQL
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: restore_postgresql
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Apply the inventory settings to the restored cluster
  ansible.builtin.import_playbook: _site/patroni.yml
  when: __options.restore_action == 'restore' and not ansible_check_mode

- name: Verify that the new timeline is archived
  ansible.builtin.import_playbook: _site/archiving.yml
  when: __options.restore_action == 'restore' and not ansible_check_mode

- name: Back up the restored cluster
  ansible.builtin.import_playbook: _restore_postgresql/back_up.yml

- name: Check for failures before finishing the restore
  ansible.builtin.import_playbook: _common/require_no_failures.yml

- name: Finish the restore
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: restore_postgresql
    __stage: finish
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
