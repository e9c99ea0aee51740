# SPDX-License-Identifier: Apache-2.0
"""The primary lease on real hosts: when it causes a failover, and when it must not (docs/fast_failover.md)."""

from __future__ import annotations

import os
import re
import time
from typing import Any

import pytest
from support.faults import campaign, injectors, noise
from support.faults.schedule import Step
from support.faults.targets import FaultTargets, Machine, wait_until_clear
from support.faults.trials import FAST_FAILOVER_LIMIT, ROUTES
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.playbook import create_seeded_random

AGENT = "patroni-fencing"
PATRONICTL = "patronictl -c /etc/patroni/config.yml"
LEASE_SECONDS = 3
NOISE_MINUTES = float(os.environ.get("HOLDFAST_NOISE_MINUTES", "3"))
START_TIME = "SELECT pg_postmaster_start_time(), pg_is_in_recovery()"


@pytest.fixture
def targets(lab: Lab) -> FaultTargets:
    """The lab's hosts, once the primary holds its lease."""
    targets = lab.fault_targets()
    targets.await_health(180, spread=False)
    return targets


def read_status_line(lab: Lab, **variables: Any) -> str:
    """Return what status.yml says about fast failover."""
    return re.findall(r"fast failover: ([^\"\\\n]+)", lab.play("status", **variables).stdout)[0]


def is_blocking(machine: Machine) -> bool:
    return "unreachable" in machine.shell("ip rule")


@pytest.mark.e2e(seconds=45)
@pytest.mark.shared
def test_lost_agent_causes_no_failover(lab: Lab, targets: FaultTargets) -> None:
    primary = targets.primary()
    before = lab.sql(START_TIME, host=primary.name)
    assert read_status_line(lab) == "on, lease 3 s"
    with Ledger.pooled(lab) as ledger:
        for machines in ([primary], targets.others(primary)):
            for machine in machines:
                machine.shell(f"systemctl kill --signal STOP {AGENT}")
            time.sleep(2 * LEASE_SECONDS)
            for machine in machines:
                machine.shell(f"systemctl kill --signal CONT {AGENT}")
            targets.await_health(60, spread=False)
        primary.shell(f"systemctl kill --signal KILL {AGENT}; systemctl stop {AGENT}")
        time.sleep(2 * LEASE_SECONDS)
        assert read_status_line(lab) == f"OFF ({AGENT} is not running on {primary.name})"
        primary.shell(f"systemctl start {AGENT}")
    assert ledger.errors == []
    assert lab.sql(START_TIME, host=primary.name) == before


@pytest.mark.shared
def test_paused_cluster_keeps_an_isolated_primary(lab: Lab, targets: FaultTargets) -> None:
    primary = targets.primary()
    before = lab.sql(START_TIME, host=primary.name)
    primary.shell(f"{PATRONICTL} pause --wait")
    assert read_status_line(lab) == "OFF (Patroni is paused)"
    fault = injectors.partition_from_peers(targets)
    time.sleep(2 * LEASE_SECONDS)
    fault.revert()
    eventually(lambda: primary.try_shell(f"{PATRONICTL} resume --wait", 30), bool)
    assert lab.sql(START_TIME, host=primary.name) == before


@pytest.mark.parametrize(
    "name",
    [
        "primary partitioned from peers",
        "primary inbound traffic dropped",
        "primary outbound traffic dropped",
        "primary isolated",
    ],
)
def test_partitioned_primary_is_replaced_before_its_lock_expires(targets: FaultTargets, name: str) -> None:
    outcome = campaign.run_seed(targets, [Step(name, 0, FAST_FAILOVER_LIMIT + 3)])
    assert (outcome.violations, outcome.failures) == ([], [])
    gaps = outcome.trials[0].gaps
    # A client of the isolated host's own HAProxy needs 15 s of its own timeouts to move to another load balancer.
    routes = ["pool"] if name == "primary isolated" else ROUTES
    assert max(gaps[route] for route in routes) < FAST_FAILOVER_LIMIT


@pytest.mark.e2e(seconds=35)
@pytest.mark.shared
def test_pool_clients_wait_while_the_primary_shuts_down(lab: Lab, targets: FaultTargets) -> None:
    primary = targets.primary()
    with Ledger.pooled(lab) as ledger:
        assert eventually(lambda: ledger.acknowledged, bool)
        primary.shell("systemctl stop patroni")
        before = len(ledger.acknowledged)
        assert eventually(lambda: len(ledger.acknowledged) > before, bool, 60)
    primary.shell("systemctl start patroni")
    targets.await_health(120, spread=False)
    assert [error for error in ledger.errors if "shutting down" in error] == []
    assert ledger.lost() == []


