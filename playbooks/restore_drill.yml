---
# SPDX-License-Identifier: Apache-2.0
# Restores the newest backup of each engine on the backup host, where nobody uses it, looks whether it is good, writes the verdict and
# takes it down. `-e restore_drill_engines=postgresql,valkey` narrows it. Fails where a backup is not proved. A timer does the same
# (`backup_jobs`, kind drill).
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: restore_drill

- name: Rehearse a restore
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Show what would be done
      ansible.builtin.debug:
        msg: "Would restore the newest backups of {{ __options.restore_drill_engines | join(', ') or 'every engine' }} on {{ inventory_hostname }}."
      when: ansible_check_mode

    - name: Drill, and say what is proved
      when: not ansible_check_mode
      block:
        - name: Restore and examine the newest backups
          holdfast.persistence._backup_command:
            arguments:
              - run
              - drill-by-hand
              - --kind=drill
              - --options
              - probes: "{{ cluster_plan.backup.drill_probes }}"
                engines: "{{ __options.restore_drill_engines or omit }}"
      always:
        - name: Read the verdicts
          holdfast.persistence._backup_command:
            arguments: [catalogue]
          register: __program_result
          changed_when: false

        - name: Show what is proven
          ansible.builtin.debug:
            msg: "{{ __program_result.output.summary }}"
