# SPDX-License-Identifier: Apache-2.0
"""Test reading and evaluating the state of an etcd cluster."""

from __future__ import annotations

import dataclasses

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.cluster import (
    Alarm,
    EtcdCluster,
    EtcdMember,
    EtcdMemberStatus,
    check_health,
    cluster_to_dict,
    parse_alarms,
    parse_member_status,
    parse_members,
)
from hypothesis import given
from hypothesis import strategies as st

UP = EtcdMemberStatus("3.5.16", "1", 2, 100, 100, 50, 20480, 16384)


def build_member(number, status=UP, **changes):
    values = {"member_id": str(number), "name": f"node{number}", "peer_urls": (), "client_urls": (), "status": status}
    return EtcdMember(**(values | changes))


def build_cluster(*members, **changes):
    return EtcdCluster(**({"members": members, "auth_enabled": True} | changes))


THREE = build_cluster(build_member(1), build_member(2), build_member(3))


def list_rules(found, **options):
    return {(finding.rule, finding.severity) for finding in check_health(found, **options)}


def test_gateway_responses_are_parsed():
    found = parse_members(
        {
            "members": [
                {"ID": "9", "name": "node1", "peerURLs": ["p"], "clientURLs": ["c"]},
                {"ID": "8", "peerURLs": ["q"]},
            ]
        }
    )
    assert found[0] == EtcdMember("9", "node1", ("p",), ("c",))
    assert found[1].label == "q"
    answer = {
        "header": {"revision": "50", "raft_term": "2"},
        "version": "3.5.16",
        "dbSize": "20480",
        "dbSizeInUse": "16384",
        "leader": "1",
        "raftIndex": "100",
        "raftTerm": "2",
        "raftAppliedIndex": "100",
    }
    assert parse_member_status(answer) == UP
    assert parse_member_status({}).leader == ""
    assert parse_alarms({"alarms": [{"memberID": "9", "alarm": "NOSPACE"}]}) == (Alarm("9", "NOSPACE"),)


def test_healthy_cluster_has_no_findings():
    assert check_health(THREE) == []
    assert THREE.leader == THREE.members[0]
    assert (THREE.quorum, THREE.failure_tolerance) == (2, 1)


def test_one_of_three_down_leaves_no_margin():
    found = build_cluster(build_member(1), build_member(2), build_member(3, None, error="refused"))
    assert list_rules(found) == {("etcd_member_down", "warning"), ("etcd_quorum_margin", "warning")}


def test_two_of_three_down_is_critical():
    assert ("etcd_quorum", "critical") in list_rules(
        build_cluster(build_member(1), build_member(2, None), build_member(3, None))
    )


def test_two_of_five_down_leave_no_margin_but_one_does():
    five = [build_member(number) for number in range(1, 6)]
    assert build_cluster(*five).failure_tolerance == 2
    one_down = build_cluster(*five[:4], build_member(5, None))
    assert list_rules(one_down) == {("etcd_member_down", "warning")}


@pytest.mark.parametrize(
    ("found", "rule"),
    [
        (
            build_cluster(build_member(1), build_member(2), build_member(3, is_learner=True)),
            ("etcd_learner", "warning"),
        ),
        (build_cluster(build_member(1), build_member(2)), ("etcd_even_members", "warning")),
        (dataclasses.replace(THREE, auth_enabled=False), ("etcd_auth_off", "warning")),
        (dataclasses.replace(THREE, alarms=(Alarm("2", "CORRUPT"),)), ("etcd_alarm", "critical")),
        (
            build_cluster(build_member(1), build_member(2), build_member(3, dataclasses.replace(UP, leader=""))),
            ("etcd_leader", "warning"),
        ),
        (
            build_cluster(build_member(1), build_member(2), build_member(3, dataclasses.replace(UP, leader="3"))),
            ("etcd_leader", "critical"),
        ),
        (build_cluster(build_member(1, dataclasses.replace(UP, leader=""))), ("etcd_leader", "critical")),
        (
            build_cluster(build_member(1), build_member(2), build_member(3, dataclasses.replace(UP, version="3.4.23"))),
            ("etcd_versions", "warning"),
        ),
        (
            build_cluster(
                build_member(1, dataclasses.replace(UP, applied_index=2000)), build_member(2), build_member(3)
            ),
            ("etcd_lag", "warning"),
        ),
    ],
)
def test_each_rule(found, rule):
    assert rule in list_rules(found)


def test_size_is_compared_with_the_quota():
    assert list_rules(THREE, quota=20480) == {("etcd_size", "warning")}


def test_split_clusters_are_detected():
    declared = ["node3", "node1", "node2"]
    assert list_rules(THREE, declared=declared) == set()
    assert list_rules(build_cluster(build_member(1)), declared=declared) == {("etcd_members", "critical")}


def test_alarm_names_its_member():
    (finding,) = check_health(dataclasses.replace(THREE, alarms=(Alarm("2", "NOSPACE"),)))
    assert (
        finding.where == "node2"
        and "failover is not possible" in finding.found
        and "Do not restart Patroni" in finding.remedy
    )


def test_plain_data_has_no_tuples():
    data = cluster_to_dict(dataclasses.replace(THREE, alarms=(Alarm("2", "NOSPACE"),)))
    assert data["leader"] == "node1"
    assert data["alarms"] == [{"member": "node2", "alarm": "NOSPACE"}]
    assert data["members"][0]["client_urls"] == []


@given(st.lists(st.booleans(), min_size=1, max_size=9))
def test_critical_exactly_without_a_majority(answering):
    found = build_cluster(*(build_member(number, UP if up else None) for number, up in enumerate(answering, 1)))
    has_majority = sum(answering) * 2 > len(answering)
    assert (("etcd_quorum", "critical") in list_rules(found)) is not has_majority
