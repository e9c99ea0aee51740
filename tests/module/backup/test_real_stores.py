# SPDX-License-Identifier: Apache-2.0
"""Backups, off-site copies and locks on MinIO, SeaweedFS, Garage and OpenSSH."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup import runner
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes import recording, search
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical import logical_backup, restore
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical.restore_request import RestoreRequest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import earlier_state, physical_backup
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.jobs import BackupJob
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import (
    object_lock,
    offsite,
    store,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import command_options, heartbeat
from support.servers import real_stores
from support.servers.archived_cluster import run_archived_cluster
from support.servers.clock import note_time
from support.servers.postgresql import USER
from support.servers.real_stores import BUCKET, LOCK_DAYS, RealStore, run_store

pytestmark = pytest.mark.e2e_full


@pytest.fixture
def directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="holdfast-store-") as path:
        os.chmod(path, 0o755)
        yield Path(path)


def define_job(kind: str, **options: Any) -> BackupJob:
    return BackupJob("test", kind, "daily", options=options)


def configure_repository(server: RealStore, directory: Path) -> list[str]:
    """Return pgBackRest's options, as the role writes them."""
    path = f"{directory}/home/repository" if server.entry["type"] == "sftp" else "/lab"
    entry = {**server.entry, "number": 1, "key_directory": str(directory)}
    if (directory / "weed.log").exists():
        server.connect(real_stores.OWNER).create_bucket(Bucket="unversioned")
        entry["bucket"] = "unversioned"
    for name, content in command_options.build_sftp_files(entry).items():
        Path(name).write_text(content)
        shutil.chown(name, USER)
    options = {"type": entry["type"], "path": path, **command_options.build_storage_options(entry)}
    return [f"repo1-{name}={value}" for name, value in options.items()]


@pytest.mark.parametrize("kind", ["minio", "weed", "garage", "sshd"])
def test_backup_upload_retention_and_restore(kind: str, directory: Path) -> None:
    with (
        run_store(kind, directory) as server,
        run_archived_cluster(storage=configure_repository(server, directory)) as cluster,
    ):
        common = {**server.entry, "retention": {"logical": {"count": 1}}}
        targets = [
            {**common, "name": "plain", "prefix": "files/plain", "digest_key": "a key"},
            {**common, "name": "secret", "prefix": "files/secret", "crypt_password": "a passphrase"},
        ]
        context = BackupContext({**cluster.context.config, "offsite": targets})
        context.config["pgbackrest"]["repositories"][0]["retention_full"] = 1
        cluster.primary.query("CREATE DATABASE shop OWNER app")
        cluster.run_script("CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id", "shop")
        recording.record_names(context)
        for _round in range(2):
            (full,) = physical_backup.run_backup_job(context, define_job("pgbackrest", type="full")).labels[
                "postgresql"
            ]
            dump_job = define_job("logical", sections=["full"], databases=["shop"])
            (dump,) = logical_backup.run_dump_job(context, dump_job).labels["logical"]
            assert offsite.run_upload_job(context, define_job("upload")).message == "2 backup(s) uploaded"
        versions = server.list_versions() if kind in ("minio", "weed") else []
        assert runner.prune_backups(context, define_job("prune")).message == "2 deleted"
        assert not versions or len(server.list_versions()) >= len(versions)
        assert [backup.label for backup in physical_backup.read_catalog(context).backups] == [full]

        run = partial(physical_backup.run_pgbackrest, context)
        heartbeat.write_heartbeat(run, "lab", [1], "192.0.2.1")
        assert list(heartbeat.read_heartbeats(run, "lab", 1)) == ["192.0.2.1"]

        for target in offsite.load_targets(context):
            assert list(target.list_files("logical")) == [dump]
            offsite.verify_target_secret(target)
            shutil.rmtree(f"{context.backup_dir}/logical")
            target.download_backup("logical", dump, context.backup_dir)
            restore.run_restore(context, RestoreRequest("logical", "shop", target.name, password="unused"))
            assert cluster.primary.query("SELECT count(*) FROM orders", target.name) == 1000
        restore.run_restore(context, RestoreRequest("physical", "shop", "copy", password="unused"))
        assert cluster.primary.query("SELECT count(*) FROM orders", "copy") == 1000

        # A new backup host gets the names from the off-site copy.
        cluster.run_script("DROP TABLE orders", "shop")
        shutil.rmtree(f"{context.backup_dir}/{store.NAMES}")
        request = {
            "since": "1h",
            "until": "",
            "database": "shop",
            "table": "",
            "min_rows": 9,
            "limit": 9,
            "timeout": 60,
        }
        assert "DROP TABLE  shop  public.orders" in search.find_changes(context, request)["report"]


def test_sftp_server_with_another_host_key_is_rejected(directory: Path) -> None:
    with run_store("sshd", directory) as server:
        other = f"[127.0.0.1]:{server.entry['port']} {(directory / 'user.pub').read_text()}"
        target = offsite.RcloneLocation(
            BackupContext({"cluster": "lab"}), {**server.entry, "name": "far", "known_hosts": other}
        )
        with pytest.raises(OperationError, match="key mismatch"):
            offsite.list_names_under_prefix(target)


