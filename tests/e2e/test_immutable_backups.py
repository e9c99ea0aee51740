# SPDX-License-Identifier: Apache-2.0
"""Recovery from a real MinIO after an attack, a lock that Garage only pretends to have, and a repository on an SFTP server."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from support import backups
from support.lab import Lab, eventually
from support.servers import object_stores, real_stores, valkey_load
from support.servers.clock import note_time
from support.servers.real_stores import BUCKET, RealStore
from support.sites import create_staging_host
from support.snapshots import POSTGRESQL, create_hosts, wait_until_healthy

KEYS = 500
CA = "/etc/ssl/object-store.pem"


@contextlib.contextmanager
def run_store(lab: Lab, kind: str) -> Iterator[RealStore]:
    with tempfile.TemporaryDirectory(prefix="holdfast-store-") as directory:
        os.chmod(directory, 0o755)
        with real_stores.run_store(
            kind, Path(directory), object_stores.find_own_address(lab.addresses["node1"])
        ) as store:
            yield store


def install_ca(lab: Lab, store: RealStore) -> dict[str, Any]:
    """Return the store's keys for the inventory."""
    for host in lab.all_hosts.values():
        host.check_output("printf %%s %s > %s", Path(store.entry["ca_file"]).read_text(), CA)
    return {**store.entry, "ca_file": CA}


def include(lab: Lab, path: Path, **variables: Any) -> Lab:
    path.write_text(json.dumps({"all": {"vars": variables}}))
    return lab.including(path)


def declare_destinations(entry: dict[str, Any], suffix: str = "") -> dict[str, Any]:
    offsite = {"name": "files", "prefix": f"files{suffix}", "retention": {"valkey": {"days": 30}}}
    return {
        "pgbackrest_repositories": [{"name": "main", "type": "host"}, {"name": "s3", "path": f"/lab{suffix}", **entry}],
        "backup_offsite": [offsite | entry],
    }


def add_mark(lab: Lab, name: str) -> None:
    lab.sql(f"CREATE TABLE IF NOT EXISTS marks (name text); INSERT INTO marks VALUES ('{name}')", "orderdb")
    backups.run_pgbackrest(lab, "check")


def read_marks(lab: Lab) -> str:
    return lab.sql("SELECT string_agg(name, ', ') FROM marks", "orderdb")


def add_versions(store: RealStore, key: str) -> None:
    """Rewrite a file as often as a year of backups would. pgBackRest 2.55.1 cannot list more than 1,000 versions."""
    client = store.connect()
    content = client.get_object(Bucket=BUCKET, Key=key)["Body"].read()
    with ThreadPoolExecutor(4) as pool:
        list(
            pool.map(
                lambda _n: client.put_object(Bucket=BUCKET, Key=key, Body=content, ChecksumAlgorithm="CRC32"),
                range(1100),
            )
        )


def fail_over(lab: Lab) -> str:
    """Kill the primary's host, and return the new timeline in hexadecimal."""
    old = lab.leader()
    subprocess.run(["docker", "kill", f"{lab.name}-{old}"], check=True)
    query = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) WHERE NOT pg_is_in_recovery()"
    return eventually(lambda: "".join(lab.sql(query, host=name) for name in lab.hosts if name != old), bool)


