# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""SQL that backfills the tables other than events and streams. No I/O.

An empty store is loaded one table at a time, so an interrupted import can leave events without their tags. These statements write only
the missing data and never undo an application's later changes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ..postgresql.sql import quote_identifier
from . import marten
from .marten_schema import TAG_VERSIONS, StoreLayout, Table, find_stream_column


@dataclass(frozen=True)
class TableBackfill:
    """A backfill for one table. `query` finds the missing rows, and `statement` inserts them."""

    table: str
    query: str
    statement: str


def plan_auxiliary_backfills(layout: StoreLayout, columns: Mapping[str, Sequence[str]]) -> list[TableBackfill]:
    """Return the backfills for tags, tag versions, identities and natural keys. `columns` lists the archived columns by table."""
    return [
        _plan_table_backfill(layout, table, columns[table.name]) for table in layout.auxiliary if table.name in columns
    ]


def _plan_table_backfill(layout: StoreLayout, table: Table, names: Sequence[str]) -> TableBackfill:
    if table.name == TAG_VERSIONS:
        return _plan_tag_version_backfill(layout)
    rows = (
        _build_tags_query(layout, table, names)
        if table in layout.tags
        else _build_stream_rows_query(layout, table, names)
    )
    existing = f"SELECT 1 FROM {layout.qualify_table(table.name)} t WHERE {_build_join_condition(table.key or names)}"
    query = f"SELECT * FROM ({rows}) a WHERE NOT EXISTS ({existing})"
    return TableBackfill(table.name, query, f"{layout.build_insert(table.name, names)} {query} ON CONFLICT DO NOTHING")


def _build_tags_query(layout: StoreLayout, table: Table, names: Sequence[str]) -> str:
    """Build a query for the tags of existing events, using the store's sequence numbers."""
    overrides = {"seq_id": "k.number", "is_archived": "k.is_archived"}
    values = ", ".join(
        f"{overrides.get(name, f'a.{quote_identifier(name)}')} AS {quote_identifier(name)}" for name in names
    )
    tenant = ["a.tenant_id = k.tenant_id"] * ("tenant_id" in names and layout.tenancy == "conjoined")
    on = " AND ".join(["a.seq_id = k.seq_id", *tenant])
    taken = f"({marten.format_event_key(layout, 'k')}) IN (SELECT {marten.format_stream_key(layout, 's')} FROM {marten.STAGED_STREAMS} s)"
    return f"SELECT {values} FROM {marten.get_staging_table_name(table.name)} a JOIN {marten.KNOWN_EVENTS} k ON {on} WHERE {taken}"


def _build_stream_rows_query(layout: StoreLayout, table: Table, names: Sequence[str]) -> str:
    """Build a query for identities or natural keys, skipping streams that have one because an application may have changed it."""
    stream = find_stream_column(table.name, names)
    tenant = ["tenant_id"] * ("tenant_id" in names and layout.tenancy == "conjoined")
    named = " AND ".join([f"s.id = a.{stream}", *(f"s.{name} = a.{name}" for name in tenant)])
    streams = (
        f"{marten.STAGED_STREAMS} s JOIN {layout.qualified_streams} m USING ({', '.join(layout.stream_key_columns)})"
    )
    return (
        f"SELECT a.* FROM {marten.get_staging_table_name(table.name)} a WHERE EXISTS (SELECT 1 FROM {streams} WHERE {named}) "
        f"AND NOT EXISTS (SELECT 1 FROM {layout.qualify_table(table.name)} t WHERE {_build_join_condition([stream, *tenant])})"
    )


def _plan_tag_version_backfill(layout: StoreLayout) -> TableBackfill:
    table, key = layout.qualify_table(TAG_VERSIONS), ("tag_table", "tag_value", "tenant_id")
    listed = ", ".join(key)
    query = (
        f"SELECT {listed}, version FROM {marten.get_staging_table_name(TAG_VERSIONS)} a "
        f"WHERE NOT EXISTS (SELECT 1 FROM {table} t WHERE {_build_join_condition(key)} AND t.version >= a.version)"
    )
    upsert = f"ON CONFLICT ({listed}) DO UPDATE SET version = greatest(v.version, excluded.version)"
    return TableBackfill(TAG_VERSIONS, query, f"INSERT INTO {table} AS v ({listed}, version) {query} {upsert}")


def plan_unknown_table_backfill(layout: StoreLayout, table: Table, names: Sequence[str]) -> TableBackfill:
    """Return the backfill for an unrecognized table. Rows are compared as text, because some types have no equality operator."""
    theirs, ours = (f"ROW({', '.join(f'{alias}.{quote_identifier(name)}' for name in names)})::text" for alias in "ta")
    existing = f"SELECT 1 FROM {layout.qualify_table(table.name)} t WHERE {theirs} = {ours}"
    query = f"SELECT a.* FROM {marten.get_staging_table_name(table.name)} a WHERE NOT EXISTS ({existing})"
    return TableBackfill(table.name, query, f"{layout.build_insert(table.name, names)} OVERRIDING SYSTEM VALUE {query}")


def build_conflict_queries(layout: StoreLayout, table: Table, names: Sequence[str], append: bool) -> dict[str, str]:
    """Build queries for conflicting rows in an extra table, keyed by a description of the conflict."""
    missing = plan_unknown_table_backfill(layout, table, names).query
    found = {}
    if append and "seq_id" in names:
        found["its seq_id column may reference events, which append mode renumbers"] = missing
    if table.key and set(table.key) <= set(names):
        found["the store has rows with the same keys but different values"] = (
            f"SELECT 1 FROM ({missing}) a JOIN {layout.qualify_table(table.name)} t ON {_build_join_condition(table.key)}"
        )
    return found


def _build_join_condition(names: Sequence[str]) -> str:
    """Build a condition that matches store row t to archive row a on the given columns."""
    return " AND ".join(f"t.{quote_identifier(name)} = a.{quote_identifier(name)}" for name in names)
