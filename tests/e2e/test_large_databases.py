# SPDX-License-Identifier: Apache-2.0
"""Work that takes much longer than its timeout, or than its controller lives. A slow network stands for a large database."""

from __future__ import annotations

import time
from typing import Any

import pytest
from support import backups
from support.lab import Lab
from support.snapshots import POSTGRESQL
from support.ssh import enable_ssh

pytestmark = pytest.mark.snapshot(POSTGRESQL)
DATA = "/var/lib/postgresql/17/lab"
MIB = 150
TIMEOUT = 15
# Random bytes, which no step can compress. Each row has 1,600 of them.
LOAD = f"""
CREATE TABLE large AS SELECT (SELECT string_agg(sha256(uuid_send(gen_random_uuid())), '') FROM generate_series(row, row + 49)) AS data
FROM generate_series(1, {(MIB << 20) // 1600}) AS row;
SELECT count(*) FROM large; CHECKPOINT"""
RESTORE_TASK = "Stop the primary, then restore and verify the backup"
# Without pipelining, a module has a terminal and receives SIGHUP when the connection ends.
OVER_SSH: dict[str, Any] = {"ansible_pipelining": False}


def load_and_back_up(lab: Lab) -> None:
    lab.sql(LOAD)
    lab.sql("SELECT pg_switch_wal()")
    backups.run(lab, "now", "--engines", "postgresql")


def throttle(host: Any, seconds: float) -> None:
    """Limit a host's outgoing traffic so that the table takes this long. Small packets, such as Ansible's and etcd's, are exempt."""
    host.check_output(
        "tc qdisc add dev eth0 root handle 1: prio && "
        f"tc qdisc add dev eth0 parent 1:3 tbf rate {int(MIB * 8192 / seconds)}kibit burst 128kb latency 100ms && "
        "tc filter add dev eth0 parent 1: u32 match ip sport 8432 0xffff flowid 1:3"
    )


def count_transferred_mib(lab: Lab, direction: str) -> float:
    return int(lab.backup.check_output(f"cat /sys/class/net/eth0/statistics/{direction}_bytes")) / (1 << 20)


def cut_connections(lab: Lab) -> None:
    for host in lab.all_hosts.values():
        host.run("pkill --signal KILL --exact sshd-session")


def test_replica_copy_times_out_only_without_progress(lab: Lab) -> None:
    load_and_back_up(lab)
    name = min(set(lab.hosts) - {lab.leader()})
    throttle(lab.backup, 10 * TIMEOUT)
    lab.hosts[name].check_output(f"systemctl stop patroni && rm -r {DATA} && systemctl start patroni")
    freeze = (
        f"until ls {DATA}.incomplete/base/*/[0-9]*; do sleep 0.1; done; pkill -STOP --full 'pgbackres[t].* restore'"
    )
    lab.hosts[name].check_output("timeout 60 sh -c %s", freeze)
    failures = lab.play("site", "--tags=patroni", expect="failure", patroni_start_timeout=TIMEOUT).failures
    assert f"{name} is in state 'creating replica'" in failures
    lab.hosts[name].check_output("pkill -CONT --exact pgbackrest")
    started = time.monotonic()
    lab.play("site", "--tags=patroni", patroni_start_timeout=TIMEOUT)
    print(f"The copy took {time.monotonic() - started:.0f} s with a timeout of {TIMEOUT} s")
    lab.wait_for_replicas()
    assert "pg_basebackup" not in lab.hosts[name].check_output("journalctl --unit=patroni --since=-4min")


def test_restore_continues_without_its_controller_and_can_be_canceled(lab: Lab) -> None:
    load_and_back_up(lab)
    lab, leader = enable_ssh(lab), lab.hosts[lab.leader()]
    throttle(lab.backup, 60)
    variables = {"confirm_restore": lab.cluster, "restore_timeout": TIMEOUT, **OVER_SSH}
    print(lab.interrupt(10, "restore_postgresql", after=RESTORE_TASK, **variables))
    cut_connections(lab)
    assert lab.play("cancel", "--check").changes
    assert lab.play("cancel").changes
    assert leader.run("pgrep --full 'pgbackres[t].* restore'").rc == 1
    assert lab.play("cancel").changes == {}

    before = count_transferred_mib(lab, "tx")
    print(lab.interrupt(25, "restore_postgresql", after=RESTORE_TASK, **variables))
    cut_connections(lab)
    assert "holdfast-task-" in leader.check_output("cat /proc/$(pgrep --oldest --full 'pgbackres[t].* restore')/cgroup")
    assert "PostgreSQL was restored" in lab.play("restore_postgresql", **variables).stdout
    assert lab.sql("SELECT count(*) FROM large") == str((MIB << 20) // 1600)
    print(f"The repository sent {(sent := count_transferred_mib(lab, 'tx') - before):.0f} MiB for a table of {MIB} MiB")
    assert sent < 1.2 * MIB


def test_backup_continues_without_its_controller(lab: Lab) -> None:
    load_and_back_up(lab)
    lab = enable_ssh(lab)
    for host in lab.hosts.values():
        throttle(host, 40)
    variables = {"backup_engines": ["postgresql"], "backup_timeout": TIMEOUT, **OVER_SSH}
    before = count_transferred_mib(lab, "rx")
    print(lab.interrupt(20, "backup", after="Take the requested backups", **variables))
    cut_connections(lab)
    assert "an interrupted run started" in lab.play("backup", **variables).stderr
    print(
        f"The repository received {(read := count_transferred_mib(lab, 'rx') - before):.0f} MiB for a table of {MIB} MiB"
    )
    assert MIB < read < 1.2 * MIB
    assert lab.backup.check_output("find /run/holdfast/backup -name 'result-*' ! -name '*.lock'") == ""
