---
# SPDX-License-Identifier: Apache-2.0
# Cluster-wide parameters. Those that require a restart are set up front if they are likely to be needed later.
__patroni_parameters:
  max_worker_processes: 8
  max_wal_senders: 10
  max_replication_slots: 10
  wal_level: replica
  wal_log_hints: "on"
  wal_compression: lz4
  wal_keep_size: 256MB
  max_wal_size: 2GB
  min_wal_size: 256MB
  # Prevent an absent replica from filling the primary's disk.
  max_slot_wal_keep_size: 10GB
  # Keep vacuum from removing rows that replicas still need, and keep replay delays from lock conflicts below HAProxy's limit.
  hot_standby_feedback: "on"
  max_standby_streaming_delay: 10s
  checkpoint_timeout: 15min
  # Enabling archive_mode requires a restart, but changing archive_command does not.
  archive_mode: "on"
  archive_command: /bin/true
  # Detect dead peers before the leader lock expires.
  wal_sender_timeout: 15s
  wal_receiver_timeout: 15s
  # Commits on a new primary block until a replica has connected.
  wal_retrieve_retry_interval: 250ms
  tcp_keepalives_idle: 10
  tcp_keepalives_interval: 5
  tcp_keepalives_count: 3
  tcp_user_timeout: 25000
  track_io_timing: "on"
  log_checkpoints: "on"
  log_min_duration_statement: 1s
  # Bind parameters can hold personal data.
  log_parameter_max_length: 0
  log_lock_waits: "on"
  log_temp_files: 10MB
  log_autovacuum_min_duration: 10s
  log_line_prefix: "%m [%p] %q%u@%d %a %h "
