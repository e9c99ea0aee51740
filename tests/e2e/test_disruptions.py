# SPDX-License-Identifier: Apache-2.0
"""One series of switchovers, maintenance and a failover, as PostgreSQL drivers, Marten, Akka.NET and Prometheus see it.

The series runs once, in a fixture, and each test asserts on the report of one observer. The alerts have their shipped durations.
Marten's projection daemons elect a leader with an advisory lock that they hold indefinitely, so maintenance cannot wait for them.
Two daemons for each store connect as docs/connecting.md recommends, while other clients write through the transaction pool.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.alerts import DISRUPTION
from support import artifacts, newer_packages, workload
from support.faults import injectors
from support.faults.alerts import CALM
from support.faults.prometheus import Labels, Prometheus
from support.faults.targets import FaultTargets
from support.faults.trials import FAILOVER_LIMIT
from support.lab import Lab, eventually
from support.observers import (
    ActorReport,
    DriverReport,
    MartenReport,
    Observer,
    attach_actors,
    attach_drivers,
    attach_ledger,
    attach_marten,
    observe,
)
from support.readiness import retry
from support.snapshots import MONITORED, LabManager

pytestmark = [pytest.mark.lab, pytest.mark.snapshot(MONITORED)]

# By step and observer.
Reports = dict[str, dict[str, Future[Any]]]

SWITCHOVERS = 4
LOCKS = ("session", "transaction")
# The route and lock type of each Marten store. Four daemons would keep up to 14 connections open, and the session pool has 10.
STORES = [("session_pool", "session"), *(("port_5000", lock) for lock in LOCKS)]
LONGEST_GAP_SECONDS = 30
# The call-timeout of the circuit breaker in the generated akka.conf.
CALL_TIMEOUT_SECONDS = 30
# How long a host, member, route or service must be down before its alert fires.
PENDING_SECONDS = 150


def switch_over(lab: Lab, directory: Path) -> dict[str, Future[Any]]:
    def disrupt() -> None:
        for _switchover in range(SWITCHOVERS):
            before = lab.leader()
            lab.play("switchover")
            assert lab.leader() != before
            # Marten elects no daemon during switchover_lock_delay, and must do so between two switchovers.
            time.sleep(15)

    observers: dict[str, Observer] = {"ledger": attach_ledger(lab)}
    if os.environ.get("HOLDFAST_DOTNET_CLIENT"):
        for route, lock in STORES:
            observers[f"{route} {lock}"] = attach_marten(lab, directory / f"{route}_{lock}", route, lock)
    # This balancer does not hold the virtual IP, so the drivers have its session pool to themselves.
    observers["drivers"] = attach_drivers(lab, lab.fault_targets().replica().address, "read", 120 * SWITCHOVERS)
    if os.environ.get("HOLDFAST_DOTNET_CLIENT"):
        observers["actors"] = attach_actors(lab, directory / "switchover_actors", 1, 35 * SWITCHOVERS)
    return observe(disrupt, observers)


def update_packages(lab: Lab, directory: Path) -> dict[str, Future[Any]]:
    containers = [host.backend.name for host in (*lab.hosts.values(), lab.backup)]
    major = lab.hosts["node1"].check_output("ls /usr/lib/postgresql")
    names = [f"postgresql-{major}", "haproxy", "pgbouncer", "valkey-server", "valkey-tools"]
    newer_packages.offer(containers, names, f"+holdfast{int(time.time())}")
    observers: dict[str, Observer] = {"ledger": attach_ledger(lab)}
    if os.environ.get("HOLDFAST_DOTNET_CLIENT"):
        observers |= {lock: attach_marten(lab, directory / f"update_{lock}", "port_5000", lock) for lock in LOCKS}
    return observe(lambda: lab.play("update"), observers)


def rotate_secrets(lab: Lab) -> dict[str, Future[Any]]:
    def disrupt() -> None:
        lab.play("rotate_certificates")
        workload.rotate_passwords(lab)
        lab.play("rotate_passwords", rotate_passwords_finish=True)

    return observe(disrupt, {"ledger": attach_ledger(lab)})


def kill_primary(lab: Lab, directory: Path) -> dict[str, Future[Any]]:
    targets = lab.fault_targets()
    targets.await_health(180, spread=False)
    # The drivers use a balancer that survives, because without keepalives they would wait for a lost one for hours.
    survivor = targets.replica()

    def disrupt() -> None:
        survivors = [lab.hosts[machine.name] for machine in targets.others(targets.primary())]
        fault = injectors.stop_host("kill", FaultTargets.primary)(targets)
        writable = "psql -XAtU postgres -c 'SELECT pg_is_in_recovery()' | grep -x f"
        assert eventually(lambda: any(host.run(writable).succeeded for host in survivors), bool, FAILOVER_LIMIT)
        fault.revert()
        targets.await_health(300, spread=False)

    observers: dict[str, Observer] = {
        "prometheus": attach_prometheus(lab, wait_for_failover_alert),
        # If the crash interrupts a server login, PgBouncer 1.24.1 rejects clients until there is a new primary instead of queuing them.
        # The drivers retry at once, and use up about 1,000 of their 3,600 statements that way.
        "drivers": attach_drivers(lab, survivor.address, "write", 900),
    }
    if os.environ.get("HOLDFAST_DOTNET_CLIENT"):
        observers["actors"] = attach_actors(lab, directory / "failover_actors", 2, 90)
    return observe(disrupt, observers)


@contextlib.contextmanager
def attach_prometheus(lab: Lab, settle: Callable[[Prometheus], None]) -> Iterator[Callable[[], list[Labels]]]:
    """Wait until no alert fires. The report lists the alerts that have fired since then, once `settle` has returned."""
    prometheus = Prometheus(lab.fault_targets())

    def assert_quiet() -> None:
        try:
            assert prometheus.series("up == 1")
            assert prometheus.series("up == 0") + prometheus.firing() == []
        except OSError as error:
            raise AssertionError(f"Prometheus is not ready: {error}") from error

    retry(assert_quiet, CALM)
    started = time.monotonic()

    def finish() -> list[Labels]:
        settle(prometheus)
        return prometheus.list_fired_since(started)

    yield finish


def wait_for_suppressed_alerts(prometheus: Prometheus) -> None:
    """Wait until an alert that a playbook has only delayed would have fired.

    Alerts about restarts and failovers look back in time. They stay suppressed for five minutes, and then need up to one to fire.
    """
    recent = (
        f'count_over_time({DISRUPTION}[{PENDING_SECONDS}s]) or count_over_time({DISRUPTION}{{service="primary"}}[6m])'
    )
    assert eventually(lambda: prometheus.series(recent), lambda series: not series, CALM) == []


def wait_for_failover_alert(prometheus: Prometheus) -> None:
    fired = "count_over_time(ALERTS{alertname='PostgreSQLFailedOver',alertstate='firing'}[5m])"
    eventually(lambda: prometheus.series(fired), bool, PENDING_SECONDS)


@pytest.fixture(scope="module")
def reports(lab_manager: LabManager, request: pytest.FixtureRequest) -> Reports:
    """The reports of the series. Its logs are always saved, because the tests that may fail come later."""
    directory = artifacts.empty_directory(f"{request.node.nodeid} clients")
    steps: Reports = {}
    lab_manager.invalidate()
    with mock.patch.dict(os.environ), contextlib.ExitStack() as stack:
        stack.callback(lab_manager.invalidate)
        stack.callback(artifacts.save, request.node.nodeid, lab_manager.name)
        lab = lab_manager.provide(MONITORED)
        # The backup metrics are as old as the snapshot, and their timer may not elapse for 15 minutes.
        lab.backup.check_output("systemctl start holdfast-backup-metrics.service")
        # Compared with the samples in a recent snapshot, the boot of the hosts is an unplanned restart and failover.
        lab.backup.check_output(
            "systemctl stop prometheus && find /var/lib/prometheus/metrics2 -mindepth 1 -delete && systemctl start prometheus"
        )

        def maintain() -> None:
            steps["switchovers"] = switch_over(lab, directory)
            steps["update"] = update_packages(lab, directory)
            # The alerts about the update's switchover are suppressed for about as long as the rotations take.
            steps["rotations"] = rotate_secrets(lab)

        steps["maintenance"] = observe(maintain, {"prometheus": attach_prometheus(lab, wait_for_suppressed_alerts)})
        steps["failover"] = kill_primary(lab, directory)
    return steps


@pytest.mark.parametrize("step", ["switchovers", "update", "rotations"])
def test_pooled_clients_see_no_error_during_maintenance(reports: Reports, step: str) -> None:
    assert reports[step]["ledger"].result() == ([], [])


def test_planned_maintenance_raises_no_alert(reports: Reports) -> None:
    assert reports["maintenance"]["prometheus"].result() == []


def test_failover_after_maintenance_raises_an_alert(reports: Reports) -> None:
    assert "PostgreSQLFailedOver" in {alert["alertname"] for alert in reports["failover"]["prometheus"].result()}


def test_drivers_survive_switchovers(reports: Reports) -> None:
    report: DriverReport = reports["switchovers"]["drivers"].result()
    print(*report.results.items(), sep="\n")
    # A switchover disconnects the clients of session pools, and a driver may need another attempt to notice.
    allowed = {name: 2 * SWITCHOVERS if name in report.session_drivers else 0 for name in report.results}
    assert {
        name: result for name, result in report.results.items() if result.wrong or result.errors > allowed[name]
    } == {}


def test_drivers_lose_no_write_when_the_primary_fails(reports: Reports) -> None:
    report: DriverReport = reports["failover"]["drivers"].result()
    print(*report.results.items(), sep="\n")
    assert {
        name: result for name, result in report.results.items() if result.wrong or result.right < result.errors
    } == {}
    # An insert that returned an error may also have committed.
    assert report.rows >= sum(result.right for result in report.results.values())


def assert_projections_resumed(report: MartenReport) -> None:
    """Assert that no writer saw an error, that at most one daemon was active, and that no event is lost."""
    print(report)
    assert [result["errors"] for result in report.rounds if result["errors"]] == []
    assert report.leadership.both == 0
    assert report.leadership.none < LONGEST_GAP_SECONDS
    assert report.verification["acknowledged"] > 0
    assert (report.verification["missing"], report.verification["projectedWrongly"]) == (0, 0)


@pytest.mark.dotnet
@pytest.mark.parametrize(("route", "lock"), STORES)
def test_projections_resume_after_switchovers(reports: Reports, route: str, lock: str) -> None:
    assert_projections_resumed(reports["switchovers"][f"{route} {lock}"].result())


@pytest.mark.dotnet
@pytest.mark.parametrize("lock", LOCKS)
def test_projections_resume_after_a_rolling_update(reports: Reports, lock: str) -> None:
    assert_projections_resumed(reports["update"][lock].result())


@pytest.mark.dotnet
def test_switchovers_fail_no_write_of_an_actor(reports: Reports) -> None:
    report: ActorReport = reports["switchovers"]["actors"].result()
    print(report)
    assert report.summary["acknowledged"] > 0
    assert report.summary["lost"] == 0
    # The client replaces an actor that has not answered for 3 s, which is less than a switchover may take.
    # Two such actors can then write the same sequence number, and enough of these unique violations open the circuit breaker.
    expected = ["23505", "OpenCircuitException"]
    # The client also keeps Akka.NET's call-timeout of 10 s, and cannot read akka.conf. It does not wait long enough to measure
    # the delay, so Marten's writers on the same pool show whether a write would have timed out with the generated setting.
    writers: MartenReport = reports["switchovers"]["port_5000 session"].result()
    if max(result["longestSeconds"] for result in writers.rounds) < CALL_TIMEOUT_SECONDS:
        expected.append("Cause: System.TimeoutException")
    assert [cause for cause in report.causes if not any(text in cause for text in expected)] == []


@pytest.mark.dotnet
def test_actors_lose_no_event_when_the_primary_fails(reports: Reports) -> None:
    report: ActorReport = reports["failover"]["actors"].result()
    print(report.summary)
    assert report.summary["acknowledged"] > 0
    assert report.summary["lost"] == 0
