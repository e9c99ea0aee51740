---
# SPDX-License-Identifier: Apache-2.0
# Failover: how fast, and how much may be lost.
patroni_timing: fast
patroni_synchronous_mode: quorum
patroni_synchronous_mode_strict: false
patroni_synchronous_node_count: 1
patroni_failsafe_mode: true
patroni_maximum_lag_on_failover: 1048576
patroni_member_slots_ttl: 30min
patroni_watchdog: automatic
patroni_watchdog_device: /dev/watchdog
patroni_etcd_leader_away: true
patroni_follow: true

# What Patroni doesn't see: a server that takes no connection, a file system that takes no write. Seconds, and MiB.
patroni_guard: true
patroni_guard_interval: 1
patroni_guard_timeout: 3
patroni_guard_disk_timeout: 5
patroni_guard_failures: 3
patroni_guard_minimum_free: 32
patroni_guard_minimum_memory: 1024
patroni_guard_stop_timeout: 8
patroni_guard_rest: 30

# What powers the host of a silent primary off, so that another leads at once. Words; {host} and {address} are filled in. Seconds.
patroni_fencing_command: []
patroni_fencing_silence: 2
patroni_fencing_timeout: 30

# Another site: what this cluster follows, and which networks may follow this one.
patroni_standby_cluster: {}
patroni_replication_networks: []

# Where data lives, and how a new cluster is made.
patroni_data_dir: "/var/lib/postgresql/{{ cluster_platform.postgresql.version }}/{{ cluster_name }}"
patroni_wal_dir: ""
patroni_initdb:
  - encoding: UTF8
  - locale: C.UTF-8
  - data-checksums

# Size. Memory in MiB that PostgreSQL may plan with on this host, 0 for all of it; memory settings are computed from it.
patroni_memory: 0
patroni_workload: auto
patroni_storage: ssd
patroni_max_connections: 200
patroni_temp_file_limit: 20GB
patroni_idle_in_transaction_timeout: 10min
patroni_authentication_timeout: 30s
patroni_reserved_connections: 5
patroni_parameters: {}
patroni_host_parameters: {}
patroni_extension_prefixes: []
patroni_dynamic_config: {}
patroni_purge: true
patroni_reporting: false
patroni_tags: {}

# Who may connect, from where: over TLS only.
patroni_application_networks: []
patroni_client_certificates: true
patroni_hba: []

# What is in it.
patroni_users: []
patroni_databases: []
patroni_logical_slots: []
patroni_extensions_extra: []
patroni_event_stores: []
patroni_akka: []

# How it runs.
patroni_query_statistics: true
patroni_log_level: INFO
patroni_start_timeout: 300
