# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore a database, individual tables or roles from a dump, or from a physical backup through a temporary server."""

from __future__ import annotations

import contextlib
import glob
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ...errors import OperationError
from ...host.progress.stall import fail_if_stalled
from ...pgbackrest import archiver, clone, recovery
from ...postgresql.sql import FIRST_USER_OID
from ..physical import extension_checks, physical_backup, temporary_instance
from ..physical.temporary_instance import TemporaryInstance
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
    leader, server = connect_to_primary(context, request)
    if request.source == "physical":
        return _restore_physical_backup(context, request, server, check)
    dump = _find_dump(context, request)
    if dump.manifest is None:
        raise OperationError(f"{dump.path} no longer has a manifest. Choose another backup")
    done = {"label": dump.label, "from": dump.path, "primary": leader, "check": check}
    if request.kind == "globals":
        return {**done, **load_roles(server, request, os.path.join(dump.path, logical_backup.GLOBALS), check)}
    directory = os.path.join(dump.path, logical_backup.DUMP)
    loaded = load_dump(server, request, directory, dump.manifest.extras.get("properties") or {}, check)
    unlogged = dump.manifest.extras.get("unlogged") or []
    warnings = [*loaded.get("warnings", ()), *_list_unlogged_table_warnings(request, unlogged, "a dump from a replica")]
    return {**done, **loaded, "warnings": warnings}


def connect_to_primary(context: BackupContext, request: RestoreRequest) -> tuple[str, TargetServer]:
    """Return the name of the primary, and the server to restore to. Raises OperationError."""
    leader = contexts.wait_for_leader(context, 30).leader
    if leader is None:
        raise OperationError("The cluster currently has no leader. Retry the restore")
    return leader.name, build_target_server(context, leader.host, request.password)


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


class PhysicalRestore:
    """One database of a physical backup, at the request's target. Raises OperationError if that is unreachable or does not fit.

    database is its OID, or 0 to select it by the name in the request. With check, no WAL is archived.
    """

    def __init__(
        self, context: BackupContext, request: RestoreRequest, server: TargetServer, check: bool, database: int = 0
    ) -> None:
        self._context, self._request, self._server = context, request, server
        self._plan = plan_physical_restore(context, request, server, check)
        backup = self._plan.backup
        self.summary = {"label": backup.label, "from": f"repository {backup.repository}", "check": check}
        self.warnings = list(self._plan.warnings)
        # Unlike --db-include, this also works for a database that was created after the backup.
        self._excluded = {
            oid: size
            for oid, (name, size) in physical_backup.measure_databases(context, backup).items()
            if oid >= FIRST_USER_OID and oid != database and name != request.database
        }
        self._scratch = os.path.join(context.backup_dir, SCRATCH)
        if not check:
            _remove_leftover_dumps(self._scratch)
        needed = int((backup.size - sum(self._excluded.values())) * 1.3)
        contexts.require_free_space(self._scratch, needed, f"the restore of {backup.label}")

    @contextlib.contextmanager
    def start_instance(self, prepare: Callable[[TemporaryInstance], str]) -> Iterator[tuple[TemporaryInstance, str]]:
        """Yield a temporary server that has reached the target, and the database name that `prepare` returns. Raises OperationError."""
        servers = os.path.join(self._context.backup_dir, service_user.SERVERS_DIRECTORY)
        remedy = "Check the disks and the repository, or increase restore_timeout. Nothing was changed"
        with fail_if_stalled(self._request.timeout, "The restore", remedy, [servers]):
            for excluded in (self._excluded, {}):
                arguments = [*self._plan.arguments, *(f"--db-exclude={oid}" for oid in excluded)]
                with temporary_instance.restore_instance(self._context, arguments, parent=servers) as instance:
                    try:
                        name = prepare(instance)
                    except OperationError as error:
                        # CREATE DATABASE with STRATEGY FILE_COPY has copied the zeroed files of an excluded template.
                        if excluded and "pg_filenode.map" in str(error):
                            continue
                        raise
                    self.summary["seconds"] = round(instance.restore_seconds, 1)
                    yield instance, name
                    return

    def load_database(self, prepare: Callable[[TemporaryInstance], str]) -> dict[str, Any]:
        """Dump the database whose name `prepare` returns, load it into the cluster, and return a summary. Raises OperationError."""
        request = self._request
        with tempfile.TemporaryDirectory(prefix=_PREFIX, dir=self._scratch) as scratch:
            directory = os.path.join(scratch, logical_backup.DUMP)
            with self.start_instance(prepare) as (instance, name):
                unlogged = instance.client.fetch_column(logical_backup.UNLOGGED, name)
                properties = logical_backup.read_database_properties(instance.client, name)
                options, what = [f"--jobs={request.parallel}"], f"pg_dump of {self._plan.backup.label}"
                logical_backup.dump_database(self._context, instance.client, name, directory, options, what=what)
            loaded = load_dump(self._server, request, directory, properties, check=False)
        self.warnings += loaded.get("warnings", ())
        self.warnings += _list_unlogged_table_warnings(request, unlogged, "a physical backup")
        return {**self.summary, **loaded, "warnings": self.warnings}


def prepare_restored_database(instance: TemporaryInstance, name: str) -> str:
    """Make the tables of a database in a temporary server readable, and return its name. Raises OperationError."""
    if failed := [one for one in extension_checks.check_extensions(instance, name) if not one.ok]:
        raise OperationError(
            "; ".join(f"Cannot read {one.name}. {one.detail}" for one in failed), "Nothing was changed"
        )
    # A transaction that was prepared at the target still holds its locks.
    for statement in instance.client.fetch_column(clone.ROLLBACK_STATEMENTS, name):
        instance.client.execute(statement, name)
    return name


def _restore_physical_backup(
    context: BackupContext, request: RestoreRequest, server: TargetServer, check: bool
) -> dict[str, Any]:
    """Restore a physical backup to a temporary server, dump the requested database and load it into the cluster."""
    restore, into = PhysicalRestore(context, request, server, check), request.target_database
    if check:
        replaces = server.has_database(into) and server.has_user_relations(into)
        return {**restore.summary, "database": into, "replaces": replaces}
    return restore.load_database(lambda instance: prepare_restored_database(instance, request.database))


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
