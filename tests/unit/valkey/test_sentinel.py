# SPDX-License-Identifier: Apache-2.0
"""The decisions of replication mode: who starts in which role, when a switchover is safe, and what is reported."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import health_rules
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.cluster_planner import DeclaredNode
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import startup_files
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.replication import (
    SentinelGroup,
    SentinelState,
    check_sentinel_restart_safe,
    choose_initial_primary,
    choose_startup_primary,
    select_switchover_coordinator,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import ServerInfo
from hypothesis import given
from hypothesis import strategies as st

NODES = A, B, C = [Endpoint(f"192.0.2.{number}", 7001) for number in (1, 2, 3)]
PRIMARY = ServerInfo((8, 1, 1), "a", "primary", 100)
REPLICA = ServerInfo((8, 1, 1), "b", "replica", 100, upstream=str(A))
SENTINEL = SentinelState("shop", A, 3, candidates=frozenset({B, C}), peers=2, reachable_peers=2, uptime=60)
nodes = st.sampled_from(NODES)


def group(servers=(PRIMARY, REPLICA, REPLICA), sentinels=(SENTINEL,) * 3) -> SentinelGroup:
    """Return a group in which None stands for a process that is down."""
    running = [{node: one for node, one in zip(NODES, listed, strict=True) if one} for listed in (servers, sentinels)]
    return SentinelGroup(NODES, *running, *({node: "down" for node in NODES if node not in one} for one in running))


@given(
    st.tuples(*[st.sampled_from([None, PRIMARY, REPLICA])] * 2),
    st.tuples(*[st.none() | st.builds(SentinelState, st.just("shop"), nodes)] * 3),
    st.fixed_dictionaries(dict.fromkeys(("complete", "empty", "forced"), st.booleans())),
)
def test_server_starts_only_with_a_majority_and_never_erases_newer_data(others, sentinels, data):
    state = group((None, *others), sentinels)
    try:
        primary = choose_startup_primary(state, A, **data)
    except OperationError:
        assert not (data["forced"] and state.primary)
        return
    assert [one and one.primary for one in sentinels].count(primary) >= 2
    if not data["forced"] and primary == A:
        assert not data["empty"]
        assert data["complete"] or not any(others)
    elif not data["forced"]:
        assert state.servers[primary] == PRIMARY


def test_crashed_primary_waits_for_a_replica_that_only_the_sentinels_reach():
    crashed = {"complete": False, "empty": False, "forced": False}
    with pytest.raises(OperationError, match="more data"):
        choose_startup_primary(group([None] * 3), A, **crashed)
    assert choose_startup_primary(group([None] * 3, [SentinelState("shop", A)] * 3), A, **crashed) == A


@pytest.mark.parametrize(
    ("state", "message"),
    [
        (group((PRIMARY, REPLICA, replace(REPLICA, offset=99))), "1 bytes behind"),
        (group((PRIMARY, REPLICA, None)), "not replicating"),
        (group((PRIMARY, REPLICA, replace(REPLICA, upstream=str(B)))), "not replicating"),
        (group(sentinels=(SENTINEL, SENTINEL, replace(SENTINEL, primary=B))), "in progress"),
        (
            group(sentinels=(SENTINEL, SENTINEL, replace(SENTINEL, pending_demotions=frozenset({B})))),
            "not yet detected",
        ),
        (group(sentinels=[SentinelState("shop", A)] * 3), "no replica"),
    ],
)
def test_switchover_requires_every_candidate_to_be_current(state, message):
    with pytest.raises(OperationError, match=message):
        select_switchover_coordinator(state, max_lag=0)


def test_switchover_tolerates_a_host_that_is_down():
    sentinel = replace(SENTINEL, candidates=frozenset({B}))
    assert select_switchover_coordinator(group((PRIMARY, REPLICA, None), (sentinel, sentinel, None)), max_lag=0) == A


def test_new_sentinel_does_not_trust_a_minority():
    stopped = [None] * 3
    for sentinels in (stopped, (SENTINEL, None, None)):
        with pytest.raises(OperationError, match="too few"):
            choose_initial_primary(group(stopped, sentinels), new=False)
    assert choose_initial_primary(group(stopped, (SENTINEL, SentinelState("shop", B, 4), None)), new=False) == (B, 4)
    assert choose_initial_primary(group((REPLICA, PRIMARY, None), stopped), new=False) == (B, 0)
    assert choose_initial_primary(group(stopped, stopped), new=True) == (A, 0)


@pytest.mark.parametrize("third", [None, replace(SENTINEL, uptime=1)])
def test_sentinel_restart_waits_for_the_others_unless_their_host_is_declared_down(third):
    state = group(sentinels=(SENTINEL, SENTINEL, third))
    with pytest.raises(OperationError, match="2 are required"):
        check_sentinel_restart_safe(state, A)
    check_sentinel_restart_safe(state, A, down=1)


@given(nodes, st.integers(0, 1000))
def test_sentinel_file_keeps_the_primary_and_epoch_and_drops_removed_hosts(primary, epoch):
    myself, removed = Endpoint(A.address, 26379), Endpoint("192.0.2.4", 7001)
    before = startup_files.render_sentinel_config(
        "port 1", startup_files.render_sentinel_state("shop", primary, epoch), "shop", [*NODES, removed], myself
    )
    after = startup_files.render_sentinel_config("port 0", before, "shop", NODES, myself)
    assert startup_files.parse_monitored_primary(after) == primary
    assert after.count(f"config-epoch shop {epoch}\n") == 1
    assert [text for text in (removed.address, "port 1") if text in after] == []


@pytest.mark.parametrize(
    ("state", "route", "expected"),
    [
        (group(), PRIMARY, []),
        (group(), REPLICA, ["primary_route"]),
        (group((PRIMARY, REPLICA, PRIMARY)), PRIMARY, ["replica_misdirected"]),
        (group((None, REPLICA, REPLICA)), "closed", ["primary_missing", "node_unreachable"]),
        (group(sentinels=(SENTINEL, SENTINEL, None)), PRIMARY, ["sentinel_unhealthy"]),
        (group(sentinels=(SENTINEL, SENTINEL, replace(SENTINEL, peers=3))), PRIMARY, ["node_undeclared"]),
    ],
)
def test_group_problems_are_reported(state, route, expected):
    declared = [DeclaredNode(node, node.address) for node in NODES]
    findings = health_rules.check_sentinel_group(
        declared, state, {Endpoint(A.address, 6379): route}, health_rules.HealthLimits()
    )
    assert [finding.rule for finding in findings] == expected
