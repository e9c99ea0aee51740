# SPDX-License-Identifier: Apache-2.0
"""Properties of the placement of primaries and replicas."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import placement
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.placement import (
    Placement,
    PlacementCandidate,
    count_tolerable_failures,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.primary_count import choose_primary_count
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st
from support.complexity import measure_cost_ratio


def grid(hosts: int, instances: int, zones: int = 0) -> list[PlacementCandidate]:
    return [
        PlacementCandidate(f"h{host}:{index}", f"h{host}", f"z{host % zones}" if zones else "")
        for host in range(hosts)
        for index in range(instances)
    ]


def apply_placement(seats: list[PlacementCandidate], placed: Placement) -> list[PlacementCandidate]:
    """The seats as they stand once a placement has been carried out."""
    return [replace(seat, shard=placed.primary_by_replica.get(seat.id, seat.id)) for seat in seats]


@st.composite
def machines(draw: st.DrawFn) -> tuple[list[PlacementCandidate], int]:
    sizes = draw(st.lists(st.integers(1, 4), min_size=2, max_size=9))
    zones = draw(st.integers(0, 4))
    seats = [
        PlacementCandidate(f"h{host}:{index}", f"h{host}", f"z{host % zones}" if zones else "")
        for host, size in enumerate(sizes)
        for index in range(size)
    ]
    return seats, draw(st.integers(0, 3))


def is_separable(seats: list[PlacementCandidate], replicas: int) -> bool:
    """Whether some choice of primaries lets every replica stand off its primary's host."""
    number = len(seats) // (replicas + 1)
    followers = len(seats) - number
    if number < 3:
        return False
    if not followers:
        return True
    capacity = 0
    for nodes in Counter(seat.host for seat in seats).values():
        if nodes > followers:
            return False
        capacity += nodes if replicas <= 1 else min(nodes, (followers - nodes) // (replicas - 1))
    return capacity >= number


@given(machines())
@settings(max_examples=100, deadline=None)
def test_new_cluster_satisfies_the_constraints(case: tuple[list[PlacementCandidate], int]) -> None:
    seats, replicas = case
    assume(is_separable(seats, replicas))
    placed = placement.plan_placement(seats, replicas)
    by_id = {seat.id: seat for seat in seats}
    assert len(set(placed.primaries)) == choose_primary_count(Counter(seat.host for seat in seats), replicas)
    assert set(placed.primaries) | set(placed.primary_by_replica) == set(by_id)
    assert not set(placed.primaries) & set(placed.primary_by_replica)
    counts = Counter(placed.primary_by_replica.values())
    assert all(counts[primary] >= replicas for primary in placed.primaries)
    assert all(by_id[replica].host != by_id[primary].host for replica, primary in placed.primary_by_replica.items())
    assert placed == placement.plan_placement(seats, replicas)
    assert placement.plan_placement(apply_placement(seats, placed), replicas) == replace(placed, promotions={})


@given(st.integers(3, 8), st.integers(1, 4), st.integers(0, 4), st.integers(0, 2))
@example(4, 4, 3, 1)
@settings(max_examples=100, deadline=None)
def test_equal_hosts_share_primaries_evenly(hosts: int, instances: int, zones: int, replicas: int) -> None:
    seats = grid(hosts, instances, zones)
    assume(is_separable(seats, replicas))
    placed = placement.plan_placement(seats, replicas)
    counts = Counter(identity.split(":")[0] for identity in placed.primaries)
    numbers = [counts[f"h{host}"] for host in range(hosts)]
    zone_of = {seat.host: seat.zone for seat in seats}
    for zone in set(zone_of.values()):
        inside = [counts[host] for host in zone_of if zone_of[host] == zone]
        assert max(inside) - min(inside) <= 1
    # A zone that must not hold a majority comes before even hosts.
    share = -(-len(placed.primaries) // hosts)
    sizes = Counter(zone for zone in zone_of.values() if zone)
    if all(size * share <= count_tolerable_failures(len(placed.primaries)) for size in sizes.values()):
        assert max(numbers) - min(numbers) <= 1
    if hosts * count_tolerable_failures(len(placed.primaries)) >= len(placed.primaries):
        assert max(numbers) <= count_tolerable_failures(len(placed.primaries))


@pytest.mark.parametrize(
    ("hosts", "instances", "zones"), [(3, 2, 3), (6, 2, 2), (6, 2, 3), (9, 4, 3), (8, 1, 4), (4, 2, 2)]
)
def test_zones_are_spread_where_they_can_be(hosts: int, instances: int, zones: int) -> None:
    seats = grid(hosts, instances, zones)
    placed = placement.plan_placement(seats, 1)
    by_id = {seat.id: seat for seat in seats}
    assert all(by_id[replica].zone != by_id[primary].zone for replica, primary in placed.primary_by_replica.items())
    if zones > 2:
        counts = Counter(by_id[primary].zone for primary in placed.primaries)
        assert max(counts.values()) <= count_tolerable_failures(len(placed.primaries))


def test_valid_existing_placement_is_preserved() -> None:
    """One replica stands on its primary's host: it and as few others as possible change."""
    seats = [
        PlacementCandidate("a1", "a", shard="a1"), PlacementCandidate("b1", "b", shard="b1"), PlacementCandidate("c1", "c", shard="c1"),
        PlacementCandidate("a2", "a", shard="a1"), PlacementCandidate("b2", "b", shard="c1"), PlacementCandidate("c2", "c", shard="b1"),
    ]  # fmt: skip
    placed = placement.plan_placement(seats, 1)
    assert placed.primaries == ("a1", "b1", "c1")
    assert placed.promotions == {}
    changed = [s.id for s in seats if s.shard != s.id and placed.primary_by_replica[s.id] != s.shard]
    assert len(changed) == 2
    assert "a2" in changed


def test_host_with_a_majority_is_rebalanced() -> None:
    seats = [
        PlacementCandidate("a1", "a", shard="a1"), PlacementCandidate("a2", "a", shard="a2"), PlacementCandidate("b1", "b", shard="b1"),
        PlacementCandidate("b2", "b", shard="a1"), PlacementCandidate("c1", "c", shard="a2"), PlacementCandidate("c2", "c", shard="b1"),
    ]  # fmt: skip
    placed = placement.plan_placement(seats, 1)
    assert placed.promotions == {"a2": "c1"}
    assert placed.primary_by_replica == {"b2": "a1", "a2": "c1", "c2": "b1"}


def test_majority_is_resolved_by_a_chain_of_failovers() -> None:
    """A primary can move from host a only to host b, so another must then move from b to c."""
    seats = [
        PlacementCandidate("a1", "a", shard="a1"), PlacementCandidate("a2", "a", shard="a2"), PlacementCandidate("b1", "b", shard="b1"),
        PlacementCandidate("b2", "b", shard="a1"), PlacementCandidate("b3", "b", shard="a2"), PlacementCandidate("c1", "c", shard="b1"),
    ]  # fmt: skip
    placed = placement.plan_placement(seats, 1)
    hosts = Counter(identity[0] for identity in placed.primaries)
    assert hosts == {"a": 1, "b": 1, "c": 1}


def test_declared_primaries_become_primaries() -> None:
    seats = [replace(seat, hint="primary" if seat.id.endswith(":1") else "") for seat in grid(3, 2)]
    placed = placement.plan_placement(seats, 1)
    assert placed.primaries == ("h0:1", "h1:1", "h2:1")
    stood = [replace(seat, hint="") for seat in grid(3, 2)]
    running = apply_placement(stood, placement.plan_placement(stood, 1))
    hinted = [replace(seat, hint="primary" if seat.id == "h0:1" else "") for seat in running]
    assert "h0:1" in placement.plan_placement(hinted, 1).primaries


def test_remaining_hosts_have_a_safe_number_of_primaries() -> None:
    """Four hosts with three instances lose one: four primaries on three hosts would be no majority's."""
    four = apply_placement(grid(4, 3), placement.plan_placement(grid(4, 3), 1))
    left = [seat for seat in four if seat.host != "h3"]
    placed = placement.plan_placement(left, 1)
    assert sorted(Counter(identity.split(":")[0] for identity in placed.primaries).values()) == [1, 1, 1]
    assert set(placed.primary_by_replica.values()) == set(placed.primaries)
    declared = [replace(seat, hint="primary" if seat.id in ("h0:0", "h0:1", "h1:0", "h2:0") else "") for seat in left]
    assert len(placement.plan_placement(declared, 1).primaries) == 4


def test_more_replicas_drain_a_primary() -> None:
    seats = apply_placement(grid(6, 1), placement.plan_placement(grid(6, 1), 0))
    placed = placement.plan_placement(seats, 1)
    drained = {node.id for node in seats if node.is_primary} - set(placed.primaries)
    assert len(drained) == 3
    assert drained == set(placed.primary_by_replica)


@pytest.mark.untraced
def test_the_cost_of_a_placement_grows_no_faster_than_the_square_of_nodes() -> None:
    few, many = grid(31, 4, 4), grid(124, 4, 4)
    assert measure_cost_ratio(lambda: placement.plan_placement(few, 1), lambda: placement.plan_placement(many, 1)) < 32


@pytest.mark.parametrize(
    ("seats", "replicas", "message"),
    [
        (grid(4, 1), 1, "requires at least 3"),
        (grid(1, 6), 1, "6 of 6 nodes are on host h0"),
        ([*grid(1, 4), PlacementCandidate("x", "h1"), PlacementCandidate("y", "h2")], 1, "4 of 6 nodes are on host h0"),
        ([replace(seat, hint="primary") for seat in grid(3, 2)], 1, "6 nodes are declared as primaries"),
        ([replace(seat, hint="replica") for seat in grid(3, 2)], 1, "declared as replicas"),
    ],
)  # fmt: skip
def test_impossible_placement_is_rejected(seats: list[PlacementCandidate], replicas: int, message: str) -> None:
    with pytest.raises(OperationError, match=message):
        placement.plan_placement(seats, replicas)


def test_tolerable_failures_are_counted() -> None:
    assert [count_tolerable_failures(number) for number in (1, 2, 3, 4, 5, 6, 7)] == [0, 0, 1, 1, 2, 2, 3]
    assert placement.find_quorum_risk_domains(["a", "a", "b"], 3) == {"a": 2}
