---
# SPDX-License-Identifier: Apache-2.0
- name: Apply the settings that require the new version, and start the rebalancing timer again
  ansible.builtin.include_role:
    name: holdfast.persistence.valkey
    tasks_from: "{{ item }}"
  loop: [configure.yml, rebalance_timer.yml]
