# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Alert definitions. No I/O.

Alerts use metrics from Patroni, etcd, node exporter and this collection, because engine-specific exporters rename metrics between
releases. Alert durations are derived from the timing profile, so a planned switchover fires no alerts and a failover fires them only
for conditions that do not resolve automatically.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ...module_utils.formatting import HOUR, MINUTE

# Metrics from two hosts can differ in age by up to one collection cycle plus one scrape.
COLLECTION_SECONDS = 10
DISRUPTION = "holdfast_disruption_start_timestamp_seconds"


@dataclass(frozen=True)
class AlertTiming:
    """Durations derived from the timing profile, in seconds.

    skew: maximum age difference between two hosts' metrics; failover: maximum duration of an unplanned failover;
    loop: Patroni's loop_wait; election: etcd's election timeout.
    """

    skew: int
    failover: int
    loop: int
    election: float


@dataclass(frozen=True)
class Alert:
    """An alerting rule.

    `seconds` is the `for` duration, and `runbook` names a runbook in docs/runbooks.
    """

    name: str
    expression: str
    seconds: int
    severity: str
    summary: str
    runbook: str


@dataclass(frozen=True)
class AlertSuppression:
    """The disruptions that explain an alert, and the instances of the alert that they explain.

    services: a regular expression for the services recorded by the `_suppress_alerts` action.
    host, service: the alert's labels that must name the disrupted host and service. Without them, the scope is the cluster.
    The service label is compared with the first group in `services`. rule: the only check.yml rule that is explained, if any.
    lookback: how long the disruption still affects an alert that evaluates past samples.
    """

    services: str
    host: str = ""
    service: str = ""
    rule: str = ""
    lookback: str = ""

    @property
    def matching_labels(self) -> str:
        """The labels on which an alert and a disruption are matched."""
        return ", ".join(filter(None, ["cluster", self.host, self.service, self.rule and "rule"]))

    @property
    def start_time_query(self) -> str:
        """An expression for the Unix time at which the oldest matching disruption began."""
        series = f'{DISRUPTION}{{service=~"{self.services}"}}'
        if self.lookback:
            series = f"min_over_time({series}[{self.lookback}])"
        for label, value, source, pattern in (
            (self.host, "$1", "target", "(.*)"),
            (self.service, "$1", "service", self.services),
            (self.rule and "rule", self.rule, "service", ".*"),
        ):
            if label:
                series = f'label_replace({series}, "{label}", "{value}", "{source}", "{pattern}")'
        return f"min by ({self.matching_labels}) ({series})"


