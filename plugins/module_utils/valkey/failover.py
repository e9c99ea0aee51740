# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate a manual failover, select the replica and assess potential data loss. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ..errors import OperationError
from . import slot_ranges
from .topology import ClusterNode, ClusterView, Endpoint, ServerInfo

PLANNED = "planned"
FORCE = "force"
TAKEOVER = "takeover"
MODES = (PLANNED, FORCE, TAKEOVER)


@dataclass(frozen=True)
class FailoverPlan:
    """The result of failover planning.

    promote: ID of the replica to promote, or empty if no failover is needed. primary: ID of its current primary.
    reason: why no failover is needed. lag: replication lag in bytes, or None if the primary is unreachable.
    risk: a description of the potential data loss, empty for a planned failover.
    """

    promote: str = ""
    primary: str = ""
    reason: str = ""
    lag: int | None = None
    risk: str = ""


def find_member(view: ClusterView, name: str) -> ClusterNode:
    """Look up a member by node ID or address:port. Raises OperationError."""
    for node in view.members:
        if name in (node.id, node.endpoint):
            return node
    known = ", ".join(sorted(node.endpoint for node in view.members))
    raise OperationError(f"{name} is not a member of the cluster", f"Choose from {known}, or specify a node ID.")


def plan_failover(
    view: ClusterView, servers: Mapping[str, ServerInfo], mode: str, *, target: str = "", away_from: str = ""
) -> FailoverPlan:
    """Plan a failover. Pass either target or away_from, as a node ID or address:port.

    view: one member's view of the cluster. servers: the state of each reachable node, by ID.
    mode: planned, force or takeover. target: the replica to promote. away_from: the primary to demote.
    Raises OperationError.
    """
    if away_from:
        primary = find_member(view, away_from)
        if primary.is_replica or not primary.slots:
            return FailoverPlan(reason=f"{primary.endpoint} owns no slots")
        replica = select_replica(view, servers, primary)
    else:
        replica = find_member(view, target)
        if replica.is_primary:
            return FailoverPlan(reason=f"{replica.endpoint} is already a primary")
        primary = _require_primary(view, replica)
    lag = _measure_lag(servers, replica, primary)
    if mode != TAKEOVER:
        _require_primary_majority(view)
    if mode == PLANNED:
        _check_planned_failover(servers, replica, primary)
        return FailoverPlan(replica.id, primary.id, lag=lag)
    if replica.id not in servers:
        raise OperationError(f"{replica.endpoint} is unreachable", "Specify a running replica.")
    _require_replica_has_data(view, servers, replica, primary)
    return FailoverPlan(replica.id, primary.id, lag=lag, risk=_describe_data_loss_risk(mode, replica, primary, lag))


def select_replica(view: ClusterView, servers: Mapping[str, ServerInfo], primary: ClusterNode) -> ClusterNode:
    """Return the reachable, connected replica with the highest replication offset. Raises OperationError."""
    eligible = [
        node
        for node in view.list_replicas(primary.id)
        if node.id in servers and servers[node.id].link_up and not (node.is_failed or node.is_pfail)
    ]
    if not eligible:
        raise OperationError(
            f"{primary.endpoint} has no in-sync replica", "Start a replica and wait until its replication link is up."
        )
    return max(eligible, key=lambda node: (servers[node.id].offset, node.id))


def _require_primary(view: ClusterView, replica: ClusterNode) -> ClusterNode:
    primary = view.nodes_by_id.get(replica.primary_id or "")
    if primary is None:
        raise OperationError(
            f"{replica.endpoint} is not a replica of a known primary", "Use valkey_cluster to assign it to a primary."
        )
    if not primary.slots:
        raise OperationError(
            f"{replica.endpoint} replicates from {primary.endpoint}, which owns no slots",
            "Specify a replica whose primary owns slots.",
        )
    return primary


