---
# SPDX-License-Identifier: Apache-2.0
# The step's variables `old` and `new` are the versions that an earlier run has recorded, if any.
- name: Resolve the inventory for the old and new versions
  holdfast.persistence._resolve_inventory:
    variables: {__postgresql_version: "{{ item | string }}"}
  loop:
    - "{{ __step.variables.old | default(cluster_plan.platform.postgresql.version) }}"
    - "{{ __step.variables.new | default(__options.upgrade_version or cluster_plan.platform.upgrade_target) }}"
  register: __upgrade_resolved

- name: Locate the old and new data directories
  ansible.builtin.set_fact:
    __upgrade_installations:
      old: "{{ __upgrade_resolved.results[0].plans[inventory_hostname].patroni.installation }}"
      new: "{{ __upgrade_resolved.results[1].plans[inventory_hostname].patroni.installation }}"