_HOST = AlertSuppression("host", host="host")
_MEMBER = AlertSuppression("patroni.service", host="host")
_REPLICA = AlertSuppression("patroni.service", host="where")
_BALANCER = AlertSuppression("haproxy.service|pgbouncer.service", host="host")
_PRIMARY = AlertSuppression("primary")
# The route probes cannot log in until the end of a password rotation.
_PASSWORDS = AlertSuppression("passwords", host="host")
_REPOSITORY = AlertSuppression("repository")
# These findings name a peer of the disrupted instance, or no instance at all. ValkeyServerDown still reports every other instance.
_VALKEY = AlertSuppression("valkey-.*")
# The alerts that planned work can cause. All others are never suppressed.
SCOPES: dict[str, tuple[AlertSuppression, ...]] = {
    "PostgreSQLMemberDown": (_MEMBER,),
    "PostgreSQLReplicaBroken": (_REPLICA,),
    "PostgreSQLReplicaLagging": (_REPLICA,),
    "PatroniEtcdUnreachable": (_MEMBER,),
    "PostgreSQLFailedOver": (AlertSuppression("primary", lookback="5m"),),
    # After a switchover, Patroni also restarts replicas to rewind them or to copy logical slots.
    "PostgreSQLRestarted": (
        AlertSuppression("patroni.service", host="host", lookback="5m"),
        AlertSuppression("primary", lookback="5m"),
    ),
    "PostgreSQLSlotUnused": (AlertSuppression("patroni.service"),),
    "PostgreSQLArchivingFailing": (_PRIMARY, _REPOSITORY),
    "PostgreSQLArchivingSlow": (_REPOSITORY,),
    "RouteDown": (_BALANCER, _PRIMARY, _PASSWORDS),
    "RouteMisdirected": (_BALANCER, _PRIMARY, _PASSWORDS),
    "PoolClientsWaiting": (_BALANCER, _PRIMARY),
    "EtcdMemberDown": (AlertSuppression("etcd.service", host="host"),),
    # etcd-leader-away moves the etcd leader after a switchover.
    "EtcdElections": (AlertSuppression("etcd.service|primary", lookback="15m"),),
    "ValkeySlotsInconsistent": (_VALKEY, AlertSuppression("slots")),
    "ValkeyPrimaryUnavailable": (AlertSuppression("haproxy.service", rule="primary_route"),),
    "ValkeySentinelUnhealthy": (_VALKEY,),
    "ValkeyServerDown": (AlertSuppression("valkey-server@([0-9]+).service", host="host", service="port"),),
    "ValkeyReplicaMissing": (_VALKEY,),
    "BackupUnusable": (_PRIMARY,),
    "BackupRepositoryDown": (_REPOSITORY,),
    "HostDown": (_HOST,),
    "FirewallNotLoaded": (_HOST,),
    "ServiceDown": (AlertSuppression("(.+)", host="host", service="unit"),),
    "ServiceRestarted": (AlertSuppression("(.+)", host="host", service="name", lookback="5m"),),
    "MetricsStale": (_HOST,),
    "MetricsIncomplete": (_HOST, _MEMBER),
    "ScrapeFailing": (_HOST,),
}


def derive_alert_timing(timings: Mapping[str, Mapping[str, int]], interval: int) -> AlertTiming:
    """Derive alert timings from a `cluster_timings` profile and the scrape interval in seconds."""
    patroni = timings["patroni"]
    skew = COLLECTION_SECONDS + 2 * interval
    failover = patroni["ttl"] + patroni["loop_wait"] + skew
    return AlertTiming(skew, failover, patroni["loop_wait"], timings["etcd"]["election_timeout"] / 1000)


def build_findings_query(rules: str, severity: str, labels: str = "rule, where") -> str:
    """Return an expression that matches check.yml findings, by default grouped by location."""
    return f'max by (cluster, {labels}) (holdfast_finding_info{{rule=~"{rules}",severity="{severity}"}}) > 0'


FINDING_SUMMARY = "{{ $labels.where }}: check.yml rule {{ $labels.rule }} is failing"


def _alert_on_finding(
    name: str, rules: str, seconds: int, severity: str, runbook: str, *, by: str = "rule, where"
) -> Alert:
    """Return an alert on the findings of check.yml rules that have the alert's severity. `rules` is a regular expression."""
    return Alert(name, build_findings_query(rules, severity, by), seconds, severity, FINDING_SUMMARY, runbook)


def define_alerts(timing: AlertTiming) -> list[Alert]:
    """Return all alerts."""
    return [
        *_define_postgresql_alerts(timing),
        *_define_routing_alerts(timing),
        *_define_etcd_alerts(timing),
        *_define_valkey_alerts(timing),
        *_define_backup_alerts(),
        *_define_host_alerts(timing),
        *_define_monitoring_alerts(timing),
    ]


