---
# SPDX-License-Identifier: Apache-2.0
- name: rotate_switch | Make the new passwords current on the controller
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: secrets_switch.yml
  vars:
    __cluster_rotating: "{{ cluster_plan.valkey.secrets }}"

- name: rotate_switch | Switch the replicas to the new password
  ansible.builtin.import_tasks: configure.yml

- name: rotate_switch | Switch the timer to the new password
  ansible.builtin.import_tasks: respread.yml

- name: rotate_switch | Prove that the new password works
  ansible.builtin.import_tasks: rotate_prove.yml
