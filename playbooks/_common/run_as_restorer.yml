---
# SPDX-License-Identifier: Apache-2.0
# Runs the holdfast-backup subcommand __program_command with __program_request, while the temporary superuser `restorer` exists.
- name: Create the temporary restore user
  ansible.builtin.import_playbook: restorer.yml
  vars:
    __restorer: present

- name: Run holdfast-backup
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    # Failing here would end the playbook before `restorer` is dropped, so the error is saved for the last play.
    - name: Run holdfast-backup
      block:
        - name: Run holdfast-backup
          holdfast.persistence._backup_command:
            arguments: ["{{ __program_command }}"]
            # The password is set on every reachable member, but the first member may be down.
            request: >-
              {{ __program_request | combine({'password':
                 groups['postgresql'] | map('extract', hostvars) | map(attribute='__restorer_password', default='') | select | first | default('')}) }}
          # Otherwise Ansible would write the password to the host's journal.
          no_log: true
          register: __program_result
          ignore_unreachable: true

        - name: Fail if the backup host became unreachable
          ansible.builtin.fail:
            msg: "{{ inventory_hostname }} is unreachable, and the command may not have finished. Rerun the playbook when the host is back online."
          when: __program_result is unreachable

        - name: Report the result
          ansible.builtin.debug:
            msg: "{{ __program_result.output }}"

        - name: Summarize the result
          ansible.builtin.debug:
            msg: "{{ __program_result.output.report }}"
          when: __program_result.output.report is defined
      rescue:
        - name: Record why the command failed
          ansible.builtin.set_fact:
            __program_failure: >-
              {{ ansible_failed_result.msg | default(__program_result.msg) | default('holdfast-backup failed without an error message.') }}

        # Print the error now, because dropping the user may fail for the same reason and end the playbook early.
        - name: Report why the command failed
          ansible.builtin.debug:
            msg: "{{ __program_failure }}"

- name: Drop the temporary restore user
  ansible.builtin.import_playbook: restorer.yml
  vars:
    __restorer: absent

- name: Check the holdfast-backup result
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Report the holdfast-backup error
      ansible.builtin.fail:
        msg: "{{ __program_failure }}"
      when: __program_failure is defined
