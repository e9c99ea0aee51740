---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Pools PostgreSQL connections in front of HAProxy
    description:
      - Applications connect to port 6432 with TLS. A database C(name) leads to the primary, C(name_ro) to the replicas.
      - PgBouncer reaches PostgreSQL through HAProxy on the same host, so that clients wait through a change of the primary.
      - >-
        Administration is on the host itself: C(runuser -u pgbouncer -- psql -h /run/postgresql -p 6432 -U pgbouncer pgbouncer).
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      pgbouncer_listen_address:
        description: Address to listen on; C(*) is every address, which the virtual address needs.
        type: str
        default: "*"
      pgbouncer_client_certificates:
        description: Whether PgBouncer demands a certificate of clients (C(tls_clients)) on top of the password.
        type: bool
        default: true
      pgbouncer_admin_users:
        description:
          - Users who, beside C(pgbouncer_console), may administer over the network with their PostgreSQL password.
          - The administrator of the host needs no entry.
        type: list
        elements: str
        default: []
      pgbouncer_stats_users:
        description: Users who may read statistics over the network with their PostgreSQL password.
        type: list
        elements: str
        default: []
      pgbouncer_databases:
        description:
          - Databases with settings of their own. All others lead to the database of the same name on the primary.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name that clients ask for.
            type: str
            required: true
          database:
            description: Name in PostgreSQL; O(pgbouncer_databases[].name) if not given.
            type: str
          target:
            description: Which server it leads to.
            type: str
            choices: [read_write, read_only, synchronous]
            default: read_write
          pool_mode:
            description: Pool mode of this database.
            type: str
            choices: [transaction, session, statement]
          pool_size:
            description: Connections for each user.
            type: int
          min_pool_size:
            description: Connections kept open.
            type: int
          reserve_pool_size:
            description: Further connections for clients that wait too long.
            type: int
          max_connections:
            description: Connections of all users together.
            type: int
      pgbouncer_read_only_databases:
        description: Databases that get a second name with C(_ro), which leads to the replicas. Computed if not given, as all declared databases.
        type: list
        elements: str
      pgbouncer_session_databases:
        description:
          - Databases that get a second name with C(_session), for clients that need a connection to PostgreSQL of their own for as long as
            they are connected, which are C(LISTEN), C(SET), session advisory locks, and drivers that a transaction pool disconnects.
          - Planned work such as C(switchover.yml) does not wait for them. It ends them last, and they can come back with the others.
          - Computed if not given, as all declared databases.
        type: list
        elements: str
      pgbouncer_session_pool_size:
        description: Sessions of each pair of user and database, on this host. Who comes later waits.
        type: int
        default: 10
      pgbouncer_session_max_connections:
        description: Sessions of each database, all users together, on this host. 0 means no limit.
        type: int
        default: 10
      pgbouncer_pool_mode:
        description: When a connection goes back to the pool. Only C(transaction) and C(statement) carry clients over a switchover.
        type: str
        choices: [transaction, session, statement]
        default: transaction
      pgbouncer_isolation:
        description:
          - What keeps clients apart that share a connection to PostgreSQL one after the other. What each mode costs is measured in
            C(docs/benchmarks/pools.md).
          - >-
            With V(checked) an empty statement follows each transaction. A driver that prepares an unnamed statement in one round and executes
            it in the next, such as Go's lib/pq and Python's pg8000, gets an error where it would get another client's rows.
          - With V(clean) C(DISCARD ALL) follows each transaction, so that what a client has C(SET), and its session advisory locks, reach nobody else.
          - With V(fast) nothing keeps them apart. Right where every driver is known to be safe (C(docs/drivers.md)).
        type: str
        choices: [fast, checked, clean]
        default: checked
      pgbouncer_max_client_connections:
        description: Client connections on this host.
        type: int
        default: 1000
      pgbouncer_max_user_client_connections:
        description:
          - Client connections of each user on each balancer. 0 means no limit.
          - Computed if not given, as O(pgbouncer_max_client_connections) less 50, so that one user's clients never lock out all others.
          - Needs PgBouncer 1.24, which Debian 12 has not.
        type: int
      pgbouncer_default_pool_size:
        description: Connections to PostgreSQL for each pair of user and database.
        type: int
        default: 20
      pgbouncer_min_pool_size:
        description: Connections kept open for each pair of user and database that is in use.
        type: int
        default: 0
      pgbouncer_reserve_pool_size:
        description: Further connections for each pair, once a client has waited 3 seconds.
        type: int
        default: 5
      pgbouncer_max_database_connections:
        description: Connections to PostgreSQL for each database, all users together; keep it under C(max_connections). 0 means no limit.
        type: int
        default: 40
      pgbouncer_max_user_connections:
        description: Connections to PostgreSQL for each user, all databases together. 0 means no limit.
        type: int
        default: 0
      pgbouncer_max_prepared_statements:
        description: Prepared statements that PgBouncer follows in transaction mode; 0 turns it off. It needs PgBouncer 1.21, which Debian 12 has not.
        type: int
        default: 200
      pgbouncer_ignore_startup_parameters:
        description: Parameters that clients send when they connect and PgBouncer does not know; they are dropped instead of refused.
        type: list
        elements: str
        default: [extra_float_digits]
      pgbouncer_track_extra_parameters:
        description:
          - Parameters that belong to each client whichever connection it gets, beside C(client_encoding), C(DateStyle), C(TimeZone),
            C(standard_conforming_strings) and C(application_name).
          - PostgreSQL has to report them. C(search_path) it reports from version 18 on. It needs PgBouncer 1.21, which Debian 12 has not.
        type: list
        elements: str
        default: [IntervalStyle, default_transaction_read_only]
      pgbouncer_timing:
        description: Timing profile that the timeouts are made for, see C(cluster_timings). Computed if not given, from C(patroni_timing).
        type: str
        choices: [fast, standard, patient]
      pgbouncer_server_connect_timeout:
        description:
          - Seconds until a connection to PostgreSQL has to be logged in. It has to be longer than C(haproxy_hold),
            since after a failed login PgBouncer refuses queries until one succeeds.
          - Computed if not given, from Patroni's timings as ttl + loop_wait + 20.
        type: int
      pgbouncer_server_login_retry:
        description: Seconds between tries after a failed login.
        type: int
        default: 1
      pgbouncer_query_wait_timeout:
        description: Seconds that a query waits for a connection before its client is disconnected; longer than a failover.
        type: int
        default: 120
      pgbouncer_server_check_delay:
        description: Seconds of rest after which a connection is tested before a client gets it.
        type: int
        default: 5
      pgbouncer_server_lifetime:
        description: Seconds after which a connection is renewed.
        type: int
        default: 900
      pgbouncer_server_idle_timeout:
        description: Seconds of rest after which a connection is closed.
        type: int
        default: 300
      pgbouncer_idle_transaction_timeout:
        description: Seconds that a transaction may rest before its client is disconnected. 0 means no limit.
        type: int
        default: 0
      pgbouncer_drain:
        type: int
        default: 3600
        description:
          - Seconds for which, after an update, the old process serves the clients that it has. Those that are still there are disconnected
            then, each after its transaction. Meanwhile C(switchover.yml) refuses, as it could not pause them.
          - PgBouncer 1.18 of Debian 12 can't wait, and disconnects them at once.
      pgbouncer_log_connections:
        description: Whether every client's coming and going is logged.
        type: bool
        default: false
