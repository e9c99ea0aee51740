---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Bring the cluster to the next major version of PostgreSQL
    description:
      - Clients behind PgBouncer wait for it and see no error. Old data is kept until you delete it.
      - With --check it only says what it would do, what prevents it, and how long clients would wait. Run it again after an interruption.
    options:
      confirm_upgrade:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      upgrade_action:
        description: >-
          Upgrade; only make the copy of the way logical, which follows until you upgrade; try the way in place on the newest backup; return to
          the old version; or delete the old data.
        type: str
        choices: [upgrade, copy, rehearse, back, cleanup]
        default: upgrade
      upgrade_way:
        description: >-
          In place, by pg_upgrade; or logical, into a copy that follows by logical replication and takes over in seconds. auto takes the first
          that is possible.
        type: str
        choices: [auto, in_place, logical]
        default: auto
      upgrade_version:
        description: The new major version. 0 means cluster_postgresql_version, or else the default of the hosts' release.
        type: int
        default: 0
      upgrade_accept:
        description: Problems that you accept, by the word that stands in them.
        type: list
        elements: str
        choices: [partitions, rehearsal, schema, slots, unlogged, writes]
        default: []
      upgrade_alone:
        description: Whether clients may write before a replica streams. What they write then is on one host alone.
        type: bool
        default: false
      upgrade_probes:
        description: Queries that must return true in a rehearsal, after the upgrade.
        type: list
        elements: dict
        default: []
        options:
          database: {description: The database., type: str, required: true}
          query: {description: The query., type: str, required: true}
      upgrade_hold:
        description: After how many seconds pools resume whatever happens.
        type: int
        default: 110
      upgrade_pause_timeout:
        description: How many seconds transactions may last before the attempt is given up.
        type: int
        default: 5
      upgrade_maximum_lag:
        description: How far behind a replica may be when the upgrade begins, in bytes.
        type: int
        default: 16777216
      upgrade_compare_seconds:
        description: How many seconds tables of the way logical may be compared before clients wait, the small ones first.
        type: int
        default: 60
      upgrade_statistics_seconds:
        description: How many seconds of the stop may go to first statistics.
        type: int
        default: 5
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
