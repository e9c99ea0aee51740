# SPDX-License-Identifier: Apache-2.0
"""Off-site backups in S3, encrypted S3 and Azure Blob Storage."""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import packages
from support.backups import run as holdfast_backup
from support.faults.targets import Machine
from support.lab import Lab
from support.playbook import KILLS, create_seeded_random
from support.servers import object_stores
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)
CA = "/etc/holdfast/object-stores.pem"
BACKUPS = "/var/lib/holdfast/backup"
DUMP = ("run", "test", "--kind", "logical", "--options", '{"sections": ["globals"]}')
UPLOAD = ("run", "test-upload", "--kind", "upload")
EVERYWHERE = {"local": True, "s3": True, "secret": True, "azure": True}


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
