# SPDX-License-Identifier: Apache-2.0
"""Off-site backups in S3, encrypted S3 and Azure Blob Storage, and recovery of a deleted repository with S3 Object Lock."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import ROOT, packages
from support.backups import run as holdfast_backup
from support.faults.targets import Machine
from support.lab import Lab
from support.playbook import KILLS, create_seeded_random
from support.servers import object_stores
from support.snapshots import POSTGRESQL
from testinfra.host import Host

pytestmark = pytest.mark.snapshot(POSTGRESQL)
CA = "/etc/holdfast/object-stores.pem"
BACKUPS = "/var/lib/holdfast/backup"
DUMP = ("run", "test", "--kind", "logical", "--options", '{"sections": ["globals"]}')
UPLOAD = ("run", "test-upload", "--kind", "upload")
EVERYWHERE = {"local": True, "s3": True, "secret": True, "azure": True}
# pgBackRest's number for the repository with Object Lock.
LOCKED = 2


def destinations(stores: object_stores.ObjectStores) -> list[dict[str, Any]]:
    """Return backup_offsite with three destinations."""
    s3 = {
        "type": "s3",
        "endpoint": stores.address,
        "port": stores.s3_port,
        "region": "us-east-1",
        "key": object_stores.S3_KEY,
        "key_secret": object_stores.S3_KEY,
        "ca_file": CA,
    }
    plain = {"encrypt": False}
    azure = {
        "name": "azure",
        "type": "azure",
        "account": object_stores.AZURE_ACCOUNT,
        "key": object_stores.AZURE_KEY,
        "container": object_stores.BUCKET,
        "endpoint": stores.address,
        "port": stores.azure_port,
        "uri_style": "path",
        "ca_file": CA,
    }
    secret = {"bucket": object_stores.SECOND_BUCKET, "crypt_password": "the passphrase of a test", "verify": "checksum"}
    return [
        {"name": "s3", "bucket": object_stores.BUCKET, **plain, **s3},
        {"name": "secret", **secret, **s3},
        {**plain, **azure},
    ]


@pytest.fixture
def stores(lab: Lab, tmp_path: Path) -> Iterator[Path]:
    """The data directory of running object stores, which the backup host uploads to."""
    packages.require("npm=npm", "node=nodejs")
    with object_stores.run_stores(object_stores.find_own_address(lab.addresses["node1"]), tmp_path) as running:
        lab.backup.check_output(f"cat > {CA} <<'END'\n{running.ca}END")
        # The S3 emulator's fixed key is too short for the preflight.
        lab.play(
            "site", "--tags=host,backup", backup_offsite=destinations(running), preflight_skip_rules=["weak_secret"]
        )
        yield tmp_path


def copies(lab: Lab, label: str) -> dict[str, bool]:
    """Return the repositories that list a backup, and whether each copy is complete."""
    backups = holdfast_backup(lab, "catalog")["backups"]
    return {entry["repository"]: entry["good"] for entry in backups if entry["label"] == label}


def assert_backup_is_uploaded_encrypted_and_fetched(lab: Lab, stores: Path) -> None:
    label = holdfast_backup(lab, *DUMP)["labels"]["logical"][0]
    holdfast_backup(lab, *UPLOAD)
    assert copies(lab, label) == EVERYWHERE
    assert holdfast_backup(lab, *UPLOAD)["message"] == "0 backup(s) uploaded"
    lab.backup.check_output(f"cp -a {BACKUPS}/logical/{label} /tmp/{label}")
    for name in ("secret", "azure", "s3"):
        lab.backup.check_output(f"rm -r {BACKUPS}/logical/{label}")
        holdfast_backup(lab, "fetch", name, "logical", label)
        lab.backup.check_output(f"diff -r {BACKUPS}/logical/{label} /tmp/{label}")

    # The encrypted bucket does not reveal file names.
    names = [str(path.relative_to(stores / "s3")) for path in (stores / "s3").rglob("*")]
    plain = [name for name in names if name.startswith(f"{object_stores.BUCKET}/")]
    encrypted = [name for name in names if name.startswith(f"{object_stores.SECOND_BUCKET}/")]
    assert [name for name in plain if "globals.sql" in name]
    assert encrypted
    assert not [name for name in encrypted if "globals" in name or "logical" in name or "manifest" in name]


def assert_incomplete_upload_is_never_listed(lab: Lab) -> None:
    random = create_seeded_random()
    completed = 0
    for kill in range(KILLS):
        label = holdfast_backup(lab, *DUMP)["labels"]["logical"][0]
        unit = f"test-upload-{kill}.service"
        lab.backup.check_output(f"systemd-run --quiet --unit={unit} holdfast-backup {shlex.join(UPLOAD)}")
        time.sleep(random.uniform(0.2, 6))
        lab.backup.run(f"systemctl kill --signal=KILL {unit}; systemctl reset-failed {unit}")
        found = copies(lab, label)
        completed += len(found) - 1
        assert all(found.values()), found
    holdfast_backup(lab, *UPLOAD)
    assert copies(lab, label) == EVERYWHERE
    print(f"{KILLS} uploads killed; {completed} copies were already complete")


def assert_unreachable_store_is_reported(lab: Lab) -> None:
    rule = f"OUTPUT -p tcp --dport {object_stores.AZURE_PORT} -j REJECT --reject-with tcp-reset".split()
    backup = Machine("backup1", f"{lab.name}-backup1", "")
    backup.run_in_network("iptables", "-A", *rule)
    catalog = holdfast_backup(lab, "catalog")
    assert catalog["repositories"]["azure"]
    assert catalog["repositories"]["s3"] == ""
    unreachable = [item["where"] for item in catalog["findings"] if item["rule"] == "backup_repository_unreachable"]
    assert unreachable == ["azure"]
    backup.run_in_network("iptables", "-D", *rule)
    assert holdfast_backup(lab, "catalog")["repositories"]["azure"] == ""


def test_uploads_survive_interruptions_and_an_unreachable_store(lab: Lab, stores: Path) -> None:
    assert_backup_is_uploaded_encrypted_and_fetched(lab, stores)
    assert_incomplete_upload_is_never_listed(lab)
    assert_unreachable_store_is_reported(lab)


def documented_actions() -> list[str]:
    """Return the S3 actions that docs/backup.md allows for the hosts' access key."""
    found = re.search(r"(`s3:ListBucket`[^.]*)", (ROOT / "docs/backup.md").read_text())
    assert found
    return re.findall(r"`(s3:\w+)`", found[1])


