# SPDX-License-Identifier: Apache-2.0
"""Every playbook that changes the cluster takes the run lock first."""

from __future__ import annotations

from pathlib import Path

import pytest

from .play_files import PLAYBOOKS, list_playbook_tasks

UNLOCKED = {
    **dict.fromkeys(("check", "find_changes", "preflight", "report", "status"), "it is read-only"),
    **dict.fromkeys(
        ("endpoints", "init", "kubernetes"),
        "it writes only on the controller or on application hosts",
    ),
    **dict.fromkeys(
        ("akka_export", "backup", "events_export", "restore_drill"), "the jobs have their own locks, as under a timer"
    ),
    "cancel": "the run that it stops may still hold the lock",
    "reconnect_pools": "applications can do the same at any time with holdfast.renew_pools()",
}
CHANGING = {
    "ansible.builtin.apt",
    "ansible.builtin.systemd_service",
    "holdfast.persistence.postgresql_objects",
    "holdfast.persistence._suppress_alerts",
    "holdfast.persistence._service",
}


@pytest.mark.parametrize("path", sorted(PLAYBOOKS.glob("*.yml")), ids=lambda path: path.stem)
def test_lock_is_taken_before_the_first_change(path: Path) -> None:
    run = list(list_playbook_tasks(path))
    locks = [index for index, task in enumerate(run) if "holdfast.persistence._run_lock" in task]
    assert bool(locks) == (path.stem not in UNLOCKED)
    if locks:
        assert [task["name"] for task in run[: locks[0]] if CHANGING & task.keys()] == []
