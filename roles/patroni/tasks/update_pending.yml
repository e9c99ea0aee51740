---
# SPDX-License-Identifier: Apache-2.0
# Some settings the primary has to have before its replicas may, such as fewer connections: they still wait now.
- name: update_pending | See whether the primary still waits for a restart
  holdfast.persistence.patroni_cluster_info:
    wait: 30
    expect: "{{ cluster_plan.patroni.healthy }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_now
  run_once: true
  any_errors_fatal: true
