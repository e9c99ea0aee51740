# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Names and texts as SQL and libpq take them. No I/O."""

from __future__ import annotations

# With these options psql prints only the rows, unaligned, and fails at the first error.
PSQL_OPTIONS = ("--no-psqlrc", "--no-align", "--tuples-only", "--quiet", "--set=ON_ERROR_STOP=1")


def identifier(name: str) -> str:
    """Return a name as SQL takes it."""
    return '"' + name.replace('"', '""') + '"'


def unquoted(name: str) -> str:
    """Return an identifier without its quotes."""
    return name[1:-1].replace('""', '"') if name.startswith('"') else name


def qualified(table: str) -> str:
    """Return schema.table as SQL takes it."""
    schema, _dot, name = table.partition(".")
    return f"{identifier(schema)}.{identifier(name)}"


def literal(text: str) -> str:
    """Return a text as SQL takes it."""
    return "'" + text.replace("'", "''") + "'"


def conninfo(database: str) -> str:
    """Return libpq's connection string for a database of any name, by which a program gives up on a silent host within half a minute."""
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    # No variable of the environment sets these.
    return f"dbname='{escaped}' keepalives_idle=10 keepalives_interval=5 keepalives_count=3"
