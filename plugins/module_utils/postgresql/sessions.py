# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules over what clients of pools hold at the primary: locks that outlive them, and transactions that would stop a switchover. No I/O.

Source: PostgreSQL's manual, "pg_stat_activity", "pg_locks", "Advisory Locks".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..findings import Finding

# As long as switchover.yml waits for transactions by default.
PATIENCE_SECONDS = 5


@dataclass(frozen=True)
class Session:
    """A connection that holds an advisory lock or a transaction; since it began, rested and began its transaction, in seconds."""

    pid: int
    database: str
    user: str
    application: str
    state: str
    connected: float
    rested: float
    transaction: float | None = None
    locks: tuple[str, ...] = ()


def check_pools(sessions: Iterable[Session], pools: Mapping[str, Iterable[Mapping[str, Any]]]) -> Iterator[Finding]:
    """Yield what is wrong with the connections of pools whose clients share them.

    Parameters: sessions, of the primary; pools, by balancer, `servers` of the module pgbouncer_info.
    """
    # The number of a process alone may be that of another one on another server.
    known = {
        (server["pid"], server["database"], server["user"]): (balancer, server["pool"])
        for balancer, servers in pools.items()
        for server in servers
        if server["mode"] != "session"
    }
    for session in sessions:
        place = known.get((session.pid, session.database, session.user))
        if place:
            yield from _locks(session, *place)
            yield from _transaction(session, *place)


def _where(session: Session, balancer: str, pool: str) -> str:
    return f"{balancer}, pool {pool}, user {session.user}"


def _locks(session: Session, balancer: str, pool: str) -> Iterator[Finding]:
    # One that rests is in no transaction: its locks are those of a session that may be long gone.
    for lock in session.locks if session.state == "idle" else ():
        yield Finding(
            "pool_locks",
            "warning",
            _where(session, balancer, pool),
            f"a connection that rests holds the session's advisory lock {lock}, taken {_ago(session.rested)} to "
            f"{_ago(session.connected)} ago" + _application(session),
            "no advisory lock of a session on a connection that clients share",
            f"Let that client use {session.database}_session; renew_pools.yml -e renew_pools_database={session.database} frees the lock.",
        )


def _transaction(session: Session, balancer: str, pool: str) -> Iterator[Finding]:
    if (session.transaction or 0) < PATIENCE_SECONDS:
        return
    yield Finding(
        "pool_transactions",
        "warning",
        _where(session, balancer, pool),
        f"a transaction is open for {_ago(session.transaction or 0)}, {session.state}" + _application(session),
        f"less than {PATIENCE_SECONDS} s, as long as switchover.yml waits",
        f"End it (SELECT pg_terminate_backend({session.pid})), let the client use {session.database}_session, "
        "or raise switchover_pause_timeout: a switchover refuses until then.",
    )


def _application(session: Session) -> str:
    return f", application {session.application}" if session.application else ""


def _ago(seconds: float) -> str:
    if seconds < 120:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.0f} h"
