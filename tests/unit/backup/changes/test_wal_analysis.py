# SPDX-License-Identifier: Apache-2.0
"""Mistakes in recorded output of pg_waldump 17.12, without the lines about the database's own catalogs.

Each table has three rows. The transactions are: a DELETE that is rolled back, VACUUM FULL and REINDEX of `rewritten`, a DELETE with one
released and one rolled back savepoint, and then those in EXPECTED. tests/module/backup/test_changes.py runs random workloads.
"""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes.analysis import (
    Transaction,
    WalAnalyzer,
    is_xid_after,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes.names import (
    DATABASE,
    INDEX,
    TABLE,
    NameRecord,
    Relation,
    RelationNames,
    update_records,
)
from support import ROOT

LINES = (ROOT / "tests/data/pg_waldump-17.txt").read_text().splitlines(keepends=True)
TABLES = {16385: "deleted", 16388: "updated", 16391: "truncated", 16396: "dropped", 16399: "rewritten"}
RELATIONS = [
    Relation(16384, 0, 0, DATABASE, "scratch"),
    *(Relation(5, oid, oid, TABLE, name) for oid, name in TABLES.items()),
    *(Relation(5, oid, oid, INDEX) for oid in (16394, 16402)),
]
EXPECTED = [
    (743, "DELETE", "deleted", 2),
    (746, "UPDATE", "updated", 3),
    (747, "TRUNCATE", "truncated", 0),
    (748, "DROP TABLE", "dropped", 0),
    (749, "DELETE", "rewritten", 3),
    (750, "DROP DATABASE", "scratch", 0),
]


def analyze(min_rows: int = 1, xid: int = 0, chunk: int = len(LINES)) -> list[Transaction]:
    analyzer = WalAnalyzer(RelationNames(NameRecord(relation, 1) for relation in RELATIONS), min_rows, xid)
    chunks = ("".join(LINES[start : start + chunk]) for start in range(0, len(LINES), chunk))
    return [transaction for text in chunks for transaction in analyzer.analyze(text)]


@pytest.mark.parametrize("chunk", [1, 2, 7, len(LINES)])
def test_mistakes_are_found_wherever_the_chunks_end(chunk: int) -> None:
    found = [(one.xid, change) for one in analyze(chunk=chunk) for change in one.changes]
    assert [(xid, change.action, change.relation.name, change.rows) for xid, change in found] == EXPECTED


def test_small_transaction_is_listed_only_on_request() -> None:
    assert [one.xid for one in analyze(min_rows=3)] == [746, 747, 748, 749, 750]
    assert [one.xid for one in analyze(min_rows=4, xid=743)] == [743, 747, 748, 750]


def test_recovery_stops_before_the_first_record_of_a_dropped_database() -> None:
    assert [one.before for one in analyze()[-2:]] == [0x1992D90, 0x19930D0]


def test_transaction_ids_wrap_around() -> None:
    assert [is_xid_after(*pair) for pair in ((3, 2**32 - 1), (2**32 - 1, 3), (3, 3))] == [True, False, False]


def test_renamed_table_has_the_name_of_its_time_until_the_record_expires() -> None:
    old, new = (Relation(5, 16385, 16385, TABLE, name) for name in ("old", "new"))
    records = update_records([], [old], 10, skipped=(), oldest=0)
    assert update_records(records, [], 15, skipped=[5], oldest=0) == records
    records = update_records(records, [new], 20, skipped=(), oldest=0)
    assert [RelationNames(records).find_by_file((5, 16385), moment) for moment in (5, 19, 20)] == [old, old, new]
    assert update_records(records, [new], 30, skipped=(), oldest=21) == [NameRecord(new, 20)]
