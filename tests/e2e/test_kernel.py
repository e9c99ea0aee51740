# SPDX-License-Identifier: Apache-2.0
"""What containers cannot show: the OOM killer, the watchdog, and the boot of a real kernel."""

from __future__ import annotations

import functools
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.virtual_machine import DATA, VirtualMachine, boot_with_own_kernel
from support.workload import assert_rejected

GREEDY = "SET work_mem = '100GB'; SELECT count(*) FROM (SELECT repeat('x', 1000000) || g FROM generate_series(1, 8000) g ORDER BY 1) s"
HOLD_400_MB = "SET work_mem = '1GB'; DECLARE c CURSOR WITH HOLD FOR SELECT repeat('x', 1000000) || g FROM generate_series(1, 400) g"
SERVICES = "systemctl show --property=InvocationID patroni etcd pgbouncer valkey-server@7001 valkey-server@7002"
# One test injects both, because building the machine takes longer than either fault.
DISK_FAULTS = {"hang": "suspend --nolockfs --noflush", "EIO": "wipe_table --force --nolockfs"}


@pytest.fixture
def machine(lab: Lab) -> Iterator[VirtualMachine]:
    with boot_with_own_kernel(lab) as running:
        # The health checks of three balancers saturate this kernel's single processor during a promotion.
        for name in ("node2", "node3"):
            running.lab.hosts[name].check_output("systemctl stop keepalived haproxy pgbouncer-renew")
        running.lab.wait_for_replicas(240)
        yield running


def promote(machine: VirtualMachine) -> int:
    """Switch over to the machine, and return the new timeline."""
    lab = machine.lab

    def switch() -> str:
        # Patroni rejects a candidate that is not yet in the quorum, or that answers too slowly.
        lab.hosts["node1"].run(f"patronictl -c /etc/patroni/config.yml switchover --force --candidate {machine.name}")
        lab.wait_for_replicas(240)
        return lab.leader()

    assert eventually(switch, machine.name.__eq__, 180) == machine.name
    return lab.wait_for_replicas()


def connect_to_replica(machine: VirtualMachine) -> psycopg.Connection[Any]:
    """Connect to the read-only port until the balancer chooses the machine."""
    for _attempt in range(100):
        connection = machine.lab.connect(port=5001)
        if connection.execute("SELECT host(inet_server_addr())").fetchone() == (machine.lab.addresses[machine.name],):
            return connection
        connection.close()
        time.sleep(0.2)  # The machine may not have passed its health check yet.
    raise AssertionError(f"no connection reached {machine.name}")


def test_query_that_exhausts_memory_causes_no_failover(machine: VirtualMachine) -> None:
    lab, shell = machine.lab, machine.shell
    services = shell.check_output(SERVICES)
    # Lowering a cgroup's limit invokes the OOM killer at once, before the guard can act.
    with connect_to_replica(machine) as connection:
        connection.execute(HOLD_400_MB)
        for limit in ("350M", "infinity"):
            shell.check_output(f"systemctl set-property --runtime patroni MemoryMax={limit}")
    assert "(postgres)" in shell.check_output("dmesg | grep 'Killed process'")
    assert eventually(lambda: shell.run("pg_isready").succeeded, bool, 120)
    lab.wait_for_replicas()
    assert shell.check_output(SERVICES) == services

    def exhaust_memory(_client: int) -> None:
        with lab.connect(port=5000) as connection, pytest.raises(psycopg.errors.AdminShutdown):
            connection.execute(GREEDY)

    timeline = promote(machine)
    with lab.connect(port=5000) as bystander, ThreadPoolExecutor() as pool:
        for clients in (1, 3):
            list(pool.map(exhaust_memory, range(clients)))
        bystander.execute("SELECT 1")
    assert (lab.wait_for_replicas(), lab.leader(), shell.check_output(SERVICES)) == (timeline, machine.name, services)


def test_watchdog_resets_a_frozen_primary_but_not_one_that_steps_down(machine: VirtualMachine) -> None:
    lab, shell = machine.lab, machine.shell
    timeline, boot = promote(machine), machine.boot_id()
    assert not shell.file("/dev/watchdog").exists
    inventory = lab.directory / "watchdog.yml"
    inventory.write_text(f"all: {{hosts: {{{machine.name}: {{patroni_watchdog: required}}}}}}")
    lab.play("site", f"--inventory={inventory}", "--tags", "patroni")
    assert f"{machine.name} armed" in lab.play("status").stdout
    assert lab.wait_for_replicas() == timeline

    # The guard steps down, and starts Patroni again after longer than the watchdog's timeout.
    shell.check_output(f"kill -STOP $(head -1 {DATA}/*/*/postmaster.pid)")
    assert eventually(lambda: not shell.service("patroni").is_running, bool)
    assert lab.wait_for_replicas(240) > timeline
    assert machine.boot_id() == boot

    promote(machine)
    with Ledger(functools.partial(lab.connect, lab.addresses["node1"])) as ledger:
        assert eventually(lambda: ledger.acknowledged, bool)
        # The guard would restart Patroni before the watchdog's timeout.
        shell.check_output("systemctl stop patroni-guard && systemctl kill --kill-whom=main --signal=STOP patroni")
        assert eventually(machine.boot_id, boot.__ne__) != boot
        machine.power_off()
        machine.power_on()
        lab.wait_for_replicas(240)
    assert ledger.lost() == []
    assert shell.file("/dev/watchdog").user == "postgres"


def test_failing_data_disk_causes_a_failover(machine: VirtualMachine) -> None:
    lab, shell = machine.lab, machine.shell
    for name, fault in DISK_FAULTS.items():
        timeline = promote(machine)
        with Ledger(functools.partial(lab.connect, lab.addresses["node1"])) as ledger:
            assert eventually(lambda: ledger.acknowledged, bool)
            shell.check_output(f"dmsetup --noudevsync {fault} data")
            print(f"{name}: writes resumed after {ledger.wait_for_recovery(time.time(), 120):.0f} s")
            machine.power_off()
            machine.power_on()
            assert lab.wait_for_replicas(240) > timeline, name
        assert ledger.lost() == [], name


def test_boot_without_the_data_disk(machine: VirtualMachine) -> None:
    lab, shell = machine.lab, machine.shell
    assert shell.sysctl("vm.swappiness") == 10
    lab.play("site", "--tags", "host")
    machine.power_off()
    machine.power_on(data_disk=False)
    journal = "journalctl --boot --unit=patroni"
    assert "Dependency failed" in eventually(lambda: shell.check_output(journal), lambda text: "failed" in text, 120)
    assert_rejected(lab, f"{DATA} on {machine.name} is used for cluster data", "site")
    assert shell.file(DATA).listdir() == []
    machine.power_off()
    machine.power_on()
    lab.wait_for_replicas(240)
