# SPDX-License-Identifier: Apache-2.0
"""The restore procedure and its planner: against a model, and in the cases that the model does not generate."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import restore_state
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.restore_state import (
    MemberFacts,
    RestoreState,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.restore_postgresql.planner import (
    RestoreAssignments,
    list_parallel_replicas,
    plan_restore,
    plan_rollback,
)
from support import restore_model
from support.simulations.restore_postgresql import Hosts

LATEST = {"type": "latest", "target": ""}
STATE = RestoreState(1, "one", "a", restore_state.PLANNED, request=LATEST, plan={"backup": "first"})


def cluster(phase, **changes):
    """Return three hosts during a restore on the first."""
    state = replace(STATE, **changes)
    return [
        MemberFacts("a", replace(state, phase=phase), 7, 1, primary=True),
        MemberFacts("b", state, 7, 1),
        MemberFacts("c", state, 7, 1),
    ]


@pytest.mark.parametrize(
    "seeds", [range(50), pytest.param(range(50, 1000), marks=pytest.mark.untraced)], ids=["first", "remaining"]
)
def test_random_operations_match_the_model(seeds):
    seen = set()
    for seed in seeds:
        hosts = Hosts(Random(seed))
        hosts.replays = seed < 50
        seen.update(restore_model.run(hosts, seed, 12))
    assert seen == set(restore_model.OPERATIONS)


@pytest.mark.parametrize(
    ("options", "inventory", "message"),
    [
        ({"confirm_restore": ""}, {}, "add -e confirm_restore=lab"),
        ({"restore_delta": True}, {}, "there is no rollback"),
        ({}, {"cluster_hosts_down": ["backup1"]}, "Start the backup host first"),
        ({"restore_action": "rollback"}, {}, "nothing to roll back"),
    ],
    ids=str,
)
def test_invalid_request_is_rejected_before_any_change(options, inventory, message):
    hosts = Hosts()
    hosts.inventory = {**hosts.inventory, **inventory}
    with pytest.raises(OperationError, match=f"{message}.* Nothing was changed"):
        hosts.run(**options)
    assert {name for name, _hosts in hosts.list_steps()} <= {"Inspect the data directories"}


def test_cache_is_flushed_while_the_database_is_offline():
    hosts, flushed = Hosts(), []
    hosts.check_cache = lambda _host, _variables: None
    hosts.flush_cache = lambda host, _variables: flushed.append((host, hosts.find_leader()))
    hosts.run(restore_flush_valkey=True)
    assert flushed == [("a", None)]
    assert hosts.messages[-1].startswith("PostgreSQL was restored to LSN 0/1.")


def test_member_that_is_down_is_recorded_for_recloning():
    hosts = Hosts()
    hosts.groups, hosts.members[2].running = {**hosts.groups, "__left_out": ["c"]}, False
    hosts.run()
    calls = [task.arguments for _stage, _step, _host, task in hosts.calls if task]
    assert [call["absent"] for call in calls if call.get("step") == ["record_absent"]] == [["c"]]


def test_no_member_waits_before_all_have_started():
    """With one fork, the member that Patroni elects after a rollback would never start."""
    hosts = Hosts()
    assert not hosts.restore("", probe=False)
    hosts.play("rollback")
    modules = [
        task.module for _stage, _step, _host, task in hosts.calls if task.module in ("_service", "patroni_cluster_info")
    ]
    assert modules == ["_service"] * 3 + ["patroni_cluster_info"] * 3


def test_cleanup_is_rejected_during_a_restore():
    hosts = Hosts()
    assert not hosts.restore("", probe=False)
    with pytest.raises(OperationError, match="is incomplete"):
        hosts.run(restore_action="cleanup")


def test_restore_host_is_the_running_primary_or_else_one_that_can_be_promoted():
    stale, current = (
        MemberFacts("a", timeline=1, primary=True),
        MemberFacts("b", timeline=2, primary=True, running=True),
    )
    assert plan_restore([stale, current], LATEST).state.host == "b"
    assert plan_restore([MemberFacts("a", promotable=False), MemberFacts("b")], LATEST).state.host == "b"


def test_another_target_restores_again_under_the_same_id():
    decision = plan_restore(cluster(restore_state.RESTORED), {"type": "name", "target": "x"}, new_id="two")
    assert (not decision.state.plan, decision.state.id) == (True, "one")


def test_record_of_a_host_that_missed_the_end_is_ignored():
    assert restore_state.find_unfinished_restore(cluster(restore_state.DONE)) is None


def test_restore_host_that_missed_the_rollback_is_rolled_back_alone():
    done = replace(STATE, phase=restore_state.DONE)
    hosts = [
        cluster(restore_state.VERIFIED, dcs_reset=True)[0],
        MemberFacts("b", done, 7, 2, primary=True, running=True),
    ]
    with pytest.raises(OperationError, match="a missed the rollback"):
        restore_state.require_no_unfinished_restore(hosts)
    decision = plan_rollback(hosts)
    assert (decision.state.dcs_reset, decision.disrupted_hosts, decision.to_finish) == (False, ["a"], ["a"])


def test_open_cluster_is_not_restored_again_by_a_rerun():
    hosts = [MemberFacts("b", replace(STATE, phase=restore_state.REBUILDING), 7, 3, primary=True, running=True)]
    resumed = plan_restore(hosts, LATEST, choice="resume")
    assert resumed == RestoreAssignments(
        resumed.state, replicas_to_stop=[], to_set_aside=[], replicas_to_start=["b"], to_finish=["b"]
    )
    with pytest.raises(OperationError, match="is incomplete"):
        plan_restore(hosts, LATEST, choice="restart")
    with pytest.raises(OperationError, match="is incomplete"):
        plan_restore(hosts, {**LATEST, "timeline": 1})


@pytest.mark.parametrize("phase", [restore_state.VERIFIED, restore_state.REBUILDING, restore_state.SERVING])
@pytest.mark.parametrize("asked", [LATEST, {**LATEST, "source": "orders", "sql": ""}], ids=["restore", "clone"])
def test_repeated_request_is_rejected_once_clients_could_connect(phase, asked):
    state = replace(STATE, phase=phase, request=asked)
    hosts = [MemberFacts("a", state, 7, 2, primary=True, running=True, opened=phase == restore_state.VERIFIED)]
    with pytest.raises(OperationError, match=r"restore_unfinished=resume.*restore_unfinished=restart"):
        plan_restore(hosts, asked)


def test_restart_is_a_new_restore():
    decision = plan_restore(cluster(restore_state.SERVING), LATEST, new_id="two", choice="restart")
    assert (decision.state.id, not decision.state.plan, decision.to_restore) == ("two", True, ["a"])


@pytest.mark.parametrize(
    ("phase", "asked"), [(restore_state.DONE, LATEST), (restore_state.SERVING, {**LATEST, "timeline": 1})]
)
def test_resume_never_starts_a_new_restore(phase, asked):
    with pytest.raises(OperationError, match="no unfinished restore matches"):
        plan_restore(cluster(phase), asked, choice="resume")


@pytest.mark.parametrize("choice", ["fail", "resume", "restart"])
def test_restore_that_no_client_has_used_resumes(choice):
    assert plan_restore(cluster(restore_state.RESTORED), LATEST, new_id="two", choice=choice).state.id == "one"


def test_failed_backup_after_a_restore_blocks_no_other_playbook():
    restore_state.require_no_unfinished_restore(cluster(restore_state.SERVING))


def test_rollback_without_the_restore_host_resets_the_dcs():
    decision = plan_rollback(cluster(restore_state.RESTORED)[1:])
    assert decision.state.dcs_reset
    assert (decision.replicas_to_stop, decision.to_roll_back, decision.primary_to_start) == (["b", "c"], ["b"], ["b"])


def test_rollback_starts_nothing_on_empty_hosts():
    hosts = [replace(host, system_identifier=0) for host in cluster(restore_state.RESTORED)]
    work = plan_rollback(hosts)
    assert not (work.primary_to_start or work.replicas_to_start)


@pytest.mark.parametrize(
    ("action", "hosts", "message"),
    [
        ("rollback", cluster(restore_state.RESTORED, delta=True), "delta restore"),
        ("restore", cluster(restore_state.RESTORED, delta=True), "restore_delta=True"),
        ("restore", cluster(restore_state.ROLLING_BACK), "rollback of restore one is incomplete"),
        ("restore", cluster(restore_state.RESTORED)[1:], "which is down"),
    ],
)
def test_unsafe_action_is_rejected(action, hosts, message):
    with pytest.raises(OperationError, match=message):
        plan_rollback(hosts) if action == "rollback" else plan_restore(hosts, LATEST)


@pytest.mark.parametrize(
    ("choice", "kind", "request_", "expected"),
    [
        ("auto", "s3", LATEST, ["b"]),
        ("auto", "azure", LATEST, ["b"]),
        ("auto", "host", LATEST, []),
        ("always", "host", LATEST, ["b"]),
        ("never", "s3", LATEST, []),
        ("always", "s3", {**LATEST, "source": "production"}, []),
    ],
)
def test_only_empty_replicas_restore_in_parallel(choice, kind, request_, expected):
    hosts = [MemberFacts("a", system_identifier=7, timeline=2), MemberFacts("b"), MemberFacts("c", system_identifier=7)]
    work = plan_restore(hosts, request_, new_id="one")
    work = replace(work, state=replace(work.state, plan={"repository": 2}))
    repositories = [{"number": 1, "type": "s3"}, {"number": 2, "type": kind}]
    assert list_parallel_replicas(work, hosts, choice, repositories) == expected