def _define_postgresql_alerts(timing: AlertTiming) -> list[Alert]:
    return [
        Alert(
            "PostgreSQLNoPrimary",
            'count by (cluster) (up{job="patroni"}) unless on (cluster) (patroni_primary == 1 or patroni_standby_leader == 1)',
            timing.failover,
            "critical",
            "PostgreSQL has no primary",
            "no-primary",
        ),
        Alert(
            "PostgreSQLTwoPrimaries",
            "count by (cluster) (holdfast_postgresql_writable == 1) > 1",
            timing.skew + COLLECTION_SECONDS,
            "critical",
            "{{ $value }} PostgreSQL servers are accepting writes",
            "two-primaries",
        ),
        Alert(
            "PostgreSQLCommitsBlocked",
            "holdfast_postgresql_standbys_streaming < holdfast_postgresql_standbys_needed",
            timing.failover,
            "critical",
            "Commits on {{ $labels.host }} are blocked waiting for a synchronous standby",
            "commits-hang",
        ),
        Alert(
            "PostgreSQLMemberDown",
            # Patroni reuses its connection, so it cannot detect a hung postmaster that accepts no new ones.
            'max by (cluster, host) (up{job="patroni"} == 0 or patroni_postgres_running == 0 or holdfast_postgresql_up == 0)',
            2 * timing.failover,
            "warning",
            "PostgreSQL or Patroni on {{ $labels.host }} is not responding",
            "service-down",
        ),
        _alert_on_finding(
            "PostgreSQLReplicaBroken",
            "replica_streaming|same_timeline|member_state",
            2 * MINUTE,
            "critical",
            "replica-behind",
        ),
        Alert(
            "PostgreSQLReplicaLagging",
            build_findings_query("lag_bytes|lag_seconds", "warning|critical").replace("severity=", "severity=~"),
            5 * MINUTE,
            "warning",
            FINDING_SUMMARY,
            "replica-behind",
        ),
        Alert(
            "PatroniEtcdUnreachable",
            f"time() - patroni_dcs_last_seen > {3 * timing.loop + timing.skew}",
            30,
            "warning",
            "Patroni on {{ $labels.host }} cannot reach etcd",
            "etcd-quorum",
        ),
        Alert(
            "PatroniPaused",
            "max by (cluster) (patroni_is_paused) == 1",
            HOUR,
            "warning",
            "Automatic failover has been paused for an hour",
            "no-primary",
        ),
        Alert(
            "PostgreSQLFailedOver",
            "max by (cluster) (patroni_postgres_timeline) > max by (cluster) (patroni_postgres_timeline offset 4m)",
            # Patroni can be scraped before the metric that reports the playbook.
            timing.skew,
            "info",
            "The PostgreSQL primary changed outside a playbook run",
            "host-lost",
        ),
        Alert(
            "PostgreSQLRestarted",
            "changes(patroni_postmaster_start_time[4m]) > 0 and patroni_postgres_running == 1",
            timing.skew,
            "info",
            "PostgreSQL on {{ $labels.host }} restarted outside a playbook run",
            "service-down",
        ),
        _alert_on_finding("PostgreSQLSettingDrift", "setting_drift", 15 * MINUTE, "warning", "drift"),
        _alert_on_finding(
            "PostgreSQLTablesAtRisk",
            "unlogged_tables|replica_identity|collation_version",
            15 * MINUTE,
            "warning",
            "drift",
        ),
        _alert_on_finding("PostgreSQLPasswordExpiring", "password_expiry", 15 * MINUTE, "warning", "drift"),
        _alert_on_finding("PostgreSQLOldDataRetained", "data_retained", 15 * MINUTE, "warning", "disk-full"),
        _alert_on_finding("PostgreSQLImportStopped", "import_replicating", 15 * MINUTE, "warning", "import"),
        _alert_on_finding("PostgreSQLImportRetainsWAL", "import_retained_wal", MINUTE, "critical", "import"),
        _alert_on_finding("PostgreSQLSlotUnused", "slot_active", 30 * MINUTE, "warning", "disk-full"),
        _alert_on_finding(
            "PostgreSQLSlotAtRisk", "slot_lag|slot_missing|slot_undeclared", 15 * MINUTE, "warning", "logical-slots"
        ),
        _alert_on_finding("PostgreSQLSlotRecreated", "slot_recreated", MINUTE, "critical", "logical-slots"),
        _alert_on_finding(
            "PostgreSQLSlotRetainsWAL", "slot_retained_wal|slot_usable", 5 * MINUTE, "critical", "disk-full"
        ),
        _alert_on_finding(
            "PostgreSQLArchivingFailing",
            "archiving|archive_backlog|archive_override",
            2 * MINUTE,
            "critical",
            "archiving",
        ),
        _alert_on_finding("PostgreSQLArchivingSlow", "archive_backlog", 10 * MINUTE, "warning", "archiving"),
        _alert_on_finding(
            "PostgreSQLOldTransactions",
            "xid_age|multixact_age|prepared_transactions",
            5 * MINUTE,
            "critical",
            "old-transactions",
        ),
        _alert_on_finding("PostgreSQLDataCorrupt", "data_checksums", 0, "critical", "data-loss"),
    ]


