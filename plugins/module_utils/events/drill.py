# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Verify archives by loading them into an isolated temporary PostgreSQL server on this host.

Archives contain no DDL, so the drill creates tables from the columns and keys in the manifest. After loading every part, it checks that
each event belongs to a stream, that streams have no gaps, and that stream versions match their events.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator

from ..backup.drills.drill_job import DrillResult
from ..backup.physical import temporary_instance
from ..backup.scheduling.context import BackupContext
from ..backup.scheduling.jobs import BackupJob
from ..backup.storage import backup_catalog, clock, service_user, store
from ..backup.storage import manifest as manifests
from ..backup.storage.verification import DrillCheck
from ..errors import OperationError
from ..formatting import shorten_error
from ..host.files.privileges import run_as_user
from ..host.progress.command import run_program
from ..postgresql.client import SqlClient
from ..postgresql.sql import quote_identifier
from . import archive as archives
from . import compression, export
from .archive import Archive
from .database import EventStoreDatabase
from .marten_schema import format_columns

USER = "postgres"
PORT = 5435
START_SECONDS = 120
_SETTINGS = """
listen_addresses = ''
unix_socket_directories = '{directory}'
port = {port}
fsync = off
full_page_writes = off
wal_level = minimal
max_wal_senders = 0
shared_buffers = 128MB
autovacuum = off
"""


def verify_latest_archives(context: BackupContext, job: BackupJob) -> list[DrillResult]:
    """Test the latest archive of each series, even if damaged. Raises OperationError if the job lists `events` but no archive exists."""
    latest: dict[str, str] = {}
    for found in store.list_backups(context.backup_dir, archives.ENGINE):
        latest[backup_catalog.derive_retention_series(found.manifest) if found.manifest else found.label] = found.label
    if not latest and archives.ENGINE in job.options.get("engines", []):
        raise OperationError(f"{context.backup_dir} contains no event archives.")
    return [_verify_archive(context, label) for label in sorted(latest.values())]


def _verify_archive(context: BackupContext, label: str) -> DrillResult:
    begin = clock.get_utc_time().timestamp()
    rto = rpo = None
    try:
        archive, path = export.load_archive(context.backup_dir, label)
        rpo = begin - manifests.parse_timestamp(archive.source["time"])
        # By design, this host cannot decrypt an encrypted archive.
        if archive.encoding != archives.COPY_TEXT or archive.recipients:
            checks = [DrillCheck("files", True, f"{len(archive.parts)} files match their SHA-256 checksums")]
        else:
            with run_temporary_server(
                context, os.path.join(context.backup_dir, service_user.SERVERS_DIRECTORY)
            ) as database:
                checks, rto = load_and_verify_archive(database, archive, path)
    except OperationError as error:
        checks = [DrillCheck("restore", False, shorten_error(error))]
    return DrillResult(archives.ENGINE, label, "local", tuple(checks), rto, rpo)


@contextlib.contextmanager
def run_temporary_server(context: BackupContext, parent: str, user: str = "") -> Iterator[EventStoreDatabase]:
    """Run an empty server as `user` for the duration of the block, then remove it. Raises OperationError."""
    user = user or USER
    bin_dir = context.require_config_section("postgresql")["bin_dir"]
    directory = os.path.join(parent, f"holdfast-events-{PORT}")
    data_dir = os.path.join(directory, "data")
    # Clean up after an interrupted run.
    temporary_instance.remove_instance(directory, bin_dir, user)
    service_user.create_temp_server_dir(directory, user)
    try:
        options = ["--auth=trust", f"--username={USER}", "--encoding=UTF8", "--locale=C.UTF-8", "--no-sync"]
        run_program(
            [f"{bin_dir}/initdb", f"--pgdata={data_dir}", *options], user=user, what="initdb for the restore drill"
        )
        with run_as_user(user), open(f"{data_dir}/postgresql.auto.conf", "a", encoding="utf-8") as file:
            file.write(_SETTINGS.format(directory=directory, port=PORT))
        start = [
            f"{bin_dir}/pg_ctl",
            f"--pgdata={data_dir}",
            f"--log={directory}/log",
            "--wait",
            f"--timeout={START_SECONDS}",
            "start",
        ]
        run_program(start, user=user, seconds=START_SECONDS + 30, what="pg_ctl start for the restore drill")
        yield EventStoreDatabase(SqlClient(directory, PORT, USER), "postgres", bin_dir)
    finally:
        temporary_instance.remove_instance(directory, bin_dir, user)


def load_and_verify_archive(
    database: EventStoreDatabase, archive: Archive, directory: str
) -> tuple[list[DrillCheck], float]:
    """Load an archive into an empty server, and return the check results and the load time in seconds. Raises OperationError."""
    begun = time.monotonic()
    checks = []
    with database.connect("holdfast-drill") as session:
        session.execute("CREATE SCHEMA drill")
        for name, table in archive.tables.items():
            columns = ", ".join(f"{quote_identifier(column)} {kind}" for column, kind in table["columns"].items())
            session.execute(f"CREATE TABLE drill.{quote_identifier(name)} ({columns})")
        for part in archive.get_parts("cuts"):
            columns = ", ".join(f"{quote_identifier(column)} text" for column in part.columns)
            session.execute(f"CREATE TABLE drill.{quote_identifier(part.table)} ({columns})")
        for part in archive.parts:
            with compression.open_decompressed_file(os.path.join(directory, part.file)) as descriptor:
                listed = format_columns(part.columns)
                rows = session.copy_from(f"drill.{quote_identifier(part.table)} ({listed})", descriptor)
            if rows != part.rows:
                checks.append(DrillCheck(part.file, False, f"{rows} of {part.rows} rows"))
        checks.append(
            DrillCheck("rows", not checks, f"{sum(part.rows for part in archive.parts)} in {len(archive.parts)} files")
        )
        for name, table in archive.tables.items():
            if table["key"]:
                key = format_columns(table["key"])
                session.execute(f"ALTER TABLE drill.{quote_identifier(name)} ADD PRIMARY KEY ({key})")
        seconds = time.monotonic() - begun
        for name, query in (_MARTEN_CHECKS if archive.kind == archives.MARTEN else {}).items():
            if name == "no gaps" and (archive.cut or archive.selection.get("types")):
                continue
            same = "AND s.tenant_id = e.tenant_id" if archive.shape["tenancy"] == "conjoined" else ""
            violations = session.fetch_int(query.format(same=same))
            checks.append(DrillCheck(name, violations == 0, f"{violations} violations"))
    return checks, seconds


_MARTEN_CHECKS = {
    "every event belongs to a stream": (
        "SELECT count(*) FROM drill.mt_events e WHERE e.type <> 'tombstone' AND NOT EXISTS "
        "(SELECT 1 FROM drill.mt_streams s WHERE s.id = e.stream_id {same})"
    ),
    "no gaps": (
        "SELECT count(*) FROM (SELECT 1 FROM drill.mt_events e WHERE e.type <> 'tombstone' GROUP BY e.tenant_id, e.stream_id "
        "HAVING count(DISTINCT version) <> max(version) - min(version) + 1) q"
    ),
    "each stream's version matches its last event": (
        "SELECT count(*) FROM drill.mt_streams s WHERE s.version > 0 AND s.version IS DISTINCT FROM "
        "(SELECT max(e.version) FROM drill.mt_events e WHERE e.stream_id = s.id {same})"
    ),
}
