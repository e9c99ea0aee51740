# SPDX-License-Identifier: Apache-2.0
"""Properties of the slot planner."""

from __future__ import annotations

import random
from collections.abc import Mapping
from fractions import Fraction

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import slot_planner, slot_ranges
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_planner import SlotDistribution, SlotPlan
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_ranges import SLOT_COUNT, Ranges
from hypothesis import given, settings
from hypothesis import strategies as st
from support.complexity import measure_cost_ratio

NAMES = [f"n{index}" for index in range(12)]


@st.composite
def layouts(draw: st.DrawFn) -> dict[str, Ranges]:
    """Owners of slots: contiguous pieces dealt out to some nodes, or to nobody."""
    cuts = sorted(draw(st.sets(st.integers(1, SLOT_COUNT - 1), max_size=40)))
    owners = draw(st.lists(st.sampled_from([*NAMES[:6], ""]), min_size=len(cuts) + 1, max_size=len(cuts) + 1))
    owned: dict[str, list[int]] = {}
    for owner, first, end in zip(owners, [0, *cuts], [*cuts, SLOT_COUNT], strict=True):
        if owner:
            owned.setdefault(owner, []).extend(range(first, end))
    return {owner: slot_ranges.collapse_slots(found) for owner, found in owned.items()}


weights = st.dictionaries(st.sampled_from(NAMES), st.integers(0, 5), min_size=1).filter(lambda w: any(w.values()))


@st.composite
def pins(draw: st.DrawFn, nodes: list[str]) -> dict[str, Ranges]:
    found: dict[str, list[int]] = {}
    for first in draw(st.sets(st.integers(0, 63), max_size=8)):
        length = draw(st.integers(1, 256))
        found.setdefault(draw(st.sampled_from(nodes)), []).extend(range(first * 256, first * 256 + length))
    return {node: slot_ranges.collapse_slots(taken) for node, taken in found.items()}


@st.composite
def pinned_distributions(draw: st.DrawFn) -> SlotDistribution:
    requested = draw(weights)
    return SlotDistribution(requested, draw(pins(sorted(requested))))


def apply_plan(owned: dict[str, Ranges], plan: SlotPlan) -> dict[str, set[int]]:
    """Owners after the plan; every move has to come from its slot's owner."""
    after = {node: set(slot_ranges.iter_slots(found)) for node, found in owned.items()}
    free = set(range(SLOT_COUNT)).difference(*after.values())
    for move in plan.assignments:
        moved = set(slot_ranges.iter_slots([move.slots]))
        assert moved <= free
        after.setdefault(move.target, set()).update(moved)
    for move in plan.moves:
        moved = set(slot_ranges.iter_slots([move.slots]))
        assert moved <= after[move.source]
        after[move.source] -= moved
        after.setdefault(move.target, set()).update(moved)
    return after


@given(layouts(), weights)
@settings(max_examples=30, deadline=None)
def test_weights_hold_within_one_slot_with_the_fewest_moves(
    owned: dict[str, Ranges], requested: dict[str, int]
) -> None:
    plan = slot_planner.plan_rebalance(owned, SlotDistribution(requested))
    after = apply_plan(owned, plan)
    total = sum(requested.values())
    for node, weight in requested.items():
        share = Fraction(SLOT_COUNT * weight, total)
        assert abs(len(after.get(node, ())) - share) < 1
    assert not set().union(*(taken for node, taken in after.items() if node not in requested))
    assert sum(len(taken) for taken in after.values()) == SLOT_COUNT
    assert count_moved_slots(plan) == count_surplus(owned, plan.targets)
    assert count_moved_slots(plan) == count_minimum_moves(owned, requested)


def count_surplus(owned: dict[str, Ranges], targets: Mapping[str, int]) -> int:
    """Return the number of slots that nodes own beyond their targets."""
    return sum(max(0, slot_ranges.count_slots(slots) - targets.get(node, 0)) for node, slots in owned.items())


def count_moved_slots(plan: SlotPlan) -> int:
    return sum(move.count for move in plan.moves)


def count_minimum_moves(owned: dict[str, Ranges], requested: dict[str, int]) -> int:
    """The fewest moves over every way of rounding: kept are at most the floor, and one more where a remainder is."""
    total = sum(requested.values())
    kept, one_more, left = 0, 0, SLOT_COUNT
    for node, weight in requested.items():
        floor, remainder = divmod(SLOT_COUNT * weight, total)
        number = slot_ranges.count_slots(owned.get(node, ()))
        kept += min(number, floor)
        one_more += bool(remainder) and number > floor
        left -= floor
    return sum(slot_ranges.count_slots(found) for found in owned.values()) - kept - min(one_more, left)


@given(layouts(), pinned_distributions())
@settings(max_examples=25, deadline=None)
def test_pins_hold_exactly(owned: dict[str, Ranges], desired: SlotDistribution) -> None:
    after = apply_plan(owned, slot_planner.plan_rebalance(owned, desired))
    for node, pinned in desired.pins.items():
        assert set(slot_ranges.iter_slots(pinned)) <= after[node]
        if not desired.weights[node]:
            assert set(slot_ranges.iter_slots(pinned)) == after[node]
    assert sum(len(taken) for taken in after.values()) == SLOT_COUNT


