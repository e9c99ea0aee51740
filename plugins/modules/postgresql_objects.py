#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reconcile PostgreSQL roles, databases, extensions, schemas and privileges in one execution."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_objects
short_description: Manage PostgreSQL roles, databases, extensions, schemas and privileges
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates and updates any number of roles and databases in a single task. Roles and databases are never dropped.
  - Undeclared privileges, attributes and settings are removed only if C(exclusive) is set on the role or database. See also
    O(confirm_revoke).
  - Revokes C(CONNECT) and C(TEMPORARY) from C(PUBLIC) on the declared databases. Existing users receive explicit grants so that they do not
    lose access.
  - Creates the listed extensions along with their dependencies. If a listed extension already exists, it is updated to the version provided
    by the installed package.
  - Passwords are sent as SCRAM verifiers, so they never appear in the server log.
  - On a replica, the module makes no changes and returns only RV(server).
  - Run this module on the database host as a system user that can log in as a superuser.
options:
  roles:
    description: Roles to manage.
    type: list
    elements: dict
    default: []
    suboptions:
      name: {description: Name of the role., type: str, required: true}
      password: {description: "Password or SCRAM verifier. If omitted, the password is left unchanged.", type: str}
      flags: {description: "Role attributes such as V(NOCREATEDB). Unlisted attributes are left unchanged.", type: list, elements: str}
      member_of: {description: Roles to grant to this role., type: list, elements: str}
      expires: {description: Password expiration time., type: str}
      connection_limit: {description: Maximum number of connections., type: int}
      exclusive: {description: "Whether to remove undeclared attributes, memberships, settings and privileges.", type: bool, default: false}
  databases:
    description:
      - Databases to manage. Each entry requires C(name) and accepts C(owner), C(users), C(connection_limit), C(extensions), C(schemas) and
        C(access) as in C(patroni_databases). With C(exclusive), undeclared settings and privileges are removed.
    type: list
    elements: dict
    default: []
  keep_settings:
    description:
      - Role and database settings to preserve when C(exclusive) is set. Each entry has the form C([database, role, parameter]).
        The database or role can be empty.
      - Use M(holdfast.persistence.postgresql_session_defaults) to set the parameter values.
    type: list
    elements: list
    default: []
  confirm_revoke:
    description:
      - Whether to revoke undeclared privileges the first time the module manages a role, database or schema. If V(false), these revocations
        are only reported in RV(unconfirmed).
      - The module keeps one list of managed objects per server, so all roles and databases that use C(exclusive) must be declared in the
        same task.
    type: bool
    default: false
  exempt_roles:
    description: Roles whose privileges and database ownership are preserved even though the roles are not declared.
    type: list
    elements: str
    default: []
  require_primary:
    description: Whether to fail if roles or databases need to be changed but the server is a replica.
    type: bool
    default: false
  sql_files:
    description: Contents of the C(sql) files referenced by C(access) entries, keyed by path.
    type: dict
    default: {}
  scripts:
    description: Idempotent SQL to run in databases after they have been created.
    type: list
    elements: dict
    default: []
    suboptions:
      name: {description: Name that identifies the script in the list of changes., type: str, required: true}
      databases: {description: Databases to run the script in., type: list, elements: str, required: true}
      sql: {description: SQL statements to run., type: str, required: true}
      state: {description: Query to run before and after the script to detect changes., type: str, required: true}
  preload_libraries:
    description: The declared C(shared_preload_libraries). Extensions whose library is not loaded yet are skipped with a warning.
    type: str
    default: ""
  reserved_names:
    description: Names that PgBouncer maps to another database. The module fails if a database uses one of these names.
    type: list
    elements: str
    default: []
extends_documentation_fragment:
  - holdfast.persistence.postgresql
attributes:
  check_mode:
    description: >-
      Tests privilege changes and scripts in transactions that are rolled back. The test is skipped if a
      role or database does not exist yet.
    support: full
  diff_mode:
    description: Lists the changes.
    support: full
"""

EXAMPLES = r"""
- name: Create an application's user and database
  holdfast.persistence.postgresql_objects:
    roles:
      - name: orders
        password: "{{ vault_orders_password }}"
    databases:
      - name: orderdb
        owner: orders
        extensions: [pgcrypto]

