# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the minimal set of slot moves that achieves a desired distribution. No I/O.

Nodes are identified by ID. The number of slots moved is the number required by pins plus each node's surplus over its share.
Ranges are kept contiguous where possible, and the result is deterministic.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction

from ..errors import OperationError
from . import slot_ranges
from .slot_ranges import SLOT_COUNT, Ranges, SlotRange

UNASSIGNED = ""


@dataclass(frozen=True, order=True)
class SlotMove:
    """A move of the slots first through last. source and target are node IDs."""

    first: int
    last: int
    source: str
    target: str

    @property
    def count(self) -> int:
        """Number of slots."""
        return self.last - self.first + 1

    @property
    def slots(self) -> SlotRange:
        """The slots as a range."""
        return SlotRange(self.first, self.last)


def format_moves(moves: Iterable[SlotMove], names: Mapping[str, str]) -> list[str]:
    """Format moves for display, for example `0-1365 node1:7001 -> node3:7002`.

    names: display names by node ID. A node without a name is shown by its ID.
    """
    return [
        f"{move.slots} {names.get(move.source, move.source) if move.source else '(unassigned)'}"
        f" -> {names.get(move.target, move.target)}"
        for move in moves
    ]


@dataclass(frozen=True)
class SlotDistribution:
    """The desired slot distribution.

    weights: each node's share by ID, in tie-breaking order. Nodes that are omitted or have a weight of 0 are drained.
    pins: slots that a node must own, by ID. They count toward its share.
    """

    weights: Mapping[str, int | Fraction]
    pins: Mapping[str, Ranges] = field(default_factory=dict)


@dataclass(frozen=True)
class SlotPlan:
    """The planned changes to slot ownership.

    assignments: previously unowned slots (source is UNASSIGNED). moves: slots to migrate. Both are ordered by slot.
    targets: the resulting slot count by node ID.
    """

    assignments: tuple[SlotMove, ...]
    moves: tuple[SlotMove, ...]
    targets: Mapping[str, int]


def plan_rebalance(owned: Mapping[str, Ranges], desired: SlotDistribution) -> SlotPlan:
    """Return the plan that reaches the desired distribution by moving the fewest slots.

    owned: slot ranges by node ID. Raises OperationError if the desired state is inconsistent or no node can own the slots.
    """
    before = _list_slot_owners(owned)
    pinned = _map_fixed_slot_owners(desired)
    after = [pinned.get(slot, owner) for slot, owner in enumerate(before)]
    counts = Counter(after)
    targets = _compute_slot_quotas(desired, Counter(pinned.values()), counts)
    surplus = {owner: counts[owner] - targets.get(owner, 0) for owner in sorted(counts)}
    deficit = {node: target - counts.get(node, 0) for node, target in targets.items()}
    _SlotDistributor(after, surplus, deficit, frozenset(pinned)).distribute()
    moves = _derive_slot_moves(before, after)
    return SlotPlan(
        assignments=tuple(move for move in moves if move.source == UNASSIGNED),
        moves=tuple(move for move in moves if move.source != UNASSIGNED),
        targets=targets,
    )


def plan_required_moves(owned: Mapping[str, Ranges], desired: SlotDistribution) -> SlotPlan:
    """Return a plan that only distributes unowned slots and the slots of drained nodes.

    Nodes with a positive weight keep their slots, even if they are unbalanced. The rest are distributed to approximate the desired
    weights. Raises OperationError in the same cases as plan_rebalance.
    """
    stays = {node: slots for node, slots in owned.items() if desired.weights.get(node, 0) > 0}
    pins = dict(stays)
    for node, slots in desired.pins.items():
        taken = set(slot_ranges.iter_slots(slots))
        pins = {n: slot_ranges.collapse_slots(set(slot_ranges.iter_slots(s)) - taken) for n, s in pins.items()}
        pins[node] = slot_ranges.collapse_slots({*slot_ranges.iter_slots(pins.get(node, ())), *taken})
    _map_fixed_slot_owners(desired)
    return plan_rebalance(owned, SlotDistribution(desired.weights, pins))


def _list_slot_owners(owned: Mapping[str, Ranges]) -> list[str]:
    owners = [UNASSIGNED] * SLOT_COUNT
    for node, slots in owned.items():
        for slot in slot_ranges.iter_slots(slots):
            if owners[slot] != UNASSIGNED:
                raise OperationError(
                    f"Slot {slot} has two owners, {owners[slot]} and {node}",
                    "Repair the cluster before migrating slots.",
                )
            owners[slot] = node
    return owners


def _map_fixed_slot_owners(desired: SlotDistribution) -> dict[int, str]:
    pinned: dict[int, str] = {}
    for node, slots in desired.pins.items():
        if node not in desired.weights:
            raise OperationError(
                f"Slots {slot_ranges.format_ranges(slots)} are pinned to {node}, which is not a primary",
                "Pin them to a declared primary.",
            )
        for slot in slot_ranges.iter_slots(slots):
            if slot in pinned and pinned[slot] != node:
                raise OperationError(
                    f"Slot {slot} is pinned to both {pinned[slot]} and {node}", "Pin each slot to only one node."
                )
            pinned[slot] = node
    return pinned


