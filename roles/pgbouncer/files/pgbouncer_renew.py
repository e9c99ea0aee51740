# SPDX-License-Identifier: Apache-2.0
"""Give this host's pools new connections when a setting of a database or a role has changed, whoever changed it.

A connection to PostgreSQL keeps the settings of its start, and the plans of the statements that PgBouncer has prepared in it.
A migration asks for new ones by `SELECT holdfast.renew_pools()`, which changes a setting of its database: so every balancer sees the wish
when the migration commits, and one that was away sees it later.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from collections.abc import Mapping
from contextlib import closing
from typing import Any, TypeAlias

import psycopg2
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.console import password_of
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.local import connect as connect_console
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.renew import renew
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.defaults import QUERY, affected, parse
from ansible_collections.holdfast.persistence.plugins.module_utils.programs.attempts import repeated
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal

SETTINGS = "/etc/holdfast/pgbouncer-renew.json"
# What was stored when the pools were last right. Gone after a boot, like the pools' connections.
SEEN = "/run/holdfast-pgbouncer-renew/seen.json"
# As whom PgBouncer and this program run.
POLL_SECONDS = 1.0
REST_SECONDS = 2.0
CONNECT_SECONDS = 5
# Certificates and the password may be others than before.
CONNECTION_SECONDS = 300.0

Rows: TypeAlias = list[Any]


def connect(settings: Mapping[str, Any]) -> Any:
    """Connect to the primary as PgBouncer does. Raises OSError, Refusal and the driver's errors."""
    with open(settings["userlist"], encoding="utf-8") as stream:
        password = password_of(stream.read(), "pgbouncer")
    connection = psycopg2.connect(
        host="127.0.0.1", port=settings["port"], dbname="postgres", user="pgbouncer", password=password,
        connect_timeout=CONNECT_SECONDS, application_name="pgbouncer-renew", sslmode="verify-full",
        sslrootcert=settings["ca_cert"], sslcert=settings["client_cert"], sslkey=settings["client_cert"],
    )  # fmt: skip
    connection.autocommit = True
    return connection


def read(connection: Any) -> Rows:
    """Return the settings of databases and roles."""
    with connection.cursor() as cursor:
        cursor.execute(QUERY)
        # As they are read back.
        found: Rows = json.loads(json.dumps(cursor.fetchall()))
    return sorted(found)


class Renewer:
    """Compares what is stored with what the pools' connections have."""

    def __init__(self, settings: Mapping[str, Any], seen: str = SEEN) -> None:
        self._settings, self._path = settings, seen
        self._seen: Rows = []
        if os.path.exists(seen):
            with open(seen, encoding="utf-8") as stream:
                self._seen = json.load(stream)

    def watch(self) -> None:
        """Look again and again, for as long as a connection is used. Raises OSError, Refusal and the driver's errors."""
        with closing(connect(self._settings)) as connection:
            deadline = time.monotonic() + CONNECTION_SECONDS
            while time.monotonic() < deadline:
                self.see(read(connection))
                time.sleep(POLL_SECONDS)

    def see(self, found: Rows) -> None:
        """Renew the pools of databases whose settings have changed; remember them when that is done. Raises Refusal and OSError."""
        if found == self._seen:
            return
        databases = affected(parse(self._seen), parse(found))
        with connect_console(self._settings["console"], "", CONNECT_SECONDS) as console:
            names = renew(console.rows, databases)
        print(f"settings changed, new connections for {', '.join(names) or 'no pool'}", flush=True)
        with open(f"{self._path}.new", "w", encoding="utf-8") as stream:
            json.dump(found, stream)
        os.replace(f"{self._path}.new", self._path)
        self._seen = found


def main() -> int:
    """Run until told to end."""
    with open(SETTINGS, encoding="utf-8") as stream:
        renewer = Renewer(json.load(stream))
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    # After an error the primary, or the way to it, needs a moment.
    repeated(renewer.watch, (psycopg2.Error, Refusal, OSError), "not watched", REST_SECONDS)


if __name__ == "__main__":
    sys.exit(main())
