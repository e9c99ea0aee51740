# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Apply the membership steps of a plan: assign slots, join and remove nodes, and attach and promote replicas."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import chain

from ..host.polling import Deadline, poll, wait_until
from . import gossip_settings, slot_ranges
from .cluster_planner import ClusterPlan, NodeStates, map_node_endpoints
from .connection import ClientPool, Endpoint, ReplyError, ValkeyError, raise_on_error
from .convergence import POLL_SECONDS, ConvergenceProblem, ConvergenceWaiter, build_timeout_error
from .gossip_settings import DEFAULT_INTERVAL, NODE_TIMEOUT, PING_INTERVAL, SYNC_DELAY, GossipTimeouts
from .topology import parse_info, parse_pairs

RESEND_SECONDS = 0.25
# Maximum time that servers run with a shortened node timeout.
SHORT_TIMEOUT_SECONDS = 2.0
# A departing server keeps redirecting clients until it has been idle for IDLE_SECONDS, up to a maximum of MAX_REDIRECT_SECONDS.
IDLE_SECONDS = 1.0
MAX_REDIRECT_SECONDS = 10.0


class GossipTuner:
    """Temporary gossip tuning that speeds up cluster formation."""

    def __init__(self, clients: ClientPool, convergence: ConvergenceWaiter) -> None:
        self._fleet, self._convergence = clients, convergence

    @contextmanager
    def accelerate_gossip(self, endpoints: Sequence[Endpoint]) -> Iterator[None]:
        """Speed up gossip for the duration of the block. Always restore and verify the original settings on exit."""
        self._apply_fast_settings(endpoints)
        try:
            yield
        except ValkeyError:
            # Restore the other servers even if one has failed, and report the original error.
            for endpoint in endpoints:
                with suppress(ValkeyError):
                    self.restore_settings([endpoint])
            raise
        except BaseException:
            self.restore_settings(endpoints)
            raise
        self.restore_settings(endpoints)

    def _apply_fast_settings(self, endpoints: Sequence[Endpoint]) -> None:
        requests = {}
        for endpoint, reply in self._fleet.broadcast(endpoints, "CONFIG", "GET", PING_INTERVAL, SYNC_DELAY).items():
            values = parse_pairs(reply)
            delay = int(values[SYNC_DELAY])
            if values.get(PING_INTERVAL) == str(DEFAULT_INTERVAL) and delay <= gossip_settings.MAX_SYNC_DELAY:
                interval = gossip_settings.compute_ping_interval(len(endpoints), delay, tls=self._fleet.options.tls)
                requests[endpoint] = [("CONFIG", "SET", PING_INTERVAL, interval, SYNC_DELAY, 0)]
        self._fleet.run_commands(requests)

    def restore_settings(self, endpoints: Iterable[Endpoint]) -> None:
        """Restore and verify the original settings on servers with accelerated gossip. Raises ValkeyError."""
        requests = {}
        for endpoint, (delay, timeouts) in self._query_accelerated_servers(endpoints).items():
            originals = (PING_INTERVAL, DEFAULT_INTERVAL, SYNC_DELAY, delay, NODE_TIMEOUT, timeouts.original_timeout)
            requests[endpoint] = [("CONFIG", "SET", *originals)]
        self._fleet.run_commands(requests)
        for endpoint in self._query_accelerated_servers(requests):
            remedy = f"Set it to {DEFAULT_INTERVAL} with CONFIG SET."
            raise ValkeyError(endpoint, f"{PING_INTERVAL} was not reset", remedy)

    def shorten_startup_delay(self, endpoints: Sequence[Endpoint]) -> None:
        """Shorten the delay before the primaries of a new cluster accept requests.

        A primary without slots is treated as part of a minority partition. After receiving slots, it waits for the node timeout (at
        most 5 s) before serving requests (among_minority_time in clusterUpdateState, Valkey 8.1), so the timeout is briefly lowered as
        the last step. This is skipped in large clusters, where it would trigger failure detection. Raises OperationError, ValkeyError.
        """
        if not gossip_settings.can_shorten_node_timeout(len(endpoints), tls=self._fleet.options.tls):
            return
        self._convergence.await_node_discovery(endpoints)
        not_serving = [missing.endpoint for missing in self._convergence.find_clusterdown_nodes(endpoints)]
        shortened = {
            e: t
            for e, (_delay, t) in self._query_accelerated_servers(not_serving).items()
            if t.short_timeout is not None and not t.is_timeout_shortened
        }
        if not shortened:
            return
        self._set_timeouts(
            {e: (t.interval + gossip_settings.SHORTENED_OFFSET, t.short_timeout) for e, t in shortened.items()}
        )
        wait_until(
            lambda: not self._convergence.find_clusterdown_nodes(not_serving), SHORT_TIMEOUT_SECONDS, POLL_SECONDS
        )
        self._set_timeouts({e: (t.interval, t.original_timeout) for e, t in shortened.items()})

    def _set_timeouts(self, desired: Mapping[Endpoint, tuple[int, int | None]]) -> None:
        requests = {e: [("CONFIG", "SET", PING_INTERVAL, i, NODE_TIMEOUT, t)] for e, (i, t) in desired.items()}
        self._fleet.run_commands(requests)

    def _query_accelerated_servers(self, endpoints: Iterable[Endpoint]) -> dict[Endpoint, tuple[int, GossipTimeouts]]:
        """Return the original sync delay and the timeouts of each server with accelerated gossip."""
        accelerated = {}
        for endpoint, reply in self._fleet.broadcast(endpoints, "CONFIG", "GET", PING_INTERVAL, NODE_TIMEOUT).items():
            if (delay := gossip_settings.decode_original_sync_delay(reply)) is not None:
                values = parse_pairs(reply)
                accelerated[endpoint] = delay, GossipTimeouts(int(values[PING_INTERVAL]), int(values[NODE_TIMEOUT]))
        return accelerated


