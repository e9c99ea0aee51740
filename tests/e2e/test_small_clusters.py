# SPDX-License-Identifier: Apache-2.0
"""One host without a backup host has every feature, and grows to three hosts under load (docs/small_clusters.md)."""

from __future__ import annotations

import contextlib
import itertools
import json
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
import valkey
from support import INVENTORIES, backups, upgrades, workload
from support.faults.prometheus import FOR_PEOPLE, Prometheus
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.servers import object_stores, valkey_load
from support.snapshots import BARE, Snapshot, create_hosts, wait_until_booted
from valkey.exceptions import ValkeyClusterException, ValkeyError

ONE_HOST = replace(BARE, name="bare-one-host", inventories=(INVENTORIES / "one_host",))
# The inventory of `make lab HOSTS=1`, whose only host is also in the backup group.
DEVELOPMENT_LAB = Snapshot(
    "one-host", ready=wait_until_booted, environment={"HOLDFAST_HOSTS": "1", "HOLDFAST_MONITORING": "1"}
)
HAPROXY_VALKEY_PORT = 6379
JOB = "/usr/local/sbin/holdfast-backup run %s"


@dataclass
class ValkeyWrites:
    """The keys that a server acknowledged, those that a replica also confirmed (WAIT 1), and the errors."""

    acknowledged: list[str] = field(default_factory=list)
    confirmed: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


def connect_to_valkey(lab: Lab) -> Any:
    """Return a client that starts from the virtual IP, in either mode."""
    if "VALKEY_SENTINEL_PORT" not in lab.environment:
        return valkey_load.connect_to_cluster(7001, {**lab.valkey_login, "host": lab.vip})
    options = lab.valkey_options("orderapp", lab.valkey_login["password"])
    return valkey.Valkey(host=lab.vip, port=HAPROXY_VALKEY_PORT, **options)


@contextlib.contextmanager
def write_to_valkey(lab: Lab, prefix: str, *, waits: bool) -> Iterator[ValkeyWrites]:
    """Write until the block ends, and reconnect after each error."""
    writes, stop, keys = ValkeyWrites(), threading.Event(), (f"{prefix}:{number}" for number in itertools.count())

    def write_until_error(client: Any) -> None:
        while not stop.wait(0.05):
            key = next(keys)
            if waits:
                server = (
                    client.get_valkey_connection(client.get_node_from_key(key))
                    if hasattr(client, "get_nodes")
                    else client
                )
                if server.pipeline(transaction=False).set(key, "x").execute_command("WAIT", 1, 500).execute()[1]:
                    writes.confirmed.append(key)
            else:
                client.set(key, "x")
            writes.acknowledged.append(key)

    def write() -> None:
        while not stop.wait(0.2):
            try:
                with connect_to_valkey(lab) as client:
                    write_until_error(client)
            except (ValkeyError, ValkeyClusterException) as error:
                writes.errors.append(repr(error))

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield writes
        finally:
            stop.set()
        writer.result()


def find_lost_keys(lab: Lab, keys: list[str]) -> list[str]:
    assert keys
    with connect_to_valkey(lab) as client:
        return [key for key in keys if client.get(key) is None]


def install(lab: Lab, store: object_stores.LockedStore, directory: Path, mode: str) -> Lab:
    """Deploy on one host with a bucket, and return the lab with that inventory."""
    variables = {
        "valkey_mode": mode,
        "pgbackrest_repositories": [{"name": "s3", **backups.build_s3_entry(store)}],
        "backup_offsite": [{"name": "files", "prefix": "files", **backups.build_s3_entry(store)}],
    }
    (directory / "store.json").write_text(json.dumps({"all": {"vars": variables}}))
    lab = lab.including(directory / "store.json")
    backups.install_store_ca(lab, store)
    assert "only copy" not in lab.play("molecule/default/converge.yml").stderr
    assert lab.play("status").stdout.count("No redundancy") == 1
    for port in (5000, 5001, 5002):
        lab.connect(port=port).close()
    workload.assert_rejected(lab, "needs a second member", "switchover")
    return lab


def back_up_and_restore(lab: Lab) -> None:
    with connect_to_valkey(lab) as client:
        client.set("kept", "x")
    lab.sql("CREATE TABLE marks AS SELECT 'kept'")
    lab.play("backup", backup_upload=True)
    lab.play("restore_drill")
    workload.assert_check_passes(lab)
    target, timeline = lab.sql("SELECT clock_timestamp()"), lab.wait_for_replicas()
    lab.sql("DROP TABLE marks")
    lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_type="time", restore_target=target)
    assert lab.sql("TABLE marks") == "kept"
    # The playbook's summary explains this.
    assert lab.wait_for_replicas() == timeline + 2


def update_in_place(lab: Lab) -> None:
    """A replaced program makes update.yml restart Patroni."""
    started = lab.sql("SELECT pg_postmaster_start_time()")
    lab.hosts["node1"].check_output("cd /usr/lib/postgresql/*/bin && cp --archive postgres new && mv new postgres")
    with Ledger.pooled(lab, clients=2, pause=0.1) as ledger:
        lab.play("update", "--tags=patroni", update_packages=False)
    print(f"the update delayed a transaction by {ledger.longest_wait():.1f} s")
    assert (ledger.errors, ledger.lost()) == ([], [])
    assert lab.sql("SELECT pg_postmaster_start_time()") != started


