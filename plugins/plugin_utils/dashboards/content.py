# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The dashboards. No I/O.

Most panels stand on names that the servers themselves, node exporter and this collection own (docs/monitoring.md). The few of the exporters
for PostgreSQL and Valkey are those that all supported releases have: 0.11 to 0.19, and 1.45 to 1.86.
"""

from __future__ import annotations

from .model import BARS, LIST, Dashboard, panel

OVERVIEW = Dashboard(
    "overview",
    "Overview",
    (
        panel(
            "What is wrong",
            "Findings by the rules of check.yml, each with its place. Empty is good.",
            ('holdfast_finding_info{cluster="$cluster"}', "{severity}: {rule}, {where} (says {host})"),
            kind=LIST,
        ),
        panel(
            "Who leads PostgreSQL",
            "The host whose server takes writes. There is one at a time; a gap is a time without writes.",
            ('holdfast_postgresql_writable{cluster="$cluster"}', "{host}"),
            kind=BARS,
        ),
        panel(
            "Findings over time",
            "Broken rules by severity.",
            ('sum by (severity) (holdfast_finding{cluster="$cluster"})', "{severity}"),
        ),
        panel(
            "Hosts",
            "Times at which a host told of itself.",
            ('up{cluster="$cluster",job="node"}', "{host}"),
            kind=BARS,
        ),
        panel(
            "Planned work",
            "Playbooks that changed the cluster.",
            ('max by (playbook) (holdfast_operation_running{cluster="$cluster"})', "{playbook}"),
            kind=BARS,
        ),
        panel(
            "Long work",
            "The time that a backup, a restore or a move of slots still takes. A line that rises is work that slows down.",
            ('holdfast_work_left_seconds{cluster="$cluster"}', "{operation} on {host}"),
            unit="seconds",
        ),
        panel(
            "Age of the last good backup",
            "By engine. A line that grows without falling back has no new backup; an engine without one has no line.",
            (
                'time() - (max by (engine) (holdfast_backup_last_good_timestamp_seconds{cluster="$cluster"}) > 0)',
                "{engine}",
            ),
            unit="seconds",
        ),
    ),
)

POSTGRESQL = Dashboard(
    "postgresql",
    "PostgreSQL",
    (
        panel(
            "Who leads",
            "The host whose server takes writes.",
            ('holdfast_postgresql_writable{cluster="$cluster"}', "{host}"),
            kind=BARS,
        ),
        panel(
            "Replicas behind",
            "WAL that a member has yet to replay. It grows under load and must fall again.",
            ('max by (member) (holdfast_postgresql_lag_bytes{cluster="$cluster"})', "{member}"),
            unit="bytes",
        ),
        panel(
            "Replicas behind in time",
            "How old the newest replayed change is.",
            ('max by (member) (holdfast_postgresql_lag_seconds{cluster="$cluster"})', "{member}"),
            unit="seconds",
        ),
        panel(
            "Standbys for a commit",
            "Commits hang while fewer stream than are needed.",
            ('min(holdfast_postgresql_standbys_streaming{cluster="$cluster"})', "streaming"),
            ('max(holdfast_postgresql_standbys_needed{cluster="$cluster"})', "needed"),
        ),
        panel(
            "WAL written",
            "Of the primary; replicas show what they replay.",
            ('rate(holdfast_postgresql_wal_position_bytes{cluster="$cluster"}[$window])', "{host}"),
            unit="bytes/s",
        ),
        panel(
            "Transactions",
            "Commits and rollbacks of all databases.",
            ('sum by (host) (rate(pg_stat_database_xact_commit{cluster="$cluster"}[$window]))', "{host} commits"),
            ('sum by (host) (rate(pg_stat_database_xact_rollback{cluster="$cluster"}[$window]))', "{host} rollbacks"),
            unit="1/s",
        ),
        panel(
            "WAL kept for slots",
            "A slot that nobody reads keeps WAL until the disk is full.",
            ('max by (slot) (holdfast_postgresql_slot_retained_bytes{cluster="$cluster"})', "{slot}"),
            unit="bytes",
        ),
        panel(
            "WAL waiting for the archive",
            "Files. More than a few for minutes: the repository does not keep up, or does not answer.",
            ('holdfast_postgresql_archive_waiting{cluster="$cluster"}', "{host}"),
        ),
        panel(
            "Age of transactions",
            "Transactions since the last freeze, by database. Writes stop at 2,100 million.",
            ('max by (database) (holdfast_postgresql_xid_age{cluster="$cluster"})', "{database}"),
        ),
    ),
)

QUERIES = Dashboard(
    "queries",
    "Queries",
    (
        panel(
            "Top statements",
            "Seconds of execution per second. status.yml with status_queries=true shows the text of each query ID.",
            (
                'rate(holdfast_postgresql_statement_seconds_total{cluster="$cluster"}[$window])',
                "{host} {database} {user} {queryid}",
            ),
        ),
        panel(
            "Blocked sessions",
            "Sessions that are waiting for a lock.",
            ('holdfast_postgresql_blocked_sessions{cluster="$cluster"}', "{host}"),
        ),
        panel(
            "Oldest transaction",
            "A long transaction holds its locks, and can prevent vacuum from removing dead rows.",
            ('holdfast_postgresql_oldest_transaction_seconds{cluster="$cluster"}', "{host}"),
            unit="seconds",
        ),
        panel(
            "Table bloat",
            "Space that live rows do not need, estimated from the planner's statistics.",
            ('max by (database, table) (holdfast_postgresql_bloat_bytes{cluster="$cluster"})', "{database} {table}"),
            unit="bytes",
        ),
        panel(
            "Wraparound risk",
            "Transaction ID age as a fraction of the limit at which writes stop. Autovacuum normally keeps it below 10%.",
            ('max by (database) (holdfast_postgresql_xid_age{cluster="$cluster"}) / 2147483648', "{database}"),
            unit="share",
        ),
    ),
)

ROUTING = Dashboard(
    "routing",
    "Routes and pools",
    (
        panel(
            "Routes",
            "Times at which a server answered behind a port of a balancer.",
            ('holdfast_route_up{cluster="$cluster"}', "{host} {port}"),
            kind=BARS,
        ),
        panel(
            "Time through a route",
            "A connection and a query, as a client has them. A peak is what clients felt in a switchover.",
            ('holdfast_route_seconds{cluster="$cluster"}', "{host} {port}"),
            unit="seconds",
        ),
        panel(
            "Longest wait for a connection",
            "Of the first client in the queue of a pool.",
            ('holdfast_pool_wait_seconds{cluster="$cluster"}', "{host} {database} {user}"),
            unit="seconds",
        ),
        panel(
            "Clients of pools",
            "Waiting clients want more connections, or shorter transactions.",
            ('sum by (host, state) (holdfast_pool_clients{cluster="$cluster"})', "{host} {state}"),
        ),
        panel(
            "Connections to PostgreSQL",
            "Of the pools.",
            ('sum by (host, state) (holdfast_pool_servers{cluster="$cluster"})', "{host} {state}"),
        ),
        panel(
            "Sessions in HAProxy",
            "Connections that each balancer carries at the moment.",
            ('sum by (host, proxy) (haproxy_frontend_current_sessions{cluster="$cluster"})', "{host} {proxy}"),
        ),
    ),
)

VALKEY = Dashboard(
    "valkey",
    "Valkey",
    (
        panel(
            "Slots",
            "How many of the 16,384 slots each server owns.",
            ('holdfast_valkey_slots{cluster="$cluster"} > 0', "{host}:{port}"),
            kind=LIST,
        ),
        panel(
            "Slots over time",
            "Steps are moves of slots, or failovers.",
            ('holdfast_valkey_slots{cluster="$cluster"}', "{host}:{port}"),
        ),
        panel(
            "Servers",
            "Times at which a server answered.",
            ('holdfast_valkey_up{cluster="$cluster"}', "{host}:{port}"),
            kind=BARS,
        ),
        panel(
            "Memory",
            "Of the limit, where there is one. Full servers refuse writes or drop keys.",
            (
                'holdfast_valkey_memory_used_bytes{cluster="$cluster"} / (holdfast_valkey_memory_limit_bytes{cluster="$cluster"} > 0)',
                "{host}:{port}",
            ),
            unit="share",
        ),
        panel(
            "Commands",
            "Of clients and of replication.",
            ('rate(redis_commands_processed_total{cluster="$cluster"}[$window])', "{host}:{port}"),
            unit="1/s",
        ),
        panel(
            "Clients",
            "Connections.",
            ('redis_connected_clients{cluster="$cluster"}', "{host}:{port}"),
        ),
        panel(
            "Refused clients",
            "A server that has too many clients refuses more.",
            ('rate(holdfast_valkey_rejected_connections_total{cluster="$cluster"}[$window])', "{host}:{port}"),
            unit="1/s",
        ),
    ),
)

ETCD = Dashboard(
    "etcd",
    "etcd",
    (
        panel(
            "Members with a leader",
            "Without a leader nothing is decided, and PostgreSQL's primary steps down.",
            ('etcd_server_has_leader{cluster="$cluster"}', "{host}"),
            kind=BARS,
        ),
        panel(
            "Elections",
            "Changes of the leader in an hour. Some come with restarts; many tell of slow disks or networks.",
            ('increase(etcd_server_leader_changes_seen_total{cluster="$cluster"}[1h])', "{host}"),
        ),
        panel(
            "Time to write to disk",
            "99 of 100 writes are faster. More than 10 ms makes elections likely.",
            (
                "histogram_quantile(0.99, sum by (host, le) "
                '(rate(etcd_disk_wal_fsync_duration_seconds_bucket{cluster="$cluster"}[$window])))',
                "{host}",
            ),
            unit="seconds",
        ),
        panel(
            "Size of the database",
            "etcd takes no writes when its quota is reached.",
            ('etcd_mvcc_db_total_size_in_bytes{cluster="$cluster"}', "{host}"),
            ('min(etcd_server_quota_backend_bytes{cluster="$cluster"})', "quota"),
            unit="bytes",
        ),
    ),
)

BACKUPS = Dashboard(
    "backups",
    "Backups and proofs",
    (
        panel(
            "Age of the last good backup",
            "By engine. An engine without a good backup has no line.",
            (
                'time() - (max by (engine) (holdfast_backup_last_good_timestamp_seconds{cluster="$cluster"}) > 0)',
                "{engine}",
            ),
            unit="seconds",
        ),
        panel(
            "Age of the last proof",
            "Since a drill last restored a backup. An engine that was never proved has no line.",
            (
                'time() - (max by (engine) (holdfast_backup_last_proved_timestamp_seconds{cluster="$cluster"}) > 0)',
                "{engine}",
            ),
            unit="seconds",
        ),
        panel(
            "Size of the last backup",
            "A sudden fall is worth a look.",
            ('max by (engine) (holdfast_backup_last_good_bytes{cluster="$cluster"})', "{engine}"),
            unit="bytes",
        ),
        panel(
            "Jobs",
            "Times at which the last run of a job had succeeded.",
            ('max by (host, task) (holdfast_backup_task_ok{cluster="$cluster"})', "{task} on {host}"),
            kind=BARS,
        ),
        panel(
            "Repositories",
            "Times at which a repository answered.",
            ('min by (repository) (holdfast_backup_repository_up{cluster="$cluster"})', "{repository}"),
            kind=BARS,
        ),
    ),
)

HOSTS = Dashboard(
    "hosts",
    "Hosts",
    (
        panel(
            "Processors",
            "Share of time at work.",
            ('1 - avg by (host) (rate(node_cpu_seconds_total{cluster="$cluster",mode="idle"}[$window]))', "{host}"),
            unit="share",
        ),
        panel(
            "Memory",
            "Share that programs can't have any more.",
            (
                '1 - node_memory_MemAvailable_bytes{cluster="$cluster"} / node_memory_MemTotal_bytes{cluster="$cluster"}',
                "{host}",
            ),
            unit="share",
        ),
        panel(
            "Disks",
            "Share in use. PostgreSQL stops when its disk is full.",
            (
                '1 - node_filesystem_avail_bytes{cluster="$cluster",fstype=~"ext4|xfs|btrfs|zfs|overlay"}'
                ' / node_filesystem_size_bytes{cluster="$cluster",fstype=~"ext4|xfs|btrfs|zfs|overlay"}'
                ' or 1 - holdfast_filesystem_avail_bytes{cluster="$cluster"}'
                ' / holdfast_filesystem_size_bytes{cluster="$cluster"}',
                "{host} {mountpoint}",
            ),
            unit="share",
        ),
        panel(
            "Network",
            "Received by all devices but loopback.",
            (
                'sum by (host) (rate(node_network_receive_bytes_total{cluster="$cluster",device!="lo"}[$window]))',
                "{host}",
            ),
            unit="bytes/s",
        ),
        panel(
            "Units that do not run",
            "Declared units of systemd. Empty is good.",
            ('holdfast_unit_active{cluster="$cluster"} == 0', "{unit} on {host}"),
            kind=LIST,
        ),
        panel(
            "Certificates",
            "Time until the first one of a host ends. site.yml renews them.",
            (
                'min by (host) (holdfast_certificate_end_timestamp_seconds{cluster="$cluster"}) - time()',
                "{host}",
            ),
            unit="seconds",
        ),
    ),
)

DASHBOARDS = (OVERVIEW, POSTGRESQL, QUERIES, ROUTING, VALKEY, ETCD, BACKUPS, HOSTS)