def test_recovery_after_an_attacker_has_destroyed_the_hosts_and_the_bucket(lab: Lab, tmp_path: Path) -> None:
    with run_store(lab, "minio") as store:
        entry = {**install_ca(lab, store), "locked": True}
        original = include(lab, tmp_path / "original.json", **declare_destinations(entry))
        original.play("site", "--tags=host,pgbackrest,backup")
        lab.backup.check_output("systemctl start holdfast-backup-lock.service")
        valkey_load.fill(7001, KEYS, 5, lab.valkey_login)
        made = backups.run(lab, "now", "--upload")["made"]
        add_versions(store, "lab/backup/lab/backup.info")
        add_mark(lab, "before")
        moment = note_time()
        add_mark(lab, "after")
        history = f"lab/archive/lab/17-1/{fail_over(lab)}.history"
        assert eventually(lambda: store.list_versions(history), bool)
        subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
        shutil.rmtree(lab.secrets)
        store.destroy_everything()
        attacked = store.list_versions("lab/")
        assert len(attacked) > 1100

        create_hosts(lab)
        install_ca(lab, store)
        options: dict[str, Any] = {"restore_repository_time": moment, "restore_repository_paths": {"files": "files"}}
        failed = original.play("disaster_recovery", expect="failure", confirm_restore="lab", **options)
        assert "must write to a new one" in failed.failures
        lab = include(lab, tmp_path / "new.json", **declare_destinations(entry, "-2"))
        assert "Would copy" in lab.play("disaster_recovery", "--check", **options).stdout
        assert store.list_versions("lab-2/") == []
        started = time.monotonic()
        print(
            lab.play("disaster_recovery", confirm_restore="lab", **options).summary,
            f"{time.monotonic() - started:.0f} s",
        )
        assert read_marks(lab) == "before"
        assert valkey_load.find_missing_keys(7001, KEYS, 5, lab.valkey_login) == []
        lab.connect().close()
        wait_until_healthy(lab)
        backups.run(lab, "fetch", "files", "logical", made["logical"]["labels"]["logical"][-1])

        add_mark(lab, "recovered")
        lab.play("backup", backup_upload=True)
        lab.play(
            "restore_drill", backup_drill_probes=[{"database": "orderdb", "query": "SELECT count(*) = 2 FROM marks"}]
        )
        verified = {
            (one["engine"], one["repository"]) for one in backups.run(lab, "catalog")["backups"] if one["proved"]
        }
        assert verified >= {("postgresql", "s3"), ("valkey", "files")}
        assert store.list_versions("lab/") == attacked


@pytest.mark.snapshot(POSTGRESQL)
def test_locked_is_rejected_on_garage_and_an_earlier_state_is_cloned(lab: Lab, tmp_path: Path) -> None:
    with run_store(lab, "garage") as store:
        pretending = declare_destinations({**install_ca(lab, store), "locked": True})
        failed = lab.play("site", "--tags=host,pgbackrest,backup", expect="failure", **pretending)
        assert "locked is true, but the access key has deleted a version" in failed.failures
        assert "repo2" not in lab.backup.file("/etc/pgbackrest.conf").content_string
    with run_store(lab, "minio") as store:
        lab = include(lab, tmp_path / "minio.json", **declare_destinations(install_ca(lab, store)))
        lab.play("site", "--tags=host,pgbackrest,backup")
        add_mark(lab, "before")
        moment = note_time()
        add_mark(lab, "after")
        store.destroy_everything()
        assert_clone_has_marks(
            lab, store, "before", {"passphrase": lab.secret("pgbackrest_s3")}, restore_repository_time=moment
        )


def assert_clone_has_marks(lab: Lab, store: RealStore, marks: str, source: dict[str, str], **variables: Any) -> None:
    clone, options = create_staging_host(lab)
    entry = install_ca(clone, store) if store.entry["type"] == "s3" else store.entry
    clone.play("clone", **options | {"clone_source": {"cluster_name": "lab", **entry, **source}}, **variables)
    assert read_marks(clone) == marks
    assert not clone.hosts["node4"].file("/var/lib/postgresql-clone-source").exists


@pytest.mark.snapshot(POSTGRESQL)
def test_recovery_and_clone_from_an_sftp_server(lab: Lab, tmp_path: Path) -> None:
    with run_store(lab, "sshd") as store, tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o777)
        repositories = [{"name": "main", "type": "host"}, {"name": "far", "path": f"{directory}/lab", **store.entry}]
        offsite = [{"name": "files", **store.entry}]
        lab = include(lab, tmp_path / "sftp.json", pgbackrest_repositories=repositories, backup_offsite=offsite)
        done = lab.play("site", "--tags=host,pgbackrest,backup", "--diff", "-vvv")
        assert store.entry["private_key"].splitlines()[3] not in done.stdout + done.stderr
        backups.run(lab, "now", "--engines=logical", "--upload")
        add_mark(lab, "before")
        subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
        shutil.rmtree(lab.secrets)
        create_hosts(lab)
        lab.play("disaster_recovery", confirm_restore="lab")
        assert read_marks(lab) == "before"
        assert_clone_has_marks(
            lab, store, "before", {"path": f"{directory}/lab", "passphrase": lab.secret("pgbackrest_far")}
        )
