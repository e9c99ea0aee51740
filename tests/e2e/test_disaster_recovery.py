# SPDX-License-Identifier: Apache-2.0
"""disaster_recovery.yml rebuilds the cluster after its hosts and the secrets directory are deleted."""

from __future__ import annotations

import functools
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest
from support import backups, workload
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.playbook import KILLS, PlaybookRun, create_seeded_random
from support.servers import object_stores, valkey_load
from support.snapshots import create_hosts, wait_until_healthy

PLAYBOOK = "disaster_recovery"
KEYS = 2000
ARCHIVE_TIMEOUT = 60
# The phases in which the playbook can be killed: the play that starts each, and roughly how many seconds it lasts.
PHASES = {
    "Deploy etcd": 15,
    "Restore PostgreSQL": 25,
    "Restore Valkey": 4,
    "Deploy Patroni and PostgreSQL": 20,
    "Back up the restored cluster": 5,
}


@pytest.fixture
def options(lab: Lab) -> dict[str, Any]:
    """The variables of the recovery."""
    return {"confirm_restore": lab.cluster}


@pytest.fixture
def store(lab: Lab, tmp_path: Path) -> Iterator[object_stores.LockedStore]:
    """An empty S3 store on this machine."""
    with object_stores.run_locked_store(
        object_stores.find_own_address(lab.addresses["node1"]), tmp_path, ["s3:*"]
    ) as running:
        yield running


def back_up_valkey(lab: Lab, *arguments: str) -> None:
    """Back up the test keys, then write one more."""
    valkey_load.fill(7001, KEYS, 5, lab.valkey_login)
    backups.run(lab, "now", "--engines=valkey", *arguments)
    with valkey_load.connect_to_cluster(7001, lab.valkey_login) as client:
        client.set("after", "the backup")


def lose(lab: Lab, hosts: Iterable[str], after: float = 0) -> tuple[Ledger, float]:
    """Replace hosts with bare ones under a writer, and delete the secrets. Return the writer and a time that is archived.

    after is the number of seconds from that time to the loss.
    """
    with Ledger.reconnecting(lab) as ledger:
        assert eventually(lambda: len(ledger.acknowledged) >= 20, bool)
        archived = time.time()
        backups.run_pgbackrest(lab, "check")
        time.sleep(after)
        subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in hosts)], check=True)
    shutil.rmtree(lab.secrets)
    create_hosts(lab)
    return ledger, archived


def recover(lab: Lab, options: dict[str, Any]) -> PlaybookRun:
    """Run the recovery, and assert that it has restored Valkey and left a healthy cluster with the same credentials."""
    started = time.monotonic()
    done = lab.play(PLAYBOOK, **options)
    print(f"recovered in {time.monotonic() - started:.0f} s: {done.summary}")
    print(*(f"{one['play']['duration']['start']} {one['play']['name']}" for one in done.report["plays"]), sep="\n")
    assert "last commit at" in done.summary["postgresql"] and "(backup " in done.summary["postgresql"]
    assert done.summary["valkey"].startswith(f"{KEYS + 5:,} keys")
    lab.connect().close()
    assert valkey_load.find_missing_keys(7001, KEYS, 5, lab.valkey_login) == []
    with valkey_load.connect_to_cluster(7001, lab.valkey_login) as client:
        assert client.get("after") is None
    wait_until_healthy(lab)
    return done


def assert_converged(lab: Lab, options: dict[str, Any]) -> None:
    """Assert that no playbook finds anything left to do after the recovery."""
    workload.assert_check_passes(lab, "critical")
    workload.assert_unchanged(lab)
    workload.assert_rejected(lab, "Expected empty hosts", PLAYBOOK, **options)


