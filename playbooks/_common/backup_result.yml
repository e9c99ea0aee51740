---
# SPDX-License-Identifier: Apache-2.0
# Follows the removal of `restorer`, and ends the playbook with the failure that _common/tasks/run_backup_program.yml has kept until then.
- name: Fail if the backup program failed
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Fail with the reason of the backup program
      ansible.builtin.fail:
        msg: "{{ __program_failure }}"
      when: __program_failure is defined