def _define_routing_alerts(timing: AlertTiming) -> list[Alert]:
    return [
        Alert(
            "RouteDown",
            'holdfast_route_up{port=~"read_write|pools"} == 0',
            timing.failover,
            "critical",
            "No server is reachable through the {{ $labels.port }} port on {{ $labels.host }}",
            "clients-cannot-connect",
        ),
        _alert_on_finding(
            "RouteMisdirected",
            "routes_to_leader|route_query",
            timing.failover + 30,
            "critical",
            "clients-cannot-connect",
            by="host, rule, where",
        ),
        Alert(
            "VirtualIPMisassigned",
            "sum by (cluster, address) (holdfast_address_held) != 1",
            timing.skew + COLLECTION_SECONDS,
            "critical",
            "Virtual IP {{ $labels.address }} is assigned to {{ $value }} hosts",
            "clients-cannot-connect",
        ),
        Alert(
            "PoolClientsWaiting",
            "max by (cluster, host, database) (holdfast_pool_wait_seconds) > 5",
            MINUTE,
            "warning",
            "Clients are waiting for a connection to {{ $labels.database }} on {{ $labels.host }}",
            "clients-cannot-connect",
        ),
        Alert(
            "PoolPaused",
            "max by (cluster, host, database) (holdfast_pool_paused) == 1",
            2 * MINUTE,
            "critical",
            "PgBouncer database {{ $labels.database }} is paused on {{ $labels.host }}",
            "clients-cannot-connect",
        ),
    ]


def _define_etcd_alerts(timing: AlertTiming) -> list[Alert]:
    members = 'by (cluster) (up{job="etcd"})'
    # An fsync that takes a tenth of the election timeout leaves no margin for network latency.
    slow = max(0.1, timing.election / 10)
    return [
        Alert(
            "EtcdNoQuorum",
            f"sum {members} < floor(count {members} / 2) + 1 or max by (cluster) (etcd_server_has_leader) == 0",
            30,
            "critical",
            "etcd has lost quorum, so PostgreSQL cannot fail over",
            "etcd-quorum",
        ),
        Alert(
            "EtcdMemberDown",
            'up{job="etcd"} == 0 or etcd_server_has_leader == 0',
            2 * MINUTE,
            "warning",
            "The etcd member on {{ $labels.host }} is down or has no leader",
            "etcd-member",
        ),
        Alert(
            "EtcdElections",
            "max by (cluster) (increase(etcd_server_leader_changes_seen_total[15m])) >= 4",
            5 * MINUTE,
            "warning",
            "The etcd leader is changing frequently",
            "etcd-quorum",
        ),
        Alert(
            "EtcdDiskSlow",
            "histogram_quantile(0.99, sum by (cluster, host, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])))"
            f" > {slow:g}",
            10 * MINUTE,
            "warning",
            "etcd fsync latency on {{ $labels.host }} is {{ $value | humanizeDuration }}",
            "etcd-quorum",
        ),
        Alert(
            "EtcdQuotaFillingUp",
            "etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8",
            10 * MINUTE,
            "warning",
            "etcd on {{ $labels.host }} has used {{ $value | humanizePercentage }} of its quota",
            "etcd-full",
        ),
        _alert_on_finding("EtcdAlarm", "etcd_alarm", 0, "critical", "etcd-full"),
    ]


