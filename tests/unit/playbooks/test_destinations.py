# SPDX-License-Identifier: Apache-2.0
"""No playbook deploys a backup passphrase before its destination has been checked."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from jinja2 import Template
from support.plans import ADDRESSES, plan

from .play_files import IMPORT_PLAYBOOK, PLAYBOOKS, Task, list_playbook_tasks, load_entries


def writes_passphrase(task: Task) -> bool:
    service = task.get("holdfast.persistence._service") or {}
    return "pgbackrest.conf.j2" in str(service) or service.get("programs") == "{{ cluster_plan.backup.programs }}"


WRITERS = [path for path in sorted(PLAYBOOKS.glob("*.yml")) if any(map(writes_passphrase, list_playbook_tasks(path)))]


def test_writers_are_found() -> None:
    assert {"site", "rotate_passwords", "rotate_certificates"} <= {path.stem for path in WRITERS}


@pytest.mark.parametrize("path", WRITERS, ids=lambda path: path.stem)
def test_passphrases_are_verified_first(path: Path) -> None:
    for task in list_playbook_tasks(path):
        if "destinations" in (task.get("holdfast.persistence._status") or {}):
            return
        assert not writes_passphrase(task), task["name"]


# A recovery checks in its restore, and renumber.yml would mistake its former addresses for another cluster.
@pytest.mark.parametrize("name", sorted({path.stem for path in WRITERS} - {"disaster_recovery", "renumber"}))
def test_owners_are_checked(name: str) -> None:
    def list_checks(path: Path) -> Iterator[str]:
        for entry in load_entries(path):
            imported = entry.get(IMPORT_PLAYBOOK, "")
            if imported.endswith("check_destinations.yml"):
                (task,) = list_playbook_tasks(path.parent / imported)
                template = Template(task["holdfast.persistence._status"]["destinations"])
                yield template.render(entry.get("vars", {}))
            elif imported:
                yield from list_checks(path.parent / imported)

    assert "owners" in next(list_checks(PLAYBOOKS / f"{name}.yml"))


def test_primary_that_is_being_removed_is_not_another_cluster() -> None:
    query = plan("backup1", remove_node_host="db1")["checks"]["queries"]["destinations"]
    assert ADDRESSES["db1"] in query["addresses"]


@pytest.mark.parametrize("path", sorted(PLAYBOOKS.glob("*.yml")), ids=lambda path: path.stem)
def test_new_secrets_are_copied_to_the_backups(path: Path) -> None:
    pending = ""
    for task in list_playbook_tasks(path):
        step = (task.get("holdfast.persistence._secret_store") or {}).get("step")
        if step in ("generate", "manage") or "holdfast.persistence._tls_files" in task:
            pending = task["name"]
        elif step == "distribute":
            pending = ""
    assert pending == ""
