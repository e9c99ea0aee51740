# SPDX-License-Identifier: Apache-2.0
"""Playbooks neither take over a repository that is in use nor accept a passphrase that cannot open it."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
from support import INVENTORIES, workload
from support.lab import Lab
from support.snapshots import create_hosts

WRONG = "does not open the backups"


@pytest.mark.nondestructive
def test_wrong_passphrase_is_noticed_and_never_deployed(lab: Lab, tmp_path: Path) -> None:
    repository = {"name": "main", "type": "host", "passphrase": "AnotherPassphraseOf32Characters0"}
    (tmp_path / "wrong.json").write_text(json.dumps({"all": {"vars": {"pgbackrest_repositories": [repository]}}}))
    wrong = lab.including(tmp_path / "wrong.json")
    assert WRONG in workload.read_findings(wrong, "backup_passphrase")["main"]
    workload.assert_rejected(wrong, WRONG, "site", "--check")
    workload.assert_rejected(wrong, WRONG, "site", "--tags=pgbackrest")
    workload.assert_rejected(wrong, WRONG, "rotate_certificates")
    workload.assert_check_passes(lab, "critical")


def test_recovery_starts_only_when_the_idle_original_is_gone(lab: Lab) -> None:
    rehearsal = Lab.load([INVENTORIES / "sites/rehearsal"])
    create_hosts(rehearsal)
    workload.assert_rejected(rehearsal, "backup1 belongs to a cluster of the same name", "disaster_recovery", "--check")
    # An object store has no such record of its cluster, so the heartbeats must suffice.
    lab.backup.check_output("rm /etc/holdfast/peers")
    running = f"its primary at {lab.addresses[lab.leader()]} is writing to repository 1. To rehearse"
    workload.assert_rejected(rehearsal, running, "disaster_recovery", "--check")
    workload.assert_rejected(rehearsal, running, "disaster_recovery", confirm_restore="lab")
    workload.assert_rejected(rehearsal, running, "site", confirm_new_cluster="lab")
    workload.assert_rejected(rehearsal, running, "destroy", confirm_destroy="lab", destroy_repositories=True)
    assert not rehearsal.hosts["node4"].file("/etc/holdfast").exists

    subprocess.run(["docker", "kill", *(f"{lab.name}-{host}" for host in lab.hosts)], check=True)
    assert "Found backup" in rehearsal.play("disaster_recovery", "--check").stdout
