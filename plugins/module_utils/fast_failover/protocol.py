# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The messages and etcd keys of the primary lease, and the conditions for taking it and for releasing the leader lock. No I/O.

docs/fast_failover.md has the safety argument. The formats of Patroni's keys are from patroni/dcs/__init__.py in 3.0.2 to 4.1.5.
"""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from ..etcd.keys import KeyEntry
from ..patroni.agent import LEADER
from ..patroni.cluster import is_synchronous_mode_on

SYNC = "sync"
CONFIG = "config"
# The names of the voters, as a JSON list. Deleting this key cancels the term, which makes all votes for it void.
TERM = "fencing/term"
# One key per voter, whose value is the ID of a term.
VOTES = "fencing/votes/"
# The ID and the leader of the term whose lock was released. The key expires after Patroni's ttl.
RELEASE = "fencing/release"
# The keys on which it depends whether the primary may hold a lease.
WATCHED_KEYS = frozenset({LEADER, SYNC, CONFIG, TERM, RELEASE})
# With fewer voters, the loss of one replica would expire the lease.
MINIMUM_VOTERS = 2
# After this share of the lease without a renewal, the primary tries to cancel the term, and the voters probe PostgreSQL.
OVERDUE_SHARE = 1 / 3

# Message kinds: the primary requests a renewal, a replica grants it, or the primary reports that it has stopped PostgreSQL.
HEARTBEAT, GRANT, STOPPED = "heartbeat", "grant", "stopped"
DIGEST_BYTES = hashlib.sha256().digest_size


class Message(NamedTuple):
    """A datagram between two agents.

    term: the ID of the term, or empty if the primary holds no lease and only checks who responds.
    seconds: the duration of the lease.
    sent: the time of the heartbeat on the primary's monotonic clock, which a grant repeats.
    """

    kind: str
    sender: str
    term: str
    seconds: float
    sent: float


def encode_message(message: Message, secret: bytes) -> bytes:
    """Return a message as a datagram that starts with its HMAC."""
    body = json.dumps(message).encode()
    return hmac.digest(secret, body, "sha256") + body


def decode_message(datagram: bytes, secrets: Collection[bytes]) -> Message | None:
    """Return the message in a datagram, or None if it was not authenticated with one of the secrets."""
    digest, body = datagram[:DIGEST_BYTES], datagram[DIGEST_BYTES:]
    is_authentic = any(hmac.compare_digest(digest, hmac.digest(secret, body, "sha256")) for secret in secrets)
    return Message(*json.loads(body)) if is_authentic else None


def format_term_id(lease: str, revision: int) -> str:
    """Return the ID of a term from its key's etcd lease and revision. A delayed or repeated write therefore cannot revive a term."""
    return f"{lease}-{revision}"


@dataclass(frozen=True)
class DcsState:
    """The cluster's etcd keys at one revision, by their names below the cluster's prefix. Properties raise ValueError."""

    entries: Mapping[str, KeyEntry]

    def get(self, name: str) -> KeyEntry:
        """Return a key's entry. That of a missing key is empty and has revision 0."""
        return self.entries.get(name, KeyEntry(""))

    def parse(self, name: str) -> dict:
        """Return the JSON object in a key, or an empty one if the key is missing."""
        return json.loads(self.get(name).value or "{}")

    @property
    def leader(self) -> str:
        """The member that holds the leader lock, or an empty string."""
        return self.get(LEADER).value

    @property
    def term(self) -> str:
        """The ID of the current term, or an empty string. A term ends when anyone writes the leader key."""
        entry = self.get(TERM)
        return format_term_id(entry.lease, entry.revision) if 0 < self.get(LEADER).revision < entry.revision else ""

    @property
    def voters(self) -> list[str]:
        """The members that renew the lease of the current term."""
        return json.loads(self.get(TERM).value or "[]")


def find_lease_blocker(state: DcsState, voters: Collection[str]) -> str:
    """Return why fast failover is unsafe with these voters, or an empty string if it is safe."""
    config, sync = state.parse(CONFIG), state.parse(SYNC)
    standbys = set(filter(None, (sync.get("sync_standby") or "").split(",")))
    responding, silent = ", ".join(voters) or "none", ", ".join(sorted(standbys.difference(voters)))
    blockers = (
        (config.get("pause"), "Patroni is paused"),
        (config.get("standby_cluster"), "this is a standby cluster"),
        (not is_synchronous_mode_on(config), "replication is asynchronous"),
        (
            len(voters) < MINIMUM_VOTERS,
            f"{MINIMUM_VOTERS} replicas must renew the lease, but the responding replicas are: {responding}",
        ),
        (sync.get("leader") != state.leader or not standbys, "there is no synchronous replica"),
        (silent, f"no lease renewal from the synchronous replica {silent}"),
        (RELEASE in state.entries, "the last fast failover was less than ttl ago"),
    )
    return next((reason for applies, reason in blockers if applies), "")


def has_all_votes(state: DcsState) -> bool:
    """Return whether every voter has voted against the current term. One that has not may still be renewing the lease."""
    return all(state.get(VOTES + name).value == state.term for name in state.voters)


def plan_release(state: DcsState, lease: str) -> tuple[dict[str, int], dict[str, KeyEntry | None]]:
    """Return the expected revisions and the changes of the transaction that releases the leader lock.

    `lease` is the etcd lease for the record of the release.
    """
    return {name: state.get(name).revision for name in (LEADER, SYNC, CONFIG, TERM)}, {
        LEADER: None,
        TERM: None,
        # The new revision fails the compare-and-set with which the former leader would drop its synchronous replicas.
        SYNC: state.get(SYNC),
        RELEASE: KeyEntry(json.dumps({"term": state.term, "leader": state.leader}), lease),
    }
