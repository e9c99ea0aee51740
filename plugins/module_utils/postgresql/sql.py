# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Quoting helpers for SQL and libpq, and the settings with which every session starts. No I/O."""

from __future__ import annotations

import re

# These detect a dead host within 30 seconds. libpq has no environment variables for them.
KEEPALIVES = {"keepalives_idle": 10, "keepalives_interval": 5, "keepalives_count": 3}
# The owner of a database can set these with ALTER DATABASE, but the client's startup options take precedence (PostgreSQL manual,
# "Parameter Interaction via SQL"). transaction_timeout is missing because PostgreSQL 15 and 16 would reject the connection.
SESSION_SETTINGS = {
    # Which code runs, and as whom. Unless it is listed, pg_temp is searched first.
    "search_path": "pg_catalog,pg_temp",
    "role": "none",
    "row_security": "off",
    "local_preload_libraries": "",
    # How statements are parsed. quote_literal depends on the first two.
    "standard_conforming_strings": "on",
    "client_encoding": "UTF8",
    "array_nulls": "on",
    "transform_null_equals": "off",
    # How results are printed.
    "datestyle": "ISO",
    "intervalstyle": "postgres",
    "bytea_output": "hex",
    "extra_float_digits": "1",
    "quote_all_identifiers": "off",
    "client_min_messages": "notice",
    # Whether statements succeed. A replica rejects serializable transactions.
    "default_transaction_read_only": "off",
    "default_transaction_isolation": "read committed",
    "exit_on_error": "off",
    "statement_timeout": "0",
    "lock_timeout": "0",
    "idle_session_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
}
# Replaces pg_settings where the server's configuration is wanted, part of which SESSION_SETTINGS hides.
CONFIGURED_SETTINGS = """(
  SELECT name, context, coalesce(f.setting, current_setting(name)) AS value, coalesce(f.sourcefile, s.sourcefile) AS sourcefile,
         CASE WHEN f.setting IS NULL THEN source ELSE 'configuration file' END AS source
  FROM pg_settings s LEFT JOIN (SELECT lower(name), setting, sourcefile FROM pg_file_settings WHERE applied) f
    ON source = 'client' AND f.lower = lower(name)) AS configured"""
# FirstNormalObjectId in access/transam.h.
FIRST_USER_OID = 16384
_NEEDS_QUOTES = '^"|[.]'
# The equivalent of join_table_name for a row of pg_namespace and pg_class.
TABLE_NAME = " || '.' || ".join(
    f"CASE WHEN {part} ~ '{_NEEDS_QUOTES}' THEN quote_ident({part}) ELSE {part}::text END"
    for part in ("nspname", "relname")
)


def quote_identifier(name: str) -> str:
    """Quote an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def unquote_identifier(name: str) -> str:
    """Return an identifier without its quotes."""
    return name[1:-1].replace('""', '"') if name.startswith('"') else name


def join_table_name(schema: str, name: str) -> str:
    """Return `schema.table`, with quotes only around a part that would be ambiguous without them."""
    return ".".join(quote_identifier(part) if re.search(_NEEDS_QUOTES, part) else part for part in (schema, name))


def split_table_name(table: str) -> tuple[str, str]:
    """Return the schema and the name in `schema.table`, either of which may be quoted. Raises ValueError."""
    part = r'("(?:[^"]|"")+"|[^."][^.]*)'
    if not (match := re.fullmatch(rf"{part}\.{part}", table)):
        raise ValueError(f"Invalid name {table!r}")
    return unquote_identifier(match[1]), unquote_identifier(match[2])


def quote_table(table: str) -> str:
    """Quote a schema-qualified table name."""
    return ".".join(map(quote_identifier, split_table_name(table)))


def quote_literal(text: str) -> str:
    """Quote an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"


def build_session_options(**settings: str | None) -> str:
    """Return libpq's `options` for SESSION_SETTINGS and the given changes. None leaves a setting to the server and the database."""
    chosen = {name: value for name, value in {**SESSION_SETTINGS, **settings}.items() if value is not None}
    return " ".join(f"-c {name}=" + re.sub(r"([\\\s])", r"\\\1", value) for name, value in chosen.items())


def build_conninfo(database: str, **settings: str | None) -> str:
    """Return the connection string that every client program needs, with build_session_options(**settings).

    A bare database name is not safe, because libpq expands one that looks like a connection string.
    pg_dump needs client_encoding=None, which keeps the data in the database's encoding.
    """
    name, options = (re.sub(r"([\\'])", r"\\\1", text) for text in (database, build_session_options(**settings)))
    keepalives = " ".join(f"{key}={value}" for key, value in KEEPALIVES.items())
    return f"dbname='{name}' options='{options}' {keepalives}"
