# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Table layouts and SQL for Akka.NET journals and snapshots in PostgreSQL. No I/O.

The Akka.Persistence.Sql mapping `default` uses journal, tags and snapshot, plus journal_metadata in delete-compatibility-mode. The
`postgresql` mapping, which matches Akka.Persistence.PostgreSql, uses event_journal, snapshot_store, and journal_metadata or metadata,
and stores tags in a column as `;a;b;`. String columns are text or varchar(n), and `ordering` is an identity or serial column.
Tested with 1.5.73; earlier versions were checked against the source
(akkadotnet/Akka.Persistence.Sql src/Akka.Persistence.Sql/persistence.conf).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..errors import OperationError
from ..postgresql.sql import quote_identifier, quote_literal
from .marten import ExportTask
from .marten_schema import Table, format_columns, parse_table
from .ranges import SequenceRange

MAPPINGS = ("default", "postgresql")
SCHEMAS = {"default": ("public", "public"), "postgresql": ("akka_journal", "akka_snapshots")}
DENSE, KEEP = "dense", "keep"
STAGED_EVENTS, STAGED_TAGS, NEW_EVENTS = "stage_journal", "stage_tags", "fresh"


@dataclass(frozen=True)
class JournalIdentifiers:
    """The table and column names of a mapping."""

    journal: str
    snapshots: str
    metadata: tuple[str, ...]
    number: str
    deleted: str
    payload: str
    created: str
    required_columns: tuple[str, ...]
    snapshot_columns: tuple[str, ...]


NAMES = {
    "default": JournalIdentifiers(
        "journal",
        "snapshot",
        ("journal_metadata",),
        "sequence_number",
        "deleted",
        "message",
        "created",
        ("ordering", "created", "deleted", "persistence_id", "sequence_number", "message", "manifest", "identifier"),
        ("persistence_id", "sequence_number", "created", "snapshot", "manifest", "serializer_id"),
    ),
    "postgresql": JournalIdentifiers(
        "event_journal",
        "snapshot_store",
        ("journal_metadata", "metadata"),
        "sequence_nr",
        "is_deleted",
        "payload",
        "created_at",
        (
            "ordering",
            "created_at",
            "is_deleted",
            "persistence_id",
            "sequence_nr",
            "payload",
            "tags",
            "manifest",
            "serializer_id",
        ),
        ("persistence_id", "sequence_nr", "created_at", "payload", "manifest", "serializer_id"),
    ),
}


@dataclass(frozen=True)
class JournalLayout:
    """A journal's layout. `tags` and `metadata` are None if the table does not exist. `sequence` generates `ordering`."""

    mapping: str
    schema: str
    snapshot_schema: str
    journal: Table
    snapshots: Table
    tags: Table | None
    metadata: Table | None
    sequence: str

    @property
    def names(self) -> JournalIdentifiers:
        """The table and column names for this journal's mapping."""
        return NAMES[self.mapping]

    @property
    def metadata_seq_nr_column(self) -> str:
        """The metadata table's sequence number column, whose name depends on the plugin."""
        named = self.metadata.names if self.metadata else ()
        return "sequence_nr" if "sequence_nr" in named else "sequence_number"

    def qualify_table(self, table: str) -> str:
        """Return the quoted, schema-qualified table name."""
        schema = self.snapshot_schema if table == self.snapshots.name else self.schema
        return f"{quote_identifier(schema)}.{quote_identifier(table)}"

    @property
    def qualified_events(self) -> str:
        """The quoted, schema-qualified name of the journal table."""
        return self.qualify_table(self.journal.name)

    @property
    def tables(self) -> dict[str, Table]:
        """The existing tables by their role in an archive, in the order of export."""
        tables = {"journal": self.journal, "tags": self.tags, "metadata": self.metadata, "snapshots": self.snapshots}
        return {role: table for role, table in tables.items() if table is not None}


def choose_schema_names(mapping: str, schema: str = "", snapshot_schema: str = "") -> tuple[str, str]:
    """Return the journal and snapshot schemas. Raises OperationError for an unknown mapping."""
    if mapping not in MAPPINGS:
        raise OperationError(f"Unknown mapping {mapping!r}. Choose from {', '.join(MAPPINGS)}.")
    defaults = SCHEMAS[mapping]
    return schema or defaults[0], snapshot_schema or (defaults[1] if not schema or mapping == "postgresql" else schema)


def build_catalog_query(schema: str, snapshot_schema: str) -> str:
    """Build a query that returns the columns, key and `ordering` sequence of every table in both schemas as JSON."""
    names = f"({quote_literal(schema)}, {quote_literal(snapshot_schema)})"
    return f"""
SELECT coalesce(json_agg(t), '[]') FROM (
  SELECT n.nspname AS schema, c.relname AS name,
    (SELECT json_agg(json_build_object('name', a.attname, 'type', format_type(a.atttypid, NULL),
        'required', a.attnotnull AND NOT a.atthasdef AND a.attidentity = '') ORDER BY a.attnum)
     FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '') AS columns,
    (SELECT json_agg(a.attname ORDER BY k.place) FROM pg_index x
     CROSS JOIN LATERAL unnest(x.indkey::int2[]) WITH ORDINALITY AS k(number, place)
     JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.number WHERE x.indrelid = c.oid AND x.indisprimary) AS key,
    CASE WHEN EXISTS (SELECT 1 FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attname = 'ordering')
      THEN pg_get_serial_sequence(format('%I.%I', n.nspname, c.relname), 'ordering') END AS sequence
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE n.nspname IN {names} AND c.relkind = 'r') t"""


