# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Throttle slot migration with a shared rate limiter and a latency regulator."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from threading import Lock

from ...host import polling

MIN_ROUND_SECONDS = 0.0005
GROWTH_FACTOR = 1.25
# No adjustment is made while p99 is between this fraction of the limit and the limit itself.
HEADROOM_THRESHOLD = 0.6


def compute_percentile(samples: Sequence[float], quantile: float) -> float:
    """Return the sample at the given quantile (0 to 1), or 0 if there are no samples."""
    ordered = sorted(samples)
    return ordered[min(len(ordered) - 1, int(len(ordered) * quantile))] if ordered else 0.0


class RateLimiter:
    """A rate limiter shared between threads. rate is in units per second, or None for unlimited."""

    def __init__(self, rate: float | None) -> None:
        self._rate = rate
        self._free_at = polling.clock.now()
        self._lock = Lock()

    def acquire(self, units: int) -> None:
        """Block until the rate limit allows more work, then consume units."""
        if not self._rate:
            return
        with self._lock:
            begin = max(self._free_at, polling.clock.now())
            self._free_at = begin + units / self._rate
        polling.sleep(begin - polling.clock.now())


@dataclass
class LatencyRegulator:
    """Adjust the round duration and worker count to keep client latency below max_p99.

    max_p99: in milliseconds, or None for no limit. round_seconds: maximum round duration.
    Backs off quickly and recovers slowly. Above the limit, it removes workers one at a time and then halves the round duration.
    """

    max_p99: float | None
    max_workers: int
    round_seconds: float
    active_workers: int = field(init=False)
    current_round_seconds: float = field(init=False)

    def __post_init__(self) -> None:
        self.active_workers = self.max_workers if self.max_p99 is None else 1
        self.current_round_seconds = (
            self.round_seconds if self.max_p99 is None else min(self.round_seconds, self.max_p99 / 4000)
        )

    def adjust_to_latency(self, p99: float) -> None:
        """Adjust to the latest probe latency, in milliseconds."""
        if self.max_p99 is None:
            return
        if p99 > self.max_p99:
            if self.active_workers > 1:
                self.active_workers -= 1
            else:
                self.current_round_seconds = max(MIN_ROUND_SECONDS, self.current_round_seconds / 2)
        elif p99 < self.max_p99 * HEADROOM_THRESHOLD:
            longest = min(self.round_seconds, self.max_p99 / 2000)
            if self.current_round_seconds < longest:
                self.current_round_seconds = min(longest, self.current_round_seconds * GROWTH_FACTOR)
            else:
                self.active_workers = min(self.max_workers, self.active_workers + 1)


@dataclass
class AdaptivePipelineSize:
    """Adapt the number of keys per round to the target duration.

    keys: the current size, which shrinks proportionally after a slow round and grows gradually after a fast one.
    """

    max_keys: int = 1000
    keys: int = 16

    def adjust_to_duration(self, moved: int, seconds: float, requested: float) -> None:
        """Adjust the size based on the key count and duration of the last round."""
        if seconds > requested:
            self.keys = max(1, min(self.keys - 1, int(moved * requested / seconds)))
        elif moved * 2 >= self.keys:
            self.keys = min(self.max_keys, int(self.keys * GROWTH_FACTOR) + 1)
