# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copy each database by restoring its schema, replicating its rows and building its indexes. Replication then continues.

The servers replicate independently of this process, so an interrupted run can be resumed.
"""

from __future__ import annotations

import math
import shutil
from typing import Any

from ...errors import OperationError
from ...host.polling import poll
from ...host.progress.estimate import BYTES
from ...host.progress.progress_file import ProgressFile
from ...postgresql.sql import build_conninfo, quote_identifier, quote_literal
from .. import post_upgrade, stages
from .. import queries as common_queries
from ..server import PostgresServer
from . import prerequisites as restrictions
from . import queries, settings
from .replication_objects import UNSUBSCRIBE, ReplicationObjects
from .schema import SchemaDump, compute_schema_fingerprint, copy_roles, refresh_views
from .target_server import TargetServer

POLL_SECONDS = 1.0
# Tolerate transient connection errors, but treat this many failures as permanent.
MAX_FAILURES = 5
# A full disk would also bring down the old server.
MIN_FREE_BYTES = 1 << 30


class InitialSync:
    """Copy databases from the old server to the new one on the primary host. All methods can raise OperationError and OSError."""

    def __init__(self, target: TargetServer) -> None:
        self._target, self._jobs = target, target.host.jobs
        self._host, self._old, self._new = target.host, target.host.old, target.server
        self._replication = ReplicationObjects(self._old, self._host.state["system"])

    def copy_databases(self) -> bool:
        """Copy the databases that are missing or whose schema has changed. Return whether anything changed."""
        copy_roles(self._old, self._new)
        databases = self._old.query(common_queries.DATABASES)
        for database in set(self._new.query(common_queries.DATABASES, "template1")) - set(databases):
            _drop_database(self._new, database)
        schemas = self._host.state.get("schemas", {})
        self._host.save_state(schemas={name: found for name, found in schemas.items() if name in databases})
        # The other databases are created over a connection to template1.
        for database in sorted(databases, key=lambda name: name != "template1"):
            self._start_database_copy(database)
        self._wait_for_sync()
        for database in databases:
            self._build_indexes(database)
            refresh_views(self._new, database, self._old.query(queries.CONTENTS, database)["views"])
        if not stages.has_reached_stage(self._host.state, stages.PREPARED):
            post_upgrade.collect_statistics(self._new, self._jobs, preserved=False)
            self._host.save_state(reached=stages.PREPARED)
            return True
        return False

    def _get_progress_of_other_databases(self, name: str, database: str) -> dict[str, Any]:
        return {known: found for known, found in self._host.state.get(name, {}).items() if known != database}

    def _start_database_copy(self, database: str) -> None:
        """Create a database and its tables, and start the initial sync."""
        found = compute_schema_fingerprint(self._old, database)
        contents = self._old.query(queries.CONTENTS, database)
        tables = restrictions.list_replicated_tables(contents)
        slot = f"{stages.COPY_NAME}_{contents['number']}"
        if self._host.state.get("schemas", {}).get(database) == found and self._is_replicating(
            database, slot if tables else ""
        ):
            return
        recorded = {name: self._get_progress_of_other_databases(name, database) for name in ("schemas", "indexed")}
        self._host.save_state(**recorded, reached=stages.PLANNED)
        _drop_database(self._new, database)
        self._replication.drop_in_database(database)
        with self._host.open_temp_directory() as work:
            schema = SchemaDump(self._old, self._new, database, work)
            schema.create_database()
            schema.restore_toc_entries(schema.list_restore_phases(contents["keys"]).keys, self._jobs)
        # The schema now matches the fingerprint. The subscription shows whether the initial sync has started.
        self._host.save_state(schemas={**recorded["schemas"], database: found})
        if not tables:
            return
        if filled := self._new.query(queries.POPULATED_TABLES, database):
            self._new.query(f"TRUNCATE {', '.join(filled)}", database)
        self._replication.create_publication(database, tables, restrictions.find_keyless_tables(contents))
        self._create_subscription(database, slot)

    def _is_replicating(self, database: str, slot: str) -> bool:
        """Return whether a database exists and, if a slot is given, is replicating."""
        if not slot:
            return database in self._new.query(common_queries.DATABASES, "template1")
        return database in self._new.query(queries.SUBSCRIBED, "template1") and self._replication.is_slot_usable(slot)

    def _create_subscription(self, database: str, slot: str) -> None:
        """Create the subscription. This blocks until transactions already in progress have finished."""
        where = {"host": self._old.socket_dir, "port": str(self._old.port), "user": self._old.user}
        # The database's role could hide rows from the copy, and its timeouts could abort it. The subscriber chooses the encoding.
        connection = f"{settings.format_conninfo(where)} {build_conninfo(database, client_encoding=None)}"
        options = f"slot_name = {quote_literal(slot)}, streaming = on"
        with ProgressFile(f"Waiting for open transactions in {database} to finish"):
            self._new.query(
                f"CREATE SUBSCRIPTION {stages.COPY_NAME} CONNECTION {quote_literal(connection)} "
                f"PUBLICATION {stages.COPY_NAME} WITH ({options})",
                database,
            )

    def _wait_for_sync(self) -> None:
        """Wait for the initial sync to complete."""
        databases = self._new.query(queries.SUBSCRIBED, "template1")
        total = float(self._old.query(queries.SIZE))
        with ProgressFile(f"Copying the data to PostgreSQL {self._new.version}", unit=BYTES, total=total) as note:
            before: int | None = None
            for _attempt in poll(math.inf, POLL_SECONDS):
                found = [self._new.query(queries.SYNC_PROGRESS, database) for database in databases]
                left, failures = (sum(item[name] for item in found) for name in ("left", "failures"))
                if not left:
                    return
                before = failures if before is None else before
                self._raise_if_copy_stuck(failures - before)
                note.publish(min(total, float(self._new.query(queries.SIZE, "template1"))), note=f"{left} tables left")

    def _raise_if_copy_stuck(self, failures: int) -> None:
        """Raise OperationError if the copy cannot complete without intervention. failures counts errors during this run."""
        free = shutil.disk_usage(self._new.data_dir).free
        if free < MIN_FREE_BYTES:
            self._host.new.stop()
            raise OperationError(
                f"{self._new.data_dir} has only {free >> 20} MiB free, so replication was stopped",
                "Free up disk space, then rerun the playbook",
            )
        if lost := self._replication.list_lost_slots():
            raise OperationError(
                f"The old server exceeded max_slot_wal_keep_size and removed WAL that is still needed for replication ({lost})",
                "Increase it in patroni_parameters, run site.yml, then rerun the playbook to recopy the affected databases",
            )
        if failures >= MAX_FAILURES:
            errors = "; ".join(self._target.read_log_errors()[-3:])
            raise OperationError(
                f"Logical replication is not making progress: {errors}", f"See {self._target.log_path} for details"
            )

    def _build_indexes(self, database: str) -> None:
        """Restore the remaining schema objects after the initial sync, except those deferred until cutover."""
        if self._host.state.get("indexed", {}).get(database):
            return
        contents = self._old.query(queries.CONTENTS, database)
        with self._host.open_temp_directory() as work, ProgressFile(f"Building indexes in {database}"):
            schema = SchemaDump(self._old, self._new, database, work)
            order = schema.list_restore_phases(contents["keys"])
            # If no tables are replicated, nothing needs to be deferred.
            schema.restore_toc_entries(
                [*order.later, *([] if restrictions.list_replicated_tables(contents) else order.last)], self._jobs
            )
        self._host.save_state(indexed={**self._host.state.get("indexed", {}), database: True})


def _drop_database(new: PostgresServer, database: str) -> None:
    """Drop a database from the copy if it exists."""
    if database not in new.query(common_queries.DATABASES, "template1"):
        return
    if database in new.query(queries.SUBSCRIBED, "template1"):
        new.query(UNSUBSCRIBE, database)
    # Neither a template nor the current database can be dropped.
    sql = f"UPDATE pg_database SET datistemplate = false WHERE datname = {quote_literal(database)}"
    through = "postgres" if database == "template1" else "template1"
    new.query(sql, through)
    new.query(f"DROP DATABASE {quote_identifier(database)} WITH (FORCE)", through)
