# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Derive users, schemas and privileges for Marten event stores and Akka.NET journals. No I/O.

Table names come from Marten 7 to 9 (src/Marten/Events/Schema) and both Akka.Persistence.Sql 1.5 mappings. Marten's daemon
reads the sequence's last_value, which requires SELECT as well as USAGE.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from .entries import EVENT_STORES, JOURNALS, DerivedEntry, Entry, iter_mappings
from .pools import SESSION_SUFFIX

# Connections per Marten async daemon node, for its lock, the high water mark and projections.
DAEMON_CONNECTIONS = 5
DAEMON_SUFFIX = "_daemon"

# With default settings, the statistics and visibility map of an append-only table lag by a fifth of its rows.
_APPENDED = {"autovacuum_vacuum_insert_scale_factor": 0.02, "autovacuum_analyze_scale_factor": 0.02}
# Every event updates its stream's row. Free space in the page allows HOT updates, which avoid index writes.
_UPDATED = {"fillfactor": 80, "autovacuum_vacuum_scale_factor": 0.02}
_MARTEN = {"mt_events": _APPENDED, "mt_streams": _UPDATED, "mt_event_progression": {"fillfactor": 50}}
_JOURNAL = {"journal": _APPENDED, "event_journal": _APPENDED, "tags": _APPENDED}

Schemas = Mapping[str, Mapping[str, Any]]


def get_event_schema(store: Entry) -> str:
    """Return the schema of an event store."""
    return str(store.get("schema") or "events")


def get_journal_schema(journal: Entry) -> str:
    """Return the schema of a journal."""
    return str(journal.get("schema") or "akka_journal")


def get_snapshot_schema(journal: Entry) -> str:
    """Return the schema of a journal's snapshots."""
    return str(journal.get("snapshot_schema") or "akka_snapshots")


def derive_inventory_entries(given: Entry) -> Iterator[DerivedEntry]:
    """Yield the entries required by event stores and journals."""
    wanted = [*_list_stores_and_journals(given)]
    # An application may have both in one database, so its search_path must include all of their schemas.
    paths: dict[tuple[str, str], list[str]] = {}
    for store, _source, schemas in wanted:
        paths.setdefault(_get_name_and_database(store), []).extend(schemas)
    for store, source, schemas in wanted:
        yield from _derive_store_entries(store, source, schemas, [*paths[_get_name_and_database(store)], "public"])
        yield from _derive_marten_daemon_pool(store, source)
    for store in iter_mappings(given.get(EVENT_STORES)):
        yield from _derive_marten_daemon_users(store)


def _list_stores_and_journals(given: Entry) -> Iterator[tuple[Entry, str, Schemas]]:
    """Yield (store, display name, table parameters by schema), with the event schema first."""
    for store in iter_mappings(given.get(EVENT_STORES)):
        yield store, f"the event store {store.get('name')}", {get_event_schema(store): _MARTEN}
    for journal in iter_mappings(given.get(JOURNALS)):
        schemas = {get_journal_schema(journal): _JOURNAL, get_snapshot_schema(journal): {}}
        yield journal, f"the journal {journal.get('name')}", schemas


def _get_name_and_database(store: Entry) -> tuple[str, str]:
    return str(store.get("name")), str(store.get("database"))


def _derive_store_entries(store: Entry, source: str, schemas: Schemas, path: list[str]) -> Iterator[DerivedEntry]:
    """Yield a store's users, schemas and privileges."""
    name, database = _get_name_and_database(store)
    owner, writers = _get_owner_and_writers(name, store)
    readers = [f"{name}_export"]
    for user in dict.fromkeys([owner, *writers, f"{name}_import", *readers]):
        yield DerivedEntry(
            "patroni_users", {"name": user, "database_settings": {database: {"search_path": path}}}, source
        )
    first = {"sql": store["sql"]} if store.get("sql") else {}
    if store.get("cdc"):
        first["publication"] = f"{name}_events"
        readers.append(f"{name}_cdc")
        yield DerivedEntry("patroni_users", {"name": f"{name}_cdc", "flags": ["LOGIN", "REPLICATION"]}, source)
        yield DerivedEntry(
            "patroni_logical_slots",
            {"name": build_slot_name(store), "database": database, "plugin": "pgoutput"},
            source,
        )
        # Debezium's driver reads the key in DER format.
        yield DerivedEntry("tls_clients", {"name": f"{name}_cdc", "formats": ["der"]}, source)
    users = {"owner": owner, "read": readers, "write": writers, "load": [f"{name}_import"]}
    access = [{"schema": schema, **users, "tables": dict(tables)} for schema, tables in schemas.items()]
    access[0].update(first)
    yield DerivedEntry("patroni_databases", {"name": database, "access": access}, source)


def _get_owner_and_writers(name: str, store: Entry) -> tuple[str, list[str]]:
    """Return (table owner, writers). An application that creates its own tables is their owner."""
    if store.get("auto_create", True):
        return name, []
    return f"{name}_owner", [name, f"{name}_projections"]


def _derive_marten_daemon_users(store: Entry) -> Iterator[DerivedEntry]:
    """Exempt daemon users from session timeouts, since a daemon may hold its leader lock in an open transaction."""
    name = str(store.get("name"))
    owner, writers = _get_owner_and_writers(name, store)
    for user in writers or [owner]:
        yield DerivedEntry("patroni_users", {"name": user, "long_sessions": True}, f"the event store {name}")


def _derive_marten_daemon_pool(store: Entry, source: str) -> Iterator[DerivedEntry]:
    """Yield a dedicated session pool if the daemon count is set. Otherwise daemons share the database's session pool."""
    connections = DAEMON_CONNECTIONS * int(store.get("daemons") or 0)
    if connections:
        pool = {
            "name": f"{store.get('name')}{DAEMON_SUFFIX}",
            "database": str(store.get("database")),
            "pool_mode": "session",
            "pool_size": connections,
            "max_connections": connections,
        }
        yield DerivedEntry("pgbouncer_databases", pool, source)


def get_marten_daemon_pool(store: Entry) -> str:
    """Return the name of the session pool used by an event store's daemons."""
    return f"{store.get('name')}{DAEMON_SUFFIX}" if store.get("daemons") else f"{store.get('database')}{SESSION_SUFFIX}"


def list_cdc_stores(given: Entry) -> list[Entry]:
    """Return the event stores and journals that have change data capture, each with its published schema."""
    return [
        {**store, "schema": next(iter(schemas))}
        for store, _source, schemas in _list_stores_and_journals(given)
        if store.get("cdc")
    ]


def build_slot_name(store: Entry) -> str:
    """Return a store's logical slot name, replacing characters that are invalid in slot names."""
    return re.sub(r"\W", "_", f"{store.get('name')}_cdc".lower())
