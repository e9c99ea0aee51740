# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare every row of the source with its copy while the source is in use.

The two sides must be read at the same point in the source's history. For a table that is being written, a SHARE lock holds the writers
back until the copy has caught up and both sides have taken a snapshot. That takes as long as the replication lag, whatever the size of
the table. The rows are then read from those snapshots. Only an ACCESS SHARE lock remains, because TRUNCATE and some forms of ALTER TABLE
would hide the rows from an earlier snapshot too (PostgreSQL manual, "Caveats" of concurrency control).
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ...errors import OperationError
from ...formatting import format_count, format_duration, format_size
from ...host.polling import Deadline, ProgressDeadline, iterate_attempts
from ...host.progress.estimate import BYTES
from ...host.progress.progress_file import ProgressFile
from ...postgresql.client import LOCK_NOT_AVAILABLE, Connection, SqlError
from ...postgresql.major_versions import Behavior
from ...postgresql.sql import quote_literal
from . import queries
from .queries import build_checksum_query
from .replication_objects import ATTEMPTS, LOCK_SECONDS, retry_after_lock_timeout
from .row_comparison import Table

# 64 MiB. A larger table is locked at once, because reading it twice would cost more than the lock.
CHUNK_PAGES = 8192
PAGE_BYTES = 8192
# The settings that affect how values are printed, in addition to the session's.
_BEGIN = """BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
SET LOCAL datestyle = 'ISO,YMD'; SET LOCAL timezone = 'UTC'; SET LOCAL lc_monetary = 'C'"""


def wait_for_catch_up(
    source: Connection, query_target: Callable[[str], Any], subscription: str, seconds: float, *, is_total: bool
) -> None:
    """Wait until the copy has everything that the source has committed. Raises OperationError.

    The seconds count without progress, unless is_total is true because clients are waiting.
    """
    _wait_for_position(source.fetch_int(queries.END_OF_WAL), query_target, subscription, seconds, is_total=is_total)


def _wait_for_position(
    position: int, query_target: Callable[[str], Any], subscription: str, seconds: float, *, is_total: bool
) -> None:
    deadline = ProgressDeadline(seconds)
    while (applied := query_target(queries.APPLIED_POSITION.format(name=subscription)) or 0) < position:
        deadline.record({} if is_total else {"position": applied})
        if not deadline.wait_to_retry(0.005 if is_total else 0.1):
            state = (
                f"is {format_size(position - applied)} behind the source"
                if applied
                else "is not connected to the source"
            )
            raise OperationError(
                f"The copy {state} after {format_duration(seconds)}",
                "Look for errors of the logical replication worker in the subscriber's log",
            )


