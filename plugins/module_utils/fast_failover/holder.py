# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The primary's side of the lease: request renewals, and stop PostgreSQL if they end."""

from __future__ import annotations

import json
import math
import threading
from dataclasses import dataclass

from ..etcd.keys import KeyEntry, Keyspace
from ..host import polling
from ..patroni.agent import LEADER
from . import protocol
from .local_member import LocalMember, log
from .protocol import DcsState, Message

# If the lease runs out during a stall of more than this share of it, the agent gets as much time again to renew or cancel it.
STALL_SHARE = 1 / 2


@dataclass
class Lease:
    """The lease of one term. `expires` is a time on the monotonic clock.

    lock_lease: the etcd lease of Patroni's leader lock.
    is_extended: the lease has been extended after a stall, and has not been renewed since.
    is_expired: PostgreSQL has been killed. An expired lease is never renewed.
    """

    term: str
    lock_lease: str
    voters: list[str]
    expires: float
    is_extended: bool = False
    is_expired: bool = False


class LeaseHolder:
    """Holds the lease while this member is the leader.

    Only reconcile() and cancel_term() use etcd. Another thread calls the other methods, so that etcd cannot delay the expiry.
    """

    def __init__(self, member: LocalMember, seconds: float) -> None:
        self._member, self._seconds = member, seconds
        self._lock = threading.Lock()
        self._lease: Lease | None = None
        self._is_leader = False
        self._last_check = polling.clock.now()
        # The time of the last heartbeat that each member has answered.
        self._renewals: dict[str, float] = {}

    @property
    def term(self) -> str:
        """The ID of the term for which this member holds a lease, or an empty string."""
        lease = self._lease
        return lease.term if lease else ""

    def record_grant(self, grant: Message) -> None:
        """Renew the lease from the time of the heartbeat, which is no later than the time from which the replica counts."""
        with self._lock:
            if grant.sent > polling.clock.now():
                # The heartbeat was sent before this host rebooted.
                return
            self._renewals[grant.sender] = max(grant.sent, self._renewals.get(grant.sender, -math.inf))
            lease = self._lease
            if lease and grant.term == lease.term and grant.sender in lease.voters:
                lease.expires, lease.is_extended = max(lease.expires, grant.sent + self._seconds), False

    def enforce_expiry(self) -> Message | None:
        """Kill PostgreSQL if the lease has expired, and return the message for the replicas, if any. Raises OSError."""
        with self._lock:
            now, lease = polling.clock.now(), self._lease
            stall, self._last_check = now - self._last_check, now
            if lease is None:
                return Message(protocol.HEARTBEAT, self._member.name, "", 0, now) if self._is_leader else None
            if now >= lease.expires and stall > self._seconds * STALL_SHARE and not lease.is_extended:
                lease.expires, lease.is_extended = now + self._seconds * STALL_SHARE, True
            if lease.is_expired or now >= lease.expires:
                self._expire(lease, f"no replica has renewed the lease for {self._seconds:g} s")
            kind = protocol.STOPPED if lease.is_expired else protocol.HEARTBEAT
            return Message(kind, self._member.name, lease.term, self._seconds, now)

    def _expire(self, lease: Lease, reason: str) -> None:
        # Kill on every call, because Patroni may restart the server under a lock that the voters are about to release.
        self._member.kill_postgresql()
        if not lease.is_expired:
            lease.is_expired = True
            log(f"stopped PostgreSQL because {reason}")

    def reconcile(self, keys: Keyspace, state: DcsState) -> str:
        """Start or cancel a term, and return why there is none, or an empty string. Raises EtcdError and OSError."""
        with self._lock:
            self._is_leader, lease = state.leader == self._member.name, self._lease
            since = polling.clock.now() - self._seconds * protocol.OVERDUE_SHARE
            voters = sorted(name for name, time in self._renewals.items() if time > since)
        blocker = protocol.find_lease_blocker(state, voters) if self._is_leader else "this member is not the leader"
        if lease:
            if not (blocker or lease.is_expired) and (lease.term, lease.voters) == (state.term, voters):
                return ""
            self.cancel_term(keys)
        return blocker or self._start_term(keys, state, voters)

    def _start_term(self, keys: Keyspace, state: DcsState, voters: list[str]) -> str:
        if not self._member.find_postmaster():
            return "PostgreSQL is not running"
        leader = state.get(LEADER)
        revision = keys.commit({LEADER: leader.revision}, {protocol.TERM: KeyEntry(json.dumps(voters), leader.lease)})
        if not revision:
            return "the leader lock has changed"
        with self._lock:
            term = protocol.format_term_id(leader.lease, revision)
            self._lease = Lease(term, leader.lease, voters, polling.clock.now() + self._seconds)
        return ""

    def cancel_term(self, keys: Keyspace) -> None:
        """Give up the lease, once etcd has confirmed that no vote can release the lock. Raises EtcdError and OSError."""
        if (lease := self._lease) is None:
            return
        # Read first. A host that can send but not receive would otherwise end the term without learning of it, and then both
        # stop PostgreSQL and keep the voters from releasing the lock.
        if keys.get(protocol.TERM):
            keys.delete(protocol.TERM)
        release = keys.get(protocol.RELEASE)
        is_released = release is not None and json.loads(release.value)["term"] == lease.term
        if is_released:
            # Patroni takes the lock from a cache that can be stale after a partition, and renews only its lease (4.0.7).
            keys.revoke_lease(lease.lock_lease)
        with self._lock:
            if is_released:
                self._expire(lease, "the replicas have released the leader lock")
            self._lease = None
