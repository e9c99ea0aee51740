# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare desired and actual session defaults (ALTER DATABASE or ALTER ROLE ... SET). No I/O.

Sources: PostgreSQL manual, "ALTER DATABASE", "ALTER ROLE", "pg_db_role_setting". The parameters that take lists of quoted names
come from variable_is_guc_list_quote() in src/bin/pg_dump/dumputils.c.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

# All stored defaults, in the format expected by parse_stored_defaults().
QUERY = """
SELECT coalesce(d.datname, '') AS database, coalesce(r.rolname, '') AS role, s.setconfig
FROM pg_catalog.pg_db_role_setting s
LEFT JOIN pg_catalog.pg_database d ON d.oid = s.setdatabase LEFT JOIN pg_catalog.pg_roles r ON r.oid = s.setrole
"""
_LIST_PARAMETERS = frozenset(
    (
        "local_preload_libraries",
        "search_path",
        "session_preload_libraries",
        "shared_preload_libraries",
        "temp_tablespaces",
        "unix_socket_directories",
    )
)


@dataclass(frozen=True)
class SessionDefault:
    """A default for a database, a role, or a role in a database. An unused scope is empty; values=None resets the parameter."""

    database: str
    role: str
    name: str
    values: tuple[str, ...] | None

    @property
    def scope_label(self) -> str:
        """The database or role this default applies to, formatted for display."""
        parts = [f"database {self.database}"] * bool(self.database) + [f"role {self.role}"] * bool(self.role)
        return " in ".join(reversed(parts))


def split_setting_values(name: str, value: Any) -> tuple[str, ...] | None:
    """Return a parameter's values for SET, or None for null. Only lists produce multiple values."""
    if value is None:
        return None
    if isinstance(value, bool):
        return ("on" if value else "off",)
    if isinstance(value, (list, tuple)):
        return tuple(str(item) for item in value)
    if name.lower() in _LIST_PARAMETERS:
        return tuple(part.strip().strip('"') for part in str(value).split(","))
    return (str(value),)


def parse_declared_defaults(
    databases: Iterable[Mapping[str, Any]], roles: Iterable[Mapping[str, Any]]
) -> list[SessionDefault]:
    """Return all declared defaults.

    Each database and role has a name and settings. Roles can also have database_settings, keyed by database.
    """
    found = [
        SessionDefault(str(item["name"]), "", name, split_setting_values(name, value))
        for item in databases
        for name, value in (item.get("settings") or {}).items()
    ]
    for item in roles:
        by_database = {"": item.get("settings") or {}, **(item.get("database_settings") or {})}
        found += [
            SessionDefault(database, str(item["name"]), name, split_setting_values(name, value))
            for database, settings in by_database.items()
            for name, value in settings.items()
        ]
    return found


def find_changed_defaults(
    desired: Iterable[SessionDefault], actual: Mapping[tuple[str, str], Mapping[str, str]]
) -> list[SessionDefault]:
    """Return the defaults that may need updating. actual contains the stored values, keyed by (database, role) and name.

    The result can include values that PostgreSQL merely formats differently from the inventory. Setting those is a no-op.
    """
    changes = []
    for default in desired:
        now = actual.get((default.database, default.role), {})
        found = {name.lower(): value for name, value in now.items()}.get(default.name.lower())
        if found is not None and default.name.lower() in _LIST_PARAMETERS:
            found = ", ".join(split_setting_values(default.name, found) or ())
        if found != (None if default.values is None else ", ".join(default.values)):
            changes.append(default)
    return changes


def find_affected_databases(
    before: Mapping[tuple[str, str], Mapping[str, str]], after: Mapping[tuple[str, str], Mapping[str, str]]
) -> list[str]:
    """Return the databases whose connections must be recycled after a change. An empty string means all databases."""
    found = {
        database for database, role in {*before, *after} if before.get((database, role)) != after.get((database, role))
    }
    return [""] if "" in found else sorted(found)


def parse_stored_defaults(rows: Iterable[tuple[str, str, Iterable[str]]]) -> dict[tuple[str, str], dict[str, str]]:
    """Parse stored defaults from (database, role, ["name=value", ...]) rows."""
    return {
        (database, role): {name: value for name, _equals, value in (item.partition("=") for item in items)}
        for database, role, items in rows
    }


def suggest_parameter_name(name: str, names: Iterable[str]) -> str:
    """Return the closest matching parameter name, or an empty string if there is none."""
    return next(iter(difflib.get_close_matches(name, list(names), n=1)), "")
