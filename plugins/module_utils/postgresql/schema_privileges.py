# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Generate idempotent SQL for schema privileges. No I/O.

Grants cover existing tables and sequences and, through ALTER DEFAULT PRIVILEGES, those the schema owner creates later.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from . import unprivileged
from .sql import quote_identifier, quote_literal

# Privileges by object type and access level. Each level includes the preceding ones.
_PRIVILEGES = {
    "TABLES": {"read": "SELECT", "write": "INSERT, UPDATE, DELETE", "load": ""},
    # Reading a sequence requires SELECT, nextval() requires USAGE, and setval() requires UPDATE.
    "SEQUENCES": {"read": "SELECT", "write": "USAGE", "load": "UPDATE"},
}
_RELATION_KINDS = {"TABLES": "'r', 'p', 'v', 'm', 'f'", "SEQUENCES": "'S'"}
_LEVELS = ("read", "write", "load")
# Once such a table `c` is published, UPDATE and DELETE on it fail (PostgreSQL manual, "Publication").
NO_REPLICA_IDENTITY = """c.relkind = 'r' AND c.relpersistence = 'p' AND c.relreplident <> 'f' AND NOT EXISTS (
  SELECT FROM pg_catalog.pg_index i WHERE i.indrelid = c.oid AND i.indimmediate
    AND CASE c.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident ELSE false END)"""


def list_grantees(access: Mapping[str, Any]) -> list[str]:
    """Return the grantees of an `access` entry, excluding its owner."""
    return [user for level in _LEVELS for user in access.get(level) or ()]


def get_declared_privileges(access: Mapping[str, Any], user: str, kind: str) -> set[str]:
    """Return the privileges an `access` entry grants to a user on a SCHEMA, TABLE or SEQUENCE."""
    highest = max((number for number, level in enumerate(_LEVELS, 1) if user in (access.get(level) or ())), default=0)
    rights = ["USAGE" if kind == "SCHEMA" else _PRIVILEGES[f"{kind}S"][level] for level in _LEVELS[:highest]]
    return {name for right in rights if right for name in right.split(", ")}


def build_schema_setup_sql(access: Mapping[str, Any], owner: str, tables: str = "") -> list[str]:
    """Return the statements that set up a schema's owner, privileges, tables and storage parameters.

    access is an `access` entry from patroni_databases, owner is the database owner, and tables is the SQL that creates the tables.
    """
    schema, schema_owner = quote_identifier(access["schema"]), quote_identifier(access.get("owner") or owner)
    grantees = list_grantees(access)
    statements = [f"CREATE SCHEMA IF NOT EXISTS {schema}", f"ALTER SCHEMA {schema} OWNER TO {schema_owner}"]
    if grantees:
        statements.append(f"GRANT USAGE ON SCHEMA {schema} TO {_join_quoted_roles(grantees)}")
    statements += _build_grants(access, schema, schema_owner)
    if tables:
        statements.append(_build_create_tables_sql(access["schema"], access.get("owner") or owner, tables))
    statements += [
        _build_storage_parameter_update(access["schema"], table, requested)
        for table, requested in (access.get("tables") or {}).items()
    ]
    if access.get("publication"):
        statements.append(_build_publication_sql(access["publication"], schema))
    return statements


def build_schema_hash_query(schemas: Sequence[str]) -> str:
    """Return a query that hashes the managed state of the named schemas, for change detection."""
    names = ", ".join(map(quote_literal, schemas))
    return f"""
        SELECT md5(concat(
          (SELECT string_agg(concat(nspname, nspowner, nspacl), ' ' ORDER BY nspname) FROM pg_catalog.pg_namespace
           WHERE nspname IN ({names})),
          (SELECT string_agg(concat(relname, relowner, relacl, reloptions), ' ' ORDER BY c.oid) FROM pg_catalog.pg_class c
           WHERE relnamespace IN (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname IN ({names}))),
          (SELECT string_agg(concat(defaclrole, defaclobjtype, defaclacl), ' ' ORDER BY d.oid) FROM pg_catalog.pg_default_acl d
           WHERE defaclnamespace IN (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname IN ({names}))),
          (SELECT string_agg(concat(pnpubid, pnnspid), ' ' ORDER BY n.oid) FROM pg_catalog.pg_publication_namespace n))) AS state"""


