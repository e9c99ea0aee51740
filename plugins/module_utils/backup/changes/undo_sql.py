# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The SQL with which an operator puts back the rows from the restored copies of tables. No I/O."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from ...postgresql.sql import quote_identifier, quote_literal, quote_table
from .analysis import UPDATE

_DUMP_COMMENT = re.compile(r"^--\n-- (?:Name: |PostgreSQL database dump).*\n--\n\n+|^-- Dumped .*\n", re.MULTILINE)
_ATTACH_TABLE = re.compile(r"^ALTER TABLE ONLY .* ATTACH PARTITION .*;\n", re.MULTILINE)
_ATTACH_INDEX = re.compile(r"^ALTER INDEX .* ATTACH PARTITION .*;\n", re.MULTILINE)
_FOREIGN_KEY_OR_END = re.compile(r"^ALTER TABLE .*\n +ADD CONSTRAINT .* FOREIGN KEY |\Z", re.MULTILINE)


@dataclass(frozen=True)
class TableDefinition:
    """A table in one database. name is `schema.table`, as are its ancestors, which start with the nearest.

    columns maps their names to their types, in order. key is the primary key. generated columns cannot be written, and identity
    columns cannot be updated. sequences maps the serial and identity columns to their last values.
    """

    oid: int
    name: str
    owner: str
    is_logged: bool
    columns: dict[str, str]
    key: list[str]
    generated: list[str]
    identity: list[str]
    sequences: dict[str, int]
    ancestors: list[str]


@dataclass(frozen=True)
class RestoredTable:
    """A table as it was, the table that now takes its place, if any, the quoted name of the copy, and what was done to it."""

    old: TableDefinition
    live: TableDefinition | None
    copy: str
    actions: frozenset[str]

    @property
    def target(self) -> TableDefinition:
        """The table to write to. If it was dropped, the SQL recreates it first."""
        return self.live or self.old

    @property
    def columns(self) -> list[str]:
        """The columns that the copy has and that the target accepts."""
        return [name for name in self.old.columns if name in self.target.columns and name not in self.target.generated]

    @property
    def key(self) -> list[str]:
        """The columns that identify a row in both tables, or none."""
        return self.target.key if set(self.target.key) <= set(self.old.columns) else []


def build_insert_sql(tables: Sequence[RestoredTable], *, before: str = "", after: str = "") -> str:
    """Return a script that inserts the missing rows. before and after are pg_dump's scripts for the tables that were dropped.

    A table that was only updated is left out, because its rows are not missing even if they no longer match the copy.
    """
    if not (tables := [table for table in tables if table.actions != {UPDATE} or not table.live]):
        return ""
    # If a partition is attached first, it gets the indexes of a surviving parent twice.
    attachments, after = "".join(_ATTACH_TABLE.findall(before)), _ATTACH_INDEX.sub("", after)
    after = _FOREIGN_KEY_OR_END.sub(lambda match: attachments + match[0], after, count=1)
    # Foreign keys are checked at the end of a statement, so a single one works for any order of the tables.
    inserts = [f"table_{number} AS (\n  {_build_insert(table)}\n)" for number, table in enumerate(tables, 1)]
    sequences = [
        f"SELECT setval(name, greatest({value}, pg_sequence_last_value(name))) FROM (SELECT pg_get_serial_sequence("
        f"{quote_literal(quote_table(table.target.name))}, {quote_literal(column)})::regclass) AS owned (name);"
        for table in tables
        for column, value in table.old.sequences.items()
        if column in table.columns
    ]
    # pg_dump's settings, such as an empty search_path, would break the application's triggers.
    cleaned = (_DUMP_COMMENT.sub("", script).strip() for script in (_ATTACH_TABLE.sub("", before), after))
    scripts = (script and f"{script}\nRESET ALL;" for script in cleaned)
    parts = ["BEGIN;", next(scripts), f"WITH {', '.join(inserts)} SELECT;", *sequences, next(scripts), "COMMIT;"]
    return "\n".join(filter(None, parts))


def _build_insert(table: RestoredTable) -> str:
    target = quote_table(table.target.name)
    values = ", ".join(_read_column(table, name) for name in table.columns)
    insert = f"INSERT INTO {target} ({', '.join(map(quote_identifier, table.columns))}) OVERRIDING SYSTEM VALUE"
    if not table.live:
        return f"{insert}\n  SELECT {values} FROM {table.copy} old"
    if table.key:
        missing = f"NOT EXISTS (SELECT FROM ONLY {target} live WHERE {_match_key(table)})"
        return f"{insert}\n  SELECT {values} FROM {table.copy} old\n  WHERE {missing}"
    # Without a key, rows are compared as text, because some types have no equality. Duplicates are counted.
    live = ", ".join(f"live.{quote_identifier(name)}" for name in table.columns)
    content = f"ROW({values})::text"
    return (
        f"{insert}\n  SELECT {values} FROM {table.copy} old WHERE old.ctid IN (SELECT id\n"
        f"    FROM (SELECT old.ctid, {content}, row_number() OVER (PARTITION BY {content}) FROM {table.copy} old) a (id, content, number)\n"
        f"    LEFT JOIN (SELECT ROW({live})::text, count(*) FROM ONLY {target} live GROUP BY 1) b (content, present) USING (content)\n"
        "    WHERE number > coalesce(present, 0))"
    )


def build_update_sql(tables: Sequence[RestoredTable]) -> str:
    """Return a script that overwrites the rows of the updated tables that differ from the copies, if any can be matched."""
    statements = "\n".join(filter(None, (_build_update(table) for table in tables if UPDATE in table.actions)))
    return statements and f"BEGIN;\n{statements}\nCOMMIT;"


def build_comparison_sql(table: RestoredTable) -> str:
    """Return a query that counts the copy's rows whose key is missing in the live table, and those that differ from its row."""
    live = ", ".join(f"live.{quote_identifier(name)}" for name in table.columns)
    old = ", ".join(_read_column(table, name) for name in table.columns)
    return (
        f"SELECT count(*) - count(live.ctid), count(live.ctid) FILTER (WHERE ROW({live})::text <> ROW({old})::text) AS different"
        f" FROM {table.copy} old LEFT JOIN ONLY {quote_table(table.target.name)} live ON {_match_key(table)}"
    )


def _build_update(table: RestoredTable) -> str:
    names = [name for name in table.columns if name not in (*table.key, *table.target.identity)]
    if not (table.live and table.key and names):
        return ""
    old = [_read_column(table, name) for name in names]
    assignments = ", ".join(f"{quote_identifier(name)} = {value}" for name, value in zip(names, old, strict=True))
    live = ", ".join(f"live.{quote_identifier(name)}" for name in names)
    return (
        f"UPDATE ONLY {quote_table(table.target.name)} live SET {assignments} FROM {table.copy} old\n"
        f"WHERE {_match_key(table)} AND ROW({live})::text <> ROW({', '.join(old)})::text;"
    )


def _match_key(table: RestoredTable) -> str:
    return " AND ".join(f"live.{quote_identifier(name)} = {_read_column(table, name)}" for name in table.key)


def _read_column(table: RestoredTable, name: str) -> str:
    """Return a column of the copy, with the type that it has now."""
    kind = table.target.columns[name]
    return f"old.{quote_identifier(name)}" + ("" if table.live and kind == table.old.columns[name] else f"::{kind}")
