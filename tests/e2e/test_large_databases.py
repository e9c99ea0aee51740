# SPDX-License-Identifier: Apache-2.0
"""Work that takes much longer than its timeout, or than its controller lives. A slow network stands for a large database."""

from __future__ import annotations

import functools
import math
import operator
import subprocess
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from support import backups
from support.lab import Lab, eventually
from support.playbook import PlaybookRun
from support.servers import object_stores
from support.snapshots import POSTGRESQL, wait_until_booted
from support.ssh import cut_connections, enable_ssh
from support.throttling import find_processes, limit_incoming_traffic, slow_down

pytestmark = pytest.mark.snapshot(POSTGRESQL)
DATA = "/var/lib/postgresql/17/lab"
MIB = 150
TIMEOUT = 15
# Random bytes, which no step can compress. Each row has 1,600 of them. A vacuum would write them all to the WAL again.
LOAD = f"""
CREATE TABLE large WITH (autovacuum_enabled = false) AS
SELECT (SELECT string_agg(sha256(uuid_send(gen_random_uuid())), '') FROM generate_series(row, row + 49)) AS data
FROM generate_series(1, {(MIB << 20) // 1600}) AS row;
SELECT count(*) FROM large; CHECKPOINT"""
WAIT_TASK = "Wait until the member is running"
RESTORE_TASK = "Stop the primary, then restore and verify the backup"
# Without pipelining, a module has a terminal and receives SIGHUP when the connection ends.
OVER_SSH: dict[str, Any] = {"ansible_pipelining": False}


def load_and_back_up(lab: Lab) -> None:
    lab.sql(LOAD)
    lab.sql("SELECT pg_switch_wal()")
    backups.run(lab, "now", "--engines", "postgresql")
    # A replica that restarts then has no WAL to fetch, which would count as progress.
    for name in lab.hosts:
        lab.sql("CHECKPOINT", host=name)


def throttle(lab: Lab, name: str, seconds: float) -> None:
    """Limit a host's network so that receiving the table takes this long."""
    limit_incoming_traffic(lab, name, (MIB << 20) / seconds)


def select_processes(lab: Lab, name: str, text: str) -> Callable[[], list[int]]:
    """Return a function that finds the processes of a host by their command line."""
    inspect = ["docker", "inspect", "--format={{.Id}}", f"{lab.name}-{name}"]
    return functools.partial(find_processes, text, subprocess.check_output(inspect, text=True).strip())


def assert_only_a_stall_times_out(lab: Lab, name: str, select: Callable[[], list[int]], state: str) -> None:
    """Assert that site.yml fails while some processes of a member hang."""
    assert eventually(select, bool)
    with slow_down(select, 0, math.inf):
        done = lab.play("site", "--tags=patroni", expect="failure", patroni_start_timeout=TIMEOUT)
    print(f"The wait failed after {(seconds := measure_task(done, WAIT_TASK)):.0f} s: {done.failures[:300]}")
    assert f"{name} is in state '{state}'" in done.failures
    assert seconds < 2 * TIMEOUT


def assert_slow_start_succeeds(lab: Lab) -> None:
    done = lab.play("site", "--tags=patroni", patroni_start_timeout=TIMEOUT)
    print(f"The wait took {(seconds := measure_task(done, WAIT_TASK)):.0f} s with a timeout of {TIMEOUT} s")
    assert seconds > 10 * TIMEOUT
    lab.wait_for_replicas()


def measure_task(done: PlaybookRun, name: str) -> float:
    """Return the seconds that a task took on its slowest host."""
    tasks = (task["task"] for play in done.report["plays"] for task in play["tasks"])
    times = [task["duration"] for task in tasks if name in task["name"]]
    return max(
        datetime.fromisoformat(one["end"]) - datetime.fromisoformat(one["start"]) for one in times
    ).total_seconds()


def count_transferred_mib(lab: Lab, direction: str) -> float:
    return int(lab.backup.check_output(f"cat /sys/class/net/eth0/statistics/{direction}_bytes")) / (1 << 20)


def test_copy_from_a_backup_times_out_only_without_progress(lab: Lab) -> None:
    load_and_back_up(lab)
    name = min(set(lab.hosts) - {lab.leader()})
    throttle(lab, name, 13 * TIMEOUT)
    lab.hosts[name].check_output(f"systemctl stop patroni && rm -r {DATA} && systemctl start patroni")
    assert_only_a_stall_times_out(lab, name, select_processes(lab, name, "restore:local"), "creating replica")
    assert_slow_start_succeeds(lab)
    assert "Cannot create the replica from a backup" not in lab.hosts[name].check_output(
        "journalctl -u patroni -S -5min"
    )


