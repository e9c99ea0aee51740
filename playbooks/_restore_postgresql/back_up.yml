---
# SPDX-License-Identifier: Apache-2.0
- name: Back up the restored cluster
  hosts: "backup:postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Take a full backup
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: full_backup.yml
      when: __options.restore_action == 'restore' and not ansible_check_mode
