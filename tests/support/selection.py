# SPDX-License-Identifier: Apache-2.0
"""Decide which tests a run with a time limit starts, and in which order. No I/O."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

# Steps of this fraction of a cycle spread most evenly over it.
GOLDEN_SECTION = 0.382


@dataclass(frozen=True)
class Candidate:
    """Tests that are scheduled together. changes: the changed files that they depend on."""

    name: str
    always: bool = False
    changes: frozenset[str] = frozenset()


def rotate(candidates: Sequence[Candidate], turn: int) -> list[Candidate]:
    """Return a cyclic shift. In as many consecutive turns as there are candidates, each one comes first once."""
    count = len(candidates)
    if not count:
        return []
    # With a step of one, consecutive turns would start almost the same tests.
    step = next(step for step in itertools.count(round(count * GOLDEN_SECTION)) if math.gcd(step, count) == 1)
    first = turn * step % count
    return [*candidates[first:], *candidates[:first]]


def prioritize(candidates: Sequence[Candidate], turn: int) -> list[Candidate]:
    """Return the candidates that always run, then those with changes, then the others in rotation.

    Most commits change a file that almost every playbook uses. A change therefore counts for more the fewer candidates depend on it,
    and candidates of equal rank rotate.
    """
    dependents = Counter(path for candidate in candidates for path in candidate.changes)

    def rank(candidate: Candidate) -> float:
        return min((dependents[path] for path in candidate.changes), default=math.inf)

    ordered = [candidate for candidate in candidates if candidate.always]
    optional = sorted((candidate for candidate in candidates if not candidate.always), key=rank)
    for _rank, equals in itertools.groupby(optional, key=rank):
        ordered += rotate(list(equals), turn)
    return ordered


def estimate(seconds: float, finished: Sequence[tuple[float, float]]) -> float:
    """Scale a test's usual duration to this machine. finished: the usual and the actual duration of the tests that have run."""
    usual = sum(usual for usual, _actual in finished)
    return seconds * sum(actual for _usual, actual in finished) / usual if usual else seconds
