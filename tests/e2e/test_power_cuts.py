# SPDX-License-Identifier: Apache-2.0
"""Power cuts that lose the page cache: of one host or all, under load, and during playbooks together with the controller."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import threading
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from support import workload
from support.disks import Disk, power_off, power_on
from support.faults import campaign
from support.faults.catalog import FAULTS
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.playbook import create_seeded_random
from support.servers import valkey_load
from support.snapshots import BARE, INSTALLED, wait_until_booted, wait_until_healthy
from valkey.exceptions import ValkeyClusterException, ValkeyError

pytestmark = pytest.mark.snapshot(replace(INSTALLED, disks=("/etc", "/var", "/usr/local")))
CUTS = 6
DATA = "/var/lib/postgresql/*/lab"
# This makes ext4 keep the names of recent files, but not their content.
COMMIT_JOURNAL = 'sync "$(mktemp --tmpdir=/var/tmp)"'
# Each way to confirm a write, and the answer that confirms it.
CONFIRMATIONS = {"WAITAOF 1 1": [1, 1], "WAIT 1": 1}
# The variables of each playbook, and the range of seconds in which it makes its changes.
PLAYBOOKS: dict[str, tuple[dict[str, Any], tuple[int, int]]] = {
    "rotate_certificates": ({}, (10, 25)),
    "restore_postgresql": ({"confirm_restore": "lab"}, (20, 40)),
}


def blackout(lab: Lab) -> None:
    """Cut and restore the power of all hosts and of the controller's secrets directory."""
    Disk(lab.directory).cut_power()
    power_off(lab.name, lab.all_hosts)
    Disk(lab.directory).restore_power()
    power_on(lab.name, lab.all_hosts)
    wait_until_booted(lab)


def wait_for_command(lab: Lab, command: str) -> None:
    """Return as soon as a shell command succeeds on one of the hosts."""
    loop = f"until {command}; do sleep 0.1; done"
    pool = ThreadPoolExecutor(len(lab.all_hosts))
    runs = [pool.submit(host.check_output, "timeout 180 sh -c %s", loop) for host in lab.all_hosts.values()]
    # The power cut ends the other loops.
    pool.shutdown(wait=False)
    next(as_completed(runs)).result()


def cut_playbook_when(lab: Lab, command: str, *arguments: str, **variables: Any) -> None:
    """Run a playbook, and cut the power of all hosts as soon as a shell command succeeds on one of them."""
    with ThreadPoolExecutor() as pool:
        run = pool.submit(lab.play, *arguments, expect="failure", **variables)
        wait_for_command(lab, command)
        power_off(lab.name, lab.all_hosts)
        run.result()
    power_on(lab.name, lab.all_hosts)
    wait_until_booted(lab)


@contextlib.contextmanager
def valkey_writers(lab: Lab) -> Iterator[dict[str, list[str]]]:
    """Write until the block ends or a server is lost. Yields the confirmed keys for each of CONFIRMATIONS."""
    confirmed: dict[str, list[str]] = {command: [] for command in CONFIRMATIONS}
    stop = threading.Event()

    def write(command: str) -> None:
        with (
            valkey_load.connect_to_cluster(7001, lab.valkey_login) as client,
            contextlib.suppress(ValkeyError, ValkeyClusterException),
        ):
            while not stop.wait(0.01):
                key = os.urandom(8).hex()
                pipeline = client.get_valkey_connection(client.get_node_from_key(key)).pipeline(transaction=False)
                if (
                    pipeline.set(key, "x").execute_command(*command.split(), 3000).execute()[1]
                    == CONFIRMATIONS[command]
                ):
                    confirmed[command].append(key)

    # WAITAOF can take a second, so several clients use it.
    commands = ["WAIT 1", *itertools.repeat("WAITAOF 1 1", 8)]
    with ThreadPoolExecutor(len(commands)) as pool:
        results = pool.map(write, commands)
        try:
            yield confirmed
        finally:
            stop.set()
        list(results)


def cut_under_load(lab: Lab, hosts: Collection[str], seconds: float) -> int:
    """Cut the power after some seconds of load, and assert that no commit is lost. Returns the number of lost WAITAOF writes."""
    with Ledger.pooled(lab, clients=4) as ledger:
        with valkey_writers(lab) as confirmed:
            assert eventually(lambda: all(confirmed.values()) and ledger.acknowledged, bool)
            time.sleep(seconds)  # The seed chooses the moment of the cut.
            power_off(lab.name, hosts)
        power_on(lab.name, hosts)
        wait_until_healthy(lab)
    with valkey_load.connect_to_cluster(7001, lab.valkey_login) as client:
        lost = {command: client.mget_nonatomic(keys).count(None) for command, keys in confirmed.items()}
    counts = ", ".join(f"{command}: {lost[command]} of {len(keys)}" for command, keys in confirmed.items())
    print(f"cut of {', '.join(hosts)} lost PostgreSQL: {len(ledger.lost())} of {len(ledger.acknowledged)}, {counts}")
    assert ledger.lost() == []
    return lost["WAITAOF 1 1"]


