# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find lost writes and downtime in a history of client operations. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from typing import Any


class Outcome(StrEnum):
    """The outcome of an operation from the client's perspective.

    ACKNOWLEDGED: applied. FAILED: definitely not applied. UNKNOWN: no response, or an ambiguous one.
    """

    ACKNOWLEDGED = "acknowledged"
    FAILED = "failed"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Operation:
    """A single client operation.

    workload: `set`, `bank`, etc.
    route: the connection path (`pool`, `balancers`, etc.).
    kind: `write` or `read`.
    key, value: the data written, in a workload-specific format.
    start, end: local monotonic times in seconds.
    seen: the data returned.
    problem: the error message. Empty on success and for serialization failures, which are expected.
    shard: the key's Valkey shard under the initial slot assignment, or -1 for PostgreSQL.
    state: the SQLSTATE, if the server returned one.
    """

    client: str
    workload: str
    route: str
    kind: str
    key: str
    value: Any
    start: float
    end: float
    outcome: Outcome
    seen: Any = None
    problem: str = ""
    shard: int = -1
    state: str = ""

    @property
    def acknowledged(self) -> bool:
        """Whether the server acknowledged the operation."""
        return self.outcome is Outcome.ACKNOWLEDGED


def find_lost_writes(writes: Iterable[Operation], final: Container[Any]) -> list[Operation]:
    """Return the acknowledged writes whose unique value is missing from the final contents."""
    return [write for write in writes if write.acknowledged and write.value not in final]


def has_served_all(operations: Sequence[Operation], parts: Iterable[str], since: float) -> bool:
    """Return whether every route or shard in `parts` (see get_availability_unit) acknowledged a write that started after `since`."""
    missing = set(parts)
    for operation in reversed(operations):
        # Operations are recorded on completion, so the remaining ones ended even earlier.
        if not missing or operation.end < since:
            break
        if operation.acknowledged and operation.kind == "write" and operation.start > since:
            missing.discard(get_availability_unit(operation))
    return not missing


def get_availability_unit(operation: Operation) -> str:
    """Return the operation's unit of availability: its route and, for Valkey Cluster, the key's shard."""
    return f"{operation.route} {operation.shard}" if operation.shard >= 0 else operation.route


def find_longest_gap(operations: Iterable[Operation], start: float, end: float) -> float:
    """Return the longest gap between acknowledgments that overlaps the window, on the worst-affected route or shard."""
    parts: dict[str, list[Operation]] = defaultdict(list)
    for operation in sorted(operations, key=lambda o: o.end):
        parts[get_availability_unit(operation)].append(operation)
    gaps = [
        later - earlier
        for attempts in parts.values()
        # The last attempt ends an outage that is still in progress.
        for earlier, later in pairwise(o.end for o in attempts if o.acknowledged or o is attempts[-1])
        if later > start and earlier < end
    ]
    return max(gaps, default=max(0.0, end - start))
