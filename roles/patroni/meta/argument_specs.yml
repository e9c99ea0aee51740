---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: PostgreSQL under Patroni
    description:
      - Runs one PostgreSQL server a host of the group C(postgresql), all members of one Patroni cluster that etcd keeps.
      - Packages come from the role C(host), certificates from the role C(tls), etcd from the role C(etcd); they run before.
      - A change of settings reloads; PostgreSQL is never restarted by this role.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      patroni_timing:
        description: How fast a failure is noticed; sets Patroni, etcd and HAProxy together.
        type: str
        choices: [fast, standard, patient]
        default: fast
      patroni_synchronous_mode:
        description:
          - Whether a commit waits for replicas. V(quorum) and V(synchronous) lose no acknowledged write when the primary is lost.
          - V(quorum) needs Patroni 4; older versions fall back to V(synchronous) with a warning.
          - V(asynchronous) may lose up to O(patroni_maximum_lag_on_failover) bytes of acknowledged writes.
          - With V(remote_apply) a commit waits until all synchronous replicas have replayed it, so that it is visible on port 5002.
        type: str
        choices: [quorum, synchronous, remote_apply, asynchronous]
        default: quorum
      patroni_synchronous_mode_strict:
        description: Whether writes stop when no replica can confirm them.
        type: bool
        default: false
      patroni_synchronous_node_count:
        description: How many replicas must confirm a commit.
        type: int
        default: 1
      patroni_failsafe_mode:
        description: Whether the primary continues while etcd is lost, as long as it reaches every other member.
        type: bool
        default: true
      patroni_maximum_lag_on_failover:
        description: How far behind a replica may be to become primary, in bytes.
        type: int
        default: 1048576
      patroni_member_slots_ttl:
        description: How long WAL is kept for a replica that is gone. Patroni 4 and later.
        type: str
        default: 30min
      patroni_watchdog:
        description:
          - Whether Patroni resets the host when it can't give up leadership in time.
          - With V(automatic) it uses O(patroni_watchdog_device) where the host has one.
          - With V(required), softdog is loaded on hosts without a device, and a member without a working watchdog cannot be the primary.
        type: str
        choices: ["off", automatic, required]
        default: automatic
      patroni_watchdog_device:
        description: Path of the watchdog.
        type: path
        default: /dev/watchdog
      patroni_etcd_leader_away:
        description: Whether etcd's leadership is moved off the primary's host, as losing both at once costs a second ttl.
        type: bool
        default: true
      patroni_follow:
        description:
          - Whether a service on each host lets its replica stream from a new leader as soon as that has the lock. Patroni does so up to two
            seconds later, for which commits wait that need a replica.
          - On the leader's host the service writes one record of WAL for each replica that comes, which a former primary may wait for.
        type: bool
        default: true
      patroni_guard:
        description:
          - Whether a service on each host gives up the leadership where Patroni sees nothing wrong, because the postmaster takes no new
            connection, or the file system of data or WAL is full, read-only, or completes no write in time.
          - It does so only where another member can take over, and only on one host of the cluster at a time.
        type: bool
        default: true
      patroni_guard_interval:
        description: How often it looks, in seconds.
        type: float
        default: 1
      patroni_guard_timeout:
        description: How long PostgreSQL may take to answer a new connection, in seconds.
        type: float
        default: 3
      patroni_guard_disk_timeout:
        description: How long a file system may take for a small write that has to be on the disk, in seconds.
        type: float
        default: 5
      patroni_guard_failures:
        description: How many looks in a row have to find the same thing bad.
        type: int
        default: 3
      patroni_guard_minimum_free:
        description: Below how many free MiB a file system counts as full. PostgreSQL needs 16 for the next segment of WAL.
        type: int
        default: 32
      patroni_guard_minimum_memory:
        description:
          - The guard terminates the largest PostgreSQL session when the host has less available memory than this, in MiB.
          - The threshold is capped at a tenth of the host's memory. V(0) turns this off.
        type: int
        default: 1024
      patroni_guard_stop_timeout:
        description: How long an orderly stop may take until PostgreSQL is killed, in seconds. What doesn't answer is killed at once.
        type: float
        default: 8
      patroni_guard_rest:
        description:
          - For how many seconds all has to be well before a host that left takes part again.
          - Doubled for each time that it left within the last hour.
        type: float
        default: 30
      patroni_fencing_command:
        description:
          - Program and arguments that power a host off, for hosts with IPMI, Redfish or a switched outlet. V({host}) is replaced by the
            member's name, V({address}) by its address. It must exit with 0 only when the power is seen to be off, and runs as root.
          - When nothing of the primary's host answers, one of the other members runs it; after its success the dead leader's lease is
            ended, so that another member leads within seconds. Empty for none; then a lost host costs the lease (C(ttl)).
        type: list
        elements: str
        default: []
      patroni_fencing_silence:
        description: How long nothing of the primary's host may answer until it is powered off, in seconds; 1 or more.
        type: float
        default: 2
      patroni_fencing_timeout:
        description: How long the command may take, in seconds.
        type: float
        default: 30
      patroni_standby_cluster:
        description:
          - Makes this a standby cluster, which follows the primary of another site and takes no writes. Both sites need the same passwords
            of PostgreSQL and the same CA.
          - Read when the cluster is made. After that C(promote_cluster.yml) and C(demote_cluster.yml) say which site leads.
        type: dict
        default: {}
        options:
          host:
            description: Address or name of the other site's primary; several with commas, of which the one that takes writes is followed.
            type: str
          port:
            description: Its port. Defaults to this cluster's own.
            type: int
          primary_slot_name:
            description: Replication slot there, which has to exist, for example as C(slots) in O(patroni_dynamic_config) of that site.
            type: str
      patroni_replication_networks:
        description: Networks in CIDR notation of other sites, whose servers may follow this cluster over TLS.
        type: list
        elements: str
        default: []
      patroni_data_dir:
        description: PostgreSQL's data directory. What belongs to another cluster is never overwritten.
        type: path
        default: "/var/lib/postgresql/{{ cluster_platform.postgresql.version }}/{{ cluster_name }}"
      patroni_wal_dir:
        description:
          - Folder for WAL on a disk of its own, for example the mount point of that disk. C(pg_wal) of the data directory is a link to a
            folder in it, also in copies and after restores. Empty leaves WAL in the data directory.
          - Nothing moves on a member that runs; it gets the folder when it is copied anew (C(patronictl reinit)).
        type: str
        default: ""
      patroni_initdb:
        description: Options of C(initdb) for a new cluster; they can't be changed later.
        type: list
        elements: raw
        default:
          - encoding: UTF8
          - locale: C.UTF-8
          - data-checksums
      patroni_memory:
        description: Memory that PostgreSQL may plan with on this host, in MiB; 0 for all of it. Set it where other services share the host.
        type: int
        default: 0
      patroni_workload:
        description:
          - The profile with which parameters are derived from the cores, memory and disk. See C(docs/settings.md).
          - V(auto) keeps the profile that the cluster has, and selects V(oltp) for a new cluster. V(legacy) has the values of release 0.2.
        type: str
        choices: [auto, oltp, mixed, olap, legacy]
        default: auto
      patroni_storage:
        description: The kind of disk that holds the data. It is not detected, because virtual disks often report the wrong kind.
        type: str
        choices: [ssd, hdd]
        default: ssd
      patroni_max_connections:
        description: Connections that PostgreSQL takes (C(max_connections)); pools in front need far fewer than there are clients.
        type: int
        default: 200
      patroni_temp_file_limit:
        description:
          - Room for temporary files (large sorts, the building of indexes) that one session may take; V(-1) for any.
          - The users C(postgres) and C(dumper) have no such limit.
        type: str
        default: 20GB
      patroni_idle_in_transaction_timeout:
        description:
          - After which time a session that holds a transaction open and does nothing is ended; V(0) for never. Such a session keeps vacuum from its work.
          - The users C(postgres) and C(dumper) have no such limit, nor have those of O(patroni_users) with C(long_sessions).
        type: str
        default: 10min
      patroni_authentication_timeout:
        description: How long a client may take to log in.
        type: str
        default: 30s
      patroni_reserved_connections:
        description:
          - Connections of O(patroni_max_connections) that ordinary users can't have. They are for PgBouncer's lookup of passwords, checks and dumps.
          - Needs PostgreSQL 16, which Debian 12 has not.
        type: int
        default: 5
      patroni_parameters:
        description: Settings of PostgreSQL for the whole cluster, on top of the computed ones.
        type: dict
        default: {}
      patroni_host_parameters:
        description: Settings of PostgreSQL for this host, on top of those computed from O(patroni_memory) and the number of cores.
        type: dict
        default: {}
      patroni_extension_prefixes:
        description:
          - Prefixes of settings of extensions that PostgreSQL does not know yet, such as V(auto_explain) of C(auto_explain.log_min_duration).
          - All other settings are checked against the running server before anything changes. Extensions in C(shared_preload_libraries) need
            no entry.
        type: list
        elements: str
        default: []
      patroni_dynamic_config:
        description: Further keys of Patroni's dynamic configuration, nested as in its documentation. They win over the role's own.
        type: dict
        default: {}
      patroni_purge:
        description: Whether keys of the dynamic configuration that the inventory does not declare are removed.
        type: bool
        default: true
      patroni_reporting:
        description:
          - Whether this member is a reporting replica. It is never promoted, counted for a commit, or routed to by the balancers.
          - Its queries may delay replay for an hour, and do not hold back vacuum on the primary.
        type: bool
        default: false
      patroni_tags:
        description: Patroni's tags of this host, such as C(nofailover) or C(nosync).
        type: dict
        default: {}
      patroni_application_networks:
        description:
          - Networks in CIDR notation whose hosts may connect to every database with a password over TLS.
          - The balancers are always allowed, as connections through HAProxy and PgBouncer arrive from there.
        type: list
        elements: str
        default: []
      patroni_client_certificates:
        description: Whether PostgreSQL demands a certificate of applications (C(tls_clients)) on top of the password. Members always need one.
        type: bool
        default: true
      patroni_hba:
        description: Lines of C(pg_hba.conf) that stand after those of the cluster itself and before those of the networks.
        type: list
        elements: str
        default: []
      patroni_users:
        description: PostgreSQL users. They lose the attributes, memberships and settings that they do not declare. Other users are left alone.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name.
            type: str
            required: true
          state:
            description: V(absent) ends the user's sessions and drops it, unless it owns objects. The user is present if this is not given.
            type: str
            choices: [present, absent]
          password:
            description: Password. If not given, the secret C(postgresql_user_<name>) is made and used.
            type: str
            no_log: true
          flags:
            description: Attributes of the role. If not given, the role may log in and nothing more.
            type: list
            elements: str
          member_of:
            description: Roles that it is a member of, so that it has their rights. They have to be listed, too, or exist.
            type: list
            elements: str
          expires:
            description: Until when the password is good, as a timestamp of PostgreSQL. For ever if not given.
            type: str
          connection_limit:
            description: How many connections it may have to the primary, or to a replica; unlimited if not given.
            type: int
          long_sessions:
            description:
              - Whether its sessions may hold a transaction open for as long as they like, as a daemon does that leads by a lock (Marten, Wolverine).
            type: bool
          settings:
            description:
              - Settings of its sessions in every database (C(ALTER ROLE ... SET)), by name. Other settings are reset.
              - After a change the pools' connections are renewed, without an error for any client.
            type: dict
          database_settings:
            description: The same for one database only, as a dict by database.
            type: dict
      patroni_databases:
        description: Databases to have. Databases that are not listed are left alone.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name.
            type: str
            required: true
          owner:
            description: Name of the owner; C(postgres) if not given.
            type: str
          users:
            description:
              - Users who may connect, beside the owner, the members of the owner's role and the users of O(patroni_databases[].access).
              - A user who is taken out of the list can no longer connect. A name that PostgreSQL does not know has no effect.
            type: list
            elements: str
          connection_limit:
            description: How many connections it takes, on the primary and on each replica; unlimited if not given.
            type: int
          extensions:
            description: Extensions to install, preload, create and update, such as V(vector) or V(postgis). See C(docs/extensions.md).
            type: list
            elements: str
          schemas:
            description: Names of schemas to have in it; they belong to the database's owner.
            type: list
            elements: str
          settings:
            description:
              - Settings of all sessions in it (C(ALTER DATABASE ... SET)), by name, such as C(search_path) or C(statement_timeout), which a
                client of a transaction pool cannot set for itself. Other settings are reset.
              - After a change the pools' connections are renewed, without an error for any client.
            type: dict
          access:
            description: Schemas with rights of their own, for the tables that they have and for those that their owner makes later.
            type: list
            elements: dict
            options:
              schema:
                description: Name of the schema.
                type: str
                required: true
              owner:
                description: Owner of the schema, who makes its tables. The database's owner if not given.
                type: str
              read:
                description: Users who may read.
                type: list
                elements: str
              write:
                description: Users who may read and write, and not change tables.
                type: list
                elements: str
              load:
                description: Users who may do that, and set sequences.
                type: list
                elements: str
              tables:
                description: Storage parameters of tables (C(ALTER TABLE ... SET)), by the table's name. Tables that do not exist yet get them in a later run.
                type: dict
              sql:
                description: File on the controller with the tables, applied as their owner while the schema has none.
                type: path
              publication:
                description: Name of a publication of all its tables.
                type: str
      patroni_logical_slots:
        description:
          - Logical replication slots that survive a failover. Any entry sets C(wal_level) to V(logical).
          - Adding a slot restarts the replicas one at a time.
        type: list
        elements: dict
        default: []
        version_added: 0.3.0
        options:
          name:
            description: The name of the slot, in lowercase letters, digits and underscores.
            type: str
            required: true
          database:
            description: A database of O(patroni_databases). Required unless the slot is absent.
            type: str
          plugin:
            description: The output plugin.
            type: str
            default: pgoutput
          state:
            description: V(absent) drops the slot, and with it the changes that its consumer has not read. Deleting the entry keeps the slot.
            type: str
            choices: [present, absent]
            default: present
      patroni_extensions_extra:
        description: More extensions that O(patroni_databases[].extensions) can name, or other packages for a known one.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: The name in C(CREATE EXTENSION).
            type: str
            required: true
          packages:
            description: Its packages. C(VERSION) is replaced with the PostgreSQL major version.
            type: list
            elements: str
          preload:
            description: A library to add to C(shared_preload_libraries).
            type: str
      patroni_event_stores:
        description:
          - Event stores of Marten. Each gets its schema, and users who may do what they are for and no more.
          - The users are C(NAME), which appends and reads, C(NAME_export) and C(NAME_import), and those of O(patroni_event_stores[].auto_create).
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name of the application, which may be one of C(applications).
            type: str
            required: true
          database:
            description: Name of the database.
            type: str
            required: true
          schema:
            description: Schema of the events.
            type: str
            default: events
          daemons:
            description:
              - Number of nodes that run an async daemon. They get a session pool C(NAME_daemon) of their own, of 5 connections for each node on each balancer.
              - If not given, they share C(DATABASE_session), which is enough for two.
            type: int
          auto_create:
            description:
              - Whether the application makes its tables itself, and so owns them. If not, C(NAME_owner) does, for migrations, and the application
                can only write into them.
            type: bool
            default: true
          sql:
            description: File on the controller with the tables, applied as their owner while the schema has none.
            type: path
          cdc:
            description: Whether to create the publication C(NAME_events), and a user, client certificate and logical slot C(NAME_cdc).
            type: bool
            default: false
      patroni_akka:
        description:
          - Journals of Akka.NET (Akka.Persistence.Sql). Each gets its schemas, and users as O(patroni_event_stores).
          - C(endpoints.yml) writes the configuration of the actor system, with the discovery of its cluster.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name of the application, which may be one of C(applications).
            type: str
            required: true
          database:
            description: Name of the database.
            type: str
            required: true
          schema:
            description: Schema of the journal.
            type: str
            default: akka_journal
          snapshot_schema:
            description: Schema of the snapshots.
            type: str
            default: akka_snapshots
          mapping:
            description: Names of tables and columns, as Akka.Persistence.Sql has them or as the older plugin for PostgreSQL.
            type: str
            choices: [default, postgresql]
            default: default
          port:
            description: TCP port at which the nodes of the actor system reach each other.
            type: int
            default: 4053
          dns:
            description: DNS name whose addresses are those of the nodes. If not given, the hosts of the group C(application) are named.
            type: str
          auto_create:
            description:
              - Whether the application makes its tables itself, and so owns them. If not, C(NAME_owner) does, for migrations, and the application
                can only write into them.
            type: bool
            default: true
          sql:
            description: File on the controller with the tables, applied as their owner while the schema has none.
            type: path
          cdc:
            description: Whether to create the publication C(NAME_events), and a user, client certificate and logical slot C(NAME_cdc).
            type: bool
            default: false
      patroni_query_statistics:
        description: Whether to load C(pg_stat_statements). On a running cluster, a change takes effect at the next restart.
        type: bool
        default: true
      patroni_log_level:
        description: How much Patroni writes to the journal.
        type: str
        choices: [DEBUG, INFO, WARNING, ERROR]
        default: INFO
      patroni_start_timeout:
        description: How long to wait until a member runs or follows, in seconds. Copying a large primary may need more.
        type: int
        default: 300
