# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the removal of undeclared privileges, attributes and settings from managed roles and databases. No I/O.

The server keeps a record of the scopes that have matched their declaration before. Within them a revocation needs no confirmation.
A scope is ("role", NAME), ("database", NAME), ("schema", DATABASE, NAME), or ("grant", DATABASE, SCHEMA, ROLE) for the privileges that
were declared for a role. SCHEMA is empty for those on the database itself.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from .. import reserved_users
from . import database_privileges, schema_privileges
from .objects import ATTRIBUTES, Entry, SqlChange
from .sql import quote_identifier, quote_literal

ManagedScope = tuple[str, ...]

# Stored as a setting so that it survives failovers, restores and pg_upgrade. It is not applied to application sessions.
RECORD = "holdfast.managed"
RECORD_DATABASE = "template1"
# From PostgreSQL 16 on, each grantor has a row, and the creator of a role gets one with only ADMIN OPTION ("Role Attributes").
MEMBERSHIPS = """
SELECT pg_get_userbyid(member) AS member, pg_get_userbyid(roleid) AS role,
       CASE WHEN to_jsonb(m) ? 'set_option' THEN pg_get_userbyid(grantor) END AS grantor
FROM pg_auth_members m WHERE NOT to_jsonb(m) @> '{"admin_option": true, "inherit_option": false, "set_option": false}' ORDER BY 1, 2"""
# A superuser revokes as the owner, and so cannot revoke what another role has granted ("REVOKE", Notes).
DATABASE_PRIVILEGES = """
SELECT datname AS database, '' AS schema, 'DATABASE' AS kind, quote_ident(datname) AS object, '' AS creator,
       pg_get_userbyid(grantee) AS role, array_agg(privilege_type) AS privileges
FROM pg_database, aclexplode(datacl) WHERE grantee NOT IN (0, datdba) AND grantor = datdba GROUP BY datname, grantee ORDER BY 1, 6"""
SCHEMA_PRIVILEGES = """
SELECT current_database() AS database, nspname AS schema, kind, object, creator, pg_get_userbyid(grantee) AS role,
       array_agg(privilege_type) AS privileges
FROM pg_namespace n, LATERAL (
  SELECT 'SCHEMA' AS kind, quote_ident(nspname) AS object, '' AS creator, nspowner AS owner, nspacl AS acl
  UNION ALL
  SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, quote_ident(nspname) || '.' || quote_ident(relname), '', relowner, relacl
  FROM pg_class WHERE relnamespace = n.oid
  UNION ALL
  SELECT CASE defaclobjtype WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, '', pg_get_userbyid(defaclrole)::text, defaclrole, defaclacl
  FROM pg_default_acl WHERE defaclnamespace = n.oid AND defaclobjtype IN ('r', 'S')) AS objects, aclexplode(acl)
WHERE nspname = ANY (%s::text[]) AND grantee <> 0 AND (grantee <> owner OR creator <> '') AND grantor = owner
GROUP BY 2, 3, 4, 5, 6 ORDER BY 2, 6, 3, 4"""
# CREATE USER sets these by default.
_DEFAULT_ATTRIBUTES = ("LOGIN", "INHERIT")


@dataclass(frozen=True)
class Revocation:
    """A change that needs no confirmation if all of its scopes are recorded, or if its grant is."""

    change: SqlChange
    scopes: tuple[ManagedScope, ...]
    grant: ManagedScope = ()
    role: str = ""


@dataclass(frozen=True)
class DeclaredRolesAndDatabases:
    """The exclusively managed roles and databases, keyed by name."""

    roles: Mapping[str, Entry]
    databases: Mapping[str, Entry]

    def list_schema_access(self) -> Iterator[tuple[str, Entry]]:
        """Yield each entry of `access`, with the name of its database."""
        return ((name, entry) for name, database in self.databases.items() for entry in database.get("access") or ())

    def list_managed_scopes(self) -> set[ManagedScope]:
        """Return the declared scopes."""
        creators = [name for name, role in self.roles.items() if "CREATEDB" in _get_role_attributes(role)]
        return {
            *(("role", name) for name in self.roles),
            *(("database", name) for name in self.databases),
            *(("grant", "postgres", "", name) for name in creators),
            *(
                ("grant", name, "", user)
                for name, one in self.databases.items()
                for user in database_privileges.list_allowed_users(one)
            ),
            *(("schema", name, entry["schema"]) for name, entry in self.list_schema_access()),
            *(
                ("grant", name, entry["schema"], user)
                for name, entry in self.list_schema_access()
                for user in schema_privileges.list_grantees(entry)
            ),
        }


