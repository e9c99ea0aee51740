# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Move the applications from the source to the copy.

Until the copy is complete, any failure reopens the source. The transaction that completes it also sets the comment COMPLETE on its
database, from which an interrupted run continues.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..backup.logical.dump_contents import build_database_settings_sql
from ..backup.logical.dump_loader import name_replaced_database, swap_databases
from ..backup.logical.logical_backup import read_database_properties
from ..errors import OperationError
from ..host.polling import Deadline
from ..postgresql.client import SqlClient
from ..postgresql.sql import quote_identifier, quote_literal
from ..postgresql_upgrade.logical import queries as shared_queries
from ..postgresql_upgrade.logical.replication_objects import build_unsubscribe_sql
from ..postgresql_upgrade.logical.row_comparison import Table
from ..postgresql_upgrade.logical.schema import build_sequence_sync_sql
from ..postgresql_upgrade.logical.snapshot_comparison import TableComparison
from . import offline, records, replication, reverse
from .database_copy import DatabaseCopy, has_database
from .schema import RECOPY, refresh_all_views

COMPLETE = "Imported completely"
# While writes are blocked: the limits for the copy to catch up, and for comparing tables once more.
CATCH_UP_SECONDS = 10.0
FINAL_COMPARISON_SECONDS = 0.5


class Cutover:
    """The cutover of one import. Methods raise OperationError and OSError. script is SQL that the cluster needs in the database."""

    def __init__(self, copy: DatabaseCopy, script: str) -> None:
        self._copy, self._script = copy, script
        self._source, self._target, self._name = copy.source, copy.target, copy.name
        self._pause = Deadline(0)

    def run(self) -> None:
        """Run or resume the cutover."""
        copy = self._copy
        if copy.record.phase == records.BLOCKING and not self._is_complete():
            self._reopen_source()
        if copy.record.phase in (records.BLOCKING, records.OPEN):
            self._resume()
        else:
            transfer = self._dump_and_restore if copy.record.is_offline else self._finish_replication
            try:
                transfer()
            except BaseException:
                self._reopen_source_unless_complete()
                raise
        if has_database(self._target, self._name):
            _open_copy(self._target.client, copy.record)
        copy.save(phase=records.OPEN, pause=copy.record.pause or self._pause.elapsed)
        self._target.query(f"COMMENT ON DATABASE {quote_identifier(copy.record.database)} IS NULL")
        if not copy.is_source_lost:
            copy.replication.drop_in_database(copy.source.database)
            if copy.record.reverse_tables:
                reverse.start(copy)
        copy.save(phase=records.DONE)

    def _resume(self) -> None:
        """Connect to the source after a run that had completed the copy."""
        if self._copy.is_source_lost:
            return
        if self._source.change_database() == 0:
            self._source.connect_despite_block()
        elif has_database(self._target, self._name):
            raise OperationError(
                "Logins to the source were allowed after the cutover had blocked them, so it may have writes that the copy lacks",
                "Run the playbook with import_action=rollback, then start over",
            )

    def _is_complete(self) -> bool:
        comment = f"SELECT coalesce(shobj_description(oid, 'pg_database'), '') FROM pg_database WHERE datname = '{self._name}'"
        found = self._target.query(comment)
        # The database has been renamed if the one that it replaces has.
        return has_database(self._target, self._copy.record.kept) if found is None else found == COMPLETE

    def _reopen_source(self) -> None:
        self._source.unblock(self._copy.record.connection_limit)
        self._copy.save(phase=records.LOADING if self._copy.record.is_offline else records.REPLICATING, kept="")

    def _reopen_source_unless_complete(self) -> None:
        record = self._copy.record
        try:
            # Before `kept` is set, this needs no answer from the target, whose failure may be the cause.
            if record.phase == records.BLOCKING and not (record.kept and self._is_complete()):
                self._reopen_source()
            if self._copy.record.phase != records.BLOCKING:
                reverse.stop(self._copy)
        except OperationError as error:
            raise OperationError(
                f"The cutover failed, and the source may still be blocked: {error}",
                "Rerun the playbook to finish the cutover, or use import_action=rollback to return to the source",
            ) from error

    def _block_source(self, *, allows_logins: bool = False) -> None:
        limit = self._source.query("SELECT datconnlimit FROM pg_database WHERE datname = current_database()")
        self._copy.save(phase=records.BLOCKING, connection_limit=limit)
        self._pause = Deadline(0)
        self._source.block_writes(allows_logins=allows_logins)

    def _finish_replication(self) -> None:
        copy, source = self._copy, self._source
        reverse.stop(copy)
        replication.replicate(copy)
        tables = _list_tables(copy)
        with _open_comparison(copy) as comparison:
            with source.connect() as locker:
                comparison.compare_all(tables, locker)
            comparison.catch_up()
            refresh_all_views(source, self._target, self._name, copy.contents["views"])
            horizon = source.query(shared_queries.HORIZON)
            copy.require_usable()
            with copy.dump_schema() as schema:
                script = schema.render_final_sql()
            self._target.restore_script(f"BEGIN; {script}\nROLLBACK;", self._name)
            script += f"\n{reverse.prepare(copy)}" if copy.options.reverse else ""
            comparison.catch_up()
            self._block_source()
            comparison.catch_up(CATCH_UP_SECONDS)
            comparison.compare_smallest(tables, FINAL_COMPARISON_SECONDS)
        if source.query(
            shared_queries.build_ddl_detection_query(horizon, copy.record.tables_hash, includes_roles=False)
        ):
            problem = "The source's schema has changed, or it has a large object or a prepared transaction"
            raise OperationError(problem, "Rerun the playbook")
        self._complete(f"{script}\n{build_unsubscribe_sql(self._name)}")

    def _dump_and_restore(self) -> None:
        copy = self._copy
        copy.create_tables()
        tables = _list_tables(copy)
        with copy.dump_schema() as schema:
            script = schema.render_final_sql()
            self._block_source(allows_logins=True)
            offline.transfer_rows(copy, [table.name for table, _size in tables])
            schema.build_indexes(())
        refresh_all_views(self._source, self._target, self._name, copy.contents["views"])
        with _open_comparison(copy) as comparison:
            comparison.compare_all(tables, None)
        self._complete(script)

    def _complete(self, script: str) -> None:
        sequences = build_sequence_sync_sql(self._source.connection)
        if self._source.end_other_sessions():
            raise OperationError(
                "A superuser logged in to the source during the cutover", "Stop its client, then rerun the playbook"
            )
        self._copy.save(kept=name_replaced_database(self._copy.record.database))
        comment = f"COMMENT ON DATABASE {self._name} IS {quote_literal(COMPLETE)}"
        self._target.restore_script(f"BEGIN; {script}\n{sequences}\n{self._script};\n{comment}; COMMIT;", self._name)


