#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Change PostgreSQL role passwords and immediately refresh PgBouncer's credentials."""

from __future__ import annotations

DOCUMENTATION = r"""
module: postgresql_passwords
short_description: Change PostgreSQL role passwords without dropping pooled connections
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Sets the password of each role unless it already matches. Only SCRAM verifiers are sent, so passwords never appear in the
    server log.
  - PgBouncer authenticates to PostgreSQL with credentials cached from client logins. After a password change, a pool cannot open server
    connections until a client logs in with the new password. The module therefore logs in to each affected pool immediately.
  - Update PgBouncer's authentication file with the new passwords first. The module reloads PgBouncer but does not edit the file.
  - Run this module on the primary host as a system user that can log in as a superuser.
options:
  users:
    description: Existing roles and their passwords.
    type: list
    elements: dict
    required: true
    suboptions:
      name:
        description: Name of the role.
        type: str
        required: true
      password:
        description: Plaintext password or precomputed SCRAM verifier.
        type: str
        required: true
  skip_missing:
    description: Whether to skip roles that do not exist instead of failing.
    type: bool
    default: false
    version_added: 0.4.0
  pools:
    description: PgBouncer instances in front of the cluster. If any is unreachable, the module fails before making changes.
    type: dict
    suboptions:
      hosts:
        description: PgBouncer addresses, keyed by host name.
        type: dict
        required: true
      port:
        description: PgBouncer port.
        type: int
        default: 6432
      user:
        description: PgBouncer admin console user.
        type: str
        default: pgbouncer_console
      auth_user:
        description: User for PgBouncer's password lookups. PgBouncer reloads its authentication file when this user's password changes.
        type: str
        default: pgbouncer
      passwords:
        description: Previous and new passwords for the admin console user, tried in the order given.
        type: list
        elements: str
        required: true
      ca_cert:
        description: Path to the CA certificates.
        type: path
        required: true
      client_cert:
        description: Path to a PEM file containing the client certificate and private key.
        type: path
        required: true
extends_documentation_fragment:
  - holdfast.persistence.postgresql
attributes:
  check_mode:
    description: Reports the roles whose passwords would change.
    support: full
  diff_mode:
    description: Passwords are never shown. RV(changed_users) lists the affected roles.
    support: none
"""

EXAMPLES = r"""
- name: Set the passwords
  holdfast.persistence.postgresql_passwords:
    users:
      - name: app
        password: "{{ vault_app_password }}"
    pools:
      hosts: {node1: 192.0.2.11}
      passwords: ["{{ vault_pgbouncer_console_password }}"]
      ca_cert: /etc/ssl/holdfast/ca.crt
      client_cert: /etc/ssl/holdfast/postgresql.pem

- name: Preview password changes
  holdfast.persistence.postgresql_passwords:
    users:
      - name: app
        password: "{{ vault_app_password }}"
  check_mode: true
"""

RETURN = r"""
changed_users:
  description: Roles whose passwords were changed. In check mode, the roles whose passwords would be changed.
  type: list
  elements: str
  returned: success
  sample: [app]
refreshed_pools:
  description: Pools whose credentials were refreshed, each identified by host, database and user.
  type: list
  elements: str
  returned: success
  sample: ["node1 orderdb orderuser"]
"""

from dataclasses import replace
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.module_runner import run_module
from ..module_utils.pgbouncer.processes import Console, connect_remote_console, connect_to_each_process
from ..module_utils.pgbouncer.remote_pools import CONSOLE_OPTIONS, TLS_OPTIONS, build_console_clients
from ..module_utils.postgresql.admin_session import LOGIN_OPTIONS, connect_local
from ..module_utils.postgresql.client import Connection, SqlError
from ..module_utils.postgresql.scram import generate_verifier, is_password_match, is_verifier
from ..module_utils.postgresql.sql import quote_identifier, quote_literal


