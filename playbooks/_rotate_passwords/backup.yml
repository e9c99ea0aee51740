---
# SPDX-License-Identifier: Apache-2.0
# After the servers of an engine have changed them: backup hosts keep the passwords of both in one file.
- name: Backups log in with the new passwords
  hosts: backup:postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Give the backup jobs the new passwords
      ansible.builtin.include_role:
        name: holdfast.persistence.backup
        rolespec_validate: false
      when: groups['backup'] | default([]) | length > 0 and not __options.rotate_passwords_finish
