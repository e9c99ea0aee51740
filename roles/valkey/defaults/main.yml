---
# SPDX-License-Identifier: Apache-2.0
# Instances per host and cluster topology.
valkey_mode: cluster
valkey_instances: "{{ [{'port': 7001}] if valkey_mode == 'replication' else [{'port': 7001}, {'port': 7002}] }}"

# Users in addition to admin and replication. Omitted passwords are generated.
valkey_users: []
valkey_user_rules: "~* &* +@all -@admin -@dangerous +info +role -function|flush -function|delete -function|restore -function|kill -script|flush -script|kill"
valkey_previous_passwords: {}

# Memory and persistence.
valkey_memory_fraction: "{{ 0.2 if inventory_hostname in groups['postgresql'] | default([]) else 0.6 }}"
valkey_maxmemory_policy: noeviction
valkey_client_memory: 50%
valkey_save:
  - 900 1
  - 300 10
  - 60 10000
valkey_appendonly: true
valkey_appendfsync: everysec

# Cluster and replication.
valkey_node_timeout: 5000
valkey_require_full_coverage: false
valkey_replica_migration: false
valkey_min_replicas_to_write: 0
valkey_migration: auto
valkey_migration_keys_per_second: 0
valkey_migration_max_p99: 0
valkey_migration_max_key_mib: 64
valkey_migration_check_memory: true
valkey_rebalance_primaries: true
valkey_rebalance_delay: 20
valkey_leaving_hosts: []
valkey_dead_hosts: []
valkey_replica_buffer: 512mb 128mb 60
valkey_backlog_size: 64mb

# Networking and additional server settings.
valkey_bind: "* -::*"
valkey_client_certificates: false
valkey_settings: {}
