#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Remove the nodes of a failed host from a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_forget
short_description: Remove the nodes of a failed host from a Valkey cluster
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Runs C(CLUSTER FORGET) on all remaining members at the same time. A forgotten node ID is banned for only one minute, after which any
    member that still lists the node could reintroduce it through gossip.
  - Fails if a node listed in O(failed_nodes) is still a reachable cluster member, has not been marked as failed, or still owns slots.
options:
  nodes:
    description: The remaining nodes. All of them must be reachable.
    type: list
    elements: dict
    required: true
    suboptions: &node
      address:
        description: IP address or host name of the node.
        type: str
        required: true
      port:
        description: Client port. If O(tls) is enabled, specify the TLS port.
        type: int
        required: true
      host:
        description: Ignored by this module.
        type: str
      zone:
        description: Ignored by this module.
        type: str
        default: ""
      weight:
        description: Ignored by this module.
        type: float
        default: 1.0
      role:
        description: Ignored by this module.
        type: str
        choices: [primary, replica]
      slots:
        description: Ignored by this module.
        type: str
        default: ""
      state:
        description: Ignored by this module.
        type: str
        choices: [present, absent]
        default: present
  failed_nodes:
    description: The failed nodes to remove, identified by their former address and port.
    type: list
    elements: dict
    required: true
    suboptions: *node
  wait_timeout:
    description: >-
      Maximum number of seconds to wait for the nodes in O(failed_nodes) to be marked as failed. Also used as the timeout for their removal.
    type: float
    default: 60
extends_documentation_fragment:
  - holdfast.persistence.valkey
attributes:
  check_mode:
    description: Reports which nodes would be removed.
    support: full
  diff_mode:
    description: Shows the cluster members before and after the change.
    support: full
seealso:
  - module: holdfast.persistence.valkey_cluster
"""

EXAMPLES = r"""
- name: Remove the nodes of a failed host
  holdfast.persistence.valkey_forget:
    nodes: &nodes
      - {address: 198.18.0.11, port: 7001}
      - {address: 198.18.0.11, port: 7002}
      - {address: 198.18.0.12, port: 7001}
      - {address: 198.18.0.12, port: 7002}
    failed_nodes:
      - {address: 198.18.0.13, port: 7001}
      - {address: 198.18.0.13, port: 7002}

- name: Show which nodes would be removed
  holdfast.persistence.valkey_forget:
    nodes: *nodes
    failed_nodes:
      - {address: 198.18.0.13, port: 7001}
  check_mode: true
"""

RETURN = r"""
forgotten:
  description: The C(address:port) of each removed node, keyed by node ID. In check mode, the nodes that would be removed.
  type: dict
  returned: success
  sample: {272a696ae894ad6f4d1976c45df76bcf5c8ffb72: "198.18.0.13:7001"}
"""

from collections.abc import Mapping, Sequence
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import Deadline, poll
from ..module_utils.valkey import connection, forget
from ..module_utils.valkey.connection import ClientPool, Endpoint, ReplyError, raise_on_error
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import NODE_OPTIONS, resolve_node_endpoint
from ..module_utils.valkey.topology import ClusterView

POLL_SECONDS = 0.2

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "failed_nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "wait_timeout": {"type": "float", "default": 60.0},
    **connection.build_argument_spec(),
}


def query_live_node_ids(clients: ClientPool, gone: Sequence[Endpoint]) -> dict[Endpoint, str]:
    """Return the node IDs at the lost endpoints that still respond. A rebuilt host may run instances with new IDs."""
    unreachable = clients.connect(gone)
    return {e: clients.get_client(e).run_command("CLUSTER", "MYID") for e in gone if e not in unreachable}


def await_forgettable_nodes(
    clients: ClientPool, remaining: Sequence[Endpoint], gone: Sequence[Endpoint], seconds: float
) -> tuple[list[ClusterView], dict[str, str]]:
    """Wait until the lost nodes are marked as failed, then return the views and the nodes to forget. Raises OperationError."""
    alive = query_live_node_ids(clients, gone)
    deadline = Deadline(seconds)
    while True:
        seen = list(clients.query_cluster_views(remaining).values())
        try:
            return seen, forget.plan_node_removal(seen, gone, alive)
        except OperationError:
            # Failure detection and replica promotion can take another node timeout.
            if alive or not deadline.wait_to_retry(POLL_SECONDS):
                raise


def forget_nodes(clients: ClientPool, remaining: Sequence[Endpoint], ids: Sequence[str], seconds: float) -> None:
    """Run CLUSTER FORGET on every member until none lists the IDs. Raises OperationError, ValkeyError."""
    for _attempt in poll(seconds, POLL_SECONDS):
        replies = clients.run_pipelines({e: [("CLUSTER", "FORGET", identity) for identity in ids] for e in remaining})
        for reply in (reply for results in replies.values() for reply in results):
            if not (isinstance(reply, ReplyError) and "Unknown node" in reply.problem):
                raise_on_error(reply)
        known = {node.id for view in clients.query_cluster_views(remaining).values() for node in view.nodes}
        left = known.intersection(ids)
        if not left:
            return
    raise OperationError(
        f"{', '.join(sorted(left))} reappeared through gossip", "Rerun the playbook when all members are up."
    )


def run(module: AnsibleModule) -> dict[str, Any]:
    """Remove the lost nodes and return the module result."""
    remaining = [resolve_node_endpoint(item) for item in module.params["nodes"]]
    gone = [resolve_node_endpoint(item) for item in module.params["failed_nodes"]]
    with ClientPool(connection.parse_connection_options(module.params)) as clients:
        for error in clients.connect(remaining).values():
            raise error
        seen, planned = await_forgettable_nodes(
            clients, remaining, gone, 0.0 if module.check_mode else module.params["wait_timeout"]
        )
        before = {node.id: node.endpoint for view in seen for node in view.members}
        if planned and not module.check_mode:
            forget_nodes(clients, remaining, list(planned), module.params["wait_timeout"])

    def format_node_lines(left: Mapping[str, str]) -> str:
        return "".join(f"{where} {identity}\n" for identity, where in sorted(left.items(), key=lambda item: item[1]))

    after = {identity: where for identity, where in before.items() if identity not in planned}
    return {
        "changed": bool(planned),
        "forgotten": planned,
        "diff": {"before": format_node_lines(before), "after": format_node_lines(after)},
    }


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
