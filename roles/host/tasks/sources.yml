---
# SPDX-License-Identifier: Apache-2.0
- name: sources | Add the suite that Valkey's packages come from
  holdfast.persistence._apt_backports:
    release: "{{ cluster_plan.release }}"
    suite: "{{ cluster_plan.host.valkey_source.suite }}"
    packages: "{{ cluster_plan.host.valkey_source.packages }}"
  when: cluster_plan.host.valkey_source | length > 0
