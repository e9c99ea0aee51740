# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Detect client behavior that is incompatible with transaction pooling."""

from __future__ import annotations

import contextlib
import datetime
import json
import socket
from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import OperationError
from ..health import Finding
from ..host.process import CommandRunner
from ..postgresql import marten_projections
from ..postgresql.client import Connection, SqlError
from ..postgresql.sql import quote_identifier
from . import client_errors, session_leaks
from .local_console import build_socket_client, connect_process_console, list_process_sockets
from .pools import parse_pools

CONNECT_SECONDS = 5
ARGUMENTS: dict[str, Any] = {
    # The systemd units to search, the time window, and the maximum number of recent errors.
    "units": {"type": "list", "elements": "str", "default": []},
    "hours": {"type": "int", "default": 24},
    "lines": {"type": "int", "default": 10000},
    # The local PgBouncer. If omitted, pools are not inspected.
    "pools": {
        "type": "dict",
        "options": {
            # Passwords by user name. Only these users' pools are inspected.
            "users": {"type": "dict", "required": True},
            # Parameters that PgBouncer tracks per client (track_extra_parameters).
            "tracked": {"type": "list", "elements": "str", "default": []},
            "socket": {"type": "path", "default": "/run/postgresql/.s.PGSQL.6432"},
            "user": {"type": "str", "default": ""},
            # Maximum number of connections to inspect per pool and process.
            "most": {"type": "int", "default": 20},
        },
    },
}


def find_client_pooling_problems(run: CommandRunner, options: Mapping[str, Any]) -> list[Finding]:
    """Return findings for pooling errors in the journal and for session state left on idle server connections.

    Each idle connection is borrowed through the pool for one query, so it appears as it would to the next client.
    See ARGUMENTS for `options`. Raises OperationError.
    """
    host = socket.gethostname()
    entries = read_journal_entries(run, options) if options["units"] else ()
    found = list(client_errors.build_client_error_findings(host, entries, options["hours"]))
    return found + (list(check_pooled_connections(host, options["pools"])) if options["pools"] else [])


def read_journal_entries(run: CommandRunner, options: Mapping[str, Any]) -> Iterator[dict[str, str]]:
    """Yield the text and time of journal entries that may be pooling errors, oldest first. Raises OperationError."""
    code, out = run(
        "journalctl", "--quiet", "--output=json", "--output-fields=MESSAGE",
        f"--since=-{options['hours']}h", f"--lines={options['lines']}", f"--grep={client_errors.PATTERN}", "--case-sensitive=true",
        *(f"--unit={unit}" for unit in options["units"]), check=False,
    )  # fmt: skip
    # Some journalctl versions exit with a nonzero status if nothing matches.
    if code and out.strip():
        raise OperationError(f"journalctl: {out.strip()}", "Run the task as root.")
    found = [json.loads(line) for line in out.splitlines()]
    # With --lines, the output may be in reverse order.
    for entry in sorted(found, key=lambda entry: int(entry["__REALTIME_TIMESTAMP"])):
        at = datetime.datetime.fromtimestamp(int(entry["__REALTIME_TIMESTAMP"]) / 1_000_000, datetime.UTC)
        # journalctl encodes non-UTF-8 messages as arrays of byte values.
        text = entry["MESSAGE"]
        yield {
            "text": text if isinstance(text, str) else bytes(text or ()).decode(errors="replace"),
            "at": f"{at:%Y-%m-%d %H:%M:%S} UTC",
        }


@contextlib.contextmanager
def reserve_server_connection(pools: dict[str, Any], database: str, user: str) -> Iterator[Connection]:
    """Yield a connection whose open transaction pins a server connection of the process at pools["socket"]. Raises SqlError."""
    client = build_socket_client(pools["socket"], user, password=pools["users"][user])
    with client.connect(database) as connection:
        connection.execute("BEGIN")
        try:
            yield connection
        finally:
            # PgBouncer closes the server connection if a client disconnects mid-transaction.
            connection.execute("ROLLBACK")


def read_session_states(pools: dict[str, Any], database: str, user: str, count: int) -> list[dict[str, Any]]:
    """Read the session state of `count` server connections, pinning each with a transaction until all are read. Raises SqlError."""
    found = []
    names = session_leaks.list_ignored_settings(pools["tracked"])
    with contextlib.ExitStack() as stack:
        for _connection in range(count):
            connection = stack.enter_context(reserve_server_connection(pools, database, user))
            found.append(connection.fetch_value(session_leaks.QUERY, names))
    return found


def find_stalled_marten_projections(pools: dict[str, Any], database: str, user: str, where: str) -> Iterator[Finding]:
    """Yield findings for stalled projections in the stores that `user` can read. Raises SqlError.

    Each store is read through its owner's login, and skipped if the owner's password is unknown.
    """

    def query(login: str, sql: str) -> Any:
        with reserve_server_connection(pools, database, login) as connection:
            connection.execute("SET LOCAL statement_timeout = '5s'; SET LOCAL search_path = pg_catalog, pg_temp")
            return connection.fetch_rows(sql)

    for schema, owner in query(user, marten_projections.STORES_QUERY):
        if owner in pools["users"]:
            rows = query(owner, marten_projections.PENDING_QUERY.format(schema=quote_identifier(schema)))
            yield from marten_projections.check_stalled_projections(f"{where}, schema {schema}", rows)


def check_pooled_connections(host: str, pools: dict[str, Any]) -> Iterator[Finding]:
    """Yield findings for leaked session state and stalled projections, using the local pools. Raises OperationError."""
    # A TCP connection could reach a process that has no idle server connection, so each process is inspected through its socket.
    idle: dict[tuple[str, str], list[tuple[dict[str, Any], int]]] = {}
    for path in list_process_sockets(pools["socket"]):
        with connect_process_console(path, pools["user"], CONNECT_SECONDS) as console:
            found = parse_pools(console.query("SHOW POOLS"))
        for database, user, count in session_leaks.list_inspectable_pools(found, pools["users"], pools["most"]):
            idle.setdefault((database, user), []).append(({**pools, "socket": path}, count))
    for (database, user), processes in idle.items():
        where = f"{host}, pool {database}, user {user}"
        try:
            states = [state for one, count in processes for state in read_session_states(one, database, user, count)]
            yield from session_leaks.build_leak_findings(where, states)
            yield from find_stalled_marten_projections(processes[0][0], database, user, where)
        except SqlError as error:
            yield Finding(
                "pool_settings",
                "info",
                where,
                f"cannot inspect the pool's connections: {error.reason}",
                "a successful query",
                "Check the inventory's passwords for this user and for the owners of the event stores that it can read.",
            )
