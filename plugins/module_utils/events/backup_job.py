# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run event store and journal exports and imports on a backup host, for timers, playbooks and drills."""

from __future__ import annotations

import datetime
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..backup.logical import logical_backup
from ..backup.scheduling import context as contexts
from ..backup.scheduling.context import BackupContext, JobResult
from ..backup.scheduling.jobs import BackupJob
from ..backup.storage import clock
from ..errors import OperationError
from ..patroni.cluster import PatroniMember
from ..postgresql.client import SqlError
from ..reserved_users import RESTORER
from . import (
    akka,
    akka_export,
    akka_import,
    akka_sync,
    export,
    import_target,
    marten_import,
)
from . import archive as archives
from .database import EventStoreDatabase
from .export import ArchiveDestination, ExportResult

ENGINE = export.ENGINE


def run_export_job(context: BackupContext, job: BackupJob) -> JobResult:
    """Run an export job, creating a new archive each time. Raises OperationError."""
    options = dict(job.options)
    days = options.pop("days", 0)
    if days:
        today = clock.get_utc_time().replace(hour=0, minute=0, second=0, microsecond=0)
        options["until"] = today.isoformat()
        options["since"] = (today - datetime.timedelta(days=days)).isoformat()
    result = export_archive(context, {"archive": job.name, **options}, always_new=True)
    if not isinstance(result, ExportResult):
        raise OperationError("Export jobs do not support check mode.")
    message = f"{result.archive.event_count} events from {result.archive.source['database']}"
    return JobResult(message, {ENGINE: [result.label]}, result.bytes)


def export_archive(
    context: BackupContext, desired: Mapping[str, Any], *, check: bool = False, always_new: bool = False
) -> ExportResult | dict[str, Any]:
    """Export from the most suitable member. `always_new` creates a new archive even if the name is in use. Raises OperationError."""
    if not desired.get("database"):
        raise OperationError("The database option is required.")
    kind, options = export.parse_export_options(desired)
    cluster = contexts.wait_for_leader(context, 60)
    errors = []
    for member in contexts.rank_dump_sources(cluster, desired.get("source") or "replica"):
        try:
            destination = ArchiveDestination(context.backup_dir, context.cluster, context.set, always_new)
            writer = akka_export.export_journal if kind == archives.AKKA else export.export_store
            return writer(
                _build_store_database(context, member, desired["database"]), destination, options, check=check
            )
        except SqlError as error:
            # A replica may cancel a long query or go down, so resume the export on the next member.
            errors.append(f"{member.name}: {error}")
    raise OperationError(
        f"The export of {desired['database']} failed on every member: {'; '.join(errors) or 'no member is healthy'}"
    )


def read_actor_progress(context: BackupContext, desired: Mapping[str, Any]) -> dict[str, Any]:
    """Return each actor's last sequence number and snapshot times from the primary's journal. Raises OperationError."""
    leader = _await_leader(context)
    chosen = (desired.get("mapping") or "default", desired.get("schema") or "", desired.get("snapshot_schema") or "")
    with _build_store_database(context, leader, desired["database"]).connect(import_target.APPLICATION_NAME) as session:
        return session.fetch_value(
            akka_sync.build_actor_progress_query(akka_export.read_journal_layout(session, *chosen))
        )


def _await_leader(context: BackupContext) -> PatroniMember:
    leader = contexts.wait_for_leader(context, 30).leader
    if leader is None:
        raise OperationError("The cluster has just lost its leader", "Retry the operation.")
    return leader


def _build_store_database(
    context: BackupContext, member: PatroniMember, database: str, password: str = ""
) -> EventStoreDatabase:
    client = replace(logical_backup.build_dump_client(context, member.host), timeout=None)
    if password:
        client = replace(client, user=RESTORER, password=password)
    return EventStoreDatabase(client, database, context.require_config_section("postgresql")["bin_dir"])


def import_archive(context: BackupContext, desired: Mapping[str, Any], *, check: bool = False) -> dict[str, Any]:
    """Import an archive on the primary and return the result. Raises OperationError.

    The archive is read from the backup directory unless the `directory` option is set.
    """
    if not desired.get("database"):
        raise OperationError("The database option is required.")
    leader = _await_leader(context)
    backup_dir = desired.get("directory") or context.backup_dir
    label, archive, directory = export.find_verified_archive(backup_dir, desired.get("archive") or "")
    password = desired.get("password") or ""
    database = _build_store_database(context, leader, desired["database"], password)
    result: akka_import.AkkaImportResult | import_target.MartenImportResult
    if desired.get("kind") == archives.AKKA:
        names = ("mapping", "schema", "snapshot_schema", "ordering", "on_conflict", "offsets", "identity")
        journal = akka_import.AkkaImportOptions(**_parse_import_options(desired, names, {"mapping": "default"}))
        result = akka_import.import_archive(database, archive, directory, journal, check=check)
    else:
        defaults = {"schema": "events", "accept_locks": tuple(map(int, desired.get("accept_locks") or ()))}
        options = ("schema", "mode", "on_conflict", "rebuild_keys", "documents", "identity")
        store = import_target.MartenImportOptions(**_parse_import_options(desired, options, defaults))
        result = marten_import.import_archive(database, archive, directory, store, check=check)
    return {"label": label, "primary": leader.name, "changed": result.changed, **vars(result)}


def _parse_import_options(
    desired: Mapping[str, Any], names: Sequence[str], defaults: Mapping[str, Any]
) -> dict[str, Any]:
    allowed = {
        "mode": (import_target.PRESERVE, import_target.APPEND),
        "on_conflict": (import_target.REFUSE, import_target.SKIP),
        "ordering": (akka.DENSE, akka.KEEP),
    }
    found = {**defaults, **{name: desired[name] for name in names if desired.get(name) not in (None, "")}}
    for name, values in allowed.items():
        if found.get(name, values[0]) not in values:
            raise OperationError(f"Unknown {name} {found[name]!r}. Choose from {', '.join(values)}.")
    return found
