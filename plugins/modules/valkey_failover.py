#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Promote a replica in a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_failover
short_description: Fail over a Valkey cluster shard to a replica
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Promotes a replica to primary. The default O(mode) performs a planned failover with no data loss.
  - A planned failover waits until the replica has nearly caught up. The old primary then briefly pauses client writes and becomes
    a replica of the new primary.
  - The module verifies that all reachable members report the new primary as the owner of the shard's slots.
options:
  target:
    description: The replica to promote, as C(address:port) or a node ID. No change is made if it is already a primary.
    type: str
  away_from:
    description:
      - The primary to demote, as C(address:port) or a node ID. Its most up-to-date replica is promoted.
      - No change is made if the node owns no slots.
    type: str
  mode:
    description:
      - V(planned) requires both servers to be available and preserves all acknowledged writes.
      - V(force) does not require the primary to be reachable. Writes that the replica has not received are lost.
      - V(takeover) works like V(force) but skips the election. Use it if the cluster has lost a majority of its primaries.
    type: str
    choices: [planned, force, takeover]
    default: planned
  confirm_loss:
    description:
      - Must be V(true) when O(mode) is V(force) or V(takeover). Otherwise, the module fails and reports the potential data loss.
      - Check mode reports the potential data loss without requiring confirmation.
    type: bool
    default: false
  max_lag:
    description: Maximum replication lag in bytes at which a planned failover can start.
    type: int
    default: 1048576
  wait_timeout:
    description: Maximum number of seconds to wait for the lag to drop to O(max_lag). Also used as the timeout for the promotion.
    type: float
    default: 60
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.server
attributes:
  check_mode:
    description: Reports the replica that would be promoted, its primary and the potential data loss. Fails if a failover is not possible.
    support: full
  diff_mode:
    description: Shows the roles and slots of both nodes before and after the failover.
    support: full
seealso:
  - module: holdfast.persistence.valkey_cluster
"""

EXAMPLES = r"""
- name: Promote a replica
  holdfast.persistence.valkey_failover:
    host: 198.18.0.11
    port: 7001
    target: 198.18.0.12:7002

- name: Demote a primary before maintenance
  holdfast.persistence.valkey_failover:
    host: 198.18.0.11
    port: 7001
    away_from: 198.18.0.11:7001

- name: Restore service after permanently losing a majority of the primaries
  holdfast.persistence.valkey_failover:
    host: 198.18.0.12
    port: 7002
    target: 198.18.0.12:7002
    mode: takeover
    confirm_loss: true
"""

RETURN = r"""
promoted:
  description: The C(address:port) of the promoted node (in check mode, the node that would be promoted). Empty if no failover was needed.
  type: str
  returned: success
  sample: 198.18.0.12:7002
primary:
  description: The previous primary.
  type: str
  returned: success
  sample: 198.18.0.11:7001
reason:
  description: Reason for skipping the failover.
  type: str
  returned: success
  sample: 198.18.0.12:7002 is already a primary
lag:
  description: Initial replication lag in bytes. Null if the primary was unreachable.
  type: int
  returned: success
  sample: 0
risk:
  description: Description of the potential data loss. Empty for a planned failover.
  type: str
  returned: success
  sample: ""
seconds:
  description: Time in seconds from the failover command until all members reported the new primary.
  type: float
  returned: success
  sample: 0.665
