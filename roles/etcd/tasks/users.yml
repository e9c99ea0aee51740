---
# SPDX-License-Identifier: Apache-2.0
- name: users | Manage users and permissions, and enable authentication
  holdfast.persistence.etcd_auth:
    wait_timeout: "{{ cluster_plan.etcd.restart_timeout }}"
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.etcd.connection) }}"
    holdfast.persistence.etcd_auth: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.etcd.access) }}"
  run_once: true
