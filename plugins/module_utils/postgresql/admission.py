# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Who may connect to which database, as statements that can be repeated. No I/O.

PostgreSQL gives CONNECT and TEMPORARY on every new database to PUBLIC (its manual, "Privileges").
Databases and roles that don't exist are left out: in check mode nobody has made them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from .. import own_users
from .access import people_of
from .sql import literal

BUILT_IN = ("postgres", "template1")
# One text, which differs if any statement of this file has changed something.
STATE = "SELECT md5(string_agg(concat(datname, datacl), ' ' ORDER BY oid)) AS state FROM pg_catalog.pg_database"


def inheriting(databases: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return what closes databases to PUBLIC and locks nobody out: each user of now gets by name what PUBLIC had.

    Parameters: databases, as patroni_databases has them.
    """
    grant = f"""SELECT format('GRANT %s ON DATABASE %I TO %I', privilege_type, datname, rolname)
        FROM pg_catalog.pg_roles, {_open(databases)} AND rolcanlogin AND NOT rolsuper"""
    return [_each(grant), _closing(databases)]


def declaring(databases: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return what closes databases to PUBLIC, and opens each to the tier's users and its own. No user loses a right.

    Parameters: databases, as patroni_databases has them.
    """
    return [
        _granting("CONNECT", _names(databases), _among("rolname", sorted(own_users.POSTGRESQL))),
        # The dry run of an import compares events in temporary tables, as the user of dumps.
        _granting("TEMPORARY", [one["name"] for one in databases], "rolname = 'dumper'"),
        # Frameworks create their database from there.
        _granting("CONNECT", ["postgres"], "rolcreatedb"),
        *(_granting("CONNECT, TEMPORARY", [one["name"]], _among("rolname", users(one))) for one in databases),
        _closing(databases),
    ]


def _names(databases: Sequence[Mapping[str, Any]]) -> list[str]:
    return [*BUILT_IN, *(database["name"] for database in databases)]


def users(database: Mapping[str, Any]) -> list[str]:
    """Return the users who may connect to a database, apart from its owner."""
    schemas = database.get("access") or ()
    owners = [access["owner"] for access in schemas if access.get("owner")]
    return [*(database.get("users") or ()), *owners, *(user for access in schemas for user in people_of(access))]


def _among(column: str, names: Sequence[str]) -> str:
    return f"{column} = ANY (ARRAY[{', '.join(map(literal, names))}]::name[])"


def _open(databases: Sequence[Mapping[str, Any]]) -> str:
    return f"""pg_catalog.pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba)))
        WHERE grantee = 0 AND privilege_type IN ('CONNECT', 'TEMPORARY') AND {_among("datname", _names(databases))}"""


def _closing(databases: Sequence[Mapping[str, Any]]) -> str:
    return _each(
        f"SELECT format('REVOKE %s ON DATABASE %I FROM PUBLIC', privilege_type, datname) FROM {_open(databases)}"
    )


def _granting(rights: str, databases: Sequence[str], who: str) -> str:
    return _each(f"""SELECT format('GRANT {rights} ON DATABASE %I TO %I', datname, rolname)
        FROM pg_catalog.pg_database, pg_catalog.pg_roles WHERE {_among("datname", databases)} AND NOT rolsuper AND {who}""")


def _each(query: str) -> str:
    """Return a block that runs the statements which a query finds."""
    return f"DO $holdfast$ DECLARE one text; BEGIN FOR one IN {query} LOOP EXECUTE one; END LOOP; END $holdfast$"
