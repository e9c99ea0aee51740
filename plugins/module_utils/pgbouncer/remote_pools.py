# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Pause several PgBouncer instances simultaneously through their admin consoles.

The pause and the operation it protects run in the same process, to minimize the delay between them.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from ..errors import OperationError
from ..host.polling import Deadline
from ..postgresql.client import SqlClient, SqlError, build_tls_parameters
from .pause import is_not_paused_error, list_paused_databases, pause_all_pools, resume_databases
from .processes import Console, connect_remote_console

# Suboptions of the modules' `pools` option.
CONSOLE_OPTIONS = {
    "hosts": {"type": "dict", "required": True},
    "port": {"type": "int", "default": 6432},
    "user": {"type": "str", "default": "pgbouncer_console"},
}
PASSWORD_OPTION = {"password": {"type": "str", "required": True, "no_log": True}}
TLS_OPTIONS = {"ca_cert": {"type": "path", "required": True}, "client_cert": {"type": "path", "required": True}}
# The `pools` option of the modules that pause PgBouncer.
POOLS_OPTION = {
    "type": "dict",
    "options": {**CONSOLE_OPTIONS, **PASSWORD_OPTION, "pause_timeout": {"type": "float", "default": 5}},
}


def build_console_clients(options: Mapping[str, Any]) -> dict[str, SqlClient]:
    """Return a client for each PgBouncer by host name. `options` has hosts, port, user, password, ca_cert and client_cert."""
    login = (options["port"], options["user"], options["password"], build_tls_parameters(options))
    return {name: SqlClient(address, *login, settings=None) for name, address in options["hosts"].items()}


def connect_remote_pools(desired: Mapping[str, Any], ca_cert: str, client_cert: str, timeout: float) -> RemotePools:
    """Connect to the PgBouncer instances listed in the `pools` option. Raises OperationError."""
    clients = build_console_clients({**desired, "ca_cert": ca_cert, "client_cert": client_cert})
    return RemotePools({name: replace(client, connect_timeout=timeout) for name, client in clients.items()})


class RemotePools:
    """Console connections to PgBouncer on several hosts. Raises OperationError if any host is unreachable.

    `clients` is keyed by host name. Their user must be in admin_users.
    """

    def __init__(self, clients: Mapping[str, SqlClient]) -> None:
        self._clients = clients
        with ThreadPoolExecutor(max_workers=max(1, len(clients))) as workers:
            self._consoles = dict(zip(clients, workers.map(self._connect, clients), strict=True))
        # Databases that were paused manually must stay paused.
        self._before = {
            name: list_paused_databases(one.query("SHOW DATABASES")) for name, one in self._consoles.items()
        }
        self.killed_databases: dict[str, tuple[str, ...]] = {}

    def _connect(self, name: str) -> Console:
        try:
            return connect_remote_console(self._clients[name])
        except SqlError as error:
            raise OperationError(f"Cannot connect to PgBouncer on {name}: {error}") from error

    def pause(self, seconds: float) -> dict[str, float]:
        """Pause all pools and return the seconds taken per host. Sets `killed_databases`.

        If any host does not pause in time, this resumes all hosts and raises OperationError. Sessions are terminated only on hosts whose
        transactions have all finished.
        """
        attempts = {name: _PauseThread(console) for name, console in self._consoles.items()}
        deadline = Deadline(seconds)
        for attempt in attempts.values():
            attempt.start()
        for attempt in attempts.values():
            attempt.join(deadline.remaining)
        problems = [
            f"{name}: {attempt.explain_failure(seconds)}"
            for name, attempt in attempts.items()
            if not attempt.has_succeeded
        ]
        if problems:
            for attempt in attempts.values():
                attempt.cancel()
            self.resume()
            raise OperationError("Could not pause the pools on " + "; ".join(problems))
        self.killed_databases = {name: attempt.killed_databases for name, attempt in attempts.items()}
        return {name: attempt.seconds_taken for name, attempt in attempts.items()}

    def resume(self, *, renew: bool = False) -> None:
        """Resume all pools over new console connections, because the old ones may still be blocked in PAUSE. Raises OperationError.

        `renew` first discards cached server parameters, such as the server version.
        """
        problems = []
        for name in self._clients:
            try:
                problems += self._resume_host(name, renew=renew)
            except OperationError as error:
                problems.append(str(error))
        if problems:
            raise OperationError(
                "Could not resume the pools, so they will stay paused until the timeout expires: " + "; ".join(problems)
            )

    def _resume_host(self, name: str, *, renew: bool) -> list[str]:
        """Resume one host's pools and return any errors. Raises OperationError if the host is unreachable."""
        console = self._connect(name)
        problems = []
        try:
            if renew:
                console.query("RECONNECT")
            resume_databases(console.query, self._before[name])
        except SqlError as error:
            problems.append(f"{name}: {error.reason}")
        try:
            console.query("RESUME")
        except SqlError as error:
            # It is not an error if PgBouncer has already resumed.
            if not is_not_paused_error(error):
                problems.append(f"{name}: {error.reason}")
        return problems


class _PauseThread(threading.Thread):
    """A thread that pauses one host's PgBouncer processes and finishes once its transactions have drained."""

    def __init__(self, console: Console) -> None:
        super().__init__(daemon=True)
        self._console = console
        self._error = ""
        self.has_succeeded = False
        self.seconds_taken = 0.0
        self.killed_databases: tuple[str, ...] = ()
        self._canceled = threading.Event()

    def cancel(self) -> None:
        """Stop sending commands, because a blocked command may return long after the pools have been resumed."""
        self._canceled.set()

    def _run_command(self, command: str) -> list[dict[str, Any]]:
        if self._canceled.is_set():
            raise OperationError("the pause was canceled")
        return self._console.query(command)

    def run(self) -> None:
        """Pause the pools and record the result."""
        begun = time.monotonic()
        try:
            self.killed_databases = pause_all_pools(self._run_command)
        except OperationError as error:
            self._error = str(error)
            return
        self.seconds_taken = round(time.monotonic() - begun, 3)
        self.has_succeeded = True

    def explain_failure(self, seconds: float) -> str:
        """Return the reason the pause failed."""
        return self._error or f"transactions did not finish within {seconds:g} s"