def assert_files_are_intact(lab: Lab) -> None:
    lab.hosts[lab.leader()].check_output(
        "/usr/lib/postgresql/*/bin/pg_amcheck -U postgres --install-missing --heapallindexed orderdb"
    )
    report = lab.backup.check_output(
        f"runuser -u postgres -- pgbackrest --stanza={lab.cluster} --output=text --verbose verify"
    )
    assert "status: ok" in report, report
    workload.assert_check_passes(lab, "critical")


@pytest.fixture
def durable_valkey(lab: Lab) -> None:
    """With the default, everysec, WAITAOF is not durable (findings/valkey_waitaof_confirms_before_fsync.sh)."""
    lab.play("site", "--tags", "valkey", valkey_appendfsync="always")


@pytest.mark.e2e(seconds=100)
@pytest.mark.usefixtures("durable_valkey")
def test_power_cut_on_all_hosts(lab: Lab) -> None:
    assert cut_under_load(lab, lab.all_hosts, 3) == 0


def test_power_cut_on_all_hosts_with_default_settings(lab: Lab) -> None:
    """Valkey may lose its last writes, but must start without help."""
    started = int(time.time())
    cut_under_load(lab, lab.all_hosts, 3)
    journal = "\n".join(
        host.check_output(f"journalctl --since=@{started} --unit='valkey-server@*'") for host in lab.hosts.values()
    )
    print(*(line for line in journal.splitlines() if "promoted first" in line or "local data" in line), sep="\n")
    assert journal.count("cannot be elected") == len(lab.hosts)


@pytest.mark.usefixtures("durable_valkey")
def test_cuts_in_the_fault_campaign(lab: Lab, tmp_path: Path) -> None:
    faults = [fault for fault in FAULTS if fault.name in ("primary's host killed", "power loss")]
    assert campaign.run_fixed_campaign(lab.fault_targets(), faults, tmp_path) == 0


def test_power_cut_on_all_hosts_loses_commits_without_fsync(lab: Lab) -> None:
    """The control: this shows that the other tests depend on fsync."""
    lab.sql("CREATE TABLE control (id int)")
    for host in lab.hosts:
        lab.sql("ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf()", host=host)
    lab.sql("INSERT INTO control SELECT generate_series(1, 100)")
    blackout(lab)
    wait_until_healthy(lab)
    assert lab.sql("SELECT count(*) FROM control") == "0"


@pytest.mark.usefixtures("durable_valkey")
def test_seeded_cuts(lab: Lab) -> None:
    for generator in map(random.Random, campaign.choose_seeds(CUTS)):
        hosts = sorted(lab.all_hosts)
        victims = generator.choice([hosts, [generator.choice(hosts)]])
        assert cut_under_load(lab, victims, generator.uniform(0.2, 3)) == 0
    assert_files_are_intact(lab)


@pytest.mark.parametrize("name", PLAYBOOKS)
def test_cut_during_playbook(lab: Lab, name: str) -> None:
    variables, seconds = PLAYBOOKS[name]
    lab.sql("CREATE TABLE marks AS SELECT 'kept'; SELECT pg_switch_wal()")
    print(lab.interrupt(create_seeded_random().uniform(*seconds), name, **variables))
    blackout(lab)
    # An unfinished restore keeps Patroni stopped.
    if name != "restore_postgresql":
        wait_until_healthy(lab)
    elif "restore_unfinished=resume" in lab.play(name, "--check", expect="any", **variables).failures:
        variables = {**variables, "restore_unfinished": "resume"}
    lab.play(name, **variables)
    assert lab.sql("TABLE marks") == "kept"
    assert_files_are_intact(lab)


def test_cut_during_backup(lab: Lab) -> None:
    lab.sql("CREATE TABLE marks AS SELECT md5(n::text) FROM generate_series(1, 1000000) AS n")
    copying = "pgrep --full 'pgbackres[t].*backup:local' && sleep 0.3"
    cut_playbook_when(lab, f"{copying} && {COMMIT_JOURNAL}", "backup")
    wait_until_healthy(lab)
    lab.play("backup")
    assert_files_are_intact(lab)


