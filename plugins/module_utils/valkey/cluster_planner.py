# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build a plan from the declared cluster topology and the actual server states. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction

from ..errors import OperationError
from ..formatting import format_count
from . import placement, slot_planner, slot_ranges, slot_repair
from .connection import Endpoint
from .functions import PlannedLibraryLoad
from .placement import Placement, PlacementCandidate
from .slot_planner import SlotDistribution, SlotMove
from .slot_ranges import Ranges
from .topology import ClusterView, DisplayNames, ServerInfo


class SlotConflictError(OperationError):
    """Two primaries claim the same slot. The conflict resolves automatically if they can reach each other."""


@dataclass(frozen=True)
class DeclaredNode:
    """A node as declared in the inventory.

    endpoint: used by both the modules and the other servers. host: the machine it runs on. weight: its share of slots as a primary.
    role: `primary`, `replica` or empty. pinned: slots that it must own. present: False if the node is being removed.
    """

    endpoint: Endpoint
    host: str
    zone: str = ""
    weight: Fraction = Fraction(1)
    role: str = ""
    pinned: Ranges = ()
    present: bool = True

    @property
    def name(self) -> str:
        """The display name, host:port."""
        return f"{self.host}:{self.endpoint.port}"


@dataclass(frozen=True)
class NodeState:
    """The observed state of a server. original_sync_delay is set only during an incomplete cluster formation; see gossip_settings.

    slot_key_counts: key counts across all databases for slots with unclear ownership (slot_repair.find_ambiguous_slots).
    databases: the number of databases. libraries: function library code by name, if it was queried.
    """

    view: ClusterView
    server: ServerInfo
    original_sync_delay: int | None = None
    slot_key_counts: Mapping[int, int] = field(default_factory=dict)
    databases: int = 1
    libraries: Mapping[str, str] = field(default_factory=dict)

    @property
    def id(self) -> str:
        """The node ID."""
        return self.view.myself.id


NodeStates = Mapping[Endpoint, NodeState]


def map_node_endpoints(states: NodeStates) -> dict[str, Endpoint]:
    """Return the endpoints by node ID."""
    return {state.id: endpoint for endpoint, state in states.items()}


@dataclass(frozen=True)
class ClusterPlan:
    """The steps to apply, in order. Nodes are identified by ID.

    restore_gossip: servers with gossip settings left over from an interrupted formation. meet: nodes to join to the cluster.
    stabilize: slots whose migration state is cleared, by primary. repair: interrupted migrations to complete.
    reset: replicas to reset to empty primaries. promote: the replica to promote, by primary.
    assign: unowned slots to assign. replicate: the new primary, by replica. load: function libraries missing on migration targets.
    move: slots to migrate. forget: nodes to remove from the cluster.
    """

    restore_gossip: tuple[str, ...] = ()
    meet: tuple[str, ...] = ()
    stabilize: Mapping[str, Ranges] = field(default_factory=dict)
    repair: tuple[SlotMove, ...] = ()
    reset: tuple[str, ...] = ()
    promote: Mapping[str, str] = field(default_factory=dict)
    assign: tuple[SlotMove, ...] = ()
    replicate: Mapping[str, str] = field(default_factory=dict)
    load: tuple[PlannedLibraryLoad, ...] = ()
    move: tuple[SlotMove, ...] = ()
    forget: tuple[str, ...] = ()
    is_new_cluster: bool = False

    @property
    def is_empty(self) -> bool:
        """True if there is nothing to do."""
        return self == ClusterPlan(is_new_cluster=self.is_new_cluster)

    def format_steps(self, names: Mapping[str, str]) -> list[str]:
        """Format the plan for display, one line per step."""
        names = DisplayNames(names)
        return [
            *(f"restore the ping interval of {names[node]}" for node in self.restore_gossip),
            *(f"meet {names[node]}" for node in self.meet),
            *(
                f"clear the migration state of {slot_ranges.format_ranges(marked)} on {names[node]}"
                for node, marked in self.stabilize.items()
            ),
            *(f"finish {line}" for line in slot_planner.format_moves(self.repair, names)),
            *(f"reset replica {names[node]} and make it the primary of a new shard" for node in self.reset),
            *(f"fail over {names[old]} -> {names[new]}" for old, new in self.promote.items()),
            *(f"{move.slots} -> {names[move.target]}" for move in self.assign),
            *(f"load library {item.name} on {names[item.node]}" for item in self.load),
            *slot_planner.format_moves(self.move, names),
            *(f"{names[replica]} replicates {names[primary]}" for replica, primary in self.replicate.items()),
            *(f"forget {names[node]}" for node in self.forget),
        ]


