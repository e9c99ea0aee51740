# SPDX-License-Identifier: Apache-2.0
"""Keys and envelopes of Akka.Persistence.Azure, and the planning of incremental reads."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events import azure_format
from ansible_collections.holdfast.persistence.plugins.module_utils.events.azure_format import (
    EventChecksum,
    PartitionQuery,
    SnapshotBlob,
    TableSummary,
)
from ansible_collections.holdfast.persistence.plugins.modules import _akka_azure_migrate as akka_azure_migrate
from hypothesis import given
from hypothesis import strategies as st
from support.servers.azure_journal import SETS, RecordedAccount, read_entities

IDS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\x00"), min_size=1)


# A few actors and an index, for tests that look at them again and again.
SMALL = RecordedAccount.of("plain")
SMALL.table = [
    row
    for row in SMALL.table
    if row.partition in ("account-0001", "account-0013", "räum", "s$$b", "q$b", "allPersistenceIdsIdx")
]


def summarize_rows(*rows: tuple[str, int]) -> TableSummary:
    """Return what a table holds whose partitions have events with these numbers."""
    survey = TableSummary()
    for partition, number in rows:
        survey.add_row(partition, f"{number:019}", 0, 0)
    return survey


@pytest.mark.parametrize("ids", SETS)
def test_every_envelope_matches_its_row_key(ids: str) -> None:
    events = [row for row in read_entities(ids) if azure_format.parse_sequence_number(row["RowKey"])]
    assert events
    for row in events:
        event = azure_format.decode_event(row["payload"])
        assert (azure_format.to_partition_key(event.persistence_id), event.number) == (
            row["PartitionKey"],
            int(row["RowKey"]),
        )
        assert event.content.data.startswith(b'{"$id":"1","$type":"Witness.')


def test_id_comes_from_the_envelope_because_keys_are_ambiguous() -> None:
    assert azure_format.to_partition_key("a/$b") == azure_format.to_partition_key("a$/b")
    assert [
        azure_format.guess_persistence_id(azure_format.to_partition_key(name)) for name in ("a$b", "a/b", "plain")
    ] == [
        "a$b",
        "a/b",
        "plain",
    ]


@given(st.binary(max_size=40))
def test_invalid_envelope_is_rejected(data: bytes) -> None:
    try:
        azure_format.decode_event(data)
    except (OperationError, UnicodeDecodeError):
        return
    assert data.count(b"\x1a")


@given(IDS, st.integers(0, 10**18))
def test_blob_is_matched_by_its_exact_name(persistence_id: str, number: int) -> None:
    name = f"snapshot-{azure_format.quote(persistence_id, safe='')}-{number:019}"
    expected = SnapshotBlob(name, persistence_id, number, 7)
    assert azure_format.parse_snapshot_blob(name, "", {"timestamp": "7"}) == expected
    assert azure_format.parse_snapshot_blob(f"there/{name}", "/there/", {"Timestamp": "7"}) == SnapshotBlob(
        f"there/{name}", persistence_id, number, 7
    )
    assert azure_format.parse_snapshot_blob(f"elsewhere/{name}", "there", {}) is None


def test_id_that_is_a_prefix_recovers_a_newer_foreign_snapshot() -> None:
    blobs = [
        SnapshotBlob("", "account-2", 3, 1),
        SnapshotBlob("", "account-20", 5, 1),
        SnapshotBlob("", "b", 9, 1),
        SnapshotBlob("", "bc", 4, 1),
    ]
    assert azure_format.find_snapshot_id_collisions(["account-2", "account-20", "b", "bc", "a", "c"], blobs) == {
        "account-2": "account-20",
        "a": "account-20",
    }


def test_tagged_event_with_a_slash_in_its_id_is_half_written() -> None:
    survey = TableSummary()
    survey.add_row("q$b", f"{1:019}", 0, 0, "account")
    survey.add_row("q$$b", f"{1:019}", 0, 0, "account")
    assert survey.half_written == {"q$b"}


def test_adjacent_new_streams_are_read_together_and_indexes_are_skipped() -> None:
    survey = summarize_rows(("a", 1), ("b", 1), ("b", 2), ("bb", 5), ("c", 1), ("c", 2), ("d", 1), ("f", 1), ("g", 1))
    assert azure_format.plan_partition_queries(survey, {"c": 1}) == [
        PartitionQuery("a", "a"),
        PartitionQuery("b", "bb"),
        PartitionQuery("c", "c", 1),
        PartitionQuery("d", "d"),
        PartitionQuery("f", "g"),
    ]
    assert azure_format.plan_partition_queries(survey, dict.fromkeys(("a", "b", "bb", "c", "d", "f", "g"), 9)) == []
    assert PartitionQuery("it's", "it's", 3).odata_filter == (
        "PartitionKey eq 'it''s' and RowKey gt '0000000000000000003' and RowKey lt ':'"
    )


@given(st.data())
def test_every_missing_event_is_read(data: st.DataObject) -> None:
    """Whatever PostgreSQL has of whichever actors: the reads give all the others."""
    account, survey = SMALL, TableSummary()
    for row in account.read_row_keys(azure_format.build_key_range_filters()):
        survey.add_row(row.partition, row.key, row.highest, row.ticks, row.tags)
    reached = data.draw(st.dictionaries(st.sampled_from(sorted(survey.actors)), st.integers(0, 10)))
    wanted = {
        (row.partition, row.key)
        for row in account.read_row_keys(azure_format.build_key_range_filters())
        if azure_format.parse_sequence_number(row.key) > reached.get(row.partition, 0)
    }
    given_back = [
        (row.partition, row.key)
        for row in account.read_rows(one.odata_filter for one in azure_format.plan_partition_queries(survey, reached))
    ]
    assert wanted <= set(given_back)
    assert len(given_back) == len(set(given_back))


@given(
    st.lists(st.sampled_from(["a", "account-0011", "eventTagIdx-x", "räum", "s$$b", "z", "it's"])), st.integers(1, 9)
)
def test_key_filters_cover_every_row_once_and_in_order(partitions: list[str], number: int) -> None:
    whole = [row for row in SMALL.read_row_keys(["PartitionKey ge ''"]) if row.partition != "allPersistenceIdsIdx"]
    assert list(SMALL.read_row_keys(azure_format.build_key_range_filters(partitions, number))) == whole


def test_pending_archive_counts_only_if_it_leaves_no_gap() -> None:
    survey = summarize_rows(("a", 1), ("a", 9), ("b", 5), ("b", 6), ("c", 3))
    proofs = [EventChecksum("a", 4, 6, 3, ""), EventChecksum("b", 5, 6, 2, ""), EventChecksum("c", 3, 3, 1, "")]
    assert azure_format.compute_resume_seq_numbers({"a": 2}, proofs, survey) == {"a": 2, "b": 6, "c": 3}
    assert azure_format.compute_resume_seq_numbers({"a": 3}, proofs, survey)["a"] == 6


@given(st.lists(st.tuples(IDS, st.integers(0), st.text(st.sampled_from("\\\t\n\rtnr"))), min_size=1))
def test_copy_rows_round_trip(rows: list[tuple[str, int, str]]) -> None:
    lines = b"".join(azure_format.encode_copy_row(row) for row in rows)
    found = list(azure_format.decode_copy_rows(line + b"\n" for line in lines.split(b"\n")[:-1]))
    assert [(a, int(b), c) for a, b, c in found] == rows


class FakeModule:
    """What the module akka_azure_migrate is given, in check mode."""

    check_mode = True

    def __init__(self, directory: Path) -> None:
        self.params = {
            "connection_string": "x", "account": None, "table": "t", "container": "c", "snapshots_dir": "",
            "mapping": "default", "known": {}, "accept_adapters": False, "directory": str(directory), "part": 50,
        }  # fmt: skip


def test_check_mode_counts_and_writes_no_archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    account = RecordedAccount.of("plain")
    monkeypatch.setattr(akka_azure_migrate, "StorageAccount", lambda _settings: contextlib.nullcontext(account))
    found = akka_azure_migrate.run(FakeModule(tmp_path / "azure"))
    assert found["events"] == len([row for row in account.table if azure_format.parse_sequence_number(row.key)]) > 0
    assert found["snapshots"] == len(account.container) > 0
    assert account.asked == 0
    assert list(tmp_path.iterdir()) == []


def test_playbook_changes_nothing_in_check_mode() -> None:
    """Every task that writes is left out, and none but the question to PostgreSQL runs as in a real run."""
    root = Path(__file__).resolve().parents[3]
    plays = yaml.safe_load((root / "playbooks/akka_azure_migrate.yml").read_text(encoding="utf-8"))
    asking = {
        "Query the existing journal in PostgreSQL",
        "Read new events and snapshots from Azure",
        "Show a summary of the Azure data",
    }
    steps = [task for play in plays for task in play.get("tasks", [])]
    steps += [play for play in plays if play.get("vars", {}).get("__restorer")]
    assert {step["name"] for step in steps if step.get("when") != "not ansible_check_mode"} == asking
    assert [step["name"] for step in steps if step.get("check_mode") is False] == [
        "Query the existing journal in PostgreSQL"
    ]
