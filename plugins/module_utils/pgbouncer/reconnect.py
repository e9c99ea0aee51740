# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Replace pooled server connections after a change that existing connections would not pick up.

A connection retains the database and role settings from when it was opened, and the plans of its prepared statements. Session pools are
skipped, because RECONNECT would interrupt their clients (server_fast_close), which can reconnect to get the new settings.
Source: PgBouncer manual, "RECONNECT", "WAIT_CLOSE", "server_fast_close".
"""

from __future__ import annotations

from collections.abc import Iterable

from ..host.polling import Deadline
from .pause import Row, RunCommand, group_by_pool_mode, quote_database

POLL_SECONDS = 0.01
# A pool that is filling up starts its logins in quick succession.
QUIET_SECONDS = 0.25
LOGIN_WAIT_SECONDS = 5.0


def is_known_database(databases: Iterable[Row], database: str) -> bool:
    """Return whether `database` appears in SHOW DATABASES as a name or a target."""
    return any(database in (row["name"], row["database"]) for row in databases)


def select_pools_to_reconnect(databases: Iterable[Row], pools: Iterable[Row], database: str = "") -> list[str]:
    """Return the PgBouncer database names whose connections should be replaced.

    `databases` and `pools` are the rows of SHOW DATABASES and SHOW POOLS. `database` is a PostgreSQL database, or empty for all.
    """
    targets = {str(row["name"]): str(row["database"]) for row in databases}
    return [
        name
        for name in group_by_pool_mode(pools).transaction_mode
        if not database or targets.get(name, name) == database
    ]


def recycle_server_connections(run_command: RunCommand, databases: Iterable[str]) -> list[str]:
    """Replace the server connections for the given PostgreSQL databases ("" for all), and return the pool names.

    Raises OperationError.
    """
    known_names, pools = list(run_command("SHOW DATABASES")), list(run_command("SHOW POOLS"))
    names = sorted({name for database in databases for name in select_pools_to_reconnect(known_names, pools, database)})
    reconnect_between_logins(run_command, names)
    return names


def reconnect_between_logins(run_command: RunCommand, names: Iterable[str]) -> None:
    """Issue RECONNECT for each PgBouncer database ("" for all) while it has no server login in progress.

    An interrupted login counts as failed, and PgBouncer then rejects clients (findings/pgbouncer_reconnect_fails_clients.sh).
    The wait is bounded, because a login lasts for as long as there is no primary.
    """
    deadline = Deadline(LOGIN_WAIT_SECONDS)
    last_login = dict.fromkeys(names, 0.0)
    while last_login:
        busy = {name for row in run_command("SHOW POOLS") if int(row["sv_login"]) for name in (row["database"], "")}
        now = deadline.elapsed
        last_login.update(dict.fromkeys(busy & last_login.keys(), now))
        name = min(last_login, key=last_login.__getitem__)
        # The required interval shrinks to zero, so that a pool that is never quiet for long is still caught between two logins.
        if now - last_login[name] > QUIET_SECONDS * (1 - now / LOGIN_WAIT_SECONDS):
            run_command(f"RECONNECT {quote_database(name)}" if name else "RECONNECT")
            del last_login[name]
        else:
            # PgBouncer has no command that waits for a login to finish.
            deadline.wait_to_retry(POLL_SECONDS)
