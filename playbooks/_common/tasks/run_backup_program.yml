---
# SPDX-License-Identifier: Apache-2.0
# Runs the command __program_command of holdfast-backup with __program_request and the password of `restorer`.
# A play whose only host fails ends the playbook, and `restorer` would stay. So __program_failure keeps the reason for _common/backup_result.yml.
- name: Run a command of the backup program
  block:
    - name: Run the command
      holdfast.persistence._backup_command:
        arguments: ["{{ __program_command }}"]
        # Every member that was reached has the password. The first one may be down.
        request: >-
          {{ __program_request | combine({'password':
             groups['postgresql'] | map('extract', hostvars) | map(attribute='__restorer_password', default='') | select | first | default('')}) }}
      # Otherwise Ansible would write the password to the host's journal.
      no_log: true
      register: __program_result
      ignore_unreachable: true

    - name: Fail if the backup host was lost
      ansible.builtin.fail:
        msg: "{{ inventory_hostname }} is unreachable, and the command may not have finished; run the playbook again when the host answers"
      when: __program_result is unreachable

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
  rescue:
    - name: Record why the command failed
      ansible.builtin.set_fact:
        __program_failure: "{{ ansible_failed_result.msg | default(__program_result.msg) | default('holdfast-backup gave no reason') }}"

    # Removing the user may fail for the same reason, and end the playbook first.
    - name: Report why the command failed
      ansible.builtin.debug:
        msg: "{{ __program_failure }}"
