# SPDX-License-Identifier: Apache-2.0
"""A standby cluster (west, on node2) replicates from a primary cluster (east, on node1), and the two exchange roles."""

from __future__ import annotations

import subprocess
import time

import pytest
from support import sites
from support.lab import Lab
from support.readiness import retry, wait_for_result
from support.snapshots import Snapshot, create_hosts, wait_until_booted

SLOT = sites.EAST.with_name("slot.yml")
LOGICAL_SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'"
IN_RECOVERY = "SELECT pg_is_in_recovery()"


def east() -> Lab:
    return Lab.load((sites.EAST, SLOT))


def west() -> Lab:
    return Lab.load((sites.WEST, SLOT))


def install_sites(lab: Lab) -> None:
    create_hosts(lab)
    east().play("site")
    lab.sql("CREATE TABLE markers (number int PRIMARY KEY)", host="node1")
    west().play("secrets", secrets_import=east().secrets / "secrets.vault")
    west().play("site")


def wait_for_sites(lab: Lab) -> None:
    wait_until_booted(lab)
    wait_for_result(lab, "node1", IN_RECOVERY, "f")
    wait_for_result(lab, "node2", "SELECT status FROM pg_stat_wal_receiver", "streaming")
    clusters = east(), west()

    def have_leaders() -> None:
        assert [member["Role"] for site in clusters for member in site.members()] == ["Leader", "Standby Leader"]

    retry(have_leaders)


# The lab fixture covers the hosts of both sites. Playbooks must run against east() or west().
TWO_SITES = Snapshot(
    "two-sites", prepare=install_sites, ready=wait_for_sites, inventories=(sites.EAST, sites.WEST, SLOT)
)
pytestmark = pytest.mark.snapshot(TWO_SITES)


def switch_to_west(lab: Lab) -> None:
    standby = west()
    assert [lab.sql(LOGICAL_SLOTS, host=host) for host in ("node1", "node2")] == ["feed", ""]
    east().play("demote_cluster", confirm_demote="east", patroni_standby_cluster={"host": lab.addresses["node2"]})
    standby.play("promote_cluster", confirm_promote="west")
    assert [lab.sql(LOGICAL_SLOTS, host=host) for host in ("node1", "node2")] == ["", "feed"]


def wait_for_marker(lab: Lab, host: str, number: int) -> None:
    wait_for_result(lab, host, f"SELECT count(*) FROM markers WHERE number = {number}", "1")


@pytest.mark.nondestructive
def test_standby_cluster_replicates_and_is_idempotent(lab: Lab) -> None:
    assert lab.sql(IN_RECOVERY, host="node2") == "t"
    lab.sql("INSERT INTO markers VALUES (1)", host="node1")
    wait_for_marker(lab, "node2", 1)
    assert west().play("site").changes == {}


@pytest.mark.nondestructive
@pytest.mark.usefixtures("lab")
def test_promotion_is_rejected_while_the_primary_cluster_accepts_writes() -> None:
    standby = west()
    assert "confirm_promote is ''" in sites.run_expecting_rejection(standby, "promote_cluster")
    assert "is a primary, so both sites would accept writes" in sites.run_expecting_rejection(
        standby, "promote_cluster", confirm_promote="west"
    )


def test_site_switchover_loses_no_write(lab: Lab) -> None:
    with sites.create_ledger(lab, "node1", "node2") as ledger:
        time.sleep(2)
        started = time.time()
        switch_to_west(lab)
        ended = time.time()
        time.sleep(3)
    print(f"switched sites in {ended - started:.0f} s; downtime {ledger.downtime():.1f} s")
    assert lab.sql(IN_RECOVERY, host="node2") == "f"
    assert lab.sql(IN_RECOVERY, host="node1") == "t"
    assert ledger.acknowledged[0].ended < started < ended < ledger.acknowledged[-1].ended
    assert sites.find_lost_writes(lab, ledger, "node2") == set()
    assert sites.find_lost_writes(lab, ledger, "node1") == set()
    assert west().play("promote_cluster", confirm_promote="west").changes == {}


def test_failed_site_is_replaced_and_rebuilt_as_a_standby(lab: Lab) -> None:
    switch_to_west(lab)
    lab.sql("INSERT INTO markers VALUES (2)", host="node2")
    wait_for_marker(lab, "node1", 2)
    subprocess.run(["docker", "kill", f"{lab.name}-node2"], check=True, capture_output=True)
    east().play("promote_cluster", confirm_promote="east")
    assert lab.sql(IN_RECOVERY, host="node1") == "f"
    assert lab.sql("SELECT count(*) FROM markers WHERE number = 2", host="node1") == "1"
    lab.sql("INSERT INTO markers VALUES (3)", host="node1")

    # The failed site restarts as a second primary, and its history has diverged.
    subprocess.run(["docker", "start", f"{lab.name}-node2"], check=True, capture_output=True)
    wait_for_result(lab, "node2", IN_RECOVERY, "f")
    failed = west()
    assert "so this site cannot become a standby" in sites.run_expecting_rejection(
        failed, "demote_cluster", confirm_demote="west"
    )
    failed.play("destroy", confirm_destroy="west")
    failed.play("site")
    wait_for_marker(lab, "node2", 3)
