---
# SPDX-License-Identifier: Apache-2.0
- name: Remove Valkey
  ansible.builtin.import_role:
    name: holdfast.persistence.valkey
    tasks_from: remove.yml
  when: "'valkey' in group_names"
