# SPDX-License-Identifier: Apache-2.0
"""upgrade_postgresql.yml is killed before each of its changes in a simulator, and loses no write when it resumes or rolls back."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.playbook_simulator import TaskError
from support.simulated_cluster import NEW, OLD
from support.upgrade_simulator import UpgradeSimulator

pytestmark = pytest.mark.e2e_full

METHODS = ["in_place", "logical"]


@contextlib.contextmanager
def simulate(directory: Path, **options: Any) -> Iterator[UpgradeSimulator]:
    root = directory / "hosts"
    root.mkdir()
    with pytest.MonkeyPatch.context() as patch:
        yield UpgradeSimulator(root, patch, **options)
    shutil.rmtree(root)


def enumerate_changes(changes: list[str]) -> Iterator[int]:
    """Yield the number of changes before each kill, and print the change that it prevents."""
    assert len(changes) > 20, changes
    for limit, change in enumerate(changes):
        print(f"killed before change {limit}, {change}")
        yield limit


def list_changes(directory: Path, method: str, **options: Any) -> list[str]:
    """Return the changes of an upgrade that is not interrupted."""
    with simulate(directory, **options) as simulator:
        simulator.run(upgrade_method=method)
        simulator.assert_running(NEW)
        return list(simulator.changes)


@pytest.mark.parametrize(
    ("method", "slow_standbys"),
    [("in_place", False), ("logical", False), ("logical", True)],
    ids=[*METHODS, "slow standbys"],
)
def test_killed_upgrade_resumes(tmp_path: Path, method: str, slow_standbys: bool) -> None:
    for limit in enumerate_changes(list_changes(tmp_path, method, slow_standbys=slow_standbys)):
        with simulate(tmp_path, slow_standbys=slow_standbys) as simulator:
            assert not simulator.run(limit, upgrade_method=method)
            simulator.run(upgrade_method=method)
            simulator.assert_running(NEW)


@pytest.mark.parametrize("method", METHODS)
def test_killed_upgrade_rolls_back_until_clients_can_write(tmp_path: Path, method: str) -> None:
    outcomes = set()
    for limit in enumerate_changes(list_changes(tmp_path, method)):
        with simulate(tmp_path) as simulator:
            assert not simulator.run(limit, upgrade_method=method)
            try:
                simulator.run(upgrade_action="rollback")
                version = OLD
            except TaskError as error:
                is_too_late = "Clients are already writing" in str(error)
                if not (is_too_late or "No upgrade is in progress" in str(error)):
                    raise
                version = NEW if is_too_late else OLD
            if version == NEW:
                simulator.run(upgrade_method=method)
            simulator.assert_running(version)
            outcomes.add(version)
    assert outcomes == {OLD, NEW}


@pytest.mark.parametrize("method", METHODS)
def test_killed_rollback_resumes(tmp_path: Path, method: str) -> None:
    """The rollback starts as late as possible: just before clients can write in place, or after a whole logical upgrade."""
    is_logical = method == "logical"
    # The `open` step saves its stage and replaces two files before it reloads the server.
    latest = None if is_logical else list_changes(tmp_path, method).index(f"db1: pg_ctl {NEW}") - 3
    options = {"upgrade_action": "rollback", "upgrade_accept": ["writes"] if is_logical else []}
    with simulate(tmp_path) as simulator:
        simulator.run(latest, upgrade_method=method)
        simulator.run(**options)
        changes = list(simulator.changes)
    for limit in enumerate_changes(changes):
        with simulate(tmp_path) as simulator:
            simulator.run(latest, upgrade_method=method)
            assert not simulator.run(limit, **options)
            simulator.run(**options)
            simulator.assert_running(OLD, may_lose=NEW if is_logical else None)