def parse_journal_layout(
    rows: Sequence[Mapping[str, Any]], mapping: str, schema: str, snapshot_schema: str
) -> JournalLayout:
    """Build a JournalLayout from catalog rows. Raises OperationError if a table is missing or has the wrong layout."""
    names = NAMES[mapping]
    journal = _require_table(rows, schema, names.journal, names.required_columns, mapping)
    snapshots = _require_table(rows, snapshot_schema, names.snapshots, names.snapshot_columns, mapping)
    metadata = [row for name in names.metadata for row in rows if (row["schema"], row["name"]) == (schema, name)]
    if len(metadata) > 1:
        raise OperationError(
            f"Cannot determine the metadata table: schema {schema} contains both {' and '.join(row['name'] for row in metadata)}",
            "Drop the table that does not match the application's metadata.table-name.",
        )
    tags = [row for row in rows if (row["schema"], row["name"]) == (schema, "tags")] if mapping == "default" else []
    if tags and "ordering_id" not in [column["name"] for column in tags[0]["columns"]]:
        raise OperationError(f"{schema}.tags has no ordering_id column, so it is not an Akka.Persistence.Sql table.")
    if not journal["sequence"]:
        raise OperationError(
            f"{schema}.{names.journal}.ordering has no sequence, so actors cannot write to the journal."
        )
    return JournalLayout(
        mapping,
        schema,
        snapshot_schema,
        parse_table(journal),
        parse_table(snapshots),
        parse_table(tags[0]) if tags else None,
        parse_table(metadata[0]) if metadata else None,
        journal["sequence"],
    )


def _require_table(
    rows: Sequence[Mapping[str, Any]], schema: str, name: str, needed: Sequence[str], mapping: str
) -> Mapping[str, Any]:
    found = next((row for row in rows if (row["schema"], row["name"]) == (schema, name)), None)
    if found is None:
        existing = ", ".join(sorted(row["name"] for row in rows if row["schema"] == schema)[:8]) or "nothing"
        raise OperationError(
            f"Table {schema}.{name}, required by the {mapping} mapping, does not exist. Schema {schema} contains {existing}",
            "Set the mapping and schemas to match the application's configuration.",
        )
    missing = [column for column in needed if column not in [item["name"] for item in found["columns"]]]
    if missing:
        raise OperationError(
            f"{schema}.{name} has no column {', '.join(missing)}, so it does not match Akka's {mapping} mapping."
        )
    return found


def serialize_journal_layout(journal: JournalLayout) -> dict[str, Any]:
    """Return the journal layout as recorded in an archive."""
    return {"mapping": journal.mapping, "schema": journal.schema, "snapshot_schema": journal.snapshot_schema}


def plan_export_tasks(journal: JournalLayout, planned: Sequence[SequenceRange]) -> list[ExportTask]:
    """Return one export task per `ordering` range, followed by one each for tags, metadata and snapshots."""
    found = [
        ExportTask(
            f"journal-{number:06}",
            journal.journal.name,
            "journal",
            f"SELECT {journal.journal.format_columns('e.')} FROM {journal.qualified_events} e "
            f"WHERE e.ordering BETWEEN {part.first} AND {part.last} ORDER BY e.ordering",
            journal.journal.names,
            "",
            part.first,
            part.last,
        )
        for number, part in enumerate(planned, 1)
    ]
    for role, table in journal.tables.items():
        if role != "journal":
            query = f"SELECT {table.format_columns()} FROM {journal.qualify_table(table.name)}"
            found.append(ExportTask(role, table.name, role, query, table.names))
    return found


# Import


def _build_event_join(journal: JournalLayout, left: str, right: str) -> str:
    number = journal.names.number
    return f"{left}.persistence_id = {right}.persistence_id AND {left}.{number} = {right}.{number}"


def _build_placeholder_condition(journal: JournalLayout) -> str:
    """Build a condition matching a placeholder row t that event e replaces. Placeholders preserve an emptied actor's sequence number."""
    names = journal.names
    return f"t.{names.deleted} AND t.{names.payload} = '' AND NOT e.{names.deleted}"


def build_new_events_table_sql(journal: JournalLayout) -> str:
    """Build SQL that creates a table of the staged rows missing from the journal."""
    table = journal.qualified_events
    existing = f"SELECT 1 FROM {table} t WHERE {_build_event_join(journal, 't', 'e')} AND NOT ({_build_placeholder_condition(journal)})"
    return f"CREATE TEMPORARY TABLE {NEW_EVENTS} AS SELECT e.* FROM {STAGED_EVENTS} e WHERE NOT EXISTS ({existing})"


