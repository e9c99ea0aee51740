# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Pause PgBouncer for maintenance by draining transactions, disconnecting session clients, and queuing new ones. No I/O.

A global PAUSE would wait indefinitely for session pool clients, and KILL is rejected while it is in progress. Databases with transaction
pools are therefore paused one at a time first. Once their transactions have finished, databases with session pools are killed. A global
PAUSE then completes immediately and replaces the per-database pauses. Note that KILL also pauses its database.
Sources: PgBouncer manual, "Admin console" (PAUSE, KILL, RESUME), and src/admin.c in 1.18 to 1.26.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, TypeAlias

from ..errors import OperationError

Row: TypeAlias = Mapping[str, Any]
# Runs a console command and returns its rows. Raises OperationError.
RunCommand: TypeAlias = Callable[[str], Iterable[Row]]
CONSOLE = "pgbouncer"


@dataclass(frozen=True)
class DatabasesByPoolMode:
    """Databases grouped by whether their clients share server connections or use session pooling."""

    transaction_mode: tuple[str, ...] = ()
    session_mode: tuple[str, ...] = ()


def group_by_pool_mode(pools: Iterable[Row]) -> DatabasesByPoolMode:
    """Group the databases in SHOW POOLS by kind. A database with both kinds counts as a session database, because it would never drain."""
    modes: dict[str, set[str]] = {}
    for row in pools:
        if row["database"] != CONSOLE:
            modes.setdefault(str(row["database"]), set()).add(str(row["pool_mode"]))
    return DatabasesByPoolMode(
        transaction_mode=tuple(sorted(name for name, found in modes.items() if "session" not in found)),
        session_mode=tuple(sorted(name for name, found in modes.items() if "session" in found)),
    )


def list_paused_databases(databases: Iterable[Row]) -> frozenset[str]:
    """Return the individually paused databases from SHOW DATABASES."""
    return frozenset(str(row["name"]) for row in databases if str(row["paused"]) == "1")


def quote_database(name: str) -> str:
    """Quote a database name for the console."""
    return '"' + name.replace('"', '""') + '"'


def pause_all_pools(run_command: RunCommand) -> tuple[str, ...]:
    """Pause all pools, waiting indefinitely for open transactions, and return the databases whose sessions were terminated.

    A failure or interruption can leave individual databases paused; see resume_databases().
    """
    before = list_paused_databases(run_command("SHOW DATABASES"))
    found = group_by_pool_mode(run_command("SHOW POOLS"))
    shared = [name for name in found.transaction_mode if name not in before]
    ended = [name for name in found.session_mode if name not in before]
    for name in shared:
        run_command(f"PAUSE {quote_database(name)}")
    for name in ended:
        run_command(f"KILL {quote_database(name)}")
    run_command("PAUSE")
    _resume_if_paused(run_command, [*shared, *ended])
    return tuple(ended)


def resume_databases(run_command: RunCommand, before: Iterable[str]) -> list[str]:
    """Resume and return the individually paused databases, except those in `before`.

    SHOW DATABASES omits an automatically created database with no connections even if it is paused, so SHOW POOLS is checked too.
    """
    listed = list(run_command("SHOW DATABASES"))
    names = {str(row["name"]) for row in listed}
    hidden = {str(row["database"]) for row in run_command("SHOW POOLS")} - names - {CONSOLE}
    return _resume_if_paused(run_command, sorted((list_paused_databases(listed) | hidden) - set(before)))


def is_not_paused_error(error: Exception) -> bool:
    """Return whether RESUME failed only because there was nothing to resume."""
    return any(words in str(error) for words in ("not paused", "no such database"))


def _resume_if_paused(run_command: RunCommand, names: Iterable[str]) -> list[str]:
    """Resume databases; return those that were paused."""
    resumed = []
    for name in names:
        try:
            run_command(f"RESUME {quote_database(name)}")
        except OperationError as error:
            if not is_not_paused_error(error):
                raise
            continue
        resumed.append(name)
    return resumed
