# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The alerts. No I/O.

They stand on names that the servers themselves (Patroni, etcd), node exporter and this collection own: those of exporters for single
engines change from release to release. How long a state has to last follows from the timing profile, so that a planned switchover
raises nothing and a failover only what does not heal by itself.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

MINUTE = 60
HOUR = 3600
# Metrics are up to one turn of holdfast-metrics and one scrape old: what two hosts say may lie so far apart.
TURN = 10
# Pipelines run these all day, by file or by name. They take no host away, so they must not hide one that is lost.
ROUTINE = "(.*[.])?(site|switchover)([.]yml)?"


@dataclass(frozen=True)
class Timing:
    """What follows from the profile, in seconds.

    skew: how far apart in time two hosts' metrics may be; failover: how long an unplanned change of the primary takes at most;
    loop: Patroni's loop_wait; election: etcd's election timeout.
    """

    skew: int
    failover: int
    loop: int
    election: float


@dataclass(frozen=True)
class Alert:
    """One alert.

    seconds: for how long the expression has to hold; page: of docs/runbooks; quiet: whether planned work may cause it, so that it
    waits until that is over; despite: a pattern of playbooks for which it does not wait.
    """

    name: str
    expression: str
    seconds: int
    severity: str
    summary: str
    page: str
    quiet: bool = True
    despite: str = ""


def timing_of(timings: Mapping[str, Mapping[str, int]], interval: int) -> Timing:
    """Return what follows from a profile of `cluster_timings` and the interval of scrapes in seconds."""
    patroni = timings["patroni"]
    skew = TURN + 2 * interval
    failover = patroni["ttl"] + patroni["loop_wait"] + skew
    return Timing(skew, failover, patroni["loop_wait"], timings["etcd"]["election_timeout"] / 1000)


def found(rules: str, severity: str) -> str:
    """Return the expression for findings of check.yml's rules, by the place that they are about."""
    return f'max by (cluster, rule, where) (holdfast_finding_info{{rule=~"{rules}",severity="{severity}"}}) > 0'


FOUND = "{{ $labels.where }}: the rule {{ $labels.rule }} of check.yml does not hold"


def alerts(timing: Timing) -> list[Alert]:
    """Return all alerts."""
    return [
        *_postgresql(timing),
        *_routing(timing),
        *_etcd(timing),
        *_valkey(timing),
        *_backups(),
        *_hosts(timing),
        *_monitoring(timing),
    ]


