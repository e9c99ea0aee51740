# SPDX-License-Identifier: Apache-2.0
"""Which method an upgrade takes, what prevents it, and how it resumes or rolls back."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.upgrade_postgresql import preconditions
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.upgrade_postgresql.state import (
    UpgradeProgress,
)
from support.operation_simulator import KILL, UNREACHABLE, Fault, Killed
from support.simulated_cluster import HOSTS, NEW, OLD
from support.simulated_machine import PLAN
from support.simulations.upgrade_postgresql import Hosts

METHODS = ["in_place", "logical"]
ACTIONS = ["upgrade", "copy", "rehearse", "rollback", "cleanup"]
IN_PLACE, CUTOVER = "Run pg_upgrade on the primary and stop the replicas", "Pause all pools and cut over"
LOSSY_ROLLBACK = {"upgrade_action": "rollback", "upgrade_accept": ["writes"]}


def interrupt(step: str, host: str, fault: str = KILL, hosts: Callable[[], Hosts] = Hosts, **options: Any) -> Hosts:
    """Return hosts whose run had a fault just before a host's part of a step."""
    rehearsed, interrupted = hosts(), hosts()
    rehearsed.calls.clear()
    rehearsed.run(**options)
    position = [(one.name, name) for _stage, one, name, _task in rehearsed.calls].index((step, host))
    with pytest.raises(Killed if fault == KILL else OperationError):
        interrupted.run(Fault(fault, position), **options)
    interrupted.calls.clear()
    return interrupted


def create_upgraded_hosts() -> Hosts:
    hosts = Hosts()
    hosts.run(upgrade_method="logical")
    return hosts


def override_results(hosts: Hosts, module: str, step: str, results: Mapping[str, Any]) -> None:
    """Replace fields in the result of a module's step, on the hosts that `results` names."""
    original = getattr(hosts, module)

    def run_module(host: str, arguments: Any) -> Any:
        return {**original(host, arguments), **(results.get(host, {}) if arguments["step"] == step else {})}

    setattr(hosts, module, run_module)


def list_step_names(hosts: Hosts) -> set[str]:
    return {name for name, _hosts in hosts.list_steps()}


def record(reached: str, **more: Any) -> dict[str, Any]:
    return {"old": "15", "new": "17", "reached": reached, **more}


@pytest.mark.parametrize(
    ("options", "inventory", "message"),
    [
        ({"confirm_upgrade": "other"}, {}, "(the current value is 'other')"),
        ({"upgrade_action": "rehearse", "upgrade_method": "logical"}, {}, "cannot be combined"),
        ({"upgrade_action": "copy", "upgrade_method": "in_place"}, {}, "cannot be combined"),
        ({"upgrade_version": 18}, {"cluster_postgresql_version": "17"}, "but cluster_postgresql_version is 17"),
        ({}, {"patroni_standby_cluster": {"host": "192.0.2.1"}}, "cannot be upgraded"),
    ],
    ids=str,
)
def test_invalid_request_is_rejected(options: dict[str, Any], inventory: dict[str, Any], message: str) -> None:
    hosts = Hosts()
    hosts.inventory = inventory
    with pytest.raises(OperationError, match=re.escape(message)):
        hosts.run(**options)
    assert hosts.calls == []


@pytest.mark.parametrize("declared", ["", "17"])
def test_version_that_matches_the_inventory_is_accepted(declared: str) -> None:
    hosts = Hosts()
    hosts.inventory = {"cluster_postgresql_version": declared}
    hosts.run(upgrade_version=17)
    hosts.assert_running(NEW)


@pytest.mark.parametrize(
    ("method", "in_place", "logical", "step", "problems"),
    [
        ("auto", [], [], IN_PLACE, ""),
        ("auto", ["a"], [], CUTOVER, ""),
        ("auto", ["a"], ["a", "b"], None, "db2: a; db2: b"),
        ("in_place", ["a"], [], None, "db2: a"),
        ("logical", [], [], CUTOVER, ""),
        ("logical", [], ["b"], None, "db2: b"),
        ("logical", [], ["A sentence."], None, "db2: A sentence"),
    ],
)
def test_method_and_problems(
    method: str, in_place: list[str], logical: list[str], step: str | None, problems: str
) -> None:
    hosts = Hosts()
    override_results(hosts, "postgresql_upgrade", "plan", {"db2": {"problems": in_place}})
    override_results(hosts, "postgresql_upgrade_copy", "plan", {"db2": {"problems": logical}})
    rejection = pytest.raises(OperationError, match=rf"^No services were stopped\. {problems}\.$")
    with rejection if problems else contextlib.nullcontext():
        hosts.run(upgrade_method=method)
    assert {IN_PLACE, CUTOVER} & list_step_names(hosts) == {step} - {None}


