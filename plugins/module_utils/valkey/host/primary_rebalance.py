# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide whether to promote a local replica so that no host runs a majority of the primaries. No I/O.

Each host decides independently from the same inputs, so at most one acts. The promotions planned by `placement` are
performed one at a time, each by the host that runs the replica.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ...errors import OperationError
from ..placement import PlacementCandidate, plan_placement
from ..topology import ClusterView

BUS_OFFSET = 10_000


@dataclass(frozen=True)
class InstanceLocation:
    """The location of an instance. hint: its declared role, if any. present: False if it is being removed."""

    host: str
    zone: str = ""
    hint: str = ""
    present: bool = True


@dataclass(frozen=True)
class TopologyStability:
    """State kept between runs: the topology digest, and the time in seconds when that topology was first found healthy."""

    signature: str = ""
    since: float = 0.0


@dataclass(frozen=True)
class RebalanceDecision:
    """The result of one evaluation.

    promote: ID of the replica to promote, if any. primary: ID of its current primary.
    reason: an explanation of the decision. stability: the state to save for the next run.
    """

    reason: str
    stability: TopologyStability
    promote: str = ""
    primary: str = ""


# Keyed by address and bus port, because over a Unix socket CLUSTER NODES reports client port 0 for TLS-only servers.
InstanceLocations = Mapping[tuple[str, int], InstanceLocation]


def plan_primary_rebalance(
    view: ClusterView,
    locations: InstanceLocations,
    stability: TopologyStability,
    *,
    replicas: int,
    now: float,
    quiet: float,
) -> RebalanceDecision:
    """Select the replica to promote, if any.

    view: the local instances' view of the cluster. replicas: minimum number of replicas per primary.
    quiet: number of seconds that the cluster must have been healthy and stable.
    """
    problem = find_failover_blocker(view, locations)
    if problem:
        return RebalanceDecision(problem, TopologyStability())
    if stability.signature != view.topology_digest:
        stability = TopologyStability(view.topology_digest, now)
    try:
        promotions = plan_placement(_build_role_candidates(view, locations), replicas).promotions
    except OperationError as error:
        return RebalanceDecision(error.problem, stability)
    if not promotions:
        return RebalanceDecision("primaries are balanced", stability)
    if now - stability.since < quiet:
        return RebalanceDecision(f"waiting until the cluster has been healthy for {quiet:.0f} s", stability)
    primary, replica = min(promotions.items())
    return RebalanceDecision("primaries are unbalanced", stability, replica, primary)


def find_failover_blocker(view: ClusterView, locations: InstanceLocations) -> str:
    """Return why a planned failover is currently unsafe, or an empty string if it is safe."""
    present = {where for where, place in locations.items() if place.present}
    known = {(node.address, node.bus_port): node for node in view.members}
    if len(view.members) < len(view.nodes):
        return "nodes are joining"
    if any(node.is_failed or node.is_pfail for node in view.nodes):
        return "a node is down"
    if present.difference(known):
        return "a declared instance is not a cluster member"
    if set(known).difference(present):
        return "a member is not in the inventory or is being removed"
    if view.unassigned_slots:
        return "some slots have no owner"
    return "slots are being moved" if view.myself.marks else ""


def _build_role_candidates(view: ClusterView, locations: InstanceLocations) -> list[PlacementCandidate]:
    """Return the candidates in inventory order, so that all hosts and modules compute the same placement."""
    node_at = {(node.address, node.bus_port): node for node in view.members}
    candidates = []
    for where, place in locations.items():
        node = node_at[where]
        primary = view.nodes_by_id.get(node.primary_id or node.id)
        shard = primary.id if primary is not None and primary.slots else ""
        candidates.append(PlacementCandidate(node.id, place.host, place.zone, place.hint, shard))
    return candidates