def _postgresql(timing: Timing) -> list[Alert]:
    return [
        Alert(
            "PostgreSQLNoPrimary",
            'count by (cluster) (up{job="patroni"}) unless on (cluster) (patroni_primary == 1 or patroni_standby_leader == 1)',
            timing.failover,
            "critical",
            "Nobody takes writes",
            "no-primary",
            quiet=False,
        ),
        Alert(
            "PostgreSQLTwoPrimaries",
            "count by (cluster) (holdfast_postgresql_writable == 1) > 1",
            timing.skew + TURN,
            "critical",
            "{{ $value }} servers take writes",
            "two-primaries",
            quiet=False,
        ),
        Alert(
            "PostgreSQLCommitsHang",
            "holdfast_postgresql_standbys_streaming < holdfast_postgresql_standbys_needed",
            timing.failover,
            "critical",
            "Commits on {{ $labels.host }} wait for a standby that is not there",
            "commits-hang",
            quiet=False,
        ),
        Alert(
            "PostgreSQLMemberDown",
            # Patroni keeps its one connection, so it does not see a postmaster that stands still and lets nobody in.
            'max by (cluster, host) (up{job="patroni"} == 0 or patroni_postgres_running == 0 or holdfast_postgresql_up == 0)',
            2 * timing.failover,
            "warning",
            "PostgreSQL or Patroni of {{ $labels.host }} does not answer",
            "service-down",
        ),
        Alert(
            "PostgreSQLReplicaBroken",
            found("replica_streaming|same_timeline|member_state", "critical"),
            2 * MINUTE,
            "critical",
            FOUND,
            "replica-behind",
        ),
        Alert(
            "PostgreSQLReplicaLags",
            found("lag_bytes|lag_seconds", "warning|critical").replace("severity=", "severity=~"),
            5 * MINUTE,
            "warning",
            FOUND,
            "replica-behind",
        ),
        Alert(
            "PatroniLosesEtcd",
            f"time() - patroni_dcs_last_seen > {3 * timing.loop + timing.skew}",
            30,
            "warning",
            "Patroni of {{ $labels.host }} does not reach etcd",
            "etcd-quorum",
            despite=ROUTINE,
        ),
        Alert(
            "PatroniPaused",
            "max by (cluster) (patroni_is_paused) == 1",
            HOUR,
            "warning",
            "Automatic failover has been off for an hour",
            "no-primary",
        ),
        Alert(
            "PostgreSQLFailedOver",
            "max by (cluster) (patroni_postgres_timeline) > max by (cluster) (patroni_postgres_timeline offset 4m)",
            # Patroni can be scraped before the metric that reports the playbook.
            timing.skew,
            "info",
            "Another member leads, and no playbook asked for that",
            "host-lost",
        ),
        Alert(
            "PostgreSQLRestarted",
            "changes(patroni_postmaster_start_time[4m]) > 0 and patroni_postgres_running == 1",
            timing.skew,
            "info",
            "PostgreSQL of {{ $labels.host }} started anew, and no playbook asked for that",
            "service-down",
        ),
        Alert("PostgreSQLSettingDrift", found("setting_drift", "warning"), 15 * MINUTE, "warning", FOUND, "drift"),
        Alert(
            "PostgreSQLTablesAtRisk",
            found("unlogged_tables|replica_identity|collation_version", "warning"),
            15 * MINUTE,
            "warning",
            FOUND,
            "drift",
        ),
        Alert("PostgreSQLSlotUnused", found("slot_active", "warning"), 30 * MINUTE, "warning", FOUND, "disk-full"),
        Alert(
            "PostgreSQLSlotAtRisk",
            found("slot_lag|slot_missing|slot_undeclared", "warning"),
            15 * MINUTE,
            "warning",
            FOUND,
            "logical-slots",
        ),
        Alert(
            "PostgreSQLSlotRecreated", found("slot_recreated", "critical"), MINUTE, "critical", FOUND, "logical-slots"
        ),
        Alert(
            "PostgreSQLSlotKeepsWAL",
            found("slot_retained_wal|slot_usable", "critical"),
            5 * MINUTE,
            "critical",
            FOUND,
            "disk-full",
        ),
        Alert(
            "PostgreSQLArchivingFails",
            found("archiving|archive_backlog|archive_override", "critical"),
            2 * MINUTE,
            "critical",
            FOUND,
            "archiving",
        ),
        Alert(
            "PostgreSQLArchivingSlow", found("archive_backlog", "warning"), 10 * MINUTE, "warning", FOUND, "archiving"
        ),
        Alert(
            "PostgreSQLTransactionsAge",
            found("xid_age|multixact_age|prepared_transactions", "critical"),
            5 * MINUTE,
            "critical",
            FOUND,
            "old-transactions",
        ),
        Alert(
            "PostgreSQLDataCorrupt", found("data_checksums", "critical"), 0, "critical", FOUND, "data-gone", quiet=False
        ),
    ]


def _routing(timing: Timing) -> list[Alert]:
    return [
        Alert(
            "RouteDown",
            'holdfast_route_up{port=~"read_write|pools"} == 0',
            timing.failover,
            "critical",
            "Nobody answers behind {{ $labels.port }} of {{ $labels.host }}",
            "clients-cannot-connect",
        ),
        Alert(
            "RouteLeadsAstray",
            found("routes_to_leader|routes_answered", "critical"),
            timing.failover + 30,
            "critical",
            FOUND,
            "clients-cannot-connect",
        ),
        Alert(
            "AddressNotHeld",
            "sum by (cluster, address) (holdfast_address_held) != 1",
            timing.skew + TURN,
            "critical",
            "{{ $value }} hosts hold {{ $labels.address }}",
            "clients-cannot-connect",
        ),
        Alert(
            "PoolWaits",
            "max by (cluster, host, database) (holdfast_pool_wait_seconds) > 5",
            MINUTE,
            "warning",
            "Clients of {{ $labels.database }} wait for a connection on {{ $labels.host }}",
            "clients-cannot-connect",
        ),
        Alert(
            "PoolPaused",
            "max by (cluster, host, database) (holdfast_pool_paused) == 1",
            2 * MINUTE,
            "critical",
            "PgBouncer of {{ $labels.host }} holds the clients of {{ $labels.database }}",
            "clients-cannot-connect",
            quiet=False,
        ),
    ]


