# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse PostgreSQL dump listings and generate the SQL that recreates a database and its roles. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ... import reserved_users
from ...postgresql.sql import join_table_name, quote_identifier, quote_literal, unquote_identifier

# List-valued settings that are stored already quoted (pg_dump's variable_is_guc_list_quote).
_LIST_SETTINGS = frozenset(
    {
        "local_preload_libraries",
        "search_path",
        "session_preload_libraries",
        "shared_preload_libraries",
        "temp_tablespaces",
    }
)
_LIST_ITEM = re.compile(r'(?:"[^"]*")+|[^,\s]+')
# A role's settings can contain line breaks, and the text after one is not a statement.
_STATEMENT = re.compile(r"""^[A-Z](?:'[^']*'|"[^"]*"|[^'";])*;""", re.MULTILINE)
# The first number after the semicolon is the OID of the entry's catalog. That of pg_class is 1259.
_TABLE = re.compile(r"\d+; (?:1259 \d+ TABLE|0 \d+ TABLE (?P<data>DATA)) (?P<name>.+)")
_SCHEMA = re.compile(r"\d+; \d+ \d+ SCHEMA - (?P<name>.+)")
_CRON = re.compile(r"(EXTENSION -|COMMENT - EXTENSION) pg_cron |((ACL|COMMENT) - SCHEMA|[A-Z ]+) cron ")
_TIMESCALEDB = re.compile(r"TABLE DATA _timescaledb_((catalog|config) |internal bgw_)")
_SRIDS = re.compile(r"TABLE DATA \S+ spatial_ref_sys ")
_ROLE_STATEMENT = re.compile(r'^(CREATE ROLE|ALTER ROLE|COMMENT ON ROLE|GRANT) ("(?:[^"]|"")+"|\S+?)[ ;]')
_GRANT_TO = re.compile(r'^GRANT ([A-Z ]+ ON PARAMETER \S+|"(?:[^"]|"")+"|\S+) TO ("(?:[^"]|"")+"|[^\s;]+)')


@dataclass(frozen=True)
class TableOfContents:
    """A dump's table of contents: schema-qualified table names and object owners."""

    tables: tuple[str, ...]
    owners: frozenset[str]
    # The table and its owner, for each line that loads rows.
    rows: Mapping[str, tuple[str, str]]


@dataclass(frozen=True)
class Dump:
    """A directory-format dump: its path, database properties and table of contents."""

    directory: str
    properties: Mapping[str, Any]
    toc: TableOfContents
    # The output of `pg_restore --list`.
    listing: str


def parse_toc(text: str, roles: Collection[str] = (), schemas: Collection[str] = ()) -> TableOfContents:
    """Parse the output of `pg_restore --list`. It does not quote names, so those with spaces are found among roles and schemas."""
    entries = {}
    for line in re.findall(r"^\d+; .*\S$", text, re.MULTILINE):
        endings = (role for role in roles if line.endswith(f" {role}"))
        owner = max(endings, key=len, default=line.rpartition(" ")[2])
        entries[line] = line.removesuffix(f" {owner}"), owner
    dumped = (match["name"] for entry, _owner in entries.values() if (match := _SCHEMA.fullmatch(entry)))
    spaced = [name for name in (*schemas, *dumped) if " " in name]
    tables, rows = [], {}
    for line, (entry, owner) in entries.items():
        if match := _TABLE.fullmatch(entry):
            name = match["name"]
            schema = max((one for one in spaced if name.startswith(f"{one} ")), key=len, default=name.partition(" ")[0])
            table = join_table_name(schema, name.removeprefix(f"{schema} "))
            if match["data"]:
                rows[line] = table, owner
            else:
                tables.append(table)
    return TableOfContents(tuple(tables), frozenset(owner for _entry, owner in entries.values()) - {"-"}, rows)


@dataclass(frozen=True)
class TocEntriesByRestorePass:
    """The lines of `pg_restore --list`, grouped by restore pass."""

    # Schemas, extensions, and PostGIS's coordinate systems, which a column definition can refer to.
    extensions: list[str] = field(default_factory=list)
    # TimescaleDB's catalog has foreign keys from the start, so it cannot be loaded in parallel.
    catalog: list[str] = field(default_factory=list)
    main: list[str] = field(default_factory=list)
    # pg_cron can be created only in a database that has its final name.
    cron: list[str] = field(default_factory=list)


def group_by_restore_pass(text: str) -> TocEntriesByRestorePass:
    """Assign each entry of `pg_restore --list` to one pass, preserving their order."""
    passes = TocEntriesByRestorePass()
    entries = [(match[0], match[1]) for match in re.finditer(r"^\d+; \d+ \d+ (.*)$", text, re.MULTILINE)]
    has_cron = any(entry.startswith("EXTENSION - pg_cron ") for _line, entry in entries)
    # Without the extension, an application can create a schema with the same name, which the superuser must not load.
    has_timescaledb = any(entry.startswith("EXTENSION - timescaledb ") for _line, entry in entries)
    for line, entry in entries:
        if has_cron and _CRON.match(entry):
            passes.cron.append(line)
        elif re.match(r"(SCHEMA|EXTENSION) - ", entry) or (_SRIDS.match(entry) and "EXTENSION - postgis " in text):
            passes.extensions.append(line)
        elif has_timescaledb and _TIMESCALEDB.match(entry):
            passes.catalog.append(line)
        else:
            passes.main.append(line)
    return passes


