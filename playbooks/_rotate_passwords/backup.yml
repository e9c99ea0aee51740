---
# SPDX-License-Identifier: Apache-2.0
# Runs after each engine's passwords change, because backup hosts store the PostgreSQL and Valkey passwords in a single file.
- name: Update the backup credentials
  hosts: backup:postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Configure the backup jobs with the new passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.backup
        rolespec_validate: false
      when: groups['backup'] | default([]) | length > 0 and not __options.rotate_passwords_finish
