# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL 19 from Debian's experimental suite on Debian 14: a new cluster, and both upgrade methods from 18."""

from __future__ import annotations

import subprocess
import sys
from typing import Any

import pytest
from support import ROOT, backups, upgrades, workload
from support.disks import power_off, power_on
from support.lab import Lab
from support.ledger import Ledger
from support.snapshots import INVENTORIES, Snapshot, wait_until_healthy

EXPERIMENTAL = {"HOLDFAST_SUITE": "forky", "HOLDFAST_PACKAGE_SOURCE": "experimental"}
NEW = Snapshot("postgresql-19", environment={**EXPERIMENTAL, "HOLDFAST_POSTGRESQL": "19"})
OLD = Snapshot("postgresql-18", environment=EXPERIMENTAL, inventories=(INVENTORIES / "postgresql",))


@pytest.mark.snapshot(NEW)
def test_host_tests_failover_search_and_restore(lab: Lab) -> None:
    assert upgrades.read_server_version(lab) == 19
    assert lab.sql("SHOW max_locks_per_transaction") == "128"
    workload.assert_unchanged(lab)
    subprocess.run([sys.executable, "-m", "pytest", "--quiet", "molecule/default/tests"], cwd=ROOT, check=True)

    former = lab.leader()
    with Ledger.reconnecting(lab) as ledger:
        power_off(lab.name, [former])
        power_on(lab.name, [former])
        wait_until_healthy(lab)
    assert (lab.leader() != former, ledger.lost()) == (True, [])

    lab.sql("CREATE TABLE marks AS SELECT generate_series(1, 500)", "orderdb")
    lab.wait_for_replicas()
    backups.run(lab, *backups.build_job_arguments("names"))
    target = lab.sql("SELECT clock_timestamp() FROM pg_sleep(1)")
    lab.sql("VACUUM FULL marks;\nDELETE FROM marks;\nTRUNCATE marks", "orderdb")
    found = lab.play("find_changes", find_changes_table="public.marks").stdout
    assert "DELETE  orderdb  public.marks  500 rows" in found and "Found 2 transactions" in found
    lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_type="time", restore_target=target)
    wait_until_healthy(lab)
    assert lab.sql("SELECT count(*) FROM marks", "orderdb") == "500"


@pytest.mark.snapshot(OLD)
@pytest.mark.parametrize("method", ["in_place", "logical"])
def test_upgrade_from_18(lab: Lab, method: str) -> None:
    upgrades.fill(lab)
    rows = upgrades.compute_digest(lab)
    options: dict[str, Any] = {
        "cluster_postgresql_version": 19,
        "confirm_upgrade": lab.cluster,
        "upgrade_accept": "rehearsal",
    }
    # pg_upgrade --check accepts both settings, and pg_upgrade then fails.
    lab.sql(
        "ALTER DATABASE orderdb SET standard_conforming_strings = off; ALTER ROLE orderuser SET escape_string_warning = off"
    )
    failures = lab.play("upgrade_postgresql", expect="failure", **options).failures
    assert "escape_string_warning" in failures and "string literals" in failures, failures
    lab.sql(
        "ALTER DATABASE orderdb RESET standard_conforming_strings; ALTER ROLE orderuser RESET escape_string_warning"
    )

    with Ledger.pooled(lab, clients=1, pause=0.2) as ledger:
        lab.play("upgrade_postgresql", upgrade_method=method, **options)
    assert (upgrades.read_server_version(lab), upgrades.compute_digest(lab), ledger.lost()) == (19, rows, [])
    assert [lab.sql("SHOW max_locks_per_transaction", host=name) for name in lab.hosts] == ["128"] * len(lab.hosts)
    workload.assert_healthy(lab)
    assert lab.play("site", cluster_postgresql_version=19).changes == {}
