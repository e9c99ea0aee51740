# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""SQL for exporting and importing Marten event stores. No I/O.

seq_id orders all events but may differ from commit order and timestamp order. The async daemon reads from a projection's progression
row up to HighWaterMark. It waits at sequence gaps and treats them as permanent after three seconds
(JasperFx/marten src/Marten/Events/Daemon/HighWater). Tags are keyed by seq_id.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from ..postgresql.sql import quote_identifier, quote_literal
from . import foreign_keys, ranges
from .marten_schema import (
    IDENTITY,
    PROGRESSION,
    TAG_VERSIONS,
    EventPartition,
    StoreLayout,
    Table,
    find_stream_column,
    format_columns,
)
from .ranges import EventFilter, SequenceRange

# In rich append mode, a failed append writes a tombstone event to fill the sequence number it reserved.
TOMBSTONE = "tombstone"
INT_MAX = 2_147_483_647
CUT_COLUMNS = ("first_version", "last_version", "events")


@dataclass(frozen=True)
class ExportTask:
    """One file to export, with the query that produces its rows. `file` has no extension."""

    file: str
    table: str
    role: str
    query: str
    columns: tuple[str, ...]
    tenant: str = ""
    first: int = 0
    last: int = 0


# Export


def select_partitions(layout: StoreLayout, selection: EventFilter) -> list[EventPartition]:
    """Return the partitions covered by a selection."""
    return [
        partition
        for partition in layout.event_partitions
        if not partition.tenant or not selection.tenants or partition.tenant in selection.tenants
    ]


def build_seq_id_range_query(layout: StoreLayout, partition: EventPartition, selection: EventFilter) -> str:
    """Build a query for the seq_id range and count of a partition's selected events. The count is -1 if it would need an extra scan.

    Timestamps are not indexed and need not increase with seq_id, so a time range requires one full scan.
    """
    where = ranges.build_filter_conditions(selection, has_tenants=not partition.tenant)
    table = layout.qualify_table(partition.table)
    if not where:
        return f"SELECT min(seq_id), max(seq_id), -1 FROM {table}"
    return f"SELECT min(seq_id), max(seq_id), count(*) FROM {table} e WHERE {' AND '.join(where)}"


def build_sequence_value_query(layout: StoreLayout, partition: EventPartition) -> str:
    """Build a query for the last value allocated by a partition's sequence, or 0 if it is unused."""
    return f"SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END FROM {layout.qualify_table(partition.sequence)}"


def plan_export_tasks(
    layout: StoreLayout,
    selection: EventFilter,
    planned: Sequence[SequenceRange],
    *,
    documents: bool,
    extra_tables: Sequence[Table],
) -> list[ExportTask]:
    """Return the export tasks, starting with events.

    `planned` lists the event ranges, and `extra_tables` those to export in full. `documents` includes document and daemon tables.
    """
    partitions = select_partitions(layout, selection)
    listed = layout.events.format_columns("e.")
    found = []
    for number, part in enumerate(planned, 1):
        partition = partitions[part.partition]
        where = " AND ".join(build_range_conditions(selection, partition.tenant, part.first, part.last))
        query = f"SELECT {listed} FROM {layout.qualify_table(partition.table)} e WHERE {where} ORDER BY e.seq_id"
        file, table = f"events-{number:06}", layout.events
        found.append(
            ExportTask(file, table.name, "events", query, table.names, partition.tenant, part.first, part.last)
        )
    within = _build_range_condition(planned)
    streams, cuts = _build_stream_queries(layout, selection, within)
    found.append(ExportTask("streams", layout.streams.name, "streams", streams, layout.streams.names))
    if cuts:
        found.append(ExportTask("cuts", "cut_streams", "cuts", cuts, (*layout.stream_key_columns, *CUT_COLUMNS)))
    is_filtered = not selection.has_complete_streams or bool(selection.tenants)
    found += [_plan_auxiliary_export(layout, table, selection, within, is_filtered) for table in layout.auxiliary]
    if documents and not is_filtered:
        found += [
            _plan_table_export(layout, table, role)
            for role, group in (("daemon", layout.daemon), ("documents", layout.documents))
            for table in group
        ]
    return found + [_plan_table_export(layout, table, "other") for table in extra_tables]


