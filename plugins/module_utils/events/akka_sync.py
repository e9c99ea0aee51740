# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""SQL that keeps a PostgreSQL journal in sync with an external source until the actors are migrated. No I/O.

Each archive ends with a summary of every actor in the source, which is used to verify the import and propagate deletions. Rows newer
than the source's are never modified, so actors that already write to PostgreSQL are unaffected.
"""

from __future__ import annotations

from ..postgresql.sql import quote_identifier
from .akka import NEW_EVENTS, STAGED_EVENTS, JournalLayout
from .marten_schema import Table

ACTORS, RETAINED, CHECKSUMS = "actors", "kept", "proofs"
# Column types of the tables that exist only in migration archives.
TABLES = {
    ACTORS: {"persistence_id": "text", "first": "bigint", "last": "bigint", "events": "bigint", "highest": "bigint"},
    RETAINED: {"persistence_id": "text", "number": "bigint", "ticks": "bigint"},
    CHECKSUMS: {"persistence_id": "text", "first": "bigint", "last": "bigint", "events": "bigint", "sha256": "text"},
}


def build_actor_progress_query(journal: JournalLayout) -> str:
    """Build a query that returns each actor's last sequence number and its snapshot times by sequence number, as JSON."""
    names = journal.names
    events = (
        f"SELECT persistence_id AS id, max({names.number}) AS last FROM {journal.qualified_events} "
        f"WHERE NOT {names.deleted} GROUP BY 1"
    )
    snapshots = (
        f"SELECT persistence_id AS id, json_object_agg({names.number}, {names.created}) AS taken "
        f"FROM {journal.qualify_table(journal.snapshots.name)} GROUP BY 1"
    )
    return (
        f"SELECT json_build_object('events', coalesce((SELECT json_object_agg(id, last) FROM ({events}) e), '{{}}'), "
        f"'snapshots', coalesce((SELECT json_object_agg(id, taken) FROM ({snapshots}) s), '{{}}'))"
    )


def build_staging_table_sql(table: str) -> str:
    """Build SQL that creates the staging table for an entry in TABLES."""
    columns = ", ".join(f"{quote_identifier(name)} {kind}" for name, kind in TABLES[table].items())
    return f"CREATE TEMPORARY TABLE stage_{table} ({columns})"


def build_ahead_of_source_query(journal: JournalLayout) -> str:
    """Build a query for actors that are ahead of the source."""
    return (
        f"SELECT a.persistence_id FROM stage_{ACTORS} a WHERE EXISTS (SELECT 1 FROM {journal.qualified_events} t "
        f"WHERE t.persistence_id = a.persistence_id AND t.{journal.names.number} > a.highest) ORDER BY 1"
    )


def build_dedupe_events_sql(journal: JournalLayout) -> str:
    """Build SQL that deduplicates staged events, because several runs may have contributed to the archive."""
    number = journal.names.number
    return (
        f"DELETE FROM {STAGED_EVENTS} e USING {STAGED_EVENTS} o "
        f"WHERE (e.persistence_id, e.{number}) = (o.persistence_id, o.{number}) AND e.ordering > o.ordering"
    )


def build_checksum_mismatch_query(journal: JournalLayout) -> str:
    """Build a query for actors whose staged events do not match the recorded count and SHA-256."""
    names = journal.names
    digest = f"encode(sha256(string_agg(sha256(e.{names.payload}), ''::bytea ORDER BY e.{names.number})), 'hex')"
    return (
        f"SELECT DISTINCT p.persistence_id FROM stage_{CHECKSUMS} p LEFT JOIN LATERAL (SELECT count(*) AS events, {digest} AS sha256 "
        f"FROM {STAGED_EVENTS} e WHERE e.persistence_id = p.persistence_id AND e.{names.number} BETWEEN p.first AND p.last) h ON true "
        "WHERE (h.events, h.sha256) IS DISTINCT FROM (p.events, p.sha256) ORDER BY 1"
    )


def build_discard_deleted_events_sql(journal: JournalLayout) -> str:
    """Build SQL that discards staged events that have since been deleted from the source."""
    return (
        f"DELETE FROM {STAGED_EVENTS} e USING stage_{ACTORS} a "
        f"WHERE e.persistence_id = a.persistence_id AND (e.{journal.names.number} < a.first OR a.events = 0)"
    )


