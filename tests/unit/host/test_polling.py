# SPDX-License-Identifier: Apache-2.0
"""The polling helper makes a first attempt at once and a last one after the deadline."""

from __future__ import annotations

import itertools

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host import polling
from support.clock import FakeClock


@pytest.mark.parametrize(("seconds", "expected"), [(0, [0]), (4, [0, 2, 4]), (5, [0, 2, 4, 6])])
def test_attempts_cover_the_whole_timeout(seconds: float, expected: list[float], fake_clock: FakeClock) -> None:
    assert [fake_clock.now() for _attempt in polling.poll(seconds, 2)] == expected
    assert fake_clock.now() == expected[-1]


@pytest.mark.parametrize(("ready", "result", "waited"), [(0, True, 0), (3, True, 4), (7, False, 6)])
def test_waiting_ends_with_the_condition(ready: float, result: bool, waited: float, fake_clock: FakeClock) -> None:
    assert polling.wait_until(lambda: fake_clock.now() >= ready, 5, 2) is result
    assert fake_clock.now() == waited


def test_renewal_extends_the_deadline_but_not_the_elapsed_time(fake_clock: FakeClock) -> None:
    deadline = polling.Deadline(5)
    fake_clock.sleep(7)
    assert (deadline.elapsed, deadline.remaining, deadline.is_expired) == (7, 0, True)
    assert not deadline.wait_to_retry(1)
    deadline.restart()
    assert deadline.wait_to_retry(1)
    assert (deadline.elapsed, deadline.remaining, deadline.is_expired) == (8, 4, False)


def test_retry_returns_the_first_result(fake_clock: FakeClock) -> None:
    assert polling.retry(lambda: {4.0: "ready"}[fake_clock.now()], KeyError, 5, 2) == "ready"


@pytest.mark.parametrize(
    ("errors", "is_transient", "waited"), [(KeyError, True, 6), (KeyError, False, 0), (OSError, True, 0)]
)
def test_only_transient_errors_are_retried(
    errors: type[Exception], is_transient: bool, waited: float, fake_clock: FakeClock
) -> None:
    with pytest.raises(KeyError) as raised:
        polling.retry(lambda: {}[fake_clock.now()], errors, 5, 2, lambda _error: is_transient)
    assert raised.value.args == (waited,)


def test_counted_attempts_pause_only_in_between(fake_clock: FakeClock) -> None:
    attempts = [(fake_clock.now(), is_last) for is_last in polling.iterate_attempts(3, 2)]
    assert attempts == [(0, False), (2, False), (4, True)]
    assert fake_clock.now() == 4


@pytest.mark.parametrize(("duration", "expected"), [(3, [0, 10, 20]), (12, [0, 13, 26])])
def test_cycles_keep_their_rate_unless_they_overrun(
    duration: float, expected: list[float], fake_clock: FakeClock
) -> None:
    starts = []
    for _cycle in itertools.islice(polling.tick_at_fixed_rate(10, min_pause=1), 3):
        starts.append(fake_clock.now())
        fake_clock.sleep(duration)
    assert starts == expected