def validate_declared_nodes(declared: Sequence[DeclaredNode]) -> None:
    """Raise OperationError when a node is listed twice, has a negative weight, or shares a pinned slot with another."""
    for endpoint, number in Counter(node.endpoint for node in declared).items():
        if number > 1:
            raise OperationError(f"Node {endpoint} is listed {number} times", "List each node only once.")
    pinned: dict[int, str] = {}
    for node in declared:
        if node.weight < 0:
            raise OperationError(
                f"{node.name} has a negative weight ({float(node.weight):g})", "Use 0 to drain a node."
            )
        duplicates = [
            slot for slot in slot_ranges.iter_slots(node.pinned) if pinned.setdefault(slot, node.name) != node.name
        ]
        if duplicates:
            raise OperationError(
                f"Slots {slot_ranges.format_slots(duplicates)} are pinned to both {pinned[duplicates[0]]} and {node.name}",
                "Pin each slot to only one node.",
            )


def map_display_names(declared: Sequence[DeclaredNode], states: NodeStates) -> DisplayNames:
    """Return display names by node ID. Undeclared nodes are shown as address:port."""
    names = {node.id: node.endpoint for state in states.values() for node in state.view.members if node.has_address}
    return DisplayNames(names | {states[node.endpoint].id: node.name for node in declared if node.endpoint in states})


class _DeclaredNodeIndex:
    """The declared nodes matched to their observed states, with the checks required before planning."""

    def __init__(self, declared: Sequence[DeclaredNode], states: NodeStates) -> None:
        self.declared = declared
        self.states = states
        self.node_of = {states[node.endpoint].id: node for node in declared if node.endpoint in states}
        self.by_id = {state.id: state for state in states.values()}
        self.names = map_display_names(declared, states)
        self.present = [state_id for state_id, node in self.node_of.items() if node.present]

    def check_unique_ids(self) -> None:
        """Reject a node that is declared twice."""
        seen: dict[str, DeclaredNode] = {}
        for node in self.declared:
            state = self.states.get(node.endpoint)
            if state and (other := seen.setdefault(state.id, node)) is not node:
                raise OperationError(
                    f"{node.endpoint} and {other.endpoint} are the same node, {state.id}", "List each node only once."
                )

    def check_undeclared_members(self, *, forget_failed: bool) -> tuple[str, ...]:
        """Reject undeclared members, and return the failed ones that can be forgotten."""
        dead: dict[str, None] = {}
        for state in self.list_member_states():
            for node in state.view.members:
                if node.id in self.node_of:
                    continue
                if (node.is_failed or not node.has_address) and not node.slots and forget_failed:
                    dead[node.id] = None
                    continue
                raise OperationError(
                    f"{self.names[state.id]} belongs to a cluster that includes undeclared node {node.endpoint} ({node.id}"
                    f"{', down' if node.is_failed else ''}{', owns slots' if node.slots else ''})",
                    "Declare the node as present or absent. If it has failed and owns no slots, set forget_failed to remove it.",
                )
        return tuple(dead)

    def list_member_states(self) -> list[NodeState]:
        """Return the states of the remaining nodes, and of departing nodes that are still members."""
        return [s for s in self.states.values() if s.id in self.present or not s.view.is_isolated]

    def check_single_cluster(self) -> None:
        """Reject nodes from different clusters. Groups without keys are treated as fragments of an interrupted formation."""
        groups = self.find_connected_groups()
        formed = [group for group in groups if any(self.by_id[node].view.myself.slots for node in group)]
        with_keys = [group for group in formed if any(self.by_id[node].server.keys for node in group)]
        claimed = Counter(
            slot
            for group in formed
            for node in group
            for slot in slot_ranges.iter_slots(self.by_id[node].view.myself.slots)
        )
        clash = len(formed) > 1 and (len(with_keys) > 0 or max(claimed.values()) > 1)
        if clash:
            smallest, *others = sorted(formed, key=len)
            raise OperationError(
                f"{', '.join(sorted(self.names[node] for node in smallest))} and"
                f" {', '.join(sorted(self.names[node] for node in others[-1]))} belong to different clusters",
                "Declare nodes from only one cluster. To move a node to another cluster, run CLUSTER RESET HARD on it first.",
            )
        for node in self.present:
            state = self.by_id[node]
            if state.view.is_isolated and state.server.keys and not state.view.myself.slots:
                raise OperationError(
                    f"{self.names[node]} is not empty: it contains {format_count(state.server.keys, 'key')}",
                    "Run FLUSHALL on the node, or remove it from the list of nodes.",
                )

    def find_connected_groups(self) -> list[set[str]]:
        """Group the declared nodes into connected components."""
        groups: list[set[str]] = []
        for state in self.list_member_states():
            group = {node.id for node in state.view.members if node.id in self.node_of} | {state.id}
            disjoint = [other for other in groups if not other & group]
            groups = [*disjoint, group.union(*(other for other in groups if other & group))]
        return groups


