# SPDX-License-Identifier: Apache-2.0
"""An exhaustive search of the lease protocol in docs/fast_failover.md, with one primary, two replicas and one term.

Any step may be delayed forever or happen next, which covers an unreachable etcd, a replica that does not vote, and a Patroni in failsafe
mode that never notices the loss of its lock. Links fail and recover between any two steps. Time appears only as an order of events:
a grant lapses on the primary, which reacts at once unless it is frozen, before the replica that gave it stops waiting.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

import pytest

pytestmark = pytest.mark.untraced
REPLICAS = frozenset({"a", "b"})
NONE = frozenset[str]()
LOST_COMMIT, TWO_WRITERS, FALSE_FAILOVER = "lost commit", "two writers", "false failover"
WRONG_LOCK = "the new leader's lock is released"
# Each safety step, and a violation that becomes reachable without it.
STEPS = {
    "the primary stops itself": TWO_WRITERS,
    "the lease uses the monotonic clock": TWO_WRITERS,
    "the primary keeps PostgreSQL stopped": TWO_WRITERS,
    "the primary revokes Patroni's lease after a release": TWO_WRITERS,
    "the primary cancels the term before it gives up the lease": TWO_WRITERS,
    "one replica's grant renews the lease": FALSE_FAILOVER,
    "a replica waits for the lease to expire": TWO_WRITERS,
    "a replica abstains if the host responds": FALSE_FAILOVER,
    "a replica blocks replication before it votes": LOST_COMMIT,
    "a replica grants nothing after its vote": TWO_WRITERS,
    "a replica cancels the term before it unblocks": LOST_COMMIT,
    "a replica keeps blocking after a release": LOST_COMMIT,
    "all replicas must vote": LOST_COMMIT,
    "a release needs a synchronous replica": LOST_COMMIT,
    "the release compares leader": WRONG_LOCK,
    "the release compares sync": LOST_COMMIT,
    "the release compares term": LOST_COMMIT,
    "the release rewrites sync": LOST_COMMIT,
}


class State(NamedTuple):
    """The primary's host, then the replicas, etcd, and the facts that the invariants need."""

    is_writable: bool = True
    is_frozen: bool = False
    has_agent: bool = True
    has_lease: bool = True
    is_expired: bool = False
    is_clock_stepped: bool = False
    valid_grants: frozenset[str] = REPLICAS
    patroni_claims_lock: bool = True
    patroni_knows_sync: bool = True

    connected: frozenset[str] = REPLICAS
    waiting: frozenset[str] = REPLICAS
    voting: frozenset[str] = NONE
    moved: frozenset[str] = NONE

    leader: str = "old"
    has_term: bool = True
    is_asynchronous: bool = False
    votes: frozenset[str] = NONE
    # The keys that have changed since a replica prepared the release, or None if none has.
    changed: frozenset[str] | None = None
    is_released: bool = False

    ever_disconnected: frozenset[str] = NONE
    is_wrong_lock_released: bool = False
    # The documented exceptions: the host was frozen, or its agent stopped within one lease of a partition.
    is_exempt: bool = False

    def change(self, key: str) -> State:
        """Record a write to an etcd key."""
        return self._replace(
            changed=None if self.changed is None else self.changed | {key}, has_term=self.has_term and key == "sync"
        )


Transitions = Iterator[tuple[str, State]]


