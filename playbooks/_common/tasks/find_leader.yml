---
# SPDX-License-Identifier: Apache-2.0
# Every member reports the state of the entire cluster, so the first response is enough.
- name: Find the Patroni leader
  holdfast.persistence._query_members:
    module: holdfast.persistence.patroni_cluster_info
    options: >-
      {{ cluster_plan.patroni.connection
         | combine(lookup('holdfast.persistence._secret_value', cluster_plan.patroni.monitor_login)) }}
    candidates:
      url: "{{ cluster_plan.patroni.urls }}"
  register: __asked_patroni
  run_once: true