@given(layouts(), pinned_distributions())
@settings(max_examples=15, deadline=None)
def test_a_plan_is_deterministic_and_final(owned: dict[str, Ranges], desired: SlotDistribution) -> None:
    plan = slot_planner.plan_rebalance(owned, desired)
    assert slot_planner.plan_rebalance(dict(reversed(owned.items())), desired) == plan
    after = {node: slot_ranges.collapse_slots(taken) for node, taken in apply_plan(owned, plan).items()}
    assert slot_planner.plan_rebalance(after, desired).moves == ()


@given(layouts(), weights)
@settings(max_examples=15, deadline=None)
def test_plan_without_rebalance_moves_only_necessary_slots(owned: dict[str, Ranges], requested: dict[str, int]) -> None:
    plan = slot_planner.plan_required_moves(owned, SlotDistribution(requested))
    assert all(not requested.get(move.source) for move in plan.moves)
    after = apply_plan(owned, plan)
    assert sum(len(after.get(node, ())) for node, weight in requested.items() if weight) == SLOT_COUNT


def build_even_layout(number: int) -> dict[str, Ranges]:
    plan = slot_planner.plan_rebalance({}, SlotDistribution(dict.fromkeys(NAMES[:number], 1)))
    return {move.target: (move.slots,) for move in plan.assignments}


def test_a_new_cluster_is_contiguous() -> None:
    for number in range(1, 13):
        plan = slot_planner.plan_rebalance({}, SlotDistribution(dict.fromkeys(NAMES[:number], 1)))
        assert [move.target for move in plan.assignments] == NAMES[:number]
        assert plan.moves == ()


@pytest.mark.parametrize(("old", "new", "moved"), [(3, 4, 4096), (4, 3, 4096), (7, 5, 4682), (6, 5, 2731)])
def test_move_counts_match_known_cases(old: int, new: int, moved: int) -> None:
    plan = slot_planner.plan_rebalance(build_even_layout(old), SlotDistribution(dict.fromkeys(NAMES[:new], 1)))
    assert count_moved_slots(plan) == pytest.approx(moved, abs=2)
    assert count_moved_slots(plan) == count_surplus(build_even_layout(old), plan.targets)
    assert len(plan.moves) <= old + new


def test_added_node_receives_adjacent_ranges() -> None:
    """From 3 to 4 nodes, two adjacent ranges merge, so the new node has two ranges and the others keep one each."""
    owned = build_even_layout(3)
    plan = slot_planner.plan_rebalance(owned, SlotDistribution(dict.fromkeys(NAMES[:4], 1)))
    after = {node: slot_ranges.collapse_slots(taken) for node, taken in apply_plan(owned, plan).items()}
    assert sorted(len(found) for found in after.values()) == [1, 1, 1, 2]


def test_moves_are_formatted_for_display() -> None:
    plan = slot_planner.plan_rebalance(build_even_layout(3), SlotDistribution({"n0": 0, "n1": 1, "n2": 1}))
    lines = slot_planner.format_moves(plan.moves, {"n0": "node1:7001", "n1": "node2:7001"})
    assert lines[0].startswith("0-")
    assert lines[-1].endswith("-5461 node1:7001 -> node2:7001")
    assert "node1:7001 -> n2" in lines[0]


def build_scattered_layout(nodes: int) -> tuple[dict[str, tuple[slot_ranges.SlotRange, ...]], dict[str, int]]:
    """Return a random slot assignment and a target distribution that moves many slots."""
    generator = random.Random(7)
    names = [f"n{index}" for index in range(nodes)]
    taken: dict[str, list[int]] = {}
    for slot in range(SLOT_COUNT):
        taken.setdefault(generator.choice(names), []).append(slot)
    owned = {node: slot_ranges.collapse_slots(slots_of) for node, slots_of in taken.items()}
    return owned, {node: generator.choice((0, 1, 1, 2)) for node in [*names, "new1", "new2"]}


def test_the_cost_of_a_plan_grows_more_slowly_than_the_square_of_nodes() -> None:
    few, many = build_scattered_layout(250), build_scattered_layout(1000)
    assert (
        measure_cost_ratio(
            lambda: slot_planner.plan_rebalance(few[0], SlotDistribution(few[1])),
            lambda: slot_planner.plan_rebalance(many[0], SlotDistribution(many[1])),
        )
        < 10
    )
    assert count_moved_slots(slot_planner.plan_rebalance(many[0], SlotDistribution(many[1]))) == count_minimum_moves(
        *many
    )


def test_contradictory_distribution_is_rejected() -> None:
    one = slot_ranges.parse_ranges("0-9")
    with pytest.raises(OperationError, match="Slot 0 is pinned to both a and b"):
        slot_planner.plan_rebalance({}, SlotDistribution({"a": 1, "b": 1}, {"a": one, "b": one}))
    with pytest.raises(OperationError, match="which is not a primary"):
        slot_planner.plan_rebalance({}, SlotDistribution({"a": 1}, {"b": one}))
    with pytest.raises(OperationError, match="cannot be assigned to any node"):
        slot_planner.plan_rebalance({}, SlotDistribution({"a": 0}))
    with pytest.raises(OperationError, match="negative"):
        slot_planner.plan_rebalance({}, SlotDistribution({"a": -1, "b": 2}))
    with pytest.raises(OperationError, match="Slot 0 has two owners, a and b"):
        slot_planner.plan_rebalance({"a": one, "b": one}, SlotDistribution({"a": 1, "b": 1}))
