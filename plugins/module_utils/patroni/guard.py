# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide when a primary steps down because of a fault that Patroni cannot detect, and when it rejoins. No I/O.

Patroni reuses its PostgreSQL connections and does not probe the disk, so it misses a postmaster that stops accepting connections and a
file system that stops accepting writes (patroni/postgresql/__init__.py and patroni/ha.py in 3.0.2, 4.0.7 and 4.1.5).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from .cluster import PatroniCluster
from .switchover import CandidateCriteria, find_failover_blocker

# The window for counting step-downs and the cap on the rejoin backoff, in seconds.
HOUR = 3600.0


@dataclass(frozen=True)
class HealthThresholds:
    """Guard thresholds.

    max_consecutive_failures: number of failed checks after which a subject is unhealthy.
    rejoin_delay: seconds a host must stay healthy before rejoining, doubled for each additional step-down in the last hour.
    """

    max_consecutive_failures: int = 3
    rejoin_delay: float = 30.0


@dataclass(frozen=True)
class HealthProbeResult:
    """The result of checking the server or a file system. `problem` is empty if the check passed.

    is_hung: the probe hung, so a clean shutdown would hang too.
    is_stopped: the server is not running, which Patroni handles.
    """

    subject: str
    problem: str = ""
    is_hung: bool = False
    is_stopped: bool = False


@dataclass(frozen=True)
class HealthGuardState:
    """State kept between checks. All times are in seconds on the same clock.

    failures: consecutive failures by subject.
    healthy_since: start of the current healthy period, or None while unhealthy.
    step_down_times: times at which this host stepped down, oldest first.
    """

    failures: Mapping[str, int] = field(default_factory=dict)
    healthy_since: float | None = None
    step_down_times: tuple[float, ...] = ()


@dataclass(frozen=True)
class HealthVerdict:
    """The host's health. `problem` describes any persistent failures, and `is_hung` is true if PostgreSQL must be killed."""

    problem: str = ""
    is_hung: bool = False


def evaluate_health_probes(
    state: HealthGuardState, findings: Sequence[HealthProbeResult], thresholds: HealthThresholds, now: float
) -> tuple[HealthGuardState, HealthVerdict]:
    """Return the updated state and the verdict after a round of checks."""
    counts = {found.subject: state.failures.get(found.subject, 0) + 1 for found in findings if found.problem}
    healthy_since = None if counts else now if state.healthy_since is None else state.healthy_since
    bad = [found for found in findings if counts.get(found.subject, 0) >= thresholds.max_consecutive_failures]
    problem = "; ".join(f"{found.subject} {found.problem}" for found in bad)
    return (
        replace(state, failures=counts, healthy_since=healthy_since),
        HealthVerdict(problem, any(found.is_hung for found in bad)),
    )


def find_step_down_blocker(
    cluster: PatroniCluster, name: str, synchronous: bool, unhealthy: Collection[str], token: str
) -> str:
    """Return why member `name` must not step down, or an empty string if it may.

    `cluster` is another member's view. If `synchronous` is set, only a synchronous standby can take over. `unhealthy` lists the members
    reported unhealthy by their guards, and `token` names the member that has already stepped down, if any.
    """
    if token not in ("", name):
        return f"{token} is already out of service, and only one host may be down at a time"
    leader = cluster.leader
    if leader is None or leader.name != name:
        return f"this host is not the leader (current leader: {leader.name if leader else 'none'})"
    if cluster.paused:
        return "Patroni is paused (maintenance mode)"
    criteria = CandidateCriteria(synchronous=synchronous, ineligible=dict.fromkeys(unhealthy, "is also unhealthy"))
    return find_failover_blocker(cluster.replicas, leader, criteria)


def record_step_down(state: HealthGuardState, now: float) -> HealthGuardState:
    """Return the state with a step-down recorded at `now`."""
    return replace(
        state, healthy_since=None, step_down_times=(*(at for at in state.step_down_times if now - at < HOUR), now)
    )


def compute_rejoin_delay(state: HealthGuardState, thresholds: HealthThresholds, now: float) -> float:
    """Return the number of seconds this host must stay healthy before rejoining."""
    times = sum(now - at < HOUR for at in state.step_down_times)
    return min(thresholds.rejoin_delay * 2.0 ** max(0, times - 1), max(HOUR, thresholds.rejoin_delay))


def is_ready_to_rejoin(state: HealthGuardState, thresholds: HealthThresholds, now: float) -> bool:
    """Return whether a host that stepped down may rejoin."""
    return state.healthy_since is not None and now - state.healthy_since >= compute_rejoin_delay(state, thresholds, now)
