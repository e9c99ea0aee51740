# SPDX-License-Identifier: Apache-2.0
"""Keys and leases in the format of etcd's JSON gateway."""

from __future__ import annotations

import base64
import contextlib
from collections.abc import Iterator
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry, Keyspace


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class FakeGateway:
    """Answers by path, and remembers what it was asked."""

    def __init__(self, **answers: Any) -> None:
        self._answers = answers
        self.asked: list[tuple[str, dict]] = []

    @contextlib.contextmanager
    def open_stream(self, path: str, body: dict, idle: float) -> Iterator[Iterator[dict]]:
        self.asked.append((path, body))
        yield iter(self._answers["watch"])

    def send_request(self, path: str, body: dict) -> dict:
        self.asked.append((path, body))
        answer = self._answers[path.rsplit("/", 1)[1]]
        if isinstance(answer, Exception):
            raise answer
        return answer


def create_keyspace(gateway: FakeGateway) -> Keyspace:
    return Keyspace(gateway, "/service/lab/")  # type: ignore[arg-type]


def test_key_is_read_with_its_lease() -> None:
    gateway = FakeGateway(
        range={"kvs": [{"key": encode("/service/lab/leader"), "value": encode("node1"), "lease": "77"}]}
    )
    assert create_keyspace(gateway).get("leader") == KeyEntry("node1", "77")
    assert gateway.asked == [("/v3/kv/range", {"key": encode("/service/lab/leader")})]


def test_missing_key_is_none_and_empty_prefix_has_no_entries() -> None:
    assert create_keyspace(FakeGateway(range={"header": {}})).get("leader") is None
    assert create_keyspace(FakeGateway(range={})).get_by_prefix("members/") == {}


def test_listed_keys_are_relative_to_the_prefix() -> None:
    gateway = FakeGateway(
        range={"kvs": [{"key": encode("/service/lab/guard/sick/node1"), "value": encode("full"), "lease": "0"}]}
    )
    assert create_keyspace(gateway).get_by_prefix("guard/sick/") == {"node1": KeyEntry("full")}
    assert gateway.asked[0][1]["range_end"] == encode("/service/lab/guard/sick0")


@pytest.mark.parametrize("there", [True, False])
def test_key_is_created_only_if_absent(there: bool) -> None:
    gateway = FakeGateway(txn={} if there else {"succeeded": True, "header": {"revision": "9"}})
    assert create_keyspace(gateway).create("guard/out", "node1", "77") is not there
    body = gateway.asked[0][1]
    assert body["compare"][0]["mod_revision"] == "0"
    assert body["success"][0]["request_put"]["lease"] == "77"


def test_renewal_reports_an_expired_lease() -> None:
    assert create_keyspace(FakeGateway(keepalive={"result": {"ID": "77", "TTL": "60"}})).renew_lease("77")
    assert not create_keyspace(FakeGateway(keepalive={"result": {"ID": "77"}})).renew_lease("77")


def test_revocation_ignores_only_an_expired_lease() -> None:
    create_keyspace(FakeGateway(revoke=EtcdError("e", "etcdserver: requested lease not found"))).revoke_lease("77")
    with pytest.raises(EtcdError):
        create_keyspace(FakeGateway(revoke=EtcdError("e", "etcdserver: leader changed"))).revoke_lease("77")


def test_watch_yields_later_changes() -> None:
    leader = {"key": encode("/service/lab/leader"), "value": encode("node2"), "lease": "78"}
    gone, taken = {"type": "DELETE", "kv": {"key": leader["key"]}}, {"kv": leader}
    gateway = FakeGateway(watch=[{"created": True}, {"events": [gone]}, {"events": []}, {"events": [taken, taken]}])
    with create_keyspace(gateway).watch("leader", 1) as changes:
        assert list(changes) == [None, KeyEntry("node2", "78"), KeyEntry("node2", "78")]
    assert gateway.asked == [("/v3/watch", {"create_request": {"key": leader["key"]}})]


@pytest.mark.parametrize("answers", [[], [{"canceled": True}]])
def test_failed_watch_is_an_error(answers: list[dict]) -> None:
    with (
        pytest.raises(EtcdError, match="failed to create a watch"),
        create_keyspace(FakeGateway(watch=answers)).watch("leader", 1),
    ):
        pass