"""

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import Deadline
from ..module_utils.valkey import connection, failover, slot_ranges
from ..module_utils.valkey.connection import ClientPool, Endpoint
from ..module_utils.valkey.failover import FailoverPlan
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import resolve_address
from ..module_utils.valkey.topology import ClusterView, ServerInfo, parse_server_info

POLL_SECONDS = 0.05
# Valkey aborts a manual failover after 5 s, so the command must then be reissued.
RESEND_SECONDS = 6.0
COMMANDS = {failover.PLANNED: (), failover.FORCE: ("FORCE",), failover.TAKEOVER: ("TAKEOVER",)}

ARGUMENTS: dict[str, Any] = {
    "target": {"type": "str"},
    "away_from": {"type": "str"},
    "mode": {"type": "str", "choices": list(failover.MODES), "default": failover.PLANNED},
    "confirm_loss": {"type": "bool", "default": False},
    "max_lag": {"type": "int", "default": 1048576},
    "wait_timeout": {"type": "float", "default": 60.0},
    **connection.build_argument_spec(),
    **connection.build_server_argument_spec(),
}


class FailoverExecutor:
    """Inspect the cluster through one member, perform the failover and verify it on all members."""

    def __init__(self, params: Mapping[str, Any], clients: ClientPool) -> None:
        self.params = params
        self.clients = clients
        self.seed = Endpoint(resolve_address(params["host"]), params["port"])

    def inspect_cluster(self) -> tuple[ClusterView, dict[str, ServerInfo]]:
        """Return the seed node's view and the state of each reachable member. Raises ValkeyError."""
        view = self.clients.get_client(self.seed).query_cluster_view()
        servers = {}
        for node in view.members:
            endpoint = self.get_endpoint(view, node.id)
            if node.is_failed or self.clients.connect([endpoint]):
                continue
            servers[node.id] = parse_server_info(self.clients.get_client(endpoint).run_command("INFO"))
        return view, servers

    def get_endpoint(self, view: ClusterView, node: str) -> Endpoint:
        """Return the endpoint used to connect to a member."""
        if node == view.myself.id:
            return self.seed
        return Endpoint(view.nodes_by_id[node].address, view.nodes_by_id[node].port)

    def plan(self, view: ClusterView, servers: Mapping[str, ServerInfo]) -> FailoverPlan:
        """Return the decision. Raises OperationError."""
        target, away_from = self.params["target"] or "", self.params["away_from"] or ""
        return failover.plan_failover(view, servers, self.params["mode"], target=target, away_from=away_from)

    def await_replica_catch_up(self, decision: FailoverPlan) -> FailoverPlan:
        """Wait until the lag is within max_lag, and return the latest decision. Raises OperationError, ValkeyError."""
        deadline = Deadline(self.params["wait_timeout"])
        while decision.promote and (decision.lag or 0) > self.params["max_lag"]:
            if not deadline.wait_to_retry(POLL_SECONDS):
                raise OperationError(
                    f"The replica is still {decision.lag} bytes behind after {self.params['wait_timeout']:.0f} s"
                    f" (max_lag {self.params['max_lag']})",
                    "Nothing was changed. Retry when the write load is lower, or increase max_lag or wait_timeout.",
                )
            decision = self.plan(*self.inspect_cluster())
        return decision

    def fail_over(self, view: ClusterView, decision: FailoverPlan, members: Mapping[str, ServerInfo]) -> float:
        """Fail over, wait for all members to converge, and return the elapsed seconds. Raises OperationError, ValkeyError."""
        endpoint = self.get_endpoint(view, decision.promote)
        slots = view.nodes_by_id[decision.primary].slots
        reachable = [self.get_endpoint(view, node) for node in members]
        deadline, next_request = Deadline(self.params["wait_timeout"]), Deadline(0)
        while late := failover.list_outdated_views(self.clients.query_cluster_views(reachable), decision, slots):
            if deadline.is_expired:
                raise OperationError(
                    f"The failover to {endpoint} did not complete within {self.params['wait_timeout']:.0f} s: {'; '.join(late[:5])}",
                    "Retry the failover. If the problem persists, check the replica's log and cluster bus connectivity between the hosts.",
                )
            if next_request.is_expired and not self.clients.get_client(endpoint).query_cluster_view().myself.is_primary:
                self.clients.get_client(endpoint).run_command("CLUSTER", "FAILOVER", *COMMANDS[self.params["mode"]])
                next_request = Deadline(RESEND_SECONDS)
            deadline.wait_to_retry(POLL_SECONDS)
        return deadline.elapsed


def format_roles(view: ClusterView, nodes: tuple[str, ...]) -> str:
    """Format the nodes' roles and slots for diff output."""
    lines = []
    for node in sorted((view.nodes_by_id[identity] for identity in nodes), key=lambda item: item.endpoint):
        primary = view.nodes_by_id.get(node.primary_id or "")
        slots = slot_ranges.format_ranges(node.slots) or "without slots"
        role = f"replica of {primary.endpoint}" if primary else f"primary {slots}"
        lines.append(f"{node.endpoint} {role}\n")
    return "".join(lines)


def format_expected_roles(view: ClusterView, decision: FailoverPlan) -> str:
    """Return the expected output of format_roles after the failover."""
    old, new = view.nodes_by_id[decision.primary], view.nodes_by_id[decision.promote]
    lines = [
        f"{new.endpoint} primary {slot_ranges.format_ranges(old.slots)}\n",
        f"{old.endpoint} replica of {new.endpoint}\n",
    ]
    return "".join(sorted(lines))


def run(module: AnsibleModule) -> dict[str, Any]:
    """Perform the failover and return the module result. Raises OperationError, ValkeyError."""
    with ClientPool(connection.parse_connection_options(module.params)) as clients:
        failover_run = FailoverExecutor(module.params, clients)
        view, servers = failover_run.inspect_cluster()
        decision = failover_run.plan(view, servers)
        result: dict[str, Any] = {
            "changed": bool(decision.promote),
            "promoted": view.nodes_by_id[decision.promote].endpoint if decision.promote else "",
            "primary": view.nodes_by_id[decision.primary].endpoint if decision.primary else "",
            "reason": decision.reason,
            "lag": decision.lag,
            "risk": decision.risk,
            "seconds": 0.0,
        }
        if not decision.promote:
            return result
        pair = (decision.promote, decision.primary)
        result["diff"] = {"before": format_roles(view, pair), "after": format_expected_roles(view, decision)}
        if module.check_mode:
            return result
        if decision.risk and not module.params["confirm_loss"]:
            raise OperationError(
                f"A failover in {module.params['mode']} mode requires confirmation. {decision.risk}",
                "Nothing was changed. To proceed, set confirm_loss to true.",
            )
        if not decision.risk:
            requested = decision
            decision = failover_run.await_replica_catch_up(decision)
            if (decision.promote, decision.primary) != (requested.promote, requested.primary):
                raise OperationError("The node roles changed while the replica was catching up", "Retry the failover.")
        result["seconds"] = round(failover_run.fail_over(view, decision, servers), 3)
        return result


def main() -> None:
    """Run the module."""
    alternatives = [("target", "away_from")]
    run_valkey_module(run, ARGUMENTS, mutually_exclusive=alternatives, required_one_of=alternatives)


if __name__ == "__main__":
    main()