def group_data_by_owner(
    toc: TableOfContents, entries: Iterable[str], extension_tables: Collection[str]
) -> dict[str, list[str]]:
    """Return the lines of `pg_restore --list` that load an application's tables, by owner."""
    grouped: dict[str, list[str]] = {}
    for line in entries:
        table, owner = toc.rows.get(line, ("", ""))
        if table and table not in extension_tables:
            grouped.setdefault(owner, []).append(line)
    return grouped


def build_create_database_sql(name: str, properties: Mapping[str, Any]) -> str:
    """Return a CREATE DATABASE statement that matches the dumped database."""
    parts = [f"CREATE DATABASE {quote_identifier(name)} TEMPLATE template0"]
    if properties.get("owner"):
        parts.append(f"OWNER {quote_identifier(properties['owner'])}")
    for key, word in (("encoding", "ENCODING"), ("collate", "LC_COLLATE"), ("ctype", "LC_CTYPE")):
        if properties.get(key):
            parts.append(f"{word} {quote_literal(properties[key])}")
    provider = {"i": "icu", "b": "builtin"}.get(properties.get("provider", ""))
    if provider and properties.get("locale"):
        parts.append(f"LOCALE_PROVIDER {provider} {provider.upper()}_LOCALE {quote_literal(properties['locale'])}")
    if properties.get("tablespace", "pg_default") != "pg_default":
        parts.append(f"TABLESPACE {quote_identifier(properties['tablespace'])}")
    return " ".join(parts)


def list_required_roles(dump: Dump) -> set[str]:
    """Return the roles that own objects of a dump, or have settings or privileges in its database."""
    names = [role for role, _setting in dump.properties.get("role_settings") or []]
    names += [grant["to"] for grant in dump.properties.get("grants") or []]
    return {*dump.toc.owners, *names, dump.properties.get("owner") or ""} - {""}


def build_database_settings_sql(name: str, properties: Mapping[str, Any]) -> list[str]:
    """Return the SQL that restores the settings and privileges of the dumped database."""
    statements = []
    database = f"DATABASE {quote_identifier(name)}"
    settings = [(database, setting) for setting in properties.get("settings") or []]
    settings += [
        (f"ROLE {quote_identifier(role)} IN {database}", text) for role, text in properties.get("role_settings") or []
    ]
    for subject, setting in settings:
        key, _equals, value = setting.partition("=")
        # With SET ... FROM CURRENT, the owner of a database can store a list that is not valid SQL.
        values = map(unquote_identifier, _LIST_ITEM.findall(value)) if key in _LIST_SETTINGS else [value]
        shown = ", ".join(map(quote_literal, values)) or "''"
        statements.append(f"ALTER {subject} SET {quote_identifier(key)} TO {shown}")
    if properties.get("connection_limit", -1) >= 0:
        statements.append(f"ALTER {database} CONNECTION LIMIT {int(properties['connection_limit'])}")
    if properties.get("comment"):
        statements.append(f"COMMENT ON {database} IS {quote_literal(properties['comment'])}")
    if properties.get("grants") is not None:
        owner = f", {quote_identifier(properties['owner'])}" if properties.get("owner") else ""
        statements.append(f"REVOKE ALL ON {database} FROM PUBLIC{owner}")
        for grant in properties["grants"]:
            grantee = quote_identifier(grant["to"]) if grant["to"] else "PUBLIC"
            option = " WITH GRANT OPTION" if grant["option"] else ""
            statements.append(f"GRANT {grant['right']} ON DATABASE {quote_identifier(name)} TO {grantee}{option}")
    return statements


def build_role_statements(text: str, known: set[str], skipped: Collection[str] = ()) -> tuple[list[str], list[str]]:
    """Return the statements to apply from a globals dump, and the names of the missing roles.

    known names the existing roles. They receive the password, attributes and memberships from the dump. Roles in skipped are neither
    created nor changed, except that they regain their memberships in the roles that are created. The cluster's internal users are
    always skipped, as are tablespaces, whose directories are host-specific.
    """
    statements, created = [], []
    for line in _STATEMENT.findall(text):
        match = _ROLE_STATEMENT.match(line)
        if not match:
            continue
        names = {unquote_identifier(match[2])}
        grant = _GRANT_TO.match(line)
        if match[1] == "GRANT":
            if not grant:
                continue
            # Filter by grantee so that the memberships of internal users remain unchanged.
            names = {unquote_identifier(grant[2])}
        # pg_dumpall creates all roles before it grants any.
        granted = unquote_identifier(grant[1]) if grant else ""
        if names & reserved_users.POSTGRESQL or ({*names, granted} & set(skipped)) - known:
            continue
        if names & set(skipped) and granted not in created:
            continue
        if match[1] == "CREATE ROLE":
            if names & known:
                continue
            created += sorted(names)
        statements.append(re.sub(r' GRANTED BY ("(?:[^"]|"")+"|[^\s;]+);$', ";", line) if grant else line)
    return statements, created
