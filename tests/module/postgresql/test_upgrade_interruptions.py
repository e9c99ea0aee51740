# SPDX-License-Identifier: Apache-2.0
"""upgrade_postgresql.yml is killed before each of its changes in a simulator, and loses no write when it resumes or rolls back."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.operation_simulator import FAILURE, KILL, UNREACHABLE, Fault, Killed
from support.simulated_cluster import NEW, OLD
from support.simulations.upgrade_postgresql import Hosts

pytestmark = pytest.mark.e2e_full

METHODS = ["in_place", "logical"]
ROLLBACK: dict[str, dict[str, Any]] = {
    "in_place": {"upgrade_action": "rollback"},
    "logical": {"upgrade_action": "rollback", "upgrade_accept": ["writes"]},
}


def kill(hosts: Hosts, position: int, **options: Any) -> Hosts:
    """Run the playbook, and kill it after a number of changes."""
    with pytest.raises(Killed):
        hosts.run(Fault(KILL, position), **options)
    return hosts


def enumerate_changes(changes: list[str]) -> Iterator[int]:
    """Yield the number of changes before each kill, and print the change that it prevents."""
    assert len(changes) > 20, changes
    for position, change in enumerate(changes):
        print(f"killed before change {position}, {change}")
        yield position


def list_changes(method: str, **options: Any) -> list[str]:
    """Return the changes of an upgrade that is not interrupted."""
    hosts = Hosts(**options)
    hosts.run(upgrade_method=method)
    hosts.assert_running(NEW)
    return hosts.changes


def kill_upgrades(method: str, **options: Any) -> Iterator[Hosts]:
    """Yield a cluster for each change of an upgrade, which was killed before that change."""
    for position in enumerate_changes(list_changes(method, **options)):
        hosts = kill(Hosts(interrupts_modules=True, **options), position, upgrade_method=method)
        hosts.assert_safe(KILL)
        yield hosts


@pytest.mark.parametrize(
    ("method", "slow_standbys"),
    [("in_place", False), ("logical", False), ("logical", True)],
    ids=[*METHODS, "slow standbys"],
)
def test_killed_upgrade_resumes(method: str, slow_standbys: bool) -> None:
    for hosts in kill_upgrades(method, slow_standbys=slow_standbys):
        hosts.run(upgrade_method=method)
        hosts.assert_running(NEW)


@pytest.mark.parametrize("method", METHODS)
def test_killed_upgrade_rolls_back_until_clients_can_write(method: str) -> None:
    outcomes = set()
    for hosts in kill_upgrades(method):
        try:
            hosts.run(upgrade_action="rollback")
            version = OLD
        except OperationError as error:
            is_too_late = "Clients are already writing" in str(error)
            if not (is_too_late or "No upgrade is in progress" in str(error)):
                raise
            version = NEW if is_too_late else OLD
        if version == NEW:
            hosts.run(upgrade_method=method)
        hosts.assert_running(version)
        outcomes.add(version)
    assert outcomes == {OLD, NEW}


@pytest.mark.parametrize("kind", [FAILURE, UNREACHABLE])
def test_failed_logical_upgrade_is_safe_and_resumes(kind: str) -> None:
    """tests/unit/operations/test_interruptions.py does the same for the default method."""
    uninterrupted = Hosts()
    uninterrupted.run(upgrade_method="logical")
    for position in range(uninterrupted.position):
        hosts = Hosts()
        hosts.options = {**hosts.options, "upgrade_method": "logical"}
        with pytest.raises(OperationError):
            hosts.run(Fault(kind, position))
        print(f"{kind} in {uninterrupted.calls[position][1].name} on {uninterrupted.calls[position][2]}")
        hosts.assert_safe(kind)
        hosts.rerun()
        hosts.assert_complete()


def kill_rollbacks(method: str) -> Iterator[Hosts]:
    """Yield a cluster for each change of a rollback, which was killed before that change.

    The rollback starts as late as possible: just before clients can write in place, or after a whole logical upgrade.
    """
    # The step that allows clients saves its stage and replaces two files before it reloads the server.
    latest = list_changes(method).index(f"db1: pg_ctl {NEW}") - 3

    def upgrade() -> Hosts:
        hosts = Hosts(interrupts_modules=True)
        if method == "in_place":
            return kill(hosts, latest, upgrade_method=method)
        hosts.run(upgrade_method=method)
        return hosts

    uninterrupted = upgrade()
    uninterrupted.run(**ROLLBACK[method])
    for position in enumerate_changes(uninterrupted.changes):
        yield kill(upgrade(), position, **ROLLBACK[method])


@pytest.mark.parametrize("failover", [False, True], ids=["same primary", "failover"])
@pytest.mark.parametrize("method", METHODS)
def test_killed_rollback_resumes(method: str, failover: bool) -> None:
    failovers = 0
    for hosts in kill_rollbacks(method):
        failovers += failover and hosts.cluster.fail_over(OLD)
        hosts.run(**ROLLBACK[method])
        hosts.assert_running(OLD, may_lose=NEW if method == "logical" else None)
    assert bool(failovers) == failover


def test_upgrade_does_not_resume_on_data_that_a_killed_rollback_has_deleted() -> None:
    rejections = 0
    for hosts in kill_rollbacks("in_place"):
        if any("rmtree" in change for change in hosts.changes):
            with pytest.raises(OperationError, match="A rollback was interrupted"):
                hosts.run()
            assert hosts.changes == []
            rejections += 1
    assert rejections


def upgrade_with_reverse_replication() -> Hosts:
    hosts = Hosts(interrupts_modules=True)
    hosts.run(upgrade_reverse=True)
    return hosts


def test_killed_upgrade_with_reverse_replication_resumes_and_rolls_back_without_loss() -> None:
    for position in enumerate_changes(upgrade_with_reverse_replication().changes):
        hosts = kill(Hosts(interrupts_modules=True), position, upgrade_reverse=True)
        hosts.run(upgrade_reverse=True)
        hosts.run(upgrade_action="rollback")
        hosts.assert_running(OLD)


@pytest.mark.parametrize("is_resumed_by_hand", [False, True], ids=["paused", "Patroni resumed"])
def test_killed_rollback_with_reverse_replication_loses_nothing(is_resumed_by_hand: bool) -> None:
    uninterrupted, rejections = upgrade_with_reverse_replication(), 0
    uninterrupted.run(upgrade_action="rollback")
    for position in enumerate_changes(uninterrupted.changes):
        hosts = kill(upgrade_with_reverse_replication(), position, upgrade_action="rollback")
        if is_resumed_by_hand:
            hosts.cluster.etcd.put("config", "{}")
            hosts.cluster.advance()
        try:
            hosts.run(upgrade_action="rollback")
        except OperationError as error:
            # A replica has taken over on the new version, and has every write.
            assert is_resumed_by_hand and "does not have the latest writes" in str(error)
            hosts.assert_safe(KILL)
            rejections += 1
        else:
            hosts.assert_running(OLD)
    assert bool(rejections) == is_resumed_by_hand


def test_cleanup_stops_the_old_version() -> None:
    hosts = upgrade_with_reverse_replication()
    hosts.run(upgrade_action="cleanup")
    hosts.assert_running(NEW)
