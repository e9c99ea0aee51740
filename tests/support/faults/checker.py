# SPDX-License-Identifier: Apache-2.0
"""Check a history for lost, phantom, duplicated and reordered writes, wrong sums, split brain and outages. Pure."""

from __future__ import annotations

import bisect
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.failover_drill import checker as drill_checker

from support.faults.history import Operation, Outcome, Probe

# failover_drill.yml uses the same functions, so that its figures are comparable with those of the fault tests.
find_longest_gap = drill_checker.find_longest_gap
get_availability_unit = drill_checker.get_availability_unit
has_served_all = drill_checker.has_served_all


@dataclass(frozen=True, slots=True)
class Violation:
    """A violated guarantee. kind: `lost`, `phantom`, `duplicated`, `reordered`, `sum`, `stale`, `two writers`, etc."""

    kind: str
    workload: str
    detail: str


@dataclass(frozen=True, slots=True)
class Outage:
    """A period with no acknowledged operation on a route. `start` and `end` are the times of the surrounding acknowledgments."""

    route: str
    start: float
    end: float

    @property
    def seconds(self) -> float:
        """The duration of the outage."""
        return self.end - self.start


def check_set(writes: Iterable[Operation], final: Iterable[Any], workload: str = "set") -> list[Violation]:
    """Check a set's final contents against the unique values that clients added.

    Acknowledged values must be present. Values that definitely failed or were never written must be absent.
    """
    found, writes = set(final), list(writes)
    outcomes = {write.value: write.outcome for write in writes}
    violations = [
        Violation("lost", workload, f"{write.value} was acknowledged and is not there")
        for write in drill_checker.find_lost_writes(writes, found)
    ]
    for value in sorted(found, key=str):
        outcome = outcomes.get(value)
        if outcome is None:
            violations.append(Violation("phantom", workload, f"{value} is there and was never written"))
        elif outcome is Outcome.FAILED:
            violations.append(Violation("phantom", workload, f"{value} is there although its write failed"))
    return violations


def check_counters(writes: Iterable[Operation], final: Mapping[str, int], workload: str = "counter") -> list[Violation]:
    """Check that each counter includes all acknowledged increments, plus at most those with an unknown outcome."""
    least: Counter[str] = Counter()
    most: Counter[str] = Counter()
    for write in writes:
        least[write.key] += write.outcome is Outcome.ACKNOWLEDGED
        most[write.key] += write.outcome is not Outcome.FAILED
    violations = []
    for key in sorted(most):
        value = final.get(key, 0)
        if value < least[key]:
            violations.append(
                Violation("lost", workload, f"{key} is {value}, {least[key]} increments were acknowledged")
            )
        if value > most[key]:
            violations.append(
                Violation("phantom", workload, f"{key} is {value}, only {most[key]} increments were tried")
            )
    return violations


def check_sums(reads: Iterable[Operation], total: int, workload: str = "bank") -> list[Violation]:
    """Check that every successful read of the total balance returned the expected value."""
    return [
        Violation("sum", workload, f"{read.client} read {read.seen} instead of {total} by {read.route}")
        for read in reads
        if read.acknowledged and read.seen != total
    ]


def check_lists(operations: Sequence[Operation], final: Mapping[str, Sequence[Any]]) -> list[Violation]:
    """Check lists that clients append unique values to.

    The final lists must contain each acknowledged value exactly once, preserve each client's append order, and exclude failed writes.
    Every read must be a prefix of the final list. Otherwise, the client saw reordered values or a write that was later lost.
    """
    violations = []
    for key in sorted({operation.key for operation in operations} | set(final)):
        mine = [operation for operation in operations if operation.key == key]
        whole = list(final.get(key, ()))
        violations += check_set((o for o in mine if o.kind == "write"), whole, f"list {key}")
        violations += (
            find_duplicates(f"list {key}", whole)
            + _find_reordered(key, mine, whole)
            + _find_divergent_reads(key, mine, whole)
        )
    return violations


def find_duplicates(workload: str, whole: Sequence[Any]) -> list[Violation]:
    """Find duplicate values in a list."""
    return [
        Violation("duplicated", workload, f"{value} is there {count} times")
        for value, count in Counter(whole).items()
        if count > 1
    ]


def _find_reordered(key: str, operations: Iterable[Operation], whole: Sequence[Any]) -> list[Violation]:
    """Find acknowledged appends that appear before an earlier append from the same client."""
    place = {value: index for index, value in enumerate(whole)}
    by_client: dict[str, list[Operation]] = defaultdict(list)
    for operation in operations:
        if operation.kind == "write" and operation.acknowledged and operation.value in place:
            by_client[operation.client].append(operation)
    violations = []
    for client, writes in sorted(by_client.items()):
        ordered = sorted(writes, key=lambda write: write.start)
        for earlier, later in pairwise(ordered):
            if place[later.value] < place[earlier.value]:
                detail = f"{later.value} of {client} stands before {earlier.value}, which was acknowledged first"
                violations.append(Violation("reordered", f"list {key}", detail))
    return violations


def _find_divergent_reads(key: str, operations: Iterable[Operation], whole: Sequence[Any]) -> list[Violation]:
    violations = []
    for operation in operations:
        seen = operation.seen
        if operation.acknowledged and seen is not None and list(seen) != list(whole[: len(seen)]):
            detail = f"{operation.client} saw a list of {len(seen)} that is not the beginning of the final one"
            violations.append(Violation("reordered", f"list {key}", detail))
    return violations


