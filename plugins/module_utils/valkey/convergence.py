# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Wait for a cluster to converge on membership, slot ownership and link state."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from ..errors import OperationError
from ..host.polling import Deadline, ProgressDeadline
from . import slot_ranges
from .connection import ClientPool, Command, Endpoint, ReplyError
from .sync_progress import read_sync_progress
from .topology import TopologySummary, parse_cluster_nodes, parse_info, parse_topology_summary

POLL_SECONDS = 0.03
PROGRESS_SECONDS = 1.0
TRANSIENT_ERRORS = ("LOADING", "MASTERDOWN", "BUSY")
CLUSTER_INFO, CLUSTER_NODES, REPLICATION_INFO = ("CLUSTER", "INFO"), ("CLUSTER", "NODES"), ("INFO", "replication")

# Yields the reasons why the server that sent a reply has not converged.
ReplyCheck = Callable[[str], Iterable[str]]


@dataclass(frozen=True)
class ConvergenceProblem:
    """The reason why a server has not converged yet."""

    endpoint: Endpoint
    reason: str


def build_timeout_error(seconds: float, disagreements: Sequence[ConvergenceProblem]) -> OperationError:
    """Build the error for a convergence timeout."""
    reasons = "; ".join(f"{item.endpoint}: {item.reason}" for item in disagreements[:5])
    return OperationError(
        f"The cluster did not converge within {seconds:.0f} s: {reasons}",
        "Check that all nodes can reach each other's client and cluster bus ports, then rerun the playbook.",
    )


class ConvergenceWaiter:
    """Convergence checks. wait_timeout is the number of seconds to wait for each condition while no server is loading or
    synchronizing data.

    The methods raise ValkeyError, and OperationError if they time out.
    """

    def __init__(self, clients: ClientPool, *, wait_timeout: float = 120.0) -> None:
        self.clients = clients
        self.wait_timeout = wait_timeout

    def await_topology_agreement(self, endpoints: Sequence[Endpoint], replicas: Iterable[str] = ()) -> None:
        """Wait until the servers agree on membership, slot owners, roles and epochs, and the links of these replica IDs are up."""
        self._poll_until_converged(lambda: self.find_unconverged_nodes(endpoints, set(replicas)), endpoints)

    def await_clusterdown_cleared(self, endpoints: Sequence[Endpoint]) -> None:
        """Wait until the servers accept requests. After a restart or network partition, a server returns CLUSTERDOWN for up to 5 s.

        Source: clusterUpdateState of Valkey 8.1 (CLUSTER_WRITABLE_DELAY, CLUSTER_MAX_REJOIN_DELAY).
        """
        self._poll_until_converged(lambda: self.find_clusterdown_nodes(endpoints), endpoints)

    def await_cluster_ok(self, endpoints: Sequence[Endpoint]) -> None:
        """Wait for full membership and, if all slots are assigned, for cluster_state ok."""
        self._await_check(endpoints, CLUSTER_INFO, partial(_check_ready, members=len(endpoints)))

    def await_node_discovery(self, endpoints: Sequence[Endpoint]) -> None:
        """Wait until every server has discovered all nodes and slot owners."""
        self._await_check(endpoints, CLUSTER_INFO, partial(_check_discovery, members=len(endpoints)))

    def await_slot_owners(self, endpoints: Sequence[Endpoint], slots: Iterable[int]) -> None:
        """Wait until every server lists an owner for these slots. A server rejects keys in slots that it considers unassigned.

        A recent CLUSTER ADDSLOTS takes time to propagate through gossip.
        Source: getNodeByQuery of Valkey 8.1 (CLUSTER_REDIR_DOWN_UNBOUND, "CLUSTERDOWN Hash slot not served").
        """
        self._await_check(endpoints, CLUSTER_NODES, partial(_check_slot_owners, slots=frozenset(slots)))

    def await_failure_flags_cleared(self, endpoints: Sequence[Endpoint], nodes: Collection[str]) -> None:
        """Wait until no server flags these node IDs as failed.

        A primary that has returned keeps the flag for up to twice the node timeout, and its replica can be elected until then.
        Source: clearNodeFailureIfNeeded of Valkey 8.1.
        """
        self._await_check(endpoints, CLUSTER_NODES, partial(_check_failure_flags, nodes=nodes))

    def await_promotion(self, endpoint: Endpoint) -> None:
        """Wait until a server is a primary."""
        self._await_check([endpoint], CLUSTER_NODES, _check_promotion)

    def find_unconverged_nodes(self, endpoints: Sequence[Endpoint], replicas: set[str]) -> list[ConvergenceProblem]:
        """Return the current disagreements, running the cheapest checks first."""
        if unready := self._run_check(endpoints, CLUSTER_INFO, partial(_check_ready, members=len(endpoints))):
            return unready
        replies = self._query_servers(endpoints, CLUSTER_NODES)
        if errors := [ConvergenceProblem(e, r.problem) for e, r in replies.items() if isinstance(r, ReplyError)]:
            return errors
        summaries = {endpoint: parse_topology_summary(reply) for endpoint, reply in replies.items()}
        problems = [ConvergenceProblem(e, reason) for e, s in summaries.items() for reason in _check_bus_links(s)]
        common = next(iter(summaries.values())).signature
        problems += [
            ConvergenceProblem(e, "reports a different topology") for e, s in summaries.items() if s.signature != common
        ]
        attached = [endpoint for endpoint, summary in summaries.items() if summary.own_id in replicas]
        return problems or self._run_check(attached, REPLICATION_INFO, _check_replication_link)

    def find_clusterdown_nodes(self, endpoints: Sequence[Endpoint]) -> list[ConvergenceProblem]:
        """Return the servers whose cluster_state is not ok."""
        return self._run_check(endpoints, CLUSTER_INFO, _check_cluster_state)

    def _await_check(self, endpoints: Sequence[Endpoint], command: Command, check: ReplyCheck) -> None:
        self._poll_until_converged(lambda: self._run_check(endpoints, command, check), endpoints)

    def _run_check(
        self, endpoints: Sequence[Endpoint], command: Command, check: ReplyCheck
    ) -> list[ConvergenceProblem]:
        return [
            ConvergenceProblem(endpoint, reason)
            for endpoint, reply in self._query_servers(endpoints, command).items()
            for reason in ([reply.problem] if isinstance(reply, ReplyError) else check(reply))
        ]

    def _poll_until_converged(
        self, find_problems: Callable[[], list[ConvergenceProblem]], endpoints: Sequence[Endpoint]
    ) -> None:
        deadline, next_sample = ProgressDeadline(self.wait_timeout), Deadline(PROGRESS_SECONDS)
        while problems := find_problems():
            if next_sample.is_expired:
                deadline.record(read_sync_progress(self.clients, endpoints))
                next_sample.restart()
            if not deadline.wait_to_retry(max(POLL_SECONDS, len(endpoints) * 0.001)):
                raise build_timeout_error(deadline.elapsed, problems)

    def _query_servers(self, endpoints: Sequence[Endpoint], command: Command) -> dict[Endpoint, Any]:
        """Query multiple servers. Transient errors are returned as ReplyError instead of being raised."""
        replies = {}
        for endpoint, [reply] in self.clients.run_pipelines({e: [command] for e in endpoints}).items():
            if isinstance(reply, ReplyError) and reply.code not in TRANSIENT_ERRORS:
                raise reply
            replies[endpoint] = reply
        return replies


