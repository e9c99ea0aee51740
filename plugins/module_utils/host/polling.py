# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Timeouts, retries and polling. All waiting goes through `clock`, which tests replace with a simulated one."""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import TypeVar

Result = TypeVar("Result")
Key = TypeVar("Key", bound=Hashable)
Error = TypeVar("Error", bound=Exception)


class Clock:
    """The system's monotonic clock."""

    def now(self) -> float:
        """Return the seconds since an arbitrary moment."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Block the calling thread."""
        time.sleep(seconds)


clock = Clock()


class Deadline:
    """A timeout that starts when it is created."""

    def __init__(self, seconds: float) -> None:
        self._seconds, self._start = seconds, clock.now()
        self._end = self._start + seconds

    @property
    def elapsed(self) -> float:
        """The seconds since the deadline was created."""
        return clock.now() - self._start

    @property
    def remaining(self) -> float:
        """The seconds that are left, or 0."""
        return max(0.0, self._end - clock.now())

    @property
    def is_expired(self) -> bool:
        """Whether no time is left."""
        return not self.remaining

    def restart(self) -> None:
        """Allow the full timeout again, for work that may go on as long as it makes progress."""
        self._end = clock.now() + self._seconds

    def wait_to_retry(self, interval: float) -> bool:
        """Sleep for `interval` seconds and return True, or return False at once if the deadline has passed."""
        if self.is_expired:
            return False
        sleep(interval)
        return True


class ProgressDeadline(Deadline):
    """A timeout that starts over whenever a counter exceeds its earlier maximum. Work that fails and repeats does not extend it."""

    def __init__(self, seconds: float) -> None:
        super().__init__(seconds)
        self._maximums: dict[Hashable, float] = {}

    def record(self, counters: Mapping[Key, float]) -> None:
        """Take note of the current values. The first value of a counter is only its baseline."""
        for name, value in counters.items():
            if value > self._maximums.setdefault(name, value):
                self._maximums[name] = value
                self.restart()


def sleep(seconds: float) -> None:
    """Pause once. To wait for something in a loop, use the functions below or Deadline.wait_to_retry."""
    clock.sleep(max(0.0, seconds))


def poll(seconds: float, interval: float) -> Iterator[None]:
    """Yield at once, then every `interval` seconds. The iteration ends with the first attempt that finishes after `seconds`."""
    deadline = Deadline(seconds)
    yield
    while deadline.wait_to_retry(interval):
        yield


def wait_until(condition: Callable[[], object], seconds: float, interval: float) -> bool:
    """Return whether the condition becomes true within `seconds`. It is evaluated at least once."""
    return any(condition() for _attempt in poll(seconds, interval))


def retry(
    action: Callable[[], Result],
    errors: type[Error],
    seconds: float,
    interval: float,
    is_transient: Callable[[Error], bool] = lambda _error: True,
) -> Result:
    """Return the result of `action`. Transient errors are retried for `seconds`, after which the last one is raised."""
    deadline = Deadline(seconds)
    while True:
        try:
            return action()
        except errors as error:
            if not is_transient(error) or not deadline.wait_to_retry(interval):
                raise


def iterate_attempts(count: int, interval: float) -> Iterator[bool]:
    """Yield `count` times, `interval` seconds apart. The value says whether the attempt is the last."""
    for number in range(1, count + 1):
        if number > 1:
            sleep(interval)
        yield number == count


def tick_at_fixed_rate(period: float, min_pause: float = 0.0) -> Iterator[None]:
    """Yield at once, then forever at a fixed rate. A cycle that overruns `period` is followed by `min_pause` seconds."""
    while True:
        cycle = Deadline(period)
        yield
        sleep(max(min_pause, cycle.remaining))
