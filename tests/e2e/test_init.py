# SPDX-License-Identifier: Apache-2.0
"""The README's commands take a new user from bare hosts to a first query, over SSH with sudo."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from support import BIN, ROOT
from support.lab import Lab
from support.snapshots import BARE

SSH_PORT = 2222


@pytest.mark.snapshot(replace(BARE, name="bare-ssh", environment={"HOLDFAST_LAB_CONNECTION": "ssh"}))
def test_readme_leads_to_a_first_query(lab: Lab, tmp_path: Path) -> None:
    section = (ROOT / "README.md").read_text(encoding="utf-8").partition("## Installation")[2].partition("\n## ")[0]
    # tests/packaging/test_install.py runs the first block, which installs the collection.
    init, site, *first_query = "".join(re.findall(r"```console\n(.*?)```", section, re.DOTALL)[1:]).splitlines()
    hosts, login = ",".join(f"{address}:{SSH_PORT}" for address in lab.addresses.values()), lab.directory / "login"
    init = f"{init.partition('=')[0]}={hosts} --user Deploy.User --private-key {login}/key"
    environment = {
        **{name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "PG"))},
        "PATH": f"{BIN}:{os.environ['PATH']}",
        "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
        "ANSIBLE_BECOME_PASSWORD_FILE": str(login / "password"),
        "ANSIBLE_SSH_COMMON_ARGS": f"-F /dev/null -o UserKnownHostsFile={tmp_path}/hosts -o StrictHostKeyChecking=accept-new",
    }

    def run(command: str, status: int = 0) -> str:
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=tmp_path,
            env=environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"$ {command}", done.stdout, done.stderr, sep="\n")
        assert done.returncode == status
        return done.stdout

    run(init)
    written = (tmp_path / "inventory.yml").read_bytes()
    assert "already contains inventory.yml" in run(f"{init} -e init_cluster_name=other", status=2)
    assert (tmp_path / "inventory.yml").read_bytes() == written
    assert "create database app" in run(site)
    assert "PostgreSQL" in run(" && ".join(first_query))
    # The last host is also the backup host, and must work as a replica.
    for playbook in (
        "switchover -e switchover_candidate=node1",
        "backup",
        "restore_drill",
        "check -e check_fail_on=warning",
    ):
        run(f"ansible-playbook holdfast.persistence.{playbook}")
    assert "changed=0" in run(site)
    # This ends with a full backup.
    assert "Take a full backup" in run(
        "ansible-playbook holdfast.persistence.restore_postgresql -e confirm_restore=main"
    )
