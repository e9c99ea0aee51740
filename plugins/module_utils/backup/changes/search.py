# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Search the WAL of a period for mistakes, and describe them."""

from __future__ import annotations

import collections
import contextlib
import datetime
import math
import re
from collections.abc import Generator, Iterator, Mapping
from typing import Any

from ...errors import OperationError
from ...formatting import DAY, HOUR, MINUTE, format_count
from ...host.progress.estimate import BYTES
from ...host.progress.progress_file import ProgressFile
from ...host.progress.stall import fail_if_stalled
from ...pgbackrest import recovery
from ...pgbackrest.timelines import SEGMENT_BYTES
from ...postgresql.sql import join_table_name, split_table_name
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext
from ..storage import clock
from . import analysis, recording
from .analysis import Change, Transaction
from .names import RelationNames
from .wal_reader import WalReader

DEFAULT_PERIOD = "24h"
# For the difference between the clocks of the primary and the repository, and for commits that reach the WAL out of order.
MARGIN_SECONDS = 60
_UNITS = {"m": MINUTE, "h": HOUR, "d": DAY}
_UNDO = "ansible-playbook holdfast.persistence.restore_logical -e restore_transaction={} -e restore_since={}"


class WalSearch:
    """One search. The constructor records the current names first. Raises OperationError, OSError."""

    def __init__(self, context: BackupContext) -> None:
        try:
            self.history, self._warnings = recording.record_names(context)
        except OperationError as error:
            self.history, warnings = recording.load_history(context)
            self._warnings = [*warnings, f"{error}."]
        self.names, self._reader = RelationNames(self.history.records), WalReader(context)
        self.first_archived = self._reader.first_archived

    @property
    def warnings(self) -> list[str]:
        """Why the result so far may be incomplete."""
        gaps = [
            f"The archive has a gap at {gap}. "
            + ("It was read from a member, but no restore can pass it." if is_read else "Its changes are missing here.")
            for gap, is_read in self._reader.list_gaps()
        ]
        return list(dict.fromkeys([*self._warnings, *self._reader.warnings, *gaps]))

    def find_transactions(
        self, since: float, until: float, min_rows: int, xid: int = 0
    ) -> Generator[Transaction, None, None]:
        """Yield what WalAnalyzer reports between two Unix times. The caller must close the iterator."""
        reader, analyzer = self._reader, analysis.WalAnalyzer(self.names, min_rows, xid)
        # The files that have replaced others since the last recording get their names from the WAL.
        recorded = max((moment for moment in self.history.times if since - DAY <= moment <= since), default=since)
        first = self._find_start_of_open_transactions(reader.find_segment(since - MARGIN_SECONDS))
        first = min(first, reader.find_segment(recorded - MARGIN_SECONDS))
        with (
            ProgressFile("Searching the WAL", unit=BYTES, total=(reader.last - first + 1) * SEGMENT_BYTES) as progress,
            contextlib.closing(reader.read_records(first, reader.last, analysis.RESOURCE_MANAGERS)) as chunks,
        ):
            for segment, text in chunks:
                yield from (found for found in analyzer.analyze(text) if since <= found.moment <= until)
                progress.publish((segment - first) * SEGMENT_BYTES)
                if analyzer.last_commit > until + MARGIN_SECONDS:
                    return

    def _find_start_of_open_transactions(self, segment: int) -> int:
        """Return a segment that no transaction precedes if it was still open when `segment` began.

        A busy server logs its running transactions every 15 seconds (LOG_SNAPSHOT_INTERVAL_MS in bgwriter.c).
        """
        oldest, distance = None, 1
        while (probe := segment - distance) > self._reader.first:
            for _segment, text in self._reader.read_records(probe, probe, ["Standby"]):
                bounds = analysis.list_running_transaction_bounds(text)
                oldest = bounds[-1][1] if oldest is None and bounds else oldest
                if any(not analysis.is_xid_after(upcoming, oldest or 0) for upcoming, _oldest in bounds):
                    return probe
            distance += 1 + distance // 16
        return self._reader.first


@contextlib.contextmanager
def open_search(context: BackupContext, timeout: float) -> Iterator[WalSearch]:
    """Yield a search that fails after `timeout` seconds without progress. Searches share a directory, so they run one at a time."""
    remedy = "Check the repository and the members, or increase the timeout"
    with (
        contexts.hold_host_lock("search", timeout, "search of the WAL"),
        fail_if_stalled(timeout, "The search", remedy),
    ):
        yield WalSearch(context)


def parse_time(text: str, variable: str) -> float:
    """Return the Unix time of a timestamp, or of a duration before now, such as 30m, 6h or 2d. Raises OperationError."""
    if match := re.fullmatch(r"(\d{1,5})([mhd])", text):
        return clock.get_utc_time().timestamp() - int(match[1]) * _UNITS[match[2]]
    return recovery.parse_timestamp(text, variable).timestamp()