def test_member_that_missed_a_restore_is_copied_once(lab: Lab) -> None:
    load_and_back_up(lab)
    name = max(set(lab.hosts) - {lab.leader()})
    # Without changes that the restore discards, the member would follow the new timeline and need no copy.
    position = lab.sql("SELECT pg_create_restore_point('before')")
    lab.sql("CREATE TABLE discarded (); CHECKPOINT; SELECT pg_switch_wal()")
    eventually(lambda: lab.sql("SELECT to_regclass('discarded')", host=name), bool)
    lab.sql("CHECKPOINT", host=name)
    subprocess.run(["docker", "kill", f"{lab.name}-{name}"], check=True)
    target: dict[str, Any] = {"restore_type": "lsn", "restore_target": position}
    lab.play("restore_postgresql", confirm_restore=lab.cluster, cluster_hosts_down=[name], **target)
    # The backup is then on an earlier timeline, so the member is copied with pg_basebackup.
    lab.play("switchover", cluster_hosts_down=[name])
    returned = int(time.time())
    subprocess.run(["docker", "start", f"{lab.name}-{name}"], check=True)
    wait_until_booted(lab)
    throttle(lab, name, 14 * TIMEOUT)
    print(lab.interrupt(5, "site", "--tags=patroni", after=f"holdfast.persistence.patroni : wait | {WAIT_TASK}"))
    assert not eventually(select_processes(lab, name, "archive-get"), operator.not_, 12 * TIMEOUT)
    assert_only_a_stall_times_out(lab, name, select_processes(lab, name, "pg_basebackup"), "creating replica")
    assert_slow_start_succeeds(lab)
    assert lab.play("site", "--tags=patroni").changes == {}
    journal = lab.hosts[name].check_output(f"journalctl --unit=patroni --since=@{returned}")
    assert journal.count("replica has been created") == 1


def test_crash_recovery_times_out_only_without_progress(lab: Lab) -> None:
    name = min(set(lab.hosts) - {lab.leader()})
    # Millions of small records that the replica has applied, but that no restartpoint covers.
    lab.sql("CREATE TABLE small AS SELECT generate_series(1, 7000000); SELECT pg_sleep(1)")
    position = lab.sql("SELECT pg_current_wal_lsn()")
    eventually(lambda: lab.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'", host=name), "t".__eq__)
    # On a replica, this moves the point of consistency to the end of the WAL.
    lab.sql("CHECKPOINT", host=name)
    lab.hosts[name].check_output(f"systemctl kill --signal=KILL patroni; rm -f {DATA}/postmaster.pid")
    select = select_processes(lab, name, "startup")
    assert_only_a_stall_times_out(lab, name, select, "starting")
    with slow_down(select, 0.003, 13 * TIMEOUT, period=1):
        before = select()
        assert_slow_start_succeeds(lab)
    # No agent has restarted the server.
    assert select() == before


def test_upload_times_out_only_without_progress(lab: Lab, tmp_path: Path) -> None:
    lab.sql(LOAD.replace(str((MIB << 20) // 1600), "10000"), "orderdb")
    address = object_stores.find_own_address(lab.addresses["node1"])
    with object_stores.run_locked_store(address, tmp_path, ["s3:*"]) as store:
        lab = backups.add_store(lab, store, tmp_path / "store.json")
        backups.run(lab, "now", "--engines=logical")
        upload = ("run", "test", "--kind=upload", "--options={}", f"--timeout={TIMEOUT // 2}")
        with slow_down(select_processes(lab, "backup1", "rclone"), 0, math.inf):
            started, message = time.monotonic(), backups.run_expecting_error(lab, *upload)
        print(f"The job failed after {time.monotonic() - started:.0f} s: {message}")
        assert f"made no progress for {TIMEOUT // 2} s. It stopped at:" in message
        # The kernel's default of 4 MiB would take three of these short timeouts to drain, while rclone is idle.
        process = subprocess.check_output(
            ["docker", "inspect", "--format={{.State.Pid}}", f"{lab.name}-backup1"], text=True
        )
        limit = "echo 4096 16384 131072 > /proc/sys/net/ipv4/tcp_wmem"
        subprocess.run(["nsenter", "--net", f"--target={process.strip()}", "sh", "-c", limit], check=True)
        lab.backup.check_output("tc qdisc add dev eth0 root tbf rate 180kbps burst 64kb latency 100ms")
        started = time.monotonic()
        backups.run(lab, *upload)
        print(f"The upload took {(seconds := time.monotonic() - started):.0f} s")
        assert seconds > 10 * (TIMEOUT // 2)


def test_restore_continues_without_its_controller_and_can_be_canceled(lab: Lab) -> None:
    load_and_back_up(lab)
    lab, leader = enable_ssh(lab), lab.hosts[lab.leader()]
    throttle(lab, lab.leader(), 60)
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
    throttle(lab, "backup1", 40)
    variables = {"backup_engines": ["postgresql"], "backup_timeout": TIMEOUT, **OVER_SSH}
    before = count_transferred_mib(lab, "rx")
    print(lab.interrupt(20, "backup", after="Take the requested backups", **variables))
    cut_connections(lab)
    assert "an interrupted run started" in lab.play("backup", **variables).stdout
    print(
        f"The repository received {(read := count_transferred_mib(lab, 'rx') - before):.0f} MiB for a table of {MIB} MiB"
    )
    assert MIB < read < 1.2 * MIB
    assert lab.backup.check_output("find /run/holdfast/backup -name 'result-*' ! -name '*.lock'") == ""
