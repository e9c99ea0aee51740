---
# SPDX-License-Identifier: Apache-2.0
# Settings that all members share. Those that need a restart are set from the start where a later change is likely.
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
  # A replica that is gone must not fill the primary's disk.
  max_slot_wal_keep_size: 10GB
  # Vacuum keeps the rows that replicas still read. A lock conflict delays replay for less than HAProxy tolerates.
  hot_standby_feedback: "on"
  max_standby_streaming_delay: 10s
  checkpoint_timeout: 15min
  # Archiving needs a restart to be turned on, but none to get a command.
  archive_mode: "on"
  archive_command: /bin/true
  # Dead peers are noticed before Patroni's lease ends.
  wal_sender_timeout: 15s
  wal_receiver_timeout: 15s
  # A commit on a new primary waits until a replica has found it.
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
