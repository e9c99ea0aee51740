#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that reconciles PostgreSQL's roles, databases, extensions, schemas and privileges in one execution."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_objects
short_description: Manage PostgreSQL's roles, databases, extensions, schemas and privileges
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates and updates any number of roles and databases in one module execution. What is not declared is left alone.
  - Revokes C(CONNECT) and C(TEMPORARY) from C(PUBLIC) on the declared databases. Users that had these privileges keep them.
  - Passwords are sent as SCRAM verifiers, so that none appears in the server's log.
  - On a replica it changes nothing, and only returns RV(server).
  - It runs on the server's host, as a system user that PostgreSQL accepts as its superuser.
options:
  roles:
    description: The roles.
    type: list
    elements: dict
    default: []
    suboptions:
      name: {description: Name of the role., type: str, required: true}
      password: {description: A password or a SCRAM verifier. Unchanged if not given., type: str}
      flags: {description: "Attributes such as V(NOCREATEDB). Those that are not listed stay as they are.", type: list, elements: str}
      member_of: {description: Roles that it is a member of., type: list, elements: str}
      expires: {description: When the password expires., type: str}
      connection_limit: {description: Maximum number of connections., type: int}
  databases:
    description:
      - The databases, each with a C(name), and optionally C(owner), C(users), C(connection_limit), C(extensions), C(schemas) and C(access)
        as in C(patroni_databases).
    type: list
    elements: dict
    default: []
  sql_files:
    description: Content of the files that the entries of C(access) name as C(sql), by path.
    type: dict
    default: {}
  scripts:
    description: Idempotent SQL to run in databases after they have been created.
    type: list
    elements: dict
    default: []
    suboptions:
      name: {description: What the script manages., type: str, required: true}
      databases: {description: Where it runs., type: list, elements: str, required: true}
      sql: {description: The statements., type: str, required: true}
      state: {description: A query whose result differs afterwards if the script has changed anything., type: str, required: true}
  preload_libraries:
    description: The declared C(shared_preload_libraries). An extension of one that is not loaded yet is skipped with a warning.
    type: str
    default: ""
  reserved_names:
    description: Names that PgBouncer maps to another database. The module fails if a database has one of them.
    type: list
    elements: str
    default: []
  login_unix_socket:
    description: Directory of PostgreSQL's socket.
    type: path
    default: /var/run/postgresql
  login_port:
    description: Port of PostgreSQL.
    type: int
    default: 5432
  login_user:
    description: Superuser to log in as.
    type: str
    default: postgres
requirements:
  - psycopg (3) or psycopg2 on the host that runs the module
attributes:
  check_mode:
    description: Privileges and scripts are tried in transactions that are rolled back, unless roles or databases are still missing.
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
  description: What was changed, or would be in check mode.
  type: list
  elements: str
  returned: success
  sample: [create database orderdb]
server:
  description: The server's C(cluster_name), major C(version) and C(ssl) setting, and whether it is a C(replica).
  type: dict
  returned: success
  sample: {cluster_name: orders, version: 17, ssl: "on", replica: false}
"""

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.postgresql import access, admission, objects
from ..module_utils.postgresql.reader import find_driver, login
from ..module_utils.refusal import Refusal

SERVER = """
SELECT current_setting('cluster_name') AS cluster_name, current_setting('server_version_num')::int / 10000 AS version,
       current_setting('ssl') AS ssl, pg_is_in_recovery() AS replica, current_setting('shared_preload_libraries') AS libraries"""
ROLES = """
SELECT rolname, rolpassword, rolconnlimit, {attributes},
       rolvaliduntil IS NOT DISTINCT FROM declared.expires::timestamptz AS expires_as_declared,
       ARRAY(SELECT pg_get_userbyid(roleid)::text FROM pg_catalog.pg_auth_members WHERE member = a.oid) AS member_of
FROM pg_catalog.pg_authid a JOIN unnest(%s::text[], %s::text[]) AS declared (name, expires) ON name = rolname"""
DATABASES = (
    "SELECT datname, pg_get_userbyid(datdba) AS owner, datconnlimit AS connection_limit FROM pg_catalog.pg_database"
)
SCHEMAS = "SELECT nspname, pg_get_userbyid(nspowner) AS owner FROM pg_catalog.pg_namespace"


class Session:
    """A connection to one database. It appends the description of each change to a list."""

    def __init__(self, connection: Any, check_mode: bool, changes: list[str]) -> None:
        self._connection, self._check_mode, self._changes = connection, check_mode, changes

    def query(self, sql: str, *parameters: Any) -> list[dict[str, Any]]:
        """Return the rows of a statement."""
        with self._connection.cursor() as cursor:
            cursor.execute(sql, parameters or None)
            columns = [column[0] for column in cursor.description or ()]
            return [dict(zip(columns, row, strict=True)) for row in cursor.fetchall()] if columns else []

    def apply(self, changes: Iterable[objects.Change]) -> None:
        """Run planned statements, except in check mode. Raises Refusal."""
        for change in changes:
            if not self._check_mode:
                self._run(change.description, change.sql)
            self._changes.append(change.description)

    def converge(self, description: str, state: str, statements: Sequence[str]) -> None:
        """Run idempotent statements in a transaction, and commit it only if the state has changed. Raises Refusal."""
        self.query("BEGIN")
        before = self.query(state)
        for statement in statements:
            self._run(description, statement)
        changed = self.query(state) != before
        self.query("COMMIT" if changed and not self._check_mode else "ROLLBACK")
        self._changes += [description] if changed else []

    def _run(self, description: str, sql: str) -> None:
        try:
            self.query(sql)
        except find_driver().Error as error:
            # The full message can quote the statement, which may contain a verifier.
            reason = " ".join(filter(None, (error.diag.message_primary or str(error), error.diag.message_hint)))
            raise Refusal(f"Cannot {description}: {reason}") from error


@contextlib.contextmanager
def connect(module: AnsibleModule, database: str, changes: list[str]) -> Iterator[Session]:
    """Yield a session that the timeouts and defaults of an application's database do not affect."""
    connection = login(module.params, database, options="-c statement_timeout=0 -c default_transaction_read_only=off")
    with contextlib.closing(connection):
        yield Session(connection, module.check_mode, changes)


