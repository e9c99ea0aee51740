# SPDX-License-Identifier: Apache-2.0
"""Replace the local pools' server connections whenever a database or role setting changes.

A connection retains its initial settings and the plans of its prepared statements. A migration can request new connections with
`SELECT holdfast.renew_pools()`, which changes a database setting. Every load balancer detects the change when the migration commits,
or when it comes back online.
"""

from __future__ import annotations

import os
import re
import signal
import sys
from collections.abc import Mapping
from typing import Any, TypeAlias

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json, write_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.retries import run_forever
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import poll
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.local_console import (
    connect_console,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.reconnect import recycle_server_connections
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import (
    Connection,
    SqlClient,
    build_tls_parameters,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.session_defaults import (
    QUERY,
    find_affected_databases,
    parse_stored_defaults,
)

SETTINGS = "/etc/holdfast/pgbouncer-renew.json"
# The settings as of the last time that connections were recycled. Like the pooled connections, this file does not survive a reboot.
LAST_SETTINGS = "/run/holdfast-pgbouncer-renew/seen.json"
POLL_SECONDS = 1.0
RETRY_SECONDS = 2.0
CONNECT_SECONDS = 5
# Reconnect periodically to pick up rotated certificates and passwords.
CONNECTION_SECONDS = 300.0

Rows: TypeAlias = list[Any]


def find_password(text: str, user: str) -> str:
    """Return a user's password from the contents of PgBouncer's auth_file. Raises OperationError.

    Embedded quotes are doubled (PgBouncer manual, "Authentication file format").
    """
    quoted = '"((?:[^"]|"")*)"'
    for name, password in re.findall(f"^{quoted} +{quoted}", text, re.MULTILINE):
        if name.replace('""', '"') == user:
            return str(password).replace('""', '"')
    raise OperationError(f"PgBouncer's auth_file has no entry for {user}.")


def connect_to_primary(settings: Mapping[str, Any]) -> Connection:
    """Connect to the primary as PgBouncer does. Raises OSError and OperationError."""
    with open(settings["userlist"], encoding="utf-8") as stream:
        password = find_password(stream.read(), "pgbouncer")
    parameters = {**build_tls_parameters(settings), "application_name": "pgbouncer-renew"}
    return SqlClient("127.0.0.1", settings["port"], "pgbouncer", password, parameters).connect()


def read_db_role_settings(connection: Connection) -> Rows:
    """Return the database and role settings as lists, which compare equal to the saved JSON."""
    return sorted(map(list, connection.fetch_rows(QUERY)))


class ServerConnectionRecycler:
    """Replaces the pools' server connections after settings have changed."""

    def __init__(self, settings: Mapping[str, Any], seen: str = LAST_SETTINGS) -> None:
        self._settings, self._path = settings, seen
        self._seen: Rows = read_json(seen) if os.path.exists(seen) else []

    def poll_setting_changes(self) -> None:
        """Poll for changes on one connection for CONNECTION_SECONDS. Raises OSError and OperationError."""
        with connect_to_primary(self._settings) as connection:
            for _attempt in poll(CONNECTION_SECONDS, POLL_SECONDS):
                self.recycle_if_settings_changed(read_db_role_settings(connection))

    def recycle_if_settings_changed(self, found: Rows) -> None:
        """Recycle the connections to databases whose settings have changed, then save the settings. Raises OperationError and OSError."""
        if found == self._seen:
            return
        databases = find_affected_databases(parse_stored_defaults(self._seen), parse_stored_defaults(found))
        with connect_console(self._settings["console"], "", CONNECT_SECONDS) as console:
            names = recycle_server_connections(console.query, databases)
        print(f"settings changed, reconnected {', '.join(names) or 'no pools'}", flush=True)
        write_json(self._path, found)
        self._seen = found


def main() -> int:
    """Run until terminated."""
    recycler = ServerConnectionRecycler(read_json(SETTINGS))
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    # Wait after an error to give the primary or the network time to recover.
    run_forever(
        recycler.poll_setting_changes,
        (OperationError, OSError),
        "cannot check for configuration changes",
        RETRY_SECONDS,
    )
