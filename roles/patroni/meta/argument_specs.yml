---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Deploy highly available PostgreSQL with Patroni
    description:
      - Runs one PostgreSQL server on each host in the C(postgresql) group. The servers form a single Patroni cluster backed by etcd.
      - The C(host), C(tls) and C(etcd) roles must run first to provide the packages, the certificates and the etcd cluster.
      - Configuration changes are applied with a reload. PostgreSQL is not restarted.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      patroni_timing:
        description: Timing profile that determines how quickly failures are detected. Applies to Patroni, etcd and HAProxy.
        type: str
        choices: [fast, standard, patient]
        default: fast
      patroni_synchronous_mode:
        description:
          - Replication mode. With V(quorum) and V(synchronous), commits wait for replicas, so no acknowledged writes are lost if the primary fails.
          - V(quorum) requires Patroni 4; older versions fall back to V(synchronous) with a warning.
          - V(asynchronous) may lose up to O(patroni_maximum_lag_on_failover) bytes of acknowledged writes.
          - With V(remote_apply), a commit waits until all synchronous replicas have replayed it, so the changes are immediately visible on port 5002.
        type: str
        choices: [quorum, synchronous, remote_apply, asynchronous]
        default: quorum
      patroni_synchronous_mode_strict:
        description: Whether to block writes when no synchronous replica is available.
        type: bool
        default: false
      patroni_synchronous_node_count:
        description: Number of replicas that must acknowledge a commit.
        type: int
        default: 1
      patroni_failsafe_mode:
        description: Whether the primary keeps running during an etcd outage, provided that it can reach all other members.
        type: bool
        default: true
      patroni_maximum_lag_on_failover:
        description: Maximum replication lag, in bytes, for a replica to be eligible for promotion.
        type: int
        default: 1048576
      patroni_member_slots_ttl:
        description: Retention period for the WAL needed by a disconnected replica. Requires Patroni 4 or later.
        type: str
        default: 30min
      patroni_watchdog:
        description:
          - Whether to use a watchdog to reset the host if Patroni cannot demote the primary in time.
          - With V(automatic), Patroni uses O(patroni_watchdog_device) if the device exists.
          - With V(required), softdog is loaded on hosts without a watchdog device. A member without a working watchdog cannot be the primary.
        type: str
        choices: ["off", automatic, required]
        default: automatic
      patroni_watchdog_device:
        description: Path to the watchdog device.
        type: path
        default: /dev/watchdog
      patroni_move_etcd_leader:
        description: Whether to move etcd leadership off the primary's host. Losing the etcd leader and the primary at the same time delays
          failover by an additional C(ttl).
        type: bool
        default: true
      patroni_repoint_replicas:
        description:
          - Whether to run an agent on each host that repoints the local replica as soon as another member acquires the leader lock. Without the agent,
            synchronous commits can be blocked for up to two more seconds after a failover.
          - On the leader, the agent also writes a WAL record whenever a replica connects. Otherwise, a former primary that rejoins an idle cluster might
            not accept connections until the next write.
          - The agent also recreates the cluster's invalidated physical replication slots, which Patroni does only from version 4.1, and drops the slots
            left by a logical upgrade.
        type: bool
        default: true
      patroni_guard:
        description:
          - Whether to run the guard agent on each host. The guard triggers a failover if the postmaster stops accepting connections, or if the data or WAL
            file system is full, read-only or unresponsive. Patroni does not detect these faults.
          - The guard also restarts a frozen Patroni process.
          - The guard agent triggers a failover only if another member can take over, and never stops more than one member at a time.
        type: bool
        default: true
      patroni_guard_interval:
        description: Interval between guard checks, in seconds.
        type: float
        default: 1
      patroni_guard_timeout:
        description: Timeout for the guard agent's checks of PostgreSQL and Patroni, in seconds.
        type: float
        default: 3
      patroni_guard_disk_timeout:
        description: Timeout for the guard agent's disk check (a small synchronous write), in seconds.
        type: float
        default: 5
      patroni_guard_failures:
        description: Number of consecutive times a health check must fail before the host is considered unhealthy.
        type: int
        default: 3
      patroni_guard_minimum_free:
        description: Free space threshold, in MiB, below which a file system is considered full. PostgreSQL needs 16 MiB for the next WAL segment.
        type: int
        default: 32
      patroni_guard_minimum_memory:
        description:
          - Minimum available memory, in MiB. Below this threshold, the guard agent terminates the PostgreSQL session that uses the most memory.
          - The threshold is capped at a tenth of the host's memory. V(0) disables the check.
        type: int
        default: 1024
      patroni_guard_stop_timeout:
        description: Maximum number of seconds to wait for a clean shutdown before killing PostgreSQL. An unresponsive server is killed immediately.
        type: float
        default: 8
      patroni_guard_rejoin_delay:
        description:
          - Delay, in seconds, before a member stopped by the guard agent rejoins the cluster. All health checks must pass throughout this period.
          - If the member is stopped repeatedly within an hour, the delay doubles each time.
        type: float
        default: 30
      patroni_primary_lease:
        description:
          - Duration, in seconds, of the lease that the replicas grant to the primary. A primary that cannot renew it stops PostgreSQL, and the
            replicas release the leader lock instead of waiting for it to expire (C(ttl)).
          - A primary whose host or network stalls for longer than the lease fails over.
          - Requires synchronous replication, two running replicas, and UDP between the members on Patroni's port number.
          - The minimum is 2, and V(0) disables fast failover. Defaults to 3 if O(patroni_timing) is V(fast), and to 0 otherwise.
        type: float
      patroni_fencing_command:
        description:
          - Command and arguments that power off a host through IPMI, Redfish or a switched PDU. V({host}) is replaced with the member name and
            V({address}) with its address. The command runs as root and must exit with 0 only after confirming that the power is off.
          - If the primary's host becomes unreachable, another member runs the fencing command. If the command succeeds, the leader lock is released so that a
            replica can be promoted within seconds.
          - An empty list disables power fencing. Unlike O(patroni_primary_lease), it also works with asynchronous replication or a single replica.
        type: list
        elements: str
        default: []
      patroni_fencing_delay:
        description: Number of seconds to wait before fencing an unresponsive primary host. The minimum is 1.
        type: float
        default: 2
      patroni_fencing_timeout:
        description: Timeout for the fencing command, in seconds.
        type: float
        default: 30
      patroni_standby_cluster:
        description:
          - Configures a read-only standby cluster that replicates from the primary at another site. Both sites must use the same PostgreSQL passwords
            and the same CA.
          - Takes effect only when the cluster is created. Afterward, use C(promote_cluster.yml) and C(demote_cluster.yml) to change the primary site.
        type: dict
        default: {}
        options:
          host:
            description: Address or host name of the remote primary. If a comma-separated list is given, the cluster replicates from the
              host that accepts writes.
            type: str
          port:
            description: Port of the remote primary. Defaults to this cluster's PostgreSQL port.
            type: int
          primary_slot_name:
            description: Existing replication slot on the remote primary, for example one defined under C(slots) in that site's O(patroni_dynamic_config).
            type: str
      patroni_replication_networks:
        description: Remote site networks, in CIDR notation, that are allowed to replicate from this cluster over TLS.
        type: list
        elements: str
        default: []
      patroni_data_dir:
        description: PostgreSQL data directory. Data that belongs to another cluster is never overwritten.
        type: path
        default: "/var/lib/postgresql/{{ cluster_platform.postgresql.version }}/{{ cluster_name }}"
      patroni_wal_dir:
        description:
          - WAL directory, typically the mount point of a dedicated disk. C(pg_wal) becomes a symbolic link to a subdirectory, including on
            cloned and restored members. If empty, WAL is stored in the data directory.
          - Existing members are not affected until they are reinitialized (C(patronictl reinit)).
        type: str
        default: ""
      patroni_initdb:
        description: C(initdb) options for a new cluster. They cannot be changed later.
        type: list
        elements: raw
        default:
          - encoding: UTF8
          - locale: C.UTF-8
          - data-checksums
      patroni_memory:
        description: Memory budget for PostgreSQL, in MiB, or 0 for all of the host's memory. Set this if the host also runs other services.
        type: int
        default: 0
      patroni_workload:
        description:
          - Tuning profile used to derive parameters from the CPU count, memory and disk. See C(docs/settings.md).
          - V(auto) keeps the current profile of an existing cluster and selects V(oltp) for a new one.
        type: str
        choices: [auto, oltp, mixed, olap]
        default: auto
      patroni_storage:
        description: Storage type of the data disk. It is not detected automatically, because virtual disks often report the wrong type.
        type: str
        choices: [ssd, hdd]
        default: ssd
      patroni_max_connections:
        description: Maximum number of PostgreSQL connections (C(max_connections)). With pooling, this can be much lower than the number of clients.
        type: int
        default: 200
      patroni_temp_file_limit:
        description:
          - Maximum disk space per session for temporary files, such as those for large sorts and index builds. V(-1) means no limit.
          - The C(postgres) and C(dumper) users are exempt.
        type: str
        default: 20GB
      patroni_idle_in_transaction_timeout:
        description:
          - Timeout for idle-in-transaction sessions, which can hold back vacuum. V(0) disables the timeout.
          - The C(postgres) and C(dumper) users are exempt, as are users in O(patroni_users) with C(long_sessions) enabled.
        type: str
        default: 10min
      patroni_authentication_timeout:
        description: Maximum time allowed to complete client authentication.
        type: str
        default: 30s
      patroni_reserved_connections:
        description:
          - Number of connections reserved for PgBouncer authentication queries, health checks and dumps. They count toward O(patroni_max_connections).
          - Requires PostgreSQL 16 or later, which Debian 12 does not ship.
        type: int
        default: 5
      patroni_parameters:
        description: Cluster-wide PostgreSQL parameters. They override the computed values.
        type: dict
        default: {}
      patroni_host_parameters:
        description: PostgreSQL parameters for this host. They override the values computed from O(patroni_memory) and the CPU count.
        type: dict
        default: {}
      patroni_extension_prefixes:
        description:
          - Prefixes of extension parameters that PostgreSQL does not recognize yet, such as V(auto_explain) for C(auto_explain.log_min_duration).
          - All other parameters are validated against the running server before any change is made. Extensions in C(shared_preload_libraries) do not
            need to be listed.
        type: list
        elements: str
        default: []
      patroni_dynamic_config:
        description: Additional Patroni dynamic configuration, structured as in the Patroni documentation. It overrides the role's settings.
        type: dict
        default: {}
      patroni_purge:
        description: Whether to remove dynamic configuration keys that are not declared in the inventory.
        type: bool
        default: true
      patroni_reporting:
        description:
          - Whether this member is a reporting replica, which is excluded from failover, synchronous replication and load balancing.
          - Queries on a reporting replica can delay WAL replay by up to an hour, but do not hold back vacuum on the primary.
        type: bool
        default: false
      patroni_tags:
        description: Patroni tags for this host, such as C(nofailover) or C(nosync).
        type: dict
        default: {}
      patroni_application_networks:
        description:
          - Networks, in CIDR notation, that are allowed to connect to all databases with password authentication over TLS.
          - The load balancers are always allowed, because HAProxy and PgBouncer connect from those hosts.
        type: list
        elements: str
        default: []
      patroni_client_certificates:
        description:
          - Whether PostgreSQL requires applications to present a client certificate (C(tls_clients)) in addition to a password. Cluster members
            must always present a certificate.
        type: bool
        default: true
      patroni_hba:
        description: Additional C(pg_hba.conf) lines, inserted after the cluster's internal rules and before the network rules.
        type: list
        elements: str
        default: []
      patroni_users:
        description: >-
          PostgreSQL users to manage. Any attributes, memberships and settings not declared for a listed user are removed. Unlisted users are not modified.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: User name.
            type: str
            required: true
          state:
            description: V(absent) terminates the user's sessions and drops the user, unless it owns objects. Defaults to V(present).
            type: str
            choices: [present, absent]
          password:
            description: The user's password. Defaults to the generated secret C(postgresql_user_<name>).
            type: str
            no_log: true
          flags:
            description: Role attributes. Defaults to C(LOGIN) only.
            type: list
            elements: str
          member_of:
            description: Roles to grant to the user. Each role must already exist or be defined in O(patroni_users).
            type: list
            elements: str
          expires:
            description: Password expiration time, as a PostgreSQL timestamp. By default, the password never expires.
            type: str
          connection_limit:
            description: Maximum number of connections for the user on each server. Unlimited by default.
            type: int
          long_sessions:
            description:
              - Whether the user's sessions can keep a transaction open indefinitely, as required by daemons that use a lock for leader election
                (Marten, Wolverine).
            type: bool
          settings:
            description:
              - Session defaults for the user in all databases (C(ALTER ROLE ... SET)), keyed by parameter name. Unlisted parameters are reset.
              - After a change, pooled server connections are recycled without causing client errors.
            type: dict
          database_settings:
            description: Session defaults for the user in individual databases, keyed by database name.
            type: dict
      patroni_databases:
        description: Databases to manage. Unlisted databases are not modified.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Database name.
            type: str
            required: true
          owner:
            description: Database owner. Defaults to C(postgres).
            type: str
          users:
            description:
              - Additional users allowed to connect to the database. The owner, members of the owner role, and the users in O(patroni_databases[].access)
                are always allowed.
              - Removing a user from the list revokes access. Nonexistent users are ignored.
            type: list
            elements: str
          connection_limit:
            description: Maximum number of connections to the database on each server. Unlimited by default.
            type: int
          extensions:
            description: Extensions to install, preload, create and update, such as V(vector) or V(postgis). See C(docs/extensions.md).
            type: list
            elements: str
          schemas:
            description: Schemas to create. They are owned by the database owner.
            type: list
            elements: str
          settings:
            description:
              - Session defaults for the database (C(ALTER DATABASE ... SET)), keyed by parameter name. Use this for parameters such as C(search_path)
                or C(statement_timeout), which clients cannot set under transaction pooling. Unlisted parameters are reset.
              - After a change, pooled server connections are recycled without causing client errors.
            type: dict
          access:
            description: Per-schema privileges. They apply to existing tables and to tables that the schema owner creates later.
            type: list
            elements: dict
            options:
              schema:
                description: Name of the schema.
                type: str
                required: true
              owner:
                description: Role that owns the schema and creates its tables. Defaults to the database owner.
                type: str
              read:
                description: Users with read-only access.
                type: list
                elements: str
              write:
                description: Users with read and write access. They cannot alter tables.
                type: list
                elements: str
              load:
                description: Users with read and write access who can also set sequence values.
                type: list
                elements: str
              tables:
                description: Storage parameters (C(ALTER TABLE ... SET)), keyed by table name. Tables that do not exist yet are configured on a later run.
                type: dict
              sql:
                description: SQL file on the controller that creates the tables. It is run as the owner if the schema contains no tables.
                type: path
              publication:
                description: Name of a publication to create for all tables in the schema.
                type: str
      patroni_logical_slots:
        description:
          - Logical replication slots that survive a failover. Declaring a slot sets C(wal_level) to V(logical).
          - Adding a slot restarts the replicas one at a time.
        type: list
        elements: dict
        default: []
        version_added: 0.3.0
        options:
          name:
            description: Slot name, consisting of lowercase letters, digits and underscores.
            type: str
            required: true
          database:
            description: Name of a database in O(patroni_databases). Required unless C(state) is V(absent).
            type: str
          plugin:
            description: Logical decoding output plugin.
            type: str
            default: pgoutput
          state:
            description: V(absent) drops the slot and discards any unconsumed changes. Removing the entry from the list does not drop the slot.
            type: str
            choices: [present, absent]
            default: present
      patroni_extensions_extra:
        description: Additional extension definitions for O(patroni_databases[].extensions), or package overrides for predefined extensions.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Extension name, as used in C(CREATE EXTENSION).
            type: str
            required: true
          packages:
            description: Packages that provide the extension. C(VERSION) is replaced with the PostgreSQL major version.
            type: list
            elements: str
          preload:
            description: Library to add to C(shared_preload_libraries).
            type: str
      patroni_event_stores:
        description:
          - Marten event stores. A schema and least-privilege users are created for each store.
          - The application appends and reads events as the user C(NAME). Exports use C(NAME_export) and imports use C(NAME_import). For table ownership,
            see O(patroni_event_stores[].auto_create).
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Application name. You can reuse a name from C(applications).
            type: str
            required: true
          database:
            description: Name of the database.
            type: str
            required: true
          schema:
            description: Schema that contains the events.
            type: str
            default: events
          daemons:
            description:
              - Number of nodes that run an async daemon. Creates a dedicated session pool, C(NAME_daemon), with 5 connections per node on each load balancer.
              - By default, the daemons share the C(DATABASE_session) pool. That pool is large enough for two nodes.
            type: int
          auto_create: &auto_create
            description:
              - Whether the application creates and owns its tables. If V(false), the migration user C(NAME_owner) owns them, and the application can
                modify only the data.
            type: bool
            default: true
          sql: &sql
            description: SQL file on the controller that creates the tables. It is run as the owner if the schema contains no tables.
            type: path
          cdc: &cdc
            description: >-
              Whether to set up change data capture (CDC). This creates a publication named C(NAME_events), along with a replication user, a client certificate
              and a logical replication slot, each named C(NAME_cdc).
            type: bool
            default: false
      patroni_akka:
        description:
          - Akka.NET journals (Akka.Persistence.Sql). Schemas and users are created for each journal in the same way as for O(patroni_event_stores).
          - C(endpoints.yml) generates the actor system configuration, including cluster discovery.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Application name. You can reuse a name from C(applications).
            type: str
            required: true
          database:
            description: Name of the database.
            type: str
            required: true
          schema:
            description: Schema that contains the journal.
            type: str
            default: akka_journal
          snapshot_schema:
            description: Schema that contains the snapshots.
            type: str
            default: akka_snapshots
          mapping:
            description: Whether to use the default table and column names of Akka.Persistence.Sql or those of the legacy PostgreSQL plugin.
            type: str
            choices: [default, postgresql]
            default: default
          port:
            description: TCP port for communication between actor system nodes.
            type: int
            default: 4053
          dns:
            description: DNS name that resolves to the node addresses. By default, the hosts in the C(application) group are used.
            type: str
          auto_create: *auto_create
          sql: *sql
          cdc: *cdc
      patroni_query_statistics:
        description: Whether to load C(pg_stat_statements). On a running cluster, a change takes effect at the next restart.
        type: bool
        default: true
      patroni_log_level:
        description: Patroni log level. Logs are written to the journal.
        type: str
        choices: [DEBUG, INFO, WARNING, ERROR]
        default: INFO
      patroni_start_timeout:
        description: >-
          Number of seconds that a member may go without progress before it reaches the C(running) or C(streaming) state.
          The total duration of a copy, a rewind or a recovery is not limited.
        type: int
        default: 300