class TableComparison:
    """Compares tables through one connection to each side. Methods raise OperationError.

    subscription is empty if nothing is replicated, which requires that the source is not written. timeout is in seconds.
    remedy says what to do about a difference.
    """

    def __init__(self, source: Connection, target: Connection, subscription: str, timeout: float, remedy: str) -> None:
        self._source, self._target, self._subscription, self._timeout = source, target, subscription, timeout
        self._remedy = remedy
        self._has_range_scans = {
            side: Behavior.TID_RANGE_SCANS.applies_to(side.fetch_int("SHOW server_version_num") // 10000)
            for side in (source, target)
        }

    def catch_up(self, seconds: float = 0) -> None:
        """Wait for the copy, for at most the given seconds, or else as long as it makes progress."""
        if self._subscription:
            wait_for_catch_up(
                self._source,
                self._target.fetch_value,
                self._subscription,
                seconds or self._timeout,
                is_total=bool(seconds),
            )

    def compare_all(self, tables: Sequence[tuple[Table, int]], locker: Connection | None) -> None:
        """Compare tables, given with their sizes in bytes. locker is a second connection to the source, if that is being written."""
        self.catch_up()
        with ProgressFile("Comparing the tables", unit=BYTES, total=sum(size for _table, size in tables)) as progress:
            done = 0
            for table, size in tables:
                if not (locker and size <= CHUNK_PAGES * PAGE_BYTES and len({*self._read_checksums(table)}) == 1):
                    self._require_equal(table, self._read_checksums(table, locker, progress, done))
                done += size
                progress.publish(done, note=table.name)

    def compare_smallest(self, tables: Sequence[tuple[Table, int]], seconds: float) -> None:
        """Compare small tables once more until the time is up. The source must not be written, and the copy must have caught up."""
        deadline = Deadline(seconds)
        for table, size in tables:
            if deadline.is_expired or size > CHUNK_PAGES * PAGE_BYTES // 16:
                return
            self._require_equal(table, self._read_checksums(table))

    def _require_equal(self, table: Table, checksums: Sequence[tuple[int, int]]) -> None:
        (expected, _sum), (actual, _other_sum) = checksums
        if checksums[0] != checksums[1]:
            raise OperationError(
                f"{table.name} differs between the source ({format_count(expected, 'row')}) and the copy ({format_count(actual, 'row')})",
                self._remedy,
            )

    def _read_checksums(
        self, table: Table, locker: Connection | None = None, progress: ProgressFile | None = None, done: int = 0
    ) -> list[tuple[int, int]]:
        """Return the row count and the checksum on the source and on the target."""
        with self._take_snapshots(table, locker), ThreadPoolExecutor(1) as thread:
            expected = thread.submit(self._sum_chunks, self._source, table)
            actual = self._sum_chunks(self._target, table, progress, done)
            return [expected.result(), actual]

    @contextlib.contextmanager
    def _take_snapshots(self, table: Table, locker: Connection | None) -> Iterator[None]:
        with contextlib.ExitStack() as transactions:
            for side in (self._source, self._target):
                transactions.callback(side.execute, "ROLLBACK")
            with contextlib.ExitStack() as lock:
                if locker:
                    lock.callback(locker.execute, "ROLLBACK")
                    position = self._lock_and_take_source_snapshot(table, locker)
                    if name := self._subscription:
                        _wait_for_position(position, self._target.fetch_value, name, 2 * LOCK_SECONDS, is_total=True)
                else:
                    _take_snapshot(self._source, table)
                _take_snapshot(self._target, table)
            yield

    def _lock_and_take_source_snapshot(self, table: Table, locker: Connection) -> int:
        """Return the WAL position that the copy must reach to have the same rows."""
        for _is_last in iterate_attempts(ATTEMPTS, LOCK_SECONDS):
            # Writers wait only for the lag that arises after this.
            self.catch_up()
            lock_tables(locker, [table.name])
            position = self._source.fetch_int(queries.END_OF_WAL)
            try:
                # Waiting could mean waiting behind a TRUNCATE, which in turn waits for the locker.
                _take_snapshot(self._source, table, "NOWAIT")
                return position
            except SqlError as error:
                if error.state != LOCK_NOT_AVAILABLE:
                    raise
            for connection in (locker, self._source):
                connection.execute("ROLLBACK")
        raise OperationError(
            f"Cannot compare {table.name}, because it is constantly being truncated or altered",
            "Pause that work, then rerun the playbook",
        )

    def _sum_chunks(
        self, side: Connection, table: Table, progress: ProgressFile | None = None, done: int = 0
    ) -> tuple[int, int]:
        """Rows are on different pages on each side, so only the totals can be compared."""
        pages = side.fetch_int(
            f"SELECT pg_relation_size({quote_literal(table.name)}) / current_setting('block_size')::int"
        )
        rows, checksum, in_chunks = 0, 0, self._has_range_scans[side]
        for first in range(0, pages, CHUNK_PAGES) if in_chunks else [0]:
            chunk = (
                f" WHERE ctid >= '({first},0)' AND ctid < '({first + CHUNK_PAGES},0)'"
                if in_chunks and pages > CHUNK_PAGES
                else ""
            )
            count, _space, total = side.fetch_value(
                build_checksum_query(table.name, list(table.columns)) + chunk
            ).partition(" ")
            rows, checksum = rows + int(count), checksum + int(total or 0)
            if progress:
                progress.publish(done + first * PAGE_BYTES, note=table.name)
        return rows, checksum


def _take_snapshot(side: Connection, table: Table, option: str = "") -> None:
    side.execute(f"{_BEGIN}; LOCK ONLY {table.name} IN ACCESS SHARE MODE {option}; SELECT 1")


def lock_tables(connection: Connection, names: Sequence[str]) -> None:
    """Begin a transaction that keeps others from writing to the tables. Raises OperationError if they stay busy."""
    lock = f"LOCK {', '.join(f'ONLY {name}' for name in names)} IN SHARE MODE"

    def try_to_lock() -> None:
        connection.execute("ROLLBACK")
        connection.execute(f"BEGIN; SET LOCAL lock_timeout = '{LOCK_SECONDS}s'; {lock}")

    try:
        retry_after_lock_timeout(try_to_lock)
    except SqlError as error:
        problem = f"Cannot lock {names[0] if len(names) == 1 else 'the tables'} on the source: {error.reason}"
        raise OperationError(problem, "Rerun the playbook when no long transaction is writing") from error