@pytest.mark.parametrize("program", ["pgbackrest", "pg_basebackup"])
def test_cut_while_a_replica_is_created(lab: Lab, program: str) -> None:
    if program == "pgbackrest":
        lab.play("backup", backup_engines="postgresql")
    name = min(set(lab.hosts) - {lab.leader()})
    host = lab.hosts[name]
    if program == "pg_basebackup":
        host.check_output("chmod -x /usr/local/lib/holdfast/pgbackrest-replica")
    host.check_output(f"systemctl stop patroni && rm -r {DATA} && systemctl start patroni")
    copying = f"until ls {DATA}*/base/*/[0-9]*; do sleep 0.01; done; pkill -STOP --exact {program} && {COMMIT_JOURNAL}"
    host.check_output("timeout 60 sh -c %s", copying)
    power_off(lab.name, [name])
    power_on(lab.name, [name])
    wait_until_healthy(lab)
    assert "deleting the incomplete copy" in host.check_output("journalctl --unit=patroni")
    host.check_output("/usr/lib/postgresql/*/bin/pg_dumpall -U postgres > /dev/null")


def test_cuts_during_bootstrap(lab: Lab) -> None:
    """One cut is during initdb. The other is after it, before Patroni has created the replication user."""
    leader = lab.leader()
    for name in sorted(lab.hosts, key=leader.__eq__):
        lab.hosts[name].check_output(f"systemctl stop patroni && rm -r {DATA} && sync --file-system /var")
    answers = "lab\\nYes I am aware\\n"
    lab.hosts[leader].check_output(f"printf '{answers}' | patronictl -c /etc/patroni/config.yml remove lab")
    for moment in (f"pgrep --exact initdb && ls {DATA}/global/pg_control", f"ls {DATA}/postgresql.base.conf"):
        frozen = f"{moment} && systemctl kill --signal=STOP patroni && {COMMIT_JOURNAL}"
        cut_playbook_when(lab, frozen, "_site/patroni")
    lab.play("site", "--tags", "patroni")
    lab.wait_for_replicas()
    assert sum(len(host.run(f"ls -d {DATA}.interrupted-*").stdout.split()) for host in lab.hosts.values()) == 2
    assert all(host.service("patroni").is_enabled for host in lab.hosts.values())


def test_cut_during_password_rotation(lab: Lab) -> None:
    """Patroni's files have the new passwords and PostgreSQL has the old ones, so replicas cannot connect until the next run."""
    print(lab.interrupt(0, "rotate_passwords", after="Write the PgBouncer configuration"))
    blackout(lab)
    writable = "psql -XAtU postgres -c 'SELECT pg_is_in_recovery()' | grep -x f"
    assert eventually(lambda: any(host.run(writable).succeeded for host in lab.hosts.values()), bool, 120)
    lab.play("rotate_passwords")
    wait_until_healthy(lab)
    assert_files_are_intact(lab)


@pytest.mark.usefixtures("durable_valkey")
def test_cut_during_reshard(lab: Lab) -> None:
    values = {f"key:{number}": b"x" for number in range(1000)}
    weight = "{{ 1 if inventory_hostname == 'node1' else 3 }}"
    instances = [{"port": port, "weight": weight} for port in (7001, 7002)]
    variables: dict[str, Any] = {"valkey_appendfsync": "always", "valkey_instances": instances}
    with valkey_load.connect_to_cluster(7001, lab.valkey_login) as client:
        client.mset_nonatomic(values)
    started = int(time.time())
    moving = "sleep 0.5 && grep --quiet --recursive --include='*.aof' RESTORE /var/lib/valkey"
    cut_playbook_when(lab, moving, "site", "--tags", "valkey", valkey_migration_keys_per_second=5, **variables)
    for host in lab.hosts.values():
        assert "valkey-server@" not in host.run(f"journalctl --since=@{started} --grep='Main process exited'").stdout
    lab.play("site", "--tags", "valkey", **variables)
    wait_until_healthy(lab)
    with valkey_load.connect_to_cluster(7001, lab.valkey_login) as client:
        assert None not in client.mget_nonatomic(list(values))


@pytest.mark.snapshot(replace(BARE, disks=("/etc", "/var", "/usr")))
def test_cuts_during_installation(lab: Lab) -> None:
    generator = create_seeded_random()
    # Two states that random cuts produce only occasionally: a file that ucf has not flushed, and a user without its home directory.
    lab.hosts["node1"].check_output(
        "apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends postgresql-common"
        " && truncate --size=0 /etc/postgresql-common/createcluster.conf"
    )
    lab.hosts["node2"].check_output("useradd --system --user-group --no-create-home --home-dir /var/lib/etcd etcd")
    for host in lab.all_hosts.values():
        # The lab's image turns off dpkg's own calls to fsync.
        host.check_output("sed -i /force-unsafe-io/d /etc/dpkg/dpkg.cfg.d/* && sync --file-system /etc")
    for play in ("Prepare the hosts", "Deploy etcd"):
        print(lab.interrupt(generator.uniform(20, 45), "site", after=play))
        blackout(lab)
    lab.play("molecule/default/converge.yml")
    assert_files_are_intact(lab)
    for host in lab.all_hosts.values():
        assert host.check_output("find /etc/postgresql -name main") == ""