class Model:
    """The protocol, optionally without one of STEPS."""

    def __init__(self, omitted: str = "") -> None:
        self._omitted = omitted

    def has(self, step: str) -> bool:
        assert step in STEPS
        return step != self._omitted

    def inject_faults(self, state: State) -> Transitions:
        for name in REPLICAS:
            yield (
                f"the link to {name} fails or recovers",
                state._replace(connected=state.connected ^ {name}, ever_disconnected=state.ever_disconnected | {name}),
            )
        frozen = state._replace(is_frozen=not state.is_frozen, is_exempt=True, ever_disconnected=REPLICAS)
        yield "the primary freezes or resumes", frozen
        yield (
            "the clock steps back",
            state._replace(is_clock_stepped=not self.has("the lease uses the monotonic clock")),
        )
        if state.has_agent:
            yield "the agent stops shortly before a partition", state._replace(has_agent=False, is_exempt=True)
            if state.connected == REPLICAS and not state.voting and not state.is_frozen:
                waiting = NONE if self.has("a replica abstains if the host responds") else state.waiting
                yield "the agent stops, and the replicas probe", state._replace(has_agent=False, waiting=waiting)

    def expire(self, state: State) -> State:
        if not self.has("the primary stops itself") or state.is_clock_stepped:
            return state
        return state._replace(is_writable=False, is_expired=True)

    def run_holder(self, state: State) -> Transitions:
        is_running = state.has_agent and state.has_lease and not state.is_frozen
        refusing = state.voting if self.has("a replica grants nothing after its vote") else NONE
        renewing = state.connected - refusing if is_running and not state.is_expired else NONE
        for name in renewing:
            yield (
                f"{name} renews",
                state._replace(valid_grants=state.valid_grants | {name}, waiting=state.waiting | {name}),
            )
        for name in state.valid_grants - renewing:
            lapsed = state._replace(valid_grants=state.valid_grants - {name})
            is_valid = lapsed.valid_grants and self.has("one replica's grant renews the lease")
            yield f"the grant of {name} lapses", self.expire(lapsed) if is_running and not is_valid else lapsed
        if is_running and not state.valid_grants:
            yield "the extension after a stall ends", self.expire(state)
        if is_running:
            canceled = state._replace(has_lease=False)
            if self.has("the primary cancels the term before it gives up the lease"):
                canceled = (self.expire(canceled) if state.is_released else canceled).change("term")
            if state.is_released and self.has("the primary revokes Patroni's lease after a release"):
                canceled = canceled._replace(patroni_claims_lock=False)
            yield "the primary cancels the term", canceled

    def run_old_patroni(self, state: State) -> Transitions:
        if state.is_frozen:
            return
        if state.patroni_claims_lock:
            is_fenced = state.is_expired and state.has_lease and state.has_agent
            if not (is_fenced and self.has("the primary keeps PostgreSQL stopped")):
                yield "Patroni starts the primary", state._replace(is_writable=True)
            if state.patroni_knows_sync:
                yield "Patroni drops its synchronous replicas", state._replace(is_asynchronous=True).change("sync")
        if state.leader == "old" and not state.is_asynchronous:
            stopped = state._replace(leader="none", is_writable=False, patroni_claims_lock=False)
            yield "Patroni steps down", stopped.change("leader")
        if state.leader != "new":
            taken = state._replace(leader="old", patroni_claims_lock=True, patroni_knows_sync=True)
            yield "Patroni takes the lock again", taken.change("leader")

    def run_replica(self, state: State, name: str) -> Transitions:
        is_silent = name not in state.connected or state.is_frozen or state.is_expired
        is_silent |= not self.has("a replica abstains if the host responds")
        has_waited = name not in state.valid_grants or not self.has("a replica waits for the lease to expire")
        if name in state.waiting and is_silent and has_waited:
            # The vote is never removed, which also covers one that reaches etcd late.
            voted = state._replace(waiting=state.waiting - {name}, voting=state.voting | {name})
            yield f"{name} blocks and votes", voted._replace(votes=state.votes | {name})
        if name in state.voting:
            withdrawn = state.change("term") if self.has("a replica cancels the term before it unblocks") else state
            must_block = (
                state.is_released and state.leader != "old" and self.has("a replica keeps blocking after a release")
            )
            voting = state.voting if must_block else state.voting - {name}
            yield f"{name} withdraws, or its agent restarts", withdrawn._replace(voting=voting)
        if state.leader != "old":
            yield f"{name} is promoted or follows", state._replace(leader="new", moved=state.moved | {name})

    def release(self, state: State) -> Transitions:
        has_votes = state.votes == REPLICAS if self.has("all replicas must vote") else state.votes
        is_synchronous = not state.is_asynchronous or not self.has("a release needs a synchronous replica")
        if state.has_term and has_votes and is_synchronous:
            yield "a replica reads the votes", state._replace(changed=NONE)
        if state.changed is not None and not any(self.has(f"the release compares {key}") for key in state.changed):
            knows = state.patroni_knows_sync and not self.has("the release rewrites sync")
            released = state._replace(leader="none", has_term=False, is_released=True, patroni_knows_sync=knows)
            yield "the lock is released", released._replace(changed=None, is_wrong_lock_released=state.leader == "new")

    def find_violations(self, state: State) -> Iterator[str]:
        is_second_primary = state.leader == "new" and state.is_writable and not state.is_frozen
        blocking = state.voting if self.has("a replica blocks replication before it votes") else NONE
        if (state.leader == "new" and state.is_asynchronous) or (
            is_second_primary and state.connected - blocking - state.moved
        ):
            yield LOST_COMMIT
        if state.is_wrong_lock_released:
            yield WRONG_LOCK
        if is_second_primary and not state.is_exempt:
            yield TWO_WRITERS
        if (state.is_released or state.is_expired) and state.ever_disconnected != REPLICAS:
            yield FALSE_FAILOVER

    def search(self) -> Iterator[tuple[State, tuple[str, ...]]]:
        """Yield every reachable state with a shortest path to it."""
        seen, queue = {State()}, deque[tuple[State, tuple[str, ...]]]([(State(), ())])
        while queue:
            state, path = queue.popleft()
            yield state, path
            steps = [
                self.inject_faults(state),
                self.run_holder(state),
                self.run_old_patroni(state),
                self.release(state),
            ]
            for transitions in (*steps, *(self.run_replica(state, name) for name in REPLICAS)):
                for step, successor in transitions:
                    if successor not in seen:
                        seen.add(successor)
                        queue.append((successor, (*path, step)))


def test_protocol_is_safe_in_every_reachable_state() -> None:
    model, has_failed_over = Model(), False
    for state, path in model.search():
        assert list(model.find_violations(state)) == [], "\n".join(path)
        has_failed_over |= state.is_released and state.moved == REPLICAS and not state.is_exempt
    assert has_failed_over


@pytest.mark.parametrize("step", STEPS)
def test_every_safety_step_is_necessary(step: str) -> None:
    model = Model(omitted=step)
    assert any(STEPS[step] in model.find_violations(state) for state, _path in model.search())
