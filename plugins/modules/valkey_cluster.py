#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reconcile a Valkey cluster with its declared topology."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_cluster
short_description: Create a Valkey cluster and manage its topology
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates a cluster from empty servers, adds and removes nodes, places replicas by host and zone, and distributes slots by weight.
    Existing assignments that meet the requirements are preserved, so a cluster created with other tools can be adopted unchanged.
  - Nodes are identified by node ID, so their addresses can change.
  - If the module is interrupted, the next run completes the remaining work.
  - A replica is never placed on the same host as its primary, and is placed in a different zone if possible.
  - If the loss of a single host would leave the cluster without a majority of its primaries, the module redistributes the primaries using
    planned failovers. Where possible, it also protects against the loss of a zone.
  - Migrates the minimum number of slots needed to satisfy the declared weights.
options:
  replicas:
    description:
      - Minimum number of replicas per primary. The number of primaries is derived from this value and the number of nodes.
    type: int
    default: 1
  balance:
    description:
      - Whether to rebalance slots according to the weights.
      - If V(false), the module only assigns unowned slots and performs required migrations, such as draining a node before removal.
    type: bool
    default: true
  forget_failed:
    description:
      - Whether to remove failed members that own no slots and are not listed in O(nodes). If V(false), such members cause an error.
    type: bool
    default: false
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.moves
  - holdfast.persistence.valkey_nodes
attributes:
  check_mode:
    description: Returns the plan without making changes.
    support: full
  diff_mode:
    description: Shows each node's role and slots before and after the change.
    support: full
seealso:
  - module: holdfast.persistence.valkey_slots
  - module: holdfast.persistence.valkey_cluster_info
  - module: holdfast.persistence.valkey_replication_check
"""

EXAMPLES = r"""
- name: Create a cluster on three hosts with two instances each
  holdfast.persistence.valkey_cluster:
    nodes: &nodes
      - {address: 198.18.0.11, port: 7001, host: node1, zone: a}
      - {address: 198.18.0.11, port: 7002, host: node1, zone: a}
      - {address: 198.18.0.12, port: 7001, host: node2, zone: b}
      - {address: 198.18.0.12, port: 7002, host: node2, zone: b}
      - {address: 198.18.0.13, port: 7001, host: node3, zone: c}
      - {address: 198.18.0.13, port: 7002, host: node3, zone: c}
    replicas: 1
    username: admin
    password: "{{ cluster_valkey_admin_password }}"
    tls: true
    ca_cert: /etc/holdfast/tls/ca.crt
    client_cert: /etc/holdfast/tls/valkey.pem
  run_once: true

- name: Migrate slots for up to 30 seconds at a time
  holdfast.persistence.valkey_cluster:
    nodes: *nodes
    time_budget: 30
  register: moved
  until: moved.remaining == 0
  retries: 100
  delay: 0
  run_once: true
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
  sample: ["6070-6826 node2:7001 -> node1:7001", "11499-12287 node3:7001 -> node1:7001"]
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
formed:
  description: Whether this run created a new cluster from empty nodes.
  returned: always
  type: bool
  sample: false
nodes:
  description: The state of each declared node after the run.
  returned: always
  type: list
  elements: dict
  sample:
    - name: "node2:7002"
      id: 1266ed0366cb95d00d81cb0541d7251a26a8f4fa
      role: replica
      primary: "node1:7001"
      slots: ""
      host: node2
      zone: z2
      version: 8.1.1
  contains:
    name:
      description: Host and port.
      type: str
    id:
      description: Node ID.
      type: str
    role:
      description: C(primary) or C(replica).
      type: str
    primary:
      description: Name of the node's primary. Empty if the node is a primary.
      type: str
    slots:
      description: Slot ranges owned by the node.
      type: str
    host:
      description: Host that the node runs on.
      type: str
    zone:
      description: Failure domain of the host.
      type: str
    version:
      description: Version of the server.
      type: str
"""

from collections.abc import Sequence
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.valkey import cluster_planner, connection, slot_ranges
from ..module_utils.valkey.cluster_planner import ClusterPlanner, DeclaredNode, NodeStates
from ..module_utils.valkey.connection import ClientPool
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import NODE_OPTIONS, parse_declared_node
from ..module_utils.valkey.resharding import reconciler
from ..module_utils.valkey.resharding.reconciler import ClusterReconciler

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "replicas": {"type": "int", "default": 1},
    "balance": {"type": "bool", "default": True},
    "forget_failed": {"type": "bool", "default": False},
    **reconciler.MOVE_OPTIONS,
    **connection.build_argument_spec(),
}


def connect_all_nodes(clients: ClientPool, declared: Sequence[DeclaredNode]) -> None:
    """Connect to all nodes. Raises the ValkeyError of the first failed node, listing any other failures in the message."""
    errors = clients.connect(node.endpoint for node in declared)
    if not errors:
        return
    names = {node.endpoint: node.name for node in declared}
    first, *others = sorted(errors, key=lambda endpoint: names[endpoint])
    more = f" ({len(others)} more nodes failed: {', '.join(names[other] for other in others)})" if others else ""
    raise type(errors[first])(first, f"{names[first]}: {errors[first].problem}{more}", errors[first].remedy)


def build_nodes_result(declared: Sequence[DeclaredNode], states: NodeStates) -> list[dict[str, Any]]:
    """Build the `nodes` return value."""
    names = cluster_planner.map_display_names(declared, states)
    rows = []
    for node in declared:
        state = states[node.endpoint]
        me = state.view.myself
        rows.append(
            {
                "name": node.name,
                "id": state.id,
                "role": "replica" if me.is_replica else "primary",
                "primary": names.get(me.primary_id, me.primary_id) if me.primary_id else "",
                "slots": slot_ranges.format_ranges(me.slots),
                "host": node.host,
                "zone": node.zone,
                "version": state.server.version_text,
            }
        )
    return rows


def run(module: AnsibleModule) -> dict[str, Any]:
    """Reconcile the cluster and return the module result. Raises OperationError, ValkeyError."""
    params = module.params
    reconciler.validate_migration_limits(params)
    declared = [parse_declared_node(item) for item in params["nodes"]]
    cluster_planner.validate_declared_nodes(declared)
    options = {name: params[name] for name in ("replicas", "balance", "forget_failed")}
    with ClientPool(connection.parse_connection_options(params)) as clients:
        connect_all_nodes(clients, declared)
        endpoints = [node.endpoint for node in declared]
        loop = ClusterReconciler(params, clients, endpoints, lambda states: ClusterPlanner(declared, states, **options))
        states, _planner, result = loop.run(module.check_mode, [node.endpoint for node in declared if not node.present])
    return {**result, "nodes": build_nodes_result(declared, states), "formed": loop.report.formed}


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