# Before the primary tries to cancel, before and after its lease expires, during the vote, and during the election and the promotion.
@pytest.mark.parametrize("seconds", [0.8, 2.5, 3.2, 3.6, 4.0, 4.4, 5.0])
@pytest.mark.shared
def test_partition_that_ends_at_any_step_loses_no_write(targets: FaultTargets, seconds: float) -> None:
    outcome = campaign.run_seed(targets, [Step("primary partitioned from peers", 0, seconds)])
    assert (outcome.violations, outcome.failures) == ([], [])
    assert not any(map(is_blocking, targets.machines.values()))


@pytest.mark.shared
def test_single_vote_is_withdrawn_even_if_its_agent_is_killed(lab: Lab, targets: FaultTargets) -> None:
    primary = targets.primary()
    voter, silent = targets.others(primary)
    with Ledger.reconnecting(lab) as ledger:
        fault = injectors.stop_host("pause", FaultTargets.primary)(targets)
        silent.shell(f"systemctl kill --signal STOP {AGENT}")
        assert eventually(lambda: is_blocking(voter), bool, 10)
        voter.shell(f"systemctl kill --signal KILL {AGENT}")
        assert not eventually(lambda: is_blocking(voter), lambda is_blocked: not is_blocked, 10)
        silent.shell(f"systemctl kill --signal CONT {AGENT}")
        fault.revert()
        targets.await_health(120, spread=False)
    assert ledger.lost() == []
    assert targets.primary() == primary


@pytest.mark.shared
def test_partitioned_balancer_gives_up_the_virtual_ip(targets: FaultTargets) -> None:
    holder, primary = injectors.find_vip_holder(targets), targets.primary()
    bystander = next(machine for machine in targets.machines.values() if machine not in (holder, primary))

    def has_address() -> bool:
        return f" {targets.environment['PGHOST']}/" in bystander.shell("ip -oneline address show")

    fault = injectors.partition_from_peers(targets, lambda _targets: bystander)
    assert eventually(has_address, bool, 10)
    wait_until_clear(lambda: "it still has the virtual IP" if has_address() else "", FAST_FAILOVER_LIMIT)
    fault.revert()


@pytest.mark.shared
def test_balancer_that_cannot_hear_its_peers_gives_up_the_virtual_ip(lab: Lab, targets: FaultTargets) -> None:
    holder = injectors.find_vip_holder(targets)
    with Ledger.reconnecting(lab, 6432) as ledger:
        started = time.time()
        fault = injectors.drop_one_direction("INPUT", lambda _targets: holder)(targets)
        time.sleep(FAST_FAILOVER_LIMIT + 5)
        downtime = ledger.downtime(started)
        fault.revert()
        targets.await_health(180, spread=False)
    print(f"{downtime:.1f} s of downtime")
    assert downtime < FAST_FAILOVER_LIMIT
    assert ledger.lost() == []


def test_last_balancer_keeps_the_virtual_ip(targets: FaultTargets) -> None:
    holder = injectors.find_vip_holder(targets)
    for machine in targets.others(holder):
        injectors.run("docker", "kill", machine.container)
    time.sleep(FAST_FAILOVER_LIMIT)  # A partitioned balancer would have given it up by now.
    assert targets.balancer() == holder


def test_noise_causes_no_failover(lab: Lab, targets: FaultTargets) -> None:
    primary = targets.primary()
    before = lab.sql(START_TIME, host=primary.name)
    with Ledger.pooled(lab, clients=1, pause=0.1) as ledger:
        print(dict(noise.disturb(targets, NOISE_MINUTES * 60, create_seeded_random())))
    assert lab.sql(START_TIME, host=primary.name) == before
    assert ledger.lost() == []


def test_lease_can_be_disabled(lab: Lab, targets: FaultTargets) -> None:
    lab.play("_site/patroni", patroni_primary_lease=0)
    for machine in targets.machines.values():
        assert machine.try_shell(f"systemctl is-active {AGENT}") != "active"
    assert read_status_line(lab, patroni_primary_lease=0) == "OFF (patroni_primary_lease is 0)"
