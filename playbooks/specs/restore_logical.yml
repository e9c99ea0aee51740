---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore a single database, selected tables, or database roles
    description:
      - Restores from a logical dump or a physical backup while the cluster stays online.
      - Use --check for a dry run.
    options:
      restore_source:
        description: Whether to restore from a logical dump or a physical backup.
        type: str
        choices: [logical, physical]
        default: logical
      restore_database:
        description: Database to restore. Not required when restoring roles.
        type: str
        default: ""
      restore_into:
        description: Target database. Defaults to the original database name.
        type: str
        default: ""
      restore_tables:
        description: Tables to restore, in schema.table format. Defaults to all tables.
        type: list
        elements: str
        default: []
      restore_kind:
        description: Part of the dump to restore.
        type: str
        choices: [full, schema, data, globals]
        default: full
      restore_label:
        description: Label of the backup to restore. Defaults to the latest backup.
        type: str
        default: ""
      restore_replace:
        description: Whether to replace existing objects. For roles, this applies only to those that are not in the inventory.
        type: bool
        default: false
      restore_type:
        description: Recovery target type when restoring from a physical backup.
        type: str
        choices: [latest, time, lsn, xid, name, backup]
        default: latest
      restore_target:
        description: Recovery target. Depending on restore_type, this is a timestamp, LSN, transaction ID, restore point or backup label.
        type: str
        default: ""
      restore_exclusive:
        description: Whether to stop recovery just before the target.
        type: bool
        default: false
      restore_timeline:
        description: Recovery target timeline. Required if the timeline is ambiguous.
        type: int
        default: 0
      restore_system_identifier:
        description: System identifier of the cluster to restore, if the repositories contain backups of several clusters with the same name.
        type: int
        default: 0
      restore_transaction:
        description: >-
          ID of a transaction that find_changes.yml has listed. The tables that it changed are restored as they were just before it, into a new
          schema. A database that it dropped is restored under a new name. With restore_into, the whole database is restored.
        type: int
        default: 0
      restore_since:
        description: Time from which to search for restore_transaction, in the format of find_changes_since. Defaults to 24 hours ago.
        type: str
        default: ""
      restore_parallel:
        description: Number of parallel restore processes.
        type: int
        default: 2
      restore_timeout:
        description: Number of seconds without progress after which the restore fails. Its total duration is not limited.
        type: int
        default: 3600
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
validation: {written_prefixes: [patroni_users]}
