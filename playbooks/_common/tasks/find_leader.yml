---
# SPDX-License-Identifier: Apache-2.0
# Every member knows the whole cluster, so the first that answers is enough, and a host that is down hides nothing.
- name: Ask Patroni who leads
  holdfast.persistence._query:
    module: holdfast.persistence.patroni_cluster_info
    options: >-
      {{ cluster_plan.patroni.connection | combine({'monitor_password': lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password)}) }}
    candidates:
      url: "{{ cluster_plan.patroni.urls }}"
  register: __asked_patroni
  run_once: true
