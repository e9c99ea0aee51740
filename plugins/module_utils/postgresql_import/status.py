# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Report the progress of imports, and the harm that they could do to their sources."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from ..errors import OperationError
from ..formatting import format_count, format_size
from ..health import Finding
from ..postgresql.client import Connection, SqlClient, parse_conninfo
from ..postgresql_upgrade.logical import queries as shared_queries
from . import queries, records
from .records import ImportRecord
from .source import PARAMETERS, build_client

QUERY_SECONDS = 10


@dataclass(frozen=True)
class ImportStatus:
    """The state of an import. lag, retained and limit are bytes of WAL. problem says why it cannot catch up, if that is so."""

    record: ImportRecord
    tables_left: int = 0
    copied: int = 0
    lag: int = 0
    retained: int = 0
    limit: int = 0
    problem: str = ""

    @property
    def summary_line(self) -> str:
        """One line for the operator."""
        record = self.record
        states = {
            records.LOADING: f"{format_size(self.copied)} of {format_size(record.bytes)} copied",
            records.COPYING: f"{format_count(self.tables_left, 'table')} left to copy"
            if self.tables_left
            else "indexes not built yet",
            records.REPLICATING: f"ready for the cutover, {format_size(self.lag)} behind",
            **dict.fromkeys((records.RETURNING, records.ROLLING_BACK), "rollback in progress"),
            records.DONE: f"cut over, the source is {format_size(self.lag)} behind"
            if record.reverse_tables
            else "cut over",
        }
        parts = [states.get(record.phase, "cutover in progress"), self.problem]
        parts += [f"the source keeps {format_size(self.retained)} of WAL"] if self.retained else []
        return f"Import of {record.database} from {record.source}: {', '.join(filter(None, parts))}"


def read_import_status(client: SqlClient) -> list[ImportStatus]:
    """Return the state of each import, or nothing on a replica. client is the local superuser's. Raises SqlError."""
    with client.connect() as postgres:
        found = [] if postgres.fetch_value("SELECT pg_is_in_recovery()") else records.read_records(postgres)
        return [_read_status(client, postgres, record) for record in found]


def _read_status(client: SqlClient, postgres: Connection, record: ImportRecord) -> ImportStatus:
    status, select = ImportStatus(record), "SELECT subconninfo FROM pg_subscription WHERE subname = %s"
    if record.reverse_tables and record.phase == records.DONE:
        [(is_usable, lag)] = postgres.fetch_rows(queries.REVERSE_SLOT, f"{record.reverse_name}_slot")
        return replace(status, lag=lag or 0, problem="" if is_usable else "changes are not being replicated back")
    if record.phase not in records.BEFORE_CUTOVER:
        return status
    if not (conninfo := postgres.fetch_value(select, record.name)):
        return replace(status, problem="nothing is being replicated")
    with client.connect(record.name, lock_timeout="2s") as copy:
        left = copy.fetch_value(shared_queries.SYNC_PROGRESS)["left"]
        status = replace(status, tables_left=left, copied=copy.fetch_int(queries.COPIED_BYTES))
        # The apply worker is a session too. Until it is enabled, the playbook's process does the work.
        is_running = copy.fetch_value(
            "SELECT count(usesysid) > 1 FROM pg_stat_activity WHERE datname = current_database()"
        )
    system = postgres.fetch_value("SELECT system_identifier FROM pg_control_system()")
    login = {name: value for name, value in parse_conninfo(conninfo).items() if name in PARAMETERS}
    try:
        with replace(build_client(login), timeout=QUERY_SECONDS).connect(login["dbname"]) as source:
            [(is_usable, retained, lag, limit)] = source.fetch_rows(
                queries.SLOTS, record.slot, record.slot, f"_sync_.*_{system}$"
            )
            has_changed = source.fetch_value(shared_queries.TABLES_HASH) != record.tables_hash
    except OperationError as error:
        return replace(status, problem=f"the source cannot be queried ({error})")
    problems = {
        "the source has lost the slot": not is_usable,
        "the source's tables have changed": has_changed,
        "nothing is being replicated": not is_running,
    }
    problem = next((text for text, applies in problems.items() if applies), "")
    limit = record.max_retained if limit < 0 else min(limit, record.max_retained)
    return replace(status, lag=lag or 0, retained=retained or 0, limit=limit, problem=problem)


def check_import(status: ImportStatus) -> Iterator[Finding]:
    """Yield a finding if an import cannot catch up, has left its source blocked, or makes it keep too much WAL."""
    where, rollback = f"import of {status.record.database}", "end the import with import_action=rollback"
    if status.record.phase in (records.BLOCKING, records.RETURNING, records.ROLLING_BACK):
        remedy = f"If no playbook is running, rerun import_postgresql.yml with the same action, or {rollback}."
        yield Finding(
            "import_replicating", "critical", where, "the source is blocked", "a finished cutover or rollback", remedy
        )
    elif status.problem:
        remedy = f"Run import_postgresql.yml for details, or {rollback}."
        yield Finding("import_replicating", "warning", where, status.problem, "a copy that follows the source", remedy)
    if status.retained > status.limit / 2:
        found, expected = (
            f"the source keeps {format_size(status.retained)} of WAL",
            f"less than half of {format_size(status.limit)}",
        )
        remedy = f"Check the free space on the source. Raise import_max_retained_wal, or {rollback}."
        yield Finding("import_retained_wal", "critical", where, found, expected, remedy)
