---
# SPDX-License-Identifier: Apache-2.0
- name: Find a reachable Valkey host
  ansible.builtin.include_tasks: ../../_common/tasks/find_host.yml
  vars:
    __find_candidates: "{{ groups['valkey'] | reject('in', cluster_plan.hosts_down) }}"

- name: Check that every Valkey primary is reachable
  holdfast.persistence._valkey_flush:
    nodes: "{{ cluster_plan.valkey.endpoints }}"
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  delegate_to: "{{ __found_host }}"
  run_once: true
  # In check mode, the module deletes nothing but reports the keys that it would delete as a change.
  check_mode: true
  changed_when: false
