# SPDX-License-Identifier: Apache-2.0
"""Debian 13 runs PostgreSQL 15 from a signed repository, and upgrades it to 17."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from harness import ROOT, backups, repository, workload
from harness.lab import Lab
from harness.ledger import Ledger
from harness.snapshots import BARE, wait_until_healthy
from harness.upgrades import server_version


def assert_bad_input_is_rejected(lab: Lab, wrong_source: dict[str, str]) -> None:
    done = lab.play(
        "site",
        expect="failure",
        cluster_postgresql_version="19",
        patroni_databases=[{"name": "orderdb", "extensions": ["vectr"]}],
        patroni_logical_slots=[{"name": "orders", "database": "other"}],
    )
    assert done.changes == {}
    for text in (
        "PostgreSQL versions: 15, 17",
        "2.59 or later",
        "Change the name to vector",
        "undeclared database other",
    ):
        assert text in done.failures, done.failures
    workload.refused(lab, "signed with the configured key", "site", host_package_source=wrong_source)


@pytest.mark.snapshot(BARE)
def test_another_major_version_is_installed_restored_and_upgraded(lab: Lab, tmp_path: Path) -> None:
    with repository.serve(tmp_path, f"{lab.vip.rpartition('.')[0]}.1") as source:
        inventory, wrong_source = tmp_path / "source.json", {**source, "key": (tmp_path / "other.asc").read_text()}

        def declare(version: int) -> None:
            variables = {"host_package_source": source, "cluster_postgresql_version": version}
            inventory.write_text(json.dumps({"all": {"vars": variables}}))

        declare(15)
        lab = lab.including(inventory)
        assert_bad_input_is_rejected(lab, wrong_source)
        lab.play("molecule/default/converge.yml")
        workload.unchanged(lab)
        subprocess.run([sys.executable, "-m", "pytest", "--quiet", "molecule/default/tests"], cwd=ROOT, check=True)
        # The hosts now have package lists that the correct key has verified.
        workload.refused(lab, "signed with the configured key", "site", host_package_source=wrong_source)
        lab.play("update", "--tags=patroni")
        assert server_version(lab) == 15
        assert lab.hosts["node1"].check_output("ls /usr/lib/postgresql") == "15"

        former = lab.leader()
        with Ledger.pooled(lab, clients=1, pause=0.2) as ledger:
            lab.play("switchover")
        assert (lab.leader() != former, ledger.errors) == (True, [])

        backups.run(lab, "now", "--engines", "postgresql")
        # A time target must be in a later second than the end of the backup.
        target = lab.sql("CREATE TABLE marks AS SELECT 1; SELECT clock_timestamp() FROM pg_sleep(1)", "orderdb")
        lab.sql("INSERT INTO marks VALUES (2); SELECT pg_switch_wal()", "orderdb")
        lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_type="time", restore_target=target)
        wait_until_healthy(lab)
        assert lab.sql("TABLE marks", "orderdb") == "1"

        declare(19)
        workload.refused(lab, "postgresql-19, pgbackrest 2.59 or later", "upgrade_postgresql", "--check")
        declare(17)
        workload.refused(lab, "or run upgrade_postgresql.yml", "site")
        lab.play("upgrade_postgresql", upgrade_action="rehearse")
        lab.play("upgrade_postgresql", confirm_upgrade=lab.cluster)
        assert (server_version(lab), lab.sql("TABLE marks", "orderdb"), ledger.lost()) == (17, "1", [])
        workload.unchanged(lab)
