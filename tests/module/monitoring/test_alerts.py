# SPDX-License-Identifier: Apache-2.0
"""Evaluate the alerts with Prometheus. Each must fire and resolve with its condition, and none may fire in a planned switchover."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.alerts import (
    build_rule_file,
    define_alerts,
    derive_alert_timing,
)
from support.servers.postgresql_releases import ROOT, unpack

TIMINGS = yaml.safe_load((ROOT / "roles/cluster/vars/main.yml").read_text())["cluster_timings"]
TIMING = derive_alert_timing(TIMINGS["fast"], 15)
# Minutes in which all is well, is not, and is again.
WELL, BAD, AFTER = 30, 150, 60
DAY = 86400
NOW = "now"
# Prometheus writes this marker when a series disappears from a scrape.
STALE = "stale"
Series = tuple[str, Any, Any]


def name_finding_series(rule: str, severity: str = "critical") -> list[Series]:
    """A finding of a rule, which is no series where there is none."""
    return [(f'holdfast_finding_info{{engine="any",rule="{rule}",severity="{severity}",where="somewhere"}}', None, 1)]


def name_up_series(job: str, *hosts: str) -> list[Series]:
    """Targets that can't be scraped."""
    return [(f'up{{job="{job}",host="{host}"}}', 1, 0) for host in hosts]


