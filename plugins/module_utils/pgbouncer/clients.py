# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Finds what drivers of clients do wrong on shared connections."""

from __future__ import annotations

import contextlib
import datetime
import json
import socket
from collections.abc import Iterator, Mapping
from typing import Any

from ..findings import Finding
from ..postgresql import projections
from ..postgresql.reader import find_driver
from ..postgresql.sql import identifier
from ..refusal import Refusal
from ..running import Run
from . import client_errors, leftovers
from .local import connect
from .pools import parse_pools

CONNECT_SECONDS = 5
ARGUMENTS: dict[str, Any] = {
    # Services whose journal is read, how far back, and how many of the newest errors.
    "units": {"type": "list", "elements": "str", "default": []},
    "hours": {"type": "int", "default": 24},
    "lines": {"type": "int", "default": 10000},
    # PgBouncer of this host; without it no pool is asked.
    "pools": {
        "type": "dict",
        "options": {
            # Passwords of the users whose pools are asked, by name.
            "users": {"type": "dict", "required": True},
            # Parameters that PgBouncer keeps for each client (track_extra_parameters).
            "tracked": {"type": "list", "elements": "str", "default": []},
            "port": {"type": "int", "default": 6432},
            "socket": {"type": "path", "default": "/run/postgresql/.s.PGSQL.6432"},
            "user": {"type": "str", "default": ""},
            # How many connections of each pool are asked.
            "most": {"type": "int", "default": 20},
            "ca_cert": {"type": "path", "required": True},
            "client_cert": {"type": "path", "required": True},
        },
    },
}


def inspect(run: Run, options: Mapping[str, Any]) -> list[Finding]:
    """Return which errors of shared connections the journal has, and what clients have left on connections that rest.

    Each pool's resting connections are taken for the moment of one query, as the next client would get them.
    Parameters: options, as ARGUMENTS have them. Raises Refusal.
    """
    host = socket.gethostname()
    found = list(client_errors.findings(host, entries(run, options), options["hours"])) if options["units"] else []
    return found + (list(left(host, options["pools"])) if options["pools"] else [])


def entries(run: Run, options: Mapping[str, Any]) -> Iterator[dict[str, str]]:
    """Yield text and time of the lines of the journal that may be complaints, the oldest first. Raises Refusal."""
    code, out = run(
        "journalctl", "--quiet", "--output=json", "--output-fields=MESSAGE",
        f"--since=-{options['hours']}h", f"--lines={options['lines']}", f"--grep={client_errors.PATTERN}", "--case-sensitive=true",
        *(f"--unit={unit}" for unit in options["units"]), check=False,
    )  # fmt: skip
    # Nothing found is an exit status of its own in some versions.
    if code and out.strip():
        raise Refusal(f"journalctl: {out.strip()}", "Run this as root")
    found = [json.loads(line) for line in out.splitlines()]
    # With a number of lines the newest may come first.
    for entry in sorted(found, key=lambda entry: int(entry["__REALTIME_TIMESTAMP"])):
        at = datetime.datetime.fromtimestamp(int(entry["__REALTIME_TIMESTAMP"]) / 1_000_000, datetime.UTC)
        # Text that is not UTF-8 comes as a list of numbers.
        text = entry["MESSAGE"]
        yield {
            "text": text if isinstance(text, str) else bytes(text or ()).decode(errors="replace"),
            "at": f"{at:%Y-%m-%d %H:%M:%S} UTC",
        }


@contextlib.contextmanager
def borrowed(driver: Any, pools: dict[str, Any], database: str, user: str) -> Iterator[Any]:
    """Give a cursor in a transaction of a pool. Raises the driver's errors."""
    connection = driver.connect(
        host="127.0.0.1", port=pools["port"], dbname=database, user=user, password=pools["users"][user],
        connect_timeout=CONNECT_SECONDS, sslmode="verify-full", sslrootcert=pools["ca_cert"],
        sslcert=pools["client_cert"], sslkey=pools["client_cert"],
    )  # fmt: skip
    with contextlib.closing(connection):
        try:
            yield connection.cursor()
        finally:
            # PgBouncer closes a server's connection whose client leaves in a transaction.
            connection.rollback()


def readings(driver: Any, pools: dict[str, Any], database: str, user: str, count: int) -> list[dict[str, Any]]:
    """Return what so many connections of a pool have, each held by a transaction until all were asked. Raises the driver's errors."""
    found = []
    names = leftovers.kept(pools["tracked"])
    with contextlib.ExitStack() as stack:
        for _connection in range(count):
            cursor = stack.enter_context(borrowed(driver, pools, database, user))
            cursor.execute(leftovers.QUERY, (names, names))
            found.append(json.loads(cursor.fetchone()[0]))
    return found


def stalled(cursor: Any, where: str) -> Iterator[Finding]:
    """Yield the projections that stand still. Parameters: cursor, in a transaction of an application's user. Raises the driver's errors."""
    cursor.execute("SET LOCAL statement_timeout = '5s'")
    cursor.execute(projections.STORES)
    for (schema,) in cursor.fetchall():
        cursor.execute(projections.WAITING.format(schema=identifier(schema)))
        yield from projections.findings(f"{where}, schema {schema}", cursor.fetchall())


def left(host: str, pools: dict[str, Any]) -> Iterator[Finding]:
    """Yield what clients have left on the connections of this host's pools, and their projections that stand still. Raises Refusal."""
    driver = find_driver()
    with connect(pools["socket"], pools["user"], CONNECT_SECONDS) as console:
        found = parse_pools(console.rows("SHOW POOLS"))
    for database, user, count in leftovers.shared(found, pools["users"], pools["most"]):
        where = f"{host}, pool {database}, user {user}"
        try:
            yield from leftovers.findings(where, readings(driver, pools, database, user, count))
            with borrowed(driver, pools, database, user) as cursor:
                yield from stalled(cursor, where)
        except driver.Error as error:
            yield Finding(
                "pool_settings",
                "info",
                where,
                f"its connections could not be asked: {' '.join(str(error).split())}",
                "an answer",
                "Check that the inventory has the user's password.",
            )