def recover_from_total_loss(lab: Lab, store: object_stores.LockedStore) -> None:
    subprocess.run(["docker", "rm", "--force", f"{lab.name}-node1"], check=True)
    shutil.rmtree(lab.secrets)
    create_hosts(lab)
    backups.install_store_ca(lab, store)
    lab.play("disaster_recovery", confirm_restore=lab.cluster)
    lab.play("molecule/default/connection.yml")
    assert lab.sql("TABLE marks") == "kept"
    assert find_lost_keys(lab, ["kept"]) == []


def grow(lab: Lab, store: object_stores.LockedStore) -> None:
    """Deploy the hosts that the lab's inventory has gained."""
    create_hosts(lab)
    backups.install_store_ca(lab, store)
    with Ledger.pooled(lab, clients=2, pause=0.1) as ledger, write_to_valkey(lab, "growth", waits=False) as writes:
        lab.play("site")
    print(
        f"{len(ledger.acknowledged)} transactions, longest {ledger.longest_wait():.1f} s; {len(writes.acknowledged)} keys"
    )
    assert (ledger.errors, ledger.lost()) == ([], [])
    assert (writes.errors, find_lost_keys(lab, writes.acknowledged)) == ([], [])
    assert lab.etcd_members() == dict.fromkeys(lab.hosts, True)
    assert lab.sql("SHOW synchronous_standby_names") == "ANY 1 (node2,node3)"
    workload.assert_unchanged(lab)


def lose_first_host(lab: Lab) -> None:
    assert json.loads(lab.hosts["node2"].check_output(JOB, "valkey"))["skipped"]
    workload.assert_check_passes(lab)
    with Ledger.reconnecting(lab, 6432) as ledger, write_to_valkey(lab, "loss", waits=True) as writes:
        assert eventually(lambda: len(writes.confirmed) > 50 and ledger.acknowledged, bool)
        subprocess.run(["docker", "kill", f"{lab.name}-node1"], check=True)
        commits, keys = len(ledger.acknowledged), len(writes.acknowledged)
        assert eventually(
            lambda: len(ledger.acknowledged) > commits + 20 and len(writes.acknowledged) > keys + 20, bool, 120
        )
    assert (ledger.lost(), find_lost_keys(lab, writes.confirmed)) == ([], [])
    for job in ("logical", "valkey", "upload"):
        assert not json.loads(lab.hosts["node2"].check_output(JOB, job))["skipped"]
    assert json.loads(lab.hosts["node3"].check_output(JOB, "valkey"))["skipped"]
    lab.play("restore_drill", cluster_hosts_down=["node1"])


@pytest.mark.snapshot(ONE_HOST)
@pytest.mark.parametrize("mode", ["cluster", "replication"])
def test_one_host_has_every_feature_and_grows(lab: Lab, tmp_path: Path, mode: str) -> None:
    with object_stores.run_locked_store(
        object_stores.find_own_address(lab.addresses["node1"]), tmp_path, ["s3:*"]
    ) as store:
        lab = install(lab, store, tmp_path, mode)
        back_up_and_restore(lab)
        update_in_place(lab)
        recover_from_total_loss(lab, store)
        lab = lab.including(INVENTORIES / "one_host_grown")
        grow(lab, store)
        lose_first_host(lab)


@pytest.mark.snapshot(
    replace(BARE, name="bare-one-old-host", environment={"HOLDFAST_HOSTS": "1", "HOLDFAST_SUITE": upgrades.OLD_SUITE})
)
def test_one_host_upgrades_debian_and_postgresql(lab: Lab) -> None:
    lab.play("molecule/default/converge.yml")
    lab.sql("CREATE TABLE marks (name text COLLATE \"en-x-icu\" PRIMARY KEY); INSERT INTO marks VALUES ('kept')")
    version = upgrades.read_server_version(lab)
    upgrades.allow_reboots(lab)
    lab.play("upgrade_release", upgrade_to=upgrades.NEW_SUITE)
    assert (
        lab.sql("SELECT collversion = pg_collation_actual_version(oid) FROM pg_collation WHERE collname = 'en-x-icu'")
        == "t"
    )
    lab.play("backup", backup_engines="postgresql")
    lab.play("upgrade_postgresql", upgrade_action="rehearse")
    lab.play("upgrade_postgresql", confirm_upgrade=lab.cluster)
    assert upgrades.read_server_version(lab) > version
    assert lab.sql("TABLE marks") == "kept"


