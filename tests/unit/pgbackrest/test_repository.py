# SPDX-License-Identifier: Apache-2.0
"""What is read out of pgBackRest's answer, and when a replica may be made of a backup."""

from __future__ import annotations

import json

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import repository
from hypothesis import given
from hypothesis import strategies as st

from .answers import SYSTEM, build_backup, build_info_output


@given(st.integers(min_value=0, max_value=2**64 - 1))
def test_lsn_round_trips(position):
    assert repository.parse_lsn(repository.format_lsn(position)) == position


@pytest.mark.parametrize("text", ["", "0", "0/", "/0", "x/1", "0/123456789", "-1/0", "0/ 1", "+1/0"])
def test_invalid_lsn_is_rejected(text):
    with pytest.raises(ValueError, match="not an LSN"):
        repository.parse_lsn(text)


@pytest.mark.parametrize(("history", "older"), [([], False), ([15], True), ([15, 17], False), ([15, 17, 15], True)])
def test_stanza_can_be_upgraded_again_after_a_rollback(history, older):
    clusters = [
        {"repo-key": 1, "id": place, "system-id": one, "version": str(one)} for place, one in enumerate(history)
    ]
    assert (
        repository.parse_pgbackrest_info(json.dumps([{"name": "lab", "db": clusters}]), "lab").has_older_major_version(
            "17"
        )
        == older
    )


def test_info_output_is_parsed():
    stanza = repository.parse_pgbackrest_info(build_info_output([build_backup("20260101-000000F", stop=100)]), "lab")
    assert [(item.label, item.kind, item.stop, item.stop_timeline) for item in stanza.backups] == [
        ("20260101-000000F", "full", 100, 1)
    ]
    assert stanza.backups[0].system_identifier == SYSTEM
    assert (stanza.uninitialized_repositories, stanza.repository_errors) == ([], {})
    assert list(stanza.archive_directories) == ["17-1"]


def test_missing_stanza_is_distinguished_from_a_wrong_passphrase():
    found = json.loads(build_info_output([]))
    found[0]["repo"] = [
        {"key": 1, "status": {"code": 1, "message": "missing stanza path"}},
        {"key": 2, "status": {"code": 99, "message": "other"}},
        {"key": 3, "status": {"code": 2, "message": "no valid backups"}},
    ]
    stanza = repository.parse_pgbackrest_info(json.dumps(found), "lab")
    assert (stanza.uninitialized_repositories, stanza.repository_errors) == ([1], {2: "other"})


def test_unescaped_control_characters_in_a_status_are_accepted():
    found = json.loads(build_info_output([]))
    found[0]["repo"] = [{"key": 1, "status": {"code": 99, "message": "BYTES"}}]
    assert repository.parse_pgbackrest_info(json.dumps(found).replace("BYTES", "\x01"), "lab").repository_errors == {
        1: "\x01"
    }


@pytest.mark.parametrize("text", ["", "{}", "[]", "[1]", '[{"name": "lab", "repo": [{}]}]'])
def test_invalid_info_output_is_rejected(text):
    with pytest.raises(OperationError):
        repository.parse_pgbackrest_info(text, "lab")


def test_newest_backup_excludes_those_with_errors():
    stanza = repository.parse_pgbackrest_info(
        build_info_output([build_backup("A", stop=1), build_backup("B", stop=2, error=True)]), "lab"
    )
    assert repository.find_newest_backup(stanza.backups).label == "A"


@pytest.mark.parametrize(
    ("backups", "system", "timeline", "reason"),
    [
        ([], SYSTEM, 1, "no backup"),
        ([build_backup("A", stop=1)], SYSTEM, 1, ""),
        ([build_backup("A", stop=1)], SYSTEM, 2, "timeline 1, but the primary is on 2"),
        ([build_backup("A", stop=1)], SYSTEM + 1, 1, "belongs to cluster"),
        ([build_backup("A", stop=1), build_backup("B", stop=2, timeline=2)], SYSTEM, 2, ""),
    ],
)
def test_replica_is_created_only_from_a_backup_on_the_current_timeline(backups, system, timeline, reason):
    found = repository.explain_unusable_backup(
        repository.parse_pgbackrest_info(build_info_output(backups), "lab"), system, timeline
    )
    assert reason in found if reason else found == ""


@pytest.mark.parametrize(
    ("changes", "expected"),
    [({}, True), ({"timeline": 1}, False), ({"type": "diff"}, False), ({"database": {"id": 0, "repo-key": 1}}, False)],
    ids=["current", "before a restore", "differential", "before an upgrade"],
)
def test_only_a_full_backup_of_the_newest_timeline_is_current(changes, expected):
    backup = build_backup("first", stop=1, **{"timeline": 3, **changes})
    assert repository.has_current_full_backup(build_info_output([backup], "00000003000000000000000F")) is expected
    assert not repository.has_current_full_backup(build_info_output([backup], None))
