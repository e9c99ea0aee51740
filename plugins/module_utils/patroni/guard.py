# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide when a primary steps down because of a fault that Patroni cannot detect, and when it rejoins. No I/O.

Patroni reuses its PostgreSQL connections and does not probe the disk, so it misses a postmaster that stops accepting connections and a
file system that stops accepting writes (patroni/postgresql/__init__.py and patroni/ha.py in 3.0.2, 4.0.7 and 4.1.5).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from .cluster import Cluster
from .switchover import DesiredState, unfitness

# The window for counting step-downs and the cap on the rejoin backoff, in seconds.
HOUR = 3600.0


@dataclass(frozen=True)
class Rules:
    """Guard thresholds.

    failures: number of consecutive failed checks after which a subject is unhealthy.
    rest: seconds a host must stay healthy before rejoining, doubled for each additional step-down in the last hour.
    """

    failures: int = 3
    rest: float = 30.0


@dataclass(frozen=True)
class Finding:
    """The result of checking the server or a file system. `problem` is empty if the check passed.

    stuck: the probe hung, so a clean shutdown would hang too.
    gone: the server is not running, which Patroni handles.
    """

    subject: str
    problem: str = ""
    stuck: bool = False
    gone: bool = False


@dataclass(frozen=True)
class Memory:
    """State kept between checks. All times are in seconds on the same clock.

    failures: consecutive failures by subject.
    well_since: start of the current healthy period, or None while unhealthy.
    left: times at which this host stepped down, oldest first.
    """

    failures: Mapping[str, int] = field(default_factory=dict)
    well_since: float | None = None
    left: tuple[float, ...] = ()


@dataclass(frozen=True)
class Verdict:
    """The host's health. `sick` describes any persistent failures, and `stuck` is true if PostgreSQL must be killed."""

    sick: str = ""
    stuck: bool = False


def observe(memory: Memory, findings: Sequence[Finding], rules: Rules, now: float) -> tuple[Memory, Verdict]:
    """Return the updated state and the verdict after a round of checks."""
    counts = {found.subject: memory.failures.get(found.subject, 0) + 1 for found in findings if found.problem}
    well_since = None if counts else now if memory.well_since is None else memory.well_since
    bad = [found for found in findings if counts.get(found.subject, 0) >= rules.failures]
    words = "; ".join(f"{found.subject} {found.problem}" for found in bad)
    return (
        replace(memory, failures=counts, well_since=well_since),
        Verdict(words, any(found.stuck for found in bad)),
    )


def obstacle(cluster: Cluster, name: str, synchronous: bool, sick: Collection[str], token: str) -> str:
    """Return why member `name` must not step down, or an empty string if it may.

    `cluster` is another member's view. If `synchronous` is set, only a synchronous standby can take over. `sick` lists the members
    reported unhealthy by their guards, and `token` names the member that has already stepped down, if any.
    """
    if token not in ("", name):
        return f"{token} is already out of service, and only one host may be down at a time"
    leader = cluster.leader
    if leader is None or leader.name != name:
        return f"this host is not the leader (current leader: {leader.name if leader else 'none'})"
    if cluster.paused:
        return "Patroni is paused (maintenance mode)"
    desired = DesiredState(synchronous=synchronous)
    reasons = {
        member.name: "is also unhealthy" if member.name in sick else unfitness(member, leader, desired)
        for member in cluster.replicas
    }
    if any(not reason for reason in reasons.values()):
        return ""
    return "no member can take over: " + (
        "; ".join(f"{other} {reason}" for other, reason in sorted(reasons.items())) or "there is no replica"
    )


def leave(memory: Memory, now: float) -> Memory:
    """Return the state with a step-down recorded at `now`."""
    return replace(memory, well_since=None, left=(*(at for at in memory.left if now - at < HOUR), now))


def rest_of(memory: Memory, rules: Rules, now: float) -> float:
    """Return the number of seconds this host must stay healthy before rejoining."""
    times = sum(now - at < HOUR for at in memory.left)
    return min(rules.rest * 2.0 ** max(0, times - 1), max(HOUR, rules.rest))


def may_return(memory: Memory, rules: Rules, now: float) -> bool:
    """Return whether a host that stepped down may rejoin."""
    return memory.well_since is not None and now - memory.well_since >= rest_of(memory, rules, now)
