# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The reconciliation loop shared by valkey_cluster and valkey_slots."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from ...errors import OperationError
from ...host.polling import retry
from ...host.progress.progress_file import ProgressFile
from .. import cluster_planner, cluster_state, databases, functions, slot_planner, slot_ranges
from ..cluster_planner import ClusterPlan, NodeStates, SlotConflictError, map_node_endpoints
from ..cluster_state import build_migration_members, has_converged
from ..connection import ClientPool, Endpoint
from ..convergence import POLL_SECONDS, ConvergenceWaiter
from ..functions import PlannedLibraryLoad
from ..membership import MembershipManager
from ..migration import MigrationContext, MigrationResult
from ..slot_planner import SlotMove
from ..topology import DisplayNames, parse_info, parse_server_version
from . import atomic_migration, engines, large_keys, memory_check

MAX_ROUNDS = 8
# Time allowed for gossip to resolve conflicting slot ownership.
CONFLICT_SECONDS = 10.0
# Read timeout for migration connections, long enough to MIGRATE a large key.
MIGRATE_SECONDS = 70.0

# Documented in the holdfast.persistence.valkey.moves fragment.
MOVE_OPTIONS: dict[str, Any] = {
    "time_budget": {"type": "float", "default": 0.0},
    "migration": {"type": "str", "choices": list(engines.METHODS), "default": engines.AUTO},
    "keys_per_second": {"type": "int", "no_log": False},
    "max_p99": {"type": "float"},
    "check_memory": {"type": "bool", "default": True},
    "max_key_mib": {"type": "int", "default": 64, "no_log": False},
    "wait_timeout": {"type": "float", "default": 120.0},
}


class TopologyPlanner(Protocol):
    """The interface of ClusterPlanner and AssignmentPlanner. names maps node IDs to display names."""

    names: DisplayNames

    def plan(self) -> ClusterPlan:
        """Return the plan."""

    def list_remaining_endpoints(self, plan: ClusterPlan) -> list[Endpoint]:
        """Return the servers that will be members once the plan is applied."""


@dataclass
class ReconcileReport:
    """The accumulated results of a run."""

    plan: list[str] = field(default_factory=list)
    done: list[str] = field(default_factory=list)
    before: list[str] = field(default_factory=list)
    remaining: int = 0
    slots_moved: int = 0
    keys_moved: int = 0
    bytes_moved: int = 0
    migration: str = ""
    notes: list[str] = field(default_factory=list)
    seconds: float = 0.0
    formed: bool = False

    def to_dict(self) -> dict[str, Any]:
        """Return the result fields shared by both modules."""
        shared = {name: value for name, value in vars(self).items() if name not in ("before", "seconds", "formed")}
        return {
            **shared,
            "keys_per_second": round(self.keys_moved / self.seconds, 1) if self.seconds else 0.0,
            "seconds_left": round(self.seconds / self.slots_moved * self.remaining, 1) if self.slots_moved else None,
        }

    def add_migration_result(self, outcome: MigrationResult) -> None:
        """Add the outcome of a migration to the totals."""
        self.slots_moved += sum(move.count for move in outcome.done)
        self.keys_moved += outcome.keys
        self.bytes_moved += outcome.bytes
        self.migration = outcome.method or self.migration
        self.notes += outcome.notes
        self.seconds += outcome.seconds
        self.remaining = sum(move.count for move in outcome.remaining)


def validate_migration_limits(params: Mapping[str, Any]) -> None:
    """Raise OperationError if a limit in MOVE_OPTIONS is invalid."""
    for name in ("keys_per_second", "max_p99"):
        if params[name] is not None and params[name] <= 0:
            raise OperationError(
                f"{name} is {params[name]}, but must be greater than 0", "Omit it to disable the limit."
            )
    if (budget := params["time_budget"]) < 0:
        raise OperationError(f"time_budget is {budget}, but must not be negative", "Use 0 for no limit.")


