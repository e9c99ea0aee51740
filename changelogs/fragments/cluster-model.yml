---
major_changes:
  - >-
    site - the inventory is resolved once, in Python, and each role makes a few module calls. Every run converges all roles. The
    cache that skipped them is removed, also from the hosts. On the four-host lab, a run that changes one setting takes about a
    quarter of the time, and an installation about two thirds.
minor_changes:
  - With pipelining, modules keep their bytecode in ``/run/holdfast-bytecode`` on the hosts, and start in about 60% of the time.
  - patroni_cluster_info - new option ``wake``, with which a new cluster forms faster.
  - >-
    patroni - users, databases, memberships, extensions and privileges are reconciled in one call, by the new module
    ``postgresql_objects``.
breaking_changes:
  - >-
    Modules that only the playbooks use are now private, or merged into private ones. Their names start with an underscore, and
    they can change without deprecation. These names no longer exist: ``akka_azure_migrate``, ``apt_backports``, ``apt_release``,
    ``ask``, ``cluster_facts``, ``contract``, ``endpoints``, ``export_inventory``, ``files``, ``host_probe``, ``host_status``,
    ``kernel_settings``, ``kubernetes_manifests``, ``package_probe``, ``package_status``, ``patroni_data_directory``,
    ``pgbackrest_restore``, ``postgresql_lock_delay``, ``postgresql_settings``, ``postgresql_standalone``, ``postgresql_upgrade``,
    ``postgresql_upgrade_copy``, ``postgresql_upgrade_rehearsal``, ``preflight``, ``program``, ``program_folders``, ``progress``,
    ``run_lock``, ``screen``, ``secrets_recovery``, ``settled``, ``status``, ``teardown``, ``tls_check``, ``tls_files``,
    ``tls_rotation``, ``unit``, ``valkey_config``, ``valkey_flush``, ``valkey_identity``.
  - >-
    The filters ``alert_rules``, ``patroni_restart_order`` and ``valkey_restart_order`` are now private. The filters
    ``database_admission``, ``declared``, ``hba_networks``, ``in_networks``, ``pgbouncer_lines``, ``release_order``,
    ``schema_access``, ``settled_together``, ``valkey_nodes`` and ``weak_passwords`` are removed.
  - >-
    The role ``cluster`` no longer defines derived variables such as ``cluster_ports``, ``cluster_groups`` and
    ``cluster_etcd_connection``. Use the inventory variables, such as ``cluster_port_patroni``. ``cluster_platform`` is still
    available.
  - >-
    These defaults are now computed by the model, so other inventory variables can refer to them only if the inventory sets them:
    ``backup_jobs``, ``etcd_timing``, ``haproxy_hold``, ``haproxy_timing``, ``haproxy_vip_check_ttl``, ``monitoring_enabled``,
    ``pgbouncer_read_only_databases``, ``pgbouncer_server_connect_timeout``, ``pgbouncer_session_databases``,
    ``pgbouncer_timing``.
  - >-
    The private playbooks in ``parts/``, ``tasks/`` and ``tiers/`` have moved to one directory for each operation.
deprecated_features:
  - >-
    site - ``site_all_tiers`` and ``site_all_tiers_after`` have no effect, and print a warning.
bugfixes:
  - >-
    upgrade_postgresql - after the rollback of a finished upgrade, PgBouncer reported the newer version at login. If that rollback was
    interrupted, it could not always be resumed, and ``upgrade_action=cleanup`` would have deleted the only remaining data.
  - >-
    patroni_config, patroni_member - a change that conflicts with a simultaneous one (HTTP 409) is repeated, as is a
    request whose connection Patroni resets while it reloads its TLS options. Either could stop an upgrade.
  - >-
    upgrade_postgresql - the rollback of a finished upgrade left the pgBackRest stanza at the new version, so the playbook failed and
    WAL was not archived.
  - adopt - the playbook failed for a new cluster, because its secrets and CAs did not exist yet.
  - upgrade_postgresql - the rollback of a finished upgrade could fail with "Directory not empty" and leave PostgreSQL stopped.
  - >-
    pgbackrest - ``site.yml`` and ``update.yml`` could fail after 60 s when the backup host and the primary checked archiving at the
    same moment.
  - rotate_passwords - a weak password in a ``.next`` file is now also rejected for Valkey.
  - valkey - ACL users that were changed by hand after a restart of the server were not repaired.