def repositories(store: object_stores.LockedStore) -> list[dict[str, Any]]:
    """Return pgbackrest_repositories with the lab's repository and a second one in the store."""
    key, secret = store.keys["hosts"]
    locked = {
        "name": "locked",
        "type": "s3",
        "locked": True,
        "host": "backup1",
        "bucket": "locked",
        "endpoint": store.address,
        "port": store.port,
        "region": "us-east-1",
        "uri_style": "path",
        "key": key,
        "key_secret": secret,
        "ca_file": CA,
    }
    return [{"name": "main", "type": "host"}, locked]


@pytest.fixture
def store(lab: Lab, tmp_path: Path) -> Iterator[object_stores.LockedStore]:
    """An S3 store with Object Lock, which the cluster archives to."""
    packages.require("rclone=rclone")
    address = object_stores.find_own_address(lab.addresses["node1"])
    with object_stores.run_locked_store(address, tmp_path, documented_actions()) as running:
        for host in lab.all_hosts.values():
            host.check_output(f"cat > {CA} <<'END'\n{running.ca_file.read_text()}END")
        lab.play("site", "--tags", "pgbackrest", pgbackrest_repositories=repositories(running))
        yield running


def pgbackrest(host: Host, cluster: str, command: str, *options: str, keys: list[str] | None = None) -> str:
    """Run pgBackRest as postgres on the locked repository, optionally with other S3 credentials."""
    names = (f"PGBACKREST_REPO{LOCKED}_S3_KEY", f"PGBACKREST_REPO{LOCKED}_S3_KEY_SECRET")
    other = [f"{name}={key}" for name, key in zip(names, keys, strict=True)] if keys else []
    words = ("env", *other, "pgbackrest", f"--stanza={cluster}", f"--repo={LOCKED}", *options, command)
    output: str = host.check_output("runuser -u postgres -- " + shlex.join(words))
    return output