def _define_valkey_alerts(timing: AlertTiming) -> list[Alert]:
    return [
        Alert(
            "ValkeyClusterDown",
            "max by (cluster) (holdfast_valkey_cluster_ok) == 0",
            timing.skew,
            "critical",
            "The Valkey cluster is down (CLUSTERDOWN)",
            "valkey-slots",
        ),
        _alert_on_finding(
            "ValkeySlotsInconsistent",
            "slots_uncovered|slots_two_owners|primaries_too_few|topology_disagreement|node_not_joined",
            MINUTE,
            "critical",
            "valkey-slots",
        ),
        _alert_on_finding(
            "ValkeyPrimaryUnavailable", "primary_missing|primary_route", MINUTE, "critical", "valkey-sentinel"
        ),
        _alert_on_finding("ValkeySentinelUnhealthy", "sentinel_unhealthy", MINUTE, "warning", "valkey-sentinel"),
        Alert(
            "ValkeyServerDown",
            "holdfast_valkey_up == 0",
            MINUTE,
            "warning",
            "Valkey server {{ $labels.host }}:{{ $labels.port }} is not responding or is still loading data",
            "valkey-instance",
        ),
        _alert_on_finding(
            "ValkeyReplicaMissing",
            "replicas_missing|replica_link_down|replica_misdirected|replica_on_primary_host|host_holds_majority",
            3 * MINUTE,
            "critical",
            "valkey-instance",
        ),
        _alert_on_finding("ValkeyRejectsWrites", "writes_rejected|node_busy", MINUTE, "critical", "valkey-writes"),
        _alert_on_finding("ValkeyFunctionsMissing", "functions_missing", MINUTE, "critical", "valkey-functions"),
        Alert(
            "ValkeyMemoryFull",
            "holdfast_valkey_memory_used_bytes / (holdfast_valkey_memory_limit_bytes > 0) > 0.9",
            5 * MINUTE,
            "warning",
            "Valkey server {{ $labels.host }}:{{ $labels.port }} is at {{ $value | humanizePercentage }} of its memory limit",
            "host-resources",
        ),
        Alert(
            "ValkeyNotSaved",
            "holdfast_valkey_persistence_ok == 0",
            MINUTE,
            "critical",
            "Valkey server {{ $labels.host }}:{{ $labels.port }} cannot write to disk",
            "disk-full",
        ),
        Alert(
            "ValkeyRejectsConnections",
            "increase(holdfast_valkey_rejected_connections_total[5m]) > 0",
            0,
            "warning",
            "Valkey server {{ $labels.host }}:{{ $labels.port }} has reached its client limit",
            "clients-cannot-connect",
        ),
    ]


def _define_backup_alerts() -> list[Alert]:
    return [
        Alert(
            "BackupOverdue",
            "time() - (holdfast_backup_last_good_timestamp_seconds > 0)"
            ' > ignoring (what) (holdfast_backup_limit_seconds{what="good"} > 0)',
            10 * MINUTE,
            "critical",
            "The last successful {{ $labels.engine }} backup is {{ $value | humanizeDuration }} old",
            "backups",
        ),
        _alert_on_finding(
            "BackupUnusable",
            "backup_overdue|backup_unverified|backup_drill_failed|backup_archive_gap|backup_job_off|backup_unlocked"
            "|backup_missing|backup_history_missing|backup_foreign_timeline|backup_checksum_errors",
            5 * MINUTE,
            "critical",
            "backups",
        ),
        _alert_on_finding(
            "BackupAtRisk",
            "backup_unprotected|backup_repository_space",
            5 * MINUTE,
            "warning",
            "backups",
        ),
        Alert(
            "BackupJobFailed",
            "holdfast_backup_task_ok == 0",
            MINUTE,
            "warning",
            "Backup job {{ $labels.task }} failed on {{ $labels.host }}",
            "backups",
        ),
        Alert(
            "BackupRepositoryDown",
            "holdfast_backup_repository_up == 0",
            MINUTE,
            "critical",
            "Backup repository {{ $labels.repository }} is unreachable",
            "archiving",
        ),
        Alert(
            "BackupMetricsStale",
            f"time() - holdfast_backup_read_timestamp_seconds > {HOUR}",
            MINUTE,
            "warning",
            "Backups on {{ $labels.host }} have not been checked for {{ $value | humanizeDuration }}",
            "backups",
        ),
    ]


