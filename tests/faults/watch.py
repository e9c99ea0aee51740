# SPDX-License-Identifier: Apache-2.0
"""What watches a lab with HOLDFAST_MONITORING=1: its Prometheus, and a webhook that stands for the people whom Alertmanager tells."""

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

from faults.lab import Lab, LabError

Labels = dict[str, str]
# All hosts of a lab share one machine, whose disk, memory and clock are not the lab's.
MACHINE = "HostClockOff|HostMemoryShort|DiskFills|EtcdDiskSlow"
FOR_PEOPLE = f'severity!="none",alertname!~"{MACHINE}",device=~"|tmpfs"'
FIRING = f'ALERTS{{alertstate="firing",{FOR_PEOPLE}}}'


class Prometheus:
    """The lab's Prometheus. Raises LabError if the lab has none."""

    def __init__(self, lab: Lab) -> None:
        if "PROMETHEUS_URL" not in lab.environment:
            raise LabError("this lab has no monitoring host: HOLDFAST_MONITORING=1 make lab")
        self._environment = lab.environment

    def ask(self, path: str) -> Any:
        """Return the data of an answer of the API."""
        # Create a new context each time, because the certificates may have been rotated.
        context = ssl.create_default_context(cafile=self._environment["PGSSLROOTCERT"])
        context.load_cert_chain(self._environment["PROMETHEUS_CERT"])
        url = f"{self._environment['PROMETHEUS_URL']}/api/v1/{path}"
        with urllib.request.urlopen(url, timeout=60, context=context) as response:
            return json.load(response)["data"]

    def series(self, question: str) -> list[Labels]:
        """Return the labels of what a query finds."""
        return [found["metric"] for found in self.ask(f"query?query={urllib.parse.quote(question)}")["result"]]

    def firing(self) -> list[Labels]:
        """Return the alerts that fire now."""
        return self.series(FIRING)

    def begun(self, since: float) -> list[Labels]:
        """Return the alerts that have fired since a moment of time.monotonic(), and did not fire then."""
        span = f"{math.ceil(time.monotonic() - since)}s"
        return self.series(f"max_over_time({FIRING}[{span}]) unless {FIRING} offset {span}")

    def rules(self) -> dict[str, dict[str, Any]]:
        """Return the rules of alerts by name; each has `query`, and `duration` in seconds."""
        return {rule["name"]: rule for group in self.ask("rules?type=alert")["groups"] for rule in group["rules"]}


@contextmanager
def webhook(address: str) -> Iterator[tuple[str, list[Labels]]]:
    """Listen on an address of this machine; give the URL, and a list to which each firing alert is added as it arrives."""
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