def build_conflict_queries(journal: JournalLayout) -> dict[str, str]:
    """Build queries for persistence IDs with conflicting events, keyed by a description of the conflict.

    A row flagged as deleted only reserves a sequence number and may have lost its payload, so it never counts as a different event.
    """
    names, table = journal.names, journal.qualified_events
    return {
        "the journal has a different event with the same sequence number": (
            f"SELECT DISTINCT e.persistence_id FROM {STAGED_EVENTS} e JOIN {table} t ON {_build_event_join(journal, 't', 'e')} "
            f"WHERE NOT e.{names.deleted} AND NOT t.{names.deleted} AND t.{names.payload} IS DISTINCT FROM e.{names.payload}"
        ),
        "the journal has later events but is missing earlier ones from the archive": (
            f"SELECT DISTINCT e.persistence_id FROM {NEW_EVENTS} e JOIN (SELECT persistence_id, max({names.number}) AS last FROM {table} "
            f"GROUP BY persistence_id) t USING (persistence_id) WHERE e.{names.number} < t.last "
        ),
    }


def build_row_numbering_query() -> str:
    """Build a query that numbers the new rows in archive order."""
    return f"SELECT f.*, row_number() OVER (ORDER BY ordering) AS place FROM {NEW_EVENTS} f"


def build_batch_table_sql(journal: JournalLayout, ordering: str, first: int, last: int) -> str:
    """Build SQL that creates a batch from an inclusive range of positions, allocating new `ordering` values in dense mode."""
    number = f"nextval({quote_literal(journal.sequence)})" if ordering == DENSE else "f.ordering"
    picked = f"SELECT * FROM {NEW_EVENTS} WHERE place BETWEEN {first} AND {last} ORDER BY place"
    return f"CREATE TEMPORARY TABLE batch ON COMMIT DROP AS SELECT f.*, {number} AS new_ordering FROM ({picked}) f"


def build_batch_inserts(journal: JournalLayout, columns: Sequence[str], tag_columns: Sequence[str]) -> list[str]:
    """Build SQL that inserts a batch and its tags, overriding `ordering` in case it is GENERATED ALWAYS."""
    listed = format_columns(columns)
    table = journal.qualified_events
    drawn = ", ".join("new_ordering" if name == "ordering" else quote_identifier(name) for name in columns)
    found = [
        f"DELETE FROM {table} t USING batch e WHERE {_build_event_join(journal, 't', 'e')} AND {_build_placeholder_condition(journal)}",
        f"INSERT INTO {table} ({listed}) OVERRIDING SYSTEM VALUE SELECT {drawn} FROM batch ORDER BY place",
    ]
    if journal.tags is not None and tag_columns:
        named = format_columns(tag_columns)
        values = ", ".join(
            {"ordering_id": "b.new_ordering"}.get(name, f"t.{quote_identifier(name)}") for name in tag_columns
        )
        found.append(
            f"INSERT INTO {journal.qualify_table(journal.tags.name)} ({named}) SELECT {values} FROM {STAGED_TAGS} t "
            "JOIN batch b ON b.ordering = t.ordering_id"
        )
    return found


def build_gap_count_query(journal: JournalLayout) -> str:
    """Build a query that counts unused `ordering` values. These gaps delay tag queries."""
    return f"SELECT coalesce(max(ordering) - min(ordering) + 1 - count(*), 0) FROM {journal.qualified_events}"


def build_time_to_offset_query(journal: JournalLayout, ticks: int) -> str:
    """Build a query that converts a time offset to the `ordering` value after which a reader can resume without missing events."""
    table = journal.qualified_events
    later = f"(SELECT min(ordering) - 1 FROM {table} WHERE {journal.names.created} > {ticks})"
    return f"SELECT coalesce({later}, (SELECT max(ordering) FROM {table}), 0)"


def build_snapshot_ahead_query(journal: JournalLayout) -> str:
    """Build a query for persistence IDs whose latest snapshot is ahead of the journal.

    Such an actor recovers but then reuses sequence numbers. The metadata table is included because it retains the numbers of deleted rows.
    """
    names = journal.names
    known = [f"SELECT persistence_id, max({names.number}) AS n FROM {journal.qualified_events} GROUP BY 1"]
    if journal.metadata is not None:
        known.append(
            f"SELECT persistence_id, max({journal.metadata_seq_nr_column}) FROM {journal.qualify_table(journal.metadata.name)} GROUP BY 1"
        )
    return (
        f"SELECT s.persistence_id FROM (SELECT persistence_id, max({names.number}) AS n "
        f"FROM {journal.qualify_table(journal.snapshots.name)} GROUP BY 1) s "
        f"LEFT JOIN (SELECT persistence_id, max(n) AS n FROM ({' UNION ALL '.join(known)}) k GROUP BY 1) j USING (persistence_id) "
        "WHERE j.n IS NULL OR j.n < s.n ORDER BY 1"
    )