class ClusterReconciler:
    """Observe, plan and apply repeatedly until the cluster reaches the desired state.

    params: see MOVE_OPTIONS.
    """

    def __init__(
        self,
        params: Mapping[str, Any],
        clients: ClientPool,
        endpoints: Sequence[Endpoint],
        create_planner: Callable[[NodeStates], TopologyPlanner],
    ) -> None:
        self.params, self.clients, self.endpoints, self.create_planner = params, clients, endpoints, create_planner
        self.convergence = ConvergenceWaiter(clients, wait_timeout=params["wait_timeout"])
        self.membership = MembershipManager(clients, self.convergence)
        self._migration_clients = ClientPool(
            replace(clients.options, timeout=max(clients.options.timeout, MIGRATE_SECONDS))
        )
        self.report = ReconcileReport()

    def run(
        self, check_mode: bool, absent: Sequence[Endpoint] = ()
    ) -> tuple[NodeStates, TopologyPlanner, dict[str, Any]]:
        """Reconcile, or only plan in check mode. Return the last states, their planner and the module result.

        absent: the servers that are declared absent. Raises OperationError, ValkeyError.
        """
        if check_mode:
            states, planner, plan = retry(self._observe_and_plan, SlotConflictError, CONFLICT_SECONDS, POLL_SECONDS)
            leaving = [states[endpoint].id for endpoint in absent]
            after = cluster_planner.format_planned_topology(states, plan, planner.names, leaving)
            changed = not plan.is_empty
        else:
            with self._migration_clients:
                states, planner = self._reconcile()
            after = cluster_planner.format_topology(states, planner.names)
            changed = bool(self.report.done)
        diff = {"before": "\n".join(self.report.before) + "\n", "after": "\n".join(after) + "\n"}
        return states, planner, {"changed": changed, "diff": diff, **self.report.to_dict()}

    def _observe_and_plan(self) -> tuple[NodeStates, TopologyPlanner, ClusterPlan]:
        """Query the servers and build a plan. Raises OperationError, ValkeyError."""
        states = cluster_state.query_node_states(self.clients, self.endpoints)
        planner = self.create_planner(states)
        plan = planner.plan()
        _validate_plan(self.clients, states, plan, planner.names, self.params)
        _check_key_sizes(self.clients, states, plan.move, planner.names, self.params)
        plan = replace(plan, load=_plan_function_loads(self.clients, states, plan))
        if not self.report.before:
            self.report.before = cluster_planner.format_topology(states, planner.names)
            self.report.plan = plan.format_steps(planner.names)
            self.report.formed = plan.is_new_cluster
            self.report.remaining = sum(move.count for move in (*plan.repair, *plan.move))
        return states, planner, plan

    def _reconcile(self) -> tuple[NodeStates, TopologyPlanner]:
        """Apply plans until converged or out of time, and return the final states. Raises OperationError, ValkeyError."""
        _await_running_migrations(self.clients, self.endpoints, self.params["wait_timeout"])
        for _round in range(MAX_ROUNDS):
            states, planner, plan = retry(self._observe_and_plan, SlotConflictError, CONFLICT_SECONDS, POLL_SECONDS)
            if plan.is_empty:
                self.report.remaining = 0
                remaining = planner.list_remaining_endpoints(plan)
                if flagged := cluster_state.find_failed_primaries(states, remaining):
                    self.convergence.await_failure_flags_cleared(remaining, flagged)
                    continue
                if has_converged(states, remaining):
                    # A freshly started server reports the correct topology before it accepts requests.
                    self.convergence.await_cluster_ok(remaining)
                else:
                    self.convergence.await_topology_agreement(remaining)
                return states, planner
            if not self._apply_plan(states, planner, plan):
                return cluster_state.query_node_states(self.clients, self.endpoints), planner
        pending = ", ".join(plan.format_steps(planner.names)[:5])
        raise OperationError(
            f"The cluster did not converge after {MAX_ROUNDS} attempts. Pending steps: {pending}",
            "Check that no other tool is changing the slots, then rerun the playbook",
        )

    def _apply_plan(self, states: NodeStates, planner: TopologyPlanner, plan: ClusterPlan) -> bool:
        """Apply a plan. Return False if the time budget ran out before all slots were moved."""
        endpoint_of = map_node_endpoints(states)
        remaining = planner.list_remaining_endpoints(plan)

        def record_steps(**steps: Any) -> None:
            self.report.done += ClusterPlan(**steps).format_steps(planner.names)

        functions.load_libraries(self.clients, plan.load, endpoint_of)
        record_steps(load=plan.load)
        self.membership.gossip.restore_settings(endpoint_of[node] for node in plan.restore_gossip)
        record_steps(restore_gossip=plan.restore_gossip)
        if plan.reset:
            self.membership.reset_replicas(states, plan.reset)
            record_steps(reset=plan.reset)
        elif plan.repair or plan.stabilize:
            self.membership.clear_slot_migrations(states, plan.stabilize)
            record_steps(stabilize=plan.stabilize)
            if plan.repair:
                touched = _list_move_endpoints(plan.repair, endpoint_of)
                self.convergence.await_slot_owners(touched, slot_ranges.iter_slots(move.slots for move in plan.repair))
                self.convergence.await_cluster_ok(touched)
                return self._migrate_slots(states, planner, plan, plan.repair, "finish ")
        elif plan.promote:
            self.membership.promote_replicas(states, plan.promote, remaining)
            record_steps(promote=plan.promote)
        elif plan.meet or plan.assign or plan.replicate:
            self.membership.join_nodes(states, plan, remaining)
            record_steps(meet=plan.meet, assign=plan.assign, replicate=plan.replicate)
        elif plan.move:
            self.convergence.await_clusterdown_cleared(_list_move_endpoints(plan.move, endpoint_of))
            return self._migrate_slots(states, planner, plan, plan.move)
        else:
            self.membership.remove_nodes(states, plan.forget)
            record_steps(forget=plan.forget)
        return True

    def _migrate_slots(
        self,
        states: NodeStates,
        planner: TopologyPlanner,
        plan: ClusterPlan,
        moves: Sequence[SlotMove],
        prefix: str = "",
    ) -> bool:
        left = max(0.0, (self.params["time_budget"] or math.inf) - self.report.seconds)
        # Open slots come from a key-by-key migration and must be completed the same way.
        method = engines.KEYS if prefix else self.params["migration"]
        with ProgressFile("Moving slots", unit="slots", total=sum(move.count for move in moves)) as note:
            context = MigrationContext(
                self._migration_clients,
                build_migration_members(states),
                lambda slots, total, keys: note.publish(slots, total, f"{keys:,} keys"),
                self.params["keys_per_second"],
                self.params["max_p99"],
            )
            outcome = engines.migrate_slots(context, moves, left, method)
        self.report.add_migration_result(outcome)
        moved = cluster_planner.merge_adjacent_moves(outcome.done)
        self.report.done += [prefix + line for line in slot_planner.format_moves(moved, planner.names)]
        self.convergence.await_topology_agreement(planner.list_remaining_endpoints(plan))
        _check_no_failover(states, cluster_state.query_node_states(self.clients, self.endpoints), planner.names)
        return not outcome.remaining


