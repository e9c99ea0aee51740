# SPDX-License-Identifier: Apache-2.0
"""Plans for slots that an operator assigns."""

from __future__ import annotations

from dataclasses import replace
from fractions import Fraction

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import slot_planner, slot_ranges
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.cluster_planner import ClusterPlan, NodeState
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.migration import can_migrate_concurrently
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.resharding import memory_check
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.resharding.key_migration import (
    group_slots_by_key_count,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_assignment import (
    AssignmentPlanner,
    AssignmentRequest,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_planner import SlotDistribution, SlotMove
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_ranges import SLOT_COUNT
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ServerInfo,
    parse_cluster_nodes,
)
from hypothesis import given, settings
from hypothesis import strategies as st

SERVER = ServerInfo(version=(8, 1, 1), run_id="r", role="primary", offset=100)
MEGABYTE = 1024 * 1024


def format_address(index: int) -> str:
    return f"10.0.0.1:{7000 + index}"


def build_states(
    owned: list[str], replica_of: dict[int, int] | None = None, marks: str = ""
) -> dict[Endpoint, NodeState]:
    """States of a cluster: slots by node; replicas by index; marks of the first node."""
    follows = replica_of or {}
    found = {}
    for me in range(len(owned)):
        lines = []
        for node, text in enumerate(owned):
            flags = ("myself," if node == me else "") + ("slave" if node in follows else "master")
            leader = f"{follows[node]:040x}" if node in follows else "-"
            own = marks if node == me == 0 else ""
            lines.append(
                f"{node:040x} {format_address(node)}@{17000 + node} {flags} {leader} 0 0 {node + 1} connected {text} {own}"
            )
        found[Endpoint("10.0.0.1", 7000 + me)] = NodeState(parse_cluster_nodes("\n".join(lines)), SERVER)
    return found


THREE = ["0-5460", "5461-10922", "10923-16383"]
NAMES = {format_address(index): f"node{index + 1}" for index in range(5)}


def plan_request(
    request: AssignmentRequest, owned: list[str] | None = None, **more: object
) -> tuple[ClusterPlan, list[str]]:
    assigner = AssignmentPlanner(request, build_states(owned or THREE, **more), NAMES)
    plan = assigner.plan()
    return plan, plan.format_steps(assigner.names)


def test_layout_is_applied_exactly() -> None:
    layout = (
        ("node1", slot_ranges.parse_ranges("0-5459 5461")),
        ("node2", slot_ranges.parse_ranges("5460 5462-10922")),
    )
    rest = ((format_address(2), slot_ranges.parse_ranges("10923-16383")),)
    assert plan_request(AssignmentRequest(layout=(*layout, *rest)))[1] == ["5460 node1 -> node2", "5461 node2 -> node1"]


def test_a_pin_moves_nothing_else() -> None:
    assert plan_request(AssignmentRequest(pins=(("node3", slot_ranges.parse_ranges("7 9")),)))[1] == [
        "7 node1 -> node3",
        "9 node1 -> node3",
    ]


def test_drain_moves_only_the_slots_of_the_drained_node() -> None:
    plan, _lines = plan_request(AssignmentRequest(drain=(f"{2:040x}",)))
    assert {move.source for move in plan.move} == {f"{2:040x}"}
    assert sum(move.count for move in plan.move) == 5461
    together, _lines = plan_request(
        AssignmentRequest(drain=("node3",), pins=(("node1", slot_ranges.parse_ranges("16000")),))
    )
    assert any(move.slots == (16000, 16000) or move.target == f"{0:040x}" for move in together.move)


def test_a_replica_has_nothing_to_drain() -> None:
    assert plan_request(AssignmentRequest(drain=("node4",)), [*THREE, ""], replica_of={3: 1})[0].is_empty


names = st.sampled_from(["node1", "node2", "node3", "node4"])


@given(st.dictionaries(names, st.integers(0, 5)))
@settings(max_examples=25, deadline=None)
def test_weights_hold_within_one_slot_with_the_fewest_moves(asked: dict[str, int]) -> None:
    weights = {f"node{n}": asked.get(f"node{n}", 1) for n in range(1, 5)}
    owned = [*THREE, ""]
    if not any(weights.values()):
        return
    if not asked:
        return
    plan, _lines = plan_request(
        AssignmentRequest(weights={node: Fraction(weight) for node, weight in asked.items()}), owned
    )
    after = {index: set(slot_ranges.iter_slots(slot_ranges.parse_ranges(text))) for index, text in enumerate(owned)}
    for move in plan.move:
        moved = set(range(move.first, move.last + 1))
        assert moved <= after[int(move.source, 16)]
        after[int(move.source, 16)] -= moved
        after[int(move.target, 16)] |= moved
    for index, (_node, weight) in enumerate(sorted(weights.items())):
        assert abs(len(after[index]) - Fraction(SLOT_COUNT * weight, sum(weights.values()))) < 1
    desired = SlotDistribution({f"{index:040x}": weights[f"node{index + 1}"] for index in range(4)})
    before = {f"{index:040x}": slot_ranges.parse_ranges(text) for index, text in enumerate(owned) if text}
    assert sum(move.count for move in plan.move) == sum(
        move.count for move in slot_planner.plan_rebalance(before, desired).moves
    )


def test_open_slots_are_repaired_first() -> None:
    plan, lines = plan_request(AssignmentRequest(drain=("node3",)), marks=f"[99->-{1:040x}]")
    assert lines == ["clear the migration state of 99 on node1"]
    assert plan.move == ()


@pytest.mark.parametrize(
    ("request_", "message"),
    [
        (
            AssignmentRequest(layout=(("node1", slot_ranges.parse_ranges("0-16382")),)),
            "leaves 1 slots unassigned: 16383",
        ),
        (
            AssignmentRequest(
                pins=(("node1", slot_ranges.parse_ranges("1-3")), ("node2", slot_ranges.parse_ranges("2")))
            ),
            "Slots 2 are assigned to both node1 and node2",
        ),
        (AssignmentRequest(drain=("node9",)), "node9 is not a member of the cluster. Choose from node1, node2, node3"),
        (
            AssignmentRequest(weights={"node4": Fraction(1)}),
            "node4 is a replica of node2 and cannot own slots. Specify node2",
        ),
        (
            AssignmentRequest(drain=("node1",), pins=(("node1", slot_ranges.parse_ranges("5")),)),
            "Cannot drain node1: slots 5",
        ),
    ],
)
def test_invalid_requests_are_rejected(request_: AssignmentRequest, message: str) -> None:
    with pytest.raises(OperationError) as caught:
        plan_request(request_, [*THREE, ""], replica_of={3: 1})
    assert message in str(caught.value)


def test_draining_all_nodes_is_rejected() -> None:
    with pytest.raises(OperationError, match="cannot be assigned to any node"):
        plan_request(AssignmentRequest(drain=("node1", "node2", "node3")))


def servers(free: int) -> dict[str, ServerInfo]:
    full = replace(SERVER, keys=1000, key_memory=100 * MEGABYTE)
    limited = replace(SERVER, max_memory=100 * MEGABYTE, data_memory=100 * MEGABYTE - free)
    return {"a": full, "b": limited, "c": SERVER}


def test_required_memory_is_estimated_from_average_key_size() -> None:
    to_b, to_c = SlotMove(0, 99, "a", "b"), SlotMove(100, 199, "a", "c")
    assert memory_check.select_maxmemory_moves([to_b, to_c, SlotMove(1, 1, "", "b")], servers(0)) == [to_b]
    memory_check.check_target_memory([(to_b, 500)], servers(50 * MEGABYTE), {})
    with pytest.raises(
        OperationError, match=r"node2 would receive about 50.0 MiB but has only 49.0 MiB free \(maxmemory 100.0 MiB\)"
    ):
        memory_check.check_target_memory([(to_b, 250), (to_b, 250)], servers(49 * MEGABYTE), {"b": "node2"})
    memory_check.check_target_memory([(to_b, 0)], servers(0), {})


def test_no_server_is_source_and_target_at_once() -> None:
    there, back, unrelated = SlotMove(0, 9, "a", "b"), SlotMove(10, 19, "b", "a"), SlotMove(20, 29, "c", "b")
    assert not can_migrate_concurrently(back, [there])
    assert not can_migrate_concurrently(SlotMove(30, 39, "b", "d"), [there])
    assert not can_migrate_concurrently(SlotMove(30, 39, "d", "a"), [there])
    assert can_migrate_concurrently(unrelated, [there])
    assert can_migrate_concurrently(there, [])


@given(
    st.dictionaries(
        st.integers(0, 99), st.dictionaries(st.integers(0, 15), st.integers(1, 100), max_size=3), max_size=40
    ),
    st.integers(1, 500),
    st.none() | st.just(1),
)
def test_groups_are_bounded_and_complete(counts: dict[int, dict[int, int]], keys: int, most: int | None) -> None:
    """Counts are by slot and database."""
    found = list(group_slots_by_key_count(counts, keys, most))
    assert {slot: numbers for group in found for slot, numbers in group.items()} == counts
    for group in found:
        assert len(group) == 1 or (sum(sum(numbers.values()) for numbers in group.values()) <= keys and most is None)
