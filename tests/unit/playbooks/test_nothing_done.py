# SPDX-License-Identifier: Apache-2.0
"""An operation that has done nothing of what it was called for says so, and fails."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from .play_files import PLAYBOOKS, ROOT


def run_failing_playbook(inventory: Path, playbook: Path) -> str:
    """Return the output of a playbook that must fail. Programs in the inventory's directory take precedence."""
    done = subprocess.run(
        [Path(sys.executable).parent / "ansible-playbook", "--inventory", inventory, playbook],
        env={
            **os.environ,
            "PATH": f"{inventory.parent}:{os.environ['PATH']}",
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
        },
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode != 0, done.stdout
    return " ".join(done.stdout.split())


def test_backup_without_a_destination_fails(tmp_path: Path) -> None:
    inventory = tmp_path / "hosts"
    inventory.write_text(
        "[postgresql]\nnode1 ansible_connection=local ansible_become=False cluster_address=192.0.2.1\n"
    )
    (tmp_path / ".secrets").mkdir()
    for name in re.findall(r"secret', '(\w+)'", (ROOT / "roles/cluster/defaults/main.yml").read_text()):
        (tmp_path / ".secrets" / name).write_text("x" * 32)
    output = run_failing_playbook(inventory, PLAYBOOKS / "backup.yml")
    assert "Nothing was backed up. You requested all backups. Configured backups: none." in output
