# SPDX-License-Identifier: Apache-2.0
"""The drill's writers record every attempt, and its report finds the downtime and the lost writes in that record."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.failover_drill import workload
from ansible_collections.holdfast.persistence.plugins.module_utils.host import polling
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import parse_cluster_nodes
from ansible_collections.holdfast.persistence.plugins.modules import _failover_drill as module

pytestmark = pytest.mark.usefixtures("fake_clock")


class Server:
    """A set that rejects writes during an outage, given in seconds since its creation."""

    def __init__(self, outage: tuple[float, float] = (0, 0)) -> None:
        self.values: list[str] = []
        self.connections = 0
        self._outage, self._start = outage, polling.clock.now()

    def connect(self) -> Any:
        self.connections += 1
        return self

    def add(self, value: str) -> None:
        if self._outage[0] <= polling.clock.now() - self._start < self._outage[1]:
            raise OperationError("no primary")
        self.values.append(value)

    def read(self) -> list[str]:
        return self.values

    def close(self) -> None:
        self.connections -= 1


def record(path: Path, server: Server, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Write for ten seconds, and return the module's options."""
    route = workload.Route("pool", server.connect)
    monkeypatch.setattr(workload, "LIFETIME_SECONDS", 10)
    monkeypatch.setattr(workload, "list_routes", lambda _params: [route])
    with path.open("ab", buffering=0) as history:
        workload.write_values(route, history)
    return {"history": str(path), "routes": {"pool": []}, "seconds": 5}


def append_attempt(path: Path, problem: str = "", route: str = "pool") -> None:
    start = polling.clock.now() + 0.1
    with path.open("a") as history:
        print(json.dumps([route, -1, "last", start, start, problem]), file=history)


def test_report_has_the_outage_and_only_acknowledged_losses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    server = Server(outage=(2.05, 5.05))
    params = record(tmp_path / "history", server, monkeypatch)
    assert server.connections == 1
    append_attempt(tmp_path / "history")
    server.values = [*server.values[3:], "last"]
    assert module.measure_routes(params) == {"downtime": {"pool": 3.1}, "lost": {"pool": 3}}


def test_report_fails_if_the_writers_have_stopped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    params = record(tmp_path / "history", Server(), monkeypatch)
    with pytest.raises(OperationError, match=r"No write was acknowledged within 5 s through pool \(no response\)"):
        module.measure_routes(params)


def test_one_stalled_route_is_reported_with_its_error(tmp_path: Path) -> None:
    append_attempt(tmp_path / "history")
    append_attempt(tmp_path / "history", "timed out", "read_write")
    assert module.list_stalled_routes({"history": tmp_path / "history", "seconds": 5}) == ["read_write (timed out)"]


def test_route_without_any_attempt_is_not_overlooked(tmp_path: Path) -> None:
    append_attempt(tmp_path / "history")
    assert module.list_stalled_routes({"history": tmp_path / "history", "seconds": 5}, count=2)


def test_writer_stops_when_its_history_is_deleted(tmp_path: Path) -> None:
    server = Server()
    with (tmp_path / "history").open("ab") as history:
        (tmp_path / "history").unlink()
        workload.write_values(workload.Route("pool", server.connect), history)
    assert server.values == []


def test_incomplete_last_line_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "history").write_text('["pool", -1, "a", 1, 2, ""]\n["pool", -1, "b"')
    assert [one.value for one in workload.read_history(str(tmp_path / "history"))] == ["a"]


def test_every_shard_gets_one_key_even_with_a_single_slot() -> None:
    slots = ["0", "1-9000", "9001-16383"]
    lines = (f"id{n} 192.0.2.{n}:7001@17001 master - 0 0 {n} connected {one}" for n, one in enumerate(slots))
    view = parse_cluster_nodes("\n".join(lines))
    owners = [view.slot_owners[workload.compute_hash_slot(key.encode())] for key in workload.list_shard_keys(view)]
    assert sorted(owners) == ["id0", "id1", "id2"]
