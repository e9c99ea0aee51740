# SPDX-License-Identifier: Apache-2.0
"""The fencing agent reads the leader's name from etcd, but its address from the local settings."""

from __future__ import annotations

import socket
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


def test_host_that_accepts_or_refuses_a_connection_is_reachable(load: Callable[[str], ModuleType]) -> None:
    is_host_reachable = load("patroni_fencing").is_host_reachable
    with socket.create_server(("127.0.0.1", 0)) as listening, socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        assert is_host_reachable("127.0.0.1", [listening.getsockname()[1]], 5)
        assert is_host_reachable("127.0.0.1", [refusing.getsockname()[1]], 5)


def test_host_that_drops_connection_requests_is_unreachable(load: Callable[[str], ModuleType]) -> None:
    # Linux drops further requests once the listen backlog is full.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        assert not load("patroni_fencing").is_host_reachable("127.0.0.1", [full.getsockname()[1]] * 2, 0.2)
