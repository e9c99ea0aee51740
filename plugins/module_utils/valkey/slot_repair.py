# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the repair of slots left open or unowned by an interrupted run or another tool. No I/O.

A slot is assigned to the node that has its keys. If multiple candidates have keys in the same slot, nothing is changed.
See https://valkey.io/commands/cluster-setslot/ for the migrating and importing states.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ..errors import OperationError
from ..formatting import format_count
from . import slot_ranges
from .slot_planner import SlotMove
from .slot_ranges import Ranges
from .topology import IMPORTING, ClusterNode, DisplayNames


@dataclass(frozen=True)
class NodeSlotState:
    """A declared server. myself: its own CLUSTER NODES entry. slot_key_counts: key counts for slots with unclear ownership."""

    myself: ClusterNode
    slot_key_counts: Mapping[int, int] = field(default_factory=dict)


@dataclass(frozen=True)
class RepairPlan:
    """A repair plan. stabilize: slots to mark stable, by primary. moves: migrations to complete. assign: unowned slots to assign."""

    stabilize: Mapping[str, Ranges]
    moves: tuple[SlotMove, ...]
    assign: tuple[SlotMove, ...]

    @property
    def is_empty(self) -> bool:
        """True if no repair is needed."""
        return not (self.stabilize or self.moves or self.assign)


def find_ambiguous_slots(nodes: Iterable[ClusterNode], owned: Iterable[int]) -> set[int]:
    """Return the slots whose keys must be located: those with no owner or with multiple importers."""
    owners = set(owned)
    if not owners:
        # The cluster has not been formed yet.
        return set()
    ambiguous = set(range(slot_ranges.SLOT_COUNT)) - owners
    seen: set[int] = set()
    for node in nodes:
        imported = {mark.slot for mark in node.marks if mark.direction == IMPORTING and node.is_primary}
        ambiguous |= seen & imported
        seen |= imported
    return ambiguous


class RepairPlanner:
    """Planner for slot repairs. members: keyed by node ID. owner_of: node ID by assigned slot. names: display names for errors."""

    def __init__(
        self, members: Mapping[str, NodeSlotState], owner_of: Mapping[int, str], names: Mapping[str, str]
    ) -> None:
        self._members = members
        self._owner_of = owner_of
        self._names = DisplayNames(names)
        self._stabilize: dict[str, set[int]] = {}
        self._moves: list[SlotMove] = []
        self._assign: dict[str, set[int]] = {}

    def plan(self) -> RepairPlan:
        """Return the repair plan. Raises OperationError."""
        importers, exporters = self._collect_open_slots()
        orphans = {slot for member in self._members.values() for slot in member.slot_key_counts} - set(self._owner_of)
        for slot in sorted({*importers, *exporters, *orphans}):
            if slot in self._owner_of:
                self._repair_open_slot(slot, importers.get(slot, []), exporters.get(slot, {}))
            else:
                self._repair_unowned_slot(slot, importers.get(slot, []))
        self._stabilize_replica_slots({*importers, *exporters})
        stabilize = {node: slot_ranges.collapse_slots(slots) for node, slots in self._stabilize.items()}
        assign = [
            SlotMove(first, last, "", node)
            for node, slots in self._assign.items()
            for first, last in slot_ranges.collapse_slots(slots)
        ]
        return RepairPlan(stabilize, tuple(self._moves), tuple(sorted(assign)))

    def _collect_open_slots(self) -> tuple[dict[int, list[str]], dict[int, dict[str, str]]]:
        """Return the importing primaries and the migrating primaries with their targets, both keyed by slot."""
        importers: dict[int, list[str]] = {}
        exporters: dict[int, dict[str, str]] = {}
        for node, member in self._members.items():
            for mark in member.myself.marks if member.myself.is_primary else ():
                if mark.direction == IMPORTING:
                    importers.setdefault(mark.slot, []).append(node)
                else:
                    exporters.setdefault(mark.slot, {})[node] = mark.peer
        return importers, exporters

    def _repair_open_slot(self, slot: int, importers: Sequence[str], exporters: Mapping[str, str]) -> None:
        """Resume the migration of an owned slot, or clear its migration state if no node is importing it."""
        owner = self._owner_of[slot]
        targets = [node for node in importers if node != owner]
        target = self._select_importing_node(slot, targets, exporters.get(owner, ""))
        stale = [node for node in (*importers, *exporters) if node not in (target, owner)]
        if not target or owner in importers:
            stale += [node for node in (owner,) if node in importers or (node in exporters and not target)]
        for node in stale:
            self._stabilize.setdefault(node, set()).add(slot)
        if target:
            self._moves.append(SlotMove(slot, slot, owner, target))

    def _select_importing_node(self, slot: int, targets: Sequence[str], wanted: str) -> str:
        """Select an importer, preferring the one with keys, then the owner's migration target, then the first."""
        with_keys = [node for node in targets if self._members[node].slot_key_counts.get(slot)]
        if len(with_keys) > 1:
            raise OperationError(
                f"Slot {slot}, owned by {self._names[self._owner_of[slot]]},"
                f" is being imported by {self._describe_key_holders(slot, with_keys)}",
                "Consolidate the keys on one server by migrating them from each of the others in turn. See docs/resharding.md.",
            )
        preferred = [*with_keys, *(node for node in targets if node == wanted), *targets]
        return preferred[0] if preferred else ""

    def _repair_unowned_slot(self, slot: int, importers: Sequence[str]) -> None:
        """Assign an unowned slot to the node with its keys, or failing that to its importer. Otherwise leave it to rebalancing."""
        holders = [node for node, member in self._members.items() if member.slot_key_counts.get(slot)]
        copies = [node for node in holders if self._members[node].myself.primary_id in holders]
        originals = [node for node in holders if node not in copies]
        if len(originals) > 1 or any(self._members[node].myself.is_replica for node in originals):
            raise OperationError(
                f"Slot {slot} has no owner, but its keys exist on {self._describe_key_holders(slot, originals)}",
                "Automatic repair would make some keys inaccessible. If a replica has the keys, first promote it with CLUSTER FAILOVER"
                " TAKEOVER. Then run CLUSTER ADDSLOTS on the server that has the correct data, and migrate the remaining keys to it."
                " See docs/resharding.md.",
            )
        for node in [*originals, *importers][:1]:
            self._assign.setdefault(node, set()).add(slot)

    def _stabilize_replica_slots(self, known: set[int]) -> None:
        """Clear migration state that exists only on replicas. This goes through the primary, which replicates SETSLOT (valkey#1664)."""
        for member in self._members.values():
            primary = member.myself.primary_id
            if primary is None or primary not in self._members:
                continue
            for slot in {mark.slot for mark in member.myself.marks} - known:
                self._stabilize.setdefault(primary, set()).add(slot)

    def _describe_key_holders(self, slot: int, nodes: Iterable[str]) -> str:
        return " and ".join(
            f"{self._names[node]} ({format_count(self._members[node].slot_key_counts[slot], 'key')})" for node in nodes
        )
