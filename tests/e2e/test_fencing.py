# SPDX-License-Identifier: Apache-2.0
"""Fencing shortens a failover to seconds. If the fencing command fails or is wrong, failover waits for the leader lock."""

from __future__ import annotations

import os
import statistics
import time

import pytest
from support.faults import injectors
from support.faults.injectors import InjectedFault
from support.faults.targets import FaultTargets, Machine, wait_until_clear
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.power_switch import CALLER, PowerSwitch
from support.snapshots import POSTGRESQL
from support.workload import assert_rejected

pytestmark = pytest.mark.snapshot(POSTGRESQL)
RUNS = int(os.environ.get("HOLDFAST_FENCINGS", "3"))
TTL_SECONDS = 20.0
MARGIN_SECONDS = 8.0
PLAYBOOK = "_site/patroni"
COMMAND = [CALLER, "{host}"]


@pytest.fixture
def targets(lab: Lab) -> FaultTargets:
    """The lab's hosts, with the fencing command and without the primary lease. Each test starts its own power switch."""
    targets = lab.fault_targets()
    if not targets.primary().try_shell(f"grep {CALLER} /etc/holdfast/patroni-fencing.json"):
        with PowerSwitch(targets):
            lab.play(PLAYBOOK, patroni_fencing_command=COMMAND, patroni_primary_lease=0)
    targets.await_health(180, spread=False)
    return targets


def fencing_log(machines: list[Machine], since: float) -> str:
    """Return the journal of the fencing service on these hosts since a Unix time."""
    age = int(time.time() - since) + 1
    command = f"journalctl --unit patroni-fencing --since -{age}s --output short-precise --no-pager"
    return "\n".join(machine.try_shell(command) for machine in machines)


def kill_primary(lab: Lab, targets: FaultTargets) -> tuple[float, str]:
    """Kill the primary's host under load and start it again. Returns the downtime and the other hosts' fencing log."""
    old = targets.primary()
    etcd_leader = targets.etcd_leader() == old
    with Ledger.reconnecting(lab) as ledger:
        time.sleep(3)
        killed = time.time()
        fault = injectors.stop_host("kill", lambda _targets: old)(targets)
        wait_until_clear(fault.confirm, 5)
        downtime = ledger.wait_for_recovery(killed, 90)
        log = fencing_log(targets.others(old), killed)
        fault.revert()
        # No client uses Valkey here, so its primaries need not be rebalanced.
        targets.await_health(240, spread=False)
    print(f"{old.name}{', also the etcd leader' if etcd_leader else ''}: {downtime:.1f} s of downtime\n{log}")
    assert ledger.lost() == []
    assert lab.leader() != old.name
    return downtime, log


@pytest.mark.shared
def test_fenced_primary_is_replaced_before_the_leader_lock_expires(lab: Lab, targets: FaultTargets) -> None:
    downtimes = []
    with PowerSwitch(targets) as switch:
        for run in range(RUNS):
            downtime, log = kill_primary(lab, targets)
            downtimes.append(downtime)
            assert "released its leader lock" in log
            assert len(switch.requests) == run + 1, "expected one request per failure"
    print(f"fenced: median {statistics.median(downtimes):.1f} s, worst {max(downtimes):.1f} s of {RUNS}")
    assert statistics.median(downtimes) < TTL_SECONDS / 2


@pytest.mark.shared
def test_partitioned_primary_is_powered_off_and_replaced(lab: Lab, targets: FaultTargets) -> None:
    old = targets.primary()
    with PowerSwitch(targets) as switch, Ledger.reconnecting(lab) as ledger:
        time.sleep(2)
        partitioned = time.time()
        injectors.isolate_host(FaultTargets.primary)(targets)
        print(f"partitioned and powered off: {ledger.wait_for_recovery(partitioned, 90):.1f} s of downtime")
        assert switch.requests == [old.name]
        assert old.state == "exited"
        injectors.run("docker", "start", old.container)
        targets.await_health(240, spread=False)
    assert ledger.lost() == []


# Not shared: after this attempt, no member fences the same leader for 90 s.
def test_false_confirmation_does_not_release_the_leader_lock(lab: Lab, targets: FaultTargets) -> None:
    old = targets.primary()
    others = targets.others(old)
    faults: list[InjectedFault] = []

    def confirm_but_reconnect(_machine: Machine) -> str:
        faults[0].revert()
        return ""

    query = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"
    timeline = lab.sql(query, host=old.name)
    with PowerSwitch(targets, confirm_but_reconnect) as switch:
        partitioned = time.time()
        faults.append(injectors.isolate_host(FaultTargets.primary)(targets))
        log = eventually(
            lambda: fencing_log(others, partitioned), lambda text: "not releasing the leader lock" in text, 30
        )
        assert f"the fencing command succeeded, but {old.name} is still responding" in log
        assert switch.requests == [old.name]
    time.sleep(TTL_SECONDS + MARGIN_SECONDS)
    assert lab.leader() == old.name
    assert lab.sql(query, host=old.name) == timeline


@pytest.mark.shared
def test_failover_waits_for_the_leader_lock_if_the_command_fails(lab: Lab, targets: FaultTargets) -> None:
    with PowerSwitch(targets, lambda _machine: "the BMC is unreachable"):
        downtime, log = kill_primary(lab, targets)
    assert "the fencing command failed" in log
    assert downtime > TTL_SECONDS / 2


@pytest.mark.shared
def test_fencing_is_idempotent_and_can_be_disabled(lab: Lab, targets: FaultTargets) -> None:
    assert lab.play(PLAYBOOK, patroni_fencing_command=COMMAND, patroni_primary_lease=0).changes == {}
    lab.play(PLAYBOOK, patroni_fencing_command=[], patroni_primary_lease=0)
    for machine in targets.machines.values():
        assert machine.try_shell("systemctl is-active patroni-fencing") != "active"


@pytest.mark.nondestructive
def test_missing_command_is_rejected_before_any_change(lab: Lab) -> None:
    message = "patroni_fencing_command starts with '/nowhere/power-off'"
    assert_rejected(lab, message, PLAYBOOK, patroni_fencing_command=["/nowhere/power-off"])