def _join_quoted_roles(users: Sequence[str]) -> str:
    return ", ".join(quote_identifier(user) for user in dict.fromkeys(users))


def _build_grants(access: Mapping[str, Any], schema: str, owner: str) -> Iterator[str]:
    for kind, rights in _PRIVILEGES.items():
        for level, right in rights.items():
            users = [user for other in _LEVELS[_LEVELS.index(level) :] for user in access.get(other) or ()]
            if right and users:
                yield _build_missing_grants_sql(right, kind, schema, users)
                yield f"ALTER DEFAULT PRIVILEGES FOR ROLE {owner} IN SCHEMA {schema} GRANT {right} ON {kind} TO {_join_quoted_roles(users)}"


def _build_missing_grants_sql(right: str, kind: str, schema: str, users: Sequence[str]) -> str:
    """Return a DO block with the effect of GRANT ON ALL TABLES, which would rewrite every table's catalog row in every run."""
    roles = ", ".join(quote_literal(quote_identifier(user)) for user in users)
    body = f"""DECLARE one regclass; BEGIN
        FOR one IN SELECT DISTINCT c.oid
          FROM pg_catalog.pg_class c, unnest(ARRAY[{roles}]) name, to_regrole(name) grantee, string_to_table('{right}', ', ') privilege
          WHERE relnamespace = {quote_literal(schema)}::regnamespace AND relkind IN ({_RELATION_KINDS[kind]})
            AND aclcontains(relacl, makeaclitem(grantee, relowner, privilege, false)) IS NOT TRUE
        LOOP
          EXECUTE format('GRANT {right} ON %s TO %s', one, {quote_literal(_join_quoted_roles(users))});
        END LOOP;
      END"""
    return f"DO {quote_literal(body)}"


def _build_create_tables_sql(schema: str, owner: str, sql: str) -> str:
    """Return a DO block that creates the tables as their owner, unless the schema already contains tables."""
    # With row_security off, the owner could not fill a table whose policies apply to it.
    sql = f"SET LOCAL row_security = on; {sql}"
    body = f"""BEGIN
        IF NOT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = {quote_literal(schema)}) THEN
          {unprivileged.build_run_as_role_sql(sql, quote_literal(owner), quote_identifier(schema))}
        END IF;
      END"""
    return f"DO {quote_literal(body)}"


def _build_storage_parameter_update(schema: str, table: str, requested: Mapping[str, Any]) -> str:
    """Return a DO block that reconciles storage parameters. For a partitioned table, they can only be set on the partitions."""
    texts = [f"{name}={value}" for name, value in requested.items()]
    clause = ", ".join(f"{name} = {value}" for name, value in requested.items())
    relation = quote_literal(f"{quote_identifier(schema)}.{quote_identifier(table)}")
    return f"""DO $holdfast$ DECLARE part regclass; BEGIN
        FOR part IN SELECT c.oid FROM pg_catalog.pg_class c
          WHERE c.relkind = 'r' AND NOT coalesce(c.reloptions, '{{}}') @> ARRAY[{", ".join(map(quote_literal, texts))}]
            AND (c.oid = to_regclass({relation}) OR c.oid IN (
              SELECT relid FROM pg_catalog.pg_partition_tree(to_regclass({relation}))))
        LOOP
          EXECUTE 'ALTER TABLE ' || part || {quote_literal(f" SET ({clause})")};
        END LOOP;
      END $holdfast$"""


def _build_publication_sql(name: str, schema: str) -> str:
    return f"""DO $holdfast$ DECLARE keyless text; BEGIN
        IF NOT EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = {quote_literal(name)}) THEN
          CREATE PUBLICATION {quote_identifier(name)} FOR TABLES IN SCHEMA {schema};
          SELECT string_agg(c.oid::regclass::text, ', ' ORDER BY c.relname) INTO keyless
          FROM pg_catalog.pg_get_publication_tables({quote_literal(name)}) p JOIN pg_catalog.pg_class c ON c.oid = p.relid
          WHERE {NO_REPLICA_IDENTITY};
          IF keyless IS NOT NULL THEN
            RAISE 'the publication % would make UPDATE and DELETE fail on %.', {quote_literal(name)}, keyless
              USING HINT = 'Add a primary key to these tables, or set REPLICA IDENTITY FULL.';
          END IF;
        END IF;
      END $holdfast$"""
