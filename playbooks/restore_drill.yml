---
# SPDX-License-Identifier: Apache-2.0
# Restores each engine's latest backup to an isolated instance on the backup host, verifies it, records the result and cleans up. Fails if a backup cannot
# be verified. Use `-e restore_drill_engines=postgresql,valkey` to select engines. A `drill` job in backup_jobs runs the same test on a schedule.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: restore_drill

- name: Run a restore drill
  hosts: "{{ groups | holdfast.persistence._backup_host }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Show the plan
      ansible.builtin.debug:
        msg: "Would restore the newest backups of {{ __options.restore_drill_engines | join(', ') or 'every engine' }} on {{ inventory_hostname }}."
      when: ansible_check_mode

    - name: Run the drill and report the results
      when: not ansible_check_mode
      block:
        - name: Restore and verify the latest backups
          holdfast.persistence._backup_command:
            arguments:
              - run
              - drill-by-hand
              - --kind=drill
              - "--timeout={{ __options.restore_drill_timeout }}"
              - --options
              - probes: "{{ cluster_plan.backup.drill_probes }}"
                engines: "{{ __options.restore_drill_engines or omit }}"
            identity: [drill, "{{ __options.restore_drill_engines }}", "{{ cluster_plan.backup.drill_probes }}"]
          register: __drill_result
      always:
        - name: Read the drill results
          holdfast.persistence._backup_command:
            arguments: [catalog]
          register: __program_result
          changed_when: false

        - name: Show the drill results
          ansible.builtin.debug:
            msg: "{{ __program_result.output.summary }}"

        - name: Summarize the drill
          ansible.builtin.debug:
            msg: "The drill {{ __drill_result.output.message }}."
          when: __drill_result.output.message is defined