MEMORY = 'holdfast_valkey_memory_limit_bytes{port="7001"}'
BUCKET = "etcd_disk_wal_fsync_duration_seconds_bucket"
# What each alert is about: series with their value while all is well, and while it is not. None: there is no such series; NOW: the time.
CAUSES: dict[str, list[Series]] = {
    "PostgreSQLNoPrimary": [('up{job="patroni"}', 1, 1), ("patroni_primary", 1, 0)],
    "PostgreSQLTwoPrimaries": [
        ('holdfast_postgresql_writable{host="one"}', 1, 1),
        ('holdfast_postgresql_writable{host="two"}', 0, 1),
    ],
    "PostgreSQLCommitsBlocked": [
        ("holdfast_postgresql_standbys_needed", 1, 1),
        ("holdfast_postgresql_standbys_streaming", 2, 0),
    ],
    "PostgreSQLMemberDown": [("patroni_postgres_running", 1, 0)],
    "PostgreSQLReplicaBroken": name_finding_series("replica_streaming"),
    "PostgreSQLReplicaLagging": name_finding_series("lag_bytes", "warning"),
    "PatroniEtcdUnreachable": [("patroni_dcs_last_seen", NOW, 1800)],
    "PatroniPaused": [("patroni_is_paused", 0, 1)],
    # Each change of the timeline is told for ten minutes.
    "PostgreSQLFailedOver": [("patroni_postgres_timeline", 1, "1+1")],
    "PostgreSQLRestarted": [("patroni_postmaster_start_time", 1, "1+1"), ("patroni_postgres_running", 1, 1)],
    "PostgreSQLSettingDrift": name_finding_series("setting_drift", "warning"),
    "PostgreSQLTablesAtRisk": name_finding_series("unlogged_tables", "warning"),
    "PostgreSQLPasswordExpiring": name_finding_series("password_expiry", "warning"),
    "PostgreSQLImportStopped": name_finding_series("import_replicating", "warning"),
    "PostgreSQLImportRetainsWAL": name_finding_series("import_retained_wal", "critical"),
    "PostgreSQLOldDataRetained": name_finding_series("data_retained", "warning"),
    "ValkeyRejectsWrites": name_finding_series("writes_rejected"),
    "ValkeyPrimaryUnavailable": name_finding_series("primary_missing"),
    "ValkeySentinelUnhealthy": name_finding_series("sentinel_unhealthy", "warning"),
    "FirewallNotLoaded": name_finding_series("firewall_loaded"),
    "PostgreSQLSlotUnused": name_finding_series("slot_active", "warning"),
    "PostgreSQLSlotAtRisk": name_finding_series("slot_missing", "warning"),
    "PostgreSQLSlotRecreated": name_finding_series("slot_recreated"),
    "PostgreSQLSlotRetainsWAL": name_finding_series("slot_retained_wal"),
    "PostgreSQLArchivingFailing": name_finding_series("archiving"),
    "PostgreSQLArchivingSlow": name_finding_series("archive_backlog", "warning"),
    "PostgreSQLOldTransactions": name_finding_series("xid_age"),
    "PostgreSQLDataCorrupt": name_finding_series("data_checksums"),
    "RouteDown": [('holdfast_route_up{port="pools"}', 1, 0)],
    "RouteMisdirected": name_finding_series("routes_to_leader"),
    "VirtualIPMisassigned": [('holdfast_address_held{address="192.0.2.9"}', 1, 0)],
    "PoolClientsWaiting": [('holdfast_pool_wait_seconds{database="shop"}', 0, 9)],
    "PoolPaused": [('holdfast_pool_paused{database="shop"}', 0, 1)],
    "EtcdNoQuorum": [*name_up_series("etcd", "one", "two"), ('up{job="etcd",host="three"}', 1, 1)],
    "EtcdMemberDown": [
        *name_up_series("etcd", "one"),
        *[(f'up{{job="etcd",host="{host}"}}', 1, 1) for host in ("two", "three")],
    ],
    "EtcdElections": [("etcd_server_leader_changes_seen_total", 1, "1+1")],
    "EtcdDiskSlow": [
        (f'{BUCKET}{{le="0.01"}}', "0+60", "1800+0"),
        (f'{BUCKET}{{le="1"}}', "0+60", "1800+60"),
        (f'{BUCKET}{{le="+Inf"}}', "0+60", "1800+60"),
    ],
    "EtcdQuotaFillingUp": [("etcd_mvcc_db_total_size_in_bytes", 1, 9), ("etcd_server_quota_backend_bytes", 10, 10)],
    "EtcdAlarm": name_finding_series("etcd_alarm"),
    "ValkeyClusterDown": [('holdfast_valkey_cluster_ok{port="7001"}', 1, 0)],
    "ValkeySlotsInconsistent": name_finding_series("slots_uncovered"),
    "ValkeyServerDown": [('holdfast_valkey_up{port="7001"}', 1, 0)],
    "ValkeyReplicaMissing": name_finding_series("replicas_missing"),
    "ValkeyFunctionsMissing": name_finding_series("functions_missing"),
    "ValkeyMemoryFull": [('holdfast_valkey_memory_used_bytes{port="7001"}', 1, 95), (MEMORY, 100, 100)],
    "ValkeyNotSaved": [('holdfast_valkey_persistence_ok{port="7001"}', 1, 0)],
    "ValkeyRejectsConnections": [('holdfast_valkey_rejected_connections_total{port="7001"}', 0, "1+1")],
    "BackupOverdue": [
        ('holdfast_backup_last_good_timestamp_seconds{engine="valkey"}', NOW, 1800),
        ('holdfast_backup_limit_seconds{engine="valkey",what="good"}', 3600, 3600),
    ],
    "BackupUnusable": name_finding_series("backup_drill_failed"),
    "BackupAtRisk": name_finding_series("backup_unprotected", "warning"),
    "BackupJobFailed": [('holdfast_backup_task_ok{task="logical"}', 1, 0)],
    "BackupRepositoryDown": [('holdfast_backup_repository_up{repository="main"}', 1, 0)],
    "BackupMetricsStale": [("holdfast_backup_read_timestamp_seconds", NOW, 1800)],
    "HostDown": name_up_series("node", "one"),
    "ServiceDown": [('holdfast_unit_active{unit="haproxy.service"}', 1, 0)],
    "ServiceRestarted": [('node_systemd_service_restart_total{name="etcd.service"}', 0, "1+1")],
    "GuardStoppedMember": [("holdfast_guard_out", 0, 1)],
    "FencingVoteCast": [("holdfast_fencing_silent", 0, 1)],
    "DiskFillingUp": [
        ("node_filesystem_avail_bytes", 100_000, "25000-20"),
        ("node_filesystem_size_bytes", 100_000, 100_000),
    ],
    "DiskFull": [("node_filesystem_avail_bytes", 50, 1), ("node_filesystem_size_bytes", 100, 100)],
    "HostMemoryLow": [("node_memory_MemAvailable_bytes", 50, 1), ("node_memory_MemTotal_bytes", 100, 100)],
    "HostClockNotSynchronized": [("node_timex_sync_status", 1, 0), ("node_timex_maxerror_seconds", 0, 16)],
    "HostClockSkew": [("node_time_seconds", NOW, 1)],
    "CertificateExpiring": [('holdfast_certificate_end_timestamp_seconds{file="one.pem"}', 90 * DAY, 20 * DAY)],
    "CertificateExpiringSoon": [('holdfast_certificate_end_timestamp_seconds{file="one.pem"}', 90 * DAY, 3 * DAY)],
    "MetricsStale": [("holdfast_collected_timestamp_seconds", NOW, 1800)],
    "MetricsIncomplete": [('holdfast_collect_failed{part="patroni"}', 0, 1)],
    "ScrapeFailing": name_up_series("haproxy", "one"),
    "AlertsNotSent": [("prometheus_config_last_reload_successful", 1, 0)],
    "OperationStuck": [('holdfast_operation_running{playbook="site.yml"}', None, 1)],
}


