#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Assign Valkey cluster slots to specific primaries."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_slots
short_description: Assign, rebalance or drain slots in a Valkey cluster
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Migrates slots and their keys between the primaries of a running cluster, moving as few slots as possible.
  - To change membership, roles or replicas, use M(holdfast.persistence.valkey_cluster) instead. That module redistributes
    slots to match the declared topology, which can undo your slot migrations.
  - Before moving slots, the module completes any migrations left unfinished by an interrupted run or another tool. It also assigns each
    unowned slot to the node that holds the slot's keys, and distributes empty unowned slots across the primaries.
  - If the module is interrupted, the next run completes the remaining work.
  - Nodes can be specified by node ID, by C(address:port), or by a name defined in O(names).
options:
  layout:
    description: The complete slot map. Every slot from 0 to 16383 must be assigned exactly once.
    type: list
    elements: dict
    suboptions: &slots
      node:
        description: The primary to assign the slots to.
        type: str
        required: true
      slots:
        description: Slots to assign, for example V(0-99 1000).
        type: str
        required: true
  weights:
    description:
      - Relative share of slots for each primary. Unlisted primaries have a weight of 1. A weight of V(0) drains the primary.
      - The resulting distribution matches the weights to within one slot.
    type: dict
  drain:
    description:
      - Primaries to drain. Their slots are migrated to other primaries, but the nodes remain in the cluster. With Valkey's default of
        C(cluster-allow-replica-migration yes), a drained primary automatically becomes a replica of another primary.
      - Unless O(weights) is set, unlisted primaries keep their slots. Replicas in this list are ignored.
    type: list
    elements: str
  pins:
    description:
      - Slots to pin to specific primaries. Pinned slots count toward the primary's share.
      - Unless O(weights) is set, no other slots are migrated.
    type: list
    elements: dict
    suboptions: *slots
  names:
    description: Display names for nodes, keyed by C(address:port). The names appear in the output and can be used in other options.
    type: dict
    default: {}
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.server
  - holdfast.persistence.valkey.moves
attributes:
  check_mode:
    description: Returns the plan without making changes.
    support: full
  diff_mode:
    description: Shows each node's slots before and after the change.
    support: full
notes:
  - O(host) and O(port) can refer to any member. The other members are discovered automatically and must all be reachable.
seealso:
  - module: holdfast.persistence.valkey_cluster
  - module: holdfast.persistence.valkey_cluster_info
"""

EXAMPLES = r"""
- name: Preview the effect of doubling a node's weight
  holdfast.persistence.valkey_slots:
    host: 198.18.0.11
    port: 7001
    weights:
      198.18.0.13:7001: 2
  check_mode: true

- name: Drain a node, migrating slots for up to 30 seconds at a time
  holdfast.persistence.valkey_slots:
    host: 198.18.0.11
    port: 7001
    drain: ["198.18.0.13:7001"]
    time_budget: 30
  register: drained
  until: drained.remaining == 0
  retries: 100
  delay: 0

- name: Pin the slots of two tenants to one node
  holdfast.persistence.valkey_slots:
    host: 198.18.0.11
    port: 7001
    pins:
      - {node: "198.18.0.12:7001", slots: "866 4012"}

- name: Restore the slot map recorded in a backup
  holdfast.persistence.valkey_slots:
    host: 198.18.0.11
    port: 7001
    layout:
      - {node: "198.18.0.11:7001", slots: "0-5460"}
      - {node: "198.18.0.12:7001", slots: "5461-10922"}
      - {node: "198.18.0.13:7001", slots: "10923-16383"}
"""

RETURN = r"""
plan:
  description: The steps planned at the start of the run.
  returned: always
  type: list
  elements: str
  sample: ["0-1365 node1:7001 -> node3:7002"]
done:
  description: The completed steps. Empty in check mode.
  returned: always
  type: list
  elements: str
  sample: ["6070-6826 198.18.0.12:7001 -> 198.18.0.11:7001", "11499-12287 198.18.0.13:7001 -> 198.18.0.11:7001"]
remaining:
  description: Number of slots left to migrate. In check mode, the number that would be migrated.
  returned: always
  type: int
  sample: 0
slots_moved:
  description: Number of slots migrated.
  returned: always
  type: int
  sample: 1546
keys_moved:
  description: Number of keys migrated.
  returned: always
  type: int
  sample: 62
bytes_moved:
  description: Total size of the migrated keys according to C(MEMORY USAGE). Excludes atomic migrations.
  returned: always
  type: int
  sample: 7936
migration:
  description: The migration method used. One of C(atomic), C(keys) or C(atomic+keys), or empty if no slots were migrated.
  returned: always
  type: str
  sample: keys
notes:
  description: Informational messages, for example about aborted migration jobs.
  returned: always
  type: list
  elements: str
  sample: []
keys_per_second:
  description: Number of keys migrated per second.
  returned: always
  type: float
  sample: 512.4
seconds_left:
  description: Estimated time in seconds to migrate the remaining slots. Null if no slots were migrated.
  returned: always
  type: float
  sample: 0.0
