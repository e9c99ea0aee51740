# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Address all PgBouncer processes of a load balancer, which share a TCP port but no state.

A console command affects only the process that receives it. All code therefore uses `Console`, which sends it to every process.
Sources: PgBouncer manual, "so_reuseport" and "Section [peers]"; welcome_client() in src/proto.c.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Sequence
from typing import Any

from ..postgresql.client import Connection, SqlClient, SqlError
from .pause import CONSOLE, is_not_paused_error

# The first process has its socket in the service's directory. Each other process has a subdirectory with this prefix.
DIRECTORY_PREFIX = "process-"
# The kernel picks the process for a TCP connection at random. The chance of missing a running process is below 1 in 10^13.
ATTEMPTS_PER_PROCESS = 30


class Console:
    """The admin consoles of all processes on one host."""

    def __init__(self, connections: Sequence[Connection]) -> None:
        self.connections = connections

    def __enter__(self) -> Console:
        return self

    def __exit__(self, *_exception: object) -> None:
        for connection in self.connections:
            connection.close()

    def set_timeout(self, seconds: float) -> None:
        """Limit the duration of each following command."""
        for connection in self.connections:
            connection.timeout = seconds

    def query(self, command: str) -> list[dict[str, Any]]:
        """Run a command in all processes at the same time, and return all their rows. Raises SqlError once all have responded.

        RESUME succeeds if any process was paused, because an interrupted pause may not have reached the others.
        """
        rows: list[dict[str, Any]] = []
        errors: list[Exception] = []

        def run(connection: Connection) -> None:
            try:
                rows.extend(connection.query(command))
            except Exception as error:
                # An exception would end only this thread, so the caller raises it once all have finished.
                errors.append(error)

        # Unlike an executor, daemon threads let the program exit while a canceled PAUSE is still blocked.
        threads = [threading.Thread(target=run, args=(one,), daemon=True) for one in self.connections]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        failures = [error for error in errors if not (command.startswith("RESUME") and is_not_paused_error(error))]
        if failures or len(errors) == len(threads):
            raise (failures or errors)[0]
        return rows


def connect_remote_console(client: SqlClient) -> Console:
    """Connect to the console of every process behind a TCP port. Raises SqlError."""
    first = client.connect(CONSOLE)
    count = next((int(row["items"]) for row in first.query("SHOW LISTS") if row["list"] == "peers"), 0)
    return Console(connect_to_each_process(client, CONSOLE, count, first))


def connect_to_each_process(
    client: SqlClient, database: str, count: int, first: Connection | None = None
) -> list[Connection]:
    """Return one connection to each of `count` processes, by logging in until all have been reached. Raises SqlError."""
    first = first or client.connect(database)
    found = {_get_peer_id(first): first}
    with contextlib.ExitStack() as opened:
        opened.enter_context(first)
        attempts = ATTEMPTS_PER_PROCESS * count
        while len(found) < count:
            if not (attempts := attempts - 1):
                raise SqlError(f"only {len(found)} of {count} PgBouncer processes accept connections")
            connection = opened.enter_context(client.connect(database))
            if found.setdefault(_get_peer_id(connection), connection) is not connection:
                connection.close()
        opened.pop_all()
    return list(found.values())


def _get_peer_id(connection: Connection) -> int:
    """Return the peer_id of a connection's process, which PgBouncer encodes in the second and third bytes of the backend PID."""
    return int.from_bytes(connection.backend_pid.to_bytes(4, "big", signed=True)[1:3], "little")
