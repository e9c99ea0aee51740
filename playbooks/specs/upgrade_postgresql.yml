---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Upgrade the cluster to a new PostgreSQL major version
    description:
      - PgBouncer clients are paused during the upgrade and receive no errors. The old data is retained until you delete it.
      - Use --check to show the plan, any blockers and the expected downtime.
      - Rerun the playbook to resume after an interruption.
    options:
      confirm_upgrade:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      upgrade_action:
        description: >-
          Action to perform. C(upgrade) runs the upgrade, C(copy) sets up a logical replica ahead of the upgrade, C(rehearse) tests an in-place
          upgrade on the latest backup, C(rollback) rolls back to the old version, and C(cleanup) deletes the old data.
        type: str
        choices: [upgrade, copy, rehearse, rollback, cleanup]
        default: upgrade
      upgrade_method:
        description: >-
          Upgrade method. C(in_place) uses pg_upgrade. C(logical) replicates the data to a new cluster and cuts over in seconds. C(auto) upgrades in
          place if possible and falls back to logical replication.
        type: str
        choices: [auto, in_place, logical]
        default: auto
      upgrade_version:
        description: Target major version. Set to 0 to use cluster_postgresql_version or, if that variable is empty, the default version for the OS release.
        type: int
        default: 0
      upgrade_accept:
        description: Known risks to accept, identified by the keywords shown in the error message.
        type: list
        elements: str
        choices: [locks, partitions, rehearsal, schema, slots, unlogged, writes]
        default: []
      upgrade_reverse:
        description: >-
          Whether to replicate changes back to the old version from the cutover until the cleanup, so that a rollback loses no writes.
          Implies a logical upgrade.
        type: bool
        default: false
      upgrade_skip_replica_wait:
        description: Whether to allow writes before a replica is streaming. Until a replica catches up, those writes exist on only one host.
        type: bool
        default: false
      upgrade_probes:
        description: Queries that must return true on the upgraded data during a rehearsal.
        type: list
        elements: dict
        default: []
        options:
          database: {description: Database to run the query in., type: str, required: true}
          query: {description: SQL query to run., type: str, required: true}
      upgrade_max_pause:
        description: Number of seconds after which paused pools are resumed automatically.
        type: int
        default: 110
      upgrade_pause_timeout:
        description: Maximum number of seconds to wait for active transactions to finish before aborting.
        type: int
        default: 5
      upgrade_maximum_lag:
        description: Maximum replication lag allowed at the start of the upgrade, in bytes.
        type: int
        default: 16777216
      upgrade_compare_seconds:
        description: Maximum number of seconds to spend comparing tables before the cutover of a logical upgrade. Smaller tables are compared first.
        type: int
        default: 60
      upgrade_statistics_seconds:
        description: Maximum number of seconds to spend collecting initial planner statistics while clients are paused.
        type: int
        default: 5
      upgrade_timeout:
        description: Number of seconds without progress after which a step fails. Its total duration is not limited.
        type: int
        default: 3600
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
validation: {written_prefixes: [""]}
