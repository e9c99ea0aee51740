---
# SPDX-License-Identifier: Apache-2.0
- name: rolling_restart | Show which instances restart, in this order, and why
  ansible.builtin.debug:
    msg: "{{ item.name }}: {{ item.why | join(', ') }}{{ ' (a replica leads its shard meanwhile)' if item.hand_over else '' }}"
  loop: "{{ __valkey_restart_steps }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: ansible_check_mode
  run_once: true

# A replica of a newer version that took over meanwhile would leave the old primary, which can't read its data, without a shard.
# The timer is started again after the last restart, at the latest by the run that finishes an interrupted one.
- name: rolling_restart | Stop the timer that spreads primaries
  holdfast.persistence._service:
    units:
      - name: valkey-respread.timer
        state: stopped
  when:
    - not ansible_check_mode
    - __valkey_restart_steps | map(attribute='why') | flatten is contains('program')

- name: rolling_restart | Restart one after the other, and stop at the first that does not come back in sync
  ansible.builtin.include_tasks: restart_instance.yml
  loop: "{{ __valkey_restart_steps }}"
  loop_control:
    loop_var: __valkey_step
    label: "{{ __valkey_step.name }}"
  when: not ansible_check_mode

- name: rolling_restart | Configure what the new program takes and the old one did not
  ansible.builtin.include_tasks: configure.yml
  when:
    - not ansible_check_mode
    - __valkey_restart_steps | map(attribute='why') | flatten is contains('program')
