---
# SPDX-License-Identifier: Apache-2.0
requires_ansible: ">=2.19.0"
# Groups for module_defaults. All modules in a group share the options of the documentation fragment with the same name.
action_groups:
  etcd:
    - etcd_auth
    - etcd_cluster_info
    - etcd_defragment
    - etcd_member
  patroni:
    - _patroni_prepare
    - _patroni_slots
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
    - _failover_drill
    - _valkey_flush
    - _valkey_identity
    - _valkey_import
    - _valkey_sentinel
    - valkey_backup
    - valkey_cluster
    - valkey_cluster_info
    - valkey_failover
    - valkey_forget
    - valkey_meet
    - valkey_replication_check
    - valkey_restore
    - valkey_slots
    - valkey_switchover
plugin_routing:
  modules:
    # Long-running modules report their progress.
    akka_export: &long
      action_plugin: holdfast.persistence._progress
    akka_import: *long
    event_store_export: *long
    event_store_import: *long
    patroni_cluster_info: *long
    valkey_backup: *long
    valkey_cluster: *long
    valkey_replication_check: *long
    valkey_restore: *long
    valkey_slots: *long
    # These also continue if the controller is lost.
    _pgbackrest_restore: &background
      action_plugin: holdfast.persistence._background
    _backup_versions: *background
    _pgbackrest_backup: *background
    _postgresql_import: *background
    _postgresql_upgrade: *background
    _postgresql_upgrade_copy: *background
    _postgresql_upgrade_rehearsal: *background
    _valkey_import: *background
    # All other modules use only the bytecode cache.
    _akka_azure_migrate: &short
      action_plugin: holdfast.persistence._run_module
    _apt_backports: *short
    _apt_release: *short
    backup_info: *short
    backup_schedule: *short
    endpoint_check: *short
    etcd_auth: *short
    etcd_cluster_info: *short
    etcd_member: *short
    etcd_defragment: *short
    _failover_drill: *short
    haproxy_info: *short
    _package_status: *short
    patroni_config: *short
    _patroni_prepare: *short
    patroni_member: *short
    _patroni_slots: *short
    _patroni_standby: *short
    patroni_switchover: *short
    pgbackrest_stanza: *short
    pgbouncer_info: *short
    pgbouncer_pool: *short
    _postgresql_lock_delay: *short
    postgresql_objects: *short
    postgresql_passwords: *short
    postgresql_replication_check: *short
    postgresql_session_defaults: *short
    _postgresql_query: *short
    _postgresql_retire: *short
    _postgresql_collations: *short
    _postgresql_standalone: *short
    _service_apply: *short
    valkey_cluster_info: *short
    _valkey_config: *short
    valkey_failover: *short
    _valkey_flush: *short
    valkey_forget: *short
    _valkey_identity: *short
    valkey_meet: *short
    _valkey_sentinel: *short
    valkey_switchover: *short
