# SPDX-License-Identifier: Apache-2.0
"""The holder and the voters on a simulated clock, with a simulated network and etcd."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover import protocol
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover.holder import LeaseHolder
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover.protocol import (
    DcsState,
    Message,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover.voter import LeaseVoter
from ansible_collections.holdfast.persistence.plugins.module_utils.host import polling
from hypothesis import given, settings
from hypothesis import strategies as st
from support.clock import use_fake_clock

LEASE, TICK = 3.0, 0.25
REPLICAS = ("a", "b")
CONFIG = {"ttl": 20, "synchronous_mode": "quorum"}
SYNC = {"leader": "primary", "sync_standby": "a,b", "quorum": 1}
# `out` and `in` are seen from the primary.
PARTITION = {"out a", "out b", "in a", "in b", "etcd primary"}


class FakeKeyspace:
    """The keys of a cluster whose leader is `primary`."""

    def __init__(self) -> None:
        self.entries: dict[str, KeyEntry] = {}
        self.revoked: list[str] = []
        self._revision = 0
        self.put("config", json.dumps(CONFIG))
        self.put("leader", "primary", "77")
        self.put("sync", json.dumps(SYNC))

    def commit(self, revisions: Mapping[str, int], changes: Mapping[str, KeyEntry | None]) -> int:
        if any(DcsState(self.entries).get(name).revision != revision for name, revision in revisions.items()):
            return 0
        self._revision += 1
        for name, entry in changes.items():
            self.entries.pop(name, None)
            if entry:
                self.entries[name] = KeyEntry(entry.value, entry.lease, self._revision)
        return self._revision

    def put(self, name: str, value: str, lease: str = "") -> None:
        self.commit({}, {name: KeyEntry(value, lease)})

    def delete(self, name: str) -> None:
        self.commit({}, {name: None})

    def get(self, name: str) -> KeyEntry | None:
        return self.entries.get(name)

    def get_by_prefix(self, _prefix: str) -> dict[str, KeyEntry]:
        return dict(self.entries)

    def grant_lease(self, seconds: int) -> str:
        return f"{seconds} s"

    def revoke_lease(self, lease: str) -> None:
        self.revoked.append(lease)


class UnreachableKeyspace:
    """No request is answered. A deletion still takes effect in `receiver`, as it can when only the responses are lost."""

    def __init__(self, receiver: FakeKeyspace) -> None:
        self._receiver = receiver

    def delete(self, name: str) -> None:
        self._receiver.delete(name)
        raise EtcdError(name, "timed out")

    def __getattr__(self, name: str) -> Any:
        raise EtcdError(name, "timed out")


class FakeMember:
    """A host. A probe that would still be waiting raises TimeoutError, and the next tick repeats it."""

    def __init__(self, name: str, cluster: SimulatedCluster) -> None:
        self.name, self._cluster = name, cluster
        self.is_running, self.is_blocking, self.has_moved, self.can_block = True, False, False, True

    def find_postmaster(self) -> str:
        return "123" if self.is_running else ""

    def kill_postgresql(self) -> None:
        self.is_running = False

    def probe_peer(self, _name: str, seconds: float) -> bool:
        responds = not {f"out {self.name}", f"in {self.name}", "frozen"} & self._cluster.faults
        if not responds and seconds > 0:
            raise TimeoutError
        return responds

    def block_peer(self, _name: str) -> None:
        if not self.can_block:
            raise OSError("ip: not permitted")
        self.is_blocking = True

    def unblock_peers(self) -> None:
        self.is_blocking = False

    def has_left_upstream(self, _name: str) -> bool:
        return self.has_moved


class SimulatedCluster:
    """A primary that holds its lease, and two replicas. The invariants are checked on every tick."""

    def __init__(self) -> None:
        self.keys: Any = FakeKeyspace()
        self.faults: set[str] = set()
        self.members: dict[str, Any] = {name: FakeMember(name, self) for name in ("primary", *REPLICAS)}
        self.holder = LeaseHolder(self.members["primary"], LEASE)
        self.wakeups: list[DcsState] = []
        self.voters = {name: LeaseVoter(self.members[name], self.wakeups.append) for name in REPLICAS}
        self.blocker, self.has_stalled = "", False
        self._known_state = DcsState({})
        self.run(1)
        assert self.holder.term

    @property
    def is_released(self) -> bool:
        return protocol.RELEASE in self.keys.entries

    @property
    def is_primary_running(self) -> bool:
        return self.members["primary"].is_running

    def _connect(self, name: str) -> Any:
        if f"etcd {name}" not in self.faults:
            return self.keys
        return UnreachableKeyspace(self.keys if "etcd responses only" in self.faults else FakeKeyspace())

    def run(self, seconds: float, *faults: str) -> None:
        self.faults = set(faults)
        for _tick in range(round(seconds / TICK)):
            polling.sleep(TICK)
            if {"frozen", "agent"} & self.faults:
                self.has_stalled = True
            else:
                self._run_holder()
            for name, voter in self.voters.items():
                with contextlib.suppress(EtcdError, OSError):
                    voter.reconcile(self._connect(name), voter.wait_for_expiry())
            if self.is_released and "leader" not in self.keys.entries:
                assert self.has_stalled or not self.is_primary_running, "two writers"
                assert all(self.members[name].is_blocking for name in REPLICAS), "a replica can acknowledge commits"

    def _run_holder(self) -> None:
        message = self.holder.enforce_expiry()
        for name, voter in self.voters.items():
            grant = voter.respond(message) if message and not {f"out {name}", "udp"} & self.faults else None
            if grant and f"in {name}" not in self.faults:
                self.holder.record_grant(grant)
        keys = self._connect("primary")
        with contextlib.suppress(EtcdError):
            self._known_state = DcsState(keys.get_by_prefix(""))
        with contextlib.suppress(EtcdError):
            self.blocker = self.holder.reconcile(keys, self._known_state)


@pytest.fixture
def cluster() -> Iterator[SimulatedCluster]:
    with use_fake_clock():
        yield SimulatedCluster()


@pytest.mark.parametrize(
    "faults",
    [
        PARTITION,
        {"in a", "in b", "etcd primary", "etcd responses only"},
        {"out a", "out b", "etcd primary"},
        {"frozen"},
    ],
    ids=["isolated", "inbound dropped", "outbound dropped", "frozen"],
)
def test_lock_is_released_shortly_after_the_lease(cluster: SimulatedCluster, faults: set[str]) -> None:
    sync = cluster.keys.get("sync")
    cluster.run(LEASE - TICK, *faults)
    assert cluster.is_primary_running
    assert not cluster.is_released
    cluster.run(1, *faults)
    assert cluster.is_released
    assert cluster.keys.get("leader") is None
    assert cluster.keys.get("sync") == sync
    assert cluster.keys.get("sync").revision > sync.revision
    assert cluster.keys.get(protocol.RELEASE).lease == "20 s"
    cluster.run(2, *faults)
    assert len(cluster.wakeups) == len(REPLICAS)


@pytest.mark.parametrize(
    "faults",
    [
        {"etcd primary", "etcd a", "etcd b"},
        {"out a", "in a", "etcd a"},
        {"out a", "in a", "etcd primary"},
        {"out a", "in a", "out b", "in b"},
        {"agent"},
        {"udp"},
    ],
    ids=["etcd", "one replica", "one replica and etcd", "both replicas but not etcd", "agent", "UDP"],
)
def test_fault_causes_no_failover(cluster: SimulatedCluster, faults: set[str]) -> None:
    cluster.run(30, *faults)
    assert not any(member.is_blocking for member in cluster.members.values())
    cluster.run(2)
    assert cluster.is_primary_running
    assert not cluster.is_released
    assert cluster.blocker == ""


def test_partition_after_the_agent_has_stopped_waits_for_the_lock(cluster: SimulatedCluster) -> None:
    cluster.run(1.5, "agent")
    cluster.run(30, "agent", *PARTITION)
    assert not cluster.is_released


def test_replica_that_cannot_block_does_not_vote(cluster: SimulatedCluster) -> None:
    cluster.members["b"].can_block = False
    cluster.run(30, *PARTITION)
    assert not cluster.is_released
    assert not cluster.members["a"].is_blocking


def test_vote_is_void_before_the_replica_grants_again(cluster: SimulatedCluster) -> None:
    term = cluster.holder.term
    cluster.run(5, "frozen", "etcd b")
    assert cluster.members["a"].is_blocking
    heartbeat = Message(protocol.HEARTBEAT, "primary", term, LEASE, polling.clock.now())
    assert cluster.voters["a"].respond(heartbeat) is None
    cluster.run(1, "frozen")
    assert cluster.voters["a"].respond(heartbeat)
    assert DcsState(cluster.keys.entries).term == ""
    assert not cluster.is_released


def test_restarted_voter_cancels_the_term_before_it_grants(cluster: SimulatedCluster) -> None:
    voter = cluster.voters["a"] = LeaseVoter(cluster.members["a"], cluster.wakeups.append)
    assert voter.respond(Message(protocol.HEARTBEAT, "primary", cluster.holder.term, LEASE, 0)) is None
    cluster.run(TICK, "frozen")
    assert DcsState(cluster.keys.entries).term == ""


def test_resumed_primary_stops_and_revokes_the_lease_of_its_lock(cluster: SimulatedCluster) -> None:
    cluster.run(5, "frozen")
    cluster.run(TICK)
    assert not cluster.is_primary_running
    assert cluster.keys.revoked == ["77"]


def test_stall_extends_the_lease_only_once(cluster: SimulatedCluster) -> None:
    for is_running in (True, False):
        cluster.run(LEASE, "frozen", "etcd a")
        cluster.run(TICK, *PARTITION, "etcd a")
        assert cluster.is_primary_running is is_running


def test_stall_that_ends_in_time_does_not_extend_the_lease(cluster: SimulatedCluster) -> None:
    cluster.run(LEASE - 2 * TICK, "agent", *PARTITION)
    cluster.run(2 * TICK, *PARTITION)
    assert not cluster.is_primary_running


def test_no_lease_for_a_server_that_the_agent_cannot_find(cluster: SimulatedCluster) -> None:
    cluster.members["primary"].is_running = False
    cluster.keys.delete(protocol.TERM)
    cluster.run(TICK)
    assert (cluster.holder.term, cluster.blocker) == ("", "PostgreSQL is not running")


def test_server_is_kept_stopped_until_the_term_has_ended(cluster: SimulatedCluster) -> None:
    cluster.run(4, *PARTITION, "etcd a")
    for faults, is_running in (({"etcd primary", "etcd a"}, False), ({"etcd a"}, False), (set(), True)):
        cluster.members["primary"].is_running = True
        cluster.run(TICK, *faults)
        assert cluster.is_primary_running is is_running


@pytest.mark.parametrize("event", ["moved", "reacquired", "expired"])
def test_replica_blocks_until_the_former_primary_is_harmless(cluster: SimulatedCluster, event: str) -> None:
    cluster.run(5, "frozen")
    cluster.keys.put("leader", "a", "78")
    cluster.run(5, "frozen")
    assert cluster.members["b"].is_blocking
    if event == "moved":
        cluster.members["b"].has_moved = True
    elif event == "reacquired":
        cluster.keys.put("leader", "primary", "79")
    else:
        cluster.keys.delete(protocol.RELEASE)
    cluster.run(TICK, "frozen")
    assert not cluster.members["b"].is_blocking


@pytest.mark.parametrize("name", ["leader", "sync", "config", protocol.TERM])
def test_release_fails_if_a_key_has_changed(cluster: SimulatedCluster, name: str) -> None:
    transaction = protocol.plan_release(DcsState(cluster.keys.get_by_prefix("")), "5")
    cluster.keys.put(name, cluster.keys.get(name).value)
    assert not cluster.keys.commit(*transaction)


@pytest.mark.parametrize(
    ("name", "value", "blocker"),
    [
        ("config", {**CONFIG, "pause": True}, "Patroni is paused"),
        ("config", {**CONFIG, "synchronous_mode": False}, "replication is asynchronous"),
        ("config", {**CONFIG, "standby_cluster": {"host": "other"}}, "this is a standby cluster"),
        ("sync", {**SYNC, "sync_standby": None}, "there is no synchronous replica"),
        ("sync", {**SYNC, "leader": "a"}, "there is no synchronous replica"),
        ("sync", {**SYNC, "sync_standby": "a,c"}, "no lease renewal from the synchronous replica c"),
    ],
)
@pytest.mark.parametrize("is_noticed", [True, False])
def test_lease_applies_only_while_it_is_safe(
    cluster: SimulatedCluster, name: str, value: dict[str, object], blocker: str, is_noticed: bool
) -> None:
    cluster.keys.put(name, json.dumps(value))
    if is_noticed:
        cluster.run(TICK)
        assert cluster.blocker == blocker
    cluster.run(30, *PARTITION)
    assert cluster.is_primary_running is is_noticed
    assert not cluster.is_released


def test_no_lease_within_ttl_of_a_release(cluster: SimulatedCluster) -> None:
    cluster.keys.put(protocol.RELEASE, json.dumps({"term": "1-1", "leader": "primary"}))
    cluster.run(TICK)
    assert (cluster.holder.term, cluster.blocker) == ("", "the last fast failover was less than ttl ago")


@pytest.mark.parametrize("change", [{"term": "77-1"}, {"sender": "c"}, {"sent": 1e6}, {"sent": 0.0}], ids=str)
def test_unrelated_or_replayed_grant_renews_nothing(cluster: SimulatedCluster, change: dict[str, Any]) -> None:
    cluster.run(LEASE - TICK, *PARTITION)
    grant = Message(protocol.GRANT, "a", cluster.holder.term, LEASE, polling.clock.now())
    cluster.holder.record_grant(grant._replace(**change))
    cluster.run(TICK, *PARTITION)
    assert not cluster.is_primary_running


def test_message_is_accepted_only_unchanged_and_with_the_secret() -> None:
    message = Message(protocol.HEARTBEAT, "primary", "77-4", LEASE, 12.5)
    datagram = protocol.encode_message(message, b"secret")
    assert protocol.decode_message(datagram, [b"next", b"secret"]) == message
    assert protocol.decode_message(datagram, [b"other"]) is None
    assert protocol.decode_message(datagram.replace(b"77-4", b"77-5"), [b"secret"]) is None
    assert protocol.decode_message(b"", [b"secret"]) is None


FAULTS = st.sets(
    st.sampled_from([*sorted(PARTITION), "etcd a", "etcd b", "etcd responses only", "udp", "frozen", "agent"])
)


@settings(max_examples=200, deadline=None)
@given(st.lists(st.tuples(st.integers(1, 18), FAULTS | FAULTS.map(PARTITION.union)), max_size=8))
def test_invariants_hold_for_any_sequence_of_faults(phases: list[tuple[int, set[str]]]) -> None:
    with use_fake_clock():
        cluster = SimulatedCluster()
        for ticks, faults in phases:
            cluster.run(ticks * TICK, *faults)
        cluster.run(2)
    if cluster.is_released:
        assert not cluster.is_primary_running
    else:
        assert not any(member.is_blocking for member in cluster.members.values())