def build_range_conditions(selection: EventFilter, tenant: str, first: int, last: int) -> list[str]:
    """Return the conditions for the selected events in a seq_id range of a tenant's partition, or of the whole store."""
    return [f"e.seq_id BETWEEN {first} AND {last}", *ranges.build_filter_conditions(selection, has_tenants=not tenant)]


def convert_to_json_lines(task: ExportTask) -> ExportTask:
    """Return a task that exports each row as one line of JSON. A NULL is omitted, so that it differs from a JSON null."""
    members = (
        f"{quote_literal(json.dumps(name) + ': ')} || to_json(exported.{quote_identifier(name)})"
        for name in task.columns
    )
    # A json value keeps its line breaks, which can only be white space.
    line = f"translate('{{' || concat_ws(', ', {', '.join(members)}) || '}}', E'\\r\\n', '  ')"
    return replace(task, query=f"SELECT {line} FROM ({task.query}) exported")


def _build_where_clause(conditions: Sequence[str]) -> str:
    return f" WHERE {' AND '.join(conditions)}" if conditions else ""


def _plan_table_export(layout: StoreLayout, table: Table, role: str) -> ExportTask:
    query = f"SELECT {table.format_columns()} FROM {layout.qualify_table(table.name)}"
    return ExportTask(f"{role}-{table.name}", table.name, role, query, table.names)


def _build_range_condition(planned: Sequence[SequenceRange]) -> list[str]:
    """Build a seq_id range condition covering the selection, because seq_id is indexed and the timestamp is not."""
    if not planned:
        return ["false"]
    return [f"e.seq_id BETWEEN {min(part.first for part in planned)} AND {max(part.last for part in planned)}"]


def _build_stream_summary_query(layout: StoreLayout, selection: EventFilter, within: Sequence[str]) -> str:
    """Build a query for each selected stream's key, version range, event count and latest timestamp."""
    keys = ", ".join(
        f"e.{name} AS {key}" for name, key in zip(layout.event_stream_columns, layout.stream_key_columns, strict=True)
    )
    grouped = ", ".join(f"e.{name}" for name in layout.event_stream_columns)
    where = [*within, *ranges.build_filter_conditions(selection)]
    return (
        f"SELECT {keys}, min(e.version) AS first_version, max(e.version) AS last_version, count(*) AS events, "
        f"max(e.timestamp) AS last_time FROM {layout.qualified_events} e WHERE {' AND '.join(where)} GROUP BY {grouped}"
    )


def _build_stream_queries(layout: StoreLayout, selection: EventFilter, within: Sequence[str]) -> tuple[str, str]:
    """Build the queries for streams and partial streams. The second is empty if the selection cannot split a stream."""
    table = layout.qualified_streams
    if selection.has_complete_streams:
        where = ranges.build_filter_conditions(EventFilter(tenants=selection.tenants), "s")
        listed = layout.streams.format_columns("s.")
        return f"SELECT {listed} FROM {table} s{_build_where_clause(where)}", ""
    same = " AND ".join(
        f"s.{name} IS NOT DISTINCT FROM c.{name}" if name == "is_archived" else f"s.{name} = c.{name}"
        for name in layout.stream_key_columns
    )
    # A stream that continues past the selection is exported as of its last archived event.
    overrides = {
        "version": "CASE WHEN s.version > c.last_version THEN c.last_version ELSE s.version END",
        "timestamp": 'CASE WHEN s.version > c.last_version THEN c.last_time ELSE s."timestamp" END',
    }
    values = {name: overrides.get(name, f"s.{quote_identifier(name)}") for name in layout.streams.names}
    listed = ", ".join(f"{value} AS {quote_identifier(name)}" for name, value in values.items())
    picked = f"WITH c AS ({_build_stream_summary_query(layout, selection, within)})"
    inside = layout.build_stream_join("c", "x")
    before = f"(SELECT count(*) FROM {layout.qualified_events} x WHERE {inside} AND x.version <= c.last_version)"
    keys = ", ".join(f"c.{name}" for name in layout.stream_key_columns)
    # Versions start at 1, so no earlier events are missing if the event count equals the last version. Skip the subquery in that case.
    return (
        f"{picked} SELECT {listed} FROM {table} s JOIN c ON {same}{_build_empty_streams_union(layout, selection)}",
        f"{picked} SELECT {keys}, c.first_version, c.last_version, c.events FROM c WHERE c.events < c.last_version AND {before} > c.events",
    )


