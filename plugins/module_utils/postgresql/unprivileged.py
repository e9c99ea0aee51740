# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run SQL that touches an application's tables without the superuser's privileges.

Such SQL runs the application's triggers, views, defaults, checks and casts. Even planning a SELECT evaluates constant parts of index
expressions. SET ROLE does not contain that code, because it can run RESET ROLE. These boundaries do (docs/security.md):

- `query_read_only`: a SECURITY DEFINER function, which cannot change the role. The rollback discards whatever it leaves for later.
- `build_run_as_role_sql`: a security-restricted operation, which also cannot defer code or change settings (see miscinit.c).
- `create_temporary_login`: a session that has authenticated as a temporary role, for COPY, VACUUM and work that spans transactions.
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from ..reserved_users import LIMITED
from . import scram
from .sql import quote_identifier, quote_literal

if TYPE_CHECKING:
    from .client import SqlClient

READ = ("SELECT",)
WRITE = ("SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE")
_RELATIONS = "pg_class c JOIN pg_namespace n ON n.oid = relnamespace AND nspname !~ '^(pg_|information_schema$)'"
_DATABASE = "pg_database d WHERE datname = current_database()"
# The path that a session of the role with the OID {role} would have if the collection did not override it. The OID 0 means no role.
_SEARCH_PATH = f"""coalesce(
  (SELECT substr(entry, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) entry, {_DATABASE}
   AND setdatabase IN (0, d.oid) AND setrole IN (0, {{role}}) AND entry ^@ 'search_path=' ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
  (SELECT setting FROM pg_file_settings WHERE name = 'search_path' AND applied), '"$user", public')"""
# Maintenance commands run a relation's code as its owner, but before PostgreSQL 17 with the session's search_path, on which that code may
# depend. This gives the statement that sets the path for pg_class `c`. A superuser's relation keeps the restricted path, and so
# does one with a partition that belongs to another role.
_SET_OWNER_PATH = f"""format('SELECT FROM set_config(''search_path'', %L, false)',
  CASE WHEN (SELECT rolsuper FROM pg_roles WHERE oid = c.relowner)
    OR EXISTS (SELECT FROM pg_partition_tree(c.oid) JOIN pg_class p ON p.oid = relid WHERE p.relowner <> c.relowner)
  THEN current_setting('search_path')
  ELSE {_SEARCH_PATH.format(role="c.relowner")} END)"""
# The statements that analyze each table with its owner's search_path. ANALYZE reaches partitions through their parent.
_ANALYZE_STATEMENTS = f"""
SELECT {_SET_OWNER_PATH}, format('ANALYZE %s.%I', relnamespace::regnamespace, relname), 'RESET search_path'
FROM pg_class c WHERE relkind IN ('r', 'm', 'p') AND NOT relispartition AND relpersistence <> 't'"""
# The roles to drop, with the role that each belongs to and the databases that refer to it.
_STALE_ROLES = f"""
SELECT rolname,
  (SELECT pg_get_userbyid(min(roleid)) FROM pg_auth_members WHERE member = r.oid),
  ARRAY(SELECT DISTINCT coalesce(datname, current_database()) FROM pg_shdepend LEFT JOIN pg_database d ON d.oid = dbid
        WHERE refclassid = 'pg_authid'::regclass AND refobjid = r.oid)
FROM pg_roles r WHERE rolname = {{name}}
  OR rolname ^@ '{LIMITED}_' AND rolvaliduntil < now() AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE usesysid = r.oid)"""