def backups(lab: Lab, *options: str, keys: list[str] | None = None) -> list[str]:
    """Return the labels of the backups in the store."""
    stanzas = json.loads(pgbackrest(lab.backup, lab.cluster, "info", "--output=json", *options, keys=keys))
    return [backup["label"] for stanza in stanzas for backup in stanza["backup"]]


def pull(store: object_stores.LockedStore, directory: Path) -> set[bytes]:
    """Copy the bucket with the rclone command from docs/backup.md, and return the contents of all copied files."""
    (command,) = re.findall(r"^rclone sync .*", (ROOT / "docs/backup.md").read_text(), re.MULTILINE)
    key, secret = store.keys["hosts"]
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": f"https://{store.address}:{store.port}"}
    remote |= {"ACCESS_KEY_ID": key, "SECRET_ACCESS_KEY": secret}
    settings = {f"RCLONE_CONFIG_STORE_{name}": value for name, value in remote.items()}
    settings |= {"PATH": os.environ["PATH"], "HOME": str(directory), "RCLONE_CA_CERT": str(store.ca_file)}
    subprocess.run(["sh", "-c", command.replace("BUCKET", "locked")], cwd=directory, env=settings, check=True)
    return {path.read_bytes() for path in (directory / "copy").rglob("*") if path.is_file()}


def test_repository_deleted_by_a_compromised_host_is_recovered(
    lab: Lab, store: object_stores.LockedStore, tmp_path: Path
) -> None:
    for host in lab.hosts.values():
        assert store.keys["hosts"][1] not in host.file("/etc/pgbackrest.conf").content_string
    pgbackrest(lab.backup, lab.cluster, "backup", "--type=full")
    labels = backups(lab)
    assert len(labels) == 1
    pulled = pull(store, tmp_path)
    moment = lab.backup.check_output("date --utc '+%F %T+00'")
    # The store's timestamps have a resolution of one second.
    time.sleep(2)

    # An attacker on the primary's host deletes the repository, then tries to delete the object versions.
    compromised = lab.hosts[lab.leader()]
    compromised.check_output("runuser -u postgres -- pgbackrest --stanza=%s stop", lab.cluster)
    pgbackrest(compromised, lab.cluster, "stanza-delete", "--force")
    compromised.check_output("runuser -u postgres -- pgbackrest --stanza=%s start", lab.cluster)
    assert backups(lab) == []
    assert pulled and pulled <= pull(store, tmp_path)
    versions = store.run_command("versions", "owner")
    assert store.run_command("erase", "hosts", versions).strip() == "0"
    # The primary's heartbeat keeps adding versions.
    remaining = json.loads(store.run_command("versions", "owner"))
    assert [version for version in json.loads(versions) if version not in remaining] == []

    assert backups(lab, f"--repo-target-time={moment}", keys=store.keys["owner"]) == labels
    hidden = store.run_command("undelete", "owner").strip()
    assert backups(lab) == labels
    assert "status: ok" in pgbackrest(lab.backup, lab.cluster, "verify", "--output=text", "--verbose")
    lab.backup.check_output(f"runuser -u postgres -- pgbackrest --stanza={lab.cluster} check")
    print(f"{len(json.loads(versions))} versions, {hidden} objects hidden by the host, none lost")