def _build_empty_streams_union(layout: StoreLayout, selection: EventFilter) -> str:
    """Build a UNION clause that adds empty streams by creation time, or an empty string if the filters do not apply to them."""
    if selection.types or selection.archived == "only":
        return ""
    made = [text.replace('"timestamp"', "created") for text in ranges.build_filter_conditions(selection, "s")]
    inside = _build_stream_match(layout, "x.stream_id", "s.id")
    none = f"NOT EXISTS (SELECT 1 FROM {layout.qualified_events} x WHERE {inside})"
    listed = layout.streams.format_columns("s.")
    where = " AND ".join(["coalesce(s.version, 0) = 0", none, *made])
    return f" UNION ALL SELECT {listed} FROM {layout.qualified_streams} s WHERE {where}"


def _plan_auxiliary_export(
    layout: StoreLayout, table: Table, selection: EventFilter, within: Sequence[str], is_filtered: bool
) -> ExportTask:
    has_tenants = "tenant_id" in table.names
    if not is_filtered or table.name == TAG_VERSIONS:
        where = ranges.build_filter_conditions(EventFilter(tenants=selection.tenants), "t", has_tenants)
    else:
        key = (
            "seq_id = t.seq_id"
            if table in layout.tags
            else f"stream_id = t.{find_stream_column(table.name, table.names)}"
        )
        tenant = ["e.tenant_id = t.tenant_id"] if has_tenants else []
        selected = [f"e.{key}", *tenant, *within, *ranges.build_filter_conditions(selection)]
        where = [f"EXISTS (SELECT 1 FROM {layout.qualified_events} e{_build_where_clause(selected)})"]
    query = f"SELECT {table.format_columns('t.')} FROM {layout.qualify_table(table.name)} t{_build_where_clause(where)}"
    return ExportTask(f"side-{table.name}", table.name, "side", query, table.names)


# Import

# Events are staged in `fresh` and existing ones are deleted from it, because copying to a second table would double the cost.
NEW_EVENTS, BATCH_STREAMS, NEW_STREAMS, STAGED_STREAMS, STAGED_EMPTY, STAGED_CUTS = (
    "fresh",
    "touched",
    "fresh_streams",
    "stage_streams",
    "stage_empty",
    "stage_cuts",
)
# Maps staged events that already exist to their seq_id in the store. Created only for stores with tags.
KNOWN_EVENTS = "known"


def build_active_sessions_query(schema: str) -> str:
    """Build a query for daemon and writer sessions, returning kind, PID, user, application, start time, and lock key or table.

    An active daemon holds a session- or transaction-level advisory lock with a single 64-bit key, which does not identify the
    projection. An open write transaction holds a ROW EXCLUSIVE lock.
    """
    return f"""
SELECT 'daemon', a.pid, a.usename, a.application_name, a.backend_start::timestamptz(0),
       ((l.classid::bigint << 32) | l.objid::bigint)::text
FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid
WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND l.granted AND l.pid <> pg_backend_pid()
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
UNION ALL
SELECT DISTINCT 'writer', a.pid, a.usename, a.application_name, a.xact_start::timestamptz(0), c.relname
FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid JOIN pg_class c ON c.oid = l.relation
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE l.locktype = 'relation' AND l.mode = 'RowExclusiveLock' AND l.granted AND l.pid <> pg_backend_pid()
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND n.nspname = {quote_literal(schema)} AND c.relname IN ('mt_events', 'mt_streams')
  AND coalesce(a.application_name, '') <> 'holdfast-import'
ORDER BY 1, 2"""


def build_heartbeat_query(layout: StoreLayout) -> str:
    """Build a query for projections with a heartbeat in the last minute, or an empty string if there is no heartbeat column."""
    for table in layout.daemon:
        if table.name == PROGRESSION and "heartbeat" in table.names:
            return f"SELECT name FROM {layout.qualify_table(PROGRESSION)} WHERE heartbeat > now() - interval '1 minute' ORDER BY 1"
    return ""


def build_int32_append_query(schema: str) -> str:
    """Build a query that detects a 32-bit append function (Marten 7, and Marten 8 by default)."""
    return (
        "SELECT count(*) FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace "
        f"WHERE n.nspname = {quote_literal(schema)} AND p.proname = 'mt_quick_append_events' AND p.prorettype = 'integer[]'::regtype"
    )