def _compute_slot_quotas(
    desired: SlotDistribution, pinned: Mapping[str, int], owned: Mapping[str, int]
) -> dict[str, int]:
    """Distribute all slots by weight. A node whose pinned slots exceed its share receives only those."""
    for node, weight in desired.weights.items():
        if weight < 0:
            raise OperationError(f"{node} has a negative weight ({weight})", "Use 0 to drain a node.")
    fixed = {node: pinned.get(node, 0) for node, weight in desired.weights.items() if weight == 0}
    while True:
        sharing = {node: Fraction(weight) for node, weight in desired.weights.items() if node not in fixed}
        rest = SLOT_COUNT - sum(fixed.values())
        total = sum(sharing.values())
        if rest and not total:
            raise OperationError(
                f"{rest} slots cannot be assigned to any node", "Set a weight greater than 0 on at least one primary."
            )
        shares = {node: rest * weight / total for node, weight in sharing.items()}
        over = {node: pinned[node] for node, share in shares.items() if pinned.get(node, 0) > share}
        if not over:
            break
        fixed.update(over)
    rounded = _round_slot_quotas(shares, rest, owned)
    return {node: fixed[node] if node in fixed else rounded[node] for node in desired.weights}


def _round_slot_quotas(shares: Mapping[str, Fraction], rest: int, owned: Mapping[str, int]) -> dict[str, int]:
    """Round shares to whole slots. Round up first for nodes that already own the extra slot, then by largest remainder."""
    floors = {node: int(share) for node, share in shares.items()}
    left = rest - sum(floors.values())
    fractional = [node for node, share in shares.items() if share > floors[node]]
    fractional.sort(key=lambda node: (owned.get(node, 0) <= floors[node], floors[node] - shares[node]))
    for node in fractional[:left]:
        floors[node] += 1
    return floors


class _SlotDistributor:
    """Transfer slots from nodes with a surplus to nodes with a deficit, minimizing fragmentation."""

    def __init__(
        self, owners: list[str], surplus: Mapping[str, int], deficit: Mapping[str, int], pinned: frozenset[int]
    ) -> None:
        self.owners = owners
        self.surplus = {node: number for node, number in surplus.items() if number > 0}
        self.deficit = {node: number for node, number in deficit.items() if number > 0}
        self.pinned = pinned
        self.slots_by_owner: dict[str, list[int]] = {}
        for slot, owner in enumerate(owners):
            if owner in self.surplus:
                self.slots_by_owner.setdefault(owner, []).append(slot)

    def distribute(self) -> None:
        """Reassign slots until no deficit remains."""
        for slot in range(SLOT_COUNT - 1):
            self._reassign_slot(slot + 1, self.owners[slot])
        for slot in range(SLOT_COUNT - 1, 0, -1):
            self._reassign_slot(slot - 1, self.owners[slot])
        while self.deficit:
            target = max(self.deficit, key=self.deficit.__getitem__)
            self._transfer_surplus(self._select_donor(self.deficit[target]), target)

    def _reassign_slot(self, slot: int, target: str) -> bool:
        """Reassign a slot if its owner has a surplus and target has a deficit. Return whether it was reassigned."""
        source = self.owners[slot]
        if source not in self.surplus or target not in self.deficit or slot in self.pinned:
            return False
        self.owners[slot] = target
        for numbers, node in ((self.surplus, source), (self.deficit, target)):
            numbers[node] -= 1
            if not numbers[node]:
                del numbers[node]
        return True

    def _select_donor(self, amount: int) -> str:
        exact = [node for node, number in self.surplus.items() if number == amount]
        return exact[0] if exact else max(self.surplus, key=self.surplus.__getitem__)

    def _transfer_surplus(self, source: str, target: str) -> None:
        amount = min(self.surplus[source], self.deficit[target])
        pieces = sorted(self._list_movable_ranges(source), key=lambda run: (run.first - run.last, run.first))
        fitting = [run for run in pieces if run.last - run.first + 1 == amount]
        for run in fitting[:1] or pieces:
            amount -= self._transfer_range(run, amount, source, target)
            if not amount:
                break

    def _transfer_range(self, run: SlotRange, amount: int, source: str, target: str) -> int:
        """Reassign up to amount slots from a range, plus adjacent surplus slots. Return the number taken from the range."""
        slots = list(range(run.first, run.last + 1))
        if len(slots) > amount and self._has_other_donor(run.last + 1, source):
            slots.reverse()
        given = slots[:amount]
        for slot in given:
            self._reassign_slot(slot, target)
        self._take_adjacent_slots(max(given) + 1, 1, target)
        self._take_adjacent_slots(min(given) - 1, -1, target)
        return min(len(given), amount)

    def _has_other_donor(self, slot: int, other_than: str) -> bool:
        return slot < SLOT_COUNT and self.owners[slot] in self.surplus and self.owners[slot] != other_than

    def _take_adjacent_slots(self, slot: int, step: int, target: str) -> None:
        while 0 <= slot < SLOT_COUNT and self._reassign_slot(slot, target):
            slot += step

    def _list_movable_ranges(self, source: str) -> Ranges:
        """Return the unpinned slot ranges that source still owns."""
        self.slots_by_owner[source] = [slot for slot in self.slots_by_owner[source] if self.owners[slot] == source]
        return slot_ranges.collapse_slots(slot for slot in self.slots_by_owner[source] if slot not in self.pinned)


def _derive_slot_moves(before: Sequence[str], after: Sequence[str]) -> list[SlotMove]:
    moves: list[SlotMove] = []
    first, route = 0, (UNASSIGNED, UNASSIGNED)
    for slot, pair in enumerate([*zip(before, after, strict=True), (UNASSIGNED, UNASSIGNED)]):
        if pair == route:
            continue
        if route[0] != route[1]:
            moves.append(SlotMove(first, slot - 1, *route))
        first, route = slot, pair
    return moves
