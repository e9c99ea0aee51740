# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What this host's PostgreSQL holds and is set to, as a look sees it through the server's socket.

Replicas tell the same as their primary, so that a switchover changes nothing.
Source: PostgreSQL's manual, versions 13 to 18, "System Catalogs" and "System Views".
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.access import state
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.reader import CONNECT_SECONDS, find_driver
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.sql import literal
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.files import Digester
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.seal import Look

# Rows of a thing, one of its properties, and its value. Left out is what a server is told as primary or as replica, and when a migration
# has renewed the pools.
CLUSTER = """
SELECT 'the role ' || rolname, 'rights', to_jsonb(r) - ARRAY['oid', 'rolname', 'rolpassword']
  FROM pg_catalog.pg_authid r WHERE rolname !~ '^pg_'
UNION ALL SELECT 'the role ' || rolname, 'password', to_jsonb(rolpassword) FROM pg_catalog.pg_authid WHERE rolname !~ '^pg_'
UNION ALL SELECT 'the role ' || m.rolname, 'memberships', jsonb_agg(r.rolname ORDER BY r.rolname)
  FROM pg_catalog.pg_auth_members a JOIN pg_catalog.pg_roles r ON r.oid = a.roleid
  JOIN pg_catalog.pg_roles m ON m.oid = a.member GROUP BY 1
UNION ALL SELECT 'the database ' || datname, 'owner, rights or limit',
    jsonb_build_array(datdba::pg_catalog.regrole, datacl::text, datconnlimit, datallowconn) FROM pg_catalog.pg_database
UNION ALL SELECT concat_ws(' in ', 'the role ' || nullif(setrole, 0)::pg_catalog.regrole::text, 'the database ' || datname), 'settings',
    (SELECT jsonb_agg(each ORDER BY each) FROM unnest(setconfig) each WHERE each !~ '^holdfast[.]pools_renewed=')
  FROM pg_catalog.pg_db_role_setting LEFT JOIN pg_catalog.pg_database d ON d.oid = setdatabase
UNION ALL SELECT 'PostgreSQL', name, to_jsonb(setting) FROM pg_catalog.pg_settings
  WHERE source NOT IN ('client', 'default', 'override', 'session')
    AND name !~ '^(archive_cleanup|primary_|promote_|recovery_|restore_|synchronous_standby)'
UNION ALL SELECT 'PostgreSQL', 'rules in pg_hba.conf',
    jsonb_agg(to_jsonb(h) - ARRAY['rule_number', 'file_name', 'line_number'] ORDER BY line_number)
  FROM pg_catalog.pg_hba_file_rules h
"""
# Of each database: what the role patroni makes there, and who may do what with the catalogue itself.
DATABASE = """
SELECT 'extensions', jsonb_agg(extname ORDER BY extname) FROM pg_catalog.pg_extension
UNION ALL SELECT 'functions of holdfast and PgBouncer', jsonb_agg(jsonb_build_array(
    nspacl::text, proname, proowner::pg_catalog.regrole, prosecdef, proconfig, proacl::text, md5(prosrc)) ORDER BY proname)
  FROM pg_catalog.pg_proc JOIN pg_catalog.pg_namespace n ON n.oid = pronamespace WHERE nspname IN ('holdfast', 'pgbouncer')
UNION ALL SELECT 'rights in the catalogue', jsonb_build_array(
    (SELECT jsonb_agg(jsonb_build_array(oid, proacl::text) ORDER BY oid) FROM pg_catalog.pg_proc
     WHERE pronamespace = 'pg_catalog'::pg_catalog.regnamespace AND proacl IS NOT NULL),
    (SELECT jsonb_agg(jsonb_build_array(oid, relacl::text) ORDER BY oid) FROM pg_catalog.pg_class
     WHERE relnamespace = 'pg_catalog'::pg_catalog.regnamespace AND relacl IS NOT NULL))
UNION ALL SELECT 'schemas', jsonb_agg(jsonb_build_array(nspname, nspowner::pg_catalog.regrole) ORDER BY nspname)
  FROM pg_catalog.pg_namespace WHERE nspname IN ({schemas})
"""
PENDING = "SELECT name FROM pg_catalog.pg_settings WHERE pending_restart ORDER BY name"


def look(digest: Digester, socket: str, port: int, databases: Sequence[Mapping[str, Any]]) -> Look:
    """Return what the server holds and is set to, and which settings wait for a restart.

    Parameters: socket, its folder; port, which names the socket; databases, as the inventory declares them (`patroni_databases`).
    """
    seen: dict[str, dict[str, str]] = {}
    try:
        driver = find_driver()
        things, waiting = _ask(driver, socket, port, "postgres", CLUSTER, PENDING)
        for thing, name, value in things:
            seen.setdefault(thing, {})[name] = digest(json.dumps(value))
        for database in ({"name": "postgres"}, *databases):
            of_database = seen.setdefault(f"the database {database['name']}", {})
            of_database |= {
                name: digest(json.dumps(value))
                for rows in _ask(driver, socket, port, database["name"], *_statements(database))
                for name, value in rows
            }
    except Refusal as error:
        return Look(open=(str(error),))
    return Look(seen, tuple(f"{name} of PostgreSQL waits for a restart" for (name,) in waiting))


def _statements(database: Mapping[str, Any]) -> Iterator[str]:
    """Yield what a database is asked: what it holds, and what the schemas of its applications are like, as the role patroni asks."""
    yield DATABASE.format(schemas=", ".join(map(literal, database.get("schemas") or [""])))
    if access := database.get("access"):
        yield f"SELECT 'rights in schemas', to_jsonb(found.state) FROM ({state([each['schema'] for each in access])}) found"


def _ask(driver: Any, socket: str, port: int, database: str, *statements: str) -> list[list[tuple[Any, ...]]]:
    """Return the rows of each statement. Raises Refusal where the server does not answer."""
    try:
        connection = driver.connect(
            host=socket, port=port, user="postgres", dbname=database, connect_timeout=CONNECT_SECONDS
        )
        try:
            with connection.cursor() as cursor:
                found = []
                for statement in statements:
                    cursor.execute(statement)
                    found.append(cursor.fetchall())
                return found
        finally:
            connection.close()
    except driver.Error as error:
        raise Refusal(f"the database {database} does not tell: {' '.join(str(error).split())}") from error
