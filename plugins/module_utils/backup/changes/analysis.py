# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find the transactions that destroyed data in the output of pg_waldump. No I/O.

The patterns fit PostgreSQL 15 and later (src/backend/access/rmgrdesc). Below wal_level=logical, the WAL has no record of a statement,
so drops and truncations are derived from commit records. Those list the files to delete, and the OIDs whose statistics are dropped:

- A dropped table loses its file and its statistics.
- A rewrite, such as VACUUM FULL or ALTER TYPE, builds a transient table, swaps the files, and drops the transient table.
- TRUNCATE, REINDEX and SET TABLESPACE create a file without a relation of its own. Only TRUNCATE writes no page images to it.
"""

from __future__ import annotations

import datetime
import itertools
import math
import operator
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from ...pgbackrest.repository import parse_lsn
from ...postgresql.sql import FIRST_USER_OID
from .names import DATABASE, INDEX, TABLE, TOAST, File, Relation, RelationNames

RESOURCE_MANAGERS = ("Heap", "Transaction", "Storage", "XLOG", "Sequence")
DROP_DATABASE, DROP_TABLE, TRUNCATE, DELETE, UPDATE = "DROP DATABASE", "DROP TABLE", "TRUNCATE", "DELETE", "UPDATE"
# Negated character classes keep these fast, which matters because every row and every commit is a line.
_ROW = re.compile(
    r"tx: +(\d+), lsn: [^:]*: (UPDATE|HOT_UPDATE|DELETE|FPI |LOG )(?:(?<=DELETE)[^\n]*?0x(\w\w))?[^#\n]*#0: rel \d+/(\d+/\d+)"
)
_END = re.compile(
    r"rmgr: Transaction[^,]*, tx: +(\d+), lsn: ([^,]*),[^:]*: (COMMIT|ABORT)(?:_PREPARED (\d+):)? ([^;\n]*)([^\n]*)"
)
_CREATION = re.compile(r"rmgr: Storage[^,]*, tx: +([1-9]\d*), lsn: ([^,]*),[^:]*: CREATE (\S*/)(\d+)/(\d+)")
_EMPTIED = re.compile(r"rmgr: Storage[^,]*, tx: +([1-9]\d*),[^:]*:[^:]*: TRUNCATE \S*/(\d+/\d+) to 0 blocks")
_SHARED_CATALOG = re.compile(r"tx: +([1-9]\d*), lsn: ([^,]*),[^#\n]*#0: rel 1664/")
_FILE = re.compile(r"(\S*/)(\d+)/(\d+)")
_RUNNING = re.compile(r"RUNNING_XACTS nextXid (\d+) latestCompletedXid \d+ oldestRunningXid (\d+)")
# XLH_DELETE_IS_SUPER removes the speculative row of INSERT ... ON CONFLICT (access/heapam_xlog.h).
_SPECULATIVE, _PARTITION_MOVE = 0x08, 0x10
# PgStat_Kind in pgstat.h.
_DATABASE_STATISTICS, _RELATION_STATISTICS = 1, 2
_get_first = operator.itemgetter(0)


class Change(NamedTuple):
    """What a transaction did to a table or a database. rows is set only for DELETE and UPDATE."""

    action: str
    relation: Relation
    rows: int = 0


class Transaction(NamedTuple):
    """A committed transaction. moment is its Unix time. Recovery must stop just before the position `before` to leave it out."""

    xid: int
    moment: float
    before: int
    changes: tuple[Change, ...]


@dataclass
class TransactionActivity:
    """What an open transaction has written.

    records counts them by type, flags and file. creations has the position, tablespace directory and file of each new file.
    first is the position of its first change to a shared catalog.
    """

    records: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    creations: list[tuple[int, str, File]] = field(default_factory=list)
    first: list[int] = field(default_factory=list)


class WalAnalyzer:
    """Follows the WAL from one chunk of text to the next. Its memory depends only on the open transactions and the relations.

    A transaction is reported if it dropped or truncated something, if it deleted or updated at least min_rows rows, or if it is `xid`.
    last_commit is the Unix time of the latest commit so far.
    """

    def __init__(self, names: RelationNames, min_rows: int, xid: int = 0) -> None:
        self._names, self._min_rows, self._xid = names, min_rows, str(xid)
        self._open: dict[str, TransactionActivity] = defaultdict(TransactionActivity)
        self.last_commit = 0.0

    def analyze(self, text: str) -> Iterator[Transaction]:
        """Yield the transactions that commit in some complete lines."""
        for xid, lsn, directory, database, number in _CREATION.findall(text):
            self._open[xid].creations.append((parse_lsn(lsn), directory, (int(database), int(number))))
        for xid, name in _EMPTIED.findall(text):
            self._open[xid].records[TRUNCATE, "", name] += 1
        for xid, lsn in _SHARED_CATALOG.findall(text) if "rel 1664/" in text else ():
            self._open[xid].first = self._open[xid].first or [parse_lsn(lsn)]
        rows, ends = _ROW.findall(text), _END.findall(text)
        xids = list(map(_get_first, rows))
        totals = Counter(xids)
        # Nearly all transactions are small and lie within one chunk. They are discarded without running Python code for their rows.
        wanted = {self._xid, *self._open, *(xid for xid, total in totals.items() if total >= self._min_rows)}
        notable = [end for end in ends if end[5] or end[3] or end[0] in wanted]
        kept = (totals.keys() - map(_get_first, ends) | set(map(_get_first, notable))) - {"0"}
        for (xid, *record), count in Counter(itertools.compress(rows, map(kept.__contains__, xids))).items():
            self._open[xid].records[tuple(record)] += count
        # CREATE INDEX CONCURRENTLY builds the index without a transaction ID.
        for _xid, kind, _flags, name in {row for row in rows if row[0] == "0"} if "0" in totals else ():
            if kind == "FPI " and not self._names.is_known(file := _parse_file(name)):
                self._names.add_inferred_file(file, Relation(*file, file[1], INDEX))
        for xid, lsn, outcome, prepared, time, details in notable:
            parts = dict(part.partition(": ")[::2] for part in details.split("; "))
            activity = self._close_transaction([prepared or xid, *parts.get("subxacts", "").split()])
            if outcome == "COMMIT":
                yield from self._evaluate_commit(prepared or xid, parse_lsn(lsn), _parse_time(time), parts, activity)
        self.last_commit = _parse_time(ends[-1][4]) if ends else self.last_commit

    def _close_transaction(self, xids: Sequence[str]) -> TransactionActivity:
        """Return the activity of a transaction and its subtransactions. Those that were rolled back have ended earlier."""
        total = TransactionActivity()
        for activity in filter(None, (self._open.pop(xid, None) for xid in xids)):
            total.records.update(activity.records)
            total.creations += activity.creations
            total.first += activity.first
        return total

    def _evaluate_commit(
        self, xid: str, position: int, moment: float, parts: dict[str, str], activity: TransactionActivity
    ) -> Iterator[Transaction]:
        files = FileChanges(parts, activity)
        changes = list(dict.fromkeys(files.list_changes(self._names, moment)))
        rows: Counter[tuple[str, Relation]] = Counter()
        for (kind, flags, name), count in activity.records.items():
            action, file = _classify_record(kind, int(flags or "0", 16)), _parse_file(name)
            if action and not files.is_new_relation(file):
                rows[action, self._names.find_by_file(file, moment)] += count
        counted = [Change(*key, count) for key, count in sorted(rows.items()) if key[1].kind == TABLE]
        if changes or xid == self._xid or sum(change.rows for change in counted) >= self._min_rows:
            # DROP DATABASE deletes the files before it commits.
            is_early = any(change.action == DROP_DATABASE for change in changes)
            before = min([position, *activity.first]) if is_early else position
            yield Transaction(int(xid), moment, before, (*changes, *counted))


class FileChanges:
    """The files that one transaction created and deleted. parts are the sections of its commit record."""

    def __init__(self, parts: dict[str, str], activity: TransactionActivity) -> None:
        # The commit record lists the newest deletion first.
        deleted = {(int(one), int(number)): path for path, one, number in _FILE.findall(parts.get("rels", ""))[::-1]}
        created = {file: path for _position, path, file in sorted(activity.creations)}
        statistics = [tuple(map(int, entry.split("/"))) for entry in parts.get("dropped stats", "").split()]
        self._databases = [database for kind, database, _oid in statistics if kind == _DATABASE_STATISTICS]
        # The position of each relation in the order of the drops.
        self._dropped = {
            (one[1], one[2]): index for index, one in enumerate(statistics) if one[0] == _RELATION_STATISTICS
        }
        # The relations that the transaction both created and dropped.
        self._scratch = deleted.keys() & created.keys() & self._dropped.keys()
        self._deleted = {file: path for file, path in deleted.items() if file not in self._scratch}
        self._created = {file: path for file, path in created.items() if file not in self._scratch}
        # TRUNCATE reuses a file that its own transaction has created.
        self._emptied = {_parse_file(name) for kind, _flags, name in activity.records if kind == TRUNCATE}
        self._invalidated = set(map(int, re.findall(r"relcache (\d+)", parts.get("inval msgs", ""))))
        self._built = {_parse_file(name) for kind, _flags, name in activity.records if kind in ("FPI ", "LOG ")}

    def is_new_relation(self, file: File) -> bool:
        """Return whether a file belongs to a relation that did not exist before. Its number is then the relation's OID."""
        is_oid = file in self._created and file[1] in self._invalidated
        return file in self._scratch or (is_oid and file not in self._dropped)

    def list_changes(self, names: RelationNames, moment: float) -> Iterator[Change]:
        """Yield the drops and truncations, and add the new files to `names`."""
        for database in self._databases:
            yield Change(DROP_DATABASE, names.find_by_oid(database, 0, moment) or Relation(database, 0, 0, DATABASE))
        for old, relation, new in self._find_successors(names, moment):
            if new:
                names.add_inferred_file(new, relation)
                is_copied = new in self._dropped or new in self._built or self._created[new] != self._deleted[old]
            if relation.kind == TABLE and (not new or new in self._emptied or not is_copied):
                yield Change(DROP_TABLE if relation[:2] in self._dropped else TRUNCATE, relation)
        # CREATE DATABASE logs the pages of every file, including the catalogs.
        if any(number < FIRST_USER_OID for _database, number in self._built):
            return
        for database, number in sorted(file for file in self._built if not names.is_known(file)):
            # A TOAST table gets its OID just before its index does. A table's own OID is followed by those of its types.
            previous = (database, number - 1)
            is_toast = self.is_new_relation(previous) and previous not in self._built
            for one in (number - 1, number) if is_toast else (number,):
                names.add_inferred_file((database, one), Relation(database, one, one, TOAST if is_toast else INDEX))

    def _find_successors(self, names: RelationNames, moment: float) -> Iterator[tuple[File, Relation, File | None]]:
        """Yield each deleted file, its relation, and the relation's new file unless it was dropped.

        Files are deleted in the order in which their replacements were created, or in which their transient relations were dropped.
        The two interleave only while a rewrite rebuilds the indexes. A relation can also get a new file before it is dropped, as does
        the TOAST table of a table that is truncated and then rewritten. TRUNCATE handles a table before its dependents, and DROP after.
        """
        order = {file: index for index, file in enumerate(self._created)}
        transient = [file for file in self._dropped if file in order][::-1]
        replacements = [file for file in order if file not in self._dropped and not self.is_new_relation(file)][::-1]
        # The new file of the table whose dependents are being truncated.
        truncated: File | None = None
        for old, following in itertools.zip_longest(self._deleted, list(self._deleted)[1:]):
            relation = names.find_by_file(old, moment)
            is_rewriting = transient and replacements and order[transient[-1]] < order[replacements[-1]]
            candidate = replacements[-1] if replacements and not is_rewriting else None
            if old in order:
                truncated = None
            elif relation.kind == TABLE:
                dependent = names.find_by_file(following or old, moment)
                drops = [self._dropped.get(one[:2], math.inf) for one in (dependent, relation)]
                truncated = candidate if relation[:2] not in self._dropped or drops[0] < drops[1] else None
            if old in replacements:
                # A table without dependents was truncated and then dropped.
                replacements.remove(old)
            elif relation[:2] in self._dropped and not self._was_truncated_first(relation, candidate, truncated):
                yield old, relation, None
            elif not (transient or replacements):
                # pg_repack swaps the files in an earlier transaction.
                continue
            elif candidate or (replacements and relation.kind == INDEX):
                yield old, relation, replacements.pop()
            else:
                yield old, relation, transient.pop()

    def _was_truncated_first(self, dropped: Relation, candidate: File | None, truncated: File | None) -> bool:
        """Return whether a dropped relation got the next new file when its table got the file `truncated`."""
        if not truncated or candidate not in self._deleted:
            return False
        # Even an empty index has page images. A TOAST table is dropped only together with its table's file.
        return candidate in self._built if dropped.kind == INDEX else truncated in self._deleted


def list_running_transaction_bounds(text: str) -> list[tuple[int, int]]:
    """Return the next transaction ID and the oldest running one, for each RUNNING_XACTS record in the text."""
    return [(int(upcoming), int(oldest)) for upcoming, oldest in _RUNNING.findall(text)]


def is_xid_after(first: int, second: int) -> bool:
    """Compare two transaction IDs modulo 2^32, as TransactionIdFollows does."""
    return 0 < (first - second) % 2**32 < 2**31


def _classify_record(kind: str, flags: int) -> str:
    if kind == "DELETE" and not flags & _SPECULATIVE:
        return UPDATE if flags & _PARTITION_MOVE else DELETE
    return UPDATE if kind.endswith("UPDATE") else ""


def _parse_file(text: str) -> File:
    database, number = text.split("/")
    return int(database), int(number)


def _parse_time(text: str) -> float:
    """Convert a time that pg_waldump has printed with TZ=UTC."""
    return datetime.datetime.fromisoformat(text.replace(" UTC", "+00:00")).timestamp()
