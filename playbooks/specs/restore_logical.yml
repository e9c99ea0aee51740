---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore one database, single tables, or the roles
    description:
      - From a dump or from a physical backup, while the cluster serves.
      - With --check it only says what it would do.
    options:
      restore_source:
        description: Where the data comes from, a dump or a physical backup.
        type: str
        choices: [logical, physical]
        default: logical
      restore_database:
        description: The database; not needed for the roles.
        type: str
        default: ""
      restore_into:
        description: The database that it becomes; the same name if not given.
        type: str
        default: ""
      restore_tables:
        description: Only these tables, each as schema.table; all if not given.
        type: list
        elements: str
        default: []
      restore_kind:
        description: What is restored of a dump.
        type: str
        choices: [full, schema, data, globals]
        default: full
      restore_label:
        description: The backup; the newest if not given.
        type: str
        default: ""
      restore_replace:
        description: Whether what is there gives way.
        type: bool
        default: false
      restore_type:
        description: What a physical backup is recovered to.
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
      restore_timeline:
        description: The timeline to follow. Required if more than one history is plausible.
        type: int
        default: 0
      restore_system_identifier:
        description: The cluster to restore, if the repositories hold backups of several with this name.
        type: int
        default: 0
      restore_parallel:
        description: How many processes restore at once.
        type: int
        default: 2
      restore_timeout:
        description: Seconds that recovery of a physical backup may take.
        type: int
        default: 3600
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
