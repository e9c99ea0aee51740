# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check pooled sessions on the primary for leaked advisory locks and transactions that would block a switchover. No I/O.

Source: PostgreSQL manual, "pg_stat_activity", "pg_locks", "Advisory Locks".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..health import Finding

# Matches the default time switchover.yml waits for open transactions.
PAUSE_TIMEOUT_SECONDS = 5


@dataclass(frozen=True)
class BackendSession:
    """A session with an advisory lock or open transaction.

    connected, rested and transaction are the seconds since backend_start, state_change and xact_start.
    """

    pid: int
    database: str
    user: str
    application: str
    state: str
    connected: float
    rested: float
    transaction: float | None = None
    locks: tuple[str, ...] = ()


def check_pooled_sessions(
    sessions: Iterable[BackendSession], pools: Mapping[str, Iterable[Mapping[str, Any]]]
) -> Iterator[Finding]:
    """Yield findings for server connections that are shared between pooled clients.

    sessions comes from the primary. pools maps each load balancer to the `servers` result of pgbouncer_info.
    """
    # A PID alone is not unique across servers.
    pool_by_backend = {
        (server["pid"], server["database"], server["user"]): f"{balancer}, pool {server['pool']}"
        for balancer, servers in pools.items()
        for server in servers
        if server["mode"] != "session"
    }
    for session in sessions:
        if pool := pool_by_backend.get((session.pid, session.database, session.user)):
            yield from _check_session(session, f"{pool}, user {session.user}")


def _check_session(session: BackendSession, where: str) -> Iterator[Finding]:
    application = f", application {session.application}" if session.application else ""
    # An idle connection has no open transaction, so its locks are session-level and may belong to a disconnected client.
    for lock in session.locks if session.state == "idle" else ():
        yield Finding(
            "pool_locks",
            "warning",
            where,
            f"an idle connection holds session-level advisory lock {lock}, acquired between {_format_age(session.rested)} and "
            f"{_format_age(session.connected)} ago{application}",
            "no session-level advisory locks on shared connections",
            f"Configure the client to connect to {session.database}_session. "
            f"Run reconnect_pools.yml -e reconnect_pools_database={session.database} to release the lock.",
        )
    if (session.transaction or 0) < PAUSE_TIMEOUT_SECONDS:
        return
    yield Finding(
        "pool_transactions",
        "warning",
        where,
        f"a transaction has been open for {_format_age(session.transaction or 0)}, {session.state}{application}",
        f"less than {PAUSE_TIMEOUT_SECONDS} s, the default pause timeout in switchover.yml",
        f"Run SELECT pg_terminate_backend({session.pid}), connect the client to {session.database}_session, "
        "or increase switchover_pause_timeout. Switchovers will fail until then.",
    )


def _format_age(seconds: float) -> str:
    if seconds < 120:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.0f} h"
