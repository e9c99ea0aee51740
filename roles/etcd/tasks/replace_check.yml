---
# SPDX-License-Identifier: Apache-2.0
- name: replace_check | Ask etcd's members
  holdfast.persistence.etcd_cluster_info:
    fail_on: critical
    patience: "{{ cluster_plan.etcd.restart_patience }}"
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
  register: __etcd_left
  run_once: true

- name: replace_check | Refuse a host whose member answers
  ansible.builtin.assert:
    that: __etcd_left.cluster.members | selectattr('name', 'equalto', replace_node_host) | rejectattr('status', 'none') | list | length == 0
    fail_msg: >-
      Nothing was changed. etcd on {{ replace_node_host }} still answers, so the host is not lost. If an earlier run was interrupted, continue
      with site.yml; to rebuild the host from nothing, stop its services first.
    quiet: true
  run_once: true