@dataclass(frozen=True)
class TemporaryRoleScope:
    """What a temporary role may do. It is a member of one application role, and bypasses row-level security.

    relations: a condition on pg_class `c` and pg_namespace `n`, or empty for the whole database.
    privileges: granted on those relations if the application role lacks them.
    role: the application role. By default, it is derived from the relations.
    may_disable_triggers: whether a session may set session_replication_role.
    """

    relations: str = ""
    privileges: Sequence[str] = READ
    role: str = ""
    may_disable_triggers: bool = False

    @property
    def app_role_query(self) -> str:
        """A query for the application role. It returns no row if only superusers can attach code to the relations."""
        found = f"{_RELATIONS} AND ({self.relations or 'true'})"
        candidates = [
            f"SELECT relowner, 1 FROM {found}",
            f"SELECT grantee, 0 FROM {found}, aclexplode(relacl) WHERE privilege_type = 'TRIGGER'",
            f"SELECT CASE nspowner WHEN 'pg_database_owner'::regrole THEN datdba ELSE nspowner END, 0 FROM {found}, {_DATABASE}",
        ]
        if self.role:
            candidates = [f"SELECT {quote_literal(quote_identifier(self.role))}::regrole, 0"]
        elif not self.relations:
            # The owner of a database comes first, because it may vacuum every table.
            candidates.append(f"SELECT datdba, 'infinity'::float FROM {_DATABASE}")
            candidates.append(f"SELECT refobjid, 0 FROM pg_shdepend, {_DATABASE} AND dbid = d.oid AND deptype = 'o'")
        return (
            f"SELECT rolname FROM ({' UNION ALL '.join(candidates)}) candidates (id, weight) JOIN pg_roles r ON r.oid = id "
            "WHERE NOT rolsuper GROUP BY 1 ORDER BY sum(weight) DESC, 1 LIMIT 1"
        )


def generate_role_name() -> str:
    """Return a name for a temporary role that may exist alongside others."""
    return f"{LIMITED}_{secrets.token_hex(6)}"


def build_owner_search_path_sql(relation: str) -> str:
    """Return a statement that prepares a session for one REINDEX or REFRESH of a relation, whose name is quoted and qualified.

    Afterward, the session must reset its search_path before it runs any other query.
    """
    body = (
        f"BEGIN EXECUTE (SELECT {_SET_OWNER_PATH} FROM pg_class c WHERE oid = {quote_literal(relation)}::regclass); END"
    )
    return f"DO {quote_literal(body)}"


def _build_create_role_sql(name: str, scope: TemporaryRoleScope, then: str) -> str:
    """Return a statement that creates a temporary role and runs the PL/pgSQL in `then`, unless the scope has no application role."""
    # Writing to an extension's tables could schedule a job for a superuser.
    body = f"""DECLARE application name := ({scope.app_role_query}); missing record; BEGIN
      IF application IS NULL THEN RETURN; END IF;
      EXECUTE format('CREATE ROLE {name} BYPASSRLS IN ROLE %I', application);
      FOR missing IN
        SELECT c.oid::regclass AS relation, nspname, privilege
        FROM {_RELATIONS} AND ({scope.relations or "true"}),
          unnest({quote_literal("{" + ",".join(scope.privileges) + "}")}::text[]) privilege
        WHERE CASE WHEN privilege = 'SELECT' THEN relkind IN ('r', 'p', 'S', 'v', 'm')
          ELSE (relkind IN ('r', 'p') OR relkind = 'S' AND privilege = 'UPDATE')
            AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e') END
      LOOP
        IF NOT has_schema_privilege('{name}', missing.nspname, 'USAGE') THEN
          EXECUTE format('GRANT USAGE ON SCHEMA %I TO {name}', missing.nspname);
        END IF;
        IF NOT has_table_privilege('{name}', missing.relation, missing.privilege) THEN
          EXECUTE format('GRANT %s ON %s TO {name}', missing.privilege, missing.relation);
        END IF;
      END LOOP;
      {f"GRANT SET ON PARAMETER session_replication_role TO {name};" if scope.may_disable_triggers else ""}
      {then}
    END"""
    # Dollar quoting would not be safe, because the application chooses the names in the scope.
    return f"DO {quote_literal(body)}"


def analyze_tables(client: SqlClient, database: str, **settings: str | None) -> None:
    """Analyze every table in a database, each in its own transaction. Raises SqlError."""
    with client.connect(database, **settings) as connection:
        for statements in connection.fetch_rows(_ANALYZE_STATEMENTS):
            connection.execute("; ".join(statements))