@pytest.mark.parametrize("options", [{"upgrade_accept": ["rehearsal"]}, {"upgrade_method": "logical"}, {}], ids=str)
def test_only_a_real_upgrade_in_place_needs_a_rehearsal(options: dict[str, Any]) -> None:
    hosts = Hosts()
    hosts.rehearsal_problem = "no rehearsal has run"
    hosts.run(check_mode=True)
    assert "would fail because no rehearsal has run" in hosts.messages[-1]
    with pytest.raises(OperationError, match="upgrade_action=rehearse"):
        hosts.run()
    if not options:
        hosts.run(upgrade_action="rehearse", confirm_upgrade="")
        assert "paused for about 12 s, including 1 s to rebuild 3 indexes" in hosts.messages[-1]
    hosts.run(**options)
    hosts.assert_running(NEW)


def test_primary_is_restarted_for_a_higher_wal_level() -> None:
    hosts = Hosts()
    override_results(hosts, "postgresql_upgrade_copy", "plan", {"db1": {"plan": {**PLAN, "restarts": True}}})
    hosts.run(upgrade_action="copy")
    assert ("Restart PostgreSQL", ["db1"]) in hosts.list_steps()
    assert (hosts.cluster.paused_pools, CUTOVER in list_step_names(hosts)) == (set(), False)


@pytest.mark.parametrize(("has_copy", "is_paused"), list(itertools.product([False, True], repeat=2)))
def test_preconditions_are_checked_unless_an_interrupted_run_paused_patroni(has_copy: bool, is_paused: bool) -> None:
    hosts = Hosts()
    if has_copy:
        hosts.run(upgrade_action="copy")
    if is_paused:
        hosts.patroni_member("db1", {"state": "paused"})
    hosts.run(check_mode=True)
    assert hosts.stage_variables["checks_preconditions"] != (has_copy and is_paused)


@pytest.mark.parametrize("step", [IN_PLACE, "Start the first replica early", "Resume the pools"])
def test_interrupted_upgrade_resumes_with_the_recorded_primary(step: str) -> None:
    hosts = interrupt(step, "db2")
    hosts.query_members = lambda _host, _arguments: {"result": {}}
    hosts.rerun()
    hosts.assert_running(NEW)
    steps = dict(hosts.list_steps())
    assert not any(name.startswith(("Check", "Install", "Enable Patroni")) for name in steps)
    assert steps.get("Stop the primary") == (None if step == "Resume the pools" else ["db1"])


@pytest.mark.parametrize("method", METHODS)
def test_upgrade_that_only_the_primary_has_recorded_as_done_is_not_repeated(method: str) -> None:
    hosts = interrupt("Record that the upgrade is complete", "db2", upgrade_method=method)
    hosts.rerun()
    hosts.assert_running(NEW)
    assert {IN_PLACE, CUTOVER}.isdisjoint(list_step_names(hosts))


@pytest.mark.parametrize(("step", "message"), [("stop", "No replica had received"), ("link", "All replicas must be")])
def test_clients_do_not_write_without_a_replica_unless_allowed(step: str, message: str) -> None:
    late = {"state": record("stopped", late=True)}
    hosts = Hosts()
    override_results(hosts, "postgresql_upgrade", step, {"db2": late, "db3": late})
    with pytest.raises(OperationError, match="Nothing was upgraded, and PostgreSQL 15 is running again"):
        hosts.run()
    assert hosts.messages[-1].startswith(message)
    hosts.assert_running(OLD)
    hosts.run(upgrade_skip_replica_wait=True)
    hosts.assert_running(NEW)


def test_first_replica_is_one_that_has_all_data() -> None:
    hosts = Hosts()
    override_results(hosts, "postgresql_upgrade", "link", {"db2": {"state": record("ready", late=True)}})
    hosts.run()
    assert dict(hosts.list_steps())["Start the first replica and allow client connections"] == ["db1", "db3"]


def test_pg_upgrade_error_is_reported_and_rolled_back() -> None:
    hosts = Hosts()
    override_results(hosts, "postgresql_upgrade", "upgrade", {"db1": {"problem": "out of memory"}})
    with pytest.raises(OperationError, match="Nothing was upgraded"):
        hosts.run()
    assert hosts.messages[-1] == "pg_upgrade: out of memory."
    hosts.assert_running(OLD)


def test_upgrade_is_not_recorded_as_complete_after_the_backup_host_has_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    def start_stage(play: Any, stage: str, options: Any) -> Any:
        name, context = original(play, stage, options)
        return name, replace(context, failed_hosts=["backup1"] * (stage == "finish"))

    hosts = Hosts()
    original = hosts._start_stage
    monkeypatch.setattr(hosts, "_start_stage", start_stage)
    with pytest.raises(OperationError, match="unfinished because it failed on backup1"):
        hosts.run()
    assert hosts.list_steps()[-1] == ("Collect the statistics that pg_upgrade does not transfer", ["db1"])


@pytest.mark.parametrize(
    ("state", "accept", "problem"),
    [
        (record("stopped"), [], ""),
        (record("open"), ["writes"], "to complete the upgrade"),
        (record("open", way="logical"), [], "upgrade_accept=writes"),
        (record("open", way="logical"), ["writes"], ""),
    ],
)
def test_rollback_discards_writes_only_on_request(state: dict[str, Any], accept: list[str], problem: str) -> None:
    progress = UpgradeProgress({host: {**state, "late": host != "db3"} for host in HOSTS})
    assert progress.choose_rollback_leader("db1", "db1") == "db3"
    with pytest.raises(OperationError, match=problem) if problem else contextlib.nullcontext():
        preconditions.require_safe_rollback(progress, "db3", accept)