- name: Allow a reporting user to read a schema
  holdfast.persistence.postgresql_objects:
    databases:
      - name: orderdb
        access:
          - schema: sales
            read: [reports]
"""

RETURN = r"""
changes:
  description: Changes made, or pending changes in check mode.
  type: list
  elements: str
  returned: success
  sample: [create database orderdb]
unconfirmed:
  description: Revocations that require O(confirm_revoke).
  type: list
  elements: str
  returned: success
  sample: [revoke pg_write_all_data from orders]
server:
  description: The server's C(cluster_name), major C(version) and C(ssl) setting, and whether it is a C(replica).
  type: dict
  returned: success
  sample: {cluster_name: orders, version: 17, ssl: "on", replica: false}
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.postgresql import (
    database_privileges,
    extensions,
    objects,
    revocation,
    schema_privileges,
    session_defaults,
)
from ..module_utils.postgresql.admin_session import LOGIN_OPTIONS, AdminSession, open_admin_session
from ..module_utils.postgresql.client import SqlError
from ..module_utils.postgresql.settings import parse_library_names

SERVER = """
SELECT current_setting('cluster_name') AS cluster_name, current_setting('server_version_num')::int / 10000 AS version,
       current_setting('ssl') AS ssl, pg_is_in_recovery() AS replica, current_setting('shared_preload_libraries') AS libraries"""
ROLES = """
SELECT rolname, rolpassword, rolconnlimit, {attributes},
       coalesce(rolvaliduntil, 'infinity') = coalesce(nullif(declared.expires, '')::timestamptz, 'infinity') AS expires_as_declared,
       ARRAY(SELECT pg_get_userbyid(roleid)::text FROM pg_catalog.pg_auth_members WHERE member = a.oid) AS member_of
FROM pg_catalog.pg_authid a JOIN unnest(%s::text[], %s::text[]) AS declared (name, expires) ON name = rolname"""
DATABASES = (
    "SELECT datname, pg_get_userbyid(datdba) AS owner, datconnlimit AS connection_limit FROM pg_catalog.pg_database"
)
SCHEMAS = "SELECT nspname, pg_get_userbyid(nspowner) AS owner FROM pg_catalog.pg_namespace"