def find_changes(context: BackupContext, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the `transactions`, their `report` and the `task_warnings`. Raises OperationError, OSError.

    request has the options of find_changes.yml without their prefix.
    """
    since = parse_time(request["since"], "find_changes_since")
    until = parse_time(request["until"], "find_changes_until") if request["until"] else math.inf
    if since >= min(until, clock.get_utc_time().timestamp()):
        raise OperationError(f"find_changes_since is {request['since']}", "Choose a time before the end of the period")
    found: collections.deque[dict[str, Any]] = collections.deque(maxlen=request["limit"])
    total = 0
    with open_search(context, request["timeout"]) as search:
        database, table = request["database"], _parse_table_filter(request["table"])
        _require_recorded_names(search, database, table)
        for transaction in search.find_transactions(since, until, request["min_rows"]):
            described = (_describe_change(search.names, change, transaction.moment) for change in transaction.changes)
            if changes := [one for one in described if _matches_filters(one, database, table)]:
                found.append(_describe_transaction(transaction, changes))
                total += 1
    period = f"from {_format_time(since)} to {_format_time(until) if request['until'] else 'now'}"
    summary = f"Found {format_count(total, 'transaction')} {period} with drops, truncations or at least "
    summary += f"{format_count(request['min_rows'], 'deleted or updated row')}."
    if search.first_archived > since:
        summary += f" The oldest WAL was archived at {_format_time(search.first_archived)}, so earlier changes cannot be listed."
    if total > len(found):
        summary += f" Only the last {len(found)} are listed. Narrow the search, or raise find_changes_limit."
    if search.warnings:
        summary += " The result may be incomplete; see the warnings."
    lines = [line for transaction in found for line in _format_transaction(transaction)]
    report = "\n".join([*lines, summary])
    return {"changed": False, "transactions": list(found), "report": report, "task_warnings": search.warnings}


def _parse_table_filter(table: str) -> str:
    try:
        return table and join_table_name(*split_table_name(table))
    except ValueError as error:
        raise OperationError(f"{error} in find_changes_table", "Use schema.table, such as public.orders") from error


def _require_recorded_names(search: WalSearch, database: str, table: str) -> None:
    """A misspelled filter would find nothing, which looks like good news."""
    relations = [record.relation for record in search.history.records]
    databases = sorted({one.name for one in relations if not one.oid})
    if database and database not in databases:
        raise OperationError(f"No database named {database} has been recorded", f"Choose from {', '.join(databases)}")
    if table and not any(table in (one.name, one.parent) for one in relations):
        raise OperationError(f"No table named {table} has been recorded", "Check the name, or omit find_changes_table")


def _describe_change(names: RelationNames, change: Change, moment: float) -> dict[str, Any]:
    relation, described = (
        change.relation,
        {"action": change.action, "rows": change.rows, "parent": change.relation.parent},
    )
    for key, oid in (("database", 0), ("table", relation.oid))[: 1 + bool(relation.oid)]:
        then, now = (names.find_by_oid(relation.database, oid, time) for time in (moment, math.inf))
        described[key] = (
            then.name if then else f"(unknown {'relation' if oid else key} with OID {oid or relation.database})"
        )
        if then and now and now.name != then.name:
            described[f"{key}_renamed_to"] = now.name
    return described


def _matches_filters(change: Mapping[str, Any], database: str, table: str) -> bool:
    databases = ("", change["database"], change.get("database_renamed_to"))
    return database in databases and table in ("", *map(change.get, ("table", "table_renamed_to", "parent")))


def _describe_transaction(transaction: Transaction, changes: list[dict[str, Any]]) -> dict[str, Any]:
    command = _UNDO.format(transaction.xid, _format_time(math.floor(transaction.moment)))
    time = datetime.datetime.fromtimestamp(transaction.moment, datetime.UTC).isoformat(" ", "microseconds")
    return {"xid": transaction.xid, "time": time, "changes": changes, "undo": command}


def _format_transaction(transaction: Mapping[str, Any]) -> Iterator[str]:
    for change in transaction["changes"]:
        words = [transaction["time"], f"xid {transaction['xid']}", change["action"]]
        for key in filter(change.get, ("database", "table")):
            renamed = change.get(f"{key}_renamed_to")
            words.append(f"{change[key]} (now {renamed})" if renamed else change[key])
        line = "  ".join([*words, *[format_count(change["rows"], "row")] * bool(change["rows"])])
        # Whoever made the change may also have chosen the names.
        yield "".join(character if character.isprintable() else "?" for character in line)
    yield f"    {transaction['undo']}"


def _format_time(moment: float) -> str:
    return datetime.datetime.fromtimestamp(moment, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def locate_transaction(context: BackupContext, xid: int, since: str, timeout: float) -> tuple[Transaction, list[str]]:
    """Return a transaction that has committed since a time (see parse_time), and any warnings. Raises OperationError, OSError."""
    begin = parse_time(since or DEFAULT_PERIOD, "restore_since")
    with (
        open_search(context, timeout) as search,
        contextlib.closing(search.find_transactions(begin, math.inf, 2**63, xid)) as transactions,
    ):
        found = next((one for one in transactions if one.xid == xid), None)
    if not found:
        problem = f"The WAL since {_format_time(begin)} has no commit of transaction {xid}."
        raise OperationError(" ".join([problem, *search.warnings]), "Use the command that find_changes.yml prints")
    if not found.changes:
        raise OperationError(f"Transaction {xid} dropped, truncated, deleted and updated nothing")
    return found, search.warnings
