# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Model a primary with its replicas and Sentinels, and decide which operations are safe. No I/O.

Protocol: https://valkey.io/topics/sentinel/, confirmed with Valkey 8.1.1.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from ..errors import OperationError
from .cluster_planner import NodeState
from .connection import Endpoint
from .slot_ranges import SLOT_COUNT, SlotRange
from .topology import ClusterNode, ClusterView, ServerInfo

RUNBOOK = "See docs/runbooks/valkey-sentinel.md."
# HAProxy checks each Sentinel once per second, so a restarted Sentinel is marked up again within this time.
READY_SECONDS = 3


@dataclass(frozen=True)
class SentinelState:
    """The state reported by one Sentinel.

    name, epoch and flags describe the monitored primary. candidates: the promotable replicas. peers: the number of other known
    Sentinels. uptime: in seconds.
    pending_demotions: replicas that were still primaries when Sentinel last polled their role, which it does every 10 seconds.
    """

    name: str
    primary: Endpoint
    epoch: int = 0
    flags: frozenset[str] = frozenset()
    candidates: frozenset[Endpoint] = frozenset()
    peers: int = 0
    reachable_peers: int = 0
    uptime: int = 0
    pending_demotions: frozenset[Endpoint] = frozenset()


@dataclass(frozen=True)
class SentinelGroup:
    """The state of the declared servers and their Sentinels. Every mapping is keyed by the server's endpoint."""

    nodes: Sequence[Endpoint]
    servers: Mapping[Endpoint, ServerInfo]
    sentinels: Mapping[Endpoint, SentinelState]
    errors: Mapping[Endpoint, str] = field(default_factory=dict)
    sentinel_errors: Mapping[Endpoint, str] = field(default_factory=dict)

    @property
    def majority_size(self) -> int:
        """The number of Sentinels that must agree."""
        return len(self.nodes) // 2 + 1

    @property
    def primary(self) -> Endpoint | None:
        """The primary according to a majority of the Sentinels, whether or not it is running."""
        votes = Counter(one.primary for one in self.sentinels.values())
        return next((node for node, number in votes.items() if number >= self.majority_size), None)

    @property
    def is_failing_over(self) -> bool:
        """Whether a failover has begun and not yet reached every Sentinel."""
        return any(
            "failover_in_progress" in one.flags or one.primary != self.primary for one in self.sentinels.values()
        )

    @property
    def outage_reason(self) -> str:
        """Why there is no usable primary, or an empty string."""
        if self.primary is None:
            errors = "".join(f"; {node.address}: {error}" for node, error in self.sentinel_errors.items())
            return f"fewer than {self.majority_size} of {len(self.nodes)} Sentinels agree on a primary{errors}"
        if self.primary not in self.servers:
            return (
                f"the primary {self.primary} is unavailable ({self.errors.get(self.primary, 'not in the inventory')})"
            )
        if self.servers[self.primary].role != "primary":
            return f"the Sentinels report {self.primary} as the primary, but it is a replica"
        return ""

    def require_primary(self) -> Endpoint:
        """Return the primary. Raises OperationError during an outage."""
        if self.outage_reason or self.primary is None:
            raise OperationError(f"Valkey has no usable primary: {self.outage_reason}", RUNBOOK)
        return self.primary

    def build_cluster_view(self, myself: Endpoint | None) -> ClusterView:
        """Represent the group as a single-shard cluster for backups, checks and status reports."""
        owner, nodes = None if self.outage_reason else self.primary, []
        for node in self.nodes:
            server = self.servers.get(node)
            upstream = server.upstream if server else str(self.primary) if node != self.primary else ""
            flags = {"slave" if upstream else "master": True, "myself": node == myself, "fail": not server}
            nodes.append(
                ClusterNode(
                    str(node),
                    *node,
                    bus_port=0,
                    flags=frozenset(flag for flag, applies in flags.items() if applies),
                    primary_id=upstream or None,
                    slots=(SlotRange(0, SLOT_COUNT - 1),) if node == owner else (),
                )
            )
        return ClusterView(tuple(nodes))

    @property
    def node_states(self) -> dict[Endpoint, NodeState]:
        """The state of each reachable server."""
        return {node: NodeState(self.build_cluster_view(node), server) for node, server in self.servers.items()}


