# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare row counts and checksums between the old server and the copy, smallest tables first, within a time limit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace

from ...errors import OperationError
from ...host.polling import Deadline
from ...postgresql import unprivileged
from ...postgresql.client import QueryTimeoutError
from ...postgresql.sql import quote_literal
from ..server import PostgresServer
from . import queries

# Comparison attempts per table. A busy table that never matches is deferred until writes stop.
ATTEMPTS = 3


@dataclass(frozen=True)
class Table:
    """A table with its quoted, schema-qualified name and quoted column names."""

    database: str
    name: str
    columns: tuple[str, ...]


def list_tables(server: PostgresServer, databases: Iterable[str]) -> list[Table]:
    """Return the tables in the given databases, smallest first. Raises OperationError."""
    found: list[tuple[int, Table]] = []
    for database in databases:
        columns: Mapping[str, list[str]] = server.query(queries.COLUMNS, database)
        logged = [table for table in server.query(queries.CONTENTS, database)["tables"] if table["logged"]]
        found += [
            (one["bytes"], Table(database, one["name"], tuple(columns[one["name"]])))
            for one in logged
            if one["name"] in columns
        ]
    return [table for _size, table in sorted(found, key=lambda item: item[0])]


def compare_tables(
    old: PostgresServer, new: PostgresServer, tables: Iterable[Table], seconds: float, catch_up: Callable[[], None]
) -> list[Table]:
    """Compare tables and return those left unverified due to concurrent writes or the time limit. Raises OperationError on a mismatch.

    catch_up blocks until the copy reaches the old server's current position.
    """
    deadline = Deadline(seconds)
    changed, left = [], list(tables)
    while left:
        try:
            same = _has_matching_checksums(old, new, left[0], deadline, catch_up)
        except QueryTimeoutError:
            break
        table = left.pop(0)
        if not same:
            changed.append(table)
    return [*changed, *left]


def _has_matching_checksums(
    old: PostgresServer, new: PostgresServer, table: Table, deadline: Deadline, catch_up: Callable[[], None]
) -> bool:
    """Return whether a table matched on any attempt.

    Raises QueryTimeoutError, or OperationError if it differs without concurrent writes.
    """
    before = _compute_checksum(old, table, deadline)
    for _attempt in range(ATTEMPTS):
        catch_up()
        there = _compute_checksum(new, table, deadline)
        if there == before:
            return True
        now = _compute_checksum(old, table, deadline)
        if now == before:
            raise OperationError(
                f"{table.name} in {table.database} differs between the new server (row count and checksum: {there}) "
                f"and the old server ({before})",
                "Run the playbook with upgrade_action=rollback, then restart the upgrade",
            )
        before = now
    return False


def _compute_checksum(server: PostgresServer, table: Table, deadline: Deadline) -> str:
    if not (left := deadline.remaining):
        raise QueryTimeoutError("The table comparison timed out")
    sql, client = queries.build_checksum_query(table.name, list(table.columns)), replace(server.client, timeout=left)
    relations = f"c.oid = {quote_literal(table.name)}::regclass"
    return unprivileged.query_read_only(client, sql, table.database, relations, **queries.CHECKSUM_SETTINGS)
