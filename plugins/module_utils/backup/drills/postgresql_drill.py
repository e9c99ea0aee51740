# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore the newest physical PostgreSQL backup to an isolated local instance and verify it."""

from __future__ import annotations

import os
from collections.abc import Sequence

from ...errors import OperationError
from ...formatting import shorten_error
from ...host.progress.stall import UNLIMITED_PG_CTL_WAIT
from ...pgbackrest import recovery
from ...pgbackrest.repository import find_newest_backup
from ..physical import extension_checks, physical_backup, recoverability, temporary_instance
from ..scheduling import headroom
from ..scheduling.context import BackupContext
from ..scheduling.jobs import BackupJob
from ..storage import clock, service_user
from ..storage.verification import DrillCheck
from .drill_job import DrillResult

ENGINE = "postgresql"
PORT = 5434


def run_drill(context: BackupContext, job: BackupJob) -> list[DrillResult]:
    """Verify the newest backup in each of this host's repositories. A failure in one does not stop the others."""
    repositories, contents = physical_backup.list_host_repositories(context), physical_backup.read_catalog(context)
    if not repositories:
        raise OperationError("This host has no repository to restore from")
    results = []
    for repository in repositories:
        number, begin = repository["number"], clock.get_utc_time().timestamp()
        own = recoverability.filter_by_repository(contents, number)
        item = find_newest_backup(one for one in own.backups if one.system_identifier == contents.current[number])
        try:
            if item is None:
                raise OperationError(
                    f"repository {repository['name']}: {contents.errors.get(number, 'no backup found')}"
                )
            headroom.require_headroom(context, item.size)
            plan = physical_backup.plan_restore(
                context, own, recovery.RecoveryRequest(recovery.RecoveryTarget("latest"), label=item.label)
            )
            checks, rto, rpo = _restore_and_verify_backup(context, job, plan.arguments, begin)
        except OperationError as error:
            checks, rto, rpo = (DrillCheck("restore", False, shorten_error(error)),), None, None
        results.append(DrillResult(ENGINE, item.label if item else "", repository["name"], checks, rto, rpo))
    return results


def _restore_and_verify_backup(
    context: BackupContext, job: BackupJob, arguments: Sequence[str], begin: float
) -> tuple[tuple[DrillCheck, ...], float, float | None]:
    """Restore a backup, recover to the end of the archive and verify the data. Returns the checks, the RTO and the RPO."""
    parent = os.path.join(context.backup_dir, service_user.SERVERS_DIRECTORY)
    with temporary_instance.restore_instance(context, arguments, parent=parent, port=PORT) as server:
        is_promoted = server.client.fetch_value("SELECT NOT pg_is_in_recovery()")
        checks = [DrillCheck("recovery", is_promoted, "to the end of the archive")]
        # Time of the last commit according to the primary's clock. On an idle cluster, this can be old.
        last = server.client.fetch_value("SELECT extract(epoch FROM pg_last_xact_replay_timestamp())")
        for database in server.client.fetch_column("SELECT datname FROM pg_database WHERE datallowconn"):
            checks += extension_checks.check_extensions(server, database)
        checks.append(_run_amcheck(server))
        checks += [temporary_instance.run_probe_query(server, probe) for probe in job.options.get("probes", [])]
        if server.client.fetch_value("SHOW data_checksums") == "on":
            checks.append(_verify_checksums(server))
    rpo = max(0.0, begin - float(last)) if last else None
    return tuple(checks), server.restore_seconds, rpo


def _run_amcheck(server: temporary_instance.TemporaryInstance) -> DrillCheck:
    # With --all, the options of this connection also apply to the other databases.
    arguments = ["--progress", *server.client.build_cli_arguments(option="--maintenance-db")]
    arguments += ["--all", "--install-missing", "--heapallindexed", "--no-strict-names"]
    try:
        server.run_program("pg_amcheck", *arguments, progress="Checking all tables and indexes")
    except OperationError as error:
        return DrillCheck("pg_amcheck", False, shorten_error(error))
    return DrillCheck("pg_amcheck", True, "every table and index")


def _verify_checksums(server: temporary_instance.TemporaryInstance) -> DrillCheck:
    """Stop the server and verify all page checksums."""
    data = f"--pgdata={server.data_dir}"
    try:
        server.run_program("pg_ctl", data, "--mode=fast", "--wait", UNLIMITED_PG_CTL_WAIT, "stop")
        reported = server.run_program(
            "pg_checksums", "--check", "--progress", data, progress="Verifying page checksums"
        )
    except OperationError as error:
        return DrillCheck("pg_checksums", False, shorten_error(error))
    blocks = [line.strip() for line in reported.splitlines() if "locks scanned" in line]
    return DrillCheck("pg_checksums", True, "; ".join(blocks))
