# SPDX-License-Identifier: Apache-2.0
"""Run all status queries in one process against real and unreachable servers."""

from __future__ import annotations

import json
import os
import threading
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status.queries import run_queries
from support.servers.archived_cluster import run_archived_cluster
from support.servers.etcd_servers import EtcdCluster
from support.servers.ports import free_ports
from support.servers.run_module import fail_module, run_module
from support.servers.valkey_servers import ValkeyServers

pytestmark = pytest.mark.test


def run_status_module(**questions: dict[str, Any]) -> dict[str, Any]:
    """Return the answers. Parameters: options of each question; `candidates` among them."""
    asked = {
        name: {"candidates": options.pop("candidates", [{}]), "options": options} for name, options in questions.items()
    }
    return run_module("_status", {"questions": json.dumps(asked)})["answers"]


def test_failed_query_does_not_affect_the_others(tmp_path: Path) -> None:
    (silent,) = free_ports(1)
    etcd = EtcdCluster(tmp_path)
    try:
        etcd.bootstrap(["n1"])
        files = {"ca_cert": etcd.connection.ca_cert, "client_cert": etcd.connection.client_cert}
        with ValkeyServers("8.1", 2, secure=True) as valkey:
            nodes = [{"host": "127.0.0.1", "port": port} for port in (silent, *valkey.ports)]
            reported = run_status_module(
                etcd={"endpoints": list(etcd.clients.values()), **files},
                valkey={**valkey.login, "candidates": nodes},
                haproxy={"socket": str(tmp_path / "nowhere.sock")},
                served={"endpoints": [], "ca_cert": files["ca_cert"]},
                programs={"names": ["no-such-program"]},
            )
    finally:
        etcd.close()
    assert [member["name"] for member in reported["etcd"]["result"]["cluster"]["members"]] == ["n1"]
    assert reported["valkey"]["answered_by"] == f"127.0.0.1:{valkey.ports[0]}"
    assert [node["port"] for node in reported["valkey"]["result"]["nodes"]] == [valkey.ports[0]]
    (error,) = reported["valkey"]["errors"]
    assert error.startswith(f"127.0.0.1:{silent}: ")
    assert reported["haproxy"] == {
        "answered_by": "", "errors": [f"{tmp_path}/nowhere.sock: No such file or directory"], "result": {},
    }  # fmt: skip
    assert reported["served"]["result"] == {"problems": {}}
    assert reported["programs"]["result"]["no-such-program"]["exists"] is False


def test_invalid_options_are_rejected() -> None:
    asked = {"haproxy": {"candidates": [{}], "options": {"sockets": "/run/haproxy/admin.sock"}}}
    assert "sockets" in fail_module("_status", {"questions": json.dumps(asked)})


def test_backup_query_changes_the_user_only_while_no_other_query_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All threads share the effective user, so another query could not delete its own temporary files."""
    callers, change_user = set(), os.seteuid
    with run_archived_cluster() as cluster:
        (config := tmp_path / "backup.json").write_text(json.dumps(cluster.context.config))
        monkeypatch.setattr(os, "seteuid", lambda uid: (callers.add(threading.current_thread()), change_user(uid)))
        answer = run_queries({"backup": {"options": {"config": str(config)}, "candidates": [{}]}})["backup"]
    assert (answer["errors"], callers) == ([], {threading.main_thread()})
