# SPDX-License-Identifier: Apache-2.0
"""Properties that hold for all inputs: timings, clocks, placement, ports, nearest names."""

from __future__ import annotations

from itertools import combinations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.primary_count import (
    can_spread_shard_nodes,
    can_survive_host_loss,
    choose_primary_count,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.cluster import GROUPS
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import clock, groups
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import hosts as host_rules
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.timings import find_patroni_timeout_errors
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.variables import find_secret_weakness
from hypothesis import example, given
from hypothesis import strategies as st

seconds = st.integers(-5, 60)
letters = "0123456789 -.aAeEzZ!\u00e9\u0663"


@given(ttl=seconds, loop_wait=seconds, retry_timeout=seconds)
@example(ttl=20, loop_wait=10, retry_timeout=5)
@example(ttl=20, loop_wait=1, retry_timeout=10)
def test_timings_pass_only_if_patroni_would_not_override_them(ttl, loop_wait, retry_timeout):
    legal = ttl >= 20 and loop_wait >= 1 and retry_timeout >= 3 and loop_wait + 2 * retry_timeout <= ttl
    faults = find_patroni_timeout_errors({"ttl": ttl, "loop_wait": loop_wait, "retry_timeout": retry_timeout})
    assert (faults == []) is legal


@given(
    st.fixed_dictionaries(
        {},
        optional={"ttl": st.none() | st.text(letters), "loop_wait": st.booleans(), "retry_timeout": st.lists(seconds)},
    )
)
def test_timing_validation_never_raises_on_arbitrary_values(values):
    assert find_patroni_timeout_errors(values)


moments = st.floats(0, 1e6)
spans = st.floats(0, 20)


@given(start=moments, before=spans, reading=spans, after=spans, ahead=st.floats(-1e4, 1e4))
def test_bounds_hold_the_true_offset(start, before, reading, after, ahead):
    """A call starts, the host reads its clock `before` later, works for `reading`, and the answer takes `after`."""
    low, high = clock.compute_offset_bounds(start, start + before + reading + after, start + before + ahead, reading)
    assert low <= ahead + 1e-6
    assert high >= ahead - 1e-6
    assert high - low == pytest.approx(before + after, abs=1e-6)


@given(
    offsets=st.tuples(st.floats(-50, 50), st.floats(-50, 50)),
    slack=st.tuples(spans, spans, spans, spans),
)
def test_minimum_skew_never_exceeds_the_true_skew(offsets, slack):
    one = (offsets[0] - slack[0], offsets[0] + slack[1])
    other = (offsets[1] - slack[2], offsets[1] + slack[3])
    skew = clock.compute_minimum_skew(one, other)
    assert 0 <= skew <= abs(offsets[0] - offsets[1]) + 1e-9
    assert skew == clock.compute_minimum_skew(*reversed((one, other)))


def test_two_readings_bound_better_than_one_unless_they_contradict():
    assert clock.intersect_offset_bounds([(-1.0, 0.5), (-0.1, 3.0)]) == (-0.1, 0.5)
    assert clock.intersect_offset_bounds([(0.0, 1.0), (5.0, 6.0)]) == (0.0, 6.0)


def test_controller_clock_moving_backward_is_an_error():
    with pytest.raises(ValueError, match="moved backward"):
        clock.compute_offset_bounds(100.0, 90.0, 95.0)


def possible(counts: tuple[int, ...], primaries: int, size: int) -> bool:
    """Try everything: can `primaries` shards of `size` instances be made, none with two of the same host?"""
    if primaries == 0:
        return True
    usable = [host for host, number in enumerate(counts) if number]
    return any(
        possible(tuple(number - (host in shard) for host, number in enumerate(counts)), primaries - 1, size)
        for shard in combinations(usable, size)
    )


@given(counts=st.lists(st.integers(0, 4), min_size=1, max_size=4), replicas=st.integers(0, 2))
@example(counts=[4, 1, 1], replicas=1)
@example(counts=[2, 2, 2], replicas=1)
def test_shard_separation_matches_exhaustive_search(counts, replicas):
    primaries = sum(counts) // (replicas + 1)
    hosts = {f"host{number}": value for number, value in enumerate(counts)}
    assert can_spread_shard_nodes(hosts, primaries, replicas) is possible(tuple(counts), primaries, replicas + 1)


@given(counts=st.lists(st.integers(1, 5), min_size=1, max_size=6), primaries=st.integers(1, 9))
def test_safe_majority_survives_the_loss_of_any_host(counts, primaries):
    hosts = {f"host{number}": value for number, value in enumerate(counts)}
    if not can_survive_host_loss(hosts, primaries):
        return
    spread, left = [], primaries
    for number in counts:
        spread.append(min(number, (primaries - 1) // 2, left))
        left -= spread[-1]
    assert left == 0
    assert all(2 * (primaries - lost) > primaries for lost in spread)


@given(counts=st.lists(st.integers(1, 5), min_size=1, max_size=6), replicas=st.integers(1, 3))
@example(counts=[3, 3, 3], replicas=1)
@example(counts=[3, 3, 2], replicas=1)
def test_primary_count_is_the_largest_safe_one(counts, replicas):
    hosts = {f"host{number}": value for number, value in enumerate(counts)}
    most = sum(counts) // (replicas + 1)
    number = choose_primary_count(hosts, replicas)
    if number == most:
        safe = [fewer for fewer in range(3, most) if can_survive_host_loss(hosts, fewer)]
        assert can_survive_host_loss(hosts, most) or not safe
    else:
        assert 3 <= number < most
        assert can_survive_host_loss(hosts, number)
        assert not can_survive_host_loss(hosts, number + 1)
        # Fewer primaries never make it harder to keep replicas apart.
        assert can_spread_shard_nodes(hosts, number, replicas) >= can_spread_shard_nodes(hosts, most, replicas)


@given(st.sampled_from(GROUPS), st.data())
def test_group_name_with_a_missing_letter_is_recognized(group, data):
    position = data.draw(st.integers(0, len(group) - 1))
    assert groups.find_similar_group(group[:position] + group[position + 1 :]) == group


@pytest.mark.parametrize("name", ["webservers", "mail", "production", "rack_a", "dc1"])
def test_unrelated_group_gets_no_suggestion(name):
    assert groups.find_similar_group(name) == ""


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("1GB", 1024),
        ("256MB", 256),
        ("524288kB", 512),
        ("16384", 128),
        (16384, 128),
        ("0.5GB", 512),
        ("1 GB", 1024),
        ("lots", 0),
    ],
)
def test_postgresql_sizes(text, size):
    assert host_rules.parse_shared_buffers(text) >> 20 == size


@pytest.mark.parametrize(
    ("text", "size"),
    [("1gb", 1024), ("256MB", 256), ("1048576", 1), ("1g", 1e9 / 2**20), ("0", 0), ("much", None), ("-1", None)],
)
def test_valkey_sizes(text, size):
    assert host_rules.parse_valkey_mib(text) == size


@given(st.text(letters, max_size=40), st.lists(st.text(letters, max_size=20), max_size=3))
def test_weakness_message_never_contains_the_secret(secret, names):
    fault = find_secret_weakness(secret, names)
    said = {"", "an empty secret", "a well-known default", "the name of the user, the cluster or the variable"}
    said |= {"a secret with too few distinct characters", f"a secret of {len(secret.strip())} characters"}
    assert fault in said
    if len(secret.strip()) < 12:
        assert fault
