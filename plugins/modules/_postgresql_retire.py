#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Disable or drop PostgreSQL users and terminate their sessions."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_retire
short_description: Disable or drop PostgreSQL users and terminate their sessions
author: The holdfast.persistence authors (@holdfast)
description:
  - PostgreSQL checks a role's login privilege only at connection time, so existing sessions stay open after the role is set to
    C(NOLOGIN), and even after C(DROP ROLE).
  - Run this module on the primary first, and then on every replica.
options:
  locked: {description: Users to set to C(NOLOGIN)., type: list, elements: str, default: []}
  retired: {description: Users to disable. Their passwords are also removed., type: list, elements: str, default: []}
  absent: {description: Users to drop. The module fails if any of them owns objects., type: list, elements: str, default: []}
extends_documentation_fragment:
  - holdfast.persistence.postgresql
  - holdfast.persistence.postgresql.pools
"""

EXAMPLES = r"""
# Private module.
"""


from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import poll
from ..module_utils.pgbouncer.processes import connect_remote_console
from ..module_utils.pgbouncer.remote_pools import CONSOLE_OPTIONS, PASSWORD_OPTION, TLS_OPTIONS, build_console_clients
from ..module_utils.postgresql.admin_session import LOGIN_OPTIONS, AdminSession, open_admin_session
from ..module_utils.postgresql.client import SqlError
from ..module_utils.postgresql.objects import SqlChange
from ..module_utils.postgresql.sql import quote_identifier

REPLAY_SECONDS = 30
ROLES = "SELECT rolname, rolcanlogin, rolpassword IS NOT NULL AS has_password FROM pg_authid WHERE rolname = ANY (%s::text[])"
# The session of a dropped role has an ID but no name.
SESSIONS = """
SELECT pid, coalesce(usename, 'a dropped role') AS name FROM pg_stat_activity
WHERE backend_type IN ('client backend', 'walsender') AND (usename = ANY (%s::text[]) OR usesysid IS NOT NULL AND usename IS NULL)"""
# Default privileges have an owner too, but they are not data.
DEPENDENCIES = """
SELECT coalesce(datname, 'postgres') AS database, count(*) FILTER (WHERE deptype = 'o' AND classid <> 'pg_default_acl'::regclass) AS owned
FROM pg_shdepend LEFT JOIN pg_database d ON d.oid = dbid
WHERE refclassid = 'pg_authid'::regclass AND refobjid = (SELECT oid FROM pg_authid WHERE rolname = %s) GROUP BY 1 ORDER BY 1"""


def wait_for_nologin(session: AdminSession, users: list[str]) -> list[str]:
    """Wait until a replica has replayed the primary's change, and return the users that can still log in."""
    # PostgreSQL sends no notification of replay.
    for _attempt in poll(REPLAY_SECONDS, 0.2):
        if not (left := [row["rolname"] for row in session.query(ROLES, users) if row["rolcanlogin"]]):
            break
    return left


def disconnect_clients(module: AnsibleModule, users: list[str]) -> None:
    """Disconnect the users from the pools. Clients that stay connected cannot run queries, so a failure is only a warning."""
    for name, pool in build_console_clients(module.params["pools"]).items():
        try:
            with connect_remote_console(pool) as console:
                clients = [(process, row) for process in console.connections for row in process.query("SHOW CLIENTS")]
                for process, client in clients:
                    # PgBouncer 1.24 added both the command and the ID, which is unique only within a process.
                    if client["user"] in users and "id" in client:
                        process.query(f"KILL_CLIENT {client['id']}")
        except SqlError as error:
            module.warn(
                f"Clients may still be connected to PgBouncer on {name}, but cannot run queries: {error.reason}"
            )


def drop_role(module: AnsibleModule, session: AdminSession, user: str, changes: list[str]) -> None:
    """Drop a role and its privileges. Raises OperationError if it owns objects."""
    found = session.query(DEPENDENCIES, user)
    if owned := [f"{row['owned']} in {row['database']}" for row in found if row["owned"]]:
        raise OperationError(
            f"The user {user} has been disabled, but cannot be dropped because it owns objects: {', '.join(owned)}",
            f"Run REASSIGN OWNED BY {quote_identifier(user)} TO <new_owner> in these databases, then rerun site.yml.",
        )
    for row in found:
        with open_admin_session(module.params, row["database"], changes, module.check_mode) as inside:
            inside.apply_changes(
                [SqlChange(f"revoke all from {user} in {row['database']}", f"DROP OWNED BY {quote_identifier(user)}")]
            )
    session.apply_changes([SqlChange(f"drop role {user}", f"DROP ROLE {quote_identifier(user)}")])


def disable_and_drop_users(module: AnsibleModule, changes: list[str]) -> None:
    """Lock, disconnect and drop, in this order. Raises OperationError."""
    params = module.params
    users = [*params["locked"], *params["retired"], *params["absent"]]
    with open_admin_session(params, "postgres", changes, module.check_mode) as session:
        replica = session.query("SELECT pg_is_in_recovery() AS replica")[0]["replica"]
        unlocked = wait_for_nologin(session, users) if replica and not module.check_mode else []
        roles = {} if replica else {row["rolname"]: row for row in session.query(ROLES, users)}
        for name, row in roles.items():
            password = " PASSWORD NULL" if row["has_password"] and name not in params["locked"] else ""
            if row["rolcanlogin"] or password:
                session.apply_changes(
                    [SqlChange(f"lock role {name}", f"ALTER ROLE {quote_identifier(name)} NOLOGIN{password}")]
                )
        session.apply_changes(
            SqlChange(
                f"terminate session {row['pid']} of {row['name']}",
                f"SELECT pg_catalog.pg_terminate_backend({row['pid']}, 5000)",
            )
            for row in session.query(SESSIONS, users)
        )
        if changes and params["pools"] and not module.check_mode:
            disconnect_clients(module, users)
        if unlocked:
            raise OperationError(
                f"{', '.join(unlocked)} can still log in to this replica after {REPLAY_SECONDS} s",
                "Once the replica has caught up, rerun site.yml and include the primary in the run.",
            )
        for name in sorted(roles.keys() & params["absent"]):
            drop_role(module, session, name, changes)


def main() -> None:
    """Run the module."""
    names = {"type": "list", "elements": "str", "default": []}
    module = AnsibleModule(
        argument_spec={
            "locked": names,
            "retired": names,
            "absent": names,
            "pools": {"type": "dict", "options": {**CONSOLE_OPTIONS, **PASSWORD_OPTION, **TLS_OPTIONS}},
            **LOGIN_OPTIONS,
        },
        supports_check_mode=True,
    )
    changes: list[str] = []
    try:
        disable_and_drop_users(module, changes)
    except OperationError as error:
        module.fail_json(msg=str(error), changed=bool(changes))
    module.exit_json(
        changed=bool(changes), changes=changes, diff={"prepared": "".join(f"{line}\n" for line in changes)}
    )


if __name__ == "__main__":
    main()
