# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert PostgreSQL users and databases to inventory variables. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from .. import own_users
from . import secrets
from .model import Note, Part, listing

AREA = "postgresql"
# Maps pg_authid attributes to user flags.
_FLAGS = {
    "super": "SUPERUSER",
    "createdb": "CREATEDB",
    "createrole": "CREATEROLE",
    "replication": "REPLICATION",
    "bypassrls": "BYPASSRLS",
}
_OWN_SETTINGS = "holdfast."
_OWN_SCHEMAS = frozenset(("holdfast", "pgbouncer", "public"))


def plan(users: Iterable[Mapping[str, Any]], databases: Iterable[Mapping[str, Any]], reserved: Iterable[str]) -> Part:
    """Return patroni_users and patroni_databases, excluding Patroni's internal users (`reserved`)."""
    notes: list[Note] = []
    own = own_users.POSTGRESQL | set(reserved)
    found = [_user(user, notes) for user in users if user["name"] not in own]
    held = [database for database in (_database(each, own, notes) for each in databases) if database]
    variables = {"patroni_users": found, "patroni_databases": held}
    return Part(variables={name: value for name, value in variables.items() if value}, notes=tuple(notes))


def _user(user: Mapping[str, Any], notes: list[Note]) -> dict[str, Any]:
    found: dict[str, Any] = {"name": user["name"]}
    flags = [] if user["login"] else ["NOLOGIN"]
    flags += [flag for attribute, flag in _FLAGS.items() if user[attribute]]
    flags += [] if user["inherit"] else ["NOINHERIT"]
    if flags:
        found["flags"] = ["LOGIN", *flags] if user["login"] else flags
    if user["member_of"]:
        found["member_of"] = list(user["member_of"])
    if user["expires"] and user["expires"] != "infinity":
        found["expires"] = user["expires"]
    if user["limit"] >= 0:
        found["connection_limit"] = user["limit"]
    own, databases = _settings(user["settings"], f"for user {user['name']}", notes)
    if own:
        found["settings"] = own
    if databases:
        found["database_settings"] = databases
    notes += _user_notes(user)
    return found


def _user_notes(user: Mapping[str, Any]) -> list[Note]:
    name, notes = user["name"], []
    if user["login"]:
        text = (
            f"Before the first run, save the password for {name} as postgresql_user_{name} in cluster_secrets_dir. "
            "Otherwise, a new password will be generated and application logins will fail."
        )
        notes.append(Note(AREA, "secret", "patroni_users", text))
    if user["password"] == "md5":
        notes.append(
            Note(
                AREA,
                "decide",
                "patroni_users",
                f"{name} has an md5 password. The role will store the same password as a SCRAM hash.",
            )
        )
    if user["login"] and user["password"] == "none":
        notes.append(
            Note(
                AREA,
                "decide",
                "patroni_users",
                f"{name} currently authenticates without a password. The role will set one.",
            )
        )
    return notes


def _settings(
    found: Iterable[Mapping[str, Any]], whose: str, notes: list[Note]
) -> tuple[dict[str, Any], dict[str, dict[str, Any]]]:
    """Return (global settings, per-database settings) from {database, values} rows in pg_db_role_setting format."""
    everywhere: dict[str, Any] = {}
    databases: dict[str, dict[str, Any]] = {}
    for row in found:
        for value in row["values"]:
            name, _equals, text = value.partition("=")
            if name.startswith(_OWN_SETTINGS):
                continue
            target = databases.setdefault(row["database"], {}) if row["database"] else everywhere
            target[name] = text
        for name in row["hidden"]:
            notes.append(
                Note(
                    AREA,
                    "secret",
                    "settings",
                    f"Add the {name} setting {whose} to the inventory. Otherwise, a run with confirm_revoke will reset it.",
                )
            )
    return everywhere, {database: values for database, values in databases.items() if values}


def settings_without_secrets(values: Iterable[str]) -> tuple[list[str], list[str]]:
    """Return (non-secret name=value pairs, names of secret settings)."""
    kept, hidden = [], []
    for value in values:
        name, _equals, text = value.partition("=")
        if secrets.is_secret(name) or secrets.has_secret(text):
            hidden.append(name)
        else:
            kept.append(value)
    return kept, hidden


def _database(database: Mapping[str, Any], system_users: frozenset[str], notes: list[Note]) -> dict[str, Any] | None:
    name, owner = database["name"], database["owner"]
    found: dict[str, Any] = {"name": name}
    if owner != "postgres":
        found["owner"] = owner
    # The role creates this extension in every cluster.
    if extensions := [one for one in database["extensions"] if (name, one) != ("postgres", "pg_stat_statements")]:
        found["extensions"] = extensions
    schemas = [
        schema["name"]
        for schema in database["schemas"]
        if schema["owner"] == owner and schema["name"] not in _OWN_SCHEMAS
    ]
    if schemas and name != "postgres":
        found["schemas"] = schemas
    settings, _none = _settings([{"database": "", **database["settings"]}], f"for database {name}", notes)
    if settings:
        found["settings"] = settings
    if name == "postgres":
        return found if len(found) > 1 else None
    # site.yml revokes undeclared privileges.
    if users := [user for user in database.get("users", ()) if user not in {owner, *system_users}]:
        found["users"] = users
    if database.get("limit", -1) >= 0:
        found["connection_limit"] = database["limit"]
    others = [
        schema["name"]
        for schema in database["schemas"]
        if schema["owner"] not in (owner, "postgres", "pg_database_owner")
    ]
    if others:
        text = f"{name} contains schemas not owned by the database owner ({listing(others)}). They will be kept but not managed."
        notes.append(Note(AREA, "lost", "patroni_databases", text))
    return found