class ObjectReconciler:
    """Reconciles a primary. On a replica, whose sessions must be in check mode, it only plans. Methods raise OperationError."""

    def __init__(self, params: dict[str, Any], session: AdminSession, replica: bool) -> None:
        self._params, self._replica = params, replica
        self._settings = session_defaults.parse_stored_defaults(
            (row["database"], row["role"], row["setconfig"]) for row in session.query(session_defaults.QUERY)
        )
        self.declared = revocation.DeclaredRolesAndDatabases(
            *({one["name"]: one for one in params[kind] if one.get("exclusive")} for kind in ("roles", "databases"))
        )
        self.policy = revocation.RevocationPolicy(
            revocation.parse_recorded_scopes(self._settings, params["login_user"]),
            params["confirm_revoke"],
            params["exempt_roles"],
        )

    def reconcile_global_objects(self, session: AdminSession) -> bool:
        """Reconcile roles and databases. Returns whether all of them existed before."""
        params, declared, approve = self._params, self.declared, self.policy.filter_approved_changes
        roles, databases = params["roles"], params["databases"]
        existing = {row["datname"]: row for row in session.query(DATABASES)}
        if shadowed := sorted(existing.keys() & params["reserved_names"]):
            raise OperationError(
                f"These databases exist in PostgreSQL, but PgBouncer maps their names to other databases: {', '.join(shadowed)}",
                "Rename the databases or the pools (pgbouncer_read_only_databases, pgbouncer_databases).",
            )
        query = ROLES.format(attributes=", ".join(objects.ATTRIBUTES.values()))
        rows = session.query(query, [role["name"] for role in roles], [role["expires"] for role in roles])
        actual = {row["rolname"]: row for row in rows}
        # Memberships are revoked first, because an old one and a new one could form a cycle.
        planned = list(
            approve(revocation.plan_role_revocations(declared, actual, session.query(revocation.MEMBERSHIPS)))
        )
        planned += objects.plan_role_changes(roles, actual)
        # This comes before new roles are created, so that only users who could connect until now keep that privilege.
        # A database that is already managed has privileges for PUBLIC only if it was recreated, or if they were granted by hand.
        adopted = [one for one in databases if ("database", one["name"]) not in self.policy.recorded_scopes]
        self._apply_if_primary(
            session,
            "revoke database privileges from PUBLIC",
            database_privileges.STATE_QUERY,
            database_privileges.build_public_grant_migration(adopted),
        )
        session.query("BEGIN")
        session.apply_changes(planned)
        session.query("COMMIT")
        session.apply_changes(objects.plan_database_changes(databases, existing))
        session.apply_changes(approve(revocation.plan_owner_and_limit_resets(declared, existing, params["login_user"])))
        session.apply_changes(
            approve(revocation.plan_setting_resets(declared, self._settings, params["keep_settings"]))
        )
        self._apply_if_primary(
            session,
            "grant database privileges",
            database_privileges.STATE_QUERY,
            database_privileges.build_access_grant_sql(databases),
        )
        self._revoke_privileges(session, session.query(revocation.DATABASE_PRIVILEGES))
        return len(rows) == len(roles) and all(one["name"] in existing for one in databases)

    def reconcile_database(self, session: AdminSession, name: str) -> None:
        """Reconcile the contents of one database."""
        params = self._params
        database: dict[str, Any] = next((one for one in params["databases"] if one["name"] == name), {"name": name})
        schemas = {row["nspname"]: row["owner"] for row in session.query(SCHEMAS)}
        session.apply_changes(objects.plan_schema_changes(database, schemas))
        for script in params["scripts"]:
            if name in script["databases"]:
                self._apply_if_primary(session, f"update {script['name']} in {name}", script["state"], [script["sql"]])
        if entries := database.get("access"):
            owner, files = database.get("owner") or "postgres", params["sql_files"]
            statements = [
                sql
                for entry in entries
                for sql in schema_privileges.build_schema_setup_sql(entry, owner, files.get(entry.get("sql"), ""))
            ]
            state = schema_privileges.build_schema_hash_query([entry["schema"] for entry in entries])
            self._apply_if_primary(session, f"grant schema privileges in {name}", state, statements)
        if managed := revocation.list_managed_schemas(self.declared, self.policy.recorded_scopes, name):
            self._revoke_privileges(session, session.query(revocation.SCHEMA_PRIVILEGES, managed))

    def _apply_if_primary(self, session: AdminSession, description: str, state: str, statements: list[str]) -> None:
        # A replica cannot run these statements, so a new grant is detected as a change to the record instead.
        if not self._replica:
            session.run_and_commit_if_changed(description, state, statements)

    def _revoke_privileges(self, session: AdminSession, rows: list[dict[str, Any]]) -> None:
        session.apply_changes(
            self.policy.filter_approved_changes(
                revocation.plan_privilege_revocations(self.declared, self.policy.recorded_scopes, rows)
            )
        )


def reconcile_extensions(
    module: AnsibleModule, database: dict[str, Any], not_loaded: set[str], changes: list[str], only_plan: bool
) -> None:
    """Create and update the extensions of a database. Raises OperationError."""
    with open_admin_session(module.params, database["name"], changes) as session:
        installed = session.query(extensions.INSTALLED_QUERY)
    for name in database["extensions"]:
        for change in extensions.plan_extension_changes({**database, "extensions": [name]}, installed, not_loaded):
            with open_admin_session(module.params, database["name"], changes) as session:
                schema = extensions.CATALOG.get(name, extensions.Extension()).schema
                overloads = [row["signature"] for row in session.query(extensions.OVERLOADS_QUERY, name, schema)]
            if overloads:
                error = OperationError(
                    f"Cannot {change.description}, because its script could run an application's {', '.join(overloads)} as the superuser",
                    "Move them to another schema, or review them and make postgres their owner. Then rerun site.yml.",
                )
                if all(row["extname"] != name for row in installed):
                    raise error
                # The installed version keeps working.
                module.warn(str(error))
                continue
            # TimescaleDB accepts an update only as the first statement of a session.
            with open_admin_session(module.params, database["name"], changes, only_plan) as session:
                session.apply_changes([change])
    for warning in extensions.list_update_warnings(database, installed):
        module.warn(warning)