def libraries(text: str) -> set[str]:
    """Return the names in a value of shared_preload_libraries."""
    return {name.strip() for name in text.split(",")} - {""}


def reconcile_cluster(session: Session, params: dict[str, Any], check_mode: bool) -> bool:
    """Reconcile roles and databases. Returns whether all of them exist now. Raises Refusal."""
    roles, databases = params["roles"], params["databases"]
    existing = {row["datname"]: row for row in session.query(DATABASES)}
    if shadowed := sorted(existing.keys() & params["reserved_names"]):
        raise Refusal(
            f"PostgreSQL has the databases {', '.join(shadowed)}, but PgBouncer maps these names to other databases",
            "Rename them, or give the pools other names (pgbouncer_read_only_databases, pgbouncer_databases)",
        )
    query = ROLES.format(attributes=", ".join(objects.ATTRIBUTES.values()))
    rows = session.query(query, [role["name"] for role in roles], [role["expires"] for role in roles])
    planned = list(objects.role_changes(roles, {row["rolname"]: row for row in rows}))
    # This comes before new roles are created, so that only users who could connect until now keep that privilege.
    session.converge("revoke database privileges from PUBLIC", admission.STATE, admission.inheriting(databases))
    session.query("BEGIN")
    session.apply(planned)
    session.query("COMMIT")
    session.apply(objects.database_changes(databases, existing))
    session.converge("grant database privileges", admission.STATE, admission.declaring(databases))
    return not check_mode or (len(rows) == len(roles) and all(one["name"] in existing for one in databases))


def reconcile_database(session: Session, name: str, params: dict[str, Any], not_loaded: set[str]) -> None:
    """Reconcile the contents of one database. Raises Refusal."""
    database: dict[str, Any] = next((one for one in params["databases"] if one["name"] == name), {"name": name})
    extensions = {row["extname"] for row in session.query("SELECT extname FROM pg_catalog.pg_extension")}
    schemas = {row["nspname"]: row["owner"] for row in session.query(SCHEMAS)}
    session.apply(objects.content_changes(database, extensions | not_loaded, schemas))
    for script in params["scripts"]:
        if name in script["databases"]:
            session.converge(f"update {script['name']} in {name}", script["state"], [script["sql"]])
    if entries := database.get("access"):
        owner, files = database.get("owner") or "postgres", params["sql_files"]
        statements = [
            sql for entry in entries for sql in access.statements(entry, owner, files.get(entry.get("sql"), ""))
        ]
        session.converge(
            f"grant schema privileges in {name}", access.state([entry["schema"] for entry in entries]), statements
        )


def run(module: AnsibleModule, changes: list[str]) -> dict[str, Any]:
    """Reconcile everything if the server is a primary, and return its description. Raises Refusal and the driver's errors."""
    params = module.params
    with connect(module, "postgres", changes) as session:
        (server,) = session.query(SERVER)
        not_loaded = libraries(params["preload_libraries"]) - libraries(server.pop("libraries"))
        if server["replica"] or not reconcile_cluster(session, params, module.check_mode):
            return server
    if waiting := sorted(not_loaded & {name for one in params["databases"] for name in one.get("extensions") or ()}):
        module.warn(
            f"The extensions {', '.join(waiting)} need libraries in shared_preload_libraries that PostgreSQL has not loaded yet."
            " Run update.yml to restart PostgreSQL, then run site.yml again."
        )
    with_scripts = (name for script in params["scripts"] for name in script["databases"])
    for name in dict.fromkeys([*with_scripts, *(one["name"] for one in params["databases"])]):
        with connect(module, name, changes) as session:
            reconcile_database(session, name, params, not_loaded)
    return server


class ObjectsModule(AnsibleModule):
    """A module whose journal entry has only the number of objects."""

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
    }
    script = {
        "name": {"type": "str", "required": True},
        "databases": {"type": "list", "elements": "str", "required": True},
        "sql": {"type": "str", "required": True},
        "state": {"type": "str", "required": True},
    }
    module = ObjectsModule(
        argument_spec={
            "roles": {"type": "list", "elements": "dict", "default": [], "options": role},
            "databases": {"type": "list", "elements": "dict", "default": []},
            "sql_files": {"type": "dict", "default": {}},
            "scripts": {"type": "list", "elements": "dict", "default": [], "options": script},
            "preload_libraries": {"type": "str", "default": ""},
            "reserved_names": {"type": "list", "elements": "str", "default": []},
            "login_unix_socket": {"type": "path", "default": "/var/run/postgresql"},
            "login_port": {"type": "int", "default": 5432},
            "login_user": {"type": "str", "default": "postgres"},
        },
        supports_check_mode=True,
    )
    changes: list[str] = []
    try:
        server = run(module, changes)
    except Refusal as error:
        module.fail_json(msg=str(error))
    except find_driver().Error as error:
        module.fail_json(msg=f"PostgreSQL on this host: {' '.join(str(error).split())}")
    diff = {"prepared": "".join(f"{change}\n" for change in changes)}
    module.exit_json(changed=bool(changes), changes=changes, server=server, diff=diff)


if __name__ == "__main__":
    main()