def _etcd(timing: Timing) -> list[Alert]:
    members = 'by (cluster) (up{job="etcd"})'
    # A disk that takes a tenth of the election timeout for one write leaves no room for the network.
    slow = max(0.1, timing.election / 10)
    return [
        Alert(
            "EtcdNoQuorum",
            f"sum {members} < floor(count {members} / 2) + 1 or max by (cluster) (etcd_server_has_leader) == 0",
            30,
            "critical",
            "etcd decides nothing: PostgreSQL has no failover",
            "etcd-quorum",
            quiet=False,
        ),
        Alert(
            "EtcdMemberDown",
            'up{job="etcd"} == 0 or etcd_server_has_leader == 0',
            2 * MINUTE,
            "warning",
            "The member of etcd on {{ $labels.host }} does not take part",
            "etcd-member",
            despite=ROUTINE,
        ),
        Alert(
            "EtcdElections",
            "max by (cluster) (increase(etcd_server_leader_changes_seen_total[15m])) >= 4",
            5 * MINUTE,
            "warning",
            "etcd changes its leader again and again",
            "etcd-quorum",
        ),
        Alert(
            "EtcdDiskSlow",
            "histogram_quantile(0.99, sum by (cluster, host, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])))"
            f" > {slow:g}",
            10 * MINUTE,
            "warning",
            "etcd of {{ $labels.host }} waits {{ $value | humanizeDuration }} for its disk",
            "etcd-quorum",
        ),
        Alert(
            "EtcdFills",
            "etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8",
            10 * MINUTE,
            "warning",
            "etcd of {{ $labels.host }} has used {{ $value | humanizePercentage }} of its quota",
            "etcd-full",
        ),
        Alert("EtcdAlarm", found("etcd_alarm", "critical"), 0, "critical", FOUND, "etcd-full", quiet=False),
    ]


def _valkey(timing: Timing) -> list[Alert]:
    return [
        Alert(
            "ValkeyClusterDown",
            "max by (cluster) (holdfast_valkey_cluster_ok) == 0",
            timing.skew,
            "critical",
            "Valkey answers CLUSTERDOWN",
            "valkey-slots",
            quiet=False,
        ),
        Alert(
            "ValkeySlotsWrong",
            found("slots_uncovered|slots_two_owners|primaries_too_few|topology_disagreement|node_outside", "critical"),
            MINUTE,
            "critical",
            FOUND,
            "valkey-slots",
        ),
        Alert(
            "ValkeyPrimaryUnavailable",
            found("primary_missing|primary_route", "critical"),
            MINUTE,
            "critical",
            FOUND,
            "valkey-sentinel",
        ),
        Alert(
            "ValkeySentinelUnhealthy",
            found("sentinel_unhealthy", "warning"),
            MINUTE,
            "warning",
            FOUND,
            "valkey-sentinel",
        ),
        Alert(
            "ValkeyServerDown",
            "holdfast_valkey_up == 0",
            MINUTE,
            "warning",
            "The Valkey server {{ $labels.port }} of {{ $labels.host }} does not answer, or still loads its data",
            "valkey-instance",
        ),
        Alert(
            "ValkeyReplicaMissing",
            found(
                "replicas_missing|replica_link_down|replica_misdirected|replica_on_primary_host|host_holds_majority",
                "critical",
            ),
            3 * MINUTE,
            "critical",
            FOUND,
            "valkey-instance",
        ),
        Alert(
            "ValkeyRejectsWrites",
            found("writes_rejected|node_busy", "critical"),
            MINUTE,
            "critical",
            FOUND,
            "valkey-writes",
            quiet=False,
        ),
        Alert(
            "ValkeyFunctionsMissing",
            found("functions_missing", "critical"),
            MINUTE,
            "critical",
            FOUND,
            "valkey-functions",
        ),
        Alert(
            "ValkeyMemoryFull",
            "holdfast_valkey_memory_used_bytes / (holdfast_valkey_memory_limit_bytes > 0) > 0.9",
            5 * MINUTE,
            "warning",
            "The Valkey server {{ $labels.port }} of {{ $labels.host }} has used {{ $value | humanizePercentage }} of its memory",
            "host-short",
        ),
        Alert(
            "ValkeyNotSaved",
            "holdfast_valkey_persistence_ok == 0",
            MINUTE,
            "critical",
            "The Valkey server {{ $labels.port }} of {{ $labels.host }} cannot write to its disk",
            "disk-full",
        ),
        Alert(
            "ValkeyRefusesClients",
            "increase(holdfast_valkey_rejected_connections_total[5m]) > 0",
            0,
            "warning",
            "The Valkey server {{ $labels.port }} of {{ $labels.host }} has too many clients",
            "clients-cannot-connect",
        ),
    ]


