---
# SPDX-License-Identifier: Apache-2.0
# A server starts as a stranger without its nodes.conf, and not at all with a damaged one.
- name: service | Make a lost or damaged nodes.conf of this host's instances again
  holdfast.persistence.valkey_identity:
    address: "{{ cluster_address }}"
    ports: "{{ __valkey_ports }}"
    nodes: "{{ __valkey_nodes }}"
  module_defaults:
    group/holdfast.persistence.valkey: "{{ cluster_valkey_connection }}"

- name: service | Install the program that holds a killed primary back until a replica leads
  holdfast.persistence.program:
    programs: "{{ __valkey_own_programs | selectattr('name', 'eq', 'valkey-yield') }}"

- name: service | Run this host's instances, and none that the package made
  holdfast.persistence.unit:
    name: "{{ item }}"
    enabled: "{{ item != __valkey_foreign_unit }}"
    state: "{{ 'stopped' if item == __valkey_foreign_unit else 'started' }}"
  loop: "{{ __valkey_units }}"
