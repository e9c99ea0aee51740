---
# SPDX-License-Identifier: Apache-2.0
- name: Create or drop the logical replication slots
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: slots.yml
