# SPDX-License-Identifier: Apache-2.0
"""Decisions of a failover, of forgetting, and the order of a rolling restart."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import failover, forget
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterView,
    ServerInfo,
    parse_cluster_nodes,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.restart_valkey.planner import (
    plan_restarts,
)
from hypothesis import given
from hypothesis import strategies as st

NODES = """\
aaa 10.0.0.1:7001@17001 myself,master - 0 0 1 connected 0-5460
bbb 10.0.0.2:7001@17001 master - 0 0 2 connected 5461-10922
ccc 10.0.0.3:7001@17001 master - 0 0 3 connected 10923-16383
ddd 10.0.0.2:7002@17002 slave aaa 0 0 1 connected
eee 10.0.0.3:7002@17002 slave aaa 0 0 1 connected
"""
UP = ServerInfo(version=(8, 1, 1), run_id="x", role="replica", offset=100)
SERVERS = dict.fromkeys(("aaa", "bbb", "ccc", "ddd", "eee"), UP)


def view(text: str = NODES) -> ClusterView:
    return parse_cluster_nodes(text)


def test_target_by_address_and_id() -> None:
    for name in ("ddd", "10.0.0.2:7002"):
        decision = failover.plan_failover(view(), SERVERS, "planned", target=name)
        assert (decision.promote, decision.primary, decision.lag, decision.risk) == ("ddd", "aaa", 0, "")


def test_unnecessary_failover_is_skipped() -> None:
    assert "already" in failover.plan_failover(view(), SERVERS, "planned", target="aaa").reason
    assert "owns no slots" in failover.plan_failover(view(), SERVERS, "planned", away_from="ddd").reason


def test_forced_failover_rejects_a_replica_that_is_behind_another() -> None:
    servers = {"ddd": replace(UP, link_up=False), "eee": replace(UP, link_up=False, offset=101)}
    with pytest.raises(OperationError, match=r"lacks data that 10\.0\.0\.3:7002 holds"):
        failover.plan_failover(view(), servers, "takeover", target="ddd")
    assert failover.plan_failover(view(), servers, "takeover", target="eee").promote == "eee"


def test_replica_with_the_highest_offset_is_promoted() -> None:
    servers = {**SERVERS, "eee": replace(UP, offset=101)}
    assert failover.plan_failover(view(), servers, "planned", away_from="aaa").promote == "eee"
    servers["eee"] = replace(UP, offset=101, link_up=False)
    assert failover.plan_failover(view(), servers, "planned", away_from="aaa").promote == "ddd"


@pytest.mark.parametrize(
    ("servers", "text", "mode", "options", "message"),
    [
        (SERVERS, NODES, "planned", {"target": "zzz"}, "zzz is not a member"),
        ({**SERVERS, "ddd": replace(UP, link_up=False)}, NODES, "planned", {"target": "ddd"}, "is down"),
        (
            {**SERVERS, "ddd": replace(UP, link_up=False, syncing=True)},
            NODES,
            "planned",
            {"target": "ddd"},
            "still synchronizing",
        ),
        ({"aaa": UP}, NODES, "planned", {"target": "ddd"}, "10.0.0.2:7002 is unreachable"),
        ({"aaa": UP}, NODES, "force", {"target": "ddd"}, "10.0.0.2:7002 is unreachable"),
        ({"ddd": UP}, NODES, "planned", {"target": "ddd"}, "the primary 10.0.0.1:7001 is unreachable"),
        ({"aaa": UP}, NODES, "planned", {"away_from": "aaa"}, "no in-sync replica"),
        (SERVERS, NODES.replace(" master", " master,fail"), "force", {"target": "ddd"}, "requires a majority"),
    ],
)
def test_unsafe_failovers_are_rejected(
    servers: dict[str, ServerInfo], text: str, mode: str, options: dict[str, str], message: str
) -> None:
    with pytest.raises(OperationError, match=message):
        failover.plan_failover(view(text), servers, mode, **options)


def test_potential_data_loss_is_reported() -> None:
    servers = {**SERVERS, "aaa": replace(UP, offset=150)}
    assert "(lag: 50 bytes" in failover.plan_failover(view(), servers, "force", target="ddd").risk
    down = NODES.replace(" master", " master,fail")
    takeover = failover.plan_failover(view(down), {"ddd": UP}, "takeover", target="ddd")
    assert "unknown" in takeover.risk
    assert "skips the election" in takeover.risk


def test_outdated_views_are_listed() -> None:
    decision = failover.FailoverPlan("ddd", "aaa")
    slots = view().nodes_by_id["aaa"].slots
    assert "does not list it" in failover.list_outdated_views({"a": view()}, decision, slots)[0]
    after = NODES.replace("myself,master - 0 0 1 connected 0-5460", "myself,slave ddd 0 0 6 connected").replace(
        "slave aaa 0 0 1 connected\neee", "master - 0 0 6 connected 0-5460\neee"
    )
    assert failover.list_outdated_views({"a": view(after)}, decision, slots) == []


GONE = [Endpoint("10.0.0.2", 7002)]


def test_only_lost_nodes_are_forgotten() -> None:
    dead = view(NODES.replace("17002 slave aaa", "17002 slave,fail aaa"))
    assert forget.plan_node_removal([dead], GONE, {}) == {"ddd": "10.0.0.2:7002"}
    assert forget.plan_node_removal([dead], GONE, {GONE[0]: "fresh"}) == {"ddd": "10.0.0.2:7002"}
    assert forget.plan_node_removal([dead], [Endpoint("10.0.0.9", 1)], {}) == {}


@pytest.mark.parametrize(
    ("gone", "answering", "message"),
    [
        (GONE, {GONE[0]: "ddd"}, "still a running cluster member"),
        (GONE, {}, "not been marked as failed"),
        ([Endpoint("10.0.0.2", 7001)], {}, "owns slots 5461-10922"),
    ],
)
def test_unsafe_removal_is_rejected(gone: list[Endpoint], answering: dict[Endpoint, str], message: str) -> None:
    with pytest.raises(OperationError, match=message):
        forget.plan_node_removal([view()], gone, answering)


@given(st.integers(1, 6), st.integers(0, 3), st.data())
def test_restart_order(shards: int, replicas: int, data: st.DataObject) -> None:
    """Exactly what waits restarts, shards one after the other, each primary after its replicas."""
    nodes = []
    for shard in range(shards):
        leader = f"h{shard}:7001"
        nodes.append({"name": leader, "host": f"h{shard}", "role": "primary", "primary": ""})
        nodes += [
            {"name": f"h{(shard + n) % 9}:{7001 + 10 * shard + n}", "host": "h", "role": "replica", "primary": leader}
            for n in range(1, replicas + 1)
        ]
    names = [node["name"] for node in nodes]
    waiting = {name: ["why"] for name in data.draw(st.lists(st.sampled_from(names), unique=True))}
    needs_failover = {f"{one.host}:{one.port}": one.needs_failover for one in plan_restarts(nodes, waiting)}
    assert len(plan_restarts(nodes, waiting)) == len(waiting) and needs_failover.keys() == waiting.keys()
    shard_of = {node["name"]: node["primary"] or node["name"] for node in nodes}
    visited = [shard_of[name] for name in needs_failover]
    assert visited == sorted(visited)
    for first, second in pairwise(needs_failover):
        assert shard_of[second] != first, "a primary before its replica"
    assert needs_failover == {name: bool(replicas) and name == shard_of[name] for name in waiting}