def _define_host_alerts(timing: AlertTiming) -> list[Alert]:
    disks = 'fstype!~"ramfs|squashfs|nsfs|fuse.*"'
    # Count each device once, even if it has several mount points.
    device = "min by (cluster, host, device)"
    publishers = ("node", "holdfast")
    shares = " or ".join(
        f"{source}_filesystem_avail_bytes{{{disks}}} / {source}_filesystem_size_bytes{{{disks}}}"
        for source in publishers
    )
    tomorrow = " or ".join(
        f"predict_linear({source}_filesystem_avail_bytes{{{disks}}}[6h], 24 * 3600)" for source in publishers
    )
    free_share = f"{device} ({shares})"
    memory = "node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes"
    validity = "min by (cluster, host, file) (holdfast_certificate_end_timestamp_seconds) - time()"
    return [
        Alert(
            "HostDown",
            'up{job="node"} == 0',
            timing.failover,
            "critical",
            "{{ $labels.host }} is unreachable",
            "host-lost",
        ),
        _alert_on_finding(
            "FirewallNotLoaded", "firewall_loaded", 2 * MINUTE, "critical", "drift", by="host, rule, where"
        ),
        Alert(
            "ServiceDown",
            "holdfast_unit_active == 0",
            2 * MINUTE,
            "critical",
            "{{ $labels.unit }} is not running on {{ $labels.host }}",
            "service-down",
        ),
        Alert(
            "ServiceRestarted",
            # systemd counts only automatic restarts.
            "increase(node_systemd_service_restart_total[4m]) > 0",
            0,
            "warning",
            "{{ $labels.name }} on {{ $labels.host }} exited unexpectedly and was restarted by systemd",
            "service-down",
        ),
        Alert(
            "GuardStoppedMember",
            "holdfast_guard_out == 1",
            0,
            "warning",
            "The guard stopped Patroni on {{ $labels.host }} because PostgreSQL or a disk is unhealthy",
            "service-down",
        ),
        Alert(
            "FencingVoteCast",
            "count by (cluster) (holdfast_fencing_silent == 1) > 0",
            0,
            "warning",
            "{{ $value }} members report that the primary host is unresponsive",
            "host-lost",
        ),
        Alert(
            "DiskFillingUp",
            f"{free_share} < 0.3 and {device} ({tomorrow}) < 0",
            30 * MINUTE,
            "warning",
            "{{ $labels.device }} on {{ $labels.host }} is predicted to fill up within 24 hours",
            "disk-full",
        ),
        Alert(
            "DiskFull",
            f"{free_share} < 0.05",
            MINUTE,
            "critical",
            "{{ $labels.device }} on {{ $labels.host }} has only {{ $value | humanizePercentage }} free space",
            "disk-full",
        ),
        Alert(
            "HostMemoryLow",
            f"{memory} < 0.05",
            10 * MINUTE,
            "warning",
            "{{ $labels.host }} has {{ $value | humanizePercentage }} of its memory available",
            "host-resources",
        ),
        Alert(
            "HostClockNotSynchronized",
            "node_timex_sync_status == 0 and node_timex_maxerror_seconds >= 16",
            10 * MINUTE,
            "warning",
            "The clock on {{ $labels.host }} is not synchronized",
            "host-resources",
        ),
        Alert(
            "HostClockSkew",
            # Patroni's last contact with etcd cannot be in the future.
            "max by (cluster, host) (abs(node_time_seconds - timestamp(node_time_seconds)) > 30"
            " or patroni_dcs_last_seen - timestamp(patroni_dcs_last_seen) > 30)",
            30,
            "warning",
            "Clock skew between {{ $labels.host }} and Prometheus is {{ $value | humanizeDuration }}",
            "host-resources",
        ),
        Alert(
            "CertificateExpiring",
            f"{validity} < {30 * 24 * HOUR}",
            HOUR,
            "warning",
            "Certificate {{ $labels.file }} on {{ $labels.host }} expires in {{ $value | humanizeDuration }}",
            "certificates",
        ),
        Alert(
            "CertificateExpiringSoon",
            f"{validity} < {7 * 24 * HOUR}",
            MINUTE,
            "critical",
            "Certificate {{ $labels.file }} on {{ $labels.host }} expires in {{ $value | humanizeDuration }}",
            "certificates",
        ),
    ]


