# SPDX-License-Identifier: Apache-2.0
"""Planning and validating etcd membership changes."""

from __future__ import annotations

import re

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.cluster import (
    EtcdCluster,
    EtcdMember,
    EtcdMemberStatus,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.membership import (
    DesiredMember,
    format_initial_cluster,
    plan_membership_changes,
)
from ansible_collections.holdfast.persistence.plugins.modules import etcd_member
from hypothesis import given
from hypothesis import strategies as st

UP = EtcdMemberStatus("3.5.16", "1", 2, 100, 100, 50, 20480, 16384)


def build_member(number, *, up=True, started=True, learner=False):
    return EtcdMember(
        str(number),
        f"node{number}" if started else "",
        (f"https://198.18.0.{number}:2380",),
        (f"https://198.18.0.{number}:2379",) if started else (),
        learner,
        UP if up and started else None,
    )


def build_desired(number, state, **changes):
    return DesiredMember(f"node{number}", f"https://198.18.0.{number}:2380", state, **changes)


THREE = EtcdCluster((build_member(1), build_member(2), build_member(3)))


def list_steps(cluster, asked):
    return [(step.action, step.member_id) for step in plan_membership_changes(cluster, asked)]


def test_new_host_is_added_as_a_learner_with_the_full_member_list():
    asked = build_desired(4, "joined", has_data=False)
    assert list_steps(THREE, asked) == [("add", "")]
    after = EtcdCluster((*THREE.members, build_member(4, started=False, learner=True)))
    assert list_steps(after, asked) == []
    assert format_initial_cluster(after, asked) == ",".join(f"node{n}=https://198.18.0.{n}:2380" for n in (1, 2, 3, 4))


def test_member_that_lost_its_data_is_removed_and_rejoins():
    cluster = EtcdCluster((build_member(1), build_member(2), build_member(3, up=False)))
    assert list_steps(cluster, build_desired(3, "joined", has_data=False)) == [("remove", "3"), ("add", "")]
    assert list_steps(cluster, build_desired(3, "joined", has_data=True)) == []
    assert list_steps(cluster, build_desired(3, "joined")) == []


def test_founding_member_that_never_ran_needs_no_change():
    cluster = EtcdCluster((build_member(1), build_member(2), build_member(3, started=False)))
    assert list_steps(cluster, build_desired(3, "joined", has_data=False)) == []


def test_data_of_a_removed_member_is_rejected():
    with pytest.raises(OperationError, match="has etcd data but is not a member"):
        plan_membership_changes(THREE, build_desired(4, "joined", has_data=True))


def test_one_learner_at_a_time():
    cluster = EtcdCluster((*THREE.members, build_member(4, learner=True)))
    with pytest.raises(OperationError, match="node4 is still a learner"):
        plan_membership_changes(cluster, build_desired(5, "joined", has_data=False))
    assert list_steps(cluster, build_desired(4, "joined", has_data=False)) == [("remove", "4"), ("add", "")]


def test_known_name_at_another_address_is_rejected():
    with pytest.raises(OperationError, match=re.escape("not at https://198.18.0.9:2380")):
        plan_membership_changes(THREE, DesiredMember("node3", "https://198.18.0.9:2380", "joined", False))


def test_learner_is_promoted_once():
    cluster = EtcdCluster((*THREE.members, build_member(4, learner=True)))
    assert list_steps(cluster, build_desired(4, "voting")) == [("promote", "4")]
    assert list_steps(THREE, build_desired(3, "voting")) == []
    with pytest.raises(OperationError, match=r"Run site\.yml to add it first"):
        plan_membership_changes(THREE, build_desired(4, "voting"))


@pytest.mark.parametrize("spare", [0, 1])
def test_removal_preserves_the_requested_fault_tolerance(spare):
    asked = build_desired(3, "absent", fault_tolerance=spare)
    if spare:
        with pytest.raises(OperationError, match="must tolerate losing 1 more"):
            plan_membership_changes(THREE, asked)
    else:
        assert list_steps(THREE, asked) == [("remove", "3")]
    assert list_steps(EtcdCluster((build_member(1), build_member(2))), asked) == []


def test_last_voter_cannot_be_removed():
    with pytest.raises(OperationError, match="it is the last voting member"):
        plan_membership_changes(EtcdCluster((build_member(1),)), build_desired(1, "absent", fault_tolerance=0))


@given(st.lists(st.booleans(), min_size=1, max_size=7), st.integers(0, 6), st.integers(0, 2))
def test_allowed_removal_keeps_quorum_and_fault_tolerance(up, index, spare):
    index %= len(up)
    cluster = EtcdCluster(tuple(build_member(number, up=alive) for number, alive in enumerate(up, 1)))
    try:
        planned = plan_membership_changes(cluster, build_desired(index + 1, "absent", fault_tolerance=spare))
    except OperationError:
        left = EtcdCluster(cluster.members[:index] + cluster.members[index + 1 :])
        assert not left.members or left.failure_tolerance < spare
        return
    left = EtcdCluster(tuple(found for found in cluster.members if found.member_id != planned[0].member_id))
    assert left.failure_tolerance >= spare


def test_member_moves_to_another_address_under_its_name():
    moved = DesiredMember("node3", "https://198.18.9.3:2380", "moved")
    assert list_steps(THREE, moved) == [("update", "3")]
    assert list_steps(THREE, build_desired(3, "moved")) == []
    with pytest.raises(OperationError, match="still the address of node2"):
        plan_membership_changes(THREE, DesiredMember("node3", "https://198.18.0.2:2380", "moved"))
    with pytest.raises(OperationError, match="not a member"):
        plan_membership_changes(THREE, build_desired(4, "moved"))
    with pytest.raises(OperationError, match=r"renumber\.yml"):
        plan_membership_changes(THREE, DesiredMember("node3", "https://198.18.9.3:2380", "joined", has_data=True))


@pytest.mark.parametrize(
    ("asked", "gone", "new"),
    [
        (
            DesiredMember("node3", "https://198.18.9.3:2380", "moved"),
            "node3 (voter) at https://198.18.0.3:2380\n",
            "node3 (voter) at https://198.18.9.3:2380\n",
        ),
        (build_desired(3, "absent", fault_tolerance=0), "node3 (voter) at https://198.18.0.3:2380\n", None),
        (build_desired(4, "joined", has_data=False), None, "node4 (learner) at https://198.18.0.4:2380\n"),
    ],
)
def test_check_mode_shows_the_expected_members(asked, gone, new):
    before, after = (
        etcd_member.format_members(THREE, asked),
        etcd_member.format_members(THREE, asked, plan_membership_changes(THREE, asked)),
    )
    assert set(before.splitlines(True)) - set(after.splitlines(True)) == ({gone} if gone else set())
    assert set(after.splitlines(True)) - set(before.splitlines(True)) == ({new} if new else set())
