---
# SPDX-License-Identifier: Apache-2.0
- name: Write the Patroni configuration to the upgrade directory
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: plan_target_version.yml
  vars:
    __patroni_version: "{{ __step.variables.version }}"
    __patroni_config_name: "{{ __step.variables.file }}"
