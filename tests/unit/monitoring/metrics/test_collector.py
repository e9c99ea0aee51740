# SPDX-License-Identifier: Apache-2.0
"""Test holdfast-metrics on a healthy host, using the real evaluation and output code with stubbed responses."""

from __future__ import annotations

import importlib.util
import json
import os
import re
import socket
import sys
import threading
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.estimate import OperationProgress
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import parse_cluster
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import replication_check
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_state import (
    ServerState,
    WalSender,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    parse_cluster_nodes,
    parse_info,
)
from ansible_collections.holdfast.persistence.plugins.modules import _run_lock as run_lock
from support import ROOT
from support.plans import plan

MEMBERS = [
    {"name": "node1", "role": "leader", "state": "running", "host": "192.0.2.1", "port": 5432, "timeline": 1},
    {"name": "node2", "role": "quorum_standby", "state": "streaming", "host": "192.0.2.2", "port": 5432, "timeline": 1},
]
CONFIG = {"ttl": 20, "loop_wait": 5, "retry_timeout": 5, "synchronous_mode": "quorum"}
PATRONI = {"cluster": parse_cluster({"members": MEMBERS}), "config": CONFIG}
PRIMARY = ServerState(
    "node1",
    "192.0.2.1:5432",
    timeline=1,
    lsn=100,
    synchronous_standby_names='ANY 1 ("node2")',
    senders=(WalSender("node2", "streaming", "quorum", 100, 0.0),),
    xid_ages={"postgres": 7},
)
REPLICA = ServerState("node2", "192.0.2.2:5432", in_recovery=True, timeline=1, lsn=100, received_lsn=100)
ROUTE = {"balancer": "node1", "port": "read_write", "member": "node1", "replica": False, "error": "", "seconds": 0.01}


def declared() -> dict[str, Any]:
    """Return the PostgreSQL settings that the role writes for a member."""
    found = plan(monitoring_enabled=True)["monitoring"]["programs"][0]["settings"]["postgresql"]
    found["check"]["login_password"] = "password"
    return found


@pytest.fixture
def program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> ModuleType:
    """Return the agent, configured to write its findings to a temporary directory."""
    spec = importlib.util.spec_from_file_location(
        "holdfast_metrics", ROOT / "roles/monitoring/files/holdfast_metrics.py"
    )
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    monkeypatch.setitem(sys.modules, "holdfast_metrics", module)
    spec.loader.exec_module(module)
    monkeypatch.setattr(module, "FINDINGS", str(tmp_path / "findings.json"))
    return module


def settings(directory: Path, **parts: Any) -> dict[str, Any]:
    return {
        "host": "node1", "cluster": "test", "file": str(directory / "holdfast.prom"), "units": ["patroni.service"], "held": False,
        "certificates": str(directory), "certificate_days": [30, 7], "vip": "", "timing": "fast", "declared": {"ttl": 20}, **parts,
    }  # fmt: skip


def reported(program: ModuleType, directory: Path, collector: Any, answers: dict[str, Any]) -> dict[str, Any]:
    """Let the collector read these answers; return the findings that holdfast-check reads."""

    def reader(name: str) -> Any:
        return lambda: answers[name]

    collector._readers = [(name, 1, reader(name)) for name in answers]
    collector.collect()
    return json.loads((directory / "findings.json").read_text())


def test_a_healthy_host_has_no_finding(program: ModuleType, tmp_path: Path) -> None:
    collector = program.MetricsCollector(settings(tmp_path), "1.0.0")
    answers = {
        "units": [{"name": "patroni.service", "state": "active"}],
        "operation": {},
        "host": {"certificates": [{"file": "ca.crt", "days_left": 900}], "restarted_by": []},
        "patroni": PATRONI,
        "postgresql": PRIMARY,
        "replication": {"findings": [], "members": replication_check.summarize_servers([PRIMARY, REPLICA], None)},
        "routes": [ROUTE],
        "guard": {},
    }
    assert reported(program, tmp_path, collector, answers) == {"errors": {}, "findings": []}
    text = (tmp_path / "holdfast.prom").read_text()
    assert 'holdfast_postgresql_lag_bytes{member="node2"} 0\n' in text
    assert 'holdfast_route_member{port="read_write",member="node1"} 1\n' in text


