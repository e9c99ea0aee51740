# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Whether the copy has the rows of the old server: by their number and a sum over them, the small tables first, as far as the time goes."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from ....progress.command import TooLong
from ....refusal import Refusal
from ..server import Server
from . import queries

# A table that changes all the time is equal at some look, or has to wait until nobody writes.
POLLS = 3


@dataclass(frozen=True)
class Table:
    """A table of a database. name: quoted, with its schema; columns: quoted."""

    database: str
    name: str
    columns: tuple[str, ...]


def tables_of(server: Server, databases: Iterable[str]) -> list[Table]:
    """Return the tables of some databases, the smallest first. Raises Refusal."""
    found: list[tuple[int, Table]] = []
    for database in databases:
        columns: Mapping[str, list[str]] = server.read(queries.COLUMNS, database)
        sizes = {table["name"]: table["bytes"] for table in server.read(queries.CONTENTS, database)["tables"]}
        found += [(sizes.get(name, 0), Table(database, name, tuple(names))) for name, names in columns.items()]
    return [table for _size, table in sorted(found, key=lambda item: item[0])]


def differing(
    old: Server, new: Server, tables: Iterable[Table], seconds: float, catch_up: Callable[[], None]
) -> list[Table]:
    """Compare tables; return those that changed meanwhile, or for which there was no time. Raises Refusal for rows that are missing.

    catch_up: waits until the copy has what the old server has now.
    """
    deadline = time.monotonic() + seconds
    changed, left = [], list(tables)
    while left:
        try:
            same = _is_equal(old, new, left[0], deadline, catch_up)
        except TooLong:
            break
        table = left.pop(0)
        if not same:
            changed.append(table)
    return [*changed, *left]


def _is_equal(old: Server, new: Server, table: Table, deadline: float, catch_up: Callable[[], None]) -> bool:
    """Return whether a table was equal at some look. Raises Refusal where it stays another one though nobody writes, TooLong."""
    before = _digest(old, table, deadline)
    for _inspect in range(POLLS):
        catch_up()
        there = _digest(new, table, deadline)
        if there == before:
            return True
        now = _digest(old, table, deadline)
        if now == before:
            raise Refusal(
                f"{table.name} in {table.database} has other rows in the copy (number and sum: {there}) than in the old server ({before})",
                "Go back with upgrade_action=back, and begin anew",
            )
        before = now
    return False


def _digest(server: Server, table: Table, deadline: float) -> str:
    left = deadline - time.monotonic()
    if left <= 0:
        raise TooLong("there is no time left to compare tables")
    return server.ask(queries.digest_of(table.name, list(table.columns)), table.database, seconds=left)