def build_pattern(value: Any, begin: int, minutes: int) -> str:
    """Return a value for so many samples, one a minute, in promtool's words."""
    if value is None:
        return f"_x{minutes}"
    if value == NOW:
        return f"{begin * 60}+60x{minutes - 1}"
    return f"{value}x{minutes - 1}"


def build_series(name: str, series: Series) -> dict[str, str]:
    """Return one series of a cluster called like the alert."""
    text, well, bad = series
    metric, _brace, labels = text.partition("{")
    labels = ",".join(
        filter(None, [f'cluster="{name}"', "" if "host=" in labels else 'host="one"', labels.rstrip("}")])
    )
    phases = ((well, 0, WELL), (bad, WELL, BAD), (well, WELL + BAD, AFTER))
    return {"series": f"{metric}{{{labels}}}", "values": " ".join(build_pattern(*phase) for phase in phases)}


def build_firing_test(name: str, minute: int, expected: bool) -> dict[str, Any]:
    """Return the question whether an alert fires for its own cluster."""
    question = f'count(ALERTS{{alertname="{name}",cluster="{name}",alertstate="firing"}}) > bool 0'
    return {
        "expr": question,
        "eval_time": f"{minute}m",
        "exp_samples": [{"labels": "{}", "value": 1}] if expected else [],
    }


@pytest.fixture(scope="module")
def promtool() -> str:
    """The program: what is installed, else that of trixie, unpacked by tools/fetch-servers."""
    if installed := shutil.which("promtool"):
        return installed
    return str(unpack("trixie", "prometheus", "promtool") / "run/promtool")


def evaluate(promtool: str, directory: Path, *tests: dict[str, Any], interval: str) -> None:
    """Let promtool run tests over the alerts of the timing profile `fast`."""
    (directory / "alerts.yml").write_text(yaml.safe_dump(build_rule_file(TIMING, "https://example.org/runbooks")))
    content = {"rule_files": ["alerts.yml"], "evaluation_interval": interval, "tests": list(tests)}
    (directory / "tests.yml").write_text(yaml.safe_dump(content, width=10_000))
    done = subprocess.run(
        [promtool, "test", "rules", "tests.yml"], cwd=directory, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_alert_has_a_test_case() -> None:
    assert {alert.name for alert in define_alerts(TIMING)} == {*CAUSES, "Watchdog"}


def test_alert_fires_and_resolves_with_its_condition(promtool: str, tmp_path: Path) -> None:
    moments = ((WELL - 1, False), (WELL + BAD - 1, True), (WELL + BAD + AFTER - 1, False))
    test = {
        "interval": "1m",
        "input_series": [build_series(name, series) for name, cause in CAUSES.items() for series in cause],
        "promql_expr_test": [build_firing_test(name, *moment) for name in CAUSES for moment in moments],
    }
    evaluate(promtool, tmp_path, test, interval="1m")


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("PostgreSQLMemberDown", [("patroni_postgres_running", 1, 1), ("holdfast_postgresql_up", 1, 0)]),
        *[
            (name, [(text.replace("node_", "holdfast_"), well, bad) for text, well, bad in CAUSES[name]])
            for name in ("DiskFull", "DiskFillingUp")
        ],
    ],
)
def test_alerts_fire_on_the_collections_own_metrics(
    promtool: str, tmp_path: Path, name: str, cause: list[Series]
) -> None:
    test = {
        "interval": "1m",
        "input_series": [build_series(name, series) for series in cause],
        "promql_expr_test": [build_firing_test(name, WELL - 1, False), build_firing_test(name, WELL + BAD - 1, True)],
    }
    evaluate(promtool, tmp_path, test, interval="1m")


def disrupt(target: str, service: str, minute: int = WELL) -> list[Series]:
    """A playbook that disrupts a service, as a third host reports it. The record is visible during the bad phase."""
    start = f'holdfast_disruption_start_timestamp_seconds{{host="three",target="{target}",service="{service}"}}'
    return [(start, None, minute * 60 - 1), ('holdfast_operation_running{playbook="update.yml"}', None, 1)]