@dataclass
class RevocationPolicy:
    """Split revocations into approved ones and those that await operator confirmation. Roles in `exempt_roles` are skipped."""

    recorded_scopes: frozenset[ManagedScope]
    is_confirmed: bool
    exempt_roles: Collection[str] = ()
    unconfirmed_revocations: list[Revocation] = field(default_factory=list)

    def filter_approved_changes(self, revocations: Iterable[Revocation]) -> Iterator[SqlChange]:
        """Yield the changes to apply."""
        for one in revocations:
            if one.role in self.exempt_roles:
                continue
            if self.is_confirmed or one.grant in self.recorded_scopes or self.recorded_scopes.issuperset(one.scopes):
                yield one.change
            else:
                self.unconfirmed_revocations.append(one)

    def plan_scope_record_update(self, declared: DeclaredRolesAndDatabases) -> Iterator[SqlChange]:
        """Yield the change to the record, after all revocations have been through `filter_approved_changes`."""
        unconfirmed = {
            scope for one in self.unconfirmed_revocations for scope in (*one.scopes, one.grant)
        } - self.recorded_scopes
        dormant = {
            scope
            for scope in self.recorded_scopes
            if scope[0] == "grant" and (scope[3] in self.exempt_roles or not _is_managed_grant(declared, scope))
        }
        scopes = (declared.list_managed_scopes() - unconfirmed) | dormant
        if scopes != self.recorded_scopes:
            value = quote_literal(json.dumps(sorted(scopes), separators=(",", ":")))
            yield SqlChange(
                "record the managed roles and databases",
                f"ALTER ROLE CURRENT_USER IN DATABASE {RECORD_DATABASE} SET {RECORD} = {value}",
            )


def parse_recorded_scopes(settings: Mapping[tuple[str, str], Mapping[str, str]], user: str) -> frozenset[ManagedScope]:
    """Return the recorded scopes, given the result of parse_stored_defaults and the name of the superuser."""
    return frozenset(map(tuple, json.loads(settings.get((RECORD_DATABASE, user), {}).get(RECORD, "[]"))))


def _is_managed_grant(declared: DeclaredRolesAndDatabases, grant: ManagedScope) -> bool:
    """Return whether a grant is managed. Undeclared databases and the CONNECT grant of undeclared CREATEDB roles are not."""
    _kind, database, schema, role = grant
    return database in declared.databases or ((database, schema) == ("postgres", "") and role in declared.roles)


def _get_role_attributes(role: Entry) -> set[str]:
    return {str(flag).upper() for flag in role.get("flags") or ()}


def plan_role_revocations(
    declared: DeclaredRolesAndDatabases, actual: Mapping[str, Entry], memberships: Iterable[Entry]
) -> Iterator[Revocation]:
    """Yield attribute resets and membership revocations. See objects.plan_role_changes for actual."""
    for name, role in declared.roles.items():
        if row := actual.get(name):
            options = [
                f"NO{flag}" if row[column] else flag
                for flag, column in ATTRIBUTES.items()
                if _get_role_attributes(role).isdisjoint((flag, f"NO{flag}"))
                and row[column] != (flag in _DEFAULT_ATTRIBUTES)
            ]
            if role.get("connection_limit") is None and row["rolconnlimit"] != -1:
                options.append("CONNECTION LIMIT -1")
            if not role.get("expires") and not row["expires_as_declared"]:
                options.append("VALID UNTIL 'infinity'")
            if options:
                change = SqlChange(
                    f"alter role {name}: {', '.join(options)}",
                    f"ALTER ROLE {quote_identifier(name)} {' '.join(options)}",
                )
                yield Revocation(change, (("role", name),))
    for row in memberships:
        name, group = row["member"], row["role"]
        if name in declared.roles and group not in (declared.roles[name].get("member_of") or ()):
            grantor = f" GRANTED BY {quote_identifier(row['grantor'])} CASCADE" if row["grantor"] else ""
            change = SqlChange(
                f"revoke {group} from {name}",
                f"REVOKE {quote_identifier(group)} FROM {quote_identifier(name)}{grantor}",
            )
            yield Revocation(change, (("role", name),))


