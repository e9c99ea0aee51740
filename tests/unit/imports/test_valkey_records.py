# SPDX-License-Identifier: Apache-2.0
"""The protocol, the address and the records of a Valkey import."""

from __future__ import annotations

import io
import tempfile
from pathlib import Path
from unittest import mock
from urllib.parse import quote

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.protocol import encode_command, read_reply
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey_import import planning, records
from hypothesis import given
from hypothesis import strategies as st

CHANGES = st.lists(
    st.tuples(st.booleans(), st.integers(-1, 1), st.sets(st.binary(max_size=1), min_size=1, max_size=3)), max_size=8
)


@given(st.lists(st.binary()), st.data())
def test_command_is_read_back_unless_it_is_cut_short(words: list[bytes], data: st.DataObject) -> None:
    encoded = encode_command(words)
    assert read_reply(io.BytesIO(encoded)) == words
    with pytest.raises(ConnectionError):
        read_reply(io.BytesIO(encoded[: data.draw(st.integers(0, len(encoded) - 1))]))


@given(CHANGES, st.integers(0, 15))
def test_owned_keys_survive_compaction_and_an_incomplete_record(
    changes: list[tuple[bool, int, set[bytes]]], written: int
) -> None:
    expected: set[tuple[int, bytes]] = set()
    with tempfile.TemporaryDirectory() as directory, mock.patch.object(records, "SPARE_ENTRIES", 2):
        path = Path(directory, "keys")
        for is_added, database, keys in changes:
            owned, pairs = records.OwnedKeys(str(path)), {(database, key) for key in keys}
            (owned.add if is_added else owned.remove)(database, keys)
            expected = expected | pairs if is_added else expected - pairs
            with path.open("ab") as stream:
                stream.write(encode_command(("+", 0, "never"))[:written])
        found = records.OwnedKeys(str(path)).by_database
    assert {(database, key) for database, keys in found.items() for key in keys} == expected


@given(st.text(min_size=1))
def test_any_password_can_be_given(password: str) -> None:
    address = planning.parse_source_url(f"rediss://:{quote(password, safe='')}@[::1]")
    assert (address.username, address.password, address.tls, repr(address)) == (None, password, True, "[::1]:6379")


@pytest.mark.parametrize(
    "url", ["cache:6379", "redis://:secret@cache/3", "redis://:secret@cache:port", "redis://:sec/ret@cache"]
)
def test_invalid_url_is_rejected_without_quoting_it(url: str) -> None:
    with pytest.raises(OperationError, match="import_source is not a URL") as caught:
        planning.parse_source_url(url)
    assert "sec" not in str(caught.value)


def test_missing_url_is_reported_as_missing() -> None:
    with pytest.raises(OperationError, match="import_source is not set"):
        planning.parse_source_url("")


def test_obstacles_are_found_in_the_totals_of_all_shards() -> None:
    info = {"run_id": "a", "role": "master", "master_repl_offset": "0", "used_memory": "600", "maxmemory": "1000"}
    old = {**info, "redis_version": "5.0.14", "db0": "keys=2,expires=0", "db1": "keys=1,expires=0"}
    source = planning.summarize_keyspace(
        [old, {**old, "redis_version": "8.0.2", "db0": "keys=3,expires=0,subexpiry=2"}]
    )
    target = planning.summarize_keyspace([{**info, "redis_version": "7.2.4", "valkey_version": "8.1.1"}])
    assert (source.keys, source.key_bytes, target.free_bytes) == ({0: 5, 1: 2}, 1200, 400)
    found = [*planning.find_lasting_obstacles(source, target, 1), *planning.find_initial_obstacles(source, target, -6)]
    assert [name for name, _message in found] == ["", "", "databases", "field_ttls", "memory", "clock"]