def check_firing(promtool: str, directory: Path, cases: list[tuple[str, list[Series], bool]]) -> None:
    """Check for each (alert, series, expected) whether the alert fires at the end of the bad phase."""
    inputs = [
        build_series(f"{name}-{index}", one) for index, (name, cause, _unused) in enumerate(cases) for one in cause
    ]
    queries = [build_firing_test(name, WELL + BAD - 1, expected) for name, _cause, expected in cases]
    for index, (query, case) in enumerate(zip(queries, cases, strict=True)):
        query["expr"] = query["expr"].replace(f'cluster="{case[0]}"', f'cluster="{case[0]}-{index}"')
    evaluate(
        promtool, directory, {"interval": "1m", "input_series": inputs, "promql_expr_test": queries}, interval="4m"
    )


def test_a_run_that_disrupts_nothing_suppresses_nothing(promtool: str, tmp_path: Path) -> None:
    running = ('holdfast_operation_running{playbook="update.yml"}', 1, 1)
    check_firing(promtool, tmp_path, [(name, [*cause, running], True) for name, cause in CAUSES.items()])


# For each alert that planned work can cause: the disrupted host and service that explain its entry in CAUSES.
EXPLANATIONS = {
    **dict.fromkeys(("HostDown", "FirewallNotLoaded", "MetricsStale", "ScrapeFailing"), ("one", "host")),
    **dict.fromkeys(
        ("PostgreSQLMemberDown", "PatroniEtcdUnreachable", "PostgreSQLRestarted", "MetricsIncomplete"),
        ("one", "patroni.service"),
    ),
    **dict.fromkeys(("PostgreSQLReplicaBroken", "PostgreSQLReplicaLagging"), ("somewhere", "patroni.service")),
    **dict.fromkeys(("RouteDown", "RouteMisdirected", "PoolClientsWaiting", "ServiceDown"), ("one", "haproxy.service")),
    **dict.fromkeys(("EtcdMemberDown", "ServiceRestarted"), ("one", "etcd.service")),
    "ValkeyServerDown": ("one", "valkey-server@7001.service"),
}
# The same for alerts about the whole cluster, which a disruption on any host explains.
CLUSTER_EXPLANATIONS = {
    **dict.fromkeys(("PostgreSQLFailedOver", "BackupUnusable"), "primary"),
    **dict.fromkeys(("PostgreSQLArchivingFailing", "PostgreSQLArchivingSlow", "BackupRepositoryDown"), "repository"),
    **dict.fromkeys(
        ("ValkeySlotsInconsistent", "ValkeySentinelUnhealthy", "ValkeyReplicaMissing"), "valkey-server@7002.service"
    ),
    "PostgreSQLSlotUnused": "patroni.service",
    "EtcdElections": "etcd.service",
}
EXPLAINED = {**EXPLANATIONS, **{name: ("two", service) for name, service in CLUSTER_EXPLANATIONS.items()}}


def test_a_disruption_suppresses_only_its_own_host_and_service(promtool: str, tmp_path: Path) -> None:
    cases = [(name, disrupt(*cause), False) for name, cause in EXPLAINED.items()]
    cases += [(name, disrupt(host, "chrony.service"), True) for name, (host, _service) in EXPLAINED.items()]
    cases += [(name, disrupt("two", service), True) for name, (_host, service) in EXPLANATIONS.items()]
    cases += [
        ("ValkeyServerDown", disrupt("one", "valkey-server@7002.service"), True),
        ("RouteDown", disrupt("one", "passwords"), False),
        ("ValkeyPrimaryUnavailable", disrupt("one", "haproxy.service"), True),
    ]
    cases = [(name, [*CAUSES[name], *series], expected) for name, series, expected in cases]
    cases.append(
        ("ValkeyPrimaryUnavailable", [*name_finding_series("primary_route"), *disrupt("one", "haproxy.service")], False)
    )
    check_firing(promtool, tmp_path, cases)


@pytest.mark.parametrize("minutes", [2, 40], ids=["pending", "firing"])
def test_an_active_alert_is_never_suppressed(promtool: str, tmp_path: Path, minutes: int) -> None:
    # These rules compare with older samples, so they become pending some minutes into the bad phase.
    names = [
        name
        for name in EXPLAINED
        if minutes > 2 or name not in ("PatroniEtcdUnreachable", "MetricsStale", "EtcdElections")
    ]
    inputs = [build_series(name, one) for name in names for one in CAUSES[name]]
    begin = WELL + 1 + minutes
    for name in names:
        for series in disrupt(*EXPLAINED[name], begin):
            inputs.append({**build_series(name, series), "values": build_steps((None, begin), (series[2], BAD))})
    queries = [build_firing_test(name, begin + 32, True) for name in names]
    evaluate(promtool, tmp_path, {"interval": "1m", "input_series": inputs, "promql_expr_test": queries}, interval="2m")


