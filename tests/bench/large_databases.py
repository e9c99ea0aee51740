# SPDX-License-Identifier: Apache-2.0
"""What a lost controller and a disaster cost with a large database. Prints a Markdown table.

    tests/bench/large_databases.py interruptions [--mib 10240]
    tests/bench/large_databases.py disaster [--mib 3072] [--seconds 180] [--commit COMMIT]

interruptions kills the controller and its SSH connections halfway through a backup, a restore and a clone on the one-host lab.
disaster recovers four empty hosts from a bucket. Each host's network is limited so that one copy takes --seconds. It needs `minio`.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import psycopg
from labs import ROOT, Checkout, check_out_trees, describe_machine, measure_playbook
from recovery import BARE, FILL, ROWS_PER_MIB
from support import backups, playbook
from support.lab import Lab
from support.servers import object_stores
from support.sites import create_staging_host
from support.ssh import cut_connections, enable_ssh
from support.throttling import find_processes, limit_incoming_traffic

MIB = 1 << 20
# One row of random bytes per page, so that pgBackRest transfers as much as pg_basebackup.
# A vacuum would write the whole table to the WAL during the backup.
RANDOM_ROWS = """
SET ROLE orderuser;
CREATE TABLE filler (data bytea STORAGE PLAIN) WITH (autovacuum_enabled = false);
CREATE TABLE writes (data text STORAGE PLAIN);
RESET ROLE;
INSERT INTO filler SELECT pg_read_binary_file('/dev/urandom', 0, 8100) FROM generate_series(1, {});
"""
# About 2 MiB of WAL per second.
WRITE, WRITE_PAUSE = "INSERT INTO writes SELECT repeat('x', 1000) FROM generate_series(1, 200)", 0.1
STATE = """
SELECT (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'),
       (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name LIKE 'node%')"""
PASSPHRASE = "the passphrase of a benchmark's bucket"
# The smallest value that the collection chooses, which it does on up to two cores. Both contenders are given it.
PROCESSES = 2


class TransferCounter:
    """Samples the bytes that the workers of one pgBackRest command read and write on a host, across all of its runs."""

    def __init__(self, container: str, command: str) -> None:
        inspect = ["docker", "inspect", "--format={{.Id}}", container]
        self._container, self._command = subprocess.check_output(inspect, text=True).strip(), f"{command}:local"
        self._processes: dict[int, tuple[int, ...]] = {}
        self.ended = threading.Event()
        threading.Thread(target=self._sample, daemon=True).start()

    def _sample(self) -> None:
        while not self.ended.wait(0.1):
            for pid in find_processes(self._command, self._container):
                with contextlib.suppress(OSError):
                    found = re.findall(r"^[rw]char: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.MULTILINE)
                    self._processes[pid] = tuple(map(int, found))

    def sum_bytes(self, *, written: bool) -> int:
        """Return the bytes that have been read or written so far."""
        return sum(counters[written] for counters in list(self._processes.values()))


def interrupt_and_rerun(lab: Lab, name: str, task: str, size: int, **variables: Any) -> str:
    """Kill a playbook when it has copied half of the database, and rerun it. Return a row of the table."""
    is_restore, (host,) = name != "backup", lab.all_hosts
    counter = TransferCounter(f"{lab.name}-{host}", "restore" if is_restore else "backup")
    # Without pipelining, which is Ansible's default, a module has a terminal and receives SIGHUP.
    variables["ansible_pipelining"] = False
    words = playbook.build_command(lab.inventories, name, (), variables)
    run = playbook.interrupt(
        words,
        os.environ | playbook.SETTINGS,
        0,
        task,
        lambda: counter.sum_bytes(written=is_restore) > size / 2,
    )
    cut_connections(lab)
    share = counter.sum_bytes(written=is_restore) / size
    assert not run.finished
    lab.play(name, **variables)
    counter.ended.set()
    read, written = (counter.sum_bytes(written=value) for value in (False, True))
    ratio = (written if is_restore else read) / size
    return f"| `{name}.yml` | {share:.0%} | {read / MIB:,.0f} | {written / MIB:,.0f} | {ratio:.2f} |"


def measure_interruptions(mib: int) -> Iterator[str]:
    """Yield the lines of the table."""
    tree = Checkout("present", ROOT, "interruptions")
    os.environ.update(tree.environment, HOLDFAST_HOSTS="1")
    try:
        tree.make("lab", "HOSTS=1")
        lab, rows = enable_ssh(Lab.load()), mib * ROWS_PER_MIB
        lab.hosts["node1"].check_output("systemctl stop 'holdfast-backup-*.timer'")
        lab.sql(FILL.format(rows), "orderdb")
        size = int(lab.sql("SELECT sum(pg_database_size(oid)) FROM pg_database"))
        yield "| Playbook | Killed at | Read (MiB) | Written (MiB) | Copied, relative to the database |\n|---|---|---|---|---|"
        yield interrupt_and_rerun(lab, "backup", "Take the requested backups", size, backup_engines=["postgresql"])
        info = lab.hosts["node1"].check_output("runuser -u postgres -- pgbackrest --output=json info")
        stored = json.loads(info)[0]["backup"][-1]["info"]["repository"]["delta"]
        task = "Stop the primary, then restore and verify the backup"
        yield interrupt_and_rerun(lab, "restore_postgresql", task, size, confirm_restore="lab")
        assert lab.sql("SELECT count(*) FROM filler", "orderdb") == str(rows)
        lab.play("restore_postgresql", confirm_restore="lab", restore_action="cleanup")
        clone, options = create_staging_host(lab)
        yield interrupt_and_rerun(enable_ssh(clone), "clone", task, size, pgbackrest_repositories=[], **options)
        assert clone.sql("SELECT count(*) FROM filler", "orderdb") == str(rows)
        yield f"\nThe database has {size / MIB:,.0f} MiB, and its backup {stored / MIB:,.0f} MiB."
    finally:
        subprocess.run(["docker", "rm", "--force", "--volumes", f"{tree.lab}-node4"], check=False, capture_output=True)
        tree.make("lab-down")


@contextlib.contextmanager
def create_hosts_with_bucket(tree: Checkout, directory: Path, hosts: str = "") -> Iterator[tuple[Checkout, Lab]]:
    """Start bare hosts and MinIO. Yield the checkout with an inventory that names the bucket, and its lab."""
    os.environ.update(tree.environment, HOLDFAST_HOSTS=hosts)
    tree.make("lab-hosts", f"HOSTS={hosts}")
    lab = Lab.load()
    with object_stores.run_minio(object_stores.find_own_address(lab.addresses["node1"]), directory) as store:
        backups.install_store_ca(lab, store)
        bucket = {"name": "s3", **backups.build_s3_entry(store), "passphrase": PASSPHRASE}
        local = {"name": "main", "type": "host", "passphrase": PASSPHRASE}
        variables = {
            "pgbackrest_repositories": [bucket] if hosts else [local, bucket],
            "pgbackrest_process_max": PROCESSES,
        }
        (directory / "inventory.json").write_text(json.dumps({"all": {"vars": variables}}))
        try:
            yield replace(tree, more=(directory / "inventory.json",)), lab
        finally:
            tree.make("lab-down")


def create_backup(directory: Path, mib: int, rate: float) -> float:
    """Leave a backup in a bucket. Return the seconds until the first write if pgBackRest alone restores it at `rate` bytes per second."""
    with create_hosts_with_bucket(Checkout("source", ROOT, "disaster-source"), directory, "1") as (tree, lab):
        tree.play("playbooks/site.yml")
        lab.sql(RANDOM_ROWS.format(mib * 128), "orderdb")
        lab.hosts["node1"].check_output("systemctl stop 'holdfast-backup-*.timer'")
        # The first backup may still be running, and the archiver is behind. This one also expires the WAL of the load.
        backup = (
            "pgbackrest --stanza=lab --type=full --archive-timeout=600 --expire-auto --repo1-retention-full=1 backup"
        )
        lab.hosts["node1"].check_output(
            "runuser -u postgres -- timeout 900 sh -c %s", f"until {backup}; do sleep 2; done"
        )
        shutil.copytree(lab.secrets, directory / "secrets")
        limit_incoming_traffic(lab, "node1", rate)
        started = time.monotonic()
        lab.hosts["node1"].check_output("timeout 900 runuser -u postgres -- sh -ec %s", BARE)
        return time.monotonic() - started


@dataclass
class RecoveryObserver:
    """A client that writes from the first possible moment. waiting has the number of unarchived segments every two seconds."""

    lab: Lab
    started: float = field(default_factory=time.monotonic)
    first_write: float = 0
    redundancy: float = 0
    waiting: list[int] = field(default_factory=list)
    ended: threading.Event = field(default_factory=threading.Event)

    def write(self) -> None:
        """Write through PgBouncer until the observation ends."""
        login = {"host": self.lab.vip, "port": 6432, "dbname": "orderdb", "user": "orderuser", "connect_timeout": 2}
        certificate, key = self.lab.client_certificate
        while not self.ended.wait(0.25):
            # The playbook has yet to generate the secrets and start the servers.
            with contextlib.suppress(psycopg.Error, OSError):
                secrets = {
                    "password": self.lab.secret("postgresql_user_orderuser"),
                    "sslcert": certificate,
                    "sslkey": key,
                }
                with psycopg.connect(**login, **secrets, autocommit=True) as connection:
                    while not self.ended.wait(WRITE_PAUSE):
                        connection.execute(WRITE)
                        self.first_write = self.first_write or time.monotonic() - self.started

    def sample(self) -> None:
        """Record the state of the primary. Once both replicas stream, the final backups need no limit on the network."""
        waiting, streaming = map(int, self.lab.sql(STATE).split("|"))
        self.waiting.append(waiting)
        if streaming == 2 and not self.redundancy:
            self.redundancy = time.monotonic() - self.started
            for name in self.lab.all_hosts:
                limit_incoming_traffic(self.lab, name, None)


def observe_recovery(tree: Checkout, lab: Lab) -> RecoveryObserver:
    """Run disaster_recovery.yml under write load."""
    observer = RecoveryObserver(lab)
    with ThreadPoolExecutor() as pool:
        options = {"confirm_restore": "lab", "recovery_valkey": False}
        run = pool.submit(measure_playbook, tree, "disaster_recovery", changes=True, **options)
        writer = pool.submit(observer.write)
        try:
            while not run.done():
                # More frequent samples would take CPU time from the recovery that is being measured.
                time.sleep(2)
                if observer.first_write:
                    observer.sample()
        finally:
            observer.ended.set()
        writer.result()
        run.result()
    return observer


def measure_disaster(mib: int, seconds: float, commit: str) -> Iterator[str]:
    """Yield the lines of the table."""
    results, rate = {}, mib * MIB / seconds
    (ROOT / ".cache").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=ROOT / ".cache") as name, check_out_trees("disaster", commit) as trees:
        (source := Path(name, "source")).mkdir()
        bare = create_backup(source, mib, rate)
        for checkout in reversed(trees):
            # A recovery adds a timeline to the bucket. MinIO never changes a file in place.
            subprocess.run(["cp", "--archive", "--link", source, copy := Path(name, checkout.name)], check=True)
            with create_hosts_with_bucket(checkout, copy) as (tree, lab):
                # Installing the packages in advance would otherwise create another secret store than the one in the bucket.
                if tree.directory == ROOT:
                    shutil.copytree(copy / "secrets", lab.secrets)
                tree.play("playbooks/site.yml", "--tags=host")
                for host in lab.all_hosts:
                    limit_incoming_traffic(lab, host, rate)
                results[tree.name] = one = observe_recovery(tree, lab)
                print(f"{tree.name}: {bare=} {one.first_write=} {one.redundancy=} {one.waiting=}", file=sys.stderr)
    yield "| With | First write (s) | Ratio | Full redundancy (s) | Ratio | Most WAL segments waiting |\n|---|---|---|---|---|---|"
    yield f"| pgBackRest alone | {bare:.0f} | 1.00 | | | |"
    for label, one in results.items():
        first, redundancy = one.first_write / bare, one.redundancy / results[commit].redundancy
        yield f"| {label} | {one.first_write:.0f} | {first:.2f} | {one.redundancy:.0f} | {redundancy:.2f} | {max(one.waiting)} |"


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("case", choices=["interruptions", "disaster"])
    parser.add_argument("--mib", type=int, help="size of the database")
    parser.add_argument("--seconds", type=float, default=180)
    parser.add_argument("--commit", default="1dde22a7")
    options = parser.parse_args()
    print(f"{describe_machine()}.\n")
    if options.case == "disaster":
        lines = measure_disaster(options.mib or 3072, options.seconds, options.commit)
    else:
        lines = measure_interruptions(options.mib or 10240)
    for line in lines:
        print(line, flush=True)


if __name__ == "__main__":
    main()
