# SPDX-License-Identifier: Apache-2.0
"""failover_drill.yml measures real faults, and leaves nothing behind even if its controller is lost."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from support import workload
from support.disks import power_off, power_on
from support.lab import Lab, eventually
from support.ledger import Ledger

NAME = "holdfast_failover_drill"
# The timer undoes a fault 30 seconds after this limit.
SHORT_LIMIT = 10
LEFTOVERS = (
    "ls /run/holdfast | grep drill; nft list tables | grep holdfast_drill;"
    " systemctl list-units --plain --no-legend 'holdfast-drill-*'"
)


def is_isolated(lab: Lab, host: str) -> bool:
    return "holdfast_drill" in lab.hosts[host].check_output("nft list tables")


def assert_no_leftovers(lab: Lab) -> None:
    assert {name: host.check_output(LEFTOVERS) for name, host in lab.hosts.items()} == dict.fromkeys(lab.hosts, "")
    assert lab.sql(f"SELECT to_regrole('{NAME}') IS NULL AND to_regnamespace('{NAME}') IS NULL") == "t"
    for host in lab.hosts:
        for port in (7001, 7002):
            assert lab.valkey_admin(host, port).keys(f"{NAME}*") == []


@pytest.mark.e2e("failover_drill", seconds=70)
def test_drill_measures_a_failover_and_cleans_up(lab: Lab) -> None:
    primary, faults = lab.leader(), ["killed_postgresql", "lost_load_balancer", "killed_valkey_primary"]
    done = lab.play(
        "failover_drill", confirm_drill=lab.cluster, failover_drill_faults=faults, failover_drill_max_downtime=15
    )
    postgresql, balancer, valkey = (done.summary[name] for name in faults)
    assert postgresql["host"] == primary != lab.leader()
    assert postgresql["downtime_seconds"]["pool"] > 0.5
    assert balancer["downtime_seconds"]["read_write"] > 0.5
    assert valkey["downtime_seconds"]["valkey"] > 0.5
    assert postgresql["lost_writes"] == {"pool": 0, "read_write": 0, "valkey": 0}
    assert_no_leftovers(lab)


def test_default_drill_agrees_with_an_outside_client(lab: Lab) -> None:
    workload.assert_rejected(lab, f"add -e confirm_drill={lab.cluster}", "failover_drill")
    assert lab.play("failover_drill", "--check").summary["isolated_primary"].endswith(lab.leader())
    with Ledger.reconnecting(lab, 6432) as ledger:
        report = lab.play("failover_drill", confirm_drill=lab.cluster).summary
    print(report, f"outside client: {ledger.downtime():.1f} s")
    assert len(report) == 4
    # The clients have different timeouts.
    assert max(one["downtime_seconds"]["pool"] for one in report.values()) == pytest.approx(ledger.downtime(), abs=6)
    assert ledger.lost() == []
    assert_no_leftovers(lab)
    workload.assert_healthy(lab)


def test_isolation_is_undone_without_the_controller(lab: Lab) -> None:
    primary = lab.leader()
    variables: dict[str, Any] = {"confirm_drill": lab.cluster, "failover_drill_max_downtime": SHORT_LIMIT}
    run = lab.interrupt(
        0, "failover_drill", after="Wait until writes resume", failover_drill_faults=["isolated_primary"], **variables
    )
    assert not run.finished
    assert is_isolated(lab, primary)
    assert not eventually(lambda: is_isolated(lab, primary), lambda found: not found, SHORT_LIMIT + 35)
    lab.wait_for_replicas()
    assert lab.hosts[primary].service("keepalived").is_running
    assert lab.sql(f"SELECT to_regrole('{NAME}')") == NAME

    # A rerun cleans up, even if it fails.
    variables["failover_drill_max_downtime"] = 0
    done = lab.play("failover_drill", failover_drill_faults=["killed_valkey_primary"], expect="failure", **variables)
    assert "but failover_drill_max_downtime is 0" in done.failures
    assert_no_leftovers(lab)
    workload.assert_healthy(lab)


def test_hard_reset(lab: Lab) -> None:
    """A container may not call reboot(2), so the test replaces the command and kills the container instead."""
    primary = lab.leader()
    host = lab.hosts[primary]
    host.check_output("echo %s | install /dev/stdin /usr/local/sbin/reboot", '#!/bin/sh\nrm "$0"; touch /run/reset')
    with ThreadPoolExecutor() as pool:
        run = pool.submit(lab.play, "failover_drill", confirm_drill=lab.cluster, failover_drill_faults=["hard_reset"])
        assert eventually(lambda: host.file("/run/reset").exists or run.done(), bool, 300)
        power_off(lab.name, [primary])
        power_on(lab.name, [primary])
        result = run.result().summary["hard_reset"]
    assert result["host"] == primary
    assert result["downtime_seconds"]["pool"] > 0.5
    assert_no_leftovers(lab)
    workload.assert_healthy(lab)
