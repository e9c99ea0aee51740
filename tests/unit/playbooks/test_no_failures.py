# SPDX-License-Identifier: Apache-2.0
"""An operation that ends with a backup is not recorded as complete after the backup host has failed."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("name", ["restore_postgresql", "clone"])
def test_failures_are_checked_just_before_the_last_play(name: str) -> None:
    plays = yaml.safe_load((ROOT / f"playbooks/{name}.yml").read_text())
    assert plays[-2].get("ansible.builtin.import_playbook") == "_common/require_no_failures.yml"


def test_failed_backup_host_stops_the_other_hosts(tmp_path: Path) -> None:
    def play(task: dict[str, object]) -> dict[str, object]:
        return {"hosts": "all", "gather_facts": False, "tasks": [task]}

    plays = [
        play({"ansible.builtin.fail": {}, "when": "'backup' in group_names"}),
        {"ansible.builtin.import_playbook": str(ROOT / "playbooks/_common/require_no_failures.yml")},
        play({"ansible.builtin.debug": {"msg": "recorded as complete"}}),
    ]
    (tmp_path / "play.json").write_text(json.dumps(plays))
    (tmp_path / "hosts.ini").write_text("[postgresql]\nnode1\nnode2\n[backup]\nbackup1\n")
    command = [Path(sys.executable).with_name("ansible-playbook"), "--inventory=hosts.ini", "play.json"]
    done = subprocess.run(command, cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert "unfinished because it failed on backup1" in done.stdout + done.stderr
    assert "recorded as complete" not in done.stdout


def test_validation_is_skipped_in_a_playbook_that_is_imported_under_a_false_condition(tmp_path: Path) -> None:
    """update.yml imports switchover.yml and reboot.yml in this way."""
    plays = [{"ansible.builtin.import_playbook": str(ROOT / "playbooks/_common/validate.yml"), "when": False}]
    (tmp_path / "play.json").write_text(json.dumps(plays))
    command = [Path(sys.executable).with_name("ansible-playbook"), "--inventory=node1,", tmp_path / "play.json"]
    done = subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
