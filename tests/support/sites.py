# SPDX-License-Identifier: Apache-2.0
"""Single-node clusters without a virtual IP or an application user, for the adoption and standby cluster tests."""

from __future__ import annotations

import functools
import subprocess
from typing import Any

import psycopg

from support import INVENTORIES
from support.lab import Lab
from support.ledger import TABLE, Ledger
from support.snapshots import create_hosts

EAST = INVENTORIES / "sites/east"
WEST = INVENTORIES / "sites/west"
STANDALONE = INVENTORIES / "sites/old"


def create_ledger(lab: Lab, *hosts: str) -> Ledger:
    """Return a superuser client that writes to the first of these hosts that accepts writes, through its Unix socket."""
    inspect = ["docker", "inspect", "--format", "{{.State.Pid}}", *(f"{lab.name}-{host}" for host in hosts)]
    processes = subprocess.run(inspect, capture_output=True, text=True, check=True).stdout.split()
    connect = functools.partial(
        psycopg.connect,
        host=",".join(f"/proc/{process}/root/run/postgresql" for process in processes),
        port=5432,
        user="postgres",
        dbname="postgres",
        target_session_attrs="read-write",
        connect_timeout=10,
        autocommit=True,
    )
    return Ledger(connect, reconnect=True)


def find_lost_writes(lab: Lab, writes: Ledger, host: str) -> set[int]:
    """Return the numbers of the acknowledged writes that a host does not have."""
    present = {int(line) for line in lab.sql(f"SELECT number FROM {TABLE}", host=host).splitlines()}
    return {write.number for write in writes.acknowledged} - present


def run_expecting_rejection(lab: Lab, playbook: str, **variables: Any) -> str:
    """Run a playbook that must fail without changing anything, and return its output."""
    done = lab.play(playbook, expect="failure", **variables)
    assert done.changes == {}
    return done.stdout


# Where staging_host() puts the repository.
MOUNT = "/srv/source"


def create_staging_host(lab: Lab) -> tuple[Lab, dict[str, Any]]:
    """Replace the lab with a bare host that has a writable copy of its repository. Return it and the variables of clone.yml."""
    clone = Lab.load([INVENTORIES / "sites/staging"])
    create_hosts(clone)
    source_host = "backup1" if "backup1" in lab.all_hosts else "node1"
    copy = f"docker cp {lab.name}-{source_host}:/var/lib/pgbackrest - | docker cp - {lab.name}-node4:/srv"
    subprocess.run(["bash", "-o", "pipefail", "-c", copy], check=True)
    subprocess.run(["docker", "kill", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
    clone.hosts["node4"].check_output(f"mv /srv/pgbackrest {MOUNT} && chmod -R a+rwX {MOUNT}")
    source = {"cluster_name": "lab", "type": "disk", "path": MOUNT, "passphrase": lab.secret("pgbackrest_main")}
    return clone, {"confirm_restore": "staging", "clone_source": source}
