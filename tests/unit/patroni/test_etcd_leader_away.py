# SPDX-License-Identifier: Apache-2.0
"""The script that moves etcd leadership off the primary's host, with fake etcd and Patroni clients."""

from __future__ import annotations

from collections.abc import Callable
from types import ModuleType
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import UnreachableError
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import (
    PatroniError,
    UntrustedCertificateError,
)

HOSTS = ["192.0.2.11:2379", "192.0.2.12:2379", "192.0.2.13:2379"]
CONFIG = {
    "restapi": {"connect_address": "192.0.2.11:8008", "cafile": "ca", "certfile": "pem"},
    "etcd3": {"hosts": HOSTS, "cacert": "ca", "cert": "pem"},
}


class FakeEtcd:
    """Three members; down and learners name hosts. moves: (asked host, target)."""

    def __init__(self, leader: str, down: tuple[str, ...] = (), learners: tuple[str, ...] = ()) -> None:
        self.leader, self.down, self.learners = leader, down, learners
        self.moves: list[tuple[str, str]] = []

    def at(self, host: str, store: dict, password: str) -> Any:
        etcd = self
        assert password == "secret"
        if host in self.down:
            raise UnreachableError(host, "timed out")

        class Member:
            def send_request(self, path: str, body: dict | None = None) -> dict:
                if path == "/v3/maintenance/status":
                    return {"leader": etcd.leader, "header": {"member_id": host}, "isLearner": host in etcd.learners}
                assert path == "/v3/maintenance/transfer-leadership" and body is not None
                etcd.moves.append((host, body["targetID"]))
                return {}

        return Member()


@pytest.fixture
def program(monkeypatch: pytest.MonkeyPatch, load: Callable[[str], ModuleType]) -> ModuleType:
    module = load("etcd_leader_away")
    monkeypatch.setattr(module, "PAUSE_SECONDS", 0)
    return module


def move(program: ModuleType, etcd: FakeEtcd, config: dict | None = None) -> str:
    program.connect_to_etcd = etcd.at
    return program.move_etcd_leadership(config or CONFIG, "secret")


def test_leadership_moves_to_another_member(program: ModuleType) -> None:
    etcd = FakeEtcd(leader=HOSTS[0])
    assert move(program, etcd) == "moved etcd leadership from 192.0.2.11:2379 to 192.0.2.12:2379"
    assert etcd.moves == [(HOSTS[0], HOSTS[1])]


def test_own_member_on_loopback_is_not_a_candidate(program: ModuleType) -> None:
    etcd, loopback = FakeEtcd(leader=HOSTS[0]), "127.0.0.1:2379"
    program.connect_to_etcd = lambda host, *rest: etcd.at(HOSTS[0] if host == loopback else host, *rest)
    program.move_etcd_leadership({**CONFIG, "etcd3": {**CONFIG["etcd3"], "hosts": [loopback, *HOSTS]}}, "secret")
    assert etcd.moves == [(HOSTS[0], HOSTS[1])]


def test_unreachable_members_and_learners_are_skipped(program: ModuleType) -> None:
    etcd = FakeEtcd(leader=HOSTS[0], down=(HOSTS[1],))
    move(program, etcd)
    assert etcd.moves == [(HOSTS[0], HOSTS[2])]
    etcd = FakeEtcd(leader=HOSTS[0], learners=(HOSTS[1],))
    move(program, etcd)
    assert etcd.moves == [(HOSTS[0], HOSTS[2])]


def test_leader_on_another_host_is_unchanged(program: ModuleType) -> None:
    etcd = FakeEtcd(leader=HOSTS[2])
    assert move(program, etcd) == ""
    assert etcd.moves == []


def test_host_without_an_etcd_member_does_nothing(program: ModuleType) -> None:
    elsewhere = {**CONFIG, "restapi": {**CONFIG["restapi"], "connect_address": "[2001:db8::1]:8008"}}
    assert move(program, FakeEtcd(leader=HOSTS[0]), elsewhere) == ""