def query_read_only(
    client: SqlClient, sql: str, database: str, relations: str = "", app_role: str = "", **settings: str | None
) -> str:
    """Run `sql` on a primary as the application, through a superuser's client, and change nothing. Raises SqlError.

    The result is the last statement's row as psql would print it, or the number of rows if there are several. Unqualified names are
    found through the database's search_path if `relations` is empty. See TemporaryRoleScope for it and for app_role.
    """
    name, scope = generate_role_name(), TemporaryRoleScope(relations, role=app_role)
    path = "current_setting('search_path')" if relations else _SEARCH_PATH.format(role=0)
    script = f"""BEGIN;
SET LOCAL session_replication_role = replica;
CREATE FUNCTION pg_temp.run(statements text, path text) RETURNS text LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
DECLARE result record; total bigint; BEGIN
  PERFORM set_config('search_path', path, true);
  EXECUTE statements INTO result;
  GET DIAGNOSTICS total = ROW_COUNT;
  SET LOCAL search_path = pg_catalog, pg_temp;
  RETURN CASE total WHEN 0 THEN '' WHEN 1 THEN (
    SELECT string_agg(CASE value WHEN 'true' THEN 't' WHEN 'false' THEN 'f' ELSE coalesce(value, '') END, '|')
    FROM json_each_text(to_json(result))) ELSE concat(total, ' rows') END;
END $$;
{_build_create_role_sql(name, scope, f"ALTER FUNCTION pg_temp.run(text, text) OWNER TO {name};")};
SET TRANSACTION READ ONLY;
SELECT pg_temp.run({quote_literal(sql)}, {path})"""
    with client.connect(database, **settings) as connection:
        # A row without columns gives NULL.
        result: str = connection.fetch_value(script) or ""
        connection.execute("ROLLBACK")
    return result


def build_run_as_role_sql(sql: str, role: str, search_path: str = "pg_catalog") -> str:
    """Return PL/pgSQL statements with which a superuser runs `sql` as another role, in the current transaction.

    `role` is an SQL expression for the name of that role. PostgreSQL offers security-restricted operations only as part of maintenance
    commands, so this refreshes a materialized view. `sql` cannot use temporary tables or fire deferred triggers.
    """
    schema = generate_role_name()
    body = f"BEGIN EXECUTE {quote_literal(sql)}; RETURN true; END"
    return f"""
      CREATE SCHEMA {schema};
      CREATE FUNCTION {schema}.run() RETURNS boolean LANGUAGE plpgsql SET search_path = {search_path} AS {quote_literal(body)};
      CREATE MATERIALIZED VIEW {schema}.runner AS SELECT {schema}.run() WITH NO DATA;
      GRANT EXECUTE ON FUNCTION {schema}.run() TO PUBLIC;
      EXECUTE format('ALTER MATERIALIZED VIEW {schema}.runner OWNER TO %I', {role});
      REFRESH MATERIALIZED VIEW {schema}.runner;
      DROP SCHEMA {schema} CASCADE;"""


@contextlib.contextmanager
def create_temporary_login(
    superuser: SqlClient, database: str, scope: TemporaryRoleScope, name: str = LIMITED
) -> Iterator[SqlClient]:
    """Create the role `name` on a primary for the duration of the block, and yield a client that logs in as it. Raises SqlError.

    If the scope has no application role, the superuser can do the work and is yielded instead. An interrupted run leaves the role until
    the next one, and its password expires after a day. Objects that the role creates are given to the application role.
    """
    password = secrets.token_urlsafe(30)
    admit = f"""
      EXECUTE format('ALTER ROLE {name} LOGIN PASSWORD %L VALID UNTIL %L',
        {quote_literal(scram.generate_verifier(password))}, now() + '1 day');
      IF NOT (has_database_privilege('{name}', current_database(), 'CONNECT')
          AND has_database_privilege('{name}', current_database(), 'TEMPORARY')) THEN
        EXECUTE format('GRANT CONNECT, TEMPORARY ON DATABASE %I TO {name}', current_database());
      END IF;"""
    _drop_temporary_roles(superuser, database, name)
    if not superuser.fetch_value(
        f"{_build_create_role_sql(name, scope, admit)}; SELECT to_regrole('{name}')", database
    ):
        yield superuser
        return
    try:
        yield replace(superuser, user=name, password=password, settings={})
    finally:
        _drop_temporary_roles(superuser, database, name)


def _drop_temporary_roles(superuser: SqlClient, database: str, name: str) -> None:
    """Drop a temporary role if it exists, along with any that have expired."""
    with superuser.connect(database) as connection:
        for role, application_role, databases in connection.fetch_rows(_STALE_ROLES.format(name=quote_literal(name))):
            quoted = quote_identifier(role)
            connection.execute(f"ALTER ROLE {quoted} NOLOGIN")
            connection.execute("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = %s", role)
            reassign = (
                f"REASSIGN OWNED BY {quoted} TO {quote_identifier(application_role)};" if application_role else ""
            )
            for one in databases:
                superuser.execute(f"{reassign} DROP OWNED BY {quoted}", one)
            connection.execute(f"DROP ROLE {quoted}")
