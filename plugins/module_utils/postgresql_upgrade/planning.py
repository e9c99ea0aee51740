# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan an upgrade of a running cluster by restoring its schema into an empty cluster of the new version."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from ..errors import OperationError
from ..host.files.privileges import run_as_directory_owner
from ..host.progress.stall import StalledError
from ..postgresql.major_versions import get_default_lock_units
from ..postgresql.settings import parse_library_names
from ..postgresql.sql import build_session_options
from . import prerequisites, queries
from .server import (
    TEMPORARY_PORT,
    PostgresServer,
    build_pg_upgrade_arguments,
    create_temporary_directory,
    initialize_cluster,
)

# Fixed overhead of shutdown, pg_upgrade, startup and handover, measured on small clusters.
FIXED_SECONDS = 12.0
# Index rebuild rate in bytes per second per core.
REINDEX_BYTES = 30e6


@dataclass(frozen=True)
class InPlaceUpgradePlan:
    """An in-place upgrade plan.

    moved lists the indexes to rebuild before clients can write. carried and base are settings for the new cluster.
    seconds is the estimated downtime.
    """

    problems: tuple[str, ...]
    moved: tuple[prerequisites.CollationChange, ...]
    carried: Mapping[str, str]
    base: Mapping[str, str]
    seconds: float


def plan_upgrade(old: PostgresServer, new: PostgresServer, accepted: Collection[str], jobs: int) -> InPlaceUpgradePlan:
    """Plan the upgrade on the running primary, using a temporary cluster of the new version. Raises OperationError, OSError."""
    with create_temporary_directory(f"{old.data_dir}.trial") as work:
        trial = TrialCluster(old, new, work)
        problems = list(
            prerequisites.find_common_blockers(trial.old_facts, trial.new_facts, new.version, trial.libraries)
        )
        problems += prerequisites.find_slot_blockers(trial.old_facts["slots"], int(trial.old_facts["version"]))
        databases = old.query(queries.DATABASES)
        for database in databases:
            versions = old.query(queries.EXTENSION_VERSIONS, database)
            problems += prerequisites.find_timescaledb_blockers(
                database, versions, trial.new_facts["libraries"], new.version
            )
        if not any(word == "" for word, _text in problems):
            problems += _run_pg_upgrade_check(trial, jobs)
        moved: list[prerequisites.CollationChange] = []
        with trial.run_server():
            start = time.monotonic()
            problems += prerequisites.find_schema_blockers(_restore_schema(trial), new.version)
            seconds = time.monotonic() - start
            for database in databases:
                moved += prerequisites.find_collation_changes(
                    database, old.query(queries.COLLATED_OBJECTS, database), _list_collated_objects(trial, database)
                )
        problems += prerequisites.find_partition_blockers(moved)
        indexes = tuple(item for item in moved if item.kind == "index")
        return InPlaceUpgradePlan(
            problems=prerequisites.list_unaccepted_problems(problems, accepted),
            moved=indexes,
            carried=trial.carried,
            base=trial.base,
            seconds=FIXED_SECONDS + seconds + sum(item.bytes for item in indexes) / REINDEX_BYTES / jobs,
        )


class TrialCluster:
    """An empty cluster of the new version in the directory `work`, and the facts gathered from both versions.

    old_facts is the result of queries.SERVER. new_facts contains the new version's settings and libraries, and libraries is its
    library directory. See InPlaceUpgradePlan for carried and base.
    """

    def __init__(self, old: PostgresServer, new: PostgresServer, work: str) -> None:
        self.old, self.work = old, work
        self.server = replace(new, data_dir=os.path.join(work, "data"), socket_dir=work, port=TEMPORARY_PORT)
        self.old_facts = old.query(queries.SERVER)
        self.libraries = os.path.join(os.path.dirname(new.bin_dir), "lib")
        found = {name.removesuffix(".so") for name in os.listdir(self.libraries)}
        wanted = parse_library_names(self.old_facts["carried"]["shared_preload_libraries"])
        self.carried = {**self.old_facts["carried"], "shared_preload_libraries": ",".join(sorted(wanted & found))}
        locks = max(int(self.carried["max_locks_per_transaction"]), get_default_lock_units(new.version))
        self.carried["max_locks_per_transaction"] = str(locks)
        initialize_cluster(old.read_control_data(), self.server, {})
        with self.run_server():
            self.new_facts = {"settings": frozenset(self.server.query(queries.SETTINGS)), "libraries": found}
        self.base = {
            name: value for name, value in self.old_facts["base"].items() if name in self.new_facts["settings"]
        }

    @contextlib.contextmanager
    def run_server(self) -> Iterator[None]:
        """Run the trial server for the duration of the block. Raises OperationError."""
        self.server.start({**self.carried, "fsync": "off"}, os.path.join(self.work, "log"))
        try:
            yield
        finally:
            self.server.stop()


