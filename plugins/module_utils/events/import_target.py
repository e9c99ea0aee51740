# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The import target, with checks for compatibility and concurrent activity."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from ..errors import OperationError
from ..postgresql.client import LOCK_NOT_AVAILABLE, Connection
from ..postgresql.sql import quote_identifier, quote_literal
from . import compression, marten
from .archive import JSON_LINES, Archive, ArchivePart
from .database import AS_LINES, EventStoreDatabase, translate_sql_error
from .marten_schema import (
    PROGRESSION,
    StoreLayout,
    Table,
    find_incompatibilities,
    find_missing_columns,
    format_columns,
    select_writable_columns,
)

APPLICATION_NAME = "holdfast-import"
PRESERVE, APPEND = "preserve", "append"
REFUSE, SKIP = "refuse", "skip"
BATCH = 10_000
MAX_LISTED = 5
IMPORT_LOCK_SECONDS = 5
LOCK_SECONDS = 30
_WIDER, _LINES = "stage_wider", "stage_lines"


@dataclass(frozen=True)
class MartenImportOptions:
    """Import options.

    mode: `preserve` keeps sequence numbers, and `append` assigns new ones.
    on_conflict: `refuse` or `skip` conflicting streams.
    rebuild_keys: drop and rebuild an empty store's keys in a single transaction.
    documents: import projection documents and daemon progress if the store has none.
    accept_locks: advisory lock keys that do not belong to a daemon.
    batch: maximum number of events per transaction in a live store.
    parallel: number of parts loaded concurrently into an empty store.
    identity: private key for an encrypted archive.
    """

    schema: str
    mode: str = PRESERVE
    on_conflict: str = REFUSE
    rebuild_keys: bool = False
    documents: bool = True
    accept_locks: tuple[int, ...] = ()
    batch: int = BATCH
    parallel: int = 2
    identity: str = field(default="", repr=False)


@dataclass
class MartenImportResult:
    """The result of an import or dry run. `inserted` and `present` count events.

    `completed` lists the tables, sequences and high-water marks of a non-empty store that were behind the archive.
    """

    inserted: int = 0
    present: int = 0
    streams: int = 0
    conflicts: list[str] = field(default_factory=list)
    completed: list[str] = field(default_factory=list)
    rebuild: list[str] = field(default_factory=list)
    documents: str = "none in the archive"
    sequences: dict[str, int] = field(default_factory=dict)

    @property
    def changed(self) -> bool:
        """Whether the import changes the store."""
        return bool(self.inserted or self.streams or self.completed or self.documents == "carried")


