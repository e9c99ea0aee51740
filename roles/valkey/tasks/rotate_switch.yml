---
# SPDX-License-Identifier: Apache-2.0
- name: rotate_switch | Activate the new passwords on the controller
  holdfast.persistence._password_rotation:
    engine: valkey
    step: switch
  run_once: true

- name: rotate_switch | Switch the replicas to the new password
  ansible.builtin.import_tasks: configure.yml

- name: rotate_switch | Switch the rebalancing service to the new password
  ansible.builtin.import_tasks: respread.yml

- name: rotate_switch | Verify the new password
  ansible.builtin.import_tasks: rotate_prove.yml
