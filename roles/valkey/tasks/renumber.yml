---
# SPDX-License-Identifier: Apache-2.0
- name: renumber | Write and apply the configuration, with the address that the instances announce
  ansible.builtin.import_tasks: configure.yml

- name: renumber | Run the instances
  ansible.builtin.import_tasks: service.yml

# The bus knows addresses only, so nodes that all moved at once never find each other by themselves.
- name: renumber | Bring the nodes together at their new addresses
  holdfast.persistence.valkey_meet:
    nodes: "{{ cluster_plan.valkey.nodes }}"
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._reveal', cluster_plan.valkey.connection) }}"
  run_once: true
  when: not ansible_check_mode or __valkey_configured.running
