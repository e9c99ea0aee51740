# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Choose a switchover candidate from Patroni's cluster state. No I/O.

Sources: patroni/ha.py (process_manual_failover_from_leader, is_failover_possible) and docs/rest_api.rst of Patroni 3.0.2, 4.0.7
and 4.1.5. Patroni also validates the candidate, but rejecting it here avoids pausing the pools unnecessarily.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from ..errors import AggregateError
from . import preconditions
from .cluster import PatroniCluster, PatroniMember


@dataclass(frozen=True)
class CandidateCriteria:
    """Switchover requirements.

    candidate: the member to promote, or empty to choose automatically.
    maximum_lag: maximum replication lag in bytes.
    synchronous: require a synchronous standby, because other replicas may be missing acknowledged commits.
    other_zone: require a candidate outside the current leader's zone.
    zones: each member's zone, or empty if unknown.
    ineligible: the members that must not be promoted, each with the reason.
    """

    candidate: str = ""
    maximum_lag: int = 1048576
    synchronous: bool = True
    other_zone: bool = False
    zones: Mapping[str, str] = field(default_factory=dict)
    ineligible: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class SwitchoverPlan:
    """The leader, its successor (the same member if there is nothing to do), and the reason each ineligible member was rejected."""

    leader: str
    candidate: str
    ineligible: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_leader_changing(self) -> bool:
        """Whether the leader changes."""
        return self.candidate != self.leader


def plan_switchover(cluster: PatroniCluster, desired: CandidateCriteria) -> SwitchoverPlan:
    """Choose the new leader. Raises AggregateError if there is no eligible candidate or the cluster is not ready for a switchover."""
    if (leader := cluster.leader) is None:
        raise AggregateError(
            ["the cluster has no leader (Patroni should fail over automatically, so check its journal)"]
        )
    if desired.candidate and desired.candidate == leader.name:
        return SwitchoverPlan(leader.name, leader.name)
    if problems := tuple(_find_switchover_blockers(cluster, leader)):
        raise AggregateError(problems)
    ineligible = {
        member.name: reason for member in cluster.replicas if (reason := explain_ineligibility(member, leader, desired))
    }
    if desired.candidate in ineligible:
        raise AggregateError((f"{desired.candidate} {ineligible[desired.candidate]}",))
    if desired.candidate:
        if cluster.find_member(desired.candidate) is None:
            names = ", ".join(member.name for member in cluster.replicas) or "none"
            raise AggregateError((f"{desired.candidate} is not a member (available replicas: {names})",))
        return SwitchoverPlan(leader.name, desired.candidate, ineligible)
    eligible = [member for member in cluster.replicas if member.name not in ineligible]
    if not eligible:
        found = tuple(f"{name} {reason}" for name, reason in sorted(ineligible.items())) or ("there is no replica",)
        raise AggregateError((f"no member can take over from {leader.name}", *found))
    return SwitchoverPlan(leader.name, min(eligible, key=_rank_candidate).name, ineligible)


def can_switch_after_catch_up(cluster: PatroniCluster, desired: CandidateCriteria) -> bool:
    """Return whether the switchover would be possible once all replicas have caught up."""
    members = tuple(
        member
        if member.is_leader
        else replace(
            member,
            state="streaming",
            timeline=None,
            lag=0,
            role="replica" if member.has_tag("nosync") else "sync_standby",
        )
        for member in cluster.members
    )
    try:
        plan_switchover(replace(cluster, members=members), desired)
    except AggregateError:
        return False
    return True


def _find_switchover_blockers(cluster: PatroniCluster, leader: PatroniMember) -> Iterator[str]:
    if leader.role == "standby_leader":
        yield f"{leader.name} is the leader of a standby cluster (run the switchover on the primary site)"
    if not leader.is_healthy:
        yield f"the leader {leader.name} is in state '{leader.state}' instead of 'running'"
    yield from map(preconditions.describe_violation, preconditions.check_paused_or_scheduled(cluster))


def explain_ineligibility(member: PatroniMember, leader: PatroniMember, desired: CandidateCriteria) -> str:
    """Return why a member is ineligible for promotion, or an empty string if it is eligible."""
    return next(_find_candidate_problems(member, leader, desired), "")


def find_failover_blocker(replicas: Iterable[PatroniMember], leader: PatroniMember, criteria: CandidateCriteria) -> str:
    """Return why none of the replicas can be promoted, or an empty string if one can."""
    reasons = {member.name: explain_ineligibility(member, leader, criteria) for member in replicas}
    if not all(reasons.values()):
        return ""
    listed = "; ".join(f"{name} {reason}" for name, reason in sorted(reasons.items()))
    return f"no member can take over: {listed or 'there is no replica'}"


def _find_candidate_problems(member: PatroniMember, leader: PatroniMember, desired: CandidateCriteria) -> Iterator[str]:
    if member.name in desired.ineligible:
        yield desired.ineligible[member.name]
    if not member.is_healthy:
        yield f"is in state '{member.state}' instead of 'streaming'"
    if member.has_tag("nofailover"):
        yield "has the nofailover tag"
    if member.tags.get("failover_priority") in (0, "0"):
        yield "has failover_priority set to 0"
    if desired.synchronous and not member.is_synchronous:
        yield "is not a synchronous standby, so it may be missing acknowledged commits"
    if None not in (member.timeline, leader.timeline) and member.timeline != leader.timeline:
        yield f"is on timeline {member.timeline}, but the leader is on {leader.timeline}"
    if member.lag is None:
        yield "has unknown replication lag"
    elif member.lag > desired.maximum_lag:
        yield f"is {member.lag} bytes behind (maximum {desired.maximum_lag})"
    zone, leader_zone = desired.zones.get(member.name, ""), desired.zones.get(leader.name, "")
    if desired.other_zone and zone in ("", leader_zone):
        yield f"is in zone '{zone}' but must be in a different zone from {leader.name} ('{leader_zone}')"


def _rank_candidate(member: PatroniMember) -> tuple[bool, int, int, str]:
    """Return a sort key that ranks synchronous standbys first, then by failover priority, lag and name."""
    try:
        priority = int(member.tags.get("failover_priority", 1))
    except (TypeError, ValueError):
        priority = 1
    return not member.is_synchronous, -priority, member.lag or 0, member.name