@pytest.mark.e2e(PLAYBOOK, seconds=230, always=True)
def test_total_loss(lab: Lab, store: object_stores.LockedStore, options: dict[str, Any], tmp_path: Path) -> None:
    lab = backups.add_store(lab, store, tmp_path / "store.json")
    back_up_valkey(lab, "--upload")
    for listing in ("--repo=1 --recurse repo-ls", "--repo=2 --recurse repo-ls"):
        found = eventually(functools.partial(backups.run_pgbackrest, lab, listing), lambda names: "heartbeat-" in names)
        assert "heartbeat-" in found
    ledger, archived = lose(lab, lab.all_hosts)
    backups.install_store_ca(lab, store)
    # An off-site target has a copy of the secret store too.
    lost: dict[str, Any] = {"pgbackrest_repositories": [{"name": "main", "type": "host"}], "backup_offsite": []}
    workload.assert_rejected(lab, "cannot be read without", PLAYBOOK, **lost, **options)
    assert not lab.secrets.exists()

    recover(lab, options)
    # Both replicas have restored the backup themselves, from the bucket.
    logs = [host.check_output("journalctl --unit=patroni") for host in lab.hosts.values()]
    assert sum("replica has been created using pgbackrest" in log for log in logs) == 2
    assert [write for write in ledger.lost() if write.ended < archived] == []
    catalog = {(one["engine"], one["repository"]) for one in backups.run(lab, "catalog")["backups"]}
    assert catalog >= {("postgresql", "main"), ("postgresql", "s3"), ("valkey", "local"), ("valkey", "files")}


def test_interrupted_recovery_from_the_backup_host(lab: Lab, options: dict[str, Any]) -> None:
    back_up_valkey(lab)
    # The worst moment is just before archive_timeout closes a segment. The first timeout must have archived one by then.
    ledger, archived = lose(lab, lab.hosts, after=2 * ARCHIVE_TIMEOUT - 5)

    generator = create_seeded_random()
    for play in sorted(generator.sample(list(PHASES), min(KILLS, len(PHASES))), key=list(PHASES).index):
        interrupted = lab.interrupt(generator.uniform(0, PHASES[play]), PLAYBOOK, after=play, **options)
        print(interrupted)
        assert not interrupted.finished
    workload.assert_rejected(lab, "Rerun disaster_recovery.yml", "site")
    recover(lab, options)
    assert_converged(lab, options)
    lost = [write.ended for write in ledger.lost()]
    print(f"RPO: {max(lost, default=0) - min(lost, default=0):.0f} s")
    assert all(ended > archived + ARCHIVE_TIMEOUT - 5 for ended in lost)


def test_recovery_to_a_point_in_time(lab: Lab, options: dict[str, Any]) -> None:
    back_up_valkey(lab)
    target = lab.sql("CREATE TABLE marks AS SELECT 'before' AS name; SELECT now()", "orderdb")
    lab.sql("INSERT INTO marks VALUES ('after')", "orderdb")
    lose(lab, lab.hosts)
    lab.play(PLAYBOOK, "--check", **options)
    assert not lab.secrets.exists()

    options["restore_type"] = "time"
    too_early = lab.play(PLAYBOOK, expect="failure", restore_target="2001-01-01 00:00:00+00:00", **options)
    assert "No backup ended before" in too_early.failures
    closed = {"name": "s3", "type": "s3", "endpoint": "127.0.0.1", "port": 1, "uri_style": "path", "encrypt": False}
    both = [
        {"name": "main", "type": "host"},
        closed | dict.fromkeys(("bucket", "region", "key", "key_secret"), "never-sent-anywhere"),
    ]
    workload.assert_rejected(
        lab, "Cannot read repository 2", PLAYBOOK, confirm_restore="lab", pgbackrest_repositories=both
    )
    assert not lab.hosts["node1"].file("/etc/holdfast").exists
    # The replicas must not replay the old timeline beyond the target.
    options |= {"restore_target": f"{target}:00", "restore_parallel_replicas": "always"}
    recover(lab, options)
    for name, host in lab.hosts.items():
        assert lab.sql("SELECT name FROM marks", "orderdb", host=name) == "before"
        assert not re.search("pg_rewind|using copy_site", host.check_output("journalctl --unit=patroni"))
    assert_converged(lab, options)
    assert lab.sql("SELECT name FROM marks", "orderdb") == "before"


def test_drill_restores_the_offsite_copies(lab: Lab, store: object_stores.LockedStore, tmp_path: Path) -> None:
    lab = backups.add_store(lab, store, tmp_path / "store.json")
    back_up_valkey(lab)
    failed = lab.play("restore_drill", expect="failure", restore_drill_engines=["valkey"])
    assert "download from files (The target contains no Valkey backups" in failed.failures

    backups.run(lab, "now", "--engines=valkey", "--upload")
    lab.play("restore_drill")
    verified = {(one["engine"], one["repository"]) for one in backups.run(lab, "catalog")["backups"] if one["proved"]}
    assert verified == {("postgresql", "main"), ("postgresql", "s3"), ("valkey", "local"), ("valkey", "files")}
