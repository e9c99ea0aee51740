---
major_changes:
  - >-
    restore_postgresql playbook - plans from the repository, and works with lost data directories, new hosts, a host that is down
    (``cluster_hosts_down``), a stopped former primary, rotated passwords, tablespaces and mount points. ``restore_delta`` restores without
    space for a second copy.
breaking_changes:
  - >-
    ``pgbackrest_adopt`` is replaced by ``site.yml -e confirm_new_cluster=CLUSTER_NAME``, and the option ``adopt`` of ``pgbackrest_stanza``
    by ``new_cluster``. ``site.yml`` stops before ``initdb`` if the hosts are empty and a repository holds backups.
  - >-
    pgbackrest role - backups are expired by the backup jobs, no longer by ``pgbackrest backup``. The last backup of an earlier cluster and
    the last one without page checksum errors are kept until ``backup.yml -e confirm_expire=CLUSTER_NAME``.
  - >-
    restore_postgresql playbook - ``restore_action=back`` deletes the restored data, and is rejected once clients could have written to it.
    Finish or roll back a restore before you upgrade the collection, because its progress record has moved.
  - pgbackrest_restore - the steps and options have changed. Use ``restore_postgresql.yml`` instead of the module.
minor_changes:
  - site playbook - starts the first physical backup.
  - >-
    check playbook - new rules ``archive_override``, ``backup_missing``, ``backup_history_missing``, ``backup_foreign_timeline`` and
    ``backup_checksum_errors``, with alerts. ``backup_archive_gap`` is always checked.
  - status playbook - shows the time range that can be restored and the last measured restore time.
  - restore_drill playbook - reads data of every installed extension.
bugfixes:
  - restore_postgresql playbook - ``restore_type=backup`` no longer fails after the cluster has been stopped.
  - restore_postgresql playbook - the recovery before the probes no longer archives WAL, which had prevented a rollback.
  - >-
    restore_logical playbook - restores per-role settings, the connection limit, the comment and the tablespace of a database, and
    names unlogged tables that come back empty.
  - backup role - a failing repository or dump no longer prevents the others.
