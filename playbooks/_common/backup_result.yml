---
# SPDX-License-Identifier: Apache-2.0
# Runs after the `restorer` user is dropped, and raises any failure that _common/tasks/run_backup_program.yml deferred.
- name: Check the holdfast-backup result
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Report the holdfast-backup error
      ansible.builtin.fail:
        msg: "{{ __program_failure }}"
      when: __program_failure is defined
