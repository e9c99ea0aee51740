---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Set up PostgreSQL connection pooling with PgBouncer
    description:
      - Applications connect to port 6432 over TLS. The database C(name) routes to the primary, and C(name_ro) routes to the replicas.
      - PgBouncer connects to PostgreSQL through the local HAProxy. During a failover or switchover, clients are queued until the new primary is available.
      - To open the admin console, run C(runuser -u pgbouncer -- psql -h /run/postgresql -p 6432 -U pgbouncer pgbouncer) on the host.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      pgbouncer_listen_address:
        description: Address to listen on. C(*) means all addresses and is required if you use a virtual IP.
        type: str
        default: "*"
      pgbouncer_client_certificates:
        description: Whether PgBouncer requires a client certificate (C(tls_clients)) in addition to a password.
        type: bool
        default: true
      pgbouncer_admin_users:
        description:
          - Users who can access the admin console remotely, in addition to C(pgbouncer_console). They log in with their PostgreSQL passwords.
          - The local C(pgbouncer) user always has access.
        type: list
        elements: str
        default: []
      pgbouncer_stats_users:
        description: Users allowed to read statistics over the network with their PostgreSQL password.
        type: list
        elements: str
        default: []
      pgbouncer_processes:
        description:
          - Number of PgBouncer processes on this host. Each process uses at most one core. See C(docs/pgbouncer_processes.md).
          - Pool sizes and connection limits remain totals for the host. Each process gets an equal share, rounded down.
          - With V(0), a new load balancer runs one process per four cores, up to 8, but no more than leaves each process five connections
            of every limit. It runs one process if you declare a session pool. A load balancer that already runs one process keeps it.
          - More than one process requires PgBouncer 1.21 or later, which Debian 12 does not ship.
        type: int
        default: 0
      pgbouncer_databases:
        description:
          - Databases with custom pool settings. Connections to unlisted databases are routed to the primary.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Database name that clients connect to.
            type: str
            required: true
          database:
            description: Database name in PostgreSQL. Defaults to O(pgbouncer_databases[].name).
            type: str
          target:
            description: Type of server to route connections to.
            type: str
            choices: [read_write, read_only, synchronous]
            default: read_write
          pool_mode:
            description: Pool mode for this database.
            type: str
            choices: [transaction, session, statement]
          pool_size:
            description: Maximum number of server connections per user.
            type: int
          min_pool_size:
            description: Minimum number of server connections to keep open.
            type: int
          reserve_pool_size:
            description: Number of additional server connections allowed when the pool is exhausted.
            type: int
          max_connections:
            description: Maximum number of server connections across all users.
            type: int
      pgbouncer_read_only_databases:
        description: Databases for which to create an alias with the C(_ro) suffix that routes to the replicas. Defaults to all declared databases.
        type: list
        elements: str
      pgbouncer_session_databases:
        description:
          - Databases for which to create a session-pooled alias with the C(_session) suffix. Use the alias for C(LISTEN), C(SET), session-level advisory
            locks, and drivers that are incompatible with transaction pooling.
          - Planned operations such as C(switchover.yml) close session-pooled connections while pausing the pools, even if the sessions are still active.
            Clients
            can reconnect once the pools resume.
          - Defaults to all declared databases.
        type: list
        elements: str
      pgbouncer_session_pool_size:
        description: Maximum number of session-pooled connections per user and database on this host. Additional clients are queued.
        type: int
        default: 10
      pgbouncer_session_max_connections:
        description: Maximum number of session-pooled connections per database on this host, across all users. 0 means no limit.
        type: int
        default: 10
      pgbouncer_pool_mode:
        description:
          - Determines when a server connection is returned to the pool. Only C(transaction) and C(statement) keep clients connected during a switchover.
        type: str
        choices: [transaction, session, statement]
        default: transaction
      pgbouncer_isolation:
        description:
          - Isolation between clients that reuse the same server connection. See C(docs/benchmarks/pools.md) for the overhead of each mode.
          - V(checked) runs C(CLOSE ALL) after each transaction. Some clients, such as lib/pq, pg8000 and Django, use an unnamed statement or a
            cursor across transactions and could otherwise receive another client's rows. In this mode, they get an error instead.
          - V(clean) runs C(DISCARD ALL) after each transaction, so C(SET) values and session-level advisory locks do not leak to other clients.
          - V(fast) provides no isolation. Use it only if all your drivers are compatible with transaction pooling (see C(docs/drivers.md)).
        type: str
        choices: [fast, checked, clean]
        default: checked
      pgbouncer_max_client_connections:
        description: Maximum number of client connections on this host.
        type: int
        default: 1000
      pgbouncer_max_user_client_connections:
        description:
          - Maximum number of client connections per user on each load balancer. 0 means no limit.
          - Defaults to O(pgbouncer_max_client_connections) minus 50, so that a single user cannot lock out all others.
          - Requires PgBouncer 1.24 or later, which Debian 12 does not ship.
        type: int
      pgbouncer_default_pool_size:
        description: Maximum number of server connections per user and database.
        type: int
        default: 20
      pgbouncer_min_pool_size:
        description: Minimum number of server connections to keep open in each active pool.
        type: int
        default: 0
      pgbouncer_reserve_pool_size:
        description: Number of additional server connections allowed per pool after a client has waited for 3 seconds.
        type: int
        default: 5
      pgbouncer_max_database_connections:
        description: Maximum number of server connections per database, across all users. Keep this below C(max_connections). 0 means no limit.
        type: int
        default: 40
      pgbouncer_max_user_connections:
        description: Maximum number of server connections per user, across all databases. 0 means no limit.
        type: int
        default: 0
      pgbouncer_max_prepared_statements:
        description:
          - Maximum number of prepared statements that PgBouncer tracks in transaction mode. 0 disables tracking.
          - Requires PgBouncer 1.21 or later, which Debian 12 does not ship.
        type: int
        default: 200
      pgbouncer_ignore_startup_parameters:
        description: Unsupported startup parameters that PgBouncer ignores instead of rejecting the connection.
        type: list
        elements: str
        default: [extra_float_digits]
      pgbouncer_track_extra_parameters:
        description:
          - Parameters to track per client across server connections, in addition to C(client_encoding), C(DateStyle), C(TimeZone),
            C(standard_conforming_strings) and C(application_name).
          - Only parameters that PostgreSQL reports to the client can be tracked. C(search_path) is reported as of PostgreSQL 18.
          - Requires PgBouncer 1.21 or later, which Debian 12 does not ship.
        type: list
        elements: str
        default: [IntervalStyle, default_transaction_read_only]
      pgbouncer_timing:
        description: Timing profile from which the timeouts are derived (see C(cluster_timings)). Defaults to C(patroni_timing).
        type: str
        choices: [fast, standard, patient]
      pgbouncer_server_connect_timeout:
        description:
          - Timeout for connecting and logging in to PostgreSQL, in seconds. Must be greater than C(haproxy_queue_timeout). Otherwise, a login can
            time out during a failover, and PgBouncer rejects queries until the next successful login.
          - Defaults to Patroni's ttl + loop_wait + 20.
        type: int
      pgbouncer_server_login_retry:
        description: Number of seconds to wait before retrying a failed login.
        type: int
        default: 1
      pgbouncer_query_wait_timeout:
        description:
          - Maximum number of seconds that a query can wait for a server connection before the client is disconnected. Set this higher than the failover time.
        type: int
        default: 120
      pgbouncer_server_check_delay:
        description: Idle time, in seconds, after which a server connection is checked before reuse.
        type: int
        default: 5
      pgbouncer_server_lifetime:
        description: Maximum lifetime of a server connection, in seconds.
        type: int
        default: 900
      pgbouncer_server_idle_timeout:
        description: Idle time, in seconds, after which a server connection is closed.
        type: int
        default: 300
      pgbouncer_idle_transaction_timeout:
        description: Maximum number of seconds that a client can be idle in a transaction before it is disconnected. 0 means no limit.
        type: int
        default: 0
      pgbouncer_drain_timeout:
        type: int
        default: 3600
        description:
          - Maximum time, in seconds, to wait for the old PgBouncer process to drain after an update. Remaining clients are then disconnected at the end
            of their current transaction. C(switchover.yml) cannot run during this period, because it cannot pause these clients.
          - PgBouncer 1.18 on Debian 12 does not support draining and disconnects clients immediately.
      pgbouncer_log_connections:
        description: Whether to log client connections and disconnections.
        type: bool
        default: false