def measure_staleness(writes: Iterable[Operation], reads: Iterable[Operation]) -> list[tuple[Operation, float]]:
    """Pair each read with the age in seconds of the oldest acknowledged write that it missed (0 if none).

    Writers number their values sequentially. Each read returns a mapping from client to highest number.
    """
    ends: dict[str, list[float]] = defaultdict(list)
    numbers: dict[str, list[int]] = defaultdict(list)
    for write in sorted((w for w in writes if w.acknowledged), key=lambda w: w.end):
        ends[write.client].append(write.end)
        numbers[write.client].append(write.value[1])
    found = []
    for read in reads:
        if not read.acknowledged:
            continue
        age = 0.0
        for client, times in ends.items():
            known = bisect.bisect_left(times, read.start)
            missed = bisect.bisect_right(numbers[client], read.seen.get(client, 0))
            if missed < known:
                age = max(age, read.start - times[missed])
        found.append((read, age))
    return found


def check_staleness(found: Iterable[tuple[Operation, float]], limit: float, workload: str = "set") -> list[Violation]:
    """Find reads that missed a write which had been acknowledged for longer than limit seconds (see staleness)."""
    return [
        Violation("stale", workload, f"{read.client} missed by {read.route} a write that was {age:.1f} s old")
        for read, age in found
        if age > limit
    ]


def check_writers(probes: Iterable[Probe]) -> list[Violation]:
    """Find servers that were writable at the same time.

    A server that was writable in two probes, with no contrary result between them, is considered writable for the entire interval.
    If a probe entirely within that interval finds another server writable, there were two writers.
    """
    spans: dict[str, list[tuple[float, float]]] = defaultdict(list)
    inspections: dict[str, list[Probe]] = defaultdict(list)
    for probe in sorted(probes, key=lambda p: p.start):
        inspections[probe.node].append(probe)
    for node, found in inspections.items():
        for before, after in pairwise(found):
            if before.writable and after.writable and before.timeline == after.timeline:
                spans[node].append((before.end, after.start))
    violations = []
    for node, found in sorted(inspections.items()):
        for other, intervals in sorted(spans.items()):
            if other == node:
                continue
            starts = [start for start, _end in intervals]
            for probe in found:
                index = bisect.bisect_right(starts, probe.start) - 1
                if probe.writable and index >= 0 and probe.end <= intervals[index][1]:
                    detail = f"{node} took writes at {probe.start:.2f} while {other} did too"
                    violations.append(Violation("two writers", "postgresql", detail))
    return violations


def check_acknowledgers(writes: Iterable[Operation], apart: float = 1.5) -> list[Violation]:
    """Detect two servers acknowledging writes concurrently. `seen` identifies the server that handled a write.

    The pattern is three non-overlapping writes on servers A, B and A within `apart` seconds, too fast for a failover and failback.
    """
    ordered = sorted((w for w in writes if w.acknowledged and w.seen), key=lambda w: w.end)
    last: dict[str, Operation] = {}
    violations = []
    for write in ordered:
        before = last.get(write.seen)
        for server, other in last.items():
            if before is None or server == write.seen:
                continue
            if before.end < other.start and other.end < write.start and write.start - before.end < apart:
                detail = f"{server} acknowledged {other.value} between two writes that {write.seen} acknowledged"
                violations.append(Violation("two acknowledgers", write.workload, detail))
        last[write.seen] = write
    return violations


def check_read_only(operations: Iterable[Operation]) -> list[Violation]:
    """Find writes that were routed to a read-only server (SQLSTATE 25006)."""
    return [
        Violation("read-only", o.workload, f"{o.client} was refused by a read-only server at {o.end:.2f} ({o.route})")
        for o in operations
        if o.state == "25006" and o.kind == "write"
    ]


def count_errors_by_state(operations: Iterable[Operation]) -> Counter[str]:
    """Count PostgreSQL and Valkey client errors by SQLSTATE, using `none` for errors without one."""
    return Counter(o.state or "none" for o in operations if o.problem or o.state)


def find_takeover_time(probes: Sequence[Probe], target: str, since: float) -> float | None:
    """Return the first time after `since` that a probe found a writable server outside `target`, or None."""
    found = None
    for probe in reversed(probes):
        if probe.end < since - 5.0:
            break
        if probe.writable and probe.start > since and probe.node not in target:
            found = probe.end
    return found


def find_outages(operations: Iterable[Operation], threshold: float = 1.0) -> list[Outage]:
    """Return each route's intervals of more than `threshold` seconds without an acknowledged operation."""
    ends: dict[str, list[float]] = defaultdict(list)
    for operation in operations:
        if operation.acknowledged:
            ends[operation.route].append(operation.end)
    return [
        Outage(route, earlier, later)
        for route, times in sorted(ends.items())
        for earlier, later in pairwise(sorted(times))
        if later - earlier > threshold
    ]


def count_errors(operations: Iterable[Operation]) -> Counter[str]:
    """Count the errors that clients saw, by route and first line."""
    return Counter(f"{o.route}: {o.problem.splitlines()[0]}" for o in operations if o.problem)
