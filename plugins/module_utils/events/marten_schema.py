# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Derive the layout of a Marten event store from the PostgreSQL catalog. No I/O.

Marten does not record its configuration, so stream identity, tenancy and partitioning are inferred from the types and keys of mt_streams
and mt_events. Tested with Marten 9.58.0 and 9.29.0; 7.40 and 8.37 were checked against the source (src/Marten/Events/Schema).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..errors import OperationError
from ..postgresql.sql import quote_identifier, quote_literal

EVENTS = "mt_events"
STREAMS = "mt_streams"
SEQUENCE = "mt_events_sequence"
PROGRESSION = "mt_event_progression"
HIGH_WATER = "HighWaterMark"
TENANT_PARTITIONS = "mt_tenant_partitions"
IDENTITY = "mt_streams_identity"
TAG_VERSIONS = "mt_dcb_tag_version"
TAG_PREFIX = "mt_event_tag_"
NATURAL_KEY_PREFIX = "mt_natural_key_"
DOCUMENT_PREFIX = "mt_doc_"
# This table is in the event schema even if all projection documents are in another one.
DEAD_LETTERS = "mt_doc_deadletterevent"
# The daemon's progress tables, which are exported together with the projection documents.
DAEMON_TABLES = (PROGRESSION, "mt_event_projection_floors", "mt_high_water_skips")
# Document storage tables that the event store does not need.
IGNORED_TABLES = frozenset({"mt_hilo"})
IDENTITY_TYPES = {"uuid": "guid", "character varying": "string", "text": "string"}
# mt_streams columns that Marten never used. Stores created before Marten 9 still have them.
OBSOLETE_COLUMNS = frozenset({"snapshot", "snapshot_version"})
_REQUIRED_COLUMNS = {
    EVENTS: ("seq_id", "id", "stream_id", "version", "data", "type", "timestamp", "is_archived"),
    STREAMS: ("id", "type", "version", "timestamp", "created", "is_archived"),
}
_TENANT_BOUND = re.compile(r"^FOR VALUES IN \((.*)\)$")


@dataclass(frozen=True)
class Column:
    """A table column. `required` is true if an insert must supply a value."""

    name: str
    type: str
    required: bool = False


