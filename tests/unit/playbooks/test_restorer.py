# SPDX-License-Identifier: Apache-2.0
"""The temporary superuser of a restore or an import is removed also if the backup program refuses."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from .play_files import PLAYBOOKS, ROOT, list_playbook_files, load_entries

LOCAL = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
DOWN = {"ansible_host": "127.0.0.1", "ansible_port": 1}


def run_import(directory: Path, program: str, backup: dict[str, object]) -> tuple[int, str, str]:
    """Run events_import.yml with a script as the backup program and a file as the user; return status, output, the user's state."""
    shutil.copytree(PLAYBOOKS, directory / "playbooks")
    # The host is to fail during the run, and not at the check that precedes it.
    validation = directory / "playbooks/_common/validate.yml"
    validation.write_text(validation.read_text().replace("inventory_hostname in __playbook_spec.used", "false"))
    note = {"ansible.builtin.copy": {"content": "{{ __restorer }}", "dest": str(directory / "restorer")}}
    play = {"hosts": "postgresql", "gather_facts": False, "tasks": [note]}
    (directory / "playbooks/_common/restorer.yml").write_text(yaml.safe_dump([play]))
    (directory / "holdfast-backup").write_text(f"#!/bin/sh\ncat >/dev/null\n{program}\n")
    (directory / "holdfast-backup").chmod(0o755)
    groups = {"postgresql": {"hosts": {"node1": LOCAL}}, "backup": {"hosts": {"store": backup}}}
    (directory / "hosts.yml").write_text(
        yaml.safe_dump({"all": {"children": groups, "vars": {"ansible_become": False}}})
    )
    desired = "events_import_archive=orders events_import_database=orderdb"
    done = subprocess.run(
        [Path(sys.executable).parent / "ansible-playbook", "-i", "hosts.yml", "playbooks/events_import.yml", "-e", desired],
        env={
            **os.environ,
            "PATH": f"{directory}:{os.environ['PATH']}",
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
        },
        cwd=directory, capture_output=True, text=True, timeout=300, check=False,
    )  # fmt: skip
    assert (directory / "restorer").exists(), done.stdout + done.stderr
    return done.returncode, done.stdout, (directory / "restorer").read_text()


@pytest.mark.parametrize(
    ("program", "backup", "words"),
    [("echo the archive is damaged >&2; exit 1", LOCAL, "the archive is damaged"), ("", DOWN, "store is unreachable")],
    ids=["refused", "unreachable"],
)
def test_failed_import_removes_the_user_and_reports_the_error(
    tmp_path: Path, program: str, backup: dict[str, object], words: str
) -> None:
    status, reported, user = run_import(tmp_path, program, backup)
    assert (status, user) == (2, "absent"), reported
    assert words in reported.rpartition("TASK [")[2], reported


def test_successful_import_removes_the_user_and_shows_the_result(tmp_path: Path) -> None:
    status, reported, user = run_import(tmp_path, """echo '{"changed": true, "inserted": 86}'""", LOCAL)
    assert (status, user) == (0, "absent"), reported
    assert "inserted: 86" in reported


def test_only_the_backup_program_runs_while_the_user_exists() -> None:
    """A task that fails there without a rescue would end the playbook before the user is removed."""
    (path,) = (path for path in list_playbook_files() if "__restorer: present" in path.read_text())
    opening, work, closing, verdict = load_entries(path)
    assert [opening["vars"], closing["vars"]] == [{"__restorer": "present"}, {"__restorer": "absent"}]
    assert [set(task) for task in work["tasks"]] == [{"name", "block", "rescue"}]
    assert [task["when"] for task in verdict["tasks"]] == ["__program_failure is defined"]
