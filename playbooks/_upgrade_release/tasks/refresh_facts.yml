---
# SPDX-License-Identifier: Apache-2.0
- name: Gather facts and resolve the inventory
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: refresh.yml
