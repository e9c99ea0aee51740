---
# SPDX-License-Identifier: Apache-2.0
- name: rolling_restart | Show the restart plan
  ansible.builtin.debug:
    msg: "{{ item.name }}: {{ item.why | join(', ') }}{{ ' (fails over to a replica during the restart)' if item.hand_over else '' }}"
  loop: "{{ __valkey_restart_steps }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: ansible_check_mode
  run_once: true

# If the timer promoted an upgraded replica, the old primary could not read its data format and would be unable to rejoin the shard.
# The timer is started again after the last restart, or by the next run if this one is interrupted.
- name: rolling_restart | Stop the valkey-respread timer
  holdfast.persistence._service:
    units:
      - name: valkey-respread.timer
        state: stopped
  when:
    - not ansible_check_mode
    - __valkey_restart_steps | map(attribute='why') | flatten is contains('program')

- name: rolling_restart | Restart one instance at a time
  ansible.builtin.include_tasks: restart_instance.yml
  loop: "{{ __valkey_restart_steps }}"
  loop_control:
    loop_var: __valkey_step
    label: "{{ __valkey_step.name }}"
  when: not ansible_check_mode

- name: rolling_restart | Apply settings that require the new Valkey version
  ansible.builtin.include_tasks: configure.yml
  when:
    - not ansible_check_mode
    - __valkey_restart_steps | map(attribute='why') | flatten is contains('program')
