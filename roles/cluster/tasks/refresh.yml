---
# SPDX-License-Identifier: Apache-2.0
- name: refresh | Gather facts
  ansible.builtin.import_tasks: facts.yml

- name: refresh | Resolve the inventory
  ansible.builtin.import_tasks: resolve.yml