def build_staging_table_sql(layout: StoreLayout, table: str, stage: str, columns: Sequence[str]) -> str:
    """Build SQL that creates a staging table without the target table's constraints."""
    listed = format_columns(columns)
    return f"CREATE TEMPORARY TABLE {stage} AS SELECT {listed} FROM {layout.qualify_table(table)} WITH NO DATA"


def _build_stream_match(layout: StoreLayout, left: str, right: str) -> str:
    """Build a condition that two columns, such as `e.stream_id` and `s.id`, identify the same stream, archived or not."""
    one, other = left.partition(".")[0], right.partition(".")[0]
    return " AND ".join(
        [*(f"{one}.{name} = {other}.{name}" for name in layout.tenant_key_columns), f"{left} = {right}"]
    )


def format_event_key(layout: StoreLayout, alias: str) -> str:
    """Return the columns that identify an event's stream, ignoring is_archived."""
    return ", ".join(f"{alias}.{name}" for name in [*layout.tenant_key_columns, "stream_id"])


def format_stream_key(layout: StoreLayout, alias: str) -> str:
    """Return the columns that identify a stream, in the same order as format_event_key()."""
    return ", ".join(f"{alias}.{name}" for name in [*layout.tenant_key_columns, "id"])


def build_staging_index_sql(layout: StoreLayout) -> list[str]:
    """Build SQL that indexes and analyzes the staging tables, skipping the wide event columns."""
    keys = ["place", "seq_id", "id", "version", *layout.tenant_key_columns, "stream_id"]
    return [
        f"CREATE INDEX ON {NEW_EVENTS} (place)",
        f"CREATE INDEX ON {STAGED_STREAMS} (id)",
        f"ANALYZE {NEW_EVENTS} ({', '.join(keys)})",
        f"ANALYZE {STAGED_STREAMS}",
    ]


def _build_has_overlap_sql(layout: StoreLayout) -> str:
    """Build a condition that is true if any staged stream exists in the store. If it is false, no events can overlap."""
    same = _build_stream_match(layout, "m.id", "s.id")
    return f"EXISTS (SELECT 1 FROM {STAGED_STREAMS} s JOIN {layout.qualified_streams} m ON {same})"


def build_dedupe_events_sql(layout: StoreLayout, append: bool) -> list[str]:
    """Build SQL that discards staged events already in the store. Append mode renumbers events, so it also discards tombstones."""
    events = layout.qualified_events
    same = f"{_build_stream_match(layout, 't.stream_id', 'e.stream_id')} AND t.version = e.version AND t.id = e.id"
    kept = [f"DELETE FROM {NEW_EVENTS} WHERE type = {quote_literal(TOMBSTONE)}"] if append else []
    noted = [
        f"CREATE TEMPORARY TABLE {KNOWN_EVENTS} AS SELECT {format_event_key(layout, 'e')}, e.seq_id, t.seq_id AS number, t.is_archived "
        f"FROM {NEW_EVENTS} e JOIN {events} t ON {same} WHERE {_build_has_overlap_sql(layout)}",
        f"ANALYZE {KNOWN_EVENTS}",
    ]
    taken_out = f"DELETE FROM {NEW_EVENTS} e WHERE {_build_has_overlap_sql(layout)} AND EXISTS (SELECT 1 FROM {events} t WHERE {same})"
    return [*kept, *(noted if layout.tags else []), taken_out]


def build_new_streams_table_sql(layout: StoreLayout) -> str:
    """Build SQL that creates a table of the streams with new events. Run it after removing conflicts."""
    return (
        f"CREATE TEMPORARY TABLE {NEW_STREAMS} AS SELECT DISTINCT {format_event_key(layout, 'f')} FROM {NEW_EVENTS} f"
    )


