---
# SPDX-License-Identifier: Apache-2.0
- name: Manage the slots of the reverse replication
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: slots.yml
    rolespec_validate: false
  vars:
    __patroni_operation_slots: "{{ __step.variables.slots }}"
