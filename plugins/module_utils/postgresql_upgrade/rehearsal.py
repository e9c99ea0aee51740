# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rehearse an upgrade on a restored backup to test it against the full data set and measure its duration."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from ..errors import OperationError
from ..postgresql import unprivileged
from ..postgresql.libraries import format_required_preload_libraries
from . import post_upgrade, prerequisites, queries
from .planning import run_pg_upgrade
from .server import TEMPORARY_PORT, PostgresServer, initialize_cluster

# Allowance for shutdown, startup and transfers between hosts, which a single-host rehearsal cannot measure.
OVERHEAD_SECONDS = 10.0


@dataclass(frozen=True)
class RehearsalResult:
    """Rehearsal timings in seconds and the number of rebuilt indexes."""

    pg_upgrade_seconds: float
    reindex_seconds: float
    index_count: int

    @property
    def downtime(self) -> float:
        """The estimated downtime."""
        return self.pg_upgrade_seconds + self.reindex_seconds + OVERHEAD_SECONDS


def rehearse_upgrade(
    old: PostgresServer, new: PostgresServer, probes: Sequence[Mapping[str, str]], jobs: int
) -> RehearsalResult:
    """Upgrade an isolated server and run the probes against the result. Raises OperationError.

    The new data directory must not exist yet. Each probe specifies a database and a query that must return true.
    """
    facts = old.query(queries.SERVER)
    if facts["version"] >= new.version:
        raise OperationError(
            f"the backup is from PostgreSQL {facts['version']} and cannot be upgraded to {new.version}. Set a newer upgrade_version"
        )
    databases = old.query(queries.DATABASES)
    sorted_before = {database: old.query(queries.COLLATED_OBJECTS, database) for database in databases}
    old.stop()
    work = os.path.dirname(new.data_dir)
    initialize_cluster(old.read_control_data(), new, {})
    carried = {**facts["carried"], "shared_preload_libraries": format_required_preload_libraries(new.bin_dir)}
    start = time.monotonic()
    run_pg_upgrade(old, new, carried, work, jobs)
    upgraded = time.monotonic()
    server = replace(new, socket_dir=work, port=TEMPORARY_PORT)
    server.start(carried, os.path.join(work, "new.log"))
    try:
        indexes = [
            {"database": item.database, "name": item.name}
            for database in databases
            for item in prerequisites.find_collation_changes(
                database, sorted_before[database], server.query(queries.COLLATED_OBJECTS, database)
            )
            if item.kind == "index"
        ]
        started = time.monotonic()
        post_upgrade.rebuild_collated_indexes(server, indexes, jobs)
        done = time.monotonic()
        failed = [
            probe["query"]
            for probe in probes
            if unprivileged.query_read_only(server.client, probe["query"], probe.get("database", "postgres")) != "t"
        ]
        if failed:
            raise OperationError(f"these probes did not return true after the upgrade: {'; '.join(failed)}")
    finally:
        server.stop()
    return RehearsalResult(upgraded - start, done - started, len(indexes))