def _check_ready(reply: str, members: int) -> Iterator[str]:
    info = parse_info(reply)
    if int(info["cluster_known_nodes"]) < members:
        yield f"lists {info['cluster_known_nodes']} of {members} nodes"
    elif int(info["cluster_slots_assigned"]) == slot_ranges.SLOT_COUNT:
        yield from _check_cluster_state(reply)


def _check_cluster_state(reply: str) -> Iterator[str]:
    if parse_info(reply)["cluster_state"] != "ok":
        yield "cluster_state is not ok"


def _check_discovery(reply: str, members: int) -> Iterator[str]:
    info = parse_info(reply)
    nodes, slots = int(info["cluster_known_nodes"]), int(info["cluster_slots_assigned"])
    if nodes < members or slots < slot_ranges.SLOT_COUNT:
        yield f"lists {nodes} of {members} nodes and {slots} assigned slots"


def _check_slot_owners(reply: str, slots: frozenset[int]) -> Iterator[str]:
    if unowned := slots - parse_cluster_nodes(reply).slot_owners.keys():
        yield f"lists no owner for slot {min(unowned)}"


def _check_replication_link(reply: str) -> Iterator[str]:
    if parse_info(reply).get("master_link_status") != "up":
        yield "replication link is down"


def _check_failure_flags(reply: str, nodes: Collection[str]) -> Iterator[str]:
    for node in parse_cluster_nodes(reply).nodes:
        if node.is_failed and node.id in nodes:
            yield f"flags {node.address}:{node.port} as failed"


def _check_promotion(reply: str) -> Iterator[str]:
    if not parse_cluster_nodes(reply).myself.is_primary:
        yield "did not take over from its primary"


def _check_bus_links(summary: TopologySummary) -> Iterator[str]:
    if summary.has_handshake:
        yield "handshake still in progress"
    elif summary.unlinked_addresses:
        yield f"has no link to {', '.join(summary.unlinked_addresses[:3])}"