@pytest.mark.parametrize("hosts", [HOSTS[:1], ["127.0.0.1:2379", HOSTS[0]]])
def test_only_member_keeps_the_leadership(program: ModuleType, hosts: list[str]) -> None:
    etcd = FakeEtcd(leader=HOSTS[0])
    program.connect_to_etcd = lambda _host, *rest: etcd.at(HOSTS[0], *rest)
    assert program.move_etcd_leadership({**CONFIG, "etcd3": {**CONFIG["etcd3"], "hosts": hosts}}, "secret") == ""


def test_own_member_is_found_by_ipv6_address(program: ModuleType) -> None:
    hosts = ["[2001:db8::1]:2379", "[2001:db8::2]:2379"]
    config = {
        "restapi": {"connect_address": "[2001:db8::1]:8008"},
        "etcd3": {"hosts": hosts, "cacert": "ca", "cert": "pem"},
    }
    etcd = FakeEtcd(leader=hosts[0])
    move(program, etcd, config)
    assert etcd.moves == [(hosts[0], hosts[1])]


def test_missing_candidate_is_explained(program: ModuleType) -> None:
    etcd = FakeEtcd(leader=HOSTS[0], down=(HOSTS[1],), learners=(HOSTS[2],))
    with pytest.raises(
        OperationError, match=r"Cannot transfer etcd leadership: 192.0.2.12:2379: timed out; .* is a learner"
    ):
        move(program, etcd)


class FakePatroni:
    """Patroni's REST API that answers GET /leader with one status after the other; 0 is no answer. called: members that were woken."""

    url = "https://192.0.2.11:8008"
    called: list[str]

    def __init__(self, *answers: int) -> None:
        self.answers = list(answers)

    def get(self, path: str) -> Any:
        assert path == "/leader"
        status = self.answers.pop(0)
        if status != 200:
            raise PatroniError(self.url, "refused", "", status or None)
        return {}


@pytest.mark.parametrize(
    ("answers", "wait", "leads"), [((200,), 0, True), ((503,), 0, False), ((0,), 0, False), ((0, 503, 200), 60, True)]
)
def test_only_the_leader_acts(program: ModuleType, answers: tuple[int, ...], wait: int, leads: bool) -> None:
    patroni = FakePatroni(*answers)
    assert program.is_patroni_leader(patroni, wait) is leads
    assert patroni.answers == []


def test_unexpected_response_is_an_error(program: ModuleType) -> None:
    with pytest.raises(PatroniError, match="refused"):
        program.is_patroni_leader(FakePatroni(403), 0)


def test_untrusted_certificate_is_an_error(program: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    patroni = FakePatroni()

    def get(path: str) -> Any:
        raise UntrustedCertificateError(patroni.url, "the server certificate is not trusted", "")

    monkeypatch.setattr(patroni, "get", get)
    with pytest.raises(UntrustedCertificateError):
        program.is_patroni_leader(patroni, 60)


def test_only_the_other_members_are_woken(program: ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    woken = []

    class Member:
        def __init__(self, url: str) -> None:
            self.url = url or "https://192.0.2.11:8008"

        def get(self, path: str) -> Any:
            if path == "/config":
                return {"loop_wait": 5, "ttl": 20}
            names = {"node1": "192.0.2.11", "node2": "192.0.2.12", "node3": "192.0.2.13"}
            return {
                "members": [
                    {
                        "name": name,
                        "role": "replica",
                        "state": "streaming",
                        "host": host,
                        "port": 5432,
                        "api_url": f"https://{host}:8008/patroni",
                    }
                    for name, host in names.items()
                ]
            }

        def patch(self, path: str, body: dict) -> None:
            woken.append((self.url, path, body))
            raise PatroniError(self.url, "no answer", "")

    monkeypatch.setattr(program.agent, "create_patroni_client", lambda config, timeout, url="": Member(url))
    program.wake_patroni_peers(CONFIG)
    assert sorted(woken) == [(f"https://192.0.2.{end}:8008", "/config", {"loop_wait": 5}) for end in (12, 13)]