class ClusterPlanner:
    """Planner for a declared topology and a snapshot of server states.

    replicas: minimum number of replicas per primary. balance: whether to rebalance slots.
    forget_failed: whether to remove failed, undeclared nodes that own no slots.
    """

    def __init__(
        self,
        declared: Sequence[DeclaredNode],
        states: NodeStates,
        *,
        replicas: int,
        balance: bool = True,
        forget_failed: bool = False,
    ) -> None:
        self._nodes = _DeclaredNodeIndex(declared, states)
        self.names = self._nodes.names
        self._replicas = replicas
        self._balance = balance
        self._forget_failed = forget_failed

    def plan(self) -> ClusterPlan:
        """Return the plan. Raises OperationError if the declared topology cannot be reached."""
        self._nodes.check_unique_ids()
        dead = self._nodes.check_undeclared_members(forget_failed=self._forget_failed)
        self._nodes.check_single_cluster()
        owned = collect_owned_slots(self._nodes.list_member_states())
        requested = placement.plan_placement(self._build_role_candidates(owned), self._replicas)
        gossip = tuple(node for node, state in self._nodes.by_id.items() if state.original_sync_delay is not None)
        repair = plan_slot_repair(self._nodes.by_id, owned, self.names)
        if not repair.is_empty:
            return replace(repair, restore_gossip=gossip, meet=self._plan_joins())
        if reset := self._plan_replica_resets(requested):
            return ClusterPlan(restore_gossip=gossip, reset=reset)
        distribution = self._plan_slot_distribution(owned, requested)
        draining = {move.source for move in distribution.moves}
        return ClusterPlan(
            restore_gossip=gossip,
            meet=self._plan_joins(),
            promote=requested.promotions,
            assign=distribution.assignments,
            replicate=self._plan_replication(requested, draining),
            move=distribution.moves,
            forget=(*dead, *self._plan_removals(draining)),
            is_new_cluster=not owned,
        )

    def list_remaining_endpoints(self, plan: ClusterPlan) -> list[Endpoint]:
        """Return the servers that will be members once the plan is applied."""
        endpoints = []
        for node in self._nodes.declared:
            state = self._nodes.states[node.endpoint]
            if node.present or not (state.view.is_isolated or state.id in plan.forget):
                endpoints.append(node.endpoint)
        return endpoints

    def _build_role_candidates(self, owned: Mapping[str, Ranges]) -> list[PlacementCandidate]:
        shard_of = {node: self._nodes.by_id[node].view.myself.primary_id or node for node in self._nodes.present}
        bound = {
            primary
            for node, primary in shard_of.items()
            if primary in self._nodes.by_id and self._has_newer_major_version(node, primary)
        }
        candidates = []
        for node in self._nodes.present:
            declared, primary = self._nodes.node_of[node], shard_of[node]
            hint = declared.role
            if primary in bound:
                # Do not demote a primary that runs an older version than its replica, because it could not replicate from it.
                hint = placement.PRIMARY if node == primary else ""
            candidates.append(
                PlacementCandidate(node, declared.host, declared.zone, hint, primary if primary in owned else "")
            )
        return candidates

    def _has_newer_major_version(self, node: str, other: str) -> bool:
        return self._nodes.by_id[node].server.version[:1] > self._nodes.by_id[other].server.version[:1]

    def _plan_slot_distribution(self, owned: Mapping[str, Ranges], requested: Placement) -> slot_planner.SlotPlan:
        """Plan the slot distribution based on ownership after the promotions."""
        after: dict[str, Ranges] = {requested.promotions.get(node, node): claimed for node, claimed in owned.items()}
        weights = {node: self._nodes.node_of[node].weight for node in requested.primaries}
        pins = {
            node: self._nodes.node_of[node].pinned for node in requested.primaries if self._nodes.node_of[node].pinned
        }
        for node, declared in self._nodes.node_of.items():
            if declared.pinned and node not in requested.primaries and declared.present:
                raise OperationError(
                    f"Slots {slot_ranges.format_ranges(declared.pinned)} are pinned to {declared.name}, which is a replica",
                    "Set its role to primary, or pin the slots to a primary.",
                )
        plan_slots = slot_planner.plan_rebalance if self._balance or not owned else slot_planner.plan_required_moves
        return plan_slots(after, SlotDistribution(weights, pins))

    def _plan_replica_resets(self, requested: Placement) -> tuple[str, ...]:
        """Return the replicas that must start a new shard, such as drained primaries that automatically became replicas."""
        new_primaries = {*requested.primaries} - {*requested.promotions.values()}
        return tuple(
            node
            for node in self._nodes.present
            if node in new_primaries and self._nodes.by_id[node].view.myself.is_replica
        )

    def _plan_replication(self, requested: Placement, draining: Iterable[str]) -> dict[str, str]:
        """Return the replicas to attach to a new primary, excluding nodes that must be drained first."""
        waiting = {*draining, *requested.promotions}
        return {
            replica: primary
            for replica, primary in requested.primary_by_replica.items()
            if self._nodes.by_id[replica].view.myself.primary_id != primary
            and replica not in waiting
            # After a promotion, the old primary and the shard's other replicas are reconfigured automatically.
            and requested.promotions.get(self._nodes.by_id[replica].view.myself.primary_id or "") != primary
        }

    def _plan_joins(self) -> tuple[str, ...]:
        """Return the nodes to introduce with CLUSTER MEET, excluding the core group that they will join."""
        everyone = set(self._nodes.present)
        if all(everyone <= {m.id for m in self._nodes.by_id[node].view.members} for node in self._nodes.present):
            return ()
        groups = [group & everyone for group in self._nodes.find_connected_groups() if group & everyone]
        core = max(groups, key=lambda group: (any(self._nodes.by_id[n].view.myself.slots for n in group), len(group)))
        known = {m.id for node in core for m in self._nodes.by_id[node].view.members}
        joining = [node for node in self._nodes.present if node not in core or node not in known]
        return tuple(joining or self._nodes.present)

    def _plan_removals(self, draining: Iterable[str]) -> list[str]:
        return [
            node
            for node, declared in self._nodes.node_of.items()
            if not declared.present and not self._nodes.by_id[node].view.is_isolated and node not in set(draining)
        ]


