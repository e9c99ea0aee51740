---
# SPDX-License-Identifier: Apache-2.0
# Runs a command of holdfast-backup that is told a superuser's password: without no_log Ansible would write it into the host's journal.
# __tell_command: the command. __tell_wish: what it reads beside the password. __tell_changes: whether its answer says if anything changed.
# A play whose only host fails ends the playbook, and `restorer` would stay. So __tell_failure keeps the reason for _common/backup_result.yml.
- name: Run a command of the backup program
  block:
    - name: Run the command
      holdfast.persistence._progress:
        module: ansible.builtin.command
        options:
          argv: "{{ ['holdfast-backup', __tell_command] + (['--check'] if ansible_check_mode else []) }}"
          stdin: "{{ __tell_wish | combine({'password': __tell_password}) | to_json }}"
      vars:
        # Each host that was reached has it; the first one may be down.
        __tell_password: >-
          {{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__restorer_password', default='') | select | first | default('') }}
      no_log: true
      register: __tell_done
      changed_when: not __tell_changes or __tell_done.rc | default(1) == 0 and (__tell_done.stdout | from_json).changed
      check_mode: false
      ignore_unreachable: true

    - name: Fail if the backup host was lost
      ansible.builtin.fail:
        msg: "{{ inventory_hostname }} is unreachable, and the command may not have finished; run the playbook again when the host answers"
      when: __tell_done is unreachable

    - name: Show what came of the command
      ansible.builtin.debug:
        msg: "{{ __tell_done.stdout | from_json }}"
  rescue:
    - name: Keep why the command failed
      ansible.builtin.set_fact:
        __tell_failure: >-
          {{ __tell_done.stderr | default('', true) | trim
          or ansible_failed_result.msg | default(__tell_done.msg) | default('holdfast-backup gave no reason') }}

    # Also here: the removal of the user may fail for the same cause, and end the playbook first.
    - name: Show why the command failed
      ansible.builtin.debug:
        msg: "{{ __tell_failure }}"
