# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""List the members of a Valkey cluster and their state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from . import connection, slot_ranges
from .cluster_planner import NodeState
from .cluster_state import query_reachable_states
from .connection import ClientPool, Endpoint
from .node_options import parse_endpoints
from .sentinel import query_sentinel_group
from .topology import ClusterNode, ClusterView, parse_info


def sort_members(view: ClusterView) -> list[ClusterNode]:
    """Return the primaries ordered by first slot, each followed by its replicas, and then any other members."""
    ordered = []
    for primary in sorted((n for n in view.members if n.is_primary), key=lambda n: (not n.slots, n.slots, n.id)):
        ordered += [primary, *view.list_replicas(primary.id)]
    return ordered + [node for node in view.members if node not in ordered]


def build_member_status(
    node: ClusterNode, state: NodeState | None, error: str, states: Mapping[str, NodeState]
) -> dict[str, Any]:
    """Build the result entry for a member. If it is unreachable, state is None and error gives the reason."""
    row = {
        "id": node.id,
        "address": node.address,
        "port": node.port,
        "hostname": node.hostname,
        "role": "replica" if node.is_replica else "primary",
        "primary": node.primary_id or "",
        "slots": slot_ranges.format_ranges(node.slots),
        "slot_count": slot_ranges.count_slots(node.slots),
        "epoch": node.epoch,
        "flags": sorted(node.flags - {"myself", "master", "slave"}),
        "error": error,
    }
    if state is None:
        empty = dict.fromkeys(("link_up", "offset", "lag_bytes", "keys", "used_memory", "max_memory"))
        return {**row, "open_slots": "", "version": "", **empty}
    server = state.server
    primary = states.get(node.primary_id or "")
    return {
        **row,
        "open_slots": slot_ranges.format_slots(mark.slot for mark in state.view.myself.marks),
        "version": server.version_text,
        "link_up": server.link_up,
        "offset": server.offset,
        "lag_bytes": max(0, primary.server.offset - server.offset) if primary else None,
        "keys": server.keys,
        "used_memory": server.used_memory,
        "max_memory": server.max_memory,
    }


def inspect_cluster(params: Mapping[str, Any]) -> dict[str, Any]:
    """Query the servers and build the valkey_cluster_info result. Raises ValkeyError, OperationError."""
    seed = Endpoint(params["host"], params["port"])
    with ClientPool(connection.parse_connection_options(params)) as clients:
        info = parse_info(clients.get_client(seed).run_command("CLUSTER", "INFO"))
        view = clients.get_client(seed).query_cluster_view()
        where = {n.id: seed if n.is_myself else Endpoint(n.address, n.port) for n in view.members if n.has_address}
        states, errors = query_reachable_states(clients, where.values())
    by_id = {state.id: state for state in states.values()}
    signatures = {state.view.topology_digest for state in states.values()}
    rows = [
        build_member_status(
            n, by_id.get(n.id), errors.get(where.get(n.id, seed), "" if n.id in by_id else "no address"), by_id
        )
        for n in sort_members(view)
    ]
    return {
        "state": info["cluster_state"],
        "epoch": int(info["cluster_current_epoch"]),
        "slots_assigned": int(info["cluster_slots_assigned"]),
        "slots_ok": int(info["cluster_slots_ok"]),
        "agree": len(signatures) == 1,
        **_summarize_members(rows),
    }


def inspect_sentinel_group(params: Mapping[str, Any]) -> dict[str, Any]:
    """Build the equivalent of inspect_cluster for replication mode, including the number of reachable Sentinels."""
    with ClientPool(connection.parse_connection_options(params)) as clients:
        group = query_sentinel_group(clients, parse_endpoints(params["nodes"]))
    states = {state.id: state for state in group.node_states.values()}
    errors = {str(node): error for node, error in group.errors.items()}
    rows = [
        build_member_status(node, states.get(node.id), errors.get(node.id, ""), states)
        for node in sort_members(group.build_cluster_view(None))
    ]
    agree = len({one.primary for one in group.sentinels.values()}) <= 1
    return {
        "state": "fail" if group.outage_reason else "ok",
        "sentinels": len(group.sentinels),
        "agree": agree,
        **_summarize_members(rows),
    }


def _summarize_members(rows: list[dict[str, Any]]) -> dict[str, Any]:
    return {
        "primaries": sum(row["role"] == "primary" and row["slot_count"] > 0 for row in rows),
        "replicas": sum(row["role"] == "replica" for row in rows),
        "keys": sum(row["keys"] or 0 for row in rows if row["role"] == "primary"),
        "nodes": rows,
    }
