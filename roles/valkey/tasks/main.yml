---
# SPDX-License-Identifier: Apache-2.0
- name: Write and apply the configuration
  ansible.builtin.import_tasks: configure.yml

- name: Suppress the alerts for new instances until monitoring has been reconfigured
  holdfast.persistence._suppress_alerts:
    services: ["valkey-server@*"]
  when: not __valkey_configured.intact | default(true)

- name: Start the Valkey instances
  ansible.builtin.import_tasks: service.yml

# Check mode can only inspect servers that are running.
- name: Create or reconcile the cluster topology
  holdfast.persistence.valkey_cluster:
    nodes: "{{ cluster_plan.valkey.declared_nodes }}"
    replicas: "{{ cluster_plan.valkey.replicas }}"
    migration: "{{ cluster_plan.valkey.migration }}"
    keys_per_second: "{{ cluster_plan.valkey.migration_keys_per_second or omit }}"
    max_p99: "{{ cluster_plan.valkey.migration_max_p99 or omit }}"
    max_key_mib: "{{ cluster_plan.valkey.migration_max_key_mib }}"
    check_memory: "{{ cluster_plan.valkey.migration_check_memory }}"
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  register: __valkey_cluster
  # Two planners would undo each other's slot migrations.
  run_once: true
  when: cluster_plan.valkey.mode == 'cluster' and (not ansible_check_mode or __valkey_configured.running) and cluster_plan.down.valkey | length == 0

- name: Wait until the replicas and Sentinels are healthy
  holdfast.persistence.valkey_replication_check:
    nodes: "{{ cluster_plan.valkey.nodes }}"
    replicas: "{{ cluster_plan.valkey.replicas }}"
    fail_on: none
    wait: 120
    wait_for: "{{ cluster_plan.valkey.blocking_rules }}"
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  run_once: true
  when: cluster_plan.valkey.mode == 'replication' and not ansible_check_mode and cluster_plan.down.valkey | length == 0

- name: Finish unless an instance was started
  ansible.builtin.meta: end_role
  when: __valkey_configured.running

# The timer needs a cluster. On hosts whose servers were already running, service.yml has installed it.
- name: Enable automatic rebalancing of primaries
  ansible.builtin.import_tasks: rebalance_timer.yml
