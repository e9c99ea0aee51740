# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Post-upgrade maintenance on the new primary."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ..errors import OperationError
from ..postgresql import unprivileged
from ..postgresql.major_versions import Behavior
from ..postgresql.sql import quote_identifier
from . import queries
from .server import PostgresServer


def rebuild_collated_indexes(server: PostgresServer, indexes: Sequence[Mapping[str, Any]], jobs: int) -> None:
    """Rebuild indexes whose sort order may have changed, then refresh collation versions in every database. Raises OperationError."""

    def reindex(item: Mapping[str, Any]) -> None:
        server.query(
            f"{unprivileged.build_owner_search_path_sql(item['name'])}; REINDEX INDEX {item['name']}", item["database"]
        )

    with ThreadPoolExecutor(max_workers=max(1, jobs)) as workers:
        list(workers.map(reindex, indexes))
    for database in server.query(queries.DATABASES):
        stale = server.query(queries.STALE_COLLATIONS, database)
        if stale["database"]:
            server.query(f"ALTER DATABASE {quote_identifier(database)} REFRESH COLLATION VERSION", database)
        for name in stale["collations"]:
            server.query(f"ALTER COLLATION {name} REFRESH VERSION", database)


def collect_minimal_statistics(server: PostgresServer, jobs: int, seconds: float) -> bool:
    """Collect minimal statistics so that early queries get usable plans. Return False on timeout or error.

    Clients are still locked out, so errors are left for collect_statistics() to report.
    """
    if Behavior.UPGRADE_KEEPS_STATISTICS.applies_to(server.version) or not seconds:
        return True
    try:
        _run_vacuumdb(server, jobs, "--analyze-only", seconds=seconds, default_statistics_target="1")
    except OperationError:
        return False
    return True


def collect_statistics(server: PostgresServer, jobs: int, *, preserved: bool = True) -> None:
    """Collect the statistics pg_upgrade does not preserve, or all statistics if preserved is false. Raises OperationError."""
    missing = (
        ["--missing-stats-only"] if preserved and Behavior.UPGRADE_KEEPS_STATISTICS.applies_to(server.version) else []
    )
    try:
        _run_vacuumdb(server, jobs, "--analyze-only", *missing)
    except OperationError:
        if Behavior.MAINTENANCE_RESTRICTS_SEARCH_PATH.applies_to(server.version):
            raise
        # vacuumdb always clears the search_path, which an index expression may need. Any other error occurs again.
        for database in server.query(queries.DATABASES):
            unprivileged.analyze_tables(server.client, database)
        return
    for database in server.query(queries.DATABASES):
        for name in server.query(queries.PARTITIONED_TABLES, database):
            server.query(f"ANALYZE {name}", database)


def find_outdated_extensions(server: PostgresServer) -> dict[str, list[str]]:
    """Return the extensions with an available update, keyed by database. Raises OperationError."""
    found = {
        database: server.query(queries.OUTDATED_EXTENSIONS, database) for database in server.query(queries.DATABASES)
    }
    return {database: names for database, names in found.items() if names}


def _run_vacuumdb(
    server: PostgresServer, jobs: int, *options: str, seconds: float | None = None, **settings: str
) -> None:
    # With --all, the options of this connection also apply to the other databases.
    arguments = server.client.build_cli_arguments("postgres", "--maintenance-db", **settings)
    server.run_as_server_user("vacuumdb", *arguments, "--all", f"--jobs={jobs}", *options, seconds=seconds)