class MembershipManager:
    """Operations that change membership, initial slot assignments and roles."""

    def __init__(self, clients: ClientPool, convergence: ConvergenceWaiter) -> None:
        self._fleet, self._convergence = clients, convergence
        self.gossip = GossipTuner(clients, convergence)

    def join_nodes(self, states: NodeStates, plan: ClusterPlan, remaining: Sequence[Endpoint]) -> None:
        """Apply the formation steps of a plan: set epochs, assign slots, join nodes and attach replicas.

        remaining: the current and joining members. Blocks until they have converged.
        Raises ValkeyError and OperationError.
        """
        endpoint_of = map_node_endpoints(states)
        if not plan.meet:
            self._assign_slots(plan, endpoint_of)
            self._attach_replicas(plan.replicate, endpoint_of)
            self._convergence.await_topology_agreement(remaining, replicas=plan.replicate)
            return
        with self.gossip.accelerate_gossip(remaining):
            if plan.is_new_cluster:
                self._set_epochs(states, remaining)
            self._assign_slots(plan, endpoint_of)
            self._send_meet(states, plan.meet, remaining)
            self._attach_replicas(plan.replicate, endpoint_of)
            if plan.is_new_cluster:
                self.gossip.shorten_startup_delay(remaining)
            self._convergence.await_topology_agreement(remaining, replicas=plan.replicate)

    def _set_epochs(self, states: NodeStates, endpoints: Sequence[Endpoint]) -> None:
        """Assign a unique epoch to each new node, to avoid an epoch collision whenever two primaries meet."""
        highest = max(state.view.myself.epoch for state in states.values())
        fresh = [e for e in endpoints if states[e].view.is_isolated and states[e].view.myself.epoch == 0]
        self._fleet.run_commands(
            {e: [("CLUSTER", "SET-CONFIG-EPOCH", highest + n)] for n, e in enumerate(fresh, start=1)}
        )

    def _assign_slots(self, plan: ClusterPlan, endpoint_of: Mapping[str, Endpoint]) -> None:
        bounds: dict[Endpoint, list[int]] = {}
        for move in plan.assign:
            bounds.setdefault(endpoint_of[move.target], []).extend((move.first, move.last))
        self._fleet.run_commands(
            {endpoint: [("CLUSTER", "ADDSLOTSRANGE", *words)] for endpoint, words in bounds.items()}
        )

    def _send_meet(self, states: NodeStates, joining: Sequence[str], remaining: Sequence[Endpoint]) -> None:
        """Send CLUSTER MEET for every new node from one existing member. Gossip propagates the change to the others."""
        core = [endpoint for endpoint in remaining if states[endpoint].id not in joining]
        seed = core[0] if core else remaining[0]
        others = [e for e in remaining if states[e].id in joining and e != seed]
        self._fleet.run_commands({seed: [("CLUSTER", "MEET", endpoint.address, endpoint.port) for endpoint in others]})

    def _attach_replicas(self, primary_by_replica: Mapping[str, str], endpoint_of: Mapping[str, Endpoint]) -> None:
        """Attach each replica as soon as it has discovered its primary."""
        waiting = {endpoint_of[replica]: primary for replica, primary in primary_by_replica.items()}
        deadline = Deadline(self._convergence.wait_timeout)
        while waiting:
            replies = self._fleet.run_pipelines(
                {e: [("CLUSTER", "REPLICATE", primary)] for e, primary in waiting.items()}
            )
            for endpoint, [reply] in replies.items():
                if isinstance(reply, ReplyError) and _is_unknown_node_error(reply):
                    continue
                raise_on_error(reply)
                del waiting[endpoint]
            if waiting and not deadline.wait_to_retry(POLL_SECONDS):
                reasons = [
                    ConvergenceProblem(e, f"has not discovered its primary {primary}") for e, primary in waiting.items()
                ]
                raise build_timeout_error(deadline.elapsed, reasons)

    def clear_slot_migrations(self, states: NodeStates, marked: Mapping[str, slot_ranges.Ranges]) -> None:
        """Clear migrating and importing marks on primaries and their replicas. Raises OperationError and ValkeyError."""
        endpoint_of, timeout = map_node_endpoints(states), self._convergence.wait_timeout
        slots = {node: set(slot_ranges.iter_slots(ranges)) for node, ranges in marked.items()}
        requests = {endpoint_of[node]: [("CLUSTER", "SETSLOT", s, "STABLE") for s in slots[node]] for node in slots}
        replicas = {e: slots[node] for e, state in states.items() if (node := state.view.myself.primary_id) in slots}
        # A full synchronization leaves a replica's marks in place, and Valkey 8.1 does not replicate this command until the primary
        # lists the replica as online. The replica reports its link as up before that, so repeat the command until it takes effect.
        for _attempt in poll(timeout, RESEND_SECONDS):
            self._fleet.run_commands(requests)
            views = self._fleet.query_cluster_views(replicas)
            if not (pending := [e for e in views if any(mark.slot in replicas[e] for mark in views[e].myself.marks)]):
                return
        raise build_timeout_error(timeout, [ConvergenceProblem(e, "still marks a slot as migrating") for e in pending])

    def reset_replicas(self, states: NodeStates, replicas: Sequence[str]) -> None:
        """Reset replicas to empty, standalone primaries. They keep their node IDs and rejoin later. Raises ValkeyError."""
        endpoint_of = map_node_endpoints(states)
        self._fleet.run_commands({endpoint_of[node]: [("CLUSTER", "RESET", "SOFT")] for node in replicas})

    def promote_replicas(
        self, states: NodeStates, promotions: Mapping[str, str], remaining: Sequence[Endpoint]
    ) -> None:
        """Promote replicas one at a time without losing writes.

        remaining: the servers that must converge after each promotion.
        Raises OperationError if a promotion times out, ValkeyError.
        """
        endpoint_of = map_node_endpoints(states)
        for replica in promotions.values():
            endpoint = endpoint_of[replica]
            self._fleet.get_client(endpoint).run_command("CLUSTER", "FAILOVER")
            self._convergence.await_promotion(endpoint)
            self._convergence.await_topology_agreement(remaining)

    def remove_nodes(self, states: NodeStates, leaving: Sequence[str]) -> None:
        """Remove nodes from the cluster and reset them. Raises ValkeyError.

        A reset node returns CLUSTERDOWN, which causes clients to fail or stall, so it is first given time to redirect them.
        The reset cannot be postponed after CLUSTER FORGET, because the node would rejoin the cluster.
        """
        remaining = [endpoint for endpoint, state in states.items() if state.id not in leaving]
        self._await_clients_redirected([endpoint for endpoint, state in states.items() if state.id in leaving])
        replies = self._fleet.run_pipelines({e: [("CLUSTER", "FORGET", node) for node in leaving] for e in remaining})
        for reply in chain.from_iterable(replies.values()):
            if isinstance(reply, ReplyError) and not _is_unknown_node_error(reply):
                raise reply
        self._fleet.run_commands(
            {e: [("CLUSTER", "RESET", "HARD")] for e, state in states.items() if state.id in leaving}
        )

    def _await_clients_redirected(self, endpoints: Sequence[Endpoint]) -> None:
        """Wait until the drained servers have sent no MOVED redirect for IDLE_SECONDS, up to a maximum of MAX_REDIRECT_SECONDS."""
        sent: dict[Endpoint, str] = {}
        for _attempt in poll(MAX_REDIRECT_SECONDS, IDLE_SECONDS) if endpoints else ():
            replies = self._fleet.broadcast(endpoints, "INFO", "errorstats")
            now = {endpoint: parse_info(reply).get("errorstat_MOVED", "") for endpoint, reply in replies.items()}
            if now == sent:
                return
            sent = now


def _is_unknown_node_error(error: ReplyError) -> bool:
    return "Unknown node" in error.problem or "I don't know about node" in error.problem
