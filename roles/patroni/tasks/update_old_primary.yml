---
# SPDX-License-Identifier: Apache-2.0
# Runs after the switchover.
- name: update_old_primary | Update the former primary after the switchover
  ansible.builtin.include_tasks: update_member.yml
  loop: "{{ __patroni_update_steps | selectattr('leads') }}"
  loop_control:
    loop_var: __patroni_step
    label: "{{ __patroni_step.name }}"
  when: not ansible_check_mode