def choose_startup_primary(
    group: SentinelGroup, node: Endpoint, *, complete: bool, empty: bool, forced: bool
) -> Endpoint:
    """Return the primary for a server that is starting, which may be that server. Raises OperationError while it has to wait.

    complete: no other server may have more data. empty: data files are missing, or the server has never run with them.
    forced: the operator accepts data loss.
    """
    if forced and group.primary:
        return group.primary
    if group.primary != node:
        # Sentinel would promote a replica that has not synchronized since its start, however old its data is.
        primary = group.require_primary()
        if any("o_down" in one.flags for one in group.sentinels.values()):
            raise OperationError(f"The Sentinels still consider the primary {primary} to be down", RUNBOOK)
        return primary
    if empty:
        raise OperationError("This primary has lost its data, and starting it would wipe its replicas", RUNBOOK)
    running = set(group.servers).union(*(one.candidates for one in group.sentinels.values()))
    if running - {node} and (group.is_failing_over or not complete):
        raise OperationError("A replica may have more data than this primary, but has not been promoted yet", RUNBOOK)
    return node


def check_sentinel_restart_safe(group: SentinelGroup, node: Endpoint, down: int = 0) -> None:
    """Raise OperationError if restarting a host's Sentinel would break the quorum or interrupt a failover.

    If so many hosts are declared down that none is spare, all remaining Sentinels must be ready.
    """
    # An unusable Sentinel, such as one with an expired certificate, is already not contributing to the quorum.
    if node not in group.sentinels:
        return
    others = [one for other, one in group.sentinels.items() if other != node and one.uptime >= READY_SECONDS]
    if len(others) < (required := min(group.majority_size, len(group.nodes) - down - 1)):
        raise OperationError(f"Only {len(others)} other Sentinels are ready, but {required} are required", RUNBOOK)
    if "failover_in_progress" in group.sentinels[node].flags:
        raise OperationError("This Sentinel is performing a failover", RUNBOOK)


def select_switchover_coordinator(group: SentinelGroup, max_lag: int) -> Endpoint:
    """Return the server whose Sentinel can perform a switchover. Raises OperationError if any candidate replica is not ready.

    max_lag is the maximum replication lag in bytes.
    """
    primary = group.require_primary()
    if group.is_failing_over:
        raise OperationError("A failover is in progress", "Wait for the failover to finish, then retry the switchover.")
    chosen = max(group.sentinels, key=lambda node: len(group.sentinels[node].candidates))
    if not group.sentinels[chosen].candidates:
        raise OperationError(f"{primary} has no replica that Sentinel can promote", RUNBOOK)
    for node in sorted({*group.servers, *group.sentinels[chosen].candidates} - {primary}):
        server = group.servers.get(node)
        if not (server and server.link_up and server.upstream == str(primary)):
            raise OperationError(
                f"{node} is not replicating from {primary}", "Wait until it has synchronized, or stop it."
            )
        # That Sentinel would immediately undo the promotion (findings/sentinel_demotes_without_grace_period.sh).
        if any(node in one.pending_demotions for one in group.sentinels.values()):
            raise OperationError(f"A Sentinel has not yet detected that {node} is a replica", "Retry in 10 seconds.")
        if (lag := group.servers[primary].offset - server.offset) > max_lag:
            raise OperationError(f"{node} is {lag} bytes behind {primary}", "Wait until it has caught up, or stop it.")
    return chosen


def choose_initial_primary(group: SentinelGroup, *, new: bool) -> tuple[Endpoint, int]:
    """Return the primary and epoch for a Sentinel without state. new: no host has data. Raises OperationError rather than guess."""
    primaries = [node for node, server in group.servers.items() if server.role == "primary"]
    if group.sentinels:
        newest = max(group.sentinels.values(), key=lambda one: one.epoch)
        # Fewer Sentinels may all have missed a failover, and this one would give them the majority.
        if new or len(group.sentinels) > len(group.nodes) - group.majority_size or primaries == [newest.primary]:
            return newest.primary, newest.epoch
    elif len(primaries) == 1:
        return primaries[0], 0
    if new and not group.servers:
        return group.nodes[0], 0
    raise OperationError(
        "Cannot determine the current primary because too few Sentinels are running",
        "Start valkey-sentinel@holdfast on the other hosts, and run site.yml without --limit.",
    )
