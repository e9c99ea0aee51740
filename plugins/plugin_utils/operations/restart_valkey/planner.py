# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order in which Valkey instances are restarted. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...urls import format_uri_host
from ..framework import Values


@dataclass(frozen=True)
class InstanceRestart:
    """The restart of one instance. needs_failover is true for a primary that has a replica."""

    host: str
    port: int
    reasons: Sequence[str]
    needs_failover: bool

    def __str__(self) -> str:
        note = " (fails over to a replica during the restart)" if self.needs_failover else ""
        return f"{self.host}:{self.port}: {', '.join(self.reasons)}{note}"


def assign_replication_roles(nodes: Sequence[Values], primary: str) -> list[Values]:
    """Convert the declared replication-mode nodes to the format expected by plan_restarts. primary is address:port."""
    names = {f"{format_uri_host(node['address'])}:{node['port']}": f"{node['host']}:{node['port']}" for node in nodes}
    return [
        {"name": name, "role": "primary" if endpoint == primary else "replica", "primary": names.get(primary, "")}
        for endpoint, name in names.items()
    ]


def plan_restarts(nodes: Sequence[Values], reasons: Mapping[str, Sequence[str]]) -> list[InstanceRestart]:
    """Return the restarts in order: one shard at a time, replicas before their primary.

    nodes: the `nodes` result of valkey_cluster. reasons: why each instance needs a restart, by host:port.
    """
    primaries = {node["name"]: node["primary"] for node in nodes if node["role"] == "replica"}
    pending = [node["name"] for node in nodes if reasons.get(node["name"])]
    restarts = []
    for name in sorted(pending, key=lambda name: (primaries.get(name, name), name not in primaries, name)):
        host, _colon, port = name.rpartition(":")
        restarts.append(InstanceRestart(host, int(port), reasons[name], name in primaries.values()))
    return restarts
