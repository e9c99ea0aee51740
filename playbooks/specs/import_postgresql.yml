---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import a database from a running PostgreSQL server
    description:
      - Copies the database with logical replication while the source is in use, and keeps replicating until the cutover.
      - Use --check to list the size, the estimated time and every obstacle.
    options:
      import_source:
        description: Connection string of the source database, such as postgresql://USER:PASSWORD@HOST/DATABASE.
        type: str
        required: true
        no_log: true
      import_source_ca:
        description: PEM certificate of the CA that signed the source's certificate. If it is set, sslmode defaults to verify-full.
        type: str
        default: ""
      import_action:
        description: >-
          Use copy to start or resume the import, and cutover to block the source and open the copy. rollback returns to the source at any
          time. cleanup ends an import after its cutover.
        type: str
        choices: [copy, cutover, rollback, cleanup]
        default: copy
      import_database:
        description: Database to import into, which must be declared in the inventory. Defaults to the name of the source's database.
        type: str
        default: ""
      import_roles:
        description: The cluster's user for each of the source's roles that has another name.
        type: dict
        default: {}
      import_accept:
        description: Obstacles to accept. The message for each one names its value and the consequence.
        type: list
        elements: str
        choices: [asynchronous, existing, extension_data, keyless, locale, offline, omitted, recopy, source_lost, space, unlogged, writes]
        default: []
      import_reverse:
        description: Whether to replicate changes back to the source from the cutover until the cleanup, so that a rollback loses no writes.
        type: bool
        default: false
      import_reverse_host:
        description: Address at which the source reaches this cluster's primary. Defaults to those of the load balancers, or else of the members.
        type: str
        default: ""
      import_reverse_port:
        description: Port at that address. Defaults to HAProxy's read-write port, or to PostgreSQL's if there is no load balancer.
        type: int
        default: 0
      import_max_retained_wal:
        description: MiB of WAL that the source has disk space for. An alert fires when the import makes it keep half of that.
        type: int
        default: 10240
      import_timeout:
        description: Number of seconds without progress after which the playbook stops waiting.
        type: int
        default: 600
      confirm_import:
        description: Set to the cluster name to confirm a cutover, a rollback or a new copy.
        type: str
        default: ""
needs: [[postgresql]]
hosts: {uses: [postgresql]}
