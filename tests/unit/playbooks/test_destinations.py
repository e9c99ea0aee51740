# SPDX-License-Identifier: Apache-2.0
"""No playbook deploys a backup passphrase, or writes one to a recovery kit, before it has been verified."""

from __future__ import annotations

from pathlib import Path

import pytest

from .play_files import PLAYBOOKS, Task, tasks_in_order


def writes_passphrase(task: Task) -> bool:
    service, kit = (task.get(f"holdfast.persistence.{name}") or {} for name in ("_service", "_recovery_kit"))
    deploys = "pgbackrest.conf.j2" in str(service) or service.get("programs") == "{{ cluster_plan.backup.programs }}"
    return deploys or kit.get("action") == "write"


WRITERS = [path for path in sorted(PLAYBOOKS.glob("*.yml")) if any(map(writes_passphrase, tasks_in_order(path)))]


def test_writers_are_found() -> None:
    assert {"site", "rotate_passwords", "rotate_certificates", "recovery_kit"} <= {path.stem for path in WRITERS}


@pytest.mark.parametrize("path", WRITERS, ids=lambda path: path.stem)
def test_passphrases_are_verified_first(path: Path) -> None:
    for task in tasks_in_order(path):
        if "destinations" in (task.get("holdfast.persistence._status") or {}):
            return
        assert not writes_passphrase(task), task["name"]
