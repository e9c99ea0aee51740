# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Event stores of Marten and journals of Akka.NET: who may do what in which schema. No I/O.

Names of tables: Marten 7 to 9 (src/Marten/Events/Schema), Akka.Persistence.Sql 1.5 in both mappings. Rights that they need: Marten's daemon
reads last_value of the sequence, which takes SELECT on it beside USAGE.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from .model import EVENT_STORES, JOURNALS, DesiredState, Entry, entries
from .pool_names import SESSION_SUFFIX

# Connections that a node with an async daemon of Marten takes: its lock, the high water mark, and projections.
DAEMON_CONNECTIONS = 5
DAEMON_SUFFIX = "_daemon"

# Rows are only added: without these, a table's statistics and its visibility map are old by a fifth of all its rows.
_APPENDED = {"autovacuum_vacuum_insert_scale_factor": 0.02, "autovacuum_analyze_scale_factor": 0.02}
# One row of a stream changes with each of its events: room for the new version in the same page spares the indexes.
_UPDATED = {"fillfactor": 80, "autovacuum_vacuum_scale_factor": 0.02}
_MARTEN = {"mt_events": _APPENDED, "mt_streams": _UPDATED, "mt_event_progression": {"fillfactor": 50}}
_JOURNAL = {"journal": _APPENDED, "event_journal": _APPENDED, "tags": _APPENDED}

Schemas = Mapping[str, Mapping[str, Any]]


def event_schema(store: Entry) -> str:
    """Return the schema of an event store."""
    return str(store.get("schema") or "events")


def journal_schema(journal: Entry) -> str:
    """Return the schema of a journal."""
    return str(journal.get("schema") or "akka_journal")


def snapshot_schema(journal: Entry) -> str:
    """Return the schema of a journal's snapshots."""
    return str(journal.get("snapshot_schema") or "akka_snapshots")


def desired_items(given: Entry) -> Iterator[DesiredState]:
    """Yield what event stores and journals ask for."""
    wanted = [*_stores(given)]
    # An application may have both in one database, and finds all its tables there.
    paths: dict[tuple[str, str], list[str]] = {}
    for store, _who, schemas in wanted:
        paths.setdefault(_place(store), []).extend(schemas)
    for store, who, schemas in wanted:
        yield from _store(store, who, schemas, [*paths[_place(store)], "public"])
        yield from _daemons(store, who)
    for store in entries(given.get(EVENT_STORES)):
        yield from _leaders(store)


def _stores(given: Entry) -> Iterator[tuple[Entry, str, Schemas]]:
    """Yield each store, what it is called, and its schemas with the parameters of their tables, that of the events first."""
    for store in entries(given.get(EVENT_STORES)):
        yield store, f"the event store {store.get('name')}", {event_schema(store): _MARTEN}
    for journal in entries(given.get(JOURNALS)):
        schemas = {journal_schema(journal): _JOURNAL, snapshot_schema(journal): {}}
        yield journal, f"the journal {journal.get('name')}", schemas


def _place(store: Entry) -> tuple[str, str]:
    return str(store.get("name")), str(store.get("database"))


def _store(store: Entry, who: str, schemas: Schemas, path: list[str]) -> Iterator[DesiredState]:
    """Yield users with the rights that each needs, and the schemas in which they have them."""
    name, database = _place(store)
    owner, writers = _writers(name, store)
    readers = [f"{name}_export"]
    for user in dict.fromkeys([owner, *writers, f"{name}_import", *readers]):
        yield DesiredState("patroni_users", {"name": user, "database_settings": {database: {"search_path": path}}}, who)
    first = {"sql": store["sql"]} if store.get("sql") else {}
    if store.get("cdc"):
        first["publication"] = f"{name}_events"
        readers.append(f"{name}_cdc")
        yield DesiredState("patroni_users", {"name": f"{name}_cdc", "flags": ["LOGIN", "REPLICATION"]}, who)
        yield DesiredState(
            "patroni_logical_slots", {"name": slot_name(store), "database": database, "plugin": "pgoutput"}, who
        )
        # Debezium's driver reads the key in DER format.
        yield DesiredState("tls_clients", {"name": f"{name}_cdc", "forms": ["der"]}, who)
    people = {"owner": owner, "read": readers, "write": writers, "load": [f"{name}_import"]}
    access = [{"schema": schema, **people, "tables": dict(tables)} for schema, tables in schemas.items()]
    access[0].update(first)
    yield DesiredState("patroni_databases", {"name": database, "access": access}, who)


def _writers(name: str, store: Entry) -> tuple[str, list[str]]:
    """Return (who owns the tables, who writes into them). An application that makes its tables itself owns them."""
    if store.get("auto_create", True):
        return name, []
    return f"{name}_owner", [name, f"{name}_projections"]


def _leaders(store: Entry) -> Iterator[DesiredState]:
    """Yield the users that run daemons. A daemon may lead by a transaction that stays open, which a timeout would end again and again."""
    name = str(store.get("name"))
    owner, writers = _writers(name, store)
    for user in writers or [owner]:
        yield DesiredState("patroni_users", {"name": user, "long_sessions": True}, f"the event store {name}")


def _daemons(store: Entry, who: str) -> Iterator[DesiredState]:
    """Yield a session pool of the store's own for nodes that project, where their number is given; else they share the database's."""
    connections = DAEMON_CONNECTIONS * int(store.get("daemons") or 0)
    if connections:
        pool = {
            "name": f"{store.get('name')}{DAEMON_SUFFIX}",
            "database": str(store.get("database")),
            "pool_mode": "session",
            "pool_size": connections,
            "max_connections": connections,
        }
        yield DesiredState("pgbouncer_databases", pool, who)


def daemon_pool(store: Entry) -> str:
    """Return the name of the session pool in which an event store's daemons lead."""
    return f"{store.get('name')}{DAEMON_SUFFIX}" if store.get("daemons") else f"{store.get('database')}{SESSION_SUFFIX}"


def captured(given: Entry) -> list[Entry]:
    """Return the event stores and journals that have change data capture, each with its published schema."""
    return [{**store, "schema": next(iter(schemas))} for store, _who, schemas in _stores(given) if store.get("cdc")]


def slot_name(store: Entry) -> str:
    """Return the name of a store's logical slot, which allows fewer characters than that of a user."""
    return re.sub(r"\W", "_", f"{store.get('name')}_cdc".lower())
