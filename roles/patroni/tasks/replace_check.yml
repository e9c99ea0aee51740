---
# SPDX-License-Identifier: Apache-2.0
- name: replace_check | Wait until another member leads
  holdfast.persistence.patroni_cluster_info:
    wait: "{{ cluster_plan.timing.patroni.ttl * 2 }}"
    expect:
      members: "{{ cluster_plan.groups.postgresql | difference([replace_node_host]) }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  run_once: true

- name: replace_check | See whether the host answers
  holdfast.persistence._query:
    module: holdfast.persistence.patroni_cluster_info
    options: "{{ cluster_plan.patroni.connection }}"
    candidates:
      url: ["{{ cluster_plan.addresses[replace_node_host] | holdfast.persistence.url(cluster_plan.ports.patroni) }}"]
  register: __patroni_lost
  run_once: true

- name: replace_check | Refuse a host whose member answers
  ansible.builtin.assert:
    that: __patroni_lost.result | length == 0
    fail_msg: >-
      Nothing was changed. Patroni on {{ replace_node_host }} still answers, so the host is not lost. If an earlier run was interrupted, continue
      with site.yml; to rebuild the host from nothing, stop its services first.
    quiet: true
  run_once: true