def _backups() -> list[Alert]:
    return [
        Alert(
            "BackupOverdue",
            "time() - (holdfast_backup_last_good_timestamp_seconds > 0)"
            ' > ignoring (what) (holdfast_backup_limit_seconds{what="good"} > 0)',
            10 * MINUTE,
            "critical",
            "The last good backup of {{ $labels.engine }} is {{ $value | humanizeDuration }} old",
            "backups",
        ),
        Alert(
            "BackupBad",
            found(
                "backup_overdue|backup_unproved|backup_drill_failed|backup_archive_gap|backup_job_off"
                "|backup_missing|backup_history_missing|backup_foreign_timeline|backup_checksum_errors",
                "critical",
            ),
            5 * MINUTE,
            "critical",
            FOUND,
            "backups",
        ),
        Alert(
            "BackupJobFailed",
            "holdfast_backup_task_ok == 0",
            MINUTE,
            "warning",
            "The backup job {{ $labels.task }} of {{ $labels.host }} failed",
            "backups",
        ),
        Alert(
            "BackupRepositoryDown",
            "holdfast_backup_repository_up == 0",
            MINUTE,
            "critical",
            "The repository {{ $labels.repository }} does not answer",
            "archiving",
        ),
        Alert(
            "BackupsUnwatched",
            f"time() - holdfast_backup_read_timestamp_seconds > {HOUR}",
            MINUTE,
            "warning",
            "Nobody has looked at the backups of {{ $labels.host }} for {{ $value | humanizeDuration }}",
            "backups",
        ),
    ]


def _hosts(timing: Timing) -> list[Alert]:
    disks = 'fstype!~"ramfs|squashfs|nsfs|fuse.*"'
    # A device counts once, wherever else parts of it are mounted.
    device = "min by (cluster, host, device)"
    publishers = ("node", "holdfast")
    shares = " or ".join(
        f"{who}_filesystem_avail_bytes{{{disks}}} / {who}_filesystem_size_bytes{{{disks}}}" for who in publishers
    )
    tomorrow = " or ".join(
        f"predict_linear({who}_filesystem_avail_bytes{{{disks}}}[6h], 24 * 3600)" for who in publishers
    )
    room = f"{device} ({shares})"
    memory = "node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes"
    ends = "min by (cluster, host, file) (holdfast_certificate_end_timestamp_seconds) - time()"
    return [
        Alert(
            "HostDown",
            'up{job="node"} == 0',
            timing.failover,
            "critical",
            "{{ $labels.host }} does not answer",
            "host-lost",
            despite=ROUTINE,
        ),
        Alert("FirewallNotLoaded", found("firewall_loaded", "critical"), 2 * MINUTE, "critical", FOUND, "drift"),
        Alert(
            "ServiceDown",
            "holdfast_unit_active == 0",
            2 * MINUTE,
            "critical",
            "{{ $labels.unit }} of {{ $labels.host }} does not run",
            "service-down",
        ),
        Alert(
            "ServiceRestarted",
            # systemd counts the starts that it made by itself, and none that somebody asked for.
            "increase(node_systemd_service_restart_total[4m]) > 0",
            0,
            "warning",
            "{{ $labels.name }} of {{ $labels.host }} died, and systemd started it again",
            "service-down",
            despite=ROUTINE,
        ),
        Alert(
            "GuardTookHostOut",
            "holdfast_guard_out == 1",
            0,
            "warning",
            "The guard stopped Patroni on {{ $labels.host }}: PostgreSQL or a disk is sick",
            "service-down",
            quiet=False,
        ),
        Alert(
            "HostVotedSilent",
            "count by (cluster) (holdfast_fencing_silent == 1) > 0",
            0,
            "warning",
            "{{ $value }} members find the primary's host silent",
            "host-lost",
            quiet=False,
        ),
        Alert(
            "DiskFills",
            f"{room} < 0.3 and {device} ({tomorrow}) < 0",
            30 * MINUTE,
            "warning",
            "{{ $labels.device }} of {{ $labels.host }} is full within a day",
            "disk-full",
        ),
        Alert(
            "DiskFull",
            f"{room} < 0.05",
            MINUTE,
            "critical",
            "{{ $labels.device }} of {{ $labels.host }} has {{ $value | humanizePercentage }} left",
            "disk-full",
            quiet=False,
        ),
        Alert(
            "HostMemoryShort",
            f"{memory} < 0.05",
            10 * MINUTE,
            "warning",
            "{{ $labels.host }} has {{ $value | humanizePercentage }} of its memory left",
            "host-short",
        ),
        Alert(
            "HostClockOff",
            "node_timex_sync_status == 0 and node_timex_maxerror_seconds >= 16",
            10 * MINUTE,
            "warning",
            "Nothing keeps the clock of {{ $labels.host }}",
            "host-short",
        ),
        Alert(
            "HostClockWrong",
            # Patroni's last contact with etcd can't lie in the future.
            "max by (cluster, host) (abs(node_time_seconds - timestamp(node_time_seconds)) > 30"
            " or patroni_dcs_last_seen - timestamp(patroni_dcs_last_seen) > 30)",
            30,
            "warning",
            "The clock of {{ $labels.host }} differs from that of Prometheus by {{ $value | humanizeDuration }}",
            "host-short",
            quiet=False,
        ),
        Alert(
            "CertificateEnds",
            f"{ends} < {30 * 24 * HOUR}",
            HOUR,
            "warning",
            "{{ $labels.file }} of {{ $labels.host }} ends in {{ $value | humanizeDuration }}",
            "certificates",
        ),
        Alert(
            "CertificateEndsSoon",
            f"{ends} < {7 * 24 * HOUR}",
            MINUTE,
            "critical",
            "{{ $labels.file }} of {{ $labels.host }} ends in {{ $value | humanizeDuration }}",
            "certificates",
        ),
    ]


