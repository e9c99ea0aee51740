# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Asks Prometheus for the few series of the last day that a report shows.

Source: Prometheus' documentation, "HTTP API", "Range queries".
"""

from __future__ import annotations

import http.client
import json
import math
import ssl
import time
import urllib.parse
from collections.abc import Mapping
from contextlib import closing
from typing import Any

from ..figures import DAY, MINUTE
from ..refusal import Refusal

ARGUMENTS = {
    "host": {"type": "str", "required": True},
    "port": {"type": "int", "required": True},
    "ca_cert": {"type": "path", "required": True},
    "client_cert": {"type": "path", "required": True},
}
STEP = 5 * MINUTE
TIMEOUT = 20
# Title, unit, query. Each takes the worst of a step, so that no peak falls between two points.
SERIES = (
    ("Critical findings", "", 'sum(max_over_time(holdfast_finding{severity="critical"}[5m]))'),
    ("Lag of the slowest replica", "bytes", "max(max_over_time(holdfast_postgresql_lag_bytes[5m]))"),
    ("Answer of the slowest route", "seconds", "max(max_over_time(holdfast_route_seconds[5m]))"),
    ("Longest wait in a pool", "seconds", "max(max_over_time(holdfast_pool_wait_seconds[5m]))"),
    ("Memory of the fullest Valkey server", "bytes", "max(max_over_time(holdfast_valkey_memory_used_bytes[5m]))"),
)


def read(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return `step` in seconds, and `series`: of each that has data its `title`, `unit` and `points`, (seconds since 1970, value).

    Parameters: options, as ARGUMENTS. Raises Refusal and OSError.
    """
    context = ssl.create_default_context(cafile=options["ca_cert"])
    context.load_cert_chain(options["client_cert"])
    now = int(time.time())
    with closing(
        http.client.HTTPSConnection(options["host"], options["port"], timeout=TIMEOUT, context=context)
    ) as link:
        found = [{"title": title, "unit": unit, "points": _points(link, query, now)} for title, unit, query in SERIES]
    return {"step": STEP, "series": [series for series in found if series["points"]]}


def _points(link: http.client.HTTPConnection, query: str, now: int) -> list[tuple[float, float]]:
    asked = urllib.parse.urlencode({"query": query, "start": now - DAY, "end": now, "step": STEP})
    link.request("GET", f"/api/v1/query_range?{asked}")
    answer = link.getresponse()
    if answer.status != 200:
        raise Refusal(f"Prometheus answers {answer.status} {answer.reason}")
    values = (pair for series in json.load(answer)["data"]["result"] for pair in series["values"])
    return [(moment, float(value)) for moment, value in values if math.isfinite(float(value))]