@pytest.mark.e2e_full
def test_a_reboot_is_suppressed_even_if_scraped_first_and_only_while_it_lasts(promtool: str, tmp_path: Path) -> None:
    """The host goes down at 20m and stays down. Its record is scraped 45 s later, and disappears at 30m."""
    start = build_series("HostDown", disrupt("one", "host")[0])["series"]
    test = {
        "interval": "15s",
        "input_series": [
            {"series": 'up{cluster="HostDown",job="node",host="one"}', "values": build_steps((1, 80), (0, 80))},
            {"series": start, "values": build_steps((None, 83), (1195, 37), (STALE, 1))},
        ],
        "promql_expr_test": [build_firing_test("HostDown", minute, minute > 31) for minute in (*range(20, 31), 32)],
    }
    evaluate(promtool, tmp_path, test, interval="15s")


def build_steps(*values: tuple[Any, int]) -> str:
    """Return values, each for so many scrapes."""
    special = {None: "_x{}", STALE: STALE}
    return " ".join(
        special[value].format(count) if value in special else f"{value}x{count - 1}" for value, count in values
    )


@pytest.mark.parametrize("delay", [-2, 2], ids=["playbook scraped first", "switchover scraped first"])
def test_no_alert_fires_in_a_planned_switchover(promtool: str, tmp_path: Path, delay: int) -> None:
    # Scrapes each 15 s. The switch comes after 20 minutes; two hosts' metrics are up to two scrapes apart.
    before, after = 80, 80
    down = {"old": ((1, before), (0, after)), "new": ((0, before + 2), (1, after - 2))}
    values = {
        'up{job="patroni",host="old"}': build_steps((1, before + after)),
        'up{job="patroni",host="new"}': build_steps((1, before + after)),
        'patroni_primary{host="old"}': build_steps(*down["old"]),
        'patroni_primary{host="new"}': build_steps(*down["new"]),
        # The file of the old primary's host is read once more before it says so.
        'holdfast_postgresql_writable{host="old"}': build_steps((1, before + 2), (0, after - 2)),
        'holdfast_postgresql_writable{host="new"}': build_steps((0, before), (1, after)),
        'patroni_postgres_timeline{host="new"}': build_steps((1, before), (2, after)),
        'patroni_postmaster_start_time{host="old"}': build_steps((1, before), (0, 1), (1200, after - 1)),
        'patroni_postgres_running{host="old"}': build_steps((1, before), (0, 1), (1, after - 1)),
        'holdfast_postgresql_standbys_needed{host="new"}': build_steps((None, before), (1, after)),
        'holdfast_postgresql_standbys_streaming{host="new"}': build_steps((None, before), (0, 2), (1, after - 2)),
        'holdfast_route_up{host="new",port="read_write"}': build_steps((1, before), (0, 2), (1, after - 2)),
        'holdfast_pool_paused{host="new",database="shop"}': build_steps((0, before), (1, 1), (0, after - 1)),
        'holdfast_pool_wait_seconds{host="new",database="shop"}': build_steps((0, before), (6, 1), (0, after - 1)),
        'holdfast_address_held{host="old",address="192.0.2.9"}': build_steps((1, before + after)),
        'holdfast_finding_info{host="new",rule="same_timeline",severity="critical",where="old"}': build_steps(
            (None, before), (1, 4), (STALE, 1)
        ),
        'holdfast_finding_info{host="new",rule="routes_to_leader",severity="critical",where="new"}': build_steps(
            (None, before), (1, 2), (STALE, 1)
        ),
        **{
            f'holdfast_disruption_start_timestamp_seconds{{host="old",target="old",service="{service}"}}': (
                build_steps((None, before + delay), ((before - 3) * 15, 6), (STALE, 1))
            )
            for service in ("primary", "patroni.service")
        },
    }
    test = {
        "interval": "15s",
        "input_series": [
            {"series": series.replace("{", '{cluster="shop",', 1), "values": text} for series, text in values.items()
        ],
        "promql_expr_test": [
            {"expr": 'ALERTS{alertstate="firing",severity!="none"}', "eval_time": f"{seconds}s", "exp_samples": []}
            for seconds in range(19 * 60, 35 * 60, 15)
        ],
    }
    evaluate(promtool, tmp_path, test, interval="15s")