def build_row_numbering_query(journal: JournalLayout) -> str:
    """Build a query that numbers the new rows by time while preserving each actor's event order."""
    names = journal.names
    reached = f"max({names.created}) OVER (PARTITION BY persistence_id ORDER BY {names.number}) AS reached"
    return (
        f"SELECT f.*, row_number() OVER (ORDER BY reached, persistence_id, {names.number}) AS place "
        f"FROM (SELECT f.*, {reached} FROM {NEW_EVENTS} f) f"
    )


def build_event_mismatch_query(journal: JournalLayout) -> str:
    """Build a query for actors whose staged events are missing from the journal or differ from it."""
    names, table = journal.names, journal.qualified_events
    return (
        f"SELECT DISTINCT a.persistence_id FROM stage_{ACTORS} a JOIN {STAGED_EVENTS} e USING (persistence_id) LEFT JOIN {table} t "
        f"ON (t.persistence_id, t.{names.number}) = (e.persistence_id, e.{names.number}) "
        f"WHERE t.{names.payload} IS DISTINCT FROM e.{names.payload} ORDER BY 1"
    )


def build_count_mismatch_query(journal: JournalLayout) -> str:
    """Build a query for actors whose event count or last sequence number differs from the source."""
    names = journal.names
    return (
        f"SELECT a.persistence_id FROM stage_{ACTORS} a CROSS JOIN LATERAL (SELECT count(*) AS events, "
        f"coalesce(max(t.{names.number}), 0) AS last FROM {journal.qualified_events} t "
        f"WHERE t.persistence_id = a.persistence_id AND NOT t.{names.deleted}) h "
        "WHERE (h.events, h.last) IS DISTINCT FROM (a.events, a.last) ORDER BY 1"
    )


def _build_deleted_condition(journal: JournalLayout, newest: int) -> str:
    """Build a condition matching rows t of actor a that were deleted from the source. `newest` is the source's latest time in ticks."""
    names = journal.names
    # An emptied actor keeps its flagged row, which preserves the sequence number.
    return (
        f"t.persistence_id = a.persistence_id AND t.{names.created} <= {newest} "
        f"AND (t.{names.number} < a.first OR (a.events = 0 AND NOT t.{names.deleted}))"
    )


def build_delete_tags_sql(journal: JournalLayout, tags: Table, newest: int) -> str:
    """Build SQL that removes the tags of events deleted from the source."""
    return (
        f"DELETE FROM {journal.qualify_table(tags.name)} g USING {journal.qualified_events} t, stage_{ACTORS} a "
        f"WHERE g.ordering_id = t.ordering AND {_build_deleted_condition(journal, newest)}"
    )


def build_delete_events_sql(journal: JournalLayout, newest: int) -> str:
    """Build SQL that removes events deleted from the source."""
    table = journal.qualified_events
    return f"DELETE FROM {table} t USING stage_{ACTORS} a WHERE {_build_deleted_condition(journal, newest)}"


def build_delete_snapshots_sql(journal: JournalLayout, newest: int) -> str:
    """Build SQL that removes snapshots deleted or replaced in the source."""
    names = journal.names
    return (
        f"DELETE FROM {journal.qualify_table(journal.snapshots.name)} t USING stage_{ACTORS} a "
        f"WHERE t.persistence_id = a.persistence_id AND t.{names.created} <= {newest} AND NOT EXISTS (SELECT 1 FROM stage_{RETAINED} k "
        f"WHERE (k.persistence_id, k.number, k.ticks) = (t.persistence_id, t.{names.number}, t.{names.created}))"
    )


def build_placeholder_inserts(journal: JournalLayout, newest: int) -> list[str]:
    """Build SQL that preserves emptied actors' sequence numbers as the plugin does, with a flagged row and, if used, a metadata row."""
    names, table = journal.names, journal.qualified_events
    emptied = f"SELECT a.persistence_id, a.highest FROM stage_{ACTORS} a WHERE a.events = 0 AND a.highest > 0"
    found = [
        f"INSERT INTO {table} (persistence_id, {names.number}, {names.created}, {names.deleted}, {names.payload}, manifest) "
        f"SELECT e.persistence_id, e.highest, {newest}, true, '', '' FROM ({emptied}) e WHERE NOT EXISTS "
        f"(SELECT 1 FROM {table} t WHERE t.persistence_id = e.persistence_id AND t.{names.number} >= e.highest)"
    ]
    if journal.metadata is not None:
        columns = f"persistence_id, {journal.metadata_seq_nr_column}"
        found.append(
            f"INSERT INTO {journal.qualify_table(journal.metadata.name)} ({columns}) {emptied} ON CONFLICT DO NOTHING"
        )
    return found
