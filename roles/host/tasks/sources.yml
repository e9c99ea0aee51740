---
# SPDX-License-Identifier: Apache-2.0
- name: sources | Add the Debian suite that provides Valkey
  holdfast.persistence._apt_backports:
    release: "{{ cluster_plan.release }}"
    suite: "{{ cluster_plan.host.valkey_source.suite }}"
    packages: "{{ cluster_plan.host.valkey_source.packages }}"
  when: cluster_plan.host.valkey_source | length > 0
