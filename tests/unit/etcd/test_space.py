# SPDX-License-Identifier: Apache-2.0
"""Test the order in which etcd space is reclaimed: compact, defragment every member, then disarm the alarm."""

from __future__ import annotations

import dataclasses

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.cluster import (
    Alarm,
    EtcdCluster,
    EtcdMember,
    EtcdMemberStatus,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.space import (
    explain_remaining_space_shortage,
    plan_space_reclamation,
)
from hypothesis import given
from hypothesis import strategies as st

QUOTA = 1000


def build_member(number: int, size: int, *, leader: int = 1) -> EtcdMember:
    status = EtcdMemberStatus("3.5.16", str(leader), 1, 9, 9, 9, size, 10)
    return EtcdMember(str(number), f"node{number}", (), (f"https://node{number}:2379",), status=status)


def build_cluster(*sizes: int, leader: int = 1, alarms: tuple[str, ...] = ()) -> EtcdCluster:
    members = tuple(build_member(n, size, leader=leader) for n, size in enumerate(sizes, start=1))
    return EtcdCluster(members, tuple(Alarm(number, "NOSPACE") for number in alarms), True)


@given(st.lists(st.integers(0, QUOTA), min_size=1, max_size=7), st.data())
def test_leader_is_defragmented_last_and_then_the_alarm_is_disarmed(sizes: list[int], data: st.DataObject) -> None:
    leader = data.draw(st.integers(1, len(sizes)))
    steps = plan_space_reclamation(build_cluster(*sizes, leader=leader, alarms=("1",)), QUOTA)
    assert [steps[0].action, steps[-1].action] == ["compact", "disarm"]
    defragmented = [step.member.label for step in steps[1:-1] if step.member]
    assert sorted(defragmented) == [f"node{n}" for n in range(1, len(sizes) + 1)]
    assert defragmented[-1] == f"node{leader}"


def test_plan_is_empty_with_free_space_and_no_alarm() -> None:
    assert plan_space_reclamation(build_cluster(800, 10, 10), QUOTA) == ()
    assert [step.action for step in plan_space_reclamation(build_cluster(801, 10), QUOTA)] == [
        "compact",
        "defragment",
        "defragment",
    ]


def test_unreachable_member_blocks_defragmentation() -> None:
    sick = build_cluster(900, 900, 900, alarms=("1",))
    gone = dataclasses.replace(sick.members[1], status=None, error="refused")
    with pytest.raises(OperationError, match=r"node2 \(refused\) did not respond"):
        plan_space_reclamation(dataclasses.replace(sick, members=(sick.members[0], gone, sick.members[2])), QUOTA)


def test_corrupt_member_blocks_defragmentation() -> None:
    sick = build_cluster(900, 900, 900, alarms=("1",))
    with pytest.raises(OperationError, match="inconsistent data on node3"):
        plan_space_reclamation(dataclasses.replace(sick, alarms=(*sick.alarms, Alarm("3", "CORRUPT"))), QUOTA)


def test_alarm_that_would_recur_is_not_disarmed() -> None:
    assert explain_remaining_space_shortage(build_cluster(10, 800, 10), QUOTA) == ""
    assert "node2 900 bytes" in explain_remaining_space_shortage(build_cluster(10, 900, 10), QUOTA)
