---
# SPDX-License-Identifier: Apache-2.0
# The task file of the step `apply_roles`.
- name: Apply the roles
  ansible.builtin.include_role:
    name: holdfast.persistence.{{ __applied_role.name }}
    tasks_from: "{{ __applied_role.tasks_from }}"
    rolespec_validate: false
  vars:
    __patroni_start: "{{ __step.variables.reloads }}"
    __pgbouncer_start: "{{ __step.variables.reloads }}"
  loop: "{{ __step.variables.roles }}"
  loop_control:
    loop_var: __applied_role
  when: cluster_plan[__applied_role.name].enabled | default(true)
