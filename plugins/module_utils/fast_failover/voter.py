# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A replica's side of the lease: grant renewals, and release the leader lock once the lease has expired."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import dataclass

from ..etcd.keys import Keyspace
from ..host import polling
from ..host.polling import Deadline
from . import protocol
from .local_member import LocalMember, log
from .protocol import DcsState, Message

# Time for the primary to kill PostgreSQL after the expiry. It also covers any difference between the rates of the clocks.
MARGIN_SECONDS = 0.5
# A vote blocks replication, so it is withdrawn if the other voters have not agreed by then.
VOTE_SECONDS = 10.0
# Patroni's default.
DEFAULT_TTL = 30


@dataclass
class Grant:
    """The last renewal that this replica has granted. `time` is when it received the heartbeat, on its monotonic clock."""

    heartbeat: Message
    time: float
    is_primary_stopped: bool = False


class LeaseVoter:
    """Grants the lease, and votes when it has expired. Only reconcile() uses etcd, and another thread calls respond()."""

    def __init__(self, member: LocalMember, wake_patroni: Callable[[DcsState], None]) -> None:
        self._member, self._wake_patroni = member, wake_patroni
        self._lock = threading.Lock()
        self._grant: Grant | None = None
        # A previous process may have voted, so start by withdrawing.
        self.is_blocking = self._must_withdraw = True
        self._vote_deadline = Deadline(0)

    def respond(self, message: Message) -> Message | None:
        """Record a message from a primary, and return the grant for it, if any."""
        with self._lock:
            grant = self._grant
            if message.kind == protocol.STOPPED:
                if grant and grant.heartbeat.term == message.term:
                    grant.is_primary_stopped = True
                return None
            is_same_primary = grant and grant.heartbeat.sender == message.sender
            if self.is_blocking:
                # The primary is running after all. It gets no renewal until the vote has been withdrawn.
                self._grant = None if is_same_primary else grant
                return None
            if message.term:
                self._grant = Grant(message, polling.clock.now())
            elif is_same_primary:
                self._grant = None
            return message._replace(kind=protocol.GRANT, sender=self._member.name)

    @property
    def has_work(self) -> bool:
        """Whether reconcile() has anything to do."""
        grant = self._grant
        if self.is_blocking or grant is None:
            return self.is_blocking
        overdue = grant.time + grant.heartbeat.seconds * protocol.OVERDUE_SHARE
        return grant.is_primary_stopped or polling.clock.now() > overdue

    def wait_for_expiry(self) -> Grant | None:
        """Return an overdue grant once it has expired, or None if the primary's host responds in the meantime.

        Such a host has lost only its agent, and would therefore not stop itself in a later partition.
        """
        grant = self._grant
        if grant is None or self.is_blocking or not self.has_work:
            return None
        expires = grant.time + grant.heartbeat.seconds + MARGIN_SECONDS
        primary = grant.heartbeat.sender
        if grant.is_primary_stopped or not self._member.probe_peer(primary, expires - polling.clock.now()):
            return grant
        with self._lock:
            if self._grant is grant and not grant.is_primary_stopped:
                self._grant = None
                log(f"not voting against {primary}: it has stopped renewing its lease, but its host responds")
        return None

    def reconcile(self, keys: Keyspace, expired: Grant | None) -> None:
        """Vote against the grant from wait_for_expiry(), or continue an earlier vote. Raises EtcdError and OSError."""
        if expired:
            self._block_primary(keys, expired)
        if not self.is_blocking:
            return
        grant = self._grant
        if grant and not self._vote_deadline.is_expired and self._vote(keys, grant):
            return
        self._grant = None
        if must_withdraw := self._must_withdraw:
            keys.delete(protocol.TERM)
            self._must_withdraw = False
        state = DcsState(keys.get_by_prefix(""))
        if must_withdraw and protocol.RELEASE in state.entries and not state.leader:
            # Patroni misses the release if it was watching the lost host's etcd member, and would sleep until its next cycle.
            self._wake_patroni(state)
        # A former primary that was frozen must never again get an acknowledgment from this replica.
        former = state.parse(protocol.RELEASE).get("leader")
        if former in (None, state.leader, self._member.name) or self._member.has_left_upstream(former):
            self._member.unblock_peers()
            self.is_blocking = False

    def _block_primary(self, keys: Keyspace, grant: Grant) -> None:
        # This fails on a replica that is isolated itself, which therefore blocks nothing.
        state = DcsState(keys.get_by_prefix(""))
        with self._lock:
            if self._grant is not grant:
                return
            if not self._is_releasable(state, grant):
                self._grant = None
                log(f"not voting against {grant.heartbeat.sender}: fast failover no longer applies")
                return
            self.is_blocking = self._must_withdraw = True
        # If blocking fails, the next cycle must withdraw instead of voting.
        self._vote_deadline = Deadline(0)
        self._member.block_peer(grant.heartbeat.sender)
        self._vote_deadline = Deadline(VOTE_SECONDS)
        log(f"the lease of {grant.heartbeat.sender} has expired: blocked replication from it")

    def _is_releasable(self, state: DcsState, grant: Grant) -> bool:
        is_voter = state.term == grant.heartbeat.term and self._member.name in state.voters
        return is_voter and not protocol.find_lease_blocker(state, state.voters)

    def _vote(self, keys: Keyspace, grant: Grant) -> bool:
        """Vote, and release the lock if all voters agree. Return whether the term was still current."""
        state = DcsState(keys.get_by_prefix(""))
        if not self._is_releasable(state, grant):
            return False
        if state.get(protocol.VOTES + self._member.name).value != state.term:
            keys.put(protocol.VOTES + self._member.name, state.term, state.get(protocol.TERM).lease)
            return self._vote(keys, grant)
        if protocol.has_all_votes(state):
            lease = keys.grant_lease(int(state.parse(protocol.CONFIG).get("ttl", DEFAULT_TTL)))
            if keys.commit(*protocol.plan_release(state, lease)):
                log(f"released the leader lock of {state.leader} with the votes of {', '.join(state.voters)}")
        return True