def verify_lock(server: RealStore, days: int = LOCK_DAYS) -> str:
    """Return why the lock is rejected."""
    try:
        object_lock.verify_lock({**server.entry, "lock_days": days}, "lab")
    except OperationError as error:
        assert error.remedy, error
        return error.problem
    return ""


@pytest.mark.parametrize(
    ("kind", "problem"), [("weed", ""), ("garage", "the access key has deleted a version that it had just written")]
)
def test_lock_is_verified(kind: str, problem: str, directory: Path) -> None:
    with run_store(kind, directory) as server:
        assert verify_lock(server) == problem
        assert verify_lock(RealStore({**server.entry, "is_repository": True})).startswith(
            problem or "the store reports a directory"
        )


def test_lock_on_minio_needs_the_documented_policy_and_retention(directory: Path) -> None:
    with run_store("minio", directory) as server:
        assert verify_lock(RealStore({**server.entry, "is_repository": True})) == ""
        assert "locks new versions for 37 days, but backups are needed for up to 38" in verify_lock(
            server, LOCK_DAYS + 1
        )
        for wrong in ({"key_secret": "wrong"}, {"ca_file": ""}, {"bucket": "missing"}):
            assert "cannot be verified" in verify_lock(RealStore(server.entry | wrong))
        policy = real_stores.read_documented_policy()
        bucket, objects, deny = policy["Statement"]
        for statements, problem in (
            ([bucket, objects], "can delete any version whose lock has ended"),
            ([{**bucket, "Action": ["s3:ListBucket"]}, objects, deny], "cannot read its configuration"),
            (
                [{**bucket, "Action": ["s3:*"]}, objects, {**deny, "Action": deny["Action"][:2]}],
                "can change the bucket's lock",
            ),
        ):
            server.set_minio_policy({**policy, "Statement": statements})
            assert problem in verify_lock(server)
    with pytest.raises(OperationError, match="cannot be verified") as outage:
        object_lock.verify_lock({**server.entry, "lock_days": 1}, "lab")
    assert not outage.value.remedy


@pytest.mark.parametrize("kind", ["minio", "weed"])
def test_earlier_state_is_copied_once(kind: str, directory: Path) -> None:
    with run_store(kind, directory) as server:
        client, large = server.connect(), directory / "large"
        large.write_bytes(os.urandom(20 << 20))
        # The ETag of a multipart upload is no checksum.
        offsite.RcloneLocation(BackupContext({}), {**server.entry, "name": "old", "prefix": "lab"}).run_rclone(
            "copy", "--s3-upload-cutoff=0", "--s3-disable-checksum", str(large), f"base:{BUCKET}/lab/backup"
        )
        files = {"backup/lab/backup.info": b"catalog", "empty": b"", offsite.OWNER_FILE: b"{}"}
        for name, content in files.items():
            client.put_object(Bucket=BUCKET, Key=f"lab/{name}", Body=content, ChecksumAlgorithm="CRC32")
        moment = note_time()
        client.put_object(Bucket=BUCKET, Key="lab/later", Body=b"later", ChecksumAlgorithm="CRC32")
        server.destroy_everything()

        def copy(path: str, at: str = moment, *, check_mode: bool = False, **previous: str) -> list[str]:
            entry = {**server.entry, "name": "s3", "own": True, "path": path}
            options = {"cluster": "lab", "repositories": [entry], "offsite": [], "backup_dir": str(directory)}
            return earlier_state.copy_destinations({**options, "names": ["s3"]}, at, previous, check_mode=check_mode)

        with pytest.raises(OperationError, match="must write to a new one"):
            copy("/lab")
        with pytest.raises(OperationError, match="unknown name s4"):
            copy("/new", s4="/lab")
        assert copy("/new", s3="") == []
        with pytest.raises(OperationError, match="had no backups at 2020"):
            copy("/new", "2020-01-01T00:00:00Z")
        assert (
            copy("/new", check_mode=True)
            == copy("/new")
            == [f"3 files (20 MiB) of locked/lab as of {moment} to locked/new"]
        )
        found = {
            one["Key"]: client.get_object(Bucket=BUCKET, Key=one["Key"])["Body"].read()
            for one in client.list_objects_v2(Bucket=BUCKET, Prefix="new/")["Contents"]
        }
        assert json.loads(found.pop(f"new/{earlier_state.ORIGIN_FILE}"))["is_complete"]
        assert found == {
            "new/backup/lab/backup.info": b"catalog",
            "new/empty": b"",
            "new/backup/large": large.read_bytes(),
        }
        assert copy("/new") == []
        with pytest.raises(OperationError, match="has a copy of locked/lab as of"):
            copy("/new", "2020-01-01T00:00:00Z")