def build_conflict_queries(layout: StoreLayout, cuts: bool) -> dict[str, str]:
    """Build queries for conflicting streams, keyed by a description of the conflict. Each selects format_event_key()."""
    events, streams = layout.qualified_events, layout.qualified_streams
    columns = format_event_key(layout, "e")
    same = _build_stream_match(layout, "t.stream_id", "e.stream_id")
    of_stream = _build_stream_match(layout, "s.id", "e.stream_id")
    found = {
        "the store has a different event with the same version": (
            f"SELECT DISTINCT {columns} FROM {NEW_EVENTS} e JOIN {events} t ON {same} AND t.version = e.version AND t.id <> e.id "
            + (
                " AND coalesce(t.is_archived, false) = coalesce(e.is_archived, false)"
                if layout.partitions == "archived"
                else ""
            )
            + f" WHERE {_build_has_overlap_sql(layout)}"
        ),
        "new events would be added to an archived stream": (
            f"SELECT DISTINCT {columns} FROM {NEW_EVENTS} e WHERE {_build_has_overlap_sql(layout)} AND NOT coalesce(e.is_archived, false) "
            f"AND EXISTS (SELECT 1 FROM {streams} s WHERE {of_stream} AND s.is_archived) "
            f"AND EXISTS (SELECT 1 FROM {events} t WHERE {same} AND t.is_archived)"
        ),
    }
    if cuts:
        on = _build_stream_match(layout, "c.id", "e.stream_id")
        found["earlier events are missing from both the archive and the store"] = (
            f"SELECT {columns} FROM {NEW_EVENTS} e JOIN {STAGED_CUTS} c ON {on} "
            "CROSS JOIN LATERAL (SELECT count(*) AS n, min(t.version) AS lowest, max(t.version) AS highest "
            f"FROM {events} t WHERE {same}) t "
            f"GROUP BY {columns}, t.n, t.lowest, t.highest HAVING coalesce(t.n, 0) = 0 OR t.lowest > min(e.version) "
            "OR t.n + count(*) <> greatest(t.highest, max(e.version)) - t.lowest + 1"
        )
    return found


def build_count_new_streams_sql(layout: StoreLayout) -> str:
    """Build a query that counts the streams to be created for new events."""
    existing = _build_stream_match(layout, "t.id", "f.stream_id")
    return f"SELECT count(*) FROM {NEW_STREAMS} f WHERE NOT EXISTS (SELECT 1 FROM {layout.qualified_streams} t WHERE {existing})"


def build_stage_empty_streams_sql(layout: StoreLayout) -> str:
    """Build SQL that creates a table of the empty staged streams. Run it before discarding any staged events."""
    same = _build_stream_match(layout, "e.stream_id", "s.id")
    none = f"NOT EXISTS (SELECT 1 FROM {NEW_EVENTS} e WHERE {same})"
    return f"CREATE TEMPORARY TABLE {STAGED_EMPTY} AS SELECT s.* FROM {STAGED_STREAMS} s WHERE coalesce(s.version, 0) = 0 AND {none}"


def _build_empty_stream_source(layout: StoreLayout) -> str:
    existing = _build_stream_match(layout, "t.id", "s.id")
    return f"FROM {STAGED_EMPTY} s WHERE NOT EXISTS (SELECT 1 FROM {layout.qualified_streams} t WHERE {existing})"


def build_count_empty_streams_sql(layout: StoreLayout) -> str:
    """Build a query that counts the empty staged streams missing from the store."""
    return f"SELECT count(*) {_build_empty_stream_source(layout)}"


def build_empty_stream_inserts(layout: StoreLayout, columns: Mapping[str, Sequence[str]]) -> list[str]:
    """Build SQL that inserts empty streams and their identity rows."""

    def build_insert(table: str) -> str:
        values = format_columns(columns[table], "s.")
        return f"{layout.build_insert(table, columns[table])} SELECT {values} {_build_empty_stream_source(layout)}"

    identities = [f"{build_insert(IDENTITY)} ON CONFLICT DO NOTHING"] if IDENTITY in columns else []
    return [*identities, build_insert(layout.streams.name)]


def build_seq_id_collision_query(layout: StoreLayout) -> str:
    """Build a query for staged sequence numbers that the store already uses for different events."""
    events = layout.qualified_events
    tenant = " AND t.tenant_id = e.tenant_id" if layout.partitions == "tenants" else ""
    return f"SELECT e.seq_id FROM {NEW_EVENTS} e JOIN {events} t ON t.seq_id = e.seq_id{tenant} AND t.id <> e.id ORDER BY 1 LIMIT 5"


def build_delete_conflicts_sql(layout: StoreLayout, query: str) -> str:
    """Build SQL that removes conflicting streams from the staging tables."""
    columns = format_event_key(layout, "f")
    return (
        f"WITH conflict AS ({query}), gone AS (DELETE FROM {NEW_EVENTS} f WHERE ({columns}) IN (TABLE conflict)) "
        f"DELETE FROM {STAGED_STREAMS} s WHERE ({format_stream_key(layout, 's')}) IN (TABLE conflict)"
    )


