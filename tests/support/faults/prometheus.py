# SPDX-License-Identifier: Apache-2.0
"""A Prometheus client and an Alertmanager webhook receiver for labs with HOLDFAST_MONITORING=1."""

from __future__ import annotations

import json
import math
import ssl
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from support.faults.targets import FaultTargets, LabError
from support.lab import Lab

Labels = dict[str, str]
# Ignore disk, memory and clock alerts that reflect the underlying machine, which all lab hosts share.
MACHINE = "HostClockNotSynchronized|HostMemoryLow|DiskFillingUp|EtcdDiskSlow"
FOR_PEOPLE = f'severity!="none",alertname!~"{MACHINE}",device=~"|tmpfs"'
FIRING = f'ALERTS{{alertstate="firing",{FOR_PEOPLE}}}'


class Prometheus:
    """The lab's Prometheus. Raises LabError if the lab has none."""

    def __init__(self, lab: FaultTargets | Lab) -> None:
        if "PROMETHEUS_URL" not in lab.environment:
            raise LabError("this lab has no monitoring host: HOLDFAST_MONITORING=1 make lab")
        self._environment = lab.environment

    def call_api(self, path: str) -> Any:
        """Call the HTTP API and return the response's `data` field."""
        # Create a new context each time, because the certificates may have been rotated.
        context = ssl.create_default_context(cafile=self._environment["PGSSLROOTCERT"])
        context.load_cert_chain(self._environment["PROMETHEUS_CERT"])
        url = f"{self._environment['PROMETHEUS_URL']}/api/v1/{path}"
        with urllib.request.urlopen(url, timeout=60, context=context) as response:
            return json.load(response)["data"]

    def series(self, question: str) -> list[Labels]:
        """Return the label sets of the series that match a query."""
        return [found["metric"] for found in self.call_api(f"query?query={urllib.parse.quote(question)}")["result"]]

    def firing(self) -> list[Labels]:
        """Return the currently firing alerts."""
        return self.series(FIRING)

    def list_fired_since(self, since: float) -> list[Labels]:
        """Return the alerts that have fired since a monotonic time, excluding those already firing at that time."""
        span = f"{math.ceil(time.monotonic() - since)}s"
        return self.series(f"max_over_time({FIRING}[{span}]) unless {FIRING} offset {span}")

    def rules(self) -> dict[str, dict[str, Any]]:
        """Return the alerting rules by name. Each has a `query` and a `duration` in seconds."""
        return {rule["name"]: rule for group in self.call_api("rules?type=alert")["groups"] for rule in group["rules"]}


@contextmanager
def run_webhook_receiver(address: str) -> Iterator[tuple[str, list[Labels]]]:
    """Run a webhook receiver on a local address. Yield its URL and a list that collects firing alerts."""
    received: list[Labels] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            reported = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            received.extend(alert["labels"] for alert in reported["alerts"] if alert["status"] == "firing")
            self.send_response_only(204)
            self.end_headers()

    with HTTPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{address}:{server.server_port}/", received
        finally:
            server.shutdown()
