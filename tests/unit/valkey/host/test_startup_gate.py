# SPDX-License-Identifier: Apache-2.0
"""When a starting primary hands over, waits, or starts with its own data."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import startup_gate
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.startup_gate import (
    DataFileState,
    PeerState,
    ShutdownRecord,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.replication import (
    SentinelGroup,
    SentinelState,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterView,
    ServerInfo,
    parse_cluster_nodes,
)
from hypothesis import given
from hypothesis import strategies as st

ME, FIRST, SECOND, VOTER = (Endpoint(f"192.0.2.{number}", 7001) for number in (1, 2, 3, 4))
ROLES = {ME: "master - 0 0 5 connected 0-99", VOTER: "master - 0 0 2 connected 100-16383"}
ROLES |= dict.fromkeys((FIRST, SECOND), f"slave {ME} 0 0 5 connected")
LIVE = ServerInfo((8, 1, 1), "run", "replica", 100, link_up=False, keys=7, replication_id="x", link_down_seconds=2)
RESTARTED = replace(LIVE, link_down_seconds=-1, offset=0)
FILES = {"dump.rdb": 90}
CRASHED, LOST, CLEAN = (
    DataFileState(age=2),
    DataFileState(lost=True),
    DataFileState(age=2, shutdown=ShutdownRecord("x", 100, FILES)),
)


def view(myself: Endpoint, changes: dict[Endpoint, str] | None = None) -> ClusterView:
    """Return a node's view. IDs are endpoints, and an empty role removes a node."""
    roles = {node: role for node, role in {**ROLES, **(changes or {})}.items() if role}
    return parse_cluster_nodes(
        "\n".join(f"{n} {n}@17001 {'myself,' * (n == myself)}{role}" for n, role in roles.items())
    )


def peers(
    first: ServerInfo | None, second: ServerInfo | None, changes: dict[Endpoint, str] | None = None
) -> dict[Endpoint, PeerState]:
    servers = {FIRST: first, SECOND: second, VOTER: LIVE}
    return {node: PeerState(view(node, changes), server) for node, server in servers.items() if server}


@pytest.mark.parametrize(
    ("save", "files", "recorded", "lost"),
    [
        ("900 1", FILES, FILES, False),
        ("900 1", FILES, None, False),
        ("900 1", {"dump.rdb": 89}, FILES, True),
        ("900 1", {}, None, True),
        ("900 1", {}, {}, True),
        ("", {}, None, False),
    ],
)
def test_missing_or_altered_files_count_as_lost(save, files, recorded, lost):
    assert (
        startup_gate.classify_data_files(
            {"appendonly": "no", "save": save}, files, 1, ShutdownRecord(files=recorded)
        ).lost
        is lost
    )


@pytest.mark.parametrize(
    ("replica", "disk", "expected"),
    [
        (LIVE, CLEAN, True),
        (replace(LIVE, offset=99), CLEAN, False),
        (replace(LIVE, offset=0, replication_id="later"), CLEAN, True),
        (replace(LIVE, link_down_seconds=3600), CRASHED, False),
        (replace(LIVE, link_down_seconds=3600), DataFileState(age=3600), True),
        (replace(LIVE, link_down_seconds=3600), LOST, True),
        (RESTARTED, CRASHED, False),
        (RESTARTED, LOST, True),
        (replace(RESTARTED, keys=0), LOST, False),
    ],
)
def test_replica_is_preferred_unless_it_is_known_to_be_behind(replica, disk, expected):
    assert startup_gate.may_replica_be_ahead(replica, disk) is expected


replicas = st.none() | st.builds(replace, st.sampled_from([LIVE, RESTARTED]), offset=st.integers(100, 102))


@given(st.sampled_from([CRASHED, LOST, CLEAN]), st.sampled_from([None, view(ME)]), replicas, replicas, st.booleans())
def test_start_never_erases_a_replica_that_may_have_more(disk, own, first, second, overdue):
    try:
        step = startup_gate.plan_startup_step(disk, own, peers(first, second), ME, overdue=overdue)
    except OperationError:
        assert None in (first, second, own)
        return
    live = [one for one in (first, second) if one and one.has_synchronized]
    assert step.promote or (own and not disk.lost and not live)
    assert not live or {FIRST: first, SECOND: second}[step.promote] == max(live, key=lambda one: one.offset)
    assert step.option == "FORCE" or (overdue and first and second)


def test_only_a_primary_that_lost_data_waits_for_a_failed_replica():
    running = peers(RESTARTED, None, {SECOND: f"slave,fail {ME} 0 0 5 disconnected"})
    assert startup_gate.plan_startup_step(CRASHED, view(ME), running, ME, overdue=False).promote is None
    del running[FIRST]
    with pytest.raises(OperationError, match="has lost data"):
        startup_gate.plan_startup_step(LOST, view(ME), running, ME, overdue=True)


def test_a_lost_nodes_conf_does_not_make_a_restarted_replica_preferable_to_intact_data():
    with pytest.raises(OperationError, match="has its data"):
        startup_gate.plan_startup_step(CRASHED, None, peers(RESTARTED, RESTARTED), ME, overdue=True)


def test_the_peers_correct_an_older_nodes_conf():
    assert (
        startup_gate.plan_startup_step(CLEAN, view(ME, {FIRST: ""}), peers(LIVE, RESTARTED), ME, overdue=False).promote
        == FIRST
    )
    replaced = {ME: "master,fail - 0 0 5 disconnected", FIRST: "master - 0 0 6 connected 0-99"}
    assert (
        "promoted"
        in startup_gate.plan_startup_step(LOST, view(ME), peers(None, LIVE, replaced), ME, overdue=False).message
    )


def test_a_peer_that_missed_the_promotion_of_this_node_does_not_release_it():
    earlier = {ME: f"slave {FIRST} 0 0 1 connected", FIRST: "master - 0 0 1 connected 0-99"}
    with pytest.raises(OperationError, match="has lost data"):
        startup_gate.plan_startup_step(LOST, view(ME), peers(None, None, earlier), ME, overdue=True)


def test_sentinel_group_does_not_wait_forever_after_a_clean_shutdown():
    running = SentinelGroup([ME, FIRST], {FIRST: LIVE}, {})
    assert [startup_gate.has_latest_data(CLEAN, running, ME, waited) for waited in (1, 50)] == [False, True]
    assert not startup_gate.has_latest_data(CRASHED, running, ME, 50)
    hidden = SentinelGroup([ME, FIRST], {}, {ME: SentinelState("shop", ME, candidates=frozenset({FIRST}))})
    assert not startup_gate.has_latest_data(CLEAN, hidden, ME, 50)


def test_the_wait_outlasts_the_slowest_election_that_was_measured() -> None:
    assert startup_gate.compute_election_timeout({"cluster-node-timeout": "5000"}) == 13


def test_a_failed_replica_does_not_keep_the_shard_down_without_a_majority():
    running = peers(LIVE, None, {SECOND: f"slave,fail {ME} 0 0 5 disconnected"})
    steps = [startup_gate.plan_startup_step(CLEAN, view(ME), running, ME, overdue=overdue) for overdue in (False, True)]
    assert [(step.promote, step.option) for step in steps] == [(FIRST, "FORCE"), (FIRST, "TAKEOVER")]
