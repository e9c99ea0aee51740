# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the new version's primary needs before clients write, and soon afterwards."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ...progress.command import TooLong
from ..sql import identifier
from . import queries
from .server import Server

# From this version on pg_upgrade carries the statistics of columns.
CARRIES_STATISTICS = 18


def sort_anew(server: Server, moved: Sequence[Mapping[str, Any]], jobs: int) -> None:
    """Build indexes anew whose order may be another one now, then let every database know the order's version. Raises Refusal."""
    with ThreadPoolExecutor(max_workers=max(1, jobs)) as workers:
        for _done in workers.map(lambda item: server.ask(f"REINDEX INDEX {item['name']}", item["database"]), moved):
            pass
    for database in server.read(queries.DATABASES):
        stale = server.read(queries.STALE, database)
        if stale["database"]:
            server.ask(f"ALTER DATABASE {identifier(database)} REFRESH COLLATION VERSION", database)
        for name in stale["collations"]:
            server.ask(f"ALTER COLLATION {name} REFRESH VERSION", database)


def first_statistics(server: Server, jobs: int, seconds: float) -> bool:
    """Look at a few rows of each table, so that the first queries find usable plans; return whether there was time for all."""
    if server.version >= CARRIES_STATISTICS or not seconds:
        return True
    try:
        _vacuumdb(
            server, jobs, "--analyze-only", seconds=seconds, environment={"PGOPTIONS": "-c default_statistics_target=1"}
        )
    except TooLong:
        return False
    return True


def statistics(server: Server, jobs: int, *, carried: bool = True) -> None:
    """Make the statistics that pg_upgrade does not carry, or all where nothing was carried. Raises Refusal."""
    missing = ["--missing-stats-only"] if carried and server.version >= CARRIES_STATISTICS else []
    _vacuumdb(server, jobs, "--analyze-only", *missing)
    for database in server.read(queries.DATABASES):
        for name in server.read(queries.PARENTS, database):
            server.ask(f"ANALYZE {name}", database)


def old_extensions(server: Server) -> dict[str, list[str]]:
    """Return the extensions that have a newer release here than in the database, by database. Raises Refusal."""
    found = {database: server.read(queries.EXTENSIONS, database) for database in server.read(queries.DATABASES)}
    return {database: names for database, names in found.items() if names}


def _vacuumdb(server: Server, jobs: int, *options: str, **how: Any) -> None:
    server.run("vacuumdb", *server.reach(), "--all", f"--jobs={jobs}", *options, **how)
