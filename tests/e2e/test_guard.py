# SPDX-License-Identifier: Apache-2.0
"""patroni-guard fails over within seconds if the primary hangs or its disk is full. Without the guard, the outage persists."""

from __future__ import annotations

import json
import time

import pytest
from support.faults import catalog, injectors
from support.faults.targets import FaultTargets, Machine, wait_until_clear
from support.faults.trials import FAST_FAILOVER_LIMIT
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.snapshots import POSTGRESQL
from support.workload import assert_unchanged

pytestmark = pytest.mark.snapshot(POSTGRESQL)
# The time that docs/guard.md allows for Patroni's failover and the balancers, after the guard has stopped the server.
FAILOVER_SECONDS = 8.0
MARGIN_SECONDS = 4.0
HANG_SECONDS = 40.0


def settings(machine: Machine) -> dict[str, float]:
    """Return the guard's settings."""
    return dict(json.loads(machine.shell("cat /etc/holdfast/patroni-guard.json")))


def downtime_limit(machine: Machine, failure: str) -> float:
    """Return the maximum failover time that docs/guard.md gives for a `server` or `disk` failure."""
    guard = settings(machine)
    probe = {"server": guard["timeout"], "disk": 0.0}[failure] + guard["interval"]
    stop = 0.0 if failure == "server" else guard["stop_timeout"]
    return guard["failures"] * probe + stop + FAILOVER_SECONDS + MARGIN_SECONDS


def guard_log(machine: Machine) -> str:
    """Return the guard's latest journal entries."""
    return machine.shell("journalctl --unit patroni-guard --since -3min --output cat --no-pager | tail -15")


def leader_if_any(lab: Lab) -> str:
    """Return the leader, or an empty string while there is none."""
    try:
        return lab.leader()
    except AssertionError:
        return ""


def test_hung_primary_fails_over_and_rejoins_as_a_replica(lab: Lab) -> None:
    targets = lab.fault_targets()
    old = targets.primary()
    limit = downtime_limit(old, "server")
    with Ledger.reconnecting(lab) as ledger:
        time.sleep(2)
        stopped = time.time()
        fault = injectors.signal_postmaster("STOP")(targets)
        wait_until_clear(fault.confirm, 5)
        downtime = ledger.wait_for_recovery(stopped, 90)
        print(f"postmaster of {old.name} stopped: {downtime:.1f} s of downtime, limit {limit:.0f} s\n{guard_log(old)}")
        assert downtime <= limit
        assert lab.leader() != old.name
        print(f"healthy {targets.await_health(120):.0f} s later")
    assert ledger.lost() == []

    def guard_keys() -> str:
        return targets.etcdctl(targets.primary(), "get --prefix --keys-only /service/lab/guard").strip()

    assert eventually(guard_keys, lambda keys: keys == "", 70) == ""
    assert_unchanged(lab)


@pytest.mark.parametrize("directory", [catalog.POSTGRESQL_WAL, "/var/lib/postgresql/*/*"], ids=["wal", "data"])
def test_primary_with_a_full_disk_fails_over_and_waits_for_free_space(lab: Lab, directory: str) -> None:
    targets = lab.fault_targets()
    old = targets.primary()
    limit = downtime_limit(old, "disk")
    with Ledger.reconnecting(lab) as ledger:
        fault = injectors.fill_disk("patroni", directory, "1g", lambda _targets: old)(targets)
        filled = time.time()
        wait_until_clear(fault.confirm, 5)
        leader = eventually(lambda: leader_if_any(lab), lambda name: name not in ("", old.name), 90)
        failover = time.time() - filled
        time.sleep(3)
        print(
            f"disk of {old.name} full: {leader} promoted after {failover:.1f} s, "
            f"{ledger.downtime(filled):.1f} s of downtime, limit {limit:.0f} s\n{guard_log(old)}"
        )
        assert leader != old.name
        assert failover <= limit
        assert ledger.downtime(filled) <= limit
        # Patroni stays stopped while the disk is full.
        time.sleep(settings(old)["rest"])
        assert old.try_shell("systemctl is-active patroni") != "active"
        fault.revert()
        print(f"healthy {targets.await_health(180):.0f} s after space was freed")
    assert ledger.lost() == []


def test_hung_primary_does_not_fail_over_without_the_guard(lab: Lab) -> None:
    targets = lab.fault_targets()
    for machine in targets.machines.values():
        machine.shell("systemctl stop patroni-guard")
    old = targets.primary()
    with Ledger.reconnecting(lab) as ledger:
        time.sleep(2)
        stopped = time.time()
        fault = injectors.signal_postmaster("STOP")(targets)
        try:
            time.sleep(HANG_SECONDS)
            assert ledger.downtime(stopped) > HANG_SECONDS - 3
            assert leader_if_any(lab) == old.name
        finally:
            # The ledger waits for its client, which may be blocked by the stopped server.
            fault.revert()
    targets.await_health(180)


def test_frozen_patroni_is_restarted_without_a_failover(lab: Lab) -> None:
    targets = lab.fault_targets()
    primary = targets.primary()
    postmaster = primary.read_postmaster_pid()
    with Ledger.reconnecting(lab) as ledger:
        stopped = time.time()
        fault = injectors.signal_service("patroni", FaultTargets.primary, "STOP")(targets)
        time.sleep(catalog.PAST_TTL)
        assert ledger.downtime(stopped) < FAST_FAILOVER_LIMIT
        fault.revert()
    assert ledger.lost() == []
    assert "restarting it" in guard_log(primary)
    assert (targets.primary(), primary.read_postmaster_pid()) == (primary, postmaster)


def test_frozen_patroni_fails_over_without_the_guard_and_loses_no_write(lab: Lab) -> None:
    targets = lab.fault_targets()
    primary = targets.primary()
    primary.shell("systemctl stop patroni-guard")
    with Ledger.reconnecting(lab) as ledger:
        fault = injectors.signal_service("patroni", FaultTargets.primary, "STOP")(targets)
        time.sleep(HANG_SECONDS)
        assert ledger.downtime(time.time() - 5) < 5
        fault.revert()
        targets.await_health(180)
    assert ledger.lost() == []
    assert targets.primary() != primary


def test_guard_keeps_the_primary_if_no_replica_can_be_promoted(lab: Lab) -> None:
    targets = lab.fault_targets()
    old = targets.primary()
    for machine in targets.others(old):
        machine.shell("systemctl stop patroni")
    fault = injectors.signal_postmaster("STOP")(targets)
    assert "not stepping down" in eventually(lambda: guard_log(old), lambda text: "not stepping down" in text)
    assert old.try_shell("systemctl is-active patroni") == "active"
    fault.revert()
    for machine in targets.others(old):
        machine.shell("systemctl start patroni")
    targets.await_health(180)