def build_sequence_update(layout: StoreLayout, partition: EventPartition, at_least: int) -> str:
    """Build SQL that advances a partition's sequence to `at_least`. It never moves the sequence backward."""
    name = quote_literal(layout.qualify_table(partition.sequence))
    return (
        f"SELECT setval({name}, greatest({at_least}, CASE WHEN is_called THEN last_value ELSE last_value - 1 END, 1)) "
        f"FROM {layout.qualify_table(partition.sequence)} WHERE {at_least} > 0"
    )


def build_high_water_query(layout: StoreLayout, partition: EventPartition) -> str:
    """Build a query for a partition's HighWaterMark, which returns no row if the mark is unset."""
    return f"SELECT last_seq_id FROM {layout.qualify_table(PROGRESSION)} WHERE name = {quote_literal(partition.high_water_mark_name)}"


def build_high_water_update(layout: StoreLayout, partition: EventPartition, at_least: int) -> str:
    """Build SQL that advances a partition's HighWaterMark, so that daemons do not wait at gaps below it."""
    return (
        f"INSERT INTO {layout.qualify_table(PROGRESSION)} AS p (name, last_seq_id, last_updated) "
        f"VALUES ({quote_literal(partition.high_water_mark_name)}, {at_least}, now()) ON CONFLICT (name) DO UPDATE "
        "SET last_seq_id = greatest(p.last_seq_id, excluded.last_seq_id), last_updated = now() "
        "WHERE p.last_seq_id < excluded.last_seq_id"
    )


def build_batch_inserts(
    layout: StoreLayout,
    first: int,
    last: int,
    append: bool,
    columns: Mapping[str, Sequence[str]],
    *,
    checks_in_bulk: bool = False,
) -> list[str]:
    """Build SQL that inserts the staged events at positions `first` to `last`, with their streams, identities and tags.

    `columns` lists the columns to write by table. `checks_in_bulk` checks stream references in bulk instead of per row. Sequence numbers
    are allocated under a lock that blocks other writers until commit, so a daemon never sees a gap that is filled later.
    """
    events, streams = layout.qualified_events, layout.qualified_streams
    within = f"place BETWEEN {first} AND {last}"
    own = ", ".join(layout.event_stream_columns)
    real = f"FILTER (WHERE type <> {quote_literal(TOMBSTONE)})"
    of_stream = layout.build_stream_join("s", "b")
    named = columns[layout.streams.name]
    # Advance the stream version with each batch, so that it matches the events even if the import is interrupted.
    overrides = {"version": "CASE WHEN b.version IS NULL THEN s.version ELSE least(s.version, b.version) END"}
    values = ", ".join(overrides.get(name, f"s.{quote_identifier(name)}") for name in named)
    names = columns[layout.events.name]
    numbers = {"seq_id": _build_next_seq_id_sql(layout)} if append else {}
    # The subquery sorts the rows before sequence numbers are allocated.
    written = (
        f"INSERT INTO {events} ({format_columns(names)}) "
        f"SELECT {', '.join(numbers.get(name, f'f.{quote_identifier(name)}') for name in names)} "
        f"FROM (SELECT * FROM {NEW_EVENTS} WHERE {within} ORDER BY place) f"
    )
    sides = [table for table in layout.auxiliary if table.name in columns and table.name != TAG_VERSIONS]
    return [
        # Collect the latest version and timestamp of each stream in the batch, ignoring tombstones.
        f"CREATE TEMPORARY TABLE {BATCH_STREAMS} ON COMMIT DROP AS SELECT {own}, max(version) {real} AS version, "
        f"max(timestamp) {real} AS moment FROM {NEW_EVENTS} WHERE {within} GROUP BY {own}",
        f"INSERT INTO {streams} ({format_columns(named)}) SELECT {values} FROM {STAGED_STREAMS} s JOIN {BATCH_STREAMS} b "
        f"ON {of_stream} ON CONFLICT ({', '.join(layout.stream_key_columns)}) DO NOTHING",
        *(
            [foreign_keys.build_bulk_fk_check_sql(layout, BATCH_STREAMS), written, foreign_keys.ENABLE_ROW_CHECKS]
            if checks_in_bulk
            else [written]
        ),
        f"UPDATE {streams} s SET version = b.version, timestamp = greatest(s.timestamp, b.moment) FROM {BATCH_STREAMS} b "
        f"WHERE {of_stream} AND s.version < b.version",
        _build_final_stream_update(layout, named, of_stream),
        *(_build_auxiliary_insert(layout, table, columns[table.name], f"f.{within}", append) for table in sides),
    ]


