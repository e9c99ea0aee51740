# SPDX-License-Identifier: Apache-2.0
"""No change of a setting takes a service away on all hosts at once: who restarts a unit does it on one host after the other."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from .play_files import (
    PLAYBOOKS,
    ROOT,
    Task,
    flatten_tasks,
    list_operation_tasks,
    list_playbook_files,
    list_plays,
    load_entries,
)

SERVICE = "holdfast.persistence._service"
SYSTEMD = "ansible.builtin.systemd_service"

# Units that may restart on all hosts at the same moment, each with what goes on meanwhile.
EXEMPT_UNITS = {
    "chrony.service": "the kernel's clock runs on as it was last corrected",
    "holdfast-firewall.service": "it loads rules and ends; connections are not its own",
    "holdfast-firewall-watch.service": "the rules stay loaded",
    "pgbackrest-server.service": "PostgreSQL asks again until a segment has arrived; only a new unit ends a running backup",
}
# Files whose loops restart nothing else.
EXEMPT_FILES = {
    "roles/monitoring/tasks/server.yml": "Prometheus keeps the state of its alerts across a restart",
}
# Files in which a host restarts only while all others wait: the loop around them, or their play, names one host a turn.
ONE_AT_A_TIME = {
    "roles/etcd/tasks/join_member.yml": "members that were never part of the cluster, one of them a turn",
}
# Files that run only while a service has stopped everywhere: nobody can miss what is not there, and one member alone would never be ready.
DOWN_ALREADY = {
    "roles/etcd/tasks/redirect_peers.yml": "included only where etcd has no quorum, since most members still use the old addresses",
}
SOURCES = [*sorted((ROOT / "roles").glob("*/tasks/*.yml")), *sorted(PLAYBOOKS.glob("*/tasks/*.yml"))]


def list_all_tasks() -> list[tuple[str, Task]]:
    """Return every task with the file that it stands in."""
    found = [(path, task) for path in SOURCES for task in flatten_tasks(load_entries(path))]
    found += [
        (path, task)
        for path in list_playbook_files()
        for play in list_plays(path)
        for task in (*flatten_tasks(play.get("tasks", [])), *list_operation_tasks(play))
    ]
    return [(str(path.relative_to(ROOT)), task) for path, task in found]


def list_units(task: Task) -> list[dict[str, Any]]:
    """Return the units that a task names literally."""
    listed = task.get(SERVICE, {}).get("units", []) if SYSTEMD not in task else [task[SYSTEMD]]
    return [unit for unit in listed if isinstance(unit, dict)]


def list_restarts() -> list[Any]:
    """Return the tasks that restart a unit, or defer that to a later task."""
    return [
        pytest.param(place, {**task, "defer": unit.get("defer", [])}, unit["name"], id=f"{place}: {unit['name']}")
        for place, task in list_all_tasks()
        for unit in list_units(task)
        if unit.get("restart_on") or unit.get("state") == "restarted"
    ]


def test_deferred_restarts_run_on_one_host_at_a_time() -> None:
    deferred = [task for _place, task in list_all_tasks() if "deferred" in str(task.get(SERVICE, {}).get("units"))]
    assert len(deferred) >= 4
    # Neither task interrupts a running service.
    parallel = ["Start keepalived", "firewall | Load or delete the firewall rules"]
    assert [task["name"] for task in deferred if task.get("throttle") != 1] == parallel


def test_restarts_are_found() -> None:
    names = {case.values[2] for case in list_restarts()}
    assert {"etcd.service", "keepalived.service", "patroni.service", "pgbouncer.service", *EXEMPT_UNITS} <= names


@pytest.mark.parametrize(("place", "task", "unit"), list_restarts())
def test_service_restarts_on_one_host_at_a_time(place: str, task: Task, unit: str) -> None:
    elsewhere = {*EXEMPT_FILES, *ONE_AT_A_TIME, *DOWN_ALREADY}
    assert task.get("throttle") == 1 or "restart" in task["defer"] or unit in EXEMPT_UNITS or place in elsewhere


@pytest.mark.parametrize("unit", EXEMPT_UNITS)
def test_every_exempt_unit_is_restarted_somewhere(unit: str) -> None:
    assert unit in {case.values[2] for case in list_restarts()}


@pytest.mark.parametrize("place", EXEMPT_FILES)
def test_every_exempt_file_restarts_a_unit(place: str) -> None:
    assert place in {case.values[0] for case in list_restarts()}


@pytest.mark.parametrize("place", ONE_AT_A_TIME)
def test_rolling_task_files_are_included_by_a_loop_or_a_condition(place: str) -> None:
    """The task that leads there says which host's turn it is."""
    name = Path(place).name
    callers = [
        task
        for _place, task in list_all_tasks()
        for key in ("ansible.builtin.include_tasks", "ansible.builtin.import_tasks")
        if (task.get(key) if isinstance(task.get(key), str) else (task.get(key) or {}).get("file", "")).endswith(name)
    ]
    callers += [
        task
        for _place, task in list_all_tasks()
        if (task.get("ansible.builtin.include_role") or {}).get("tasks_from") == name
    ]
    assert callers
    assert all("loop" in task or "when" in task for task in callers)


def test_pgbouncer_restarts_by_takeover() -> None:
    (options,) = [
        unit
        for _place, task in list_all_tasks()
        for unit in list_units(task)
        if unit["name"] == "pgbouncer.service" and unit.get("restart_on")
    ]
    assert options["restart_by"] == ["{{ __pgbouncer_library }}/pgbouncer-takeover"]


def test_patroni_helper_services_can_stop_at_any_time() -> None:
    """A configuration change restarts these services on all hosts simultaneously, so Patroni must not depend on them."""
    page = (ROOT / "docs/architecture.md").read_text(encoding="utf-8")
    assert "Patroni does not depend on these agents, so they can be restarted at any time." in page
