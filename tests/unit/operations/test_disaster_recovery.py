# SPDX-License-Identifier: Apache-2.0
"""Which hosts a disaster recovery accepts, and what it repeats after an interruption."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.disaster_recovery import preconditions
from support.simulations.disaster_recovery import Hosts

RESTORE_POSTGRESQL, RESTORE_VALKEY = "Stop the primary, then restore and verify the backup", "Load the Valkey backup"


def recover_without_finishing() -> Hosts:
    """Return recovered hosts, of which only one has the complete record."""
    hosts = Hosts()
    hosts.run()
    *_earlier, last = (task for _stage, _step, _host, task in hosts.calls if task and "files" in task.arguments)
    hosts.service("b", last.arguments)
    hosts.records["c"] = {key: hosts.records["b"][key] for key in ("request", "valkey_backup")}
    hosts.calls.clear()
    return hosts


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"confirm_restore": "other"}, "confirm_restore=lab"),
        ({"restore_action": "cleanup"}, "restore_action does not apply"),
    ],
)
def test_invalid_options_are_rejected(options: dict[str, Any], problem: str) -> None:
    with pytest.raises(OperationError, match=problem):
        Hosts().run(**options)


def test_hosts_with_data_are_rejected() -> None:
    hosts = Hosts()
    hosts.run()
    with pytest.raises(OperationError, match=r"found PostgreSQL data on a, b, c\..*found Valkey data on b\."):
        hosts.run()


def test_every_host_is_required() -> None:
    hosts = Hosts()
    hosts.groups = {**hosts.groups, "__left_out": ["c"]}
    with pytest.raises(OperationError, match="this run excludes c"):
        hosts.run()


def test_recovery_must_be_completed_with_the_same_target() -> None:
    with pytest.raises(OperationError, match="recovered with restore_type=latest"):
        recover_without_finishing().run(restore_type="time")


@pytest.mark.parametrize("has_etcd_data", [False, True])
def test_running_etcd_is_accepted_but_keeps_its_ca(has_etcd_data: bool) -> None:
    hosts = Hosts()
    hosts.has_etcd_data = has_etcd_data
    hosts.run()
    assert ("ca_mismatch" in hosts.stage_variables["skip_rules"]) is not has_etcd_data


@pytest.mark.parametrize("lost", [set(), {RESTORE_POSTGRESQL}, {RESTORE_VALKEY}, {RESTORE_POSTGRESQL, RESTORE_VALKEY}])
def test_engine_that_any_host_records_as_restored_is_repeated_only_if_its_data_is_lost(lost: set[str]) -> None:
    hosts = recover_without_finishing()
    if RESTORE_POSTGRESQL in lost:
        hosts.lose_data()
    if RESTORE_VALKEY in lost:
        hosts.valkey_data = ""
    hosts.run()
    assert {name for name, _hosts in hosts.list_steps()} & {RESTORE_POSTGRESQL, RESTORE_VALKEY} == lost
    assert ("Restored by an earlier run" in hosts.messages[-1]["postgresql"]) is (RESTORE_POSTGRESQL not in lost)


def test_valkey_can_start_empty() -> None:
    hosts = Hosts()
    hosts.run(recovery_valkey=False)
    assert (hosts.valkey_data, hosts.messages[-1]["valkey"]) == ("empty", "not restored")


def test_unreadable_repository_is_rejected_even_if_another_has_a_backup() -> None:
    previews = {"db1": {"summary": "Found a backup."}, "backup1": {"problem": "Cannot read repository 2"}}
    assert list(preconditions.check_backups_restorable(previews)) == []
    previews["backup1"]["unreadable"] = True
    assert list(preconditions.check_backups_restorable(previews)) == ["backup1: Cannot read repository 2."]


@pytest.mark.parametrize("choice", ["always", "never"])
def test_archiving_and_valkey_do_not_wait_for_the_replicas(choice: str) -> None:
    hosts = Hosts()
    hosts.run(restore_parallel_replicas=choice)
    steps = hosts.list_steps()
    names = [name for name, _hosts in steps]
    order = ["Start the primary", "Start archiving WAL", RESTORE_VALKEY, "Wait for the other members to start"]
    assert [name for name in names if name in order] == order
    assert "backup1" in dict(steps)["Start archiving WAL"]
    # Only a replica that replays the archive needs it first. Any other must start even if archiving is broken.
    assert (names.index("Start archiving WAL") < names.index("Start the other members")) is (choice == "always")
