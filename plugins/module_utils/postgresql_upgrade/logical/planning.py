# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan a logical upgrade on a running cluster by checking restrictions, resources and schema compatibility."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from ...errors import OperationError
from .. import prerequisites
from .. import queries as common_queries
from ..planning import TrialCluster
from ..server import PostgresServer, create_temporary_directory
from . import prerequisites as restrictions
from . import queries, settings
from .schema import SchemaDump, copy_roles


@dataclass(frozen=True)
class LogicalUpgradePlan:
    """Requirements and time estimates for a logical upgrade.

    problems: upgrade blockers.
    carried, base: settings for the new cluster.
    databases: number of databases with tables.
    tables: number of tables to copy in parallel.
    restarts: whether the old server must restart first.
    keyless: tables that need REPLICA IDENTITY FULL.
    bytes: amount of data to copy.
    copying, stop: estimated copy time and downtime, in seconds.
    """

    problems: tuple[str, ...]
    carried: Mapping[str, str]
    base: Mapping[str, str]
    databases: int
    tables: int
    restarts: bool
    keyless: tuple[str, ...]
    bytes: int
    copying: float
    stop: float


def plan_upgrade(old: PostgresServer, new: PostgresServer, accepted: Collection[str], jobs: int) -> LogicalUpgradePlan:
    """Plan the upgrade on the running primary, using a temporary cluster of the new version. Raises OperationError, OSError."""
    with create_temporary_directory(f"{old.data_dir}.trial") as work:
        trial = TrialCluster(old, new, work)
        # The timeouts of interest are those that replication connections inherit.
        capacity = old.query(queries.CAPACITY, statement_timeout=None, transaction_timeout=None)
        contents = {name: old.query(queries.CONTENTS, name) for name in old.query(common_queries.DATABASES)}
        databases = sum(bool(restrictions.list_replicated_tables(found)) for found in contents.values())
        tables = settings.choose_sync_worker_count(databases, jobs, restrictions.count_free_wal_senders(capacity))
        problems = list(
            prerequisites.find_common_blockers(trial.old_facts, trial.new_facts, new.version, trial.libraries)
        )
        problems += restrictions.find_server_blockers(capacity, trial.old_facts["slots"], databases)
        for name, found in contents.items():
            problems += restrictions.find_database_blockers(name, found)
            problems += restrictions.find_extension_blockers(name, old.query(common_queries.EXTENSION_VERSIONS, name))
        with trial.run_server():
            problems += _check_schema_compatibility(trial, contents)
        size = trial.old_facts["bytes"]
        return LogicalUpgradePlan(
            problems=prerequisites.list_unaccepted_problems(problems, accepted),
            carried=trial.carried,
            base=trial.base,
            databases=databases,
            tables=tables,
            restarts=capacity["wal_level"] != "logical",
            keyless=tuple(
                f"{name}: {table}"
                for name, found in contents.items()
                for table in restrictions.find_keyless_tables(found)
            ),
            bytes=size,
            copying=size / restrictions.COPY_RATE / tables,
            stop=restrictions.STOP_SECONDS,
        )


def _check_schema_compatibility(trial: TrialCluster, databases: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield problems for incompatible schemas and for partitions affected by collation changes."""
    try:
        copy_roles(trial.old, trial.server)
    except OperationError as error:
        # As a problem, it is reported together with the reasons against an in-place upgrade.
        yield "", f"{error.problem}. Alter the affected roles"
        return
    for database in databases:
        errors = SchemaDump(trial.old, trial.server, database, trial.work).find_restore_errors()
        if errors:
            yield (
                "",
                f"PostgreSQL {trial.server.version} rejected the schema of {database}: {'; '.join(errors[:5])}. Alter or drop the "
                "affected objects",
            )
            continue
        before, now = (server.query(common_queries.COLLATED_OBJECTS, database) for server in (trial.old, trial.server))
        yield from prerequisites.find_partition_blockers(prerequisites.find_collation_changes(database, before, now))
