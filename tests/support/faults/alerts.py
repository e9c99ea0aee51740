# SPDX-License-Identifier: Apache-2.0
"""Inject faults into a monitored lab and check which alerts are delivered.

Each fault lasts until the webhook receives its alert. Results are written to results/alerts.json and docs/benchmarks/alerts.md,
unless the durations are scaled (timescale.py).
Late alerts and unexpected critical alerts count as failures. Run by tests/e2e/test_alerts.py.
"""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict

from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.alerts import SCOPES

from support import ROOT
from support.faults import expected_alerts
from support.faults.catalog import Fault
from support.faults.expected_alerts import EXPECTED_ALERTS, ObservedAlerts
from support.faults.operations import run_playbook
from support.faults.prometheus import FIRING, FOR_PEOPLE, Labels, Prometheus, run_webhook_receiver
from support.faults.targets import FaultTargets, LabError, wait_until_clear
from support.faults.timescale import SPEEDUP, ScaledMonitoring, scale_windows
from support.faults.trials import RECOVERY_LIMIT

RESULTS = ROOT / "tests/support/faults/results/alerts.json"
PAGE = ROOT / "docs/benchmarks/alerts.md"
# Alertmanager's group_interval and group_wait, plus a margin.
DELIVERY = 150
# Longer than the alert suppression window after a playbook run.
CALM = 480
# Alertmanager 0.28.1 sends nothing for an alert that resolves and fires again between two notifications of its group.
RECENTLY_FIRING = scale_windows(f"max_over_time({FIRING}[{DELIVERY}s])")


def read_results() -> dict[str, ObservedAlerts]:
    """Return the results of earlier runs, keyed by fault."""
    found = json.loads(RESULTS.read_text(encoding="utf-8")) if RESULTS.exists() else {}
    return {fault: ObservedAlerts(**seen) for fault, seen in found.items()}


def write_results(results: dict[str, ObservedAlerts]) -> None:
    """Save the results and regenerate the benchmark page."""
    data = {fault: asdict(results[fault]) for fault in EXPECTED_ALERTS if fault in results}
    RESULTS.write_text(json.dumps(data, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(expected_alerts.render_page(results), encoding="utf-8")


def time_until(condition: Callable[[], bool], since: float, limit: float) -> int | None:
    """Wait for a condition and return the seconds elapsed from `since`, or None on timeout."""
    while not condition():
        if time.monotonic() - since > limit:
            return None
        time.sleep(1)
    return round(time.monotonic() - since)


class MonitoredLab:
    """A monitored lab, with its Prometheus server and the alerts received by its webhook."""

    def __init__(self, lab: FaultTargets, prometheus: Prometheus, received: list[Labels]) -> None:
        self._lab, self._prometheus, self._received = lab, prometheus, received
        self._monitoring = ScaledMonitoring(lab)

    def iterate_ready_faults(self, faults: Sequence[Fault]) -> Iterator[Fault]:
        """Yield each fault as soon as its alert is neither active nor suppressed, and any earlier resolution has been delivered."""
        left = list(faults)
        while left:
            yield left.pop(left.index(self._wait_for_ready_fault(left)))

    def _wait_for_ready_fault(self, left: Sequence[Fault]) -> Fault:
        deadline = time.monotonic() + CALM
        while True:
            active = self._prometheus.series(f"ALERTS{{{FOR_PEOPLE}}}")
            calm = not any(one["severity"] == "critical" and one["alertstate"] == "firing" for one in active)
            recent = active + self._prometheus.series(RECENTLY_FIRING)
            ready = [fault for fault in left if calm and self._is_alert_clear(EXPECTED_ALERTS[fault.name], recent)]
            if ready and ready[0].crowding and self._lab.find_problem():
                ready = [fault for fault in ready if not fault.crowding]
            if ready:
                return ready[0]
            if time.monotonic() > deadline:
                raise LabError(f"no fault can begin after {CALM} s: {recent or self._lab.find_problem()}")
            time.sleep(3)

    def _is_alert_clear(self, sign: expected_alerts.ExpectedAlert, recent: list[Labels]) -> bool:
        if not sign.alert:
            return True
        scopes = SCOPES.get(sign.alert, ())
        return not sign.is_in(recent) and not any(
            self._prometheus.series(scale_windows(one.start_time_query)) for one in scopes
        )

    def run_fault(self, fault: Fault) -> ObservedAlerts:
        """Inject the fault, wait for its alert, revert the fault, and wait for recovery. Raises LabError."""
        sign, seen = EXPECTED_ALERTS[fault.name], ObservedAlerts(time.strftime("%Y-%m-%d"))
        self._monitoring.shorten(sign.alert)
        wound = fault.inject(self._lab)
        struck = wound.begun or time.monotonic()
        try:
            self._send_client_packet()
            wait_until_clear(wound.confirm, 20)
            if sign.alert:
                seen.bound = self._prometheus.rules()[sign.alert]["duration"] + expected_alerts.SEEN
                self._await_alert(sign, seen, struck)
            else:
                # No alert is expected, so there is nothing to poll for.
                time.sleep(expected_alerts.SEEN)
        finally:
            wound.revert()
        wait_until_clear(lambda: self._lab.find_problem(spread=False), RECOVERY_LIMIT, pause=3)
        seen.others = {one["alertname"]: one["severity"] for one in self._prometheus.list_fired_since(struck)}
        seen.others.pop(sign.alert, None)
        return seen

    def _send_client_packet(self) -> None:
        """Send a packet from the client network, because a partition is confirmed by counting dropped packets."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.sendto(b"", (self._lab.environment["PGHOST"], int(self._lab.environment["PGPORT"])))

    def _await_alert(self, sign: expected_alerts.ExpectedAlert, seen: ObservedAlerts, struck: float) -> None:
        seen.fired = time_until(lambda: sign.is_in(self._prometheus.firing()), struck, seen.bound)
        if seen.fired is not None:
            seen.received = time_until(lambda: sign.is_in(self._received), struck, seen.fired + DELIVERY)


def run(lab: FaultTargets, faults: Sequence[Fault]) -> int:
    """Inject the faults, record their alerts, and return the number of problems. Leaves the webhook configured. Raises LabError."""
    prometheus, problems = Prometheus(lab), 0
    with run_webhook_receiver(lab.clients) as (url, received):
        run_playbook("site", "--tags", "monitoring", "--extra-vars", json.dumps({"monitoring_webhooks": [url]}))
        # A short run can end before it is scraped, and its restarts would then suppress the alert of a fault that has already begun.
        scraped = "max_over_time(holdfast_operation_running[30s])"
        wait_until_clear(
            lambda: "" if prometheus.series(scraped) else "Prometheus has not recorded site.yml", 90, pause=1
        )
        watched = MonitoredLab(lab, prometheus, received)
        for fault in watched.iterate_ready_faults(faults):
            received.clear()
            seen = watched.run_fault(fault)
            if SPEEDUP == 1:
                write_results({**read_results(), fault.name: seen})
            found = expected_alerts.find_mismatches(fault.name, seen)
            print(time.strftime("%T"), expected_alerts.format_row(fault.name, seen), *found, flush=True)
            problems += len(found)
    return problems
