---
# SPDX-License-Identifier: Apache-2.0
# Stops the restores, backups, drills, imports and upgrade steps that playbooks have started; see docs/progress.md.
# It takes no run lock, because the run that it stops may still hold that.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: cancel

- name: Cancel long-running work
  hosts: "backup:postgresql:valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Find the work in progress
      ansible.builtin.command:
        argv: [systemctl, show, --property=Id, --value, holdfast-task-*]
      register: __cancel_units
      # The command only reads.
      changed_when: false
      check_mode: false

    - name: Stop the work
      ansible.builtin.systemd_service:
        name: "holdfast-task-{{ item }}"
        state: stopped
      loop: "{{ __cancel_units.stdout | regex_findall('holdfast-task-(.+)') }}"

    - name: Summarize the cancellation
      ansible.builtin.debug:
        msg: >-
          {{ 'No work was in progress.' if not __busy else ('Would stop' if ansible_check_mode else 'Stopped') ~ ' the work on ' ~ __busy | join(', ')
             ~ '. Rerun its playbook to continue. An unfinished restore or upgrade can also be rolled back.' }}
      vars:
        __busy: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('__cancel_units.stdout') | map(attribute='inventory_hostname') | list }}"
      run_once: true