@dataclass(frozen=True)
class MartenImportSession:
    """An import in progress.

    `columns` lists the columns to write by table. `checks_in_bulk` checks stream references in bulk (see foreign_keys.py).
    """

    database: EventStoreDatabase
    session: Connection
    layout: StoreLayout
    archive: Archive
    directory: str
    desired: MartenImportOptions
    columns: Mapping[str, tuple[str, ...]]
    checks_in_bulk: bool = False

    def count_archived_rows(self, role: str) -> int:
        """Return the archive's row count for a role."""
        return int(self.archive.totals.get(role, 0))

    def copy_archive_part(self, session: Connection, part: ArchivePart, into: str = "") -> None:
        """Copy a part into its target table or a staging table. Raises OperationError if the row count differs from the manifest."""
        if not part.rows:
            return
        table = into or self.layout.qualify_table(part.table)
        written = self.columns.get(part.table, part.columns)
        obsolete = [name for name in part.columns if name not in written]
        if not obsolete:
            self._load_part(session, part, table)
            return
        # COPY cannot skip input columns.
        listed = format_columns(written)
        session.execute(marten.build_staging_table_sql(self.layout, part.table, _WIDER, written))
        session.execute(f"ALTER TABLE {_WIDER} {', '.join(f'ADD {quote_identifier(name)} text' for name in obsolete)}")
        self._load_part(session, part, _WIDER)
        session.execute(f"INSERT INTO {table} ({listed}) SELECT {listed} FROM {_WIDER}")
        session.execute(f"DROP TABLE {_WIDER}")

    def _load_part(self, session: Connection, part: ArchivePart, table: str) -> None:
        if self.archive.encoding != JSON_LINES:
            copy_part_file(session, part, table, self.directory, self.desired.identity)
            return
        session.execute(f"CREATE TEMPORARY TABLE {_LINES} (line json)")
        copy_part_file(
            session, replace(part, columns=("line",)), _LINES, self.directory, self.desired.identity, options=AS_LINES
        )
        types = self.archive.tables.get(part.table, {}).get("columns", {})
        # json_populate_record would turn a JSON null into NULL.
        values = (
            f"l.line -> {quote_literal(name)}"
            if types.get(name) in ("json", "jsonb")
            else f"r.{quote_identifier(name)}"
            for name in part.columns
        )
        session.execute(
            f"INSERT INTO {table} ({format_columns(part.columns)}) SELECT {', '.join(values)} "
            f"FROM {_LINES} l, json_populate_record(NULL::{table}, l.line) r"
        )
        session.execute(f"DROP TABLE {_LINES}")

    def lock_tables(self, session: Connection, mode: str, *tables: Table) -> None:
        """Lock tables against writes until the transaction ends. Reads are not blocked. Raises OperationError."""
        session.execute(f"SET LOCAL lock_timeout = '{LOCK_SECONDS}s'")
        listed = ", ".join(self.layout.qualify_table(table.name) for table in tables)
        with translate_sql_error(
            LOCK_NOT_AVAILABLE,
            f"The import stopped between batches because another transaction held locks on the event tables for over {LOCK_SECONDS} s. "
            "The data imported so far is consistent. End that transaction, then retry the import.",
        ):
            session.execute(f"LOCK TABLE {listed} IN {mode} MODE")

    def find_projection_table(self, name: str) -> Table | None:
        """Return the named projection or daemon table, or None if it does not exist."""
        return next((table for table in (*self.layout.documents, *self.layout.daemon) if table.name == name), None)

    @property
    def has_progression_table(self) -> bool:
        """Whether the store has a daemon progression table."""
        return any(table.name == PROGRESSION for table in self.layout.daemon)

    def describe_projection_progress(self) -> str:
        """Describe the position of each projection that has processed events, or return an empty string."""
        if not self.has_progression_table:
            return ""
        rows = self.session.fetch_rows(
            f"SELECT name, last_seq_id FROM {self.layout.qualify_table(PROGRESSION)} "
            f"WHERE last_seq_id > 1 AND name NOT LIKE 'HighWater%' ORDER BY 1 LIMIT {MAX_LISTED}"
        )
        return ", ".join(f"{name} at {number}" for name, number in rows)

    @property
    def last_seq_ids(self) -> dict[str, int]:
        """The highest archived sequence number in each partition."""
        found: dict[str, int] = {}
        for part in self.archive.get_parts("events"):
            found[part.lane] = max(found.get(part.lane, 0), part.last)
        return found


def copy_part_file(
    session: Connection, part: ArchivePart, table: str, directory: str, identity: str, *, options: str = ""
) -> None:
    """Copy a part's file into a table, with COPY options. Raises OperationError if the row count differs from the manifest."""
    with compression.open_decompressed_file(os.path.join(directory, part.file), identity) as descriptor:
        rows = session.copy_from(f"{table} ({format_columns(part.columns)})", descriptor, options)
    if rows != part.rows:
        raise OperationError(
            f"{part.file} contains {rows} rows instead of {part.rows}", "Use another copy of the archive."
        )


def format_first_items(items: Sequence[str]) -> str:
    """List the first items, followed by the number of the others."""
    more = f" and {len(items) - MAX_LISTED} more" if len(items) > MAX_LISTED else ""
    return ", ".join(items[:MAX_LISTED]) + more


