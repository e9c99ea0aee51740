#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rehearse a PostgreSQL major upgrade on a restored backup."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_upgrade_rehearsal
short_description: Rehearse a PostgreSQL major upgrade using the latest backup
author: The holdfast.persistence authors (@holdfast)
description:
  - Restores the latest physical backup to an isolated instance on this host, upgrades it with C(pg_upgrade), and then deletes the instance.
  - The result is stored with the restore drill results. An interrupted rehearsal is recorded as failed.
  - In check mode, only returns a C(problem) unless the last rehearsal succeeded and is less than 24 hours old.
options:
  version:
    description: Target major version.
    type: int
    required: true
  bin_dir:
    description: Directory containing the target version's binaries.
    type: path
    required: true
  stall_timeout:
    description: Number of seconds without progress after which the rehearsal fails.
    type: int
    default: 3600
  probes:
    description: Queries to run after the upgrade. Each must return C(t).
    type: list
    elements: dict
    default: []
    suboptions:
      database:
        description: Name of the database.
        type: str
        default: postgres
      query:
        description: SQL query that returns a single boolean value.
        type: str
        required: true
"""

EXAMPLES = r"""
# Private module.
"""

import os
from functools import partial
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.physical import physical_backup, temporary_instance
from ..module_utils.backup.scheduling import context as contexts
from ..module_utils.backup.scheduling.context import BackupContext
from ..module_utils.backup.storage import clock, service_user, store, verification
from ..module_utils.errors import OperationError
from ..module_utils.host.progress.stall import fail_if_stalled
from ..module_utils.pgbackrest.repository import find_newest_backup
from ..module_utils.postgresql_upgrade.rehearsal import RehearsalResult, rehearse_upgrade
from ..module_utils.postgresql_upgrade.server import PostgresServer
from ..module_utils.postgresql_upgrade.step_runner import STALL_REMEDY

# Distinct from the port used by restore drills.
PORT = 5435


def inspect_last_rehearsal(version: int) -> dict[str, Any]:
    """Check previous rehearsal results. A host without backup jobs has none. Raises OperationError."""
    found, _unreadable = (
        store.read_verifications(contexts.load_backup_context().backup_dir)
        if os.path.exists(contexts.CONFIG)
        else ([], [])
    )
    return {"problem": verification.find_upgrade_drill_problem(found, version, clock.get_utc_time().timestamp())}


def record_rehearsal_result(
    context: BackupContext, label: str, version: int, problem: str, stop: float | None = None
) -> None:
    """Record the rehearsal result for a backup. stop is the estimated downtime in seconds. Raises OperationError, OSError."""
    verdict, checks = "failed" if problem else "proved", (verification.DrillCheck("upgrade", not problem, problem),)
    name = verification.format_upgrade_drill_name(version)
    proof = verification.VerificationRecord(
        verification.UPGRADE, label, name, clock.format_current_time(), verdict, rto_seconds=stop, checks=checks
    )
    with service_user.run_as_backup_user(context.backup_dir):
        store.write_verification(context.backup_dir, proof)


def restore_and_upgrade(context: BackupContext, arguments: list[str], params: dict[str, Any]) -> RehearsalResult:
    """Restore a backup with the given pgBackRest arguments and upgrade it. Raises OperationError, OSError."""
    parent = os.path.join(context.backup_dir, service_user.SERVERS_DIRECTORY)
    with (
        fail_if_stalled(params["stall_timeout"], "The rehearsal", STALL_REMEDY, [parent]),
        temporary_instance.restore_instance(context, arguments, parent=parent, port=PORT) as found,
    ):
        where = (temporary_instance.USER, found.directory, found.port)
        version = int(found.client.fetch_value("SHOW server_version_num")) // 10000
        old = PostgresServer(
            version, found.data_dir, found.bin_dir, *where, os.path.join(found.directory, "postgresql.conf")
        )
        new = PostgresServer(params["version"], os.path.join(found.directory, "new"), params["bin_dir"], *where)
        return rehearse_upgrade(old, new, params["probes"], os.cpu_count() or 1)


def rehearse_latest_backup(context: BackupContext, params: dict[str, Any]) -> dict[str, Any]:
    """Rehearse the upgrade on the latest backup, then record and return the result. Raises OperationError, OSError."""
    own = [item for item in context.require_config_section("pgbackrest")["repositories"] if item["own"]]
    if not own:
        raise OperationError("this host has no repository to restore from", "Run the rehearsal on the backup host.")
    number = own[0]["number"]
    backup = find_newest_backup(
        [item for item in physical_backup.inspect_repository(context, number).backups if item.repository == number]
    )
    if backup is None:
        raise OperationError(f"repository {own[0]['name']} has no backup", "Run backup.yml to create one.")
    record = partial(record_rehearsal_result, context, backup.label, params["version"])
    with contexts.hold_host_lock("drill", 60, "an upgrade rehearsal"):
        record("the rehearsal did not complete")
        try:
            done = restore_and_upgrade(context, [f"--repo={number}", f"--set={backup.label}", "--type=default"], params)
        except (OperationError, OSError) as error:
            record(str(error))
            raise
        record("", round(done.downtime, 1))
    seconds = {"sort": round(done.reindex_seconds, 1), "stop": round(done.downtime, 1)}
    return {"backup": backup.label, "seconds": seconds, "indexes": done.index_count}


def main() -> None:
    """Run the module."""
    probe = {"database": {"type": "str", "default": "postgres"}, "query": {"type": "str", "required": True}}
    module = AnsibleModule(
        argument_spec={
            "version": {"type": "int", "required": True},
            "bin_dir": {"type": "path", "required": True},
            "stall_timeout": {"type": "int", "default": 3600},
            "probes": {"type": "list", "elements": "dict", "default": [], "options": probe},
        },
        supports_check_mode=True,
    )
    try:
        if module.check_mode:
            module.exit_json(changed=False, **inspect_last_rehearsal(module.params["version"]))
        module.exit_json(changed=True, **rehearse_latest_backup(contexts.load_backup_context(), module.params))
    except (OperationError, OSError) as error:
        module.fail_json(msg=f"The upgrade rehearsal failed or could not run (the cluster was not changed): {error}")


if __name__ == "__main__":
    main()
