---
# SPDX-License-Identifier: Apache-2.0
# __valkey_wait_timeout: number of seconds to wait for the nodes to recover.
- name: wait_until_healthy | Wait until Valkey is available and every replica is synchronized
  holdfast.persistence.valkey_replication_check:
    nodes: "{{ cluster_plan.valkey.nodes }}"
    replicas: "{{ cluster_plan.valkey.replicas }}"
    fail_on: none
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  register: __valkey_health
  until: __valkey_health is not failed and __valkey_health.findings | map(attribute='rule') | intersect(cluster_plan.valkey.blocking_rules) == []
  retries: "{{ __valkey_wait_timeout }}"
  delay: 1
