# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore a database, individual tables or roles from a dump, or from a physical backup through a temporary server."""

from __future__ import annotations

import glob
import os
import shutil
import tempfile
from collections.abc import Sequence
from typing import Any

from ...errors import OperationError
from ...host.progress.stall import fail_if_stalled
from ...pgbackrest import archiver, recovery
from ..physical import extension_checks, physical_backup, temporary_instance
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext
from ..storage import service_user, store
from . import logical_backup
from .dump_loader import TargetServer, build_target_server, load_dump, load_roles
from .restore_request import RestoreRequest

SCRATCH = "scratch"
_PREFIX = "restore-"
_CURRENT_LSN = "SELECT pg_current_wal_lsn() - '0/0'"


def run_restore(context: BackupContext, request: RestoreRequest, check: bool = False) -> dict[str, Any]:
    """Run a restore and return a summary. With check, only validate the request. Raises OperationError."""
    leader = contexts.wait_for_leader(context, 30).leader
    if leader is None:
        raise OperationError("The cluster currently has no leader. Retry the restore")
    server = build_target_server(context, leader.host, request.password)
    if request.source == "physical":
        return _restore_physical_backup(context, request, server, check)
    dump = _find_dump(context, request)
    if dump.manifest is None:
        raise OperationError(f"{dump.path} no longer has a manifest. Choose another backup")
    done = {"label": dump.label, "from": dump.path, "primary": leader.name, "check": check}
    if request.kind == "globals":
        return {**done, **load_roles(server, request, os.path.join(dump.path, logical_backup.GLOBALS), check)}
    directory = os.path.join(dump.path, logical_backup.DUMP)
    loaded = load_dump(server, request, directory, dump.manifest.extras.get("properties") or {}, check)
    unlogged = dump.manifest.extras.get("unlogged") or []
    warnings = [*loaded.get("warnings", ()), *_list_unlogged_table_warnings(request, unlogged, "a dump from a replica")]
    return {**done, **loaded, "warnings": warnings}


def _find_dump(context: BackupContext, request: RestoreRequest) -> store.StoredBackup:
    """Return the requested dump after verifying its checksums."""
    known = [
        item
        for item in store.list_backups(context.backup_dir, logical_backup.ENGINE)
        if item.manifest
        and not item.problems
        and item.manifest.kind == request.kind
        and item.manifest.extras.get("database", "") == request.database
    ]
    labels = ", ".join(item.label for item in known[-5:]) or "none"
    subject = f"a {request.kind} dump of {request.database}" if request.database else "a globals dump"
    wanted = [item for item in known if item.label == request.label] if request.label else known[-1:]
    if not wanted:
        problem = _describe_dump_problem(context, request.label)
        missing = f"{request.label} was not found" if request.label else "none exists"
        raise OperationError(
            f"Cannot restore {subject}: {problem or missing}. Valid dumps: {labels}. Nothing was changed"
        )
    deep = store.inspect_backup(context.backup_dir, logical_backup.ENGINE, wanted[0].label, deep=True)
    if deep.problems:
        raise OperationError(f"{deep.path} is damaged: {'; '.join(deep.problems)}. Recent dumps: {labels}")
    return deep


def _describe_dump_problem(context: BackupContext, label: str) -> str:
    if label not in store.list_backup_labels(context.backup_dir, logical_backup.ENGINE):
        return ""
    problems = store.inspect_backup(context.backup_dir, logical_backup.ENGINE, label).problems
    return f"{label} is not usable ({'; '.join(problems)})" if problems else ""


def _restore_physical_backup(
    context: BackupContext, request: RestoreRequest, server: TargetServer, check: bool
) -> dict[str, Any]:
    """Restore a physical backup to a temporary server, dump the requested database and load it into the cluster."""
    plan = plan_physical_restore(context, request, server, check)
    done = {"label": plan.backup.label, "from": f"repository {plan.backup.repository}", "check": check}
    parent = os.path.join(context.backup_dir, SCRATCH)
    if not check:
        _remove_leftover_dumps(parent)
    contexts.require_free_space(parent, int(plan.backup.size * 1.3), f"the restore of {plan.backup.label}")
    if check:
        into = request.target_database
        return {**done, "database": into, "replaces": server.has_database(into) and server.has_user_relations(into)}
    arguments = [*plan.arguments, f"--db-include={request.database}"]
    with tempfile.TemporaryDirectory(prefix=_PREFIX, dir=parent) as scratch:
        servers = os.path.join(context.backup_dir, service_user.SERVERS_DIRECTORY)
        directory = os.path.join(scratch, logical_backup.DUMP)
        remedy = "Check the disks and the repository, or increase restore_timeout. Nothing was changed"
        with (
            fail_if_stalled(request.timeout, "The restore", remedy, [servers]),
            temporary_instance.restore_instance(context, arguments, parent=servers) as instance,
        ):
            failed = [one for one in extension_checks.check_extensions(instance, request.database) if not one.ok]
            if failed:
                raise OperationError(
                    "; ".join(f"Cannot read {one.name}. {one.detail}" for one in failed), "Nothing was changed"
                )
            unlogged = instance.client.fetch_column(logical_backup.UNLOGGED, request.database)
            properties = logical_backup.read_database_properties(instance.client, request.database)
            options, what = [f"--jobs={request.parallel}"], f"pg_dump of {plan.backup.label}"
            logical_backup.dump_database(context, instance.client, request.database, directory, options, what=what)
        loaded = load_dump(server, request, directory, properties, check)
        warnings = [
            *plan.warnings,
            *loaded.get("warnings", ()),
            *_list_unlogged_table_warnings(request, unlogged, "a physical backup"),
        ]
        return {**done, **loaded, "seconds": round(instance.restore_seconds, 1), "warnings": warnings}


def _list_unlogged_table_warnings(request: RestoreRequest, unlogged: Sequence[str], source: str) -> list[str]:
    """Return a warning if any unlogged tables will be restored empty."""
    tables = ", ".join(table for table in unlogged if not request.tables or table in request.tables)
    warning = (
        f"These unlogged tables will be empty after the restore because {source} does not include their rows: {tables}."
    )
    return [warning] if tables else []


def _remove_leftover_dumps(parent: str) -> None:
    """Remove dumps left by interrupted restores. The restore lock guarantees that they are not in use."""
    for path in glob.glob(os.path.join(glob.escape(parent), f"{_PREFIX}*")):
        shutil.rmtree(path)


def plan_physical_restore(
    context: BackupContext, request: RestoreRequest, server: TargetServer, check: bool
) -> recovery.RecoveryPlan:
    """Plan a physical restore. Raises OperationError with the recoverable range if the target is unreachable."""
    recovery_request = recovery.parse_recovery_request(vars(request))
    # A dry run archives nothing, and counts on the WAL that the restore would archive.
    pending = int(server.client.fetch_value(_CURRENT_LSN)) if check else 0
    if not check:
        archiver.archive_current_segment(server.client)
    return physical_backup.plan_restore(context, physical_backup.read_catalog(context), recovery_request, pending)
