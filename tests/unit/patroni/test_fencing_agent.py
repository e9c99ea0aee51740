# SPDX-License-Identifier: Apache-2.0
"""The fencing agent reads the leader's name from etcd, but its address from the local settings."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest


@pytest.mark.parametrize(
    ("leader", "address"),
    [("node2", "192.0.2.12"), ("node1", ""), ("192.0.2.99; reboot", "")],
    ids=["other", "self", "unknown"],
)
def test_only_declared_members_have_an_address(
    load: Callable[[str], ModuleType], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, leader: str, address: str
) -> None:
    program = load("patroni_fencing")
    config = tmp_path / "config.yml"
    config.write_text("name: node1")
    monkeypatch.setattr(program.agent, "CONFIG_PATH", str(config))
    fence = program.FencingAgent({"members": {"node1": "192.0.2.11", "node2": "192.0.2.12"}})
    found = program.fencing.LeaderLease(leader, "77")
    monkeypatch.setattr(fence, "_connect_to_etcd", lambda: None)
    monkeypatch.setattr(fence, "_read_leader", lambda _keys: found)
    assert fence._read_leader_address() == (found, address)