class PgBouncerConsoles:
    """PgBouncer admin console connections, opened before any change. Raises OperationError if an instance is unreachable."""

    def __init__(self, options: dict[str, Any]) -> None:
        self._clients = build_console_clients({**options, "password": None})
        self._consoles = {name: self._connect(name, options["passwords"]) for name in self._clients}

    def _connect(self, name: str, passwords: list[str]) -> Console:
        reason = ""
        for password in passwords:
            try:
                return connect_remote_console(replace(self._clients[name], password=password))
            except SqlError as error:
                reason = error.reason
        raise OperationError(f"PgBouncer on {name} cannot be reached, so nothing was changed: {reason}")

    def reload(self) -> None:
        """Reload every PgBouncer instance. Raises OperationError."""
        for name in self._consoles:
            self._run_command(name, "RELOAD")

    def list_pools(self, users: set[str]) -> list[tuple[str, str, str]]:
        """Return (PgBouncer host, database, user) for each pool belonging to these users."""
        pools = (
            (name, row["database"], row["user"])
            for name in self._consoles
            for row in self._run_command(name, "SHOW POOLS")
            if row["user"] in users and row["database"] != "pgbouncer"
        )
        return list(dict.fromkeys(pools))

    def _run_command(self, name: str, command: str) -> list[dict[str, Any]]:
        try:
            return self._consoles[name].query(command)
        except SqlError as error:
            raise OperationError(
                f"{command} failed in PgBouncer on {name}: {error.reason}", "Rerun the playbook."
            ) from error

    def refresh_credentials(self, pool: tuple[str, str, str], password: str) -> None:
        """Log in to a pool in every process, so that each one looks up the new password. Raises OperationError."""
        host, database, user = pool
        client = replace(self._clients[host], user=user, password=password)
        try:
            for connection in connect_to_each_process(client, database, len(self._consoles[host].connections)):
                connection.close()
        except SqlError as error:
            raise OperationError(
                f"The password for {user} was changed, but logging in to {database} through PgBouncer on {host} failed: {error}",
                "Rerun the playbook.",
            ) from error


def find_changed_passwords(connection: Connection, requested: dict[str, str], check_mode: bool) -> list[str]:
    """Return the roles whose passwords differ. Raises OperationError if a role is missing.

    Missing roles are allowed in check mode, because they may not have been created yet.
    """
    sql = "SELECT rolname, rolpassword FROM pg_catalog.pg_authid WHERE rolname = ANY(%s)"
    found = dict(connection.fetch_rows(sql, list(requested)))
    missing = sorted(set(requested) - set(found))
    if missing and not check_mode:
        raise OperationError(
            f"Nothing was changed because these roles do not exist: {', '.join(missing)}. Run site.yml first."
        )
    return [name for name, password in requested.items() if not is_password_match(found.get(name), password)]


def update_passwords(module: AnsibleModule) -> dict[str, object]:
    """Change the passwords, refresh the pools and return the module result. Raises OperationError."""
    params = module.params
    requested = {user["name"]: user["password"] for user in params["users"]}
    with connect_local(params) as connection:
        if params["skip_missing"]:
            sql = "SELECT rolname FROM pg_catalog.pg_roles WHERE rolname = ANY(%s)"
            requested = {name: requested[name] for name in connection.fetch_column(sql, list(requested))}
        changes = find_changed_passwords(connection, requested, module.check_mode)
        if module.check_mode:
            return {"changed": bool(changes), "changed_users": changes, "refreshed_pools": []}
        pools = PgBouncerConsoles(params["pools"]) if params["pools"] and params["pools"]["hosts"] else None
        auth_user = params["pools"]["auth_user"] if params["pools"] else ""
        affected_pools = pools.list_pools(set(requested) - {auth_user}) if pools is not None else []
        # Update auth_user first, because PgBouncer needs it to look up the other users.
        for name in sorted(requested, key=lambda name: name != auth_user):
            if name in changes:
                verifier = quote_literal(generate_verifier(requested[name]))
                connection.execute(f"ALTER ROLE {quote_identifier(name)} PASSWORD {verifier}")
            if pools is None:
                continue
            if name == auth_user:
                pools.reload()
            # Do this for unchanged passwords too, in case an earlier run was interrupted before refreshing the pools.
            for pool in affected_pools:
                if pool[2] == name and not is_verifier(requested[name]):
                    pools.refresh_credentials(pool, requested[name])
    return {
        "changed": bool(changes),
        "changed_users": changes,
        "refreshed_pools": [" ".join(pool) for pool in affected_pools],
    }


def main() -> None:
    """Run the module."""
    user = {
        "name": {"type": "str", "required": True},
        "password": {"type": "str", "required": True, "no_log": True},
    }
    pools = {
        **CONSOLE_OPTIONS,
        "auth_user": {"type": "str", "default": "pgbouncer"},
        "passwords": {"type": "list", "elements": "str", "required": True, "no_log": True},
        **TLS_OPTIONS,
    }
    argument_spec = {
        "users": {"type": "list", "elements": "dict", "required": True, "options": user},
        "skip_missing": {"type": "bool", "default": False},
        **LOGIN_OPTIONS,
        "pools": {"type": "dict", "options": pools},
    }
    failures = {
        SqlError: "Cannot update passwords on the local PostgreSQL server: {error.reason}. Rerun the playbook.",
        OperationError: "{error}",
    }
    run_module(update_passwords, argument_spec, failures)


if __name__ == "__main__":
    main()
