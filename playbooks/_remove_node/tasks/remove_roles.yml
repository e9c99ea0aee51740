---
# SPDX-License-Identifier: Apache-2.0
- name: Stop the services and delete their configuration and data
  ansible.builtin.include_role:
    name: "holdfast.persistence.{{ __removed_role }}"
    tasks_from: remove.yml
  loop: "{{ __step.variables.roles | default([]) }}"
  loop_control:
    loop_var: __removed_role
