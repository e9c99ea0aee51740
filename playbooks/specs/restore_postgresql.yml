---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore the whole PostgreSQL cluster from a backup
    description:
      - The previous data is retained until you delete it.
      - Use --check for a dry run. After an interruption, rerun the playbook with the same target.
    options:
      confirm_restore:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      restore_action:
        description: Whether to restore a backup, roll back to the previous data, or delete the retained data.
        type: str
        choices: [restore, rollback, cleanup]
        default: restore
      restore_unfinished:
        description: >-
          What to do if an earlier restore is unfinished and clients may have changed the data since. Use resume to finish it and keep the changes,
          or restart to restore the data again.
        type: str
        choices: [fail, resume, restart]
        default: fail
      restore_type:
        description: Recovery target type.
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
      restore_label:
        description: Label of the base backup. Defaults to the latest backup from which the target can be reached.
        type: str
        default: ""
      restore_timeline:
        description: Recovery target timeline. Required if the timeline is ambiguous.
        type: int
        default: 0
      restore_system_identifier:
        description: System identifier of the cluster to restore, if the repositories contain backups of several clusters with the same name.
        type: int
        default: 0
      restore_delta:
        description: >-
          Whether to overwrite the current data instead of retaining it. A delta restore needs no additional disk space, but cannot be rolled back.
        type: bool
        default: false
      confirm_no_rollback:
        description: Set to the cluster name to confirm a delta restore.
        type: str
        default: ""
      restore_probes:
        description: Queries that must return true before the restored cluster replaces the old one.
        type: list
        elements: dict
        default: []
        options:
          database: {description: Database to run the query in., type: str, required: true}
          query: {description: SQL query to run., type: str, required: true}
      restore_flush_valkey:
        description: >-
          Whether to delete all Valkey keys before the restored database accepts connections. After a point-in-time recovery, cached data is newer than the
          database and therefore invalid.
        type: bool
        default: false
      restore_parallel_replicas:
        description: >-
          Whether replicas without data restore the backup at the same time as the primary, instead of copying the primary afterward. With auto,
          they do so only from object storage, because they would compete with the primary for a backup host.
        type: str
        choices: [auto, always, never]
        default: auto
      restore_timeout:
        description: Number of seconds without progress after which the restore fails. Its total duration is not limited.
        type: int
        default: 3600
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql, backup], requires: [etcd quorum]}
validation: {written_prefixes: [applications, cluster_, patroni_, pgbackrest_], resolves_later: true}