def select_import_columns(layout: StoreLayout, archive: Archive) -> dict[str, tuple[str, ...]]:
    """Return the columns to write by table. Raises OperationError if the store is incompatible with the archive."""
    found = find_incompatibilities(archive.shape, layout)
    if found:
        raise OperationError(
            f"Schema {layout.schema} is incompatible with archive {archive.name}: {'; '.join(found)}. Nothing was written."
        )
    tables = {table.name: table for table in layout.tables}
    columns: dict[str, tuple[str, ...]] = {}
    missing: list[str] = []
    for part in archive.parts:
        if part.role in ("cuts", "daemon", "documents") or (part.table not in tables and not part.rows):
            continue
        if part.table not in tables:
            missing.append(f"table {part.table} is missing")
            continue
        if part.table not in columns:
            missing += find_missing_columns(part.columns, tables[part.table])
            columns[part.table] = select_writable_columns(part.columns, tables[part.table])
    if missing:
        raise OperationError(
            f"Schema {layout.schema} is incompatible with archive {archive.name}: {'; '.join(missing)}. Nothing was written. "
            "Start the application to create the tables, then retry. Use the source's settings and the same or a newer Marten version."
        )
    return columns


def acquire_import_lock(session: Connection, schema: str) -> None:
    """Acquire the schema's import lock for this session. Its two-part key distinguishes it from daemon locks. Raises OperationError."""
    # The backend of a finished or killed import can take a moment to exit.
    session.execute(f"SET lock_timeout = '{IMPORT_LOCK_SECONDS}s'")
    problem = f"Another import into schema {schema} is running. Retry when it has finished."
    with translate_sql_error(LOCK_NOT_AVAILABLE, problem):
        session.execute(f"SELECT pg_advisory_lock(hashtext('holdfast-import'), hashtext({quote_literal(schema)}))")
    session.execute("SET lock_timeout = 0")


def require_no_seq_id_overflow(
    session: Connection, layout: StoreLayout, archive: Archive, desired: MartenImportOptions
) -> None:
    """Raise OperationError if the archive's sequence numbers would overflow the store's append function."""
    highest = max((part.last for part in archive.get_parts("events")), default=0)
    if (
        desired.mode == PRESERVE
        and highest > marten.INT_MAX
        and session.fetch_int(marten.build_int32_append_query(layout.schema))
    ):
        raise OperationError(
            f"Archive {archive.name} has sequence numbers up to {highest}, but the store's mt_quick_append_events is limited to 32 bits, "
            "so later appends would fail. Set EnableBigIntEvents to true, or import with mode=append."
        )


def require_idle_store(session: Connection, layout: StoreLayout, desired: MartenImportOptions) -> None:
    """Raise OperationError if a daemon or writer is active during an import that preserves sequence numbers."""
    if desired.mode == APPEND:
        # Append mode allocates sequence numbers under a lock, so daemons see no gaps and writers wait for one batch.
        return
    found = session.fetch_rows(marten.build_active_sessions_query(layout.schema))
    daemons = [row for row in found if row[0] == "daemon" and int(row[5]) not in desired.accept_locks]
    writers = [row for row in found if row[0] == "writer"]
    if daemons:
        sessions = "; ".join(
            f"process {row[1]} ({row[2]}, {row[3] or 'no application name'}, since {row[4]}, lock {row[5]})"
            for row in daemons[:MAX_LISTED]
        )
        raise OperationError(
            f"A projection daemon appears to be active in this database: advisory locks are held by {sessions}. "
            "The daemon would permanently skip events that have not been imported yet. Nothing was written. "
            "Stop the daemons, or add the locks to accept_locks if they are unrelated."
        )
    heartbeat = marten.build_heartbeat_query(layout)
    alive = session.fetch_rows(heartbeat) if heartbeat else []
    if alive:
        raise OperationError(
            f"A projection daemon sent a heartbeat within the last minute ({', '.join(row[0] for row in alive[:MAX_LISTED])}). "
            "Nothing was written. Stop the daemons first."
        )
    if writers:
        sessions = "; ".join(
            f"process {row[1]} ({row[2]}, {row[3] or 'no application name'}, since {row[4]})"
            for row in writers[:MAX_LISTED]
        )
        raise OperationError(
            f"An application is writing events: {sessions}. Nothing was imported. Stop the application, or import with mode=append."
        )
