# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build a plan from an operator's slot assignments and the current cluster state. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from fractions import Fraction

from ..errors import OperationError
from . import cluster_planner, slot_planner, slot_ranges
from .cluster_planner import ClusterPlan, NodeStates
from .connection import Endpoint
from .slot_planner import SlotDistribution
from .slot_ranges import Ranges
from .topology import DisplayNames


@dataclass(frozen=True)
class AssignmentRequest:
    """The requested slot assignment. Nodes are identified by ID, address:port or name.

    layout: the complete slot map. weights: the relative share of each primary (default 1).
    drain: primaries to empty. pins: (node, slots) pairs; not a mapping, because a node may be listed twice.
    """

    layout: tuple[tuple[str, Ranges], ...] = ()
    weights: Mapping[str, Fraction] = field(default_factory=dict)
    drain: tuple[str, ...] = ()
    pins: tuple[tuple[str, Ranges], ...] = ()


class AssignmentPlanner:
    """Planner for a slot assignment request.

    states: the state of every member. names: display names, keyed by address:port.
    """

    def __init__(self, request: AssignmentRequest, states: NodeStates, names: Mapping[str, str]) -> None:
        self.request = request
        self.states = states
        self.by_id = {state.id: state for state in states.values()}
        members = [node for state in states.values() for node in state.view.members if node.has_address]
        self.names = DisplayNames({node.id: names.get(node.endpoint, node.endpoint) for node in members})

    def plan(self) -> ClusterPlan:
        """Return the plan. Raises OperationError if the request cannot be satisfied."""
        desired = self._build_distribution()
        owned = cluster_planner.collect_owned_slots(self.states.values())
        repair = cluster_planner.plan_slot_repair(self.by_id, owned, self.names)
        if not repair.is_empty:
            return repair
        balanced = bool(self.request.layout or self.request.weights)
        slot_plan = (slot_planner.plan_rebalance if balanced else slot_planner.plan_required_moves)(owned, desired)
        return ClusterPlan(assign=slot_plan.assignments, move=slot_plan.moves)

    def list_remaining_endpoints(self, _plan: ClusterPlan) -> list[Endpoint]:
        """Return all servers, because assigning slots never changes membership."""
        return list(self.states)

    def _build_distribution(self) -> SlotDistribution:
        weights = {node: Fraction(1) for node in self._list_primaries()}
        weights.update({self._find_primary_id(name): weight for name, weight in self.request.weights.items()})
        # Skip replicas: a primary may have become one after it was drained.
        drained = [node for node in map(self._find_member_id, self.request.drain) if node in weights]
        weights.update(dict.fromkeys(drained, Fraction(0)))
        pins = self._map_assigned_slots(self.request.layout or self.request.pins)
        for node in drained:
            if node in pins:
                raise OperationError(
                    f"Cannot drain {self.names[node]}: slots {slot_ranges.format_ranges(pins[node])} are pinned to it",
                    "Unpin the slots, or remove the node from the drain list.",
                )
        if not self.request.layout:
            return SlotDistribution(weights, pins)
        self._require_full_coverage(pins)
        return SlotDistribution(dict.fromkeys(weights, Fraction(0)), pins)

    def _list_primaries(self) -> list[str]:
        primaries = [node for node, state in self.by_id.items() if state.view.myself.is_primary]
        return sorted(primaries, key=lambda node: (not self._get_slots(node), self._get_slots(node), self.names[node]))

    def _get_slots(self, node: str) -> Ranges:
        return self.by_id[node].view.myself.slots

    def _map_assigned_slots(self, wanted: Iterable[tuple[str, Ranges]]) -> dict[str, Ranges]:
        """Return the pinned slots by node. Raises OperationError if a slot is assigned to two nodes."""
        owner_by_slot: dict[int, str] = {}
        for name, ranges in wanted:
            node = self._find_primary_id(name)
            duplicates = [
                slot for slot in slot_ranges.iter_slots(ranges) if owner_by_slot.setdefault(slot, node) != node
            ]
            if duplicates:
                raise OperationError(
                    f"Slots {slot_ranges.format_slots(duplicates)} are assigned to both"
                    f" {self.names[owner_by_slot[duplicates[0]]]} and {self.names[node]}",
                    "Assign each slot to only one node.",
                )
        slots: dict[str, list[int]] = {}
        for slot, node in owner_by_slot.items():
            slots.setdefault(node, []).append(slot)
        return {node: slot_ranges.collapse_slots(slots[node]) for node in slots}

    def _require_full_coverage(self, pins: Mapping[str, Ranges]) -> None:
        given = {slot for ranges in pins.values() for slot in slot_ranges.iter_slots(ranges)}
        missing = slot_ranges.collapse_slots(set(range(slot_ranges.SLOT_COUNT)) - given)
        if missing:
            raise OperationError(
                f"layout leaves {slot_ranges.count_slots(missing)} slots unassigned: {slot_ranges.format_ranges(missing)}",
                "Assign all slots (0-16383), or use the pins option to assign only some of them.",
            )

    def _find_member_id(self, name: str) -> str:
        """Resolve a member's name to its node ID."""
        for endpoint, state in self.states.items():
            if name in (state.id, str(endpoint), state.view.myself.endpoint, self.names.get(state.id)):
                return state.id
        known = ", ".join(self.names[node] for node in self._list_primaries())
        raise OperationError(f"{name} is not a member of the cluster", f"Choose from {known}, or specify a node ID.")

    def _find_primary_id(self, name: str) -> str:
        """Resolve a primary's name to its node ID."""
        node = self.by_id[self._find_member_id(name)].view.myself
        if node.is_replica:
            primary = self.names[node.primary_id or ""]
            raise OperationError(
                f"{name} is a replica of {primary} and cannot own slots",
                f"Specify {primary} instead, or promote {name} with valkey_failover first.",
            )
        return node.id
