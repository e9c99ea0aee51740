# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Connect to the local PgBouncer console from a root process, acting as PgBouncer's system user."""

from __future__ import annotations

import glob
import os
import pwd
import re
from typing import Any

from ..errors import OperationError
from ..postgresql.client import Connection, SqlClient
from .pause import is_not_paused_error
from .pools import parse_databases, parse_pools, parse_server_connections
from .processes import DIRECTORY_PREFIX, Console


def _get_socket_owner(path: str) -> str:
    """Return the system user that owns the PgBouncer socket. Raises OperationError."""
    try:
        number = os.stat(path).st_uid
    except OSError as error:
        raise OperationError(f"{path}: {error.strerror}") from error
    # The path is a link that PgBouncer's user can change.
    if number == 0:
        raise OperationError(f"{path} is owned by root, but PgBouncer never runs as root")
    return pwd.getpwuid(number).pw_name


def list_process_sockets(path: str) -> list[str]:
    """Return the socket of each process, given the first one. A process that is down is listed too."""
    directory, name = os.path.split(os.path.realpath(path))
    others = sorted(glob.glob(f"{glob.escape(directory)}/{DIRECTORY_PREFIX}*"))
    return [path, *(os.path.join(other, name) for other in others)]


def build_socket_client(path: str, user: str, **options: Any) -> SqlClient:
    """Return a client for one process's socket. `options` are further fields of SqlClient. Raises OperationError."""
    # libpq derives the name of the socket from the port.
    directory, name = os.path.split(os.path.realpath(path))
    if not (port := re.fullmatch(r"\.s\.PGSQL\.(\d+)", name)):
        raise OperationError(f"Expected {path} to lead to a socket named .s.PGSQL.PORT, got {name}")
    return SqlClient(directory, int(port[1]), user, settings=None, **options)


def connect_process_console(path: str, user: str, timeout: float) -> Connection:
    """Connect to one process's console as a system user, by default the socket's owner. Raises OperationError.

    The login `pgbouncer` needs no password if the client runs as PgBouncer's system user.
    """
    user = user or _get_socket_owner(path)
    client = build_socket_client(path, "pgbouncer", system_user=user, connect_timeout=timeout, timeout=timeout)
    return client.connect("pgbouncer")


def connect_console(path: str, user: str, timeout: float) -> Console:
    """Connect to the consoles of all processes. Raises OperationError if any of them is unreachable."""
    return Console([connect_process_console(one, user, timeout) for one in list_process_sockets(path)])


def read_pool_status(path: str, user: str, timeout: float) -> dict[str, object]:
    """Return version, pools, databases and servers. Raises OperationError."""
    with connect_console(path, user, timeout) as console:
        pools, databases = console.query("SHOW POOLS"), console.query("SHOW DATABASES")
        return {
            "error": "",
            "version": console.query("SHOW VERSION")[0]["version"],
            "pools": parse_pools(pools),
            "databases": parse_databases(databases),
            "servers": parse_server_connections(console.query("SHOW SERVERS"), databases, pools),
        }


def list_draining_processes(path: str) -> list[int]:
    """Return the PIDs of old PgBouncer processes that are still draining clients after an update.

    `path` is a symlink to the newest process's console socket. Each main process has a sibling directory named after its PID.
    """
    if not os.path.islink(path):
        return []
    newest, _slash, _name = os.path.realpath(path).rpartition("/")
    directory, _slash, own = newest.rpartition("/")
    return sorted(
        int(name)
        for name in os.listdir(directory)
        if name.isdigit() and name != own and os.path.exists(f"/proc/{name}")
    )


def is_paused(console: Console) -> bool | None:
    """Return whether any process is globally paused or pausing, or None if this cannot be determined. Raises OperationError.

    PgBouncer 1.18 (Debian 12) has no SHOW STATE or equivalent.
    """
    try:
        state = console.query("SHOW STATE")
    except OperationError as error:
        if "invalid command 'SHOW STATE'" in str(error):
            return None
        raise
    return any(row["key"] == "paused" and row["value"] == "yes" for row in state)


def resume_all_pools(console: Console) -> bool:
    """End a global pause, and return whether PgBouncer was paused. Raises OperationError."""
    if is_paused(console) is False:
        return False
    try:
        console.query("RESUME")
    except OperationError as error:
        if is_not_paused_error(error):
            return False
        raise
    return True
