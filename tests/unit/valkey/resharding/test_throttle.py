# SPDX-License-Identifier: Apache-2.0
"""Rate, latency regulator and size of rounds."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.resharding.throttle import (
    MIN_ROUND_SECONDS,
    AdaptivePipelineSize,
    LatencyRegulator,
    RateLimiter,
    compute_percentile,
)
from hypothesis import given
from hypothesis import strategies as st
from support.clock import use_fake_clock


@given(st.lists(st.floats(0, 1e6), min_size=1), st.floats(0, 1))
def test_percentile_is_a_sample_that_bounds_the_quantile(samples: list[float], part: float) -> None:
    found = compute_percentile(samples, part)
    assert found in samples
    assert sum(sample <= found for sample in samples) >= part * len(samples)


def test_no_samples_have_no_latency() -> None:
    assert compute_percentile([], 0.99) == 0.0


@given(st.integers(1, 1000), st.lists(st.integers(1, 500), min_size=1, max_size=20))
def test_a_rate_is_never_exceeded(rate: int, takes: list[int]) -> None:
    with use_fake_clock() as clock:
        bucket = RateLimiter(rate)
        for units in takes:
            bucket.acquire(units)
    # What is taken last is paid for by who comes next.
    assert clock.now() >= sum(takes[:-1]) / rate - 1e-6


def test_unlimited_rate_never_blocks() -> None:
    with use_fake_clock() as clock:
        bucket = RateLimiter(None)
        bucket.acquire(10_000)
        bucket.acquire(10_000)
    assert clock.now() == 0


@given(st.integers(1, 8), st.lists(st.floats(0, 100), max_size=100))
def test_a_regulator_stays_in_its_bounds(movers: int, seen: list[float]) -> None:
    regulator = LatencyRegulator(10.0, movers, 0.01)
    for p99 in seen:
        regulator.adjust_to_latency(p99)
        assert 1 <= regulator.active_workers <= movers
        assert MIN_ROUND_SECONDS <= regulator.current_round_seconds <= 0.01


def test_regulator_backs_off_and_recovers() -> None:
    regulator = LatencyRegulator(10.0, 4, 0.01)
    for _quiet in range(20):
        regulator.adjust_to_latency(1.0)
    assert regulator.active_workers == 4
    for _busy in range(20):
        regulator.adjust_to_latency(50.0)
    assert (regulator.active_workers, regulator.current_round_seconds) == (1, MIN_ROUND_SECONDS)
    regulator.adjust_to_latency(8.0)
    assert regulator.current_round_seconds == MIN_ROUND_SECONDS


def test_without_a_limit_nothing_is_regulated() -> None:
    regulator = LatencyRegulator(None, 4, 0.01)
    regulator.adjust_to_latency(1e6)
    assert (regulator.active_workers, regulator.current_round_seconds) == (4, 0.01)


@given(st.lists(st.tuples(st.integers(1, 1000), st.floats(0.0001, 10)), max_size=100))
def test_rounds_stay_within_bounds(rounds: list[tuple[int, float]]) -> None:
    size = AdaptivePipelineSize(max_keys=1000)
    for moved, seconds in rounds:
        size.adjust_to_duration(min(moved, size.keys), seconds, 0.01)
        assert 1 <= size.keys <= 1000