def test_leader_host_checks_replication_as_configured_by_the_role(
    program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With real settings, by name, and the real rules: only servers and Patroni are made up."""
    desired = declared()
    values = {
        "members": [{"name": "node1", "host": "192.0.2.1", "port": 5432}],
        "patroni_urls": [],
        "synchronous_mode": "quorum",
    }
    desired["check"] |= values
    monkeypatch.setattr(replication_check, "read_server_states", lambda _clients, _database: [PRIMARY, REPLICA])
    readers = program.ComponentReaders(settings(tmp_path, postgresql=desired), {"patroni": PATRONI})
    answer = readers.check_replication()
    assert [member["lag_bytes"] for member in answer["members"]] == [None, 0]
    assert desired["check"]["client_cert"].endswith(f"/{desired['check']['login_user']}.pem")


VIEW = f"{'a' * 40} 192.0.2.1:7001@17001 myself,master - 0 0 1 connected 0-16383"
INFO = "used_memory:1000\r\nmaxmemory:2000\r\n"
SOUND = {
    "units": [{"name": "patroni.service", "state": "active"}],
    "operation": {},
    "patroni": PATRONI,
    "postgresql": PRIMARY,
    "valkey 7001": (7001, (parse_info(INFO), "ok", parse_cluster_nodes(VIEW))),
    "valkey 7002": (7002, None),
    "routes": [ROUTE],
    "guard": {},
}


@pytest.mark.parametrize(
    ("part", "answer", "lost"),
    [
        ("units", [{"name": "patroni.service"}], "holdfast_unit_active"),
        ("operation", {"id": "1"}, "holdfast_operation_running"),
        ("patroni", {"cluster": None, "config": {}}, ""),
        ("postgresql", None, "holdfast_postgresql_up"),
        ("valkey 7001", (7001, ({}, "ok", parse_cluster_nodes(VIEW))), 'holdfast_valkey_up{port="7001"}'),
        ("routes", [{"port": "read_write"}], "holdfast_route_up"),
        ("guard", [1], "holdfast_guard_out"),
        ("backup", [{"rule": "of another release"}], ""),
    ],
)
def test_malformed_result_affects_only_its_reader(
    program: ModuleType, tmp_path: Path, capsys: pytest.CaptureFixture[str], *, part: str, answer: Any, lost: str
) -> None:
    collector = program.MetricsCollector(settings(tmp_path), "1.0.0")
    names = {
        "holdfast_unit_active",
        "holdfast_postgresql_up",
        'holdfast_valkey_up{port="7001"}',
        "holdfast_route_up",
        "holdfast_guard_out",
    }
    for _turn in range(2):
        found = reported(program, tmp_path, collector, {**SOUND, part: answer})
        assert list(found["errors"]) == [part]
    text = (tmp_path / "holdfast.prom").read_text()
    assert f'holdfast_collect_failed{{part="{part}"}} 1\n' in text
    assert {name for name in names if f"\n{name}" not in text} == {lost} & names
    assert capsys.readouterr().err.count(f"{part}: unexpected response format") == 1

    assert reported(program, tmp_path, collector, SOUND if part in SOUND else {**SOUND, part: []})["errors"] == {}


def test_host_without_units_and_certificates_still_reports(program: ModuleType, tmp_path: Path) -> None:
    collector = program.MetricsCollector(settings(tmp_path), "1.0.0")
    assert reported(program, tmp_path, collector, {"guard": {}})["errors"] == {}


def serve(path: Path, answers: dict[str, str]) -> socket.socket:
    """Answer one client on a socket, each command by its last word. Returns the listening socket."""
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(path))
    listener.listen()

    def run() -> None:
        client, _address = listener.accept()
        with client, client.makefile("rb") as stream:
            while line := stream.readline():
                words = [stream.read(int(stream.readline()[1:]) + 2)[:-2].decode() for _word in range(int(line[1:]))]
                text = answers[words[-1]]
                client.sendall(f"{text}\r\n".encode() if text[0] in "+-" else f"${len(text)}\r\n{text}\r\n".encode())

    threading.Thread(target=run, daemon=True).start()
    return listener


def test_loading_valkey_server_does_not_hide_the_others(program: ModuleType, tmp_path: Path) -> None:
    well = {"secret": "+OK", "INFO": f"cluster_state:ok\r\n{INFO}", "NODES": VIEW}
    loading = "-LOADING Valkey is loading the dataset in memory"
    servers = {7001: {"secret": "+OK", "INFO": loading}, 7002: well, 7003: {"secret": "-WRONGPASS no such user"}}
    desired = {
        "servers": [[port, str(tmp_path / f"{port}")] for port in (*servers, 7004)],
        "username": "watcher",
        "password": "secret",
    }
    listeners = [serve(tmp_path / f"{port}", answers) for port, answers in servers.items()]
    collector = program.MetricsCollector(settings(tmp_path, valkey=desired), "1.0.0")
    collector._readers = [part for part in collector._readers if part[0].startswith("valkey ")]
    collector.collect()
    for listener in listeners:
        listener.close()
    text = (tmp_path / "holdfast.prom").read_text()
    up = dict(re.findall(r'^holdfast_valkey_up\{port="(\d+)"\} (\d)$', text, re.MULTILINE))
    assert up == {"7001": "0", "7002": "1", "7004": "0"}
    assert json.loads((tmp_path / "findings.json").read_text())["errors"] == {"valkey 7003": "WRONGPASS no such user"}


def test_hung_valkey_server_is_down(program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(program, "QUERY_SECONDS", 0.05)
    monkeypatch.chdir(tmp_path)
    readers = program.ComponentReaders(settings(tmp_path, valkey={"username": "admin", "password": "secret"}), {})
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind("silent")
        silent.listen(1)
        # The first ones wait for an answer, the others find the queue full.
        assert [readers.read_valkey_state(7001, "silent") for _attempt in range(4)] == [(7001, None)] * 4


def test_run_between_two_cycles_is_reported_for_a_minute(
    program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, note = str(tmp_path / "run.lock"), {"id": "1", "who": "root on desk (switchover.yml, process 47)"}
    monkeypatch.setattr(program, "RUN_LOCK", path)
    run_lock.acquire_lock(path, note, 60)
    os.unlink(path)
    assert program.read_run_lock() == note
    os.utime(f"{path}.begun", (0, 0))
    assert program.read_run_lock() == {}


def test_disruptions_are_reported_until_a_minute_after_their_last_renewal(
    program: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = tmp_path / "disruptions"
    monkeypatch.setattr(program, "DISRUPTIONS", str(directory))
    assert program.read_planned_disruptions() == {}
    directory.mkdir()
    for name in ("fd00%3A%3A2,valkey-server@7001.service", "node3,host"):
        (directory / name).write_text("1700000000\n")
    os.utime(directory / "node3,host", (0, 0))
    answers = {
        "disruptions": program.read_planned_disruptions(),
        "work": [OperationProgress("Moving slots", 10), OperationProgress("Waiting", 3)],
    }
    reported(program, tmp_path, program.MetricsCollector(settings(tmp_path), "1.0.0"), answers)
    found = re.findall(
        "^holdfast_disruption_start_timestamp_seconds(.*)", (tmp_path / "holdfast.prom").read_text(), re.MULTILINE
    )
    assert len(found) == 2
    assert any('service="slots"' in line for line in found)
    assert any('target="fd00::2"' in line and float(line.split()[-1]) == 1700000000 for line in found)


def test_long_operation_has_one_series_per_name(program: ModuleType, tmp_path: Path) -> None:
    pieces = [
        OperationProgress("Moving slots", 10, done=25, total=100),
        OperationProgress("Moving slots", 5),
        OperationProgress("Waiting", 3),
    ]
    reported(program, tmp_path, program.MetricsCollector(settings(tmp_path), "1.0.0"), {"work": pieces})
    assert set(re.findall("^holdfast_work_(.*)", (tmp_path / "holdfast.prom").read_text(), re.MULTILINE)) == {
        'seconds{operation="Moving slots"} 10',
        'done_ratio{operation="Moving slots"} 0.25',
        'left_seconds{operation="Moving slots"} 30',
        'seconds{operation="Waiting"} 3',
    }
