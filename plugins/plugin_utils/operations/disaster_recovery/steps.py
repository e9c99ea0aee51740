# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a disaster recovery, in addition to those of a restore. No I/O."""

from __future__ import annotations

import json
from typing import Any

from ..framework import JsonArgument, StepHost, Task, Tasks, Values, step
from ..restore_postgresql.steps import build_recovery_target

RECORD_PATH = "/etc/holdfast/recovery.json"


def build_restore_preview_args(member_plan: Values, options: Values, probes: list[Values]) -> dict[str, Any]:
    """Return the arguments for previewing the restore on any host. probes are those of the PostgreSQL hosts."""
    settings = member_plan["patroni"]["restore_options"]
    if not any(probe.get("patroni", {}).get("scope") for probe in probes):
        # Hosts on an isolated network can have the same addresses as the original cluster.
        settings = {**settings, "addresses": []}
    return {"step": ["preview"], "settings": settings, "restore": {"request": build_recovery_target(options)}}


@step("Copy the backups as they were at restore_repository_time")
def copy_earlier_backups(host: StepHost, time: str) -> Tasks:
    """Return what was `copied`."""
    if destinations := host.plan["checks"]["queries"].get("destinations"):
        backup = host.plan["backup"]
        options = JsonArgument({**destinations, "backup_dir": backup["dir"], "names": backup["destination_names"]})
        arguments = {"previous": host.options["restore_repository_paths"], "timeout": host.options["restore_timeout"]}
        yield Task("_backup_versions", {"destinations": options, "time": time, **arguments})


@step("Inspect the backup repositories")
def preview_restore(host: StepHost, arguments: Values) -> Tasks:
    """Return a `summary` of the backup in the repositories that the host accesses directly, or the `problem`."""
    if host.plan["pgbackrest"]["own_repositories"]:
        own = [entry for entry in host.plan["pgbackrest"]["repositories"] if entry["own"]]
        yield Task("_pgbackrest_restore", {**arguments, "sources": JsonArgument(own)})


@step("Fetch the latest Valkey backup")
def fetch_valkey_backup(_host: StepHost) -> Tasks:
    """Return the backup's details as `output`."""
    yield Task("_backup_command", {"arguments": ["fetch-valkey"]})


@step("Load the Valkey backup")
def restore_valkey(host: StepHost, record: Values) -> Tasks:
    """Return the `key_count` and the `label`."""
    arguments = {
        "client_cert": f"{host.plan['tls_dir']}/backup.pem",
        "nodes": host.plan["valkey"]["endpoints"],
        "cluster": host.plan["name"],
        "backup_dir": host.plan["backup"]["dir"],
        "label": record["valkey_backup"]["label"],
        # Applications that still have valid credentials may have written keys already.
        "existing": "replace",
    }
    yield Task("valkey_restore", {**host.plan["valkey"]["connection"], **arguments})


@step("Record the recovery progress")
def save_recovery_record(_host: StepHost, record: Values) -> Tasks:
    """Other playbooks refuse to run while the record exists."""
    yield Task("_service", {"files": [{"path": RECORD_PATH, "content": f"{json.dumps(record, sort_keys=True)}\n"}]})


@step("Delete the recovery state file")
def delete_recovery_record(_host: StepHost) -> Tasks:
    """This completes the recovery."""
    yield Task("_service", {"absent_paths": [RECORD_PATH]})