@pytest.mark.parametrize("action", ["copy", "upgrade"])
def test_rollback_after_writes_keeps_its_record_to_the_end(action: str) -> None:
    hosts = Hosts()
    hosts.run(upgrade_action=action, upgrade_method="logical")
    hosts.run(**LOSSY_ROLLBACK)
    hosts.assert_running(OLD, may_lose=NEW)
    late = {"Discard the server parameters that PgBouncer has cached", "Record that the rollback is complete"}
    early = {"Clear the upgrade state"}
    assert (early | late) & list_step_names(hosts) == (late if action == "upgrade" else early)
    assert hosts.stage_variables["reconfigures_backups"] == (action == "upgrade")


@pytest.mark.parametrize(
    ("second", "running_leader", "leader", "restored"),
    [
        pytest.param(record("ready"), "", "db2", ["db1", "db2", "db3"], id="before the leader"),
        pytest.param(record("ready", restored_as="leader"), "", "db2", ["db3"], id="after the leader"),
        pytest.param(record("ready", restored_as="leader"), "db1", "db1", ["db3"], id="after a failover"),
        pytest.param({}, "db1", "db1", ["db3"], id="after a record was deleted"),
    ],
)
def test_resumed_rollback_keeps_data_that_clients_may_have_changed(
    second: dict[str, Any], running_leader: str, leader: str, restored: list[str]
) -> None:
    first = record("running", restored_as="replica", shares=True)
    progress = UpgradeProgress({"db1": first, "db2": second, "db3": record("ready")})
    assert progress.choose_rollback_leader("db1", running_leader) == leader
    assert [host for host in HOSTS if host not in progress.find_rolled_back_members()] == restored


@pytest.mark.parametrize("action", ["upgrade", "copy", "rehearse", "cleanup"])
def test_interrupted_rollback_allows_no_other_action(action: str) -> None:
    hosts = interrupt("Restore the old data directory", "db2", hosts=create_upgraded_hosts, **LOSSY_ROLLBACK)
    with pytest.raises(OperationError, match="A rollback was interrupted"):
        hosts.run(upgrade_action=action)
    assert hosts.changes == []


@pytest.mark.parametrize("host", ["db1", "db2"], ids=["primary", "replica"])
def test_upgrade_does_not_resume_on_a_member_that_missed_the_rollback(host: str) -> None:
    hosts = interrupt("Create the replica data directories and rebuild collation-dependent indexes", host, UNREACHABLE)
    hosts.expire_pool_timers()
    with pytest.raises(OperationError, match="A rollback was interrupted"):
        hosts.run()
    hosts.run(upgrade_action="rollback")
    assert dict(hosts.list_steps())["Restore the old data directory"] == [host]
    hosts.assert_running(OLD)


def test_cutover_is_not_rolled_back_without_a_primary_that_may_have_accepted_writes() -> None:
    hosts = interrupt(
        "Allow client connections once a replica is streaming", "db1", UNREACHABLE, upgrade_method="logical"
    )
    assert not any("rmtree" in change for change in hosts.changes)
    hosts.rerun()
    hosts.assert_running(NEW)


def test_cleanup_waits_until_every_member_has_finished_the_upgrade() -> None:
    hosts = interrupt("Record that the upgrade is complete", "db2")
    with pytest.raises(OperationError, match="The upgrade to PostgreSQL 17 is incomplete"):
        hosts.run(upgrade_action="cleanup")
    assert hosts.changes == []
    hosts.run()
    hosts.assert_running(NEW)


@pytest.mark.parametrize("method", METHODS)
def test_cleanup_deletes_only_the_old_data(method: str) -> None:
    hosts = Hosts()
    hosts.run(upgrade_method=method)
    hosts.run(upgrade_action="cleanup")
    hosts.assert_running(NEW)
    assert not any(hosts.cluster.data(host, OLD).exists() for host in HOSTS)


@pytest.mark.parametrize("step", ["Find the primary", "Enable Patroni maintenance mode", "Resume the pools"])
@pytest.mark.parametrize("method", METHODS)
def test_check_mode_changes_nothing(method: str, step: str) -> None:
    hosts = interrupt(step, "db1", upgrade_method=method)
    for action, requested in itertools.product(ACTIONS, ["auto", *METHODS]):
        with contextlib.suppress(OperationError):
            hosts.run(check_mode=True, upgrade_action=action, upgrade_method=requested)
        assert hosts.changes == []
    assert "Restore the latest backup and run a test upgrade" not in list_step_names(hosts)


def test_rerun_resumes_pools_that_an_interrupted_run_left_paused() -> None:
    hosts = Hosts()
    hosts.cluster.paused_pools.update(HOSTS)
    hosts.run(upgrade_method="logical")
    hosts.assert_complete()
