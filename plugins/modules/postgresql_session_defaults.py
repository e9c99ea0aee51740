#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage session defaults for PostgreSQL databases and roles, and recycle pooled connections."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_session_defaults
short_description: Manage session defaults for databases and roles, and recycle pooled connections
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Manages settings with C(ALTER DATABASE ... SET) and C(ALTER ROLE ... [IN DATABASE ...] SET). When clients share pooled connections,
    this is the only reliable way to set parameters such as C(search_path) or C(statement_timeout).
  - Unlisted parameters are left unchanged, and a value of V(null) resets a parameter. All changes are applied in one transaction.
  - New defaults apply only to new connections. After a change, the server connections in O(pools) are recycled as they are released,
    without causing client errors. Session-mode clients keep the old settings until they reconnect.
  - If any of the O(pools) is unreachable, the module fails before making changes.
  - Run this module on the primary host as a system user that can log in as a superuser.
options:
  databases:
    description: Existing databases, each with a C(name) and a C(settings) dictionary. Other keys are ignored.
    type: list
    elements: dict
    default: []
  roles:
    description:
      - Existing roles. Each entry has the keys C(name), C(settings) (a dictionary) and C(database_settings) (settings by database name).
        Other keys are ignored.
    type: list
    elements: dict
    default: []
extends_documentation_fragment:
  - holdfast.persistence.postgresql
  - holdfast.persistence.postgresql.pools
attributes:
  check_mode:
    description: Tests the changes in a transaction that is rolled back.
    support: full
  diff_mode:
    description: Shows the settings before and after the change.
    support: full
"""

EXAMPLES = r"""
- name: Configure session defaults
  holdfast.persistence.postgresql_session_defaults:
    databases:
      - name: orderdb
        settings: {search_path: [sales, public], statement_timeout: 30s}
    roles:
      - name: reporter
        settings: {default_transaction_read_only: true}
        database_settings:
          orderdb: {statement_timeout: 10min}
  become: true
  become_user: postgres

- name: Reset a role setting
  holdfast.persistence.postgresql_session_defaults:
    databases: []
    roles:
      - name: reporter
        settings: {statement_timeout: null}
  become: true
  become_user: postgres
"""

RETURN = r"""
changes:
  description: Changes made, or pending changes in check mode.
  type: list
  elements: str
  returned: success
  sample: ["database orderdb: statement_timeout = 30s"]
renewed:
  description: Pools whose connections were recycled, each identified by host and pool name.
  type: list
  elements: str
  returned: success
  sample: ["node1 orderdb"]
