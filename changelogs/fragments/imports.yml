---
major_changes:
  - import_postgresql.yml - import a database from any PostgreSQL 13 or later while it is in use, with only a connection string.
    Every row is compared before the cutover. With ``import_reverse``, a rollback returns all new writes to the source.
  - upgrade_postgresql.yml - with ``upgrade_reverse``, a logical upgrade can be rolled back without losing the writes since the cutover.
  - import_valkey.yml - import the keys of a running Redis 6 to 8 or Valkey into either Valkey mode.
minor_changes:
  - check.yml - the rules ``import_replicating`` and ``import_retained_wal`` and two alerts report an import that has stopped or that makes
    its source keep too much WAL. status.yml shows the progress of imports.
  - cancel.yml - also stops the work of an import.
bugfixes:
  - upgrade_postgresql.yml - discarding a logical copy no longer makes ``UPDATE`` and ``DELETE`` fail on tables without a key until it has finished.
  - upgrade_postgresql.yml - reject a logical upgrade of a table with ``REPLICA IDENTITY FULL``, no primary key, and a column that cannot be compared.
  - upgrade_postgresql.yml - a new password for a role that a policy names no longer counts as a schema change, which repeated the logical copy.
