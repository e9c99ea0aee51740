# SPDX-License-Identifier: Apache-2.0
"""The backup programs of the lab's backup host."""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import Any

from support.lab import Lab
from support.servers.object_stores import LockedStore

DIRECTORY = "/var/lib/holdfast/backup"
REPOSITORY = "/var/lib/pgbackrest"


def build_job_arguments(kind: str, **options: Any) -> tuple[str, ...]:
    """Return the arguments that run a job which is not in the schedule."""
    return ("run", "test", "--kind", kind, "--options", json.dumps(options))


def run(lab: Lab, *arguments: str) -> Any:
    """Run holdfast-backup and return its JSON output."""
    return json.loads(lab.backup.check_output(shlex.join(("holdfast-backup", *arguments))))


def run_expecting_error(lab: Lab, *arguments: str) -> str:
    """Run holdfast-backup, assert that it fails without a traceback, and return its message."""
    done = lab.backup.run(shlex.join(("holdfast-backup", *arguments)))
    assert done.rc == 1, done.stdout + done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return str(done.stderr)


def run_pgbackrest(lab: Lab, arguments: str) -> str:
    """Run pgBackRest for the lab's stanza and return its output."""
    return str(lab.backup.check_output(f"runuser -u postgres -- pgbackrest --stanza={lab.cluster} {arguments}"))


def build_s3_entry(store: LockedStore, user: str = "hosts") -> dict[str, Any]:
    """Return the keys of a repository or off-site target in a store, with the credentials of `hosts` or `owner`."""
    key, secret = store.keys[user]
    place = {"type": "s3", "bucket": "locked", "endpoint": store.address, "port": store.port, "region": "us-east-1"}
    return {**place, "uri_style": "path", "key": key, "key_secret": secret, "ca_file": "/etc/ssl/object-store.pem"}


def install_store_ca(lab: Lab, store: LockedStore) -> None:
    """Copy a store's CA to every host."""
    for host in lab.all_hosts.values():
        host.check_output("printf %%s %s > %s", store.ca_file.read_text(), build_s3_entry(store)["ca_file"])


def add_store(lab: Lab, store: LockedStore, inventory: Path, user: str = "hosts") -> Lab:
    """Add a store as a second repository and as the off-site target, and return the lab with that inventory."""
    variables = {
        "pgbackrest_repositories": [{"name": "main", "type": "host"}, {"name": "s3", **build_s3_entry(store, user)}],
        "backup_offsite": [{"name": "files", "prefix": "files", **build_s3_entry(store, user)}],
    }
    inventory.write_text(json.dumps({"all": {"vars": variables}}))
    lab = lab.including(inventory)
    install_store_ca(lab, store)
    lab.play("site", "--tags=host,pgbackrest,backup")
    return lab


def retain_two_full_backups(lab: Lab, directory: Path) -> Lab:
    """Replace the default retention, under which no backup expires during a test, and return the lab with that inventory."""
    variables = {"pgbackrest_repositories": [{"name": "main", "type": "host", "retention_full": 2}]}
    (directory / "retention.json").write_text(json.dumps({"all": {"vars": variables}}))
    lab = lab.including(directory / "retention.json")
    for tier in ("pgbackrest", "backup_schedule"):
        lab.play(f"_site/{tier}")
    return lab
