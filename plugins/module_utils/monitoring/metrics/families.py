# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Define the metrics that holdfast-metrics writes on every host. No I/O."""

from __future__ import annotations

from ...host.prometheus import Family

HOST_METRICS = {
    "holdfast_build_info": Family(
        "Always 1. The version label contains the installed collection version.", ("version",)
    ),
    "holdfast_collected_timestamp_seconds": Family("Unix timestamp of the last metrics update."),
    "holdfast_collect_seconds": Family("Duration of the collector's last run.", ("part",)),
    "holdfast_collect_failed": Family("Whether the collector's last run failed.", ("part",)),
    "holdfast_finding": Family(
        "Number of findings for a check.yml rule, or 0 if the check passes.", ("engine", "rule", "severity")
    ),
    "holdfast_finding_info": Family(
        "Always 1. One series per finding, with labels identifying the affected member, slot or unit.",
        ("engine", "rule", "severity", "where"),
    ),
    "holdfast_operation_running": Family("Whether a playbook is modifying the cluster.", ("playbook",)),
    "holdfast_disruption_start_timestamp_seconds": Family(
        "When a playbook began to disrupt a service on the target host.", ("target", "service")
    ),
    "holdfast_work_seconds": Family("Elapsed time of a long-running operation on this host.", ("operation",)),
    "holdfast_work_done_ratio": Family("Progress of the operation from 0 to 1, if the total is known.", ("operation",)),
    "holdfast_work_left_seconds": Family(
        "Estimated time remaining, based on the operation's average rate.", ("operation",)
    ),
    "holdfast_unit_active": Family("Whether a managed systemd unit is active.", ("unit",)),
    "holdfast_filesystem_avail_bytes": Family(
        "Available file system space, for mounts that node_exporter cannot access.",
        ("device", "mountpoint"),
    ),
    "holdfast_filesystem_size_bytes": Family(
        "File system size, for mounts that node_exporter cannot access.", ("device", "mountpoint")
    ),
    "holdfast_certificate_end_timestamp_seconds": Family(
        "Unix timestamp at which the certificate expires, accurate to within one day.", ("file",)
    ),
    "holdfast_address_held": Family("Whether the virtual IP is assigned to this host.", ("address",)),
    "holdfast_postgresql_up": Family("Whether the local PostgreSQL server responds to queries."),
    "holdfast_postgresql_writable": Family(
        "Whether the local PostgreSQL server accepts writes, as determined by an SQL query."
    ),
    "holdfast_postgresql_timeline": Family("Timeline of the local PostgreSQL server."),
    "holdfast_postgresql_wal_position_bytes": Family("Last WAL position written (primary) or replayed (replica)."),
    "holdfast_postgresql_standbys_needed": Family("Number of standbys required to acknowledge a commit."),
    "holdfast_postgresql_standbys_streaming": Family("Number of streaming standbys in synchronous_standby_names."),
    "holdfast_postgresql_archive_waiting": Family("Number of WAL files waiting to be archived on this primary."),
    "holdfast_postgresql_archived_timestamp_seconds": Family("Unix timestamp at which a WAL file was last archived."),
    "holdfast_postgresql_slot_active": Family("Whether a replication slot on this primary is active.", ("slot",)),
    "holdfast_postgresql_slot_retained_bytes": Family("WAL retained by a replication slot on this primary.", ("slot",)),
    "holdfast_postgresql_xid_age": Family("Age of the database's oldest unfrozen transaction ID.", ("database",)),
    "holdfast_postgresql_lag_bytes": Family("Replay lag behind the leader, in bytes.", ("member",)),
    "holdfast_postgresql_lag_seconds": Family("Replay lag behind the leader, in seconds.", ("member",)),
    "holdfast_postgresql_statement_seconds_total": Family(
        "Total execution time per statement (top ten only).",
        ("database", "user", "queryid"),
        is_counter=True,
    ),
    "holdfast_postgresql_blocked_sessions": Family("Number of sessions waiting for a lock."),
    "holdfast_postgresql_oldest_transaction_seconds": Family("Age of the oldest open transaction."),
    "holdfast_postgresql_bloat_bytes": Family("Estimated bloat per table (top ten only).", ("database", "table")),
    "holdfast_guard_out": Family(
        "Whether the guard agent has stopped Patroni on this host because PostgreSQL or a disk is unhealthy."
    ),
    "holdfast_guard_left": Family("Number of times the guard agent took this host out of service in the last hour."),
    "holdfast_fencing_silent": Family("Whether this host is voting to fence an unresponsive primary host."),
    "holdfast_route_up": Family("Whether a server is reachable through this load balancer port.", ("port",)),
    "holdfast_route_seconds": Family("Time to connect and run a query through this load balancer port.", ("port",)),
    "holdfast_route_member": Family(
        "Always 1. The member label identifies the server that this load balancer port routes to.", ("port", "member")
    ),
    "holdfast_pool_wait_seconds": Family("Wait time of the oldest queued client in the pool.", ("database", "user")),
    "holdfast_pool_clients": Family("Number of active or waiting clients in the pool.", ("database", "user", "state")),
    "holdfast_pool_servers": Family(
        "Number of active or idle server connections in the pool.", ("database", "user", "state")
    ),
    "holdfast_pool_paused": Family("Whether a PgBouncer database is paused.", ("database",)),
    "holdfast_valkey_up": Family("Whether the Valkey server is responding.", ("port",)),
    "holdfast_valkey_cluster_ok": Family("Whether the Valkey server reports the cluster state as ok.", ("port",)),
    "holdfast_valkey_primary": Family("Whether the Valkey server is a primary that owns slots.", ("port",)),
    "holdfast_valkey_slots": Family("Number of hash slots assigned to the Valkey server.", ("port",)),
    "holdfast_valkey_link_up": Family(
        "Whether a replica's link to its primary is up. Always 1 on a primary.", ("port",)
    ),
    "holdfast_valkey_memory_used_bytes": Family("Memory used for data by the Valkey server.", ("port",)),
    "holdfast_valkey_memory_limit_bytes": Family("Memory limit of the Valkey server, or 0 if unlimited.", ("port",)),
    "holdfast_valkey_persistence_ok": Family(
        "Whether the last RDB snapshot and the last AOF write succeeded.", ("port",)
    ),
    "holdfast_valkey_rejected_connections_total": Family(
        "Number of connections rejected because the Valkey maxclients limit was reached.", ("port",), is_counter=True
    ),
}
