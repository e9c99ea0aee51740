---
# SPDX-License-Identifier: Apache-2.0
requires_ansible: ">=2.19.0"
# For module_defaults: the modules of a group extend the documentation fragment of its name, so all have its options.
action_groups:
  etcd:
    - etcd_auth
    - etcd_cluster_info
    - etcd_member
    - etcd_space
  patroni:
    - _patroni_data_directory
    - _patroni_standby
    - patroni_cluster_info
    - patroni_config
    - patroni_member
    - patroni_switchover
  events:
    - akka_export
    - akka_import
    - event_store_export
    - event_store_import
  valkey:
    - _valkey_flush
    - _valkey_identity
    - valkey_backup
    - valkey_cluster
    - valkey_cluster_info
    - valkey_failover
    - valkey_forget
    - valkey_meet
    - valkey_replication_check
    - valkey_restore
    - valkey_slots
# Modules that can take long tell how far they are: plugins/action/_progress.py runs them.
plugin_routing:
  modules:
    akka_export: &long
      action_plugin: holdfast.persistence._progress
    akka_import: *long
    event_store_export: *long
    event_store_import: *long
    patroni_cluster_info: *long
    _pgbackrest_restore: *long
    _postgresql_upgrade: *long
    _postgresql_upgrade_rehearsal: *long
    valkey_backup: *long
    valkey_cluster: *long
    valkey_restore: *long
    valkey_slots: *long
