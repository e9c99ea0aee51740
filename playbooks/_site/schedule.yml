---
# SPDX-License-Identifier: Apache-2.0
# What backs up while no controller is there: the program, its jobs as timers. It starts the first backup of PostgreSQL.
- name: Backup jobs
  hosts: "backup:postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the role backup
      ansible.builtin.import_role:
        name: holdfast.persistence.backup
        rolespec_validate: false
      tags: [backup]
