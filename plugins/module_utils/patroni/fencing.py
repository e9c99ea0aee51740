# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide when to power off an unresponsive primary and when to release its leader lock. No I/O.

Releasing the lock allows an immediate failover, which is safe only if the old primary can no longer accept writes. Two conditions must
both hold: the fencing command confirms the power-off, and the host does not respond on the network.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from .cluster import PatroniCluster
from .switchover import CandidateCriteria, find_failover_blocker

# Prefixes in Patroni's etcd keyspace: one fencing vote per member, and one fencing token per etcd lease.
VOTES = "fencing/silent/"
TOKEN = "fencing/at-work/"


@dataclass(frozen=True)
class LeaderLease:
    """The leader's name and the etcd lease attached to its leader key."""

    name: str
    lease: str


@dataclass(frozen=True)
class FencingState:
    """State kept between checks. `unreachable_since` is when the leader's host stopped responding, or None if it is reachable."""

    leader: LeaderLease | None = None
    unreachable_since: float | None = None


def record_leader_probe(
    state: FencingState, leader: LeaderLease | None, has_responded: bool, now: float
) -> FencingState:
    """Update the state after a probe. `has_responded` is true for any response, including a refused connection."""
    if leader != state.leader:
        # Restart the timer if the leader has changed or has reacquired the lock.
        state = FencingState(leader)
    if leader is None or has_responded:
        return replace(state, unreachable_since=None)
    return state if state.unreachable_since is not None else replace(state, unreachable_since=now)


def is_leader_unreachable(state: FencingState, seconds: float, now: float) -> bool:
    """Return whether the leader's host has been unresponsive for at least `seconds`."""
    return state.unreachable_since is not None and now - state.unreachable_since >= seconds


def find_fencing_blocker(
    cluster: PatroniCluster, name: str, leader: LeaderLease, synchronous: bool, votes: Mapping[str, str]
) -> str:
    """Return why member `name` must not fence the leader, or an empty string if it may.

    `cluster` is a surviving member's view. If `synchronous` is set, only a synchronous standby can take over. `votes` maps each voter
    to the etcd lease of the leader it cannot reach.
    """
    if name == leader.name:
        return "a host cannot fence itself"
    if cluster.paused:
        return "Patroni is paused (maintenance mode)"
    if cluster.leader is None or cluster.leader.name != leader.name:
        return f"{leader.name} is no longer the leader"
    others = {member.name for member in cluster.replicas}
    voters = {voter for voter, lease in votes.items() if lease == leader.lease} & others
    if 2 * len(voters) <= len(others):
        return f"only {len(voters)} of {len(others)} other members report {leader.name} as unreachable, but a majority is required"
    # A replica that has not voted may be down too, so it cannot be relied on to take over.
    candidates = [member for member in cluster.replicas if member.name in voters]
    return find_failover_blocker(candidates, cluster.leader, CandidateCriteria(synchronous=synchronous))


def find_lock_release_blocker(
    status: int | None, has_responded: bool, leader: LeaderLease, after: LeaderLease | None
) -> str:
    """Return why the leader lock must not be released after the fencing command, or an empty string if it is safe.

    `status` is the exit status, or None on timeout. `has_responded` covers the time since then. `leader` is the fenced leader,
    and `after` the current one.
    """
    if status is None:
        return "the fencing command timed out, so the host may still be running"
    if status != 0:
        return f"the fencing command failed (exit status {status}), so the host may still be running"
    if has_responded:
        return f"the fencing command succeeded, but {leader.name} is still responding"
    if after != leader:
        return f"{leader.name} lost the leader lock during fencing"
    return ""


def render_fencing_command(command: Sequence[str], host: str, address: str) -> list[str]:
    """Substitute {host} and {address} in the command's arguments."""
    return [word.replace("{host}", host).replace("{address}", address) for word in command]
