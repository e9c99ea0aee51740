# SPDX-License-Identifier: Apache-2.0
"""The start check lets a member start while another one is the leader, so that Patroni can repair it."""

from __future__ import annotations

import json
from types import SimpleNamespace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry

LEADER_URL = "https://198.18.0.4:8008"
KEYS = {
    "initialize": "7",
    "leader": "node4",
    "status": '{"optime": 900}',
    "members/node4": json.dumps({"api_url": f"{LEADER_URL}/patroni"}),
}


@pytest.fixture
def check(load, monkeypatch, tmp_path):
    """Run the check on a former primary that has no WAL, with the given peers."""
    program = load("patroni_start_check")
    entries = {key: KeyEntry(value) for key, value in KEYS.items()}
    monkeypatch.setattr(
        program.agent, "connect_to_etcd_keyspace", lambda *_: SimpleNamespace(get_by_prefix=lambda _: entries)
    )
    monkeypatch.setattr(
        program, "query_patroni_member", lambda _, url: {"role": "primary"} if url == LEADER_URL else {}
    )
    (tmp_path / "global").mkdir()
    (tmp_path / "global/pg_control").write_bytes(program.PG_CONTROL_LAYOUT.pack(7, program.SHUT_DOWN))
    return lambda peers: program.find_start_blocker({"name": "node1"}, peers, program.DataDirectory(str(tmp_path)))


def test_member_whose_wal_disk_was_replaced_starts(check, tmp_path):
    (tmp_path / "pg_wal").symlink_to(tmp_path / "lost")
    assert check({"node4": LEADER_URL}) == ""


@pytest.mark.parametrize("name", ["node2", "node4"], ids=["added", "renumbered"])
def test_leader_is_found_if_the_inventory_changed_while_the_member_was_down(check, tmp_path, name):
    (tmp_path / "pg_wal").mkdir()
    assert check({name: "https://198.18.0.2:8008"}) == ""
