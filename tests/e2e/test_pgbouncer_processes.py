# SPDX-License-Identifier: Apache-2.0
"""Several PgBouncer processes under systemd. tests/module/postgresql/test_pool_processes.py covers what needs no lab."""

from __future__ import annotations

import contextlib
import json
import time
from pathlib import Path

import pytest
from support import newer_packages, workload
from support.cancellation import count_canceled_queries
from support.faults import injectors
from support.faults.targets import FaultTargets
from support.faults.trials import FAILOVER_LIMIT
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.pgbench import Pgbench
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)
SWITCHOVERS = 20
TAKEOVER = "holdfast.persistence.pgbouncer : Reload or gracefully restart PgBouncer on one host at a time"
ROLE = ("site", "--tags", "pgbouncer")


def declare_processes(lab: Lab, directory: Path, count: int) -> Lab:
    """Return the lab with an inventory that asks for this many processes."""
    inventory = directory / f"processes-{count}.json"
    inventory.write_text(json.dumps({"balancer": {"vars": {"pgbouncer_processes": count}}}))
    return lab.including(inventory)


def list_processes(lab: Lab) -> list[set[str]]:
    """Return the PIDs of PgBouncer on each host, including the processes that are draining."""
    return [set(host.run("pgrep --exact pgbouncer").stdout.split()) for host in lab.hosts.values()]


def assert_process_count(lab: Lab, count: int) -> None:
    """Wait until old processes have exited, and assert that each host has this many."""
    expected = [count] * len(lab.hosts)
    assert eventually(lambda: [len(pids) for pids in list_processes(lab)], expected.__eq__, 20) == expected


def test_count_changes_without_client_errors(lab: Lab, tmp_path: Path) -> None:
    four = declare_processes(lab, tmp_path, 4)
    before = list_processes(lab)
    assert set(four.play(*ROLE, "--check").changes) == set(lab.hosts)
    assert list_processes(lab) == before
    with Ledger.pooled(lab, prepared=True, pause=0.1) as ledger:
        # The files have been written by then, and the new processes are starting on the first host.
        print(four.interrupt(1, *ROLE, after=TAKEOVER))
        four.play(*ROLE)
    assert (ledger.errors, ledger.lost()) == ([], [])
    assert_process_count(lab, 4)
    before = list_processes(lab)
    assert four.play("site").changes == {}
    assert list_processes(lab) == before
    workload.assert_check_passes(four)
    for count in (2, 1):
        with Ledger.pooled(lab, prepared=True, pause=0.1) as ledger:
            declare_processes(lab, tmp_path, count).play(*ROLE)
        assert (ledger.errors, ledger.lost()) == ([], [])
        assert_process_count(lab, count)
        assert count_canceled_queries(lab.connect, 20) == 20
    assert lab.play(*ROLE).changes == {}


def test_switchovers_with_four_processes(lab: Lab, tmp_path: Path) -> None:
    lab = declare_processes(lab, tmp_path, 4)
    lab.play(*ROLE)
    assert_process_count(lab, 4)
    Pgbench.initialize(lab)
    # With 24 clients, the chance that a process has none is 0.4%.
    with Pgbench(lab, "simple") as pgbench, Ledger.pooled(lab, prepared=True, clients=16, pause=0.2) as ledger:
        for _switchover in range(SWITCHOVERS):
            before = lab.leader()
            summary = lab.play("switchover").summary
            assert summary["leader"] == lab.leader() != before
            assert set(summary["resumed_by"].values()) == {"new primary"}
            assert ledger.errors == []
    print(f"{len(ledger.acknowledged)} + {pgbench.transactions} writes, longest wait {ledger.longest_wait():.1f} s")
    assert (ledger.errors, ledger.lost(), pgbench.failed, pgbench.errors) == ([], [], 0, [])


def test_cancel_requests_and_failover_with_four_processes(lab: Lab, tmp_path: Path) -> None:
    lab = declare_processes(lab, tmp_path, 4)
    lab.play(*ROLE)
    assert_process_count(lab, 4)
    assert count_canceled_queries(lab.connect, 100) == 100
    targets = lab.fault_targets()
    survivor = targets.replica().address
    with Ledger(lambda: lab.connect(survivor), clients=16, pause=0.2) as ledger:
        assert eventually(lambda: ledger.acknowledged, bool)
        failed_at = time.time()
        injectors.stop_host("kill", FaultTargets.primary)(targets)
        downtime = ledger.wait_for_recovery(failed_at, FAILOVER_LIMIT)
        recovered_at = time.time()
        writers = eventually(
            lambda: {write.client for write in ledger.acknowledged if write.started > recovered_at},
            lambda clients: len(clients) == 16,
        )
    print(f"failover: {downtime:.1f} s of downtime, {len(ledger.errors)} errors")
    assert (len(writers), ledger.lost()) == (16, [])


def test_rotations_update_and_stop_with_four_processes(lab: Lab, tmp_path: Path) -> None:
    lab = declare_processes(lab, tmp_path, 4)
    lab.play(*ROLE)
    assert_process_count(lab, 4)
    before = list_processes(lab)

    def list_served_certificates() -> set[str]:
        """40 connections miss one of the processes with a chance of 1 in 25,000."""
        script = (
            "for i in $(seq 40); do openssl s_client -starttls postgres -connect 127.0.0.1:6432 < /dev/null 2> /dev/null"
            " | sed -n '/BEGIN CERT/,/END CERT/p' | sha256sum; done"
        )
        return set(lab.hosts["node1"].check_output(script).splitlines())

    old_certificates = list_served_certificates()
    with Ledger.pooled(lab, prepared=True, clients=16, pause=0.2) as ledger:
        lab.play("rotate_certificates")
        assert not old_certificates & list_served_certificates()
        workload.rotate_passwords(lab)
        lab.play("reconnect_pools", reconnect_pools_database="orderdb")
        assert list_processes(lab) == before
        newer_packages.offer([host.backend.name for host in lab.hosts.values()], ["pgbouncer"], "+holdfast1")
        lab.play("update", "--tags", "balancer")
    assert (ledger.errors, ledger.lost()) == ([], [])
    assert_process_count(lab, 4)
    assert not any(old & new for old, new in zip(before, list_processes(lab), strict=True))

    host = lab.hosts["node1"]
    with contextlib.closing(lab.connect(lab.addresses["node1"])) as client:
        with client.transaction():
            host.check_output("systemctl stop --no-block pgbouncer")
            # The stop signal arrives during this query, and the transaction must still commit.
            client.execute("SELECT pg_sleep(2)")
        assert eventually(lambda: host.run("systemctl is-active pgbouncer").stdout, "inactive\n".__eq__) == "inactive\n"
    assert list_processes(lab)[0] == set()