def reject_moves_to_older_major(plan: ClusterPlan, states: NodeStates, names: Mapping[str, str]) -> None:
    """Raise OperationError if the plan sends data to a server with an older major version, which could not read it."""
    version = {state.id: state.server for state in states.values()}
    transfers = [
        *((move.source, move.target, "Cannot migrate slots") for move in (*plan.repair, *plan.move)),
        *((primary, replica, "Cannot replicate") for replica, primary in plan.replicate.items()),
    ]
    for source, target, what in transfers:
        if version[source].version[:1] > version[target].version[:1]:
            older, newer = names.get(target, target), names.get(source, source)
            raise OperationError(
                f"{what} from {newer} ({version[source].version_text}) to {older} ({version[target].version_text}): Valkey cannot"
                " read data from a newer major version",
                f"Upgrade {older} first with update.yml.",
            )


def collect_owned_slots(states: Iterable[NodeState]) -> dict[str, Ranges]:
    """Return the slots that each node claims to own. Raises SlotConflictError."""
    owned = {state.id: state.view.myself.slots for state in states if state.view.myself.slots}
    claims = Counter(slot for claimed in owned.values() for slot in slot_ranges.iter_slots(claimed))
    duplicates = slot_ranges.collapse_slots(slot for slot, number in claims.items() if number > 1)
    if duplicates:
        raise SlotConflictError(
            f"Slots {slot_ranges.format_ranges(duplicates)} have two owners",
            "Valkey normally resolves this conflict within seconds. If it persists, check that all nodes can reach each"
            " other's cluster bus ports, then rerun the playbook.",
        )
    return owned