def _monitoring(timing: Timing) -> list[Alert]:
    return [
        Alert(
            "MetricsStale",
            f"time() - holdfast_collected_timestamp_seconds > {timing.skew + 2 * TURN}"
            ' or (up{job="node"} == 1) unless on (cluster, host) holdfast_collected_timestamp_seconds',
            2 * MINUTE,
            "warning",
            "holdfast-metrics of {{ $labels.host }} tells nothing new",
            "monitoring",
        ),
        Alert(
            "MetricsIncomplete",
            "holdfast_collect_failed == 1",
            10 * MINUTE,
            "warning",
            "holdfast-metrics of {{ $labels.host }} cannot read {{ $labels.part }}",
            "monitoring",
        ),
        Alert(
            "ScrapeFails",
            'up{job!~"node|patroni|etcd"} == 0',
            5 * MINUTE,
            "warning",
            "{{ $labels.job }} of {{ $labels.host }} cannot be scraped",
            "monitoring",
        ),
        Alert(
            "AlertsNotSent",
            "rate(prometheus_notifications_errors_total[5m]) > 0 or rate(prometheus_rule_evaluation_failures_total[5m]) > 0"
            " or prometheus_config_last_reload_successful == 0 or rate(alertmanager_notifications_failed_total[5m]) > 0",
            5 * MINUTE,
            "critical",
            "Prometheus or Alertmanager of {{ $labels.host }} fails at its work",
            "monitoring",
            quiet=False,
        ),
        Alert(
            "OperationHangs",
            "max by (cluster, playbook) (holdfast_operation_running) == 1",
            2 * HOUR,
            "warning",
            "{{ $labels.playbook }} has run for two hours, and keeps alerts quiet",
            "run-interrupted",
            quiet=False,
        ),
        Alert(
            "Watchdog", "vector(1)", 0, "none", "Alerts work: whoever misses this one looks", "monitoring", quiet=False
        ),
    ]


def rule_file(timing: Timing, runbooks: str) -> dict[str, Any]:
    """Return the content of a file of rules. runbooks: URL of the folder in which the runbooks are."""
    return {"groups": [{"name": "holdfast", "rules": [_rule(alert, runbooks) for alert in alerts(timing)]}]}


def planned(despite: str = "") -> str:
    """Return the expression that holds while a playbook changes the cluster, and for as long afterwards as replicas need to catch up.

    Parameters: despite, a pattern of playbooks that do not count.
    """
    but = f'{{playbook!~"{despite}"}}' if despite else ""
    return f"max by (cluster) (max_over_time(holdfast_operation_running{but}[5m]))"


def _rule(alert: Alert, runbooks: str) -> dict[str, Any]:
    expression = (
        f"({alert.expression}) unless on (cluster) {planned(alert.despite)}" if alert.quiet else alert.expression
    )
    return {
        "alert": alert.name,
        "expr": expression,
        "for": f"{alert.seconds}s",
        "labels": {"severity": alert.severity},
        "annotations": {"summary": alert.summary, "runbook_url": f"{runbooks.rstrip('/')}/{alert.page}.md"},
    }