def _measure_lag(servers: Mapping[str, ServerInfo], replica: ClusterNode, primary: ClusterNode) -> int | None:
    if replica.id not in servers or primary.id not in servers:
        return None
    return max(0, servers[primary.id].offset - servers[replica.id].offset)


def _require_primary_majority(view: ClusterView) -> None:
    """Require a majority of the slot-owning primaries, whose votes are needed to win an election."""
    alive = [node for node in view.primaries if not (node.is_failed or node.is_pfail)]
    if len(alive) * 2 <= len(view.primaries):
        raise OperationError(
            f"Only {len(alive)} of {len(view.primaries)} primaries are up, but an election requires a majority",
            "Recover the failed primaries, or use takeover mode to skip the election. "
            "Takeover mode can cause data loss, as described in the valkey_failover documentation.",
        )


def _require_replica_has_data(
    view: ClusterView, servers: Mapping[str, ServerInfo], replica: ClusterNode, primary: ClusterNode
) -> None:
    """Reject a replica that lacks data which a reachable node of its shard holds. Lag behind a live primary is a stated risk."""
    own = servers[replica.id]
    for node in (primary, *view.list_replicas(primary.id)):
        if (other := servers.get(node.id)) is None:
            continue
        if own.has_synchronized:
            behind = (
                primary.id not in servers and not other.link_up and other.has_synchronized and other.offset > own.offset
            )
        else:
            behind = other.keys > 0 and (other.has_synchronized or not own.keys)
        if behind:
            raise OperationError(
                f"{replica.endpoint} lacks data that {node.endpoint} holds, and promoting it would erase that data",
                f"Wait until it has synchronized, or use {node.endpoint} as the primary. To discard the data, stop that node first.",
            )


def _check_planned_failover(servers: Mapping[str, ServerInfo], replica: ClusterNode, primary: ClusterNode) -> None:
    if primary.is_failed or primary.is_pfail or primary.id not in servers:
        raise OperationError(
            f"Cannot perform a planned failover: the primary {primary.endpoint} is unreachable",
            "Wait for automatic failover, or use force mode to proceed without the primary. Force mode can cause"
            " data loss, as described in the valkey_failover documentation.",
        )
    if replica.id not in servers:
        raise OperationError(f"{replica.endpoint} is unreachable", "Specify a running replica.")
    if not servers[replica.id].link_up:
        state = "is still synchronizing" if servers[replica.id].syncing else "is down"
        raise OperationError(
            f"The replication link between {replica.endpoint} and its primary {primary.endpoint} {state}",
            "Wait until the link is up. Check the replica's log for network, authentication or certificate errors.",
        )


def _describe_data_loss_risk(mode: str, replica: ClusterNode, primary: ClusterNode, lag: int | None) -> str:
    behind = f"lag: {lag} bytes" if lag is not None else f"lag unknown because {primary.endpoint} is unreachable"
    text = (
        f"Writes to slots {slot_ranges.format_ranges(primary.slots)} will be lost if they were acknowledged by {primary.endpoint}"
        f" but not yet replicated to {replica.endpoint} ({behind})"
    )
    if mode == TAKEOVER:
        text += (
            f". A takeover skips the election. If {primary.endpoint} is still serving clients behind a network partition, any writes"
            " it accepts before detecting the takeover will also be lost"
        )
    return text


def list_outdated_views(
    views: Mapping[Endpoint, ClusterView], decision: FailoverPlan, slots: slot_ranges.Ranges
) -> list[str]:
    """Return a message for each member whose view does not reflect the failover yet.

    slots: the slots owned by the old primary.
    """
    outdated = []
    for name, view in sorted(views.items()):
        node = view.nodes_by_id.get(decision.promote)
        if node is None or not node.is_primary:
            outdated.append(f"{name} does not list it as a primary")
        elif node.slots != slots:
            outdated.append(f"{name} lists its slots as {slot_ranges.format_ranges(node.slots) or 'none'}")
        elif view.myself.id == decision.primary and view.myself.primary_id != decision.promote:
            outdated.append(f"{name} is not replicating from the new primary")
    return outdated
