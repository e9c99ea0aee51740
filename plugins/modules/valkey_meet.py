#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reconnect Valkey cluster nodes after an address change."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_meet
short_description: Reconnect Valkey cluster nodes after an address change
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - If all servers restart with new IP addresses at the same time, the cluster cannot recover, because the cluster bus keeps using the old
    addresses. This module connects to one server and runs C(CLUSTER MEET) with each new address. Node IDs, slots and data are preserved.
  - Only existing members are reconnected, and separate clusters are never merged. To add a non-member, such as a server that has lost
    its disk, use M(holdfast.persistence.valkey_cluster).
  - Each server must be started with C(cluster-announce-ip) set to its new address. Otherwise, the server that runs C(CLUSTER MEET)
    keeps advertising its old address to clients.
options:
  nodes:
    description:
      - The servers in the cluster, with their current addresses. Only O(nodes[].address) and O(nodes[].port) are used.
      - Servers that cannot be resolved or reached are skipped and returned in RV(unreachable_nodes).
  wait_timeout:
    description: Maximum number of seconds to wait for the cluster to converge.
    type: float
    default: 60
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey_nodes
attributes:
  check_mode:
    description: Reports which servers would be reconnected.
    support: full
  diff_mode:
    description: Shows which cluster bus links are repaired.
    support: full
seealso:
  - module: holdfast.persistence.valkey_cluster
"""

EXAMPLES = r"""
- name: Reconnect the pods of a StatefulSet
  holdfast.persistence.valkey_meet:
    nodes:
      - {address: orders-valkey-0.orders-valkey, port: 6379}
      - {address: orders-valkey-1.orders-valkey, port: 6379}
      - {address: orders-valkey-2.orders-valkey, port: 6379}

- name: Show which pods are disconnected
  holdfast.persistence.valkey_meet:
    nodes:
      - {address: orders-valkey-0.orders-valkey, port: 6379}
      - {address: orders-valkey-1.orders-valkey, port: 6379}
  check_mode: true
"""

RETURN = r"""
met:
  description: The C(address:port) of each server that was reconnected. In check mode, the servers that would be reconnected.
  type: list
  elements: str
  returned: success
  sample: ["10.244.1.7:6379", "10.244.2.9:6379"]
non_members:
  description: The C(address:port) of each reachable server that is not a cluster member.
  type: list
  elements: str
  returned: success
  sample: ["10.244.3.4:6379"]
unreachable_nodes:
  description: An error message for each skipped server.
  type: list
  elements: str
  returned: success
  sample: ["no-such-pod.invalid: name not found ([Errno -2] Name or service not known)"]
"""

from collections.abc import Mapping, Sequence
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import Deadline
from ..module_utils.valkey import connection, meet_planner
from ..module_utils.valkey.connection import ClientPool, Endpoint
from ..module_utils.valkey.convergence import ConvergenceWaiter, build_timeout_error
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import NODE_OPTIONS, resolve_node_endpoint

POLL_SECONDS = 0.2
# The server abandons an unsuccessful handshake after the node timeout, so CLUSTER MEET is repeated.
RESEND_SECONDS = 2.0

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
    "wait_timeout": {"type": "float", "default": 60.0},
    **connection.build_argument_spec(),
}


def connect_reachable_nodes(
    clients: ClientPool, items: Sequence[Mapping[str, Any]]
) -> tuple[list[Endpoint], list[str]]:
    """Connect, and return the reachable endpoints and the errors for the rest. Raises OperationError if none is reachable."""
    endpoints, unreachable = [], []
    for item in items:
        try:
            endpoints.append(resolve_node_endpoint(item))
        except OperationError as error:
            unreachable.append(error.problem)
    errors = clients.connect(endpoints)
    for failure in errors.values():
        if not isinstance(failure, connection.UnreachableError):
            raise failure
    reachable = [endpoint for endpoint in endpoints if endpoint not in errors]
    unreachable += [f"{failure.endpoint}: {failure.problem}" for failure in errors.values()]
    if not reachable:
        raise OperationError(
            f"No nodes are reachable: {'; '.join(unreachable)}",
            "Check that the servers are running, then try again.",
        )
    return reachable, unreachable


def meet_until_converged(clients: ClientPool, members: Sequence[Endpoint], seconds: float) -> None:
    """Repeat CLUSTER MEET from one server until the cluster converges. Raises OperationError, ValkeyError."""
    convergence = ConvergenceWaiter(clients)
    deadline, next_request = Deadline(seconds), Deadline(0)
    while True:
        planned = meet_planner.plan_meet(clients.query_cluster_views(members))
        missing = convergence.find_unconverged_nodes(members, set())
        if not planned.others and not missing:
            return
        if deadline.is_expired:
            raise build_timeout_error(deadline.elapsed, missing)
        if planned.others and next_request.is_expired:
            for other in planned.others:
                clients.get_client(planned.seed).run_command("CLUSTER", "MEET", other.address, other.port)
            next_request = Deadline(RESEND_SECONDS)
        deadline.wait_to_retry(POLL_SECONDS)


def run(module: AnsibleModule) -> dict[str, Any]:
    """Reconnect the servers and return the module result."""
    with ClientPool(connection.parse_connection_options(module.params)) as clients:
        reachable, unreachable = connect_reachable_nodes(clients, module.params["nodes"])
        seen = clients.query_cluster_views(reachable)
        planned = meet_planner.plan_meet(seen)
        members = [endpoint for endpoint in reachable if endpoint not in planned.non_members]
        if planned.others and not module.check_mode:
            meet_until_converged(clients, members, module.params["wait_timeout"])
    lost = (
        meet_planner.describe_broken_links({endpoint: seen[endpoint] for endpoint in members}) if planned.others else ()
    )
    return {
        "changed": bool(planned.others),
        "met": [str(other) for other in planned.others],
        "non_members": [str(endpoint) for endpoint in planned.non_members],
        "unreachable_nodes": unreachable,
        "diff": {"before": "".join(f"{line}\n" for line in lost), "after": ""},
    }


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