def _define_monitoring_alerts(timing: AlertTiming) -> list[Alert]:
    return [
        Alert(
            "MetricsStale",
            f"time() - holdfast_collected_timestamp_seconds > {timing.skew + 2 * COLLECTION_SECONDS}"
            ' or (up{job="node"} == 1) unless on (cluster, host) holdfast_collected_timestamp_seconds',
            2 * MINUTE,
            "warning",
            "holdfast-metrics on {{ $labels.host }} is not updating its metrics",
            "monitoring",
        ),
        Alert(
            "MetricsIncomplete",
            "holdfast_collect_failed == 1",
            10 * MINUTE,
            "warning",
            "holdfast-metrics on {{ $labels.host }} cannot collect {{ $labels.part }} metrics",
            "monitoring",
        ),
        Alert(
            "ScrapeFailing",
            'up{job!~"node|patroni|etcd"} == 0',
            5 * MINUTE,
            "warning",
            "{{ $labels.job }} on {{ $labels.host }} cannot be scraped",
            "monitoring",
        ),
        Alert(
            "AlertsNotSent",
            "rate(prometheus_notifications_errors_total[5m]) > 0 or rate(prometheus_rule_evaluation_failures_total[5m]) > 0"
            " or prometheus_config_last_reload_successful == 0 or rate(alertmanager_notifications_failed_total[5m]) > 0",
            5 * MINUTE,
            "critical",
            "Prometheus or Alertmanager on {{ $labels.host }} has notification, rule evaluation or reload errors",
            "monitoring",
        ),
        Alert(
            "OperationStuck",
            "max by (cluster, playbook) (holdfast_operation_running) == 1",
            2 * HOUR,
            "warning",
            "{{ $labels.playbook }} has been running for two hours",
            "run-interrupted",
        ),
        Alert(
            "Watchdog",
            "vector(1)",
            0,
            "none",
            "This alert always fires to verify that alerting works",
            "monitoring",
        ),
    ]


def build_rule_file(timing: AlertTiming, runbooks: str) -> dict[str, Any]:
    """Return the contents of a Prometheus rule file. `runbooks` is the base URL for runbook links."""
    return {
        "groups": [{"name": "holdfast", "rules": [_build_rule(alert, runbooks) for alert in define_alerts(timing)]}]
    }


def add_suppression_to_expression(alert: Alert) -> str:
    """Return an alert's expression without the instances that a planned disruption explains.

    An instance that was pending or firing before the disruption began is kept. Prometheus stores the time at which an instance became
    pending in ALERTS_FOR_STATE. Comparing times is necessary because the effect of a disruption can be scraped before its record.
    """
    scopes = SCOPES.get(alert.name)
    if not scopes:
        return alert.expression
    state = f'ALERTS_FOR_STATE{{alertname="{alert.name}"}}'
    unexplained = "".join(f" unless on ({scope.matching_labels}) {scope.start_time_query}" for scope in scopes)
    not_newer = "".join(
        f" unless ({state} >= on ({scope.matching_labels}) group_left () {scope.start_time_query})" for scope in scopes
    )
    return f"(({alert.expression}){unexplained}) or (({alert.expression}) and ignoring (alertname, severity) ({state}{not_newer}))"


def _build_rule(alert: Alert, runbooks: str) -> dict[str, Any]:
    return {
        "alert": alert.name,
        "expr": add_suppression_to_expression(alert),
        "for": f"{alert.seconds}s",
        "labels": {"severity": alert.severity},
        "annotations": {"summary": alert.summary, "runbook_url": f"{runbooks.rstrip('/')}/{alert.runbook}.md"},
    }
