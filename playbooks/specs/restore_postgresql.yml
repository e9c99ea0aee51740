---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore the whole PostgreSQL cluster from a backup
    description:
      - Old data is kept aside until you delete it.
      - With --check it only says what it would do. Run it again with the same target after an interruption.
    options:
      confirm_restore:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      restore_action:
        description: Restore, put the old data back, or delete what was kept.
        type: str
        choices: [restore, back, cleanup]
        default: restore
      restore_type:
        description: What is recovered to.
        type: str
        choices: [latest, time, lsn, xid, name, backup]
        default: latest
      restore_target:
        description: The time, position, transaction number, restore point or label that belongs to the type.
        type: str
        default: ""
      restore_exclusive:
        description: Whether recovery ends just before the target.
        type: bool
        default: false
      restore_label:
        description: The backup to begin with; the newest that fits if not given.
        type: str
        default: ""
      restore_timeline:
        description: The timeline to follow. Required if more than one history is plausible.
        type: int
        default: 0
      restore_system_identifier:
        description: The cluster to restore, if the repositories hold backups of several with this name.
        type: int
        default: 0
      restore_delta:
        description: Whether the current data is overwritten instead of kept. This needs no additional disk space, but has no rollback.
        type: bool
        default: false
      confirm_no_rollback:
        description: The cluster's name, to confirm a delta restore.
        type: str
        default: ""
      restore_probes:
        description: Queries that must return true before the old cluster is given up.
        type: list
        elements: dict
        default: []
        options:
          database: {description: The database., type: str, required: true}
          query: {description: The query., type: str, required: true}
      restore_flush_valkey:
        description: >-
          Whether all keys of Valkey are deleted before the restored database is open. What a cache holds is newer than a database of an
          earlier time, and wrong.
        type: bool
        default: false
      restore_timeout:
        description: Seconds that recovery may take.
        type: int
        default: 3600
# Names of earlier releases.
renamed:
  restore_set: restore_label
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql]]
hosts: {uses: [postgresql, backup], requires: [etcd quorum]}
