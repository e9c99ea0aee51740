# SPDX-License-Identifier: Apache-2.0
"""Watching a key in a real etcd cluster."""

from __future__ import annotations

import threading
import time

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import (
    EtcdClient,
    EtcdError,
    UnreachableError,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry, Keyspace
from support.servers.etcd_servers import EtcdCluster

pytestmark = pytest.mark.test


def test_watch_reports_changes_immediately_and_ends_when_idle(etcd: EtcdCluster) -> None:
    etcd.bootstrap(["a"])
    keys, writer = (Keyspace(EtcdClient(etcd.connection), "/service/lab/") for _each in range(2))
    keys.put("leader", "node1")
    lease = writer.grant_lease(60)

    def write() -> None:
        writer.delete("leader")
        writer.put("leader", "node2", lease)

    with keys.watch("leader", 15) as changes:
        assert keys.get("leader") == KeyEntry("node1")
        threading.Timer(0.3, write).start()
        assert next(changes, "nothing") is None
        assert next(changes, None) == KeyEntry("node2", lease)
    with keys.watch("leader", 1.5) as changes:
        begun = time.monotonic()
        assert list(changes) == []
        assert time.monotonic() - begun > 1.4


def test_watch_ends_when_the_server_stops(etcd: EtcdCluster) -> None:
    etcd.bootstrap(["a"])
    keys = Keyspace(EtcdClient(etcd.connection), "/service/lab/")
    with keys.watch("leader", 30) as changes:
        threading.Timer(0.3, etcd.stop, ["a"]).start()
        assert list(changes) == []
    with pytest.raises(UnreachableError), keys.watch("leader", 30):
        pass


def test_commit_applies_all_changes_or_none(etcd: EtcdCluster) -> None:
    etcd.bootstrap(["a"])
    keys = Keyspace(EtcdClient(etcd.connection), "/service/lab/")
    revision = keys.commit({"leader": 0}, {"leader": KeyEntry("node1"), "sync": KeyEntry("node2")})
    assert {entry.revision for entry in keys.get_by_prefix("").values()} == {revision}
    changes = {"leader": None, "sync": KeyEntry("node2")}
    with keys.watch_names(15) as names:
        assert not keys.commit({"leader": revision, "sync": revision - 1}, changes)
        assert keys.commit({"leader": revision, "sync": revision}, changes) > revision
        assert [next(names), next(names)] == ["leader", "sync"]
    assert keys.get_by_prefix("") == {"sync": KeyEntry("node2")}


def test_watch_without_a_login_is_an_error(etcd: EtcdCluster) -> None:
    etcd.bootstrap(["a"])
    client = EtcdClient(etcd.connection)
    client.send_request("/v3/auth/user/add", {"name": "root", "password": "secret"})
    client.send_request("/v3/auth/role/add", {"name": "root"})
    client.send_request("/v3/auth/user/grant", {"user": "root", "role": "root"})
    client.send_request("/v3/auth/enable")
    with pytest.raises(EtcdError, match="failed to create a watch"), Keyspace(client, "/service/lab/").watch_names(1):
        pass
