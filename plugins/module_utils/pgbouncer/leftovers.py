# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What clients have left on connections that the next client of a pool gets: settings and cursors. No I/O.

Another session cannot see them (PostgreSQL's manual, "pg_settings", "pg_cursors"), so each connection is asked itself, through the pool.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ..findings import Finding

# PgBouncer keeps these for each client anyway.
TRACKED = ("client_encoding", "DateStyle", "TimeZone", "standard_conforming_strings", "application_name")
# Those of the transaction that asks.
_OWN = ("transaction_isolation", "transaction_read_only", "transaction_deferrable")
# changed: by SET. stored: from the database or the role, as they were when the connection was made.
QUERY = """
SELECT json_build_object(
  'changed', (SELECT coalesce(json_object_agg(name, setting), '{}') FROM pg_settings
              WHERE source = 'session' AND setting IS DISTINCT FROM reset_val AND lower(name) <> ALL (%s)),
  'stored', (SELECT coalesce(json_object_agg(name, reset_val), '{}') FROM pg_settings WHERE source IN ('database', 'user', 'database user')
             AND lower(name) <> ALL (%s) AND name NOT LIKE 'holdfast.%%'),
  'cursors', (SELECT coalesce(json_agg(name), '[]') FROM pg_cursors WHERE is_holdable))::text
"""


def kept(tracked: Iterable[str]) -> list[str]:
    """Return the settings that do not count, in small letters; tracked, those that PgBouncer keeps for each client beside its own."""
    return [name.lower() for name in (*TRACKED, *_OWN, *tracked)]


def shared(pools: Iterable[Mapping[str, Any]], users: Iterable[str], most: int) -> list[tuple[str, str, int]]:
    """Return (database, user, how many connections rest) of the pools that can be asked, as pools.parse_pools tells them."""
    known = set(users)
    return [
        (pool["database"], pool["user"], min(pool["servers_idle"], most))
        for pool in pools
        if pool["mode"] != "session" and pool["user"] in known and pool["servers_idle"]
    ]


def findings(where: str, readings: Sequence[Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield what is wrong with a pool's connections; readings, the object that QUERY returns for each of them."""
    remedy = (
        "Let the client that does it use the session pool (NAME_session), or set pgbouncer_isolation: clean; renew_pools.yml gives "
        "the pool new connections."
    )
    allowed = "as a new connection has it"
    for name in sorted({name for reading in readings for name in reading["changed"]}):
        values = [reading["changed"][name] for reading in readings if name in reading["changed"]]
        found = f"a client has SET {name} = {' or '.join(sorted(set(values)))} on {len(values)} of {len(readings)}"
        yield Finding("pool_settings", "warning", where, found, allowed, remedy)
    for name in sorted({name for reading in readings for name in reading["stored"]}):
        values = [reading["stored"].get(name, "its default") for reading in readings]
        if len(set(values)) > 1:
            found = f"connections differ in {name}: {', '.join(sorted(set(values)))}"
            yield Finding("pool_settings", "warning", where, found, "the same for all", remedy)
    for name in sorted({name for reading in readings for name in reading["cursors"]}):
        yield Finding(
            "pool_cursors", "warning", where, f"a client has left the WITH HOLD cursor {name}", "none", remedy
        )