def _plan_function_loads(clients: ClientPool, states: NodeStates, plan: ClusterPlan) -> tuple[PlannedLibraryLoad, ...]:
    """Return the libraries missing on the target nodes, where function calls would otherwise fail after the migration."""
    targets = {move.target for move in (*plan.repair, *plan.move)}
    if not targets:
        return ()
    endpoint_of = map_node_endpoints(states)
    owners = {s.id for s in states.values() if s.view.myself.is_primary and s.view.myself.slots}
    libraries = functions.read_libraries(clients, [endpoint_of[node] for node in sorted(owners | targets)])
    return functions.plan_library_loads(
        {node: libraries[endpoint_of[node]] for node in owners | targets}, owners, targets
    )


def _check_key_sizes(
    clients: ClientPool, states: NodeStates, moves: Sequence[SlotMove], names: DisplayNames, params: Mapping[str, Any]
) -> None:
    """Raise OperationError if a slot to be migrated contains a key larger than max_key_mib."""
    limit = 0 if params["migration"] == engines.ATOMIC else params["max_key_mib"] << 20
    oversized = {
        f"{key.name!r} ({memory_check.format_mebibytes(key.size)}, slot {key.slot} on {names[state.id]})"
        for endpoint, state in states.items()
        if 0 < limit < state.server.used_memory and (own := [move for move in moves if move.source == state.id])
        for key in large_keys.find_large_keys(clients.get_client(endpoint), state.server.used_databases, limit)
        if any(move.first <= key.slot <= move.last for move in own)
    }
    if oversized:
        raise OperationError(
            f"Migrating these keys could block the source node long enough to trigger a failover: {', '.join(sorted(oversized)[:10])}",
            f"The limit is {params['max_key_mib']} MiB. Split the keys, pin their slots, or raise both max_key_mib"
            " (valkey_migration_max_key_mib) and the node timeout.",
        )