def _list_tables(copy: DatabaseCopy) -> list[tuple[Table, int]]:
    """Return the tables whose rows are copied with their sizes, smallest first."""
    columns = copy.source.query(shared_queries.COLUMNS)
    found = sorted(
        (one["bytes"], one["name"]) for one in copy.contents["tables"] if one["logged"] or copy.record.is_offline
    )
    return [(Table(copy.name, name, tuple(columns[name])), size) for size, name in found]


@contextlib.contextmanager
def _open_comparison(copy: DatabaseCopy) -> Iterator[TableComparison]:
    with copy.log_in_as_application("SELECT") as client, client.connect(copy.name) as connection:
        yield TableComparison(
            copy.source.connection,
            connection,
            "" if copy.record.is_offline else copy.name,
            copy.options.timeout,
            RECOPY,
        )


def _open_copy(client: SqlClient, record: records.ImportRecord) -> None:
    """Give the copy the name, settings and privileges of the database that the inventory declares."""
    properties = {**read_database_properties(client, record.database), "comment": ""}
    # A database without a list of privileges has these.
    defaults = [
        f"GRANT ALL ON DATABASE {record.name} TO {quote_identifier(properties['owner'])}",
        f"GRANT CONNECT, TEMPORARY ON DATABASE {record.name} TO PUBLIC",
    ]
    client.execute(";".join([*defaults, *build_database_settings_sql(record.name, properties)]))
    swap_databases(client, record.name, record.database, record.kept)