def reconcile_objects(module: AnsibleModule, changes: list[str]) -> dict[str, Any]:
    """Reconcile everything if the server is a primary; return `server` and `unconfirmed`. Raises OperationError."""
    params = module.params
    with open_admin_session(params, "postgres", changes) as session:
        (server,) = session.query(SERVER)
    not_loaded = parse_library_names(params["preload_libraries"]) - parse_library_names(server.pop("libraries"))
    if server["replica"] and not params["require_primary"]:
        return {"server": server, "unconfirmed": []}
    if not_loaded:
        listed = {name for one in params["databases"] for name in one.get("extensions") or ()}
        waiting = ", ".join(sorted(name for name in listed if extensions.needs_unloaded_library(name, not_loaded)))
        then = f", then run site.yml again to create the extensions {waiting}" if waiting else ""
        module.warn(
            f"PostgreSQL must be restarted to load {', '.join(sorted(not_loaded))} (shared_preload_libraries)."
            f" Run update.yml for a rolling restart{then}."
        )
    only_plan = module.check_mode or server["replica"]
    with_scripts = (name for script in params["scripts"] for name in script["databases"])
    with open_admin_session(params, "postgres", changes, only_plan) as session:
        reconciler = ObjectReconciler(params, session, server["replica"])
        if reconciler.reconcile_global_objects(session) or not only_plan:
            for database in (one for one in params["databases"] if one.get("extensions")):
                reconcile_extensions(module, database, not_loaded, changes, only_plan)
            for name in dict.fromkeys([*with_scripts, *(one["name"] for one in params["databases"])]):
                with open_admin_session(params, name, changes, only_plan) as inside:
                    reconciler.reconcile_database(inside, name)
            if reconciler.declared.list_managed_scopes():
                session.apply_changes(reconciler.policy.plan_scope_record_update(reconciler.declared))
    if server["replica"] and changes:
        raise OperationError(
            f"These changes must be made on the primary, which is not part of this run: {'; '.join(changes)}",
            "Add the primary to --limit.",
        )
    if unconfirmed := [one.change.description for one in reconciler.policy.unconfirmed_revocations]:
        module.warn(
            f"These changes require confirmation: {'; '.join(unconfirmed)}. Declare anything you want to keep, then run site.yml with"
            f" -e confirm_revoke={server['cluster_name']}."
        )
    return {"server": server, "unconfirmed": unconfirmed}


class QuietlyLoggingModule(AnsibleModule):
    """An AnsibleModule that logs object counts instead of its parameters."""

    def _log_invocation(self) -> None:
        self.log(f"Invoked for {len(self.params['roles'])} roles and {len(self.params['databases'])} databases")


def main() -> None:
    """Run the module."""
    role = {
        "name": {"type": "str", "required": True},
        "password": {"type": "str", "no_log": True},
        "flags": {"type": "list", "elements": "str"},
        "member_of": {"type": "list", "elements": "str"},
        "expires": {"type": "str"},
        "connection_limit": {"type": "int"},
        "exclusive": {"type": "bool", "default": False},
    }
    script = {
        "name": {"type": "str", "required": True},
        "databases": {"type": "list", "elements": "str", "required": True},
        "sql": {"type": "str", "required": True},
        "state": {"type": "str", "required": True},
    }
    module = QuietlyLoggingModule(
        argument_spec={
            "roles": {"type": "list", "elements": "dict", "default": [], "options": role},
            "databases": {"type": "list", "elements": "dict", "default": []},
            "sql_files": {"type": "dict", "default": {}},
            "scripts": {"type": "list", "elements": "dict", "default": [], "options": script},
            "preload_libraries": {"type": "str", "default": ""},
            "reserved_names": {"type": "list", "elements": "str", "default": []},
            "keep_settings": {"type": "list", "elements": "list", "default": []},
            "confirm_revoke": {"type": "bool", "default": False},
            "exempt_roles": {"type": "list", "elements": "str", "default": []},
            "require_primary": {"type": "bool", "default": False},
            **LOGIN_OPTIONS,
        },
        supports_check_mode=True,
    )
    changes: list[str] = []
    try:
        result = reconcile_objects(module, changes)
    except SqlError as error:
        module.fail_json(msg=f"Cannot query the local PostgreSQL server: {error.reason}")
    except OperationError as error:
        module.fail_json(msg=str(error))
    diff = {"prepared": "".join(f"{change}\n" for change in changes)}
    module.exit_json(changed=bool(changes), changes=changes, diff=diff, **result)


if __name__ == "__main__":
    main()
