# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Quoting helpers for SQL and libpq. No I/O."""

from __future__ import annotations

# With these options psql prints only the rows, unaligned, and fails at the first error.
PSQL_OPTIONS = ("--no-psqlrc", "--no-align", "--tuples-only", "--quiet", "--set=ON_ERROR_STOP=1")


def identifier(name: str) -> str:
    """Quote an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def unquoted(name: str) -> str:
    """Return an identifier without its quotes."""
    return name[1:-1].replace('""', '"') if name.startswith('"') else name


def qualified(table: str) -> str:
    """Quote a schema-qualified table name."""
    schema, _dot, name = table.partition(".")
    return f"{identifier(schema)}.{identifier(name)}"


def literal(text: str) -> str:
    """Quote an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"


def conninfo(database: str) -> str:
    """Return a libpq connection string with an escaped database name and keepalives that detect a dead host within 30 seconds."""
    escaped = database.replace("\\", "\\\\").replace("'", "\\'")
    # libpq has no environment variables for the keepalive settings.
    return f"dbname='{escaped}' keepalives_idle=10 keepalives_interval=5 keepalives_count=3"