def _build_final_stream_update(layout: StoreLayout, columns: Sequence[str], of_stream: str) -> str:
    """Build SQL that copies the remaining stream columns once a stream reaches its final version in the archive.

    This must run in the batch: a later run could not distinguish a pending update from a stream that an application has since archived.
    """
    own = [
        quote_identifier(name) for name in columns if name not in (*layout.stream_key_columns, "version", "tenant_id")
    ]
    pairs = ", ".join(f"{name} = s.{name}" for name in own)
    differs = " OR ".join(f"t.{name} IS DISTINCT FROM s.{name}" for name in own)
    same = " AND ".join(f"t.{name} = s.{name}" for name in layout.stream_key_columns)
    return (
        f"UPDATE {layout.qualified_streams} t SET {pairs} FROM {STAGED_STREAMS} s JOIN {BATCH_STREAMS} b ON {of_stream} "
        f"WHERE {same} AND t.version = s.version AND ({differs})"
    )


def _build_next_seq_id_sql(layout: StoreLayout) -> str:
    """Build an expression that allocates a sequence number for the event aliased as f."""
    nextvals = {
        partition.tenant: f"nextval({quote_literal(layout.qualify_table(partition.sequence))})"
        for partition in layout.event_partitions
    }
    if layout.partitions != "tenants":
        return nextvals[""]
    cases = " ".join(f"WHEN {quote_literal(tenant)} THEN {number}" for tenant, number in nextvals.items())
    return f"CASE f.tenant_id {cases} END"


def _build_auxiliary_insert(layout: StoreLayout, table: Table, names: Sequence[str], within: str, append: bool) -> str:
    """Build SQL that inserts a batch's auxiliary rows. `within` is a condition on the staged events, aliased as f."""
    into = layout.build_insert(table.name, names)
    stage = get_staging_table_name(table.name)
    if table in layout.tags:
        # Look up the new sequence numbers by stream and version, which do not change.
        same = " AND ".join(f"e.{name} = f.{name}" for name in (*layout.event_stream_columns, "version"))
        written = f" JOIN {layout.qualified_events} e ON {same}" if append else ""
        overrides = {"seq_id": "e.seq_id"} if append else {}
        values = ", ".join(overrides.get(name, f"t.{quote_identifier(name)}") for name in names)
        on = " AND ".join(["t.seq_id = f.seq_id", *["t.tenant_id = f.tenant_id"] * ("tenant_id" in names)])
        return f"{into} SELECT {values} FROM {stage} t JOIN {NEW_EVENTS} f ON {on}{written} WHERE {within} ON CONFLICT DO NOTHING"
    stream = find_stream_column(table.name, names)
    values = ", ".join(f"t.{quote_identifier(name)}" for name in names)
    tenant = ["t.tenant_id = b.tenant_id"] * ("tenant_id" in names and "tenant_id" in layout.event_stream_columns)
    on = " AND ".join([f"t.{stream} = b.stream_id", *tenant])
    return f"{into} SELECT {values} FROM {stage} t WHERE EXISTS (SELECT 1 FROM {BATCH_STREAMS} b WHERE {on}) ON CONFLICT DO NOTHING"


def get_staging_table_name(table: str) -> str:
    """Return the name of a table's staging table."""
    return quote_identifier(f"stage_{table}"[:63])


def build_tag_version_upsert(layout: StoreLayout) -> str:
    """Build SQL that merges the per-tag append counters. Counters never decrease, and those of imported tags increase."""
    table = layout.qualify_table(TAG_VERSIONS)
    return (
        f"INSERT INTO {table} AS v (tag_table, tag_value, tenant_id, version) SELECT tag_table, tag_value, tenant_id, version "
        f"FROM {get_staging_table_name(TAG_VERSIONS)} ON CONFLICT (tag_table, tag_value, tenant_id) DO UPDATE "
        "SET version = greatest(v.version + 1, excluded.version)"
    )
