# SPDX-License-Identifier: Apache-2.0
"""A lost host deletes the repository in an object store, and the store's owner takes that back (docs/backup.md)."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from lab_access import ROOT, Lab, ansible_playbook, changes, patroni_leader

sys.path.insert(0, str(ROOT / "tests"))
import object_stores

SITE = ("playbooks/site.yml", "--tags", "pgbackrest")
NUMBER = 2
CA = "/etc/holdfast/object-stores.pem"


def allowed() -> list[str]:
    """Return what docs/backup.md lets the key of the hosts do."""
    told = re.search(r"In S3 allow(.*?)and nothing else", (ROOT / "docs/backup.md").read_text(), re.DOTALL)
    assert told
    return re.findall(r"`(s3:\w+)`", told[1])


def repositories(store: object_stores.LockedStore) -> str:
    """Return the declaration of the lab's own repository and, beside it, one in the store."""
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
    return json.dumps({"pgbackrest_repositories": [{"name": "main", "type": "host"}, locked]})


@pytest.fixture
def store(lab: Lab, tmp_path: Path) -> Iterator[object_stores.LockedStore]:
    """A store that the cluster archives to; afterwards the lab is as before."""
    with object_stores.locked(object_stores.own_address(lab.addresses["node1"]), tmp_path, allowed()) as running:
        for host in (*lab.hosts.values(), lab.backup):
            host.check_output(f"cat > {CA} <<'END'\n{running.ca_file.read_text()}END")
        try:
            changes(ansible_playbook(*SITE, "--extra-vars", repositories(running)))
            yield running
        finally:
            changes(ansible_playbook(*SITE))


def pgbackrest(host: Any, cluster: str, command: str, *options: str, keys: list[str] | None = None) -> str:
    """Run pgBackRest on the repository in the store, as its user does; keys replace those of the hosts."""
    names = (f"PGBACKREST_REPO{NUMBER}_S3_KEY", f"PGBACKREST_REPO{NUMBER}_S3_KEY_SECRET")
    other = [f"{name}={key}" for name, key in zip(names, keys, strict=True)] if keys else []
    words = ("env", *other, "pgbackrest", f"--stanza={cluster}", f"--repo={NUMBER}", *options, command)
    output: str = host.check_output("runuser -u postgres -- " + " ".join(f"'{word}'" for word in words))
    return output


def backups(lab: Lab, *options: str, keys: list[str] | None = None) -> list[str]:
    """Return the labels of the backups in the store."""
    told = json.loads(pgbackrest(lab.backup, lab.cluster, "info", "--output=json", *options, keys=keys))
    return [backup["label"] for stanza in told for backup in stanza["backup"]]


def pull(store: object_stores.LockedStore, folder: Path) -> set[bytes]:
    """Run the command of docs/backup.md on this machine; return the contents of all files of the copy."""
    (command,) = re.findall(r"^rclone sync .*", (ROOT / "docs/backup.md").read_text(), re.MULTILINE)
    key, secret = store.keys["hosts"]
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": f"https://{store.address}:{store.port}"}
    remote |= {"ACCESS_KEY_ID": key, "SECRET_ACCESS_KEY": secret}
    settings = {f"RCLONE_CONFIG_STORE_{name}": value for name, value in remote.items()}
    settings |= {"PATH": os.environ["PATH"], "HOME": str(folder), "RCLONE_CA_CERT": str(store.ca_file)}
    subprocess.run(["sh", "-c", command.replace("BUCKET", "locked")], cwd=folder, env=settings, check=True)
    return {path.read_bytes() for path in (folder / "copy").rglob("*") if path.is_file()}


def test_what_a_host_deletes_comes_back(lab: Lab, store: object_stores.LockedStore, tmp_path: Path) -> None:
    for host in lab.hosts.values():
        assert store.keys["hosts"][1] not in host.file("/etc/pgbackrest.conf").content_string
    pgbackrest(lab.backup, lab.cluster, "backup", "--type=full")
    made = backups(lab)
    assert len(made) == 1
    pulled = pull(store, tmp_path)
    moment = lab.backup.check_output("date --utc '+%F %T+00'")
    # The store keeps whole seconds.
    time.sleep(2)

    # Whoever has taken the primary's host over deletes the repository, and then tries to delete for good what the store still has.
    lost = lab.hosts[patroni_leader(lab)]
    lost.check_output("runuser -u postgres -- pgbackrest --stanza=%s stop", lab.cluster)
    try:
        pgbackrest(lost, lab.cluster, "stanza-delete", "--force")
    finally:
        lost.check_output("runuser -u postgres -- pgbackrest --stanza=%s start", lab.cluster)
    assert backups(lab) == []
    assert pulled and pulled <= pull(store, tmp_path)
    versions = store.ask("versions", "owner")
    assert store.ask("erase", "hosts", versions).strip() == "0"
    assert store.ask("versions", "owner") == versions

    assert backups(lab, f"--repo-target-time={moment}", keys=store.keys["owner"]) == made
    hidden = store.ask("undelete", "owner").strip()
    assert backups(lab) == made
    assert "status: ok" in pgbackrest(lab.backup, lab.cluster, "verify", "--output=text", "--verbose")
    lab.backup.check_output(f"runuser -u postgres -- pgbackrest --stanza={lab.cluster} check")
    print(f"{len(json.loads(versions))} versions, {hidden} objects hidden by the host, none lost")
