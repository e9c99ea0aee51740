# SPDX-License-Identifier: Apache-2.0
"""The agent that points a replica at a new leader, with fake etcd and PostgreSQL."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry

MEMBERS = {f"members/node{n}": json.dumps({"conn_url": f"postgres://[fd00::1{n}]:5433/postgres"}) for n in (1, 2, 3)}
WELCOME = ("replicas", 0)


class FakeKeyspace:
    """Keys that are read once, and a watch that gives what is written then."""

    def __init__(self, leader: str, written: list[str]) -> None:
        self._leader, self._written = leader, written

    def get(self, name: str) -> KeyEntry | None:
        held = {"leader": self._leader, **MEMBERS}.get(name)
        return KeyEntry(held) if held else None

    @contextlib.contextmanager
    def watch(self, name: str, idle: float) -> Iterator[Iterator[KeyEntry | None]]:
        assert name == "leader"
        yield (KeyEntry(leader) if leader else None for leader in self._written)


@pytest.fixture(name="program")
def _program(load: Callable[[str], ModuleType]) -> ModuleType:
    return load("patroni_follow")


@pytest.fixture(name="followed")
def _followed(program: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Any:
    """Return whom the server is pointed to by watches, one after the other, each a leader at first and what is written then."""

    def run(*watches: tuple[str, list[str]], **config: Any) -> list[tuple[str, int]]:
        (tmp_path / "config.yml").write_text(json.dumps({"name": "node3", **config}))
        reported: list[tuple[str, int]] = []
        monkeypatch.setattr(program.agent, "CONFIG_PATH", tmp_path / "config.yml")
        monkeypatch.setattr(program, "repoint_replica", lambda _server, host, port: reported.append((host, port)))
        monkeypatch.setattr(program, "write_wal_for_new_replicas", lambda _server, _known: reported.append(WELCOME))
        follower = program.LeaderWatcher({})
        for leader, written in watches:
            monkeypatch.setattr(follower, "_keys", None)
            store = FakeKeyspace(leader, written)
            monkeypatch.setattr(program.agent, "connect_to_etcd_keyspace", lambda *_words, store=store: store)
            follower.watch()
        return reported

    return run


def test_replica_switches_to_a_new_leader_immediately(followed: Any) -> None:
    assert followed(("node1", ["", "node2"])) == [("fd00::12", 5433)]


def test_initial_leader_is_left_to_patroni(followed: Any) -> None:
    assert followed(("node1", ["node1", "", "node1"])) == []
    assert followed(("", ["node1"])) == []


def test_leader_change_between_two_watches_is_detected(followed: Any) -> None:
    assert followed(("node1", []), ("node2", [])) == [("fd00::12", 5433)]


def test_leader_only_writes_wal_for_new_replicas(followed: Any) -> None:
    assert followed(("node1", ["", "node3"])) == [WELCOME]


def test_replica_with_a_custom_upstream_is_unchanged(followed: Any) -> None:
    assert followed(("node1", ["node2"]), tags={"replicatefrom": "node1"}) == []
    assert followed(("node1", ["node2"]), tags={"replicatefrom": ""}) == [("fd00::12", 5433)]


def test_certificates_and_passwords_are_reloaded_after_an_error(
    program: ModuleType, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "config.yml").write_text(json.dumps({"name": "node3"}))
    monkeypatch.setattr(program.agent, "CONFIG_PATH", tmp_path / "config.yml")
    stores: list[FakeKeyspace] = []

    def fail(_name: str) -> None:
        raise EtcdError("etcd", "no")

    def keys_of(*_words: object) -> FakeKeyspace:
        stores.append(FakeKeyspace("node1", []))
        if len(stores) == 1:
            monkeypatch.setattr(stores[0], "get", fail)
        return stores[-1]

    monkeypatch.setattr(program.agent, "connect_to_etcd_keyspace", keys_of)
    follower = program.LeaderWatcher({})
    with pytest.raises(EtcdError):
        follower.watch()
    follower.watch()
    follower.watch()
    assert len(stores) == 2


def test_files_are_replaced_only_if_the_upstream_differs(program: ModuleType, tmp_path: Path) -> None:
    conf, passfile = tmp_path / "postgresql.conf", tmp_path / "pgpass"
    conf.write_text(f"primary_conninfo = 'user=r passfile={passfile} host=192.0.2.1 port=5432'\n")
    passfile.write_text("192.0.2.1:5432:*:r:secret\n")
    assert program.rewrite_upstream_config(str(conf), "192.0.2.2", 5432)
    assert "host=192.0.2.2 port=5432" in conf.read_text()
    assert passfile.read_text() == "192.0.2.2:5432:*:r:secret\n"
    assert passfile.stat().st_mode & 0o777 == 0o600
    assert not program.rewrite_upstream_config(str(conf), "192.0.2.2", 5432)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["pgpass", "postgresql.conf"]
