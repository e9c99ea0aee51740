# SPDX-License-Identifier: Apache-2.0
"""Parse host status snapshots and find the first health problem. No I/O."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, slots=True)
class ValkeyInstance:
    """A Valkey instance. `role` comes from INFO and is empty if the instance does not respond."""

    port: int
    role: str = ""
    linked: bool = False
    cluster_ok: bool = False
    sees_failed: bool = False


@dataclass(frozen=True, slots=True)
class HostStatus:
    """A host's status snapshot. `etcd` is None if not checked, and `postgresql` is empty if the server does not respond."""

    etcd: bool | None = None
    postgresql: Mapping[str, Any] = field(default_factory=dict)
    lease: Mapping[str, Any] = field(default_factory=dict)
    services: frozenset[str] = frozenset()
    addresses: frozenset[str] = frozenset()
    instances: tuple[ValkeyInstance, ...] = ()


def parse(text: str) -> HostStatus:
    """Parse the `KEY VALUE` lines printed by targets.WORK_QUERY."""
    facts: dict[str, str] = {}
    instances = []
    for line in text.splitlines():
        word, _space, rest = line.partition(" ")
        if word == "valkey":
            port, _space, answers = rest.partition(" ")
            instances.append(_parse_instance(int(port), answers))
        else:
            facts[word] = rest
    return HostStatus(
        etcd=None if facts.get("etcd", "unasked") == "unasked" else facts["etcd"] == "ok",
        postgresql=json.loads(facts.get("postgresql") or "{}"),
        lease=json.loads(facts.get("lease") or "{}"),
        services=frozenset(facts.get("services", "").split()),
        addresses=frozenset(facts.get("addresses", "").split()),
        instances=tuple(instances),
    )


def _parse_instance(port: int, answers: str) -> ValkeyInstance:
    words = answers.split()
    return ValkeyInstance(
        port,
        role=next((word.removeprefix("role:") for word in words if word.startswith("role:")), ""),
        linked="master_link_status:up" in words,
        cluster_ok="cluster_state:ok" in words,
        # Flags of CLUSTER NODES: `fail`, `fail?`, `slave,fail`, `noaddr`.
        sees_failed=any("fail" in word.replace("?", "").split(",") for word in words),
    )


def find_problem(inspections: Mapping[str, HostStatus | None], vip: str, spread: bool = True) -> str:
    """Return the first health problem, or an empty string if all services are up and fully redundant.

    None marks an unreachable host. With `spread`, a host that runs a majority of the Valkey primaries also counts as a problem.
    """
    absent = [name for name, inspect in inspections.items() if inspect is None]
    if absent:
        return f"{', '.join(absent)} cannot be asked"
    present = {name: inspect for name, inspect in inspections.items() if inspect is not None}
    found = (
        _check_etcd(present)
        or _check_postgresql(present)
        or _check_balancers(present, vip)
        or _check_valkey(present)
        or _check_lease(present)
    )
    return found or (find_majority_host(present) if spread else "")


def _check_etcd(inspections: Mapping[str, HostStatus]) -> str:
    sick = [name for name, inspect in inspections.items() if inspect.etcd is False]
    return f"etcd is not healthy on {', '.join(sick)}" if sick else ""


def _check_postgresql(inspections: Mapping[str, HostStatus]) -> str:
    silent = [name for name, inspect in inspections.items() if not inspect.postgresql]
    if silent:
        return f"PostgreSQL does not answer on {', '.join(silent)}"
    primaries = [inspect.postgresql for inspect in inspections.values() if inspect.postgresql["primary"]]
    if len(primaries) != 1:
        return f"{len(primaries)} primaries"
    have, want = primaries[0]["standbys"], len(inspections) - 1
    return "" if have == want else f"{have} of {want} replicas count for commits"


def _check_lease(inspections: Mapping[str, HostStatus]) -> str:
    blocker = next(inspect.lease.get("blocker") for inspect in inspections.values() if inspect.postgresql["primary"])
    return f"the primary holds no lease: {blocker}" if blocker else ""


def _check_balancers(inspections: Mapping[str, HostStatus], vip: str) -> str:
    down = [name for name, inspect in inspections.items() if inspect.services != {"active"}]
    if down:
        return f"a balancer's services are down on {', '.join(down)}"
    holders = [name for name, inspect in inspections.items() if vip in inspect.addresses]
    return "" if len(holders) == 1 else f"{len(holders)} hosts hold the virtual IP"


def _check_valkey(inspections: Mapping[str, HostStatus]) -> str:
    for name, inspect in inspections.items():
        for instance in inspect.instances:
            who = f"Valkey {name}:{instance.port}"
            if not instance.role:
                return f"{who} does not answer"
            if not instance.cluster_ok:
                return f"{who}: the cluster is not ok"
            if instance.role == "slave" and not instance.linked:
                return f"{who}: the link to its primary is down"
            if instance.sees_failed:
                return f"{who} sees a failed node"
    return ""


def find_majority_host(inspections: Mapping[str, HostStatus]) -> str:
    """Report any host that runs a majority of the Valkey primaries, because losing it would take the cluster down."""
    counts = {name: sum(i.role == "master" for i in inspect.instances) for name, inspect in inspections.items()}
    most = [name for name, count in counts.items() if 2 * count > sum(counts.values())]
    return f"{most[0]} has most of Valkey's primaries" if most else ""