@pytest.mark.snapshot(DEVELOPMENT_LAB)
def test_one_host_raises_no_alert_and_reboots(lab: Lab) -> None:
    lab.play("backup")
    lab.play("restore_drill")
    prometheus = Prometheus(lab)

    def find_problems() -> list[dict[str, str]]:
        # Pending alerts count too, because most would fire only after several minutes.
        return prometheus.series(f"ALERTS{{{FOR_PEOPLE}}} or up == 0 or absent(holdfast_collected_timestamp_seconds)")

    assert eventually(find_problems, [].__eq__, 180) == []
    host = lab.all_hosts["node1"]
    host.check_output("systemctl start etcd-leader-away.service")
    assert host.check_output("systemctl list-units --no-legend --plain --state=failed") == ""
    lab.sql("CREATE TABLE marks AS SELECT 'kept'", host="node1")
    host.check_output("touch /run/before-reboot")
    upgrades.allow_reboots(lab)
    lab.play("reboot", reboot_force=True)
    assert not host.file("/run/before-reboot").exists
    assert lab.sql("TABLE marks", host="node1") == "kept"
    workload.assert_check_passes(lab)


@pytest.mark.snapshot(replace(DEVELOPMENT_LAB, disks=("/var",)))
def test_drill_leaves_disk_space_and_memory_to_the_databases(lab: Lab) -> None:
    host = lab.all_hosts["node1"]
    assert eventually(lambda: host.run("pg_isready").succeeded, bool, 60)
    lab.play("backup")

    def run_drill() -> str:
        with Ledger.pooled(lab, clients=1, pause=0.2) as ledger:
            failures = lab.play("restore_drill", restore_drill_engines="postgresql", expect="failure").failures
        assert (ledger.errors, ledger.lost()) == ([], [])
        assert host.check_output("find /var/lib/holdfast -name PG_VERSION") == ""
        return failures

    # The backup fits, but this table is only in the WAL, so the drill reaches the limit during the replay.
    lab.sql("CREATE TABLE large AS SELECT repeat('x', 1000) FROM generate_series(1, 300000)", host="node1")
    lab.sql("SELECT pg_switch_wal(); CHECKPOINT", host="node1")
    archived = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"
    assert eventually(lambda: lab.sql(archived, host="node1"), "0".__eq__, 120) == "0"
    size, free = map(int, host.check_output("df --block-size=1 --output=size,avail /var | tail -1").split())
    host.check_output(f"fallocate --length {free - size // 10 - (200 << 20)} /var/filler")
    assert "free, but 1.6 GiB is reserved for the databases" in run_drill()
    host.check_output("rm /var/filler")

    # A container cannot use up the memory that it shares with this machine, so it only sees less.
    host.check_output(
        "sed 's/^MemAvailable:.*/MemAvailable: 1048576 kB/' /proc/meminfo > /run/meminfo && mount --bind /run/meminfo /proc/meminfo"
    )
    assert "memory is reserved for the databases" in run_drill()
    host.check_output("umount /proc/meminfo")
    lab.play("restore_drill")


@contextlib.contextmanager
def lose_host(lab: Lab, name: str) -> Iterator[None]:
    subprocess.run(["docker", "kill", f"{lab.name}-{name}"], check=True)
    yield
    subprocess.run(["docker", "start", f"{lab.name}-{name}"], check=True)
    wait_until_booted(lab)
    lab.wait_for_replicas(180)


def can_write_to_valkey(lab: Lab) -> bool:
    try:
        with connect_to_valkey(lab) as client:
            return all(client.set(f"probe:{number}", "x") for number in range(10))
    except (ValkeyError, ValkeyClusterException):
        return False


@pytest.mark.snapshot(ONE_HOST)
@pytest.mark.parametrize("mode", ["cluster", "replication"])
def test_two_hosts_behave_as_documented(lab: Lab, tmp_path: Path, mode: str) -> None:
    """node1 is the only etcd member. This follows the table in docs/small_clusters.md."""
    (tmp_path / "mode.json").write_text(json.dumps({"all": {"vars": {"valkey_mode": mode}}}))
    lab = lab.including(INVENTORIES / "one_host_doubled", tmp_path / "mode.json")
    create_hosts(lab)
    lab.play("molecule/default/converge.yml")
    assert "needs three hosts" in lab.play("status").stdout

    def assert_valkey_recovers() -> None:
        assert eventually(lambda: can_write_to_valkey(lab), bool, 120)

    with Ledger.reconnecting(lab) as ledger:
        for primary in ("node1", "node2"):
            lab.play("switchover", switchover_candidate=primary)
            with lose_host(lab, "node2"):
                print(f"primary {primary}: {ledger.wait_for_recovery(time.time(), 90):.1f} s of downtime")
                # When node2 has returned once, its Valkey primary has handed over to node1.
                is_available = mode == "replication" or primary == "node2"
                assert eventually(lambda: can_write_to_valkey(lab), is_available.__eq__, 30) == is_available
            assert_valkey_recovers()
        lab.play("switchover", switchover_candidate="node2")
        with lose_host(lab, "node1"):
            writable = "psql -XAtU postgres -c 'SELECT pg_is_in_recovery()' | grep -x f"
            assert eventually(lambda: lab.hosts["node2"].run(writable).failed, bool, 60)
        commits = len(ledger.acknowledged)
        assert eventually(lambda: len(ledger.acknowledged) > commits, bool, 60)
        assert_valkey_recovers()
    assert ledger.lost() == []