def plan_owner_and_limit_resets(
    declared: DeclaredRolesAndDatabases, actual: Mapping[str, Entry], superuser: str
) -> Iterator[Revocation]:
    """Yield owner and connection limit resets. See objects.plan_database_changes for actual."""
    for name in sorted(declared.databases.keys() & actual.keys()):
        database, alter = declared.databases[name], f"ALTER DATABASE {quote_identifier(name)}"
        if not database.get("owner") and actual[name]["owner"] != superuser:
            change = SqlChange(f"alter database {name}: owner {superuser}", f"{alter} OWNER TO CURRENT_USER")
            yield Revocation(change, (("database", name),), role=actual[name]["owner"])
        if database.get("connection_limit") is None and actual[name]["connection_limit"] != -1:
            change = SqlChange(f"alter database {name}: no connection limit", f"{alter} CONNECTION LIMIT -1")
            yield Revocation(change, (("database", name),))


def plan_setting_resets(
    declared: DeclaredRolesAndDatabases,
    actual: Mapping[tuple[str, str], Mapping[str, str]],
    keep: Iterable[Sequence[str]],
) -> Iterator[Revocation]:
    """Yield resets for undeclared settings. actual comes from parse_stored_defaults; keep lists (database, role, name) tuples."""
    kept = {(database, role, name.lower()) for database, role, name in keep}
    for (database, role), settings in sorted(actual.items()):
        if not (role in declared.roles if role else database in declared.databases):
            continue
        parts = [(kind, name) for kind, name in (("role", role), ("database", database)) if name]
        target = " IN ".join(f"{kind.upper()} {quote_identifier(name)}" for kind, name in parts)
        for name in settings:
            if (database, role, name.lower()) not in kept and not name.startswith("holdfast."):
                description = f"reset {name} for {' in '.join(map(' '.join, parts))}"
                yield Revocation(SqlChange(description, f"ALTER {target} RESET {quote_identifier(name)}"), (parts[0],))


def list_managed_schemas(
    declared: DeclaredRolesAndDatabases, recorded: Iterable[ManagedScope], database: str
) -> list[str]:
    """Return the schemas of a database that have an entry in `access`, or had one in the previous run."""
    former = {scope[2] for scope in recorded if scope[:2] == ("grant", database) and scope[2]}
    return sorted(former | {entry["schema"] for name, entry in declared.list_schema_access() if name == database})


def plan_privilege_revocations(
    declared: DeclaredRolesAndDatabases, recorded: Collection[ManagedScope], rows: Iterable[Entry]
) -> Iterator[Revocation]:
    """Yield the privileges to revoke, given the rows of DATABASE_PRIVILEGES or SCHEMA_PRIVILEGES."""
    scopes = declared.list_managed_scopes()
    for row in rows:
        database, schema, role = row["database"], row["schema"], row["role"]
        grant, place = (
            ("grant", database, schema, role),
            ("schema", database, schema) if schema else ("database", database),
        )
        in_scope = grant in scopes or grant in recorded or (role in declared.roles and place in scopes)
        if not (in_scope and _is_managed_grant(declared, grant)) or (role in reserved_users.POSTGRESQL and not schema):
            continue
        extra = ", ".join(
            sorted(set(row["privileges"]) - (_get_allowed_privileges(declared, row) if grant in scopes else set()))
        )
        if not extra:
            continue
        if row["creator"]:
            prefix = f"ALTER DEFAULT PRIVILEGES FOR ROLE {quote_identifier(row['creator'])} IN SCHEMA {quote_identifier(schema)} "
            target, shown = f"{row['kind']}S", f"future {row['kind'].lower()}s of {row['creator']} in schema {schema}"
        else:
            prefix, target, shown = "", f"{row['kind']} {row['object']}", f"{row['kind'].lower()} {row['object']}"
        description = f"revoke {extra} on {shown} from {role}" + (f" in {database}" if schema else "")
        change = SqlChange(description, f"{prefix}REVOKE {extra} ON {target} FROM {quote_identifier(role)} CASCADE")
        yield Revocation(change, (("role", role), place), grant, role)


def _get_allowed_privileges(declared: DeclaredRolesAndDatabases, row: Entry) -> set[str]:
    if not row["schema"]:
        return {"CONNECT", "TEMPORARY"}
    database = declared.databases[row["database"]]
    return {
        privilege
        for entry in database["access"]
        if entry["schema"] == row["schema"]
        and row["creator"] in ("", entry.get("owner") or database.get("owner") or "postgres")
        for privilege in schema_privileges.get_declared_privileges(entry, row["role"], row["kind"])
    }
