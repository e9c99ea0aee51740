# SPDX-License-Identifier: Apache-2.0
"""Replies of real servers (8.1 and 9.1), read."""

from __future__ import annotations

import itertools

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import slot_ranges, topology
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_ranges import SlotRange
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import SlotMigrationState
from hypothesis import given
from hypothesis import strategies as st

A, B, C, D = (letter * 40 for letter in "abcd")

NODES = f"""\
{A} 127.0.0.1:7001@17001 myself,master - 0 0 3 connected 0-5460 9000 [77->-{B}] [78-<-{C}]
{B} 10.0.0.2:7002@17002,node2.example master - 0 1426238316232 2 connected 5461-8999 9001-16383
{C} [::1]:7003@17003,,shard-id=x,human-nodename=blue slave,fail? {A} 1426238317741 1426238316232 3 disconnected
{D} :0@0 master,fail,noaddr - 1 1 0 disconnected
{"e" * 40} 10.0.0.5:7005@17005 handshake - 0 0 0 connected
"""


def test_cluster_nodes_reply_is_parsed() -> None:
    view = topology.parse_cluster_nodes(NODES)
    a, b, c, d = (view.nodes_by_id[identity] for identity in (A, B, C, D))
    assert view.myself is a
    assert a.slots == (SlotRange(0, 5460), SlotRange(9000, 9000))
    assert a.marks == (SlotMigrationState(77, "migrating", B), SlotMigrationState(78, "importing", C))
    assert (b.hostname, b.port, b.bus_port, b.endpoint) == ("node2.example", 7002, 17002, "10.0.0.2:7002")
    assert c.is_replica
    assert c.is_pfail
    assert not c.is_failed
    assert not c.link_up
    assert c.endpoint == "[::1]:7003" or c.address == "[::1]"
    assert c.primary_id == A
    assert d.is_failed
    assert not d.has_address
    assert [node.id for node in view.primaries] == [A, B]
    assert view.list_replicas(A) == (c,)
    assert len(view.members) == 4
    assert view.unassigned_slots == ()
    assert view.slot_owners[9000] == A
    assert not view.is_isolated


def test_isolated_server_is_detected() -> None:
    """Its own address is empty until it has met another one."""
    view = topology.parse_cluster_nodes(f"{A} :17001@27001,nodea.example myself,master - 0 0 0 connected\n")
    assert view.is_isolated
    assert view.myself.address == ""
    assert view.myself.endpoint == "nodea.example:17001"
    assert slot_ranges.count_slots(view.unassigned_slots) == 16384


def test_signature_covers_only_the_topology() -> None:
    base = topology.parse_cluster_nodes(NODES).topology_digest
    assert (
        topology.parse_cluster_nodes(NODES.replace("10.0.0.2", "10.9.9.9").replace("fail?", "noflags")).topology_digest
        == base
    )
    assert topology.parse_cluster_nodes(NODES.replace("9001-16383", "9001-16382")).topology_digest != base
    assert topology.parse_cluster_nodes(NODES.replace(" 2 connected", " 4 connected")).topology_digest != base
    assert topology.parse_cluster_nodes(NODES.replace(f"fail? {A}", f"fail? {B}")).topology_digest != base


def test_summary_has_the_fields_needed_for_convergence() -> None:
    """The same as the whole view does."""
    sight = topology.parse_topology_summary(NODES)
    assert sight.own_id == A
    assert sight.has_handshake
    assert sight.unlinked_addresses == ("[::1]:7003",)
    assert (
        topology.parse_topology_summary(NODES.replace("10.0.0.2", "10.9.9.9").replace("[77", "[99")).signature
        == sight.signature
    )
    for old, new in (("9001-16383", "9001-16382"), (" 2 connected", " 4 connected"), (f"fail? {A}", f"fail? {B}")):
        assert topology.parse_topology_summary(NODES.replace(old, new)).signature != sight.signature
    assert (
        topology.parse_topology_summary(NODES.replace(" 3 disconnected", " 9 disconnected")).signature
        == sight.signature
    )
    with pytest.raises(OperationError, match="CLUSTER NODES"):
        topology.parse_topology_summary("nonsense")


@given(st.sets(st.integers(0, 60)), st.lists(st.tuples(st.integers(0, 60), st.integers(0, 9)), max_size=9))
def test_slots_and_ranges_collapse_to_the_same_ranges(slots: set[int], pieces: list[tuple[int, int]]) -> None:
    """Both ways to make ranges: sorted, apart, and exactly what was given."""
    overlapping = [(first, first + more) for first, more in pieces]
    for found, given_slots in (
        (slot_ranges.collapse_slots(slots), slots),
        (
            slot_ranges.merge_ranges(overlapping),
            {slot for first, last in overlapping for slot in range(first, last + 1)},
        ),
    ):
        assert set(slot_ranges.iter_slots(found)) == given_slots
        assert all(one.last + 1 < other.first for one, other in itertools.pairwise(found))


@pytest.mark.parametrize("line", ["nonsense", f"{A} 127.0.0.1:x@1 master - 0 0 0 connected", NODES[:60]])
def test_malformed_line_is_rejected(line: str) -> None:
    with pytest.raises(OperationError, match="CLUSTER NODES"):
        topology.parse_cluster_nodes(line)


PRIMARY = """\
# Server\r
redis_version:7.2.4\r
valkey_version:9.1.2\r
run_id:f1154250dae0fb0138cb9c95adbd5aacebc3dadf\r
# Memory\r
used_memory:2000\r
maxmemory:4000\r
# Persistence\r
loading:0\r
# Replication\r
role:master\r
connected_slaves:1\r
slave0:ip=127.0.0.1,port=7002,state=online,offset=42,lag=1,type=replica\r
master_repl_offset:43\r
# Keyspace\r
db0:keys=3,expires=0,avg_ttl=0\r
"""
REPLICA = """\
valkey_version:8.1.1
run_id:x
role:slave
master_link_status:down
master_last_io_seconds_ago:-1
master_sync_in_progress:1
slave_repl_offset:17
master_repl_offset:17
"""


def test_info_reply_is_parsed() -> None:
    server = topology.parse_server_info(PRIMARY)
    assert (server.version, server.version_text, server.role) == ((9, 1, 2), "9.1.2", "primary")
    assert (server.offset, server.keys, server.used_memory, server.max_memory) == (43, 3, 2000, 4000)
    assert server.link_up
    replica = topology.parse_server_info(REPLICA)
    assert (replica.role, replica.offset, replica.link_up, replica.syncing) == ("replica", 17, False, True)
    assert replica.link_idle_seconds == 0
    with pytest.raises(OperationError, match="INFO"):
        topology.parse_server_info("role:master")


def test_ranges_are_parsed_and_formatted() -> None:
    assert slot_ranges.format_ranges(slot_ranges.parse_ranges("5 1-3,4 9")) == "1-5 9"
    for wrong in ("a", "3-1", "16384", "-1", "1-"):
        with pytest.raises(ValueError, match=wrong):
            slot_ranges.parse_ranges(wrong)
