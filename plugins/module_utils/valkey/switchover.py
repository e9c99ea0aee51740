# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A switchover that loses no acknowledged write.

SENTINEL FAILOVER does not inform the old primary, which accepts writes for about ten more seconds and then discards them
(Valkey 8.1.1 and 9.1.2). Writes are therefore paused there until it has become a replica.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import OperationError
from ..host.polling import retry
from .connection import ClientPool, Endpoint, ReplyError, raise_on_error
from .replication import RUNBOOK, SentinelGroup, select_switchover_coordinator
from .sentinel import get_sentinel_endpoint, probe_load_balancers, query_sentinel_group

# There are no notifications for replication offsets or load balancer routes.
POLL_SECONDS = 0.05
CATCH_UP_SECONDS, PROMOTION_SECONDS, ROUTING_SECONDS = 2, 25, 5
# Longer than all steps combined. The pause expires automatically if this process dies.
PAUSE_SECONDS = 45


class SentinelSwitchover:
    """A switchover of a group validated by select_switchover_coordinator. warnings describes any possible impact on clients."""

    def __init__(self, clients: ClientPool, group: SentinelGroup, balancers: Sequence[Endpoint]) -> None:
        self._fleet, self._nodes, self._old = clients, group.nodes, group.require_primary()
        # A timeout for something that was already down would prolong the pause.
        self._unreachable = [
            *group.errors,
            *(get_sentinel_endpoint(node, clients.options) for node in group.sentinel_errors),
        ]
        self._balancers = [
            one for one, route in probe_load_balancers(balancers, clients.options).items() if not isinstance(route, str)
        ]
        self.warnings: list[str] = []

    def run(self) -> Endpoint:
        """Switch over and return the new primary. Raises OperationError, ValkeyError."""
        self._fleet.get_client(self._old).run_command("CLIENT", "PAUSE", PAUSE_SECONDS * 1000, "WRITE")
        reason = ""
        try:
            retry(self._request_failover, OperationError, CATCH_UP_SECONDS, POLL_SECONDS)
        except OperationError as error:
            # The Sentinels may have started an automatic failover. Complete it in the same way as a requested one.
            reason = str(error)
        if (new := retry(self._determine_primary, OperationError, PROMOTION_SECONDS, POLL_SECONDS)) == self._old:
            self._fleet.get_client(self._old).run_command("CLIENT", "UNPAUSE")
            raise OperationError(
                f"The switchover was canceled, and writes have resumed. {reason or 'Sentinel aborted the failover.'}"
            )
        if reason:
            self.warnings.append(
                f"An automatic failover preempted the switchover, so writes may have been lost. {reason}"
            )
        try:
            retry(lambda: self._require_balancer_routes(new), OperationError, ROUTING_SECONDS, POLL_SECONDS)
        except OperationError as error:
            self.warnings.append(f"Clients may have received READONLY errors. {error}")
        # Closing the connections in the same transaction spares the waiting clients a READONLY error, on which workers exit.
        kill = [("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub")]
        client = self._fleet.get_client(self._old)
        replies = [
            raise_on_error(one) for one in client.run_pipeline([("MULTI",), *kill, ("REPLICAOF", *new), ("EXEC",)])
        ]
        if isinstance(demotion := replies[-1][-1], Exception):
            raise OperationError(f"Cannot demote {self._old}: {demotion}", RUNBOOK)
        client.run_command("CLIENT", "UNPAUSE")
        return new

    def _query_sentinel_group(self) -> SentinelGroup:
        return query_sentinel_group(self._fleet, self._nodes, skip=self._unreachable)

    def _request_failover(self) -> None:
        group = self._query_sentinel_group()
        if group.primary != self._old:
            raise OperationError(f"{self._old} is no longer the primary.")
        node = select_switchover_coordinator(group, max_lag=0)
        try:
            self._fleet.get_client(get_sentinel_endpoint(node, self._fleet.options)).run_command(
                "SENTINEL", "FAILOVER", group.sentinels[node].name
            )
        except ReplyError as error:
            raise OperationError(str(error)) from error

    def _determine_primary(self) -> Endpoint:
        """Return the promoted replica, or the old primary once it is certain that no promotion is under way."""
        group = self._query_sentinel_group()
        if (primary := group.require_primary()) == self._old and (group.is_failing_over or group.sentinel_errors):
            raise OperationError(
                f"The outcome of the failover is unknown. Writes will resume when the {PAUSE_SECONDS}-second pause expires",
                RUNBOOK,
            )
        return primary

    def _require_balancer_routes(self, new: Endpoint) -> None:
        group = self._query_sentinel_group()
        if new not in group.servers or any(one.primary != new for one in group.sentinels.values()):
            raise OperationError(f"Not all Sentinels report {new} as the primary.")
        self._balancers = [
            balancer
            for balancer, server in probe_load_balancers(self._balancers, self._fleet.options).items()
            if isinstance(server, str) or server.run_id != group.servers[new].run_id
        ]
        if self._balancers:
            raise OperationError(f"{', '.join(map(str, self._balancers))} does not route to {new}.")
