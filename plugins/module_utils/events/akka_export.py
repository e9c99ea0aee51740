# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Export an Akka.NET journal to an archive."""

from __future__ import annotations

from typing import Any

from ..postgresql.client import Connection
from . import akka, ranges
from . import archive as archives
from .akka import JournalLayout
from .database import EventStoreDatabase
from .export import (
    APPLICATION_NAME,
    ArchiveDestination,
    ArchiveWriter,
    ExportOptions,
    ExportResult,
    find_existing_archive,
    has_same_rows,
    serialize_table_schemas,
)
from .marten import ExportTask


def read_journal_layout(session: Connection, mapping: str, schema: str, snapshot_schema: str) -> JournalLayout:
    """Read the journal layout. Raises OperationError if no journal matches the mapping."""
    first, second = akka.choose_schema_names(mapping, schema, snapshot_schema)
    return akka.parse_journal_layout(
        session.fetch_value(akka.build_catalog_query(first, second)), mapping, first, second
    )


def export_journal(
    database: EventStoreDatabase, destination: ArchiveDestination, options: ExportOptions, *, check: bool = False
) -> ExportResult | dict[str, Any]:
    """Export a journal, or return a preview if `check` is set. Raises OperationError."""
    if existing := find_existing_archive(destination, options, archives.AKKA, database.name):
        return existing
    mapping, schemas = options.extra["mapping"], (options.schema, options.extra["snapshot_schema"])
    schemas = akka.choose_schema_names(mapping, *schemas)
    with database.use_application_login(schemas, writes=False) as owner, owner.connect(APPLICATION_NAME) as session:
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        journal = read_journal_layout(session, mapping, *schemas)
        table = journal.qualified_events
        first, last, number = session.fetch_rows(f"SELECT min(ordering), max(ordering), count(*) FROM {table}")[0]
        planned = ranges.split_sequence_ranges([None if first is None else (first, last)], [int(number)], options.part)
        tasks = akka.plan_export_tasks(journal, planned)
        layout = akka.serialize_journal_layout(journal)
        if check:
            return {"layout": layout, "events": int(number), "parts": [task.file for task in tasks]}
        metadata = {
            "kind": archives.AKKA,
            "shape": {**layout, "lost": session.fetch_column(akka.build_snapshot_ahead_query(journal))},
            "tables": serialize_table_schemas(journal.tables.values(), tasks),
            "sequences": {"": session.fetch_int(build_last_ordering_query(journal))},
        }

        def is_unchanged(task: ExportTask, rows: int, oldest: int) -> bool:
            where = [f"e.ordering BETWEEN {task.first} AND {task.last}"]
            return task.role == "journal" and has_same_rows(session, table, where, rows, oldest)

        return ArchiveWriter(owner, destination, options, session, metadata, is_unchanged).write_archive(tasks)


def build_last_ordering_query(journal: JournalLayout) -> str:
    """Build a query for the last value allocated by the journal's sequence."""
    return f"SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END FROM {journal.sequence}"