def plan_slot_repair(
    by_id: Mapping[str, NodeState], owned: Mapping[str, Ranges], names: Mapping[str, str]
) -> ClusterPlan:
    """Plan the repair of open and unowned slots. Raises OperationError."""
    owner_of = {slot: node for node, claimed in owned.items() for slot in slot_ranges.iter_slots(claimed)}
    members = {
        node: slot_repair.NodeSlotState(state.view.myself, state.slot_key_counts) for node, state in by_id.items()
    }
    repair = slot_repair.RepairPlanner(members, owner_of, names).plan()
    return ClusterPlan(stabilize=repair.stabilize, repair=merge_adjacent_moves(repair.moves), assign=repair.assign)


def merge_adjacent_moves(moves: Sequence[SlotMove]) -> tuple[SlotMove, ...]:
    """Merge adjacent moves that have the same source and target."""
    merged: list[SlotMove] = []
    for move in moves:
        last = merged[-1] if merged else None
        if last and last.last + 1 == move.first and (last.source, last.target) == (move.source, move.target):
            merged[-1] = SlotMove(last.first, move.last, move.source, move.target)
        else:
            merged.append(move)
    return tuple(merged)


def format_topology(states: NodeStates, names: Mapping[str, str]) -> list[str]:
    """Format the topology for diff output, one line per node."""
    alone = [state.id for state in states.values() if state.view.is_isolated and not state.view.myself.slots]
    return format_planned_topology(states, ClusterPlan(), names, alone)


def format_planned_topology(
    states: NodeStates, plan: ClusterPlan, names: Mapping[str, str], leaving: Iterable[str] = ()
) -> list[str]:
    """Format the topology that results from a plan, one line per node. leaving: IDs of the nodes that end up outside the cluster."""
    primary_of = {state.id: state.view.myself.primary_id for state in states.values()}
    owned = {state.id: set(slot_ranges.iter_slots(state.view.myself.slots)) for state in states.values()}
    for old, new in plan.promote.items():
        owned[new], owned[old] = owned[old], set()
        for replica, primary in primary_of.items():
            primary_of[replica] = new if primary == old else primary
        primary_of[new], primary_of[old] = None, new
    for move in (*plan.repair, *plan.assign, *plan.move):
        moved = set(slot_ranges.iter_slots([move.slots]))
        for claimed in owned.values():
            claimed.difference_update(moved)
        owned[move.target] |= moved
    primary_of.update(plan.replicate)
    absent = set(leaving)
    lines = []
    for node, primary in primary_of.items():
        name = names.get(node, node)
        if node in absent:
            lines.append(f"{name} alone")
        elif primary:
            lines.append(f"{name} replica of {names.get(primary, primary)}")
        else:
            lines.append(f"{name} primary {slot_ranges.format_slots(owned[node]) or 'without slots'}")
    return sorted(lines)