def _check_no_failover(before: NodeStates, after: NodeStates, names: DisplayNames) -> None:
    """Raise OperationError if a replica was promoted while slots moved."""
    promoted = [
        names[state.id]
        for endpoint, state in after.items()
        if state.view.myself.is_primary and state.view.myself.slots and before[endpoint].view.myself.is_replica
    ]
    if promoted:
        raise OperationError(
            f"A shard failed over to {', '.join(promoted)} during slot migration, so recent writes may have been lost",
            "Check the former primary's log, then rerun the playbook to complete the migration.",
        )


def _list_move_endpoints(moves: Sequence[SlotMove], endpoint_of: Mapping[str, Endpoint]) -> list[Endpoint]:
    """Return the source and target servers."""
    return [endpoint_of[node] for node in sorted({node for move in moves for node in (move.source, move.target)})]


def _validate_plan(
    clients: ClientPool, states: NodeStates, plan: ClusterPlan, names: Mapping[str, str], params: Mapping[str, Any]
) -> None:
    """Validate the plan before changing anything. Raises OperationError."""
    cluster_planner.reject_moves_to_older_major(plan, states, names)
    by_id = {state.id: state for state in states.values()}
    engines.check_migration_method(plan.move, by_id, names, params["migration"])
    engines.require_target_databases([*plan.repair, *plan.move], by_id, names)
    servers = {node: state.server for node, state in by_id.items()}
    moves = memory_check.select_maxmemory_moves(plan.move, servers)
    if not moves or not params["check_memory"]:
        return
    endpoint_of = map_node_endpoints(states)
    loads = []
    for move in moves:
        source = clients.get_client(endpoint_of[move.source])
        counts = databases.count_slot_keys(source, range(move.first, move.last + 1))
        loads.append((move, sum(sum(numbers.values()) for numbers in counts.values())))
    memory_check.check_target_memory(loads, servers, names)


def _await_running_migrations(clients: ClientPool, endpoints: Sequence[Endpoint], timeout: float) -> None:
    """Wait for migrations started by an interrupted run or another tool, because they affect the plan."""
    replies = clients.broadcast(endpoints, "INFO", "server")
    versions = {endpoint: parse_server_version(parse_info(reply)) for endpoint, reply in replies.items()}
    supporting = [endpoint for endpoint, version in versions.items() if version >= atomic_migration.FIRST_VERSION]
    atomic_migration.await_migration_jobs(clients, supporting, timeout)