def _run_pg_upgrade_check(trial: TrialCluster, jobs: int) -> list[tuple[str, str]]:
    """Return the problems reported by pg_upgrade --check."""
    try:
        run_pg_upgrade(trial.old, trial.server, trial.carried, trial.work, jobs, "--check")
    except OperationError as error:
        return [("", f"pg_upgrade --check failed: {error}")]
    return []


def _restore_schema(trial: TrialCluster) -> str:
    """Restore the schema without data or passwords, and return the psql output."""
    path = os.path.join(trial.work, "schema.sql")
    trial.server.run_as_server_user(
        "pg_dumpall", *trial.old.client.build_cli_arguments(), "--schema-only", "--no-role-passwords", f"--file={path}"
    )
    return trial.server.run_psql_ignoring_errors("postgres", "--output=/dev/null", f"--file={path}")


def _list_collated_objects(trial: TrialCluster, database: str) -> list[dict[str, Any]]:
    """Return a trial database's collation-dependent objects, or an empty list if the database could not be created."""
    known = trial.server.query(queries.DATABASES)
    return trial.server.query(queries.COLLATED_OBJECTS, database) if database in known else []


def run_pg_upgrade(
    old: PostgresServer, new: PostgresServer, carried: Mapping[str, str], work: str, jobs: int, *options: str
) -> None:
    """Run pg_upgrade in the work directory. Raises OperationError with its diagnostics."""
    program = os.path.join(new.bin_dir, "pg_upgrade")
    arguments = build_pg_upgrade_arguments(old, new, carried, work, jobs)
    output_file = os.path.join(work, "pg_upgrade.out")
    # pg_upgrade writes to its working directory, and server messages appear on its stderr.
    script = 'cd "$0" && exec "$@" >pg_upgrade.out 2>&1'
    # pg_upgrade takes no connection string.
    environment = {"PGOPTIONS": build_session_options(client_encoding=None)}
    try:
        new.run_as_server_user("/bin/sh", "-c", script, work, program, *arguments, *options, environment=environment)
    except OperationError as error:
        with run_as_directory_owner(work), open(output_file, encoding="utf-8", errors="replace") as stream:
            errors = prerequisites.parse_pg_upgrade_errors(stream.read())
        if isinstance(error, StalledError):
            errors = f"{error.problem}. pg_upgrade stopped at: {errors}"
        raise OperationError(" ".join([errors, *_read_error_details(new.data_dir)])) from error


def _read_error_details(data_dir: str) -> Iterator[str]:
    """Yield error details from pg_upgrade's report and log files."""
    logs = os.path.join(data_dir, "pg_upgrade_output.d")
    with run_as_directory_owner(data_dir):
        for directory, _directories, names in os.walk(logs):
            for name in sorted(names):
                if name.endswith(".txt") or (name.startswith("pg_upgrade_dump_") and name.endswith(".log")):
                    with open(os.path.join(directory, name), encoding="utf-8", errors="replace") as stream:
                        lines = stream.read().splitlines()
                    kept = lines if name.endswith(".txt") else [line for line in lines if "ERROR" in line]
                    if kept:
                        yield f"{name}: {' '.join(' '.join(kept[:10]).split())[:500]}."
