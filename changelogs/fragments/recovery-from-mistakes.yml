---
major_changes:
  - find_changes.yml - list the drops, truncations and mass changes in the WAL, each with the command that undoes it.
  - restore_logical.yml - with ``restore_transaction``, restore tables into a new schema as they were just before a transaction.
  - disaster_recovery.yml, clone.yml - with ``restore_repository_time``, use a versioned bucket as it was before an attack.
  - backup - the backup host keeps a copy of its repository that only root can change, if its disk has space.
  - pgbackrest, backup - support SFTP servers as repositories and off-site targets.
breaking_changes:
  - pgbackrest, backup - ``locked`` is now verified on S3. site.yml fails if the hosts' key can destroy a version, or if the lock is shorter than
    the retention. Apply the policy in docs/immutable_backups.md first.
minor_changes:
  - pgbackrest - without ``retention_full``, a repository can restore the last 30 days as long as its disk has space, and never keeps fewer than two
    full backups.
  - check.yml - the rules ``backup_unlocked``, ``backup_unprotected`` and ``backup_repository_space``, and the alert ``BackupAtRisk``.
  - restore_logical.yml - a physical restore needs space only for the database concerned, which may be newer than the backup.
bugfixes:
  - backup - pruning an off-site target no longer fails on a locked bucket, or erases the history of a versioned one.
  - backup - off-site copies work on a versioned SeaweedFS bucket, where they were listed as empty.
