# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The history of the names behind the file numbers in the WAL. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from ...postgresql.sql import FIRST_USER_OID

# TOAST includes the index of a TOAST table. OTHER is a catalog, a sequence or a materialized view.
DATABASE, TABLE, TOAST, INDEX, OTHER = "database", "table", "toast", "index", "other"
# The OID of a database and a file number in it.
File = tuple[int, int]


class Relation(NamedTuple):
    """A relation, or with the OID 0 the database itself. name is empty if unknown. parent is the root of a partition."""

    database: int
    oid: int
    file: int
    kind: str
    name: str = ""
    parent: str = ""


class NameRecord(NamedTuple):
    """A relation with the Unix times of the first recording that had it, and of the first that lacked it (0 if none has)."""

    relation: Relation
    since: float
    until: float = 0


def update_records(
    records: Iterable[NameRecord], seen: Iterable[Relation], now: float, *, skipped: Collection[int], oldest: float
) -> list[NameRecord]:
    """Add a recording. The relations of the `skipped` databases stay as they are. Records that ended before `oldest` are dropped."""
    new, updated = set(seen), []
    for record in records:
        relation = record.relation
        if record.until:
            updated += [record] * (record.until >= oldest)
        elif relation in new or (relation.oid and relation.database in skipped):
            new.discard(relation)
            updated.append(record)
        else:
            updated.append(record._replace(until=now))
    return [*updated, *(NameRecord(relation, now) for relation in sorted(new))]


class RelationNames:
    """Looks up relations in the records, which must be in the order in which they began."""

    def __init__(self, records: Iterable[NameRecord]) -> None:
        self._by_file: dict[File, list[NameRecord]] = defaultdict(list)
        self._by_oid: dict[File, list[NameRecord]] = defaultdict(list)
        self._inferred: dict[File, Relation] = {}
        for record in records:
            self._by_file[record.relation.database, record.relation.file].append(record)
            self._by_oid[record.relation.database, record.relation.oid].append(record)

    def add_inferred_file(self, file: File, relation: Relation) -> None:
        """Note the relation of a file that may exist only between two recordings."""
        self._inferred[file] = relation

    def is_known(self, file: File) -> bool:
        """Return whether a file has been recorded or inferred."""
        return file in self._by_file or file in self._inferred

    def find_by_file(self, file: File, moment: float) -> Relation:
        """Return the relation of a file, with its name at a Unix time. An unknown file in a database is taken for a table."""
        database, number = file
        # A relation's first file is named after its OID.
        assumed = Relation(database, number, number, TABLE if database and number >= FIRST_USER_OID else OTHER)
        found = _select_record(self._by_file.get(file, ()), moment) or self._inferred.get(file, assumed)
        return self.find_by_oid(database, found.oid, moment) or found

    def find_by_oid(self, database: int, oid: int, moment: float) -> Relation | None:
        """Return a relation as it was last recorded before a Unix time, or else as it was first recorded."""
        return _select_record(self._by_oid.get((database, oid), ()), moment)


def _select_record(records: Sequence[NameRecord], moment: float) -> Relation | None:
    earlier = [record for record in records if record.since <= moment]
    return earlier[-1].relation if earlier else next((record.relation for record in records), None)