"""

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.pgbouncer.processes import Console, connect_remote_console
from ..module_utils.pgbouncer.reconnect import recycle_server_connections
from ..module_utils.pgbouncer.remote_pools import CONSOLE_OPTIONS, PASSWORD_OPTION, TLS_OPTIONS, build_console_clients
from ..module_utils.postgresql.admin_session import LOGIN_OPTIONS, connect_local
from ..module_utils.postgresql.client import Connection, SqlError
from ..module_utils.postgresql.session_defaults import (
    QUERY,
    SessionDefault,
    find_affected_databases,
    find_changed_defaults,
    parse_declared_defaults,
    parse_stored_defaults,
    suggest_parameter_name,
)
from ..module_utils.postgresql.sql import quote_identifier, quote_literal


def build_alter_statement(default: SessionDefault) -> str:
    """Return the statement that sets or resets a default."""
    owners = (("ROLE", default.role), ("DATABASE", default.database))
    target = " IN ".join(f"{kind} {quote_identifier(name)}" for kind, name in owners if name)
    if default.values is None:
        return f"ALTER {target} RESET {quote_identifier(default.name)}"
    return f"ALTER {target} SET {quote_identifier(default.name)} TO {', '.join(map(quote_literal, default.values))}"


def apply_session_default(connection: Connection, default: SessionDefault) -> None:
    """Set or reset a default. Raises OperationError."""
    names = connection.fetch_column("SELECT name FROM pg_catalog.pg_settings")
    try:
        connection.execute(build_alter_statement(default))
    except SqlError as error:
        similar = suggest_parameter_name(default.name, names) if default.name.lower() not in names else ""
        hint = f" Did you mean {similar}?" if similar else ""
        raise OperationError(
            f"Cannot set {default.name} for {default.scope_label}: {error.reason}.{hint} Nothing was changed"
        ) from error


def list_referenced_objects(default: SessionDefault) -> set[str]:
    """Return the database and role that a default depends on."""
    found = {"database": default.database, "role": default.role}
    return {f"{kind} {name}" for kind, name in found.items() if name}


def find_missing_dbs_and_roles(connection: Connection, desired: list[SessionDefault]) -> set[str]:
    """Return the databases and roles that do not exist."""
    existing = connection.fetch_column(
        "SELECT 'database ' || datname FROM pg_catalog.pg_database UNION ALL SELECT 'role ' || rolname FROM pg_catalog.pg_roles"
    )
    return {part for default in desired for part in list_referenced_objects(default)} - set(existing)


def map_defaults_by_label(stored: Mapping[tuple[str, str], Mapping[str, str]]) -> dict[str, str]:
    """Return the stored defaults, keyed by a human-readable label."""
    return {
        f"{SessionDefault(database, role, name, None).scope_label}: {name}": value
        for (database, role), settings in stored.items()
        for name, value in settings.items()
    }


def connect_to_pgbouncers(options: dict[str, Any]) -> dict[str, Console]:
    """Return the PgBouncer admin consoles by host name. Raises OperationError if an instance is unreachable."""
    consoles = {}
    for name, client in build_console_clients(options).items():
        try:
            consoles[name] = connect_remote_console(client)
        except SqlError as error:
            raise OperationError(f"PgBouncer on {name} cannot be reached, so nothing was changed: {error}") from error
    return consoles


def recycle_pool_connections(consoles: Mapping[str, Console], databases: list[str]) -> list[str]:
    """Recycle the connections to the databases and return the affected pools. Raises OperationError."""
    renewed = []
    for host, console in consoles.items():
        try:
            renewed += [f"{host} {name}" for name in recycle_server_connections(console.query, databases)]
        except SqlError as error:
            raise OperationError(
                f"The settings were changed, but PgBouncer on {host} failed to recycle its connections: {error.reason}",
                "Run reconnect_pools.yml",
            ) from error
    return renewed


def reconcile_defaults(module: AnsibleModule, connection: Connection) -> dict[str, Any]:
    """Apply the defaults, commit or roll back, and return the module result. Raises OperationError."""
    params = module.params
    desired = parse_declared_defaults(params["databases"], params["roles"])
    connection.execute("BEGIN")
    before = parse_stored_defaults(connection.fetch_rows(QUERY))
    missing = find_missing_dbs_and_roles(connection, desired)
    replica = connection.fetch_value("SELECT pg_catalog.pg_is_in_recovery()")
    candidates = find_changed_defaults(desired, before)
    if replica and candidates:
        names = "; ".join(f"{default.scope_label}: {default.name}" for default in candidates)
        raise OperationError(
            f"These settings must be applied on the primary, which is not part of this run: {names}",
            "Add the primary to --limit",
        )
    if missing and not module.check_mode:
        raise OperationError(
            f"Nothing was changed because {', '.join(sorted(missing))} does not exist. Declare it in patroni_databases or patroni_users"
        )
    consoles = connect_to_pgbouncers(params["pools"]) if candidates and params["pools"] else {}
    deferred = []
    for default in candidates:
        # In check mode, the database or role may not have been created yet.
        if missing.intersection(list_referenced_objects(default)):
            deferred.append(f"{default.scope_label}: {default.name}")
        else:
            apply_session_default(connection, default)
    after = parse_stored_defaults(connection.fetch_rows(QUERY))
    old, new = map_defaults_by_label(before), map_defaults_by_label(after)
    keys = sorted(key for key in {*old, *new} if old.get(key) != new.get(key))
    commits = keys and not module.check_mode
    connection.execute("COMMIT" if commits else "ROLLBACK")
    return {
        "changed": bool(keys or deferred),
        "changes": [f"{key} = {new[key]}" if key in new else f"{key} is reset" for key in keys] + deferred,
        "renewed": recycle_pool_connections(consoles, find_affected_databases(before, after)) if commits else [],
        "diff": {
            "before": "".join(f"{key} = {old[key]}\n" for key in keys if key in old),
            "after": "".join(f"{key} = {new[key]}\n" for key in keys if key in new),
        },
    }


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "databases": {"type": "list", "elements": "dict", "default": []},
            "roles": {"type": "list", "elements": "dict", "default": []},
            **LOGIN_OPTIONS,
            "pools": {"type": "dict", "options": {**CONSOLE_OPTIONS, **PASSWORD_OPTION, **TLS_OPTIONS}},
        },
        supports_check_mode=True,
    )
    try:
        with connect_local(module.params) as connection:
            module.exit_json(**reconcile_defaults(module, connection))
    except SqlError as error:
        module.fail_json(
            msg=f"Cannot update session defaults on the local PostgreSQL server: {error.reason}. Rerun the playbook."
        )
    except OperationError as error:
        module.fail_json(msg=f"{error}.")


if __name__ == "__main__":
    main()
