# SPDX-License-Identifier: Apache-2.0
"""Shorten the durations of the lab's Prometheus and Alertmanager, so that tests wait less for alerts.

The deployed files are rewritten in place. Any playbook that applies the monitoring role restores them.
Failovers and restarts take as long as ever, so only the alerts that a test waits for get a shorter `for` duration.
Otherwise, a normal failover would raise PostgreSQLNoPrimary. tests/module/monitoring tests the shipped durations in simulated time.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Collection
from typing import Any

import yaml

from support.faults.operations import find_backup_host
from support.faults.prometheus import Prometheus
from support.faults.targets import FaultTargets, Machine, wait_until_clear

SPEEDUP = int(os.environ.get("HOLDFAST_ALERT_SPEEDUP", "4"))
DIRECTORY = "/etc/prometheus/holdfast"
# The interval is also the timeout of a scrape, which must suffice on a busy machine.
SHORTEST_INTERVAL = 5
UNITS = {"s": 1, "m": 60, "h": 3600}
DURATION = r"\d+[smh]\b"
WINDOW = re.compile(rf"(\[|offset )({DURATION})")
INTERVAL = re.compile(
    rf"^( *(?:scrape_interval|evaluation_interval|group_wait|group_interval): )({DURATION})", re.MULTILINE
)


def scale_duration(duration: str, speedup: int, shortest: int = 0) -> str:
    """Divide a Prometheus duration that has one unit, such as `5m`."""
    return f"{max(shortest, int(duration[:-1]) * UNITS[duration[-1]] // speedup)}s"


def scale_windows(expression: str, speedup: int = SPEEDUP) -> str:
    """Shorten the ranges and offsets of a PromQL expression. They include the suppression that follows a disruption."""
    return WINDOW.sub(lambda match: match[1] + scale_duration(match[2], speedup), expression)


def scale_intervals(configuration: str, speedup: int = SPEEDUP) -> str:
    """Shorten the intervals in prometheus.yml or alertmanager.yml."""
    return INTERVAL.sub(lambda match: match[1] + scale_duration(match[2], speedup, SHORTEST_INTERVAL), configuration)


def scale_rules(rule_file: str, awaited: Collection[str], speedup: int = SPEEDUP) -> dict[str, Any]:
    """Parse a rule file, and shorten the windows of all alerts and the `for` duration of the awaited ones."""
    document: dict[str, Any] = yaml.safe_load(rule_file)
    for group in document["groups"]:
        for rule in group["rules"]:
            rule["expr"] = scale_windows(rule["expr"], speedup)
            rule["for"] = scale_duration(rule["for"], speedup if rule["alert"] in awaited else 1)
    return document


class ScaledMonitoring:
    """The lab's monitoring host, whose intervals are shortened on construction. Raises LabError."""

    def __init__(self, lab: FaultTargets) -> None:
        self._prometheus = Prometheus(lab)
        self._host = Machine("backup1", find_backup_host(lab), "")
        self._deployed_rules = self._read("alerts.yml")
        for name in ("prometheus.yml", "alertmanager.yml"):
            self._write(name, scale_intervals(self._read(name)))
        self._host.shell("systemctl reload prometheus-alertmanager")
        self.shorten()

    def shorten(self, *awaited: str) -> None:
        """Shorten the `for` duration of these alerts, restore that of all others, and wait until Prometheus can send alerts again."""
        document = scale_rules(self._deployed_rules, awaited)
        self._write("alerts.yml", yaml.safe_dump(document))
        # The rules may be unchanged, so only this time shows that the reload has happened. Its resolution is one second.
        previous_reload = self._read_reload_time()
        time.sleep(1)
        self._host.shell("systemctl reload prometheus")
        expected = {rule["alert"]: rule["for"] for group in document["groups"] for rule in group["rules"]}

        def find_problem() -> str:
            loaded = {name: f"{rule['duration']:.0f}s" for name, rule in self._prometheus.rules().items()}
            if self._read_reload_time() == previous_reload or loaded != expected:
                return "Prometheus has not loaded the scaled rules"
            # Prometheus 2.53.3 discards notifications for up to 5 s after a reload, and repeats them only after a minute.
            # A scaled alert can end before then.
            discovered = self._prometheus.call_api("alertmanagers")["activeAlertmanagers"]
            return "" if discovered else "Prometheus has not discovered Alertmanager"

        wait_until_clear(find_problem, 60, pause=0.5)

    def _read_reload_time(self) -> str:
        return str(self._prometheus.call_api("status/runtimeinfo")["lastConfigTime"])

    def _read(self, name: str) -> str:
        return self._host.shell(f"cat {DIRECTORY}/{name}")

    def _write(self, name: str, content: str) -> None:
        self._host.shell(f"cat > {DIRECTORY}/{name} <<'END'\n{content}\nEND")
