# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather the state of each server in a cluster."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from . import databases, slot_ranges, slot_repair
from .cluster_planner import NodeState, NodeStates
from .connection import ClientPool, Endpoint, ValkeyError
from .gossip_settings import PING_INTERVAL, decode_original_sync_delay
from .migration import PrimaryNode
from .topology import (
    DATABASES_SETTING,
    parse_cluster_nodes,
    parse_server_info,
)


def query_node_states(clients: ClientPool, endpoints: Iterable[Endpoint]) -> dict[Endpoint, NodeState]:
    """Read the state of every server, including its key counts for slots with unclear ownership. Raises ValkeyError."""
    commands = [("CLUSTER", "NODES"), ("INFO",), ("CONFIG", "GET", PING_INTERVAL), ("CONFIG", "GET", DATABASES_SETTING)]
    states = {
        endpoint: NodeState(
            parse_cluster_nodes(view),
            parse_server_info(info),
            decode_original_sync_delay(interval),
            databases=databases.parse_database_count(number),
        )
        for endpoint, (view, info, interval, number) in clients.run_commands(dict.fromkeys(endpoints, commands)).items()
    }
    nodes = [state.view.myself for state in states.values()]
    owned = {slot for node in nodes for slot in slot_ranges.iter_slots(node.slots)}
    ambiguous = sorted(slot_repair.find_ambiguous_slots(nodes, owned))
    if not ambiguous:
        return states
    used = {endpoint: state.server.used_databases for endpoint, state in states.items()}
    requests = {endpoint: databases.build_key_count_commands(ambiguous, used[endpoint]) for endpoint in states}
    for endpoint, replies in clients.run_pipelines(requests).items():
        counts = databases.parse_key_counts(ambiguous, used[endpoint], replies)
        totals = {slot: sum(numbers.values()) for slot, numbers in counts.items()}
        states[endpoint] = replace(states[endpoint], slot_key_counts=totals)
    return states


def query_reachable_states(
    clients: ClientPool, endpoints: Iterable[Endpoint]
) -> tuple[dict[Endpoint, NodeState], dict[Endpoint, str]]:
    """Return the states of reachable servers and the errors for the rest. Raises ValkeyError if a server fails midway."""
    endpoints = list(endpoints)
    errors = {endpoint: error.problem for endpoint, error in clients.connect(endpoints).items()}
    # A server that is busy running a script accepts the login but rejects commands.
    for endpoint in [endpoint for endpoint in endpoints if endpoint not in errors]:
        try:
            clients.get_client(endpoint).run_command("INFO", "server")
        except ValkeyError as error:
            errors[endpoint] = error.problem
    return query_node_states(clients, [endpoint for endpoint in endpoints if endpoint not in errors]), errors


def has_converged(states: NodeStates, endpoints: Iterable[Endpoint]) -> bool:
    """Return whether the last observed views match and show no failed nodes or pending handshakes."""
    views = [states[endpoint].view for endpoint in endpoints]
    for node in (node for view in views for node in view.nodes):
        if node.is_failed or node.is_pfail or node.is_in_handshake or not (node.link_up or node.is_myself):
            return False
    return len({view.topology_digest for view in views}) == 1


def find_failed_primaries(states: NodeStates, endpoints: Sequence[Endpoint]) -> set[str]:
    """Return the IDs of slot owners that another server has flagged as failed."""
    flagged = {
        node.id for endpoint in endpoints for node in states[endpoint].view.nodes if node.is_failed and node.slots
    }
    return flagged & {states[endpoint].id for endpoint in endpoints}


def build_migration_members(states: NodeStates) -> dict[str, PrimaryNode]:
    """Return the primaries as migration members. If a server does not report its own address, use the one reported by its peers."""
    known = {node.id: node for state in states.values() for node in state.view.members if node.address}
    members = {}
    for endpoint, state in states.items():
        if not state.view.myself.is_primary or state.view.is_isolated:
            continue
        me = state.view.myself
        address = me.address or known[state.id].address
        members[state.id] = PrimaryNode(
            endpoint, address, me.port, state.server.version, bool(me.slots), state.databases
        )
    return members
