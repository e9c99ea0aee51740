# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Every metric of the collection's own: the one list that programs, alerts and docs/monitoring.md share. No I/O."""

from __future__ import annotations

from .exposition import Family

# Written by holdfast-metrics, on every host.
HOST = {
    "holdfast_build_info": Family(
        "1, with the version of the collection whose program writes these metrics.", ("version",)
    ),
    "holdfast_collected_timestamp_seconds": Family("When these metrics were written, in seconds since 1970."),
    "holdfast_collect_seconds": Family("How long the last reading of a part took.", ("part",)),
    "holdfast_collect_failed": Family("Whether the last reading of a part failed.", ("part",)),
    "holdfast_finding": Family(
        "How many findings of check.yml's rule there are; 0 where the rule holds.", ("engine", "rule", "severity")
    ),
    "holdfast_finding_info": Family(
        "1 for each finding, with the member, slot or unit that it is about.", ("engine", "rule", "severity", "where")
    ),
    "holdfast_operation_running": Family("1 while a playbook changes the cluster.", ("playbook",)),
    "holdfast_work_seconds": Family("For how long a piece of long work has run on this host.", ("operation",)),
    "holdfast_work_done_ratio": Family(
        "How much of that work is done, from 0 to 1, if its end is known.", ("operation",)
    ),
    "holdfast_work_left_seconds": Family("How long that work still takes at its rate so far.", ("operation",)),
    "holdfast_unit_active": Family("Whether a declared unit of systemd is active.", ("unit",)),
    "holdfast_filesystem_avail_bytes": Family(
        "Room on a disk that is mounted within a closed folder, where node exporter cannot look.",
        ("device", "mountpoint"),
    ),
    "holdfast_filesystem_size_bytes": Family("Size of such a disk.", ("device", "mountpoint")),
    "holdfast_certificate_end_timestamp_seconds": Family(
        "When the certificate in a file ends, to the day, in seconds since 1970.", ("file",)
    ),
    "holdfast_address_held": Family("Whether this host holds the virtual address.", ("address",)),
    "holdfast_postgresql_up": Family("Whether this host's PostgreSQL answers a query."),
    "holdfast_postgresql_writable": Family("Whether this host's PostgreSQL takes writes, as SQL says."),
    "holdfast_postgresql_timeline": Family("Timeline of this host's PostgreSQL."),
    "holdfast_postgresql_wal_position_bytes": Family(
        "Last position in the WAL that was written, on a replica replayed."
    ),
    "holdfast_postgresql_standbys_needed": Family("Standbys for which a commit on this primary waits."),
    "holdfast_postgresql_standbys_streaming": Family("Standbys of those listed that stream from this primary."),
    "holdfast_postgresql_archive_waiting": Family("WAL files of this primary that wait to be archived."),
    "holdfast_postgresql_archived_timestamp_seconds": Family("When WAL was last archived, in seconds since 1970."),
    "holdfast_postgresql_slot_active": Family("Whether somebody uses a replication slot of this primary.", ("slot",)),
    "holdfast_postgresql_slot_retained_bytes": Family("WAL that this primary keeps for a replication slot.", ("slot",)),
    "holdfast_postgresql_xid_age": Family("Transactions since the last freeze of a database.", ("database",)),
    "holdfast_postgresql_lag_bytes": Family(
        "WAL that a member has yet to replay, as the leader's host sees it.", ("member",)
    ),
    "holdfast_postgresql_lag_seconds": Family(
        "Time by which a member's replay is behind, as the leader's host sees it.", ("member",)
    ),
    "holdfast_postgresql_statement_seconds_total": Family(
        "Execution time of each of the ten statements with the highest total.",
        ("database", "user", "queryid"),
        counts=True,
    ),
    "holdfast_postgresql_blocked_sessions": Family("Sessions that are waiting for a lock."),
    "holdfast_postgresql_oldest_transaction_seconds": Family("Age of the oldest open transaction."),
    "holdfast_postgresql_bloat_bytes": Family(
        "Estimated bloat of the ten tables that have the most.", ("database", "table")
    ),
    "holdfast_guard_out": Family(
        "Whether the guard has stopped Patroni on this host because PostgreSQL or a disk is sick."
    ),
    "holdfast_guard_left": Family("How often the guard has taken this host out within the last hour."),
    "holdfast_fencing_silent": Family(
        "Whether this host finds the primary's host silent, and so votes to power it off."
    ),
    "holdfast_route_up": Family("Whether a server answers behind a port of this balancer.", ("port",)),
    "holdfast_route_seconds": Family(
        "How long a connection and a query through a port of this balancer took.", ("port",)
    ),
    "holdfast_route_member": Family(
        "1 for the member that answered behind a port of this balancer.", ("port", "member")
    ),
    "holdfast_pool_wait_seconds": Family(
        "How long the first client in a pool's queue has waited.", ("database", "user")
    ),
    "holdfast_pool_clients": Family("Clients of a pool: active or waiting.", ("database", "user", "state")),
    "holdfast_pool_servers": Family(
        "Connections of a pool to PostgreSQL: active or idle.", ("database", "user", "state")
    ),
    "holdfast_pool_paused": Family("Whether a database of PgBouncer is paused.", ("database",)),
    "holdfast_valkey_up": Family("Whether a Valkey server of this host answers.", ("port",)),
    "holdfast_valkey_cluster_ok": Family(
        "Whether a Valkey server of this host finds the cluster able to serve.", ("port",)
    ),
    "holdfast_valkey_primary": Family("Whether a Valkey server of this host is a primary with slots.", ("port",)),
    "holdfast_valkey_slots": Family("Slots that a Valkey server of this host owns.", ("port",)),
    "holdfast_valkey_link_up": Family("Whether a replica's link to its primary is up; 1 for a primary.", ("port",)),
    "holdfast_valkey_memory_used_bytes": Family("Memory that a Valkey server uses for data.", ("port",)),
    "holdfast_valkey_memory_limit_bytes": Family(
        "Memory that a Valkey server may use for data; 0 without a limit.", ("port",)
    ),
    "holdfast_valkey_persistence_ok": Family(
        "Whether the last snapshot and the last write of the append-only file succeeded.", ("port",)
    ),
    "holdfast_valkey_rejected_connections_total": Family(
        "Clients that a Valkey server refused because it had too many.", ("port",), counts=True
    ),
}