nodes:
  description: State of each primary after the run.
  returned: always
  type: list
  elements: dict
  sample:
    - name: "198.18.0.11:7001"
      id: fc66c9e51b734b2d400462a6d6442284e61ae15b
      slots: 0-6826 10923-12287
      slot_count: 8192
    - name: "198.18.0.12:7001"
      id: 5c70b14dddd4ad7862960a61489acc7ef500c7f7
      slots: 6827-10922
      slot_count: 4096
  contains:
    name:
      description: The name from O(names), or C(address:port) if none is defined.
      type: str
    id:
      description: Node ID.
      type: str
    slots:
      description: Slot ranges owned by the node.
      type: str
    slot_count:
      description: Number of slots owned by the node.
      type: int
"""

from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.valkey import connection, slot_ranges
from ..module_utils.valkey.cluster_planner import NodeStates
from ..module_utils.valkey.connection import ClientPool, Endpoint
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import resolve_address
from ..module_utils.valkey.resharding import reconciler
from ..module_utils.valkey.resharding.reconciler import ClusterReconciler
from ..module_utils.valkey.slot_assignment import AssignmentPlanner, AssignmentRequest

SLOTS_OF_NODE = {"node": {"type": "str", "required": True}, "slots": {"type": "str", "required": True}}
REQUEST_OPTIONS = ("layout", "weights", "drain", "pins")

ARGUMENTS: dict[str, Any] = {
    "layout": {"type": "list", "elements": "dict", "options": SLOTS_OF_NODE},
    "weights": {"type": "dict"},
    "drain": {"type": "list", "elements": "str"},
    "pins": {"type": "list", "elements": "dict", "options": SLOTS_OF_NODE},
    "names": {"type": "dict", "default": {}},
    **reconciler.MOVE_OPTIONS,
    **connection.build_argument_spec(),
    **connection.build_server_argument_spec(),
}


def parse_assignment_request(params: Mapping[str, Any]) -> AssignmentRequest:
    """Build the request from the module parameters. Raises OperationError if a slot range or weight is invalid."""
    return AssignmentRequest(
        layout=_parse_node_slots("layout", params["layout"]),
        weights=_parse_weights(params["weights"] or {}),
        drain=tuple(params["drain"] or ()),
        pins=_parse_node_slots("pins", params["pins"]),
    )


def _parse_node_slots(
    option: str, items: Sequence[Mapping[str, str]] | None
) -> tuple[tuple[str, slot_ranges.Ranges], ...]:
    parsed = []
    for item in items or ():
        try:
            parsed.append((item["node"], slot_ranges.parse_ranges(item["slots"])))
        except ValueError as error:
            raise OperationError(
                f"{option}, {item['node']}: {error}", "Specify slots in the format '0-99 1000'."
            ) from error
    return tuple(parsed)


def _parse_weights(items: Mapping[str, Any]) -> dict[str, Fraction]:
    weights = {}
    for node, value in items.items():
        try:
            weights[node] = Fraction(str(value))
        except (ValueError, ZeroDivisionError) as error:
            raise OperationError(
                f"Invalid weight for {node}: {value!r} is not a number",
                "Specify a positive number, or 0 to drain the node.",
            ) from error
        if weights[node] < 0:
            raise OperationError(
                f"Invalid weight for {node}: {value} is negative", "Specify a positive number, or 0 to drain the node."
            )
    return weights


def connect_to_members(clients: ClientPool, entry: Endpoint) -> list[Endpoint]:
    """Connect to all members except failed ones without slots, and return their endpoints. Raises ValkeyError, OperationError."""
    view = clients.get_client(entry).query_cluster_view()
    if view.is_isolated and not view.myself.slots:
        raise OperationError(
            f"{entry} is not part of a cluster", "Create a cluster with valkey_cluster, or specify a cluster member."
        )
    endpoints = {
        node.id: entry if node.is_myself else Endpoint(node.address, node.port)
        for node in view.members
        if node.has_address and (node.slots or not node.is_failed)
    }
    errors = clients.connect(endpoints.values())
    if errors:
        raise next(iter(errors.values()))
    return list(endpoints.values())


def describe_primaries(states: NodeStates, names: Mapping[str, str]) -> list[dict[str, Any]]:
    """Build the `nodes` return value, with primaries ordered by first slot."""
    primaries = [state.view.myself for state in states.values() if state.view.myself.is_primary]
    return [
        {
            "name": names.get(node.id, node.id),
            "id": node.id,
            "slots": slot_ranges.format_ranges(node.slots),
            "slot_count": slot_ranges.count_slots(node.slots),
        }
        for node in sorted(primaries, key=lambda node: (not node.slots, node.slots, names.get(node.id, "")))
    ]


def run(module: AnsibleModule) -> dict[str, Any]:
    """Migrate the slots and return the module result. Raises OperationError, ValkeyError."""
    params = module.params
    reconciler.validate_migration_limits(params)
    request = parse_assignment_request(params)
    with ClientPool(connection.parse_connection_options(params)) as clients:
        endpoints = connect_to_members(clients, Endpoint(resolve_address(params["host"]), params["port"]))
        loop = ClusterReconciler(
            params, clients, endpoints, lambda states: AssignmentPlanner(request, states, params["names"])
        )
        states, planner, result = loop.run(module.check_mode)
    return {**result, "nodes": describe_primaries(states, planner.names)}


def main() -> None:
    """Run the module."""
    conflicts = [("layout", other) for other in REQUEST_OPTIONS[1:]]
    run_valkey_module(run, ARGUMENTS, required_one_of=[REQUEST_OPTIONS], mutually_exclusive=conflicts)


if __name__ == "__main__":
    main()
