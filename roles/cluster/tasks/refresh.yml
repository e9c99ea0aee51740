---
# SPDX-License-Identifier: Apache-2.0
- name: refresh | Inspect the host
  holdfast.persistence._host_probe:
  register: cluster_probe
  run_once: false
  tags: [always]

- name: refresh | Resolve the inventory
  ansible.builtin.import_tasks: resolve.yml