# Written by holdfast-backup, where backups are kept or made.
BACKUP = {
    "holdfast_backup_read_timestamp_seconds": Family(
        "When the backups were last looked through, in seconds since 1970."
    ),
    "holdfast_backup_limit_seconds": Family(
        "How old an engine's last good backup or last proof may be; 0 demands nothing.", ("engine", "what")
    ),
    "holdfast_backup_last_good_timestamp_seconds": Family(
        "When the newest good backup ended, in seconds since 1970; 0 where there is none.", ("engine",)
    ),
    "holdfast_backup_last_proved_timestamp_seconds": Family(
        "When a drill last proved a backup, in seconds since 1970; 0 where none did.", ("engine",)
    ),
    "holdfast_backup_good": Family("Good backups in all repositories.", ("engine",)),
    "holdfast_backup_last_good_bytes": Family("Size of the newest good backup.", ("engine",)),
    "holdfast_backup_drill_failed": Family("Whether the last drill over an engine's backups failed.", ("engine",)),
    "holdfast_backup_repository_up": Family("Whether a repository answers.", ("repository",)),
    "holdfast_backup_task_ok": Family("Whether the last run of a backup job succeeded.", ("task",)),
    "holdfast_backup_task_end_timestamp_seconds": Family(
        "When the last run of a backup job ended, in seconds since 1970.", ("task",)
    ),
}

FAMILIES = {**HOST, **BACKUP}
