# SPDX-License-Identifier: Apache-2.0
"""No playbook stops, restarts or promotes a PostgreSQL member before it has checked the preconditions."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.yaml_files import read_yaml

from .play_files import IMPORT_PLAYBOOK, PLAYBOOKS, Task, list_play_tasks, load_entries

PREFIX = "holdfast.persistence."
# For each kind of disruption, the actions whose preconditions cover it.
COVERED_BY = {
    "switchover": {"switchover"},
    "promote": {"promote"},
    "restart": {"restart", "roll"},
    "stop": {"stop", "restart", "roll"},
    "kill": {"renumber"},
    "restore": {"reconfigure"},
}
EXPECTED = {
    "adopt": {"promote"},
    "clone": {"restore"},
    "demote_cluster": {"restart"},
    "disaster_recovery": {"restore"},
    "failover_drill": {"restart"},
    "promote_cluster": {"promote"},
    "reboot": {"restart", "switchover"},
    "remove_node": {"stop", "switchover"},
    "renumber": {"kill"},
    "restore_postgresql": {"restore"},
    "switchover": {"switchover"},
    "update": {"restart", "switchover"},
    "upgrade_postgresql": {"restart"},
    "upgrade_release": {"restart", "stop", "switchover"},
}
# destroy.yml must remove a cluster in any state.
PUBLIC = sorted(path for path in PLAYBOOKS.glob("*.yml") if path.stem != "destroy")


def classify_disruption(task: Task) -> str:
    """Return how a task disrupts a member, or an empty string. Recloning a member that missed a restore is a repair."""
    modules = {name.removeprefix(PREFIX).removeprefix("ansible.builtin."): value or {} for name, value in task.items()}
    service = modules.get("_service", {})
    units = [*service.get("units", []), modules.get("systemd_service"), modules.get("service")]
    # A templated name can be Patroni's.
    states = {
        unit.get("state") for unit in units if isinstance(unit, dict) and re.match(r"patroni\b[^-]*$|{{", unit["name"])
    }
    upgrade = modules.get("_postgresql_upgrade") or modules.get("_postgresql_upgrade_copy") or {"step": "inspect"}
    command = " ".join(str(modules.get(name, "")) for name in ("command", "shell", "raw"))
    kinds = {
        "switchover": "patroni_switchover" in modules or re.search(r"patronictl.*(switchover|failover)", command),
        "promote": modules.get("_patroni_standby", {}).get("state") == "primary",
        "kill": re.search(r"kill.*patroni", command),
        "restore": "_pgbackrest_restore" in modules and "stop" in str(modules["_pgbackrest_restore"]["step"]),
        "restart": "reboot" in modules
        or "_patroni_standby" in modules
        or "restarted" in states
        or modules.get("patroni_member", {}).get("state") in ("restarted", "paused")
        or upgrade["step"] not in ("inspect", "plan")
        or re.search(r"(restart|stop).*patroni|(patronictl|pg_ctl).*(restart|stop|promote)", command),
        "stop": "stopped" in states or "patroni.service" in service.get("absent_units", []),
    }
    return next((kind for kind, applies in kinds.items() if applies), "")


def list_disruptions(path: Path, checked: set[str]) -> Iterator[tuple[str, str, bool]]:
    """Yield the kind and name of each disruptive task, and whether an earlier play has checked its preconditions."""
    for entry in load_entries(path):
        if IMPORT_PLAYBOOK not in entry:
            for task in list_play_tasks(entry, path):
                if kind := classify_disruption(task):
                    yield kind, task["name"], bool(checked & COVERED_BY[kind])
        elif entry[IMPORT_PLAYBOOK].endswith("_common/preconditions.yml"):
            checked.update(re.findall(r"\w+", entry["vars"]["__action"]))
        else:
            yield from list_disruptions(path.parent / entry[IMPORT_PLAYBOOK], checked)


@pytest.mark.parametrize("path", PUBLIC, ids=lambda path: path.stem)
def test_preconditions_are_checked_before_a_member_is_disrupted(path: Path) -> None:
    assert [name for _kind, name, is_checked in list_disruptions(path, set()) if not is_checked] == []


@pytest.mark.parametrize("name", EXPECTED)
def test_dedicated_etcd_hosts_are_queried(name: str) -> None:
    uses = read_yaml(PLAYBOOKS / f"specs/{name}.yml")["hosts"]["uses"]
    assert {"etcd", "all", "every host"} & set(uses)
    assert load_entries(PLAYBOOKS / "_common/preconditions.yml")[0]["hosts"].startswith("etcd:postgresql")


def test_every_known_disruption_is_detected() -> None:
    found = {path.stem: {kind for kind, _name, _is_checked in list_disruptions(path, set())} for path in PUBLIC}
    assert {name: kinds for name, kinds in found.items() if kinds} == EXPECTED
