# SPDX-License-Identifier: Apache-2.0
"""When a host lets a replica take over, and that the hosts together end with spread primaries."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.primary_rebalance import (
    InstanceLocation,
    TopologyStability,
    plan_primary_rebalance,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.placement import count_tolerable_failures
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_ranges import SlotRange
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterNode,
    ClusterView,
    SlotMigrationState,
)
from hypothesis import given
from hypothesis import strategies as st

QUIET = 60.0


def address(host: int) -> str:
    return f"198.18.0.{host + 1}"


def cluster(shards: int, hosts: int, leads: list[bool]) -> tuple[ClusterView, dict[tuple[str, int], InstanceLocation]]:
    """Shard n has one node on host n and one on the next; leads says which of the two is the primary."""
    bounds = [16384 * n // shards for n in range(shards + 1)]
    nodes, places = [], {}
    for shard, second_leads in enumerate(leads):
        names = [f"{shard}a", f"{shard}b"]
        leader = names[second_leads]
        for index, name in enumerate(names):
            host, bus = (shard + index) % hosts, 17001 + shard * 2 + index
            places[address(host), bus] = InstanceLocation(f"node{host}")
            nodes.append(
                ClusterNode(
                    id=name,
                    address=address(host),
                    port=0,
                    bus_port=bus,
                    flags=frozenset(
                        {"master" if name == leader else "slave"} | ({"myself"} if name == "0a" else set())
                    ),
                    primary_id=None if name == leader else leader,
                    epoch=shard,
                    slots=(SlotRange(bounds[shard], bounds[shard + 1] - 1),) if name == leader else (),
                )
            )
    return ClusterView(tuple(nodes)), places


def apply_failover(view: ClusterView, primary: str, replica: str) -> ClusterView:
    """The cluster after a failover."""
    old, new = view.nodes_by_id[primary], view.nodes_by_id[replica]
    flags = {primary: old.flags - {"master"} | {"slave"}, replica: new.flags - {"slave"} | {"master"}}
    changed = {
        primary: replace(old, flags=flags[primary], primary_id=replica, slots=()),
        replica: replace(new, flags=flags[replica], primary_id=None, slots=old.slots, epoch=old.epoch + 100),
    }
    return ClusterView(tuple(changed.get(node.id, node) for node in view.nodes))


def build_unbalanced_cluster() -> tuple[ClusterView, dict[tuple[str, int], InstanceLocation]]:
    """Three shards on three hosts; node1 leads two of them."""
    return cluster(3, 3, [True, False, False])


@given(st.integers(3, 7), st.integers(3, 5), st.data())
def test_hosts_converge_on_balanced_primaries(shards: int, hosts: int, data: st.DataObject) -> None:
    view, places = cluster(shards, hosts, data.draw(st.lists(st.booleans(), min_size=shards, max_size=shards)))
    memory, now = TopologyStability(), 0.0
    for _step in range(4 * shards):
        decision = plan_primary_rebalance(view, places, memory, replicas=1, now=now, quiet=QUIET)
        memory, now = decision.stability, now + 15
        if decision.promote:
            assert view.nodes_by_id[decision.promote].primary_id == decision.primary
            view = apply_failover(view, decision.primary, decision.promote)
        elif decision.reason == "primaries are balanced":
            break
        now += QUIET
    else:
        raise AssertionError("never spread")
    held = Counter(node.address for node in view.primaries)
    if hosts * count_tolerable_failures(shards) >= shards:
        assert max(held.values()) <= count_tolerable_failures(shards)


def test_rebalance_waits_until_the_cluster_is_stable() -> None:
    view, places = build_unbalanced_cluster()
    first = plan_primary_rebalance(view, places, TopologyStability(), replicas=1, now=100.0, quiet=QUIET)
    assert (first.promote, first.stability.since) == ("", 100.0)
    early = plan_primary_rebalance(view, places, first.stability, replicas=1, now=159.0, quiet=QUIET)
    assert early.promote == ""
    assert "60 s" in early.reason
    due = plan_primary_rebalance(view, places, early.stability, replicas=1, now=160.0, quiet=QUIET)
    assert due.promote


def test_change_restarts_the_waiting_period() -> None:
    view, places = build_unbalanced_cluster()
    other = ClusterView(tuple(replace(node, epoch=node.epoch + 9) for node in view.nodes))
    old = plan_primary_rebalance(other, places, TopologyStability(), replicas=1, now=0.0, quiet=QUIET).stability
    assert plan_primary_rebalance(view, places, old, replicas=1, now=100.0, quiet=QUIET).stability == TopologyStability(
        view.topology_digest, 100.0
    )


def test_nothing_happens_in_an_unhealthy_cluster() -> None:
    view, places = build_unbalanced_cluster()
    memory = TopologyStability(view.topology_digest, 0.0)
    assert plan_primary_rebalance(view, places, memory, replicas=1, now=100.0, quiet=QUIET).promote
    first, *rest = view.nodes
    undeclared = replace(first, id="x", address="198.18.0.99", flags=frozenset({"slave"}), slots=())
    cases = {
        "a node is down": ClusterView((*rest[:-1], first, replace(rest[-1], flags=rest[-1].flags | {"fail?"}))),
        "nodes are joining": ClusterView((*view.nodes, replace(undeclared, flags=frozenset({"handshake"})))),
        "a declared instance is not a cluster member": ClusterView(view.nodes[:-1]),
        "a member is not in the inventory or is being removed": ClusterView((*view.nodes, undeclared)),
        "some slots have no owner": ClusterView(tuple(replace(n, slots=n.slots[1:]) for n in view.nodes)),
        "slots are being moved": ClusterView((replace(first, marks=(SlotMigrationState(1, "importing", "y"),)), *rest)),
    }
    for reason, broken in cases.items():
        decision = plan_primary_rebalance(broken, places, memory, replicas=1, now=100.0, quiet=QUIET)
        assert (decision.reason, decision.promote, decision.stability) == (reason, "", TopologyStability())


def test_impossible_placement_is_reported() -> None:
    view, places = build_unbalanced_cluster()
    same = {where: InstanceLocation("node1") for where in places}
    decision = plan_primary_rebalance(
        view, same, TopologyStability(view.topology_digest, 0.0), replicas=1, now=100.0, quiet=QUIET
    )
    assert not decision.promote
    assert "host" in decision.reason
