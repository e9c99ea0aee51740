---
# SPDX-License-Identifier: Apache-2.0
- name: Gather facts and resolve the inventory
  ansible.builtin.include_tasks: refresh.yml
  when: cluster_unresolved
  tags: [always]