@dataclass(frozen=True)
class Table:
    """A table, with its columns in physical order and its primary key columns in key order."""

    name: str
    columns: tuple[Column, ...]
    key: tuple[str, ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """The column names."""
        return tuple(column.name for column in self.columns)

    def format_columns(self, prefix: str = "") -> str:
        """Return an explicit SQL column list, because column order differs in upgraded stores."""
        return format_columns(self.names, prefix)


def format_columns(names: Iterable[str], prefix: str = "") -> str:
    """Return a list of quoted column names, each after an optional prefix such as `e.`."""
    return ", ".join(f"{prefix}{quote_identifier(name)}" for name in names)


def find_stream_column(table: str, names: Iterable[str]) -> str:
    """Return the column that references a stream in the identity table or in a table of natural keys."""
    return "id" if table == IDENTITY else next(name for name in names if name in ("stream_id", "stream_key"))


@dataclass(frozen=True)
class EventPartition:
    """A set of events that share a sequence: either the whole store or one tenant's partition.

    `tenant` is empty for the whole store.
    """

    tenant: str
    table: str
    sequence: str

    @property
    def high_water_mark_name(self) -> str:
        """The name of the progression row that stores this partition's high-water mark."""
        return f"{HIGH_WATER}:{self.tenant}" if self.tenant else HIGH_WATER


@dataclass(frozen=True)
class StoreLayout:
    """The layout of an event store.

    identity: `guid` or `string`.
    tenancy: `single` or `conjoined`.
    partitions: `none`, `archived` or `tenants`.
    auxiliary: auxiliary tables for tags, tag versions, identities and natural keys.
    daemon: the async daemon's tables.
    documents: projection and document tables in the same schema.
    other: unrecognized mt_* tables.
    """

    schema: str
    identity: str
    tenancy: str
    partitions: str
    events: Table
    streams: Table
    event_partitions: tuple[EventPartition, ...]
    auxiliary: tuple[Table, ...] = ()
    daemon: tuple[Table, ...] = ()
    documents: tuple[Table, ...] = ()
    other: tuple[Table, ...] = ()

    @property
    def tenant_key_columns(self) -> tuple[str, ...]:
        """The tenant column if it is part of a stream's identity."""
        return ("tenant_id",) if self.tenancy == "conjoined" else ()

    @property
    def stream_key_columns(self) -> tuple[str, ...]:
        """The mt_streams columns that identify a stream. With archive partitioning, an active and an archived stream can share an ID."""
        return (*self.tenant_key_columns, "id", *(["is_archived"] if self.partitions == "archived" else []))

    @property
    def event_stream_columns(self) -> tuple[str, ...]:
        """The mt_events columns that reference a stream, in the same order as stream_key_columns."""
        return tuple("stream_id" if name == "id" else name for name in self.stream_key_columns)

    @property
    def tags(self) -> tuple[Table, ...]:
        """The tag tables, which are keyed by sequence number."""
        return tuple(table for table in self.auxiliary if table.name.startswith(TAG_PREFIX))

    @property
    def tables(self) -> tuple[Table, ...]:
        """All tables."""
        return (self.events, self.streams, *self.auxiliary, *self.daemon, *self.documents, *self.other)

    @property
    def qualified_events(self) -> str:
        """The quoted, schema-qualified name of mt_events."""
        return self.qualify_table(self.events.name)

    @property
    def qualified_streams(self) -> str:
        """The quoted, schema-qualified name of mt_streams."""
        return self.qualify_table(self.streams.name)

    def build_stream_join(self, streams: str, events: str) -> str:
        """Build the condition that joins stream rows to event rows, given their aliases."""
        pairs = zip(self.stream_key_columns, self.event_stream_columns, strict=True)
        return " AND ".join(f"{streams}.{key} = {events}.{name}" for key, name in pairs)

    def build_insert(self, table: str, columns: Iterable[str]) -> str:
        """Build the start of an INSERT statement, up to the column list."""
        return f"INSERT INTO {self.qualify_table(table)} ({format_columns(columns)})"

    def qualify_table(self, table: str) -> str:
        """Return the quoted, schema-qualified table name."""
        return f"{quote_identifier(self.schema)}.{quote_identifier(table)}"


def build_catalog_query(schema: str) -> str:
    """Build a query that describes a schema's mt_* tables and sequences as JSON."""
    return f"""
SELECT json_build_object(
  'schema', (SELECT nspname FROM pg_namespace WHERE nspname = {quote_literal(schema)}),
  'tables', coalesce((SELECT json_agg(t ORDER BY t.name) FROM (
    SELECT c.relname AS name, c.relkind AS kind, pg_get_partkeydef(c.oid) AS partition_key,
      (SELECT i.inhparent::regclass::oid::text FROM pg_inherits i WHERE i.inhrelid = c.oid) AS parent_oid,
      (SELECT p.relname FROM pg_inherits i JOIN pg_class p ON p.oid = i.inhparent WHERE i.inhrelid = c.oid) AS parent,
      pg_get_expr(c.relpartbound, c.oid) AS bound,
      (SELECT json_agg(json_build_object('name', a.attname, 'type', format_type(a.atttypid, NULL),
          'required', a.attnotnull AND NOT a.atthasdef AND a.attidentity = '', 'generated', a.attgenerated <> '')
          ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns,
      (SELECT json_agg(a.attname ORDER BY k.place) FROM pg_index x
         CROSS JOIN LATERAL unnest(x.indkey::int2[]) WITH ORDINALITY AS k(number, place)
         JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.number
         WHERE x.indrelid = c.oid AND x.indisprimary) AS key
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = {quote_literal(schema)} AND c.relkind IN ('r', 'p') AND c.relname LIKE 'mt\\_%') t), '[]'),
  'sequences', coalesce((SELECT json_agg(c.relname ORDER BY c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = {quote_literal(schema)} AND c.relkind = 'S' AND c.relname LIKE 'mt\\_events\\_sequence%'), '[]'))
"""


def parse_store_layout(data: Mapping[str, Any], schema: str, tenants: Mapping[str, str] | None = None) -> StoreLayout:
    """Build a StoreLayout from the result of the catalog query.

    `tenants` maps each tenant to its partition suffix, as in mt_tenant_partitions.
    Raises OperationError if the schema is missing, contains no event store, or has an unsupported layout.
    """
    if not data.get("schema"):
        raise OperationError(f"Schema {schema} does not exist. Specify the schema that contains mt_events.")
    rows = {row["name"]: row for row in data["tables"]}
    missing = [name for name in (EVENTS, STREAMS) if name not in rows]
    if missing:
        raise OperationError(f"Schema {schema} has no {' and no '.join(missing)}, so it is not a Marten event store.")
    tables = {name: parse_table(row) for name, row in rows.items() if not row["parent"]}
    for name, needed in _REQUIRED_COLUMNS.items():
        lacking = [column for column in needed if column not in tables[name].names]
        if lacking:
            raise OperationError(f"{schema}.{name} has no column {', '.join(lacking)}, so it is not a Marten table.")
    events, streams = tables.pop(EVENTS), tables.pop(STREAMS)
    partitions = _detect_partitioning(schema, rows[EVENTS], rows[STREAMS])
    event_partitions = _parse_partitions(schema, partitions, rows, data["sequences"], tenants or {})
    groups: dict[str, list[Table]] = {"auxiliary": [], "daemon": [], "documents": [], "other": []}
    for name in sorted(tables.keys() - IGNORED_TABLES - {TENANT_PARTITIONS}):
        groups[_classify_table(name)].append(tables[name])
    return StoreLayout(
        schema=schema,
        identity=_detect_stream_id_type(schema, events, streams),
        tenancy="conjoined" if "tenant_id" in streams.key else "single",
        partitions=partitions,
        events=events,
        streams=streams,
        event_partitions=event_partitions,
        **{group: tuple(members) for group, members in groups.items()},
    )


def parse_table(row: Mapping[str, Any]) -> Table:
    """Build a Table from a row of a catalog query, without its generated columns."""
    stored = (column for column in row["columns"] or [] if not column.get("generated"))
    columns = tuple(Column(column["name"], column["type"], column["required"]) for column in stored)
    return Table(row["name"], columns, tuple(row["key"] or ()))


def _classify_table(name: str) -> str:
    if name in (IDENTITY, TAG_VERSIONS) or name.startswith((TAG_PREFIX, NATURAL_KEY_PREFIX)):
        return "auxiliary"
    if name in DAEMON_TABLES:
        return "daemon"
    return "documents" if name.startswith(DOCUMENT_PREFIX) else "other"


def _detect_stream_id_type(schema: str, events: Table, streams: Table) -> str:
    types = {
        column.type
        for table, name in ((streams, "id"), (events, "stream_id"))
        for column in table.columns
        if column.name == name
    }
    if len(types) != 1 or not types <= set(IDENTITY_TYPES):
        raise OperationError(
            f"Stream IDs in schema {schema} have type {' and '.join(sorted(types))}. Expected one of {', '.join(sorted(IDENTITY_TYPES))}."
        )
    return IDENTITY_TYPES[types.pop()]


def _detect_partitioning(schema: str, events: Mapping[str, Any], streams: Mapping[str, Any]) -> str:
    known = {None: "none", "LIST (is_archived)": "archived", "LIST (tenant_id)": "tenants"}
    keys = {events["partition_key"], streams["partition_key"]}
    if len(keys) != 1 or not keys <= set(known):
        found = ", ".join(sorted(f"by {key}" if key else "none" for key in keys))
        raise OperationError(
            f"Unsupported partitioning of mt_events and mt_streams in schema {schema}: {found}. "
            "Expected none, LIST (is_archived) or LIST (tenant_id) on both tables."
        )
    return known[keys.pop()]


def _parse_partitions(
    schema: str, partitions: str, rows: Mapping[str, Any], sequences: Sequence[str], tenants: Mapping[str, str]
) -> tuple[EventPartition, ...]:
    if partitions != "tenants":
        if SEQUENCE not in sequences:
            raise OperationError(
                f"Schema {schema} has no sequence {SEQUENCE}, so applications cannot append events. Marten 8 drops it when archived "
                "stream partitioning is enabled (marten#3904). Start the application to recreate it, then retry."
            )
        return (EventPartition("", EVENTS, SEQUENCE),)
    event_partitions = []
    for name, row in sorted(rows.items()):
        if row["parent"] != EVENTS:
            continue
        tenant = _parse_tenant(schema, row)
        suffix = name.removeprefix(f"{EVENTS}_")
        if tenants.get(tenant) != suffix:
            raise OperationError(
                f"{schema}.{name} is the partition for tenant {tenant}, but {TENANT_PARTITIONS} maps that tenant to "
                f"{tenants.get(tenant) or 'no partition'}. Use the application to repair the partitions first."
            )
        sequence = f"{SEQUENCE}_{suffix}"
        if sequence not in sequences:
            raise OperationError(f"Tenant {tenant} has partition {schema}.{name} but no sequence {sequence}.")
        if f"{STREAMS}_{suffix}" not in rows:
            raise OperationError(f"Tenant {tenant} has partition {schema}.{name} but no {STREAMS}_{suffix}.")
        event_partitions.append(EventPartition(tenant, name, sequence))
    return tuple(event_partitions)


def _parse_tenant(schema: str, row: Mapping[str, Any]) -> str:
    match = _TENANT_BOUND.match(row["bound"] or "")
    values = re.findall(r"'((?:[^']|'')*)'", match[1]) if match else []
    if len(values) != 1:
        raise OperationError(
            f"Partition {schema}.{row['name']} is defined as {row['bound']}. Expected exactly one tenant per partition."
        )
    return values[0].replace("''", "'")


def require_known_tables(layout: StoreLayout, carried: Sequence[str]) -> tuple[Table, ...]:
    """Return the unrecognized tables to export as is. Raises OperationError unless `carried` lists exactly those tables."""
    unknown = [table.name for table in layout.other if table.name not in carried]
    if unknown:
        raise OperationError(
            f"Schema {layout.schema} contains unrecognized tables: {', '.join(unknown)}. Nothing was written. "
            "Add them to the extra_tables option (carry in a backup job) to export all their rows unchanged."
        )
    existing = {table.name for table in layout.other}
    absent = [name for name in carried if name not in existing]
    if absent:
        raise OperationError(
            f"Remove {', '.join(absent)} from the extra_tables option (carry in a backup job), "
            f"which is only for nonstandard mt_* tables in schema {layout.schema}."
        )
    return layout.other


def serialize_store_layout(layout: StoreLayout) -> dict[str, Any]:
    """Return the layout recorded in an archive, which the target store must match."""
    return {
        "schema": layout.schema,
        "identity": layout.identity,
        "tenancy": layout.tenancy,
        "partitions": layout.partitions,
        "tenants": [partition.tenant for partition in layout.event_partitions if partition.tenant],
    }


def find_incompatibilities(archived: Mapping[str, Any], target: StoreLayout) -> list[str]:
    """Describe each incompatibility between an archived layout and the target store."""
    words = {
        "identity": {"guid": "UUIDs (StreamIdentity.AsGuid)", "string": "strings (StreamIdentity.AsString)"},
        "tenancy": {"single": "single-tenant events", "conjoined": "conjoined tenancy"},
        "partitions": {
            "none": "no partitions",
            "archived": "a partition for archived streams",
            "tenants": "a partition for each tenant",
        },
    }
    found = []
    for name, descriptions in words.items():
        here = getattr(target, name)
        if archived[name] != here:
            found.append(
                f"{name}: the archive has {descriptions.get(archived[name], archived[name])}, but the store has {descriptions[here]}"
            )
    if not found and target.partitions == "tenants":
        absent = sorted(set(archived["tenants"]) - {partition.tenant for partition in target.event_partitions})
        if absent:
            found.append(
                f"the store has no partition for {', '.join(absent)} (add these tenants in the application first)"
            )
    return found


def select_writable_columns(names: Sequence[str], target: Table) -> tuple[str, ...]:
    """Return the archived columns to write, omitting obsolete mt_streams columns that the target no longer has."""
    obsolete = OBSOLETE_COLUMNS - set(target.names) if target.name == STREAMS else frozenset()
    return tuple(name for name in names if name not in obsolete)


def find_missing_columns(names: Sequence[str], target: Table) -> list[str]:
    """Describe archived columns missing from the target table, and required columns missing from the archive."""
    missing = [name for name in select_writable_columns(names, target) if name not in target.names]
    demanded = [column.name for column in target.columns if column.required and column.name not in names]
    found = [f"{target.name} is missing column {name}" for name in missing]
    return found + [f"{target.name} requires column {name}, which is not in the archive" for name in demanded]
