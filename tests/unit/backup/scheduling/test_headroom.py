# SPDX-License-Identifier: Apache-2.0
"""Jobs on a database host stop before they take the databases' resources, and run on only one host."""

from __future__ import annotations

import shutil
import signal
import socket
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context, headroom
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError

GIB = 1 << 30


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    usage = SimpleNamespace(total=100 * GIB, free=30 * GIB)
    monkeypatch.setattr(shutil, "disk_usage", lambda _path: usage)
    return usage


def build_context(directory: Path, *data_dirs: Path | str) -> context.BackupContext:
    return context.BackupContext({"backup_dir": str(directory), "data_dirs": [str(path) for path in data_dirs]})


@pytest.mark.usefixtures("disk")
def test_space_is_reserved_only_on_a_file_system_with_live_data(tmp_path: Path) -> None:
    shared = build_context(tmp_path, tmp_path / "not/yet/created")
    headroom.require_headroom(shared, 20 * GIB)
    with pytest.raises(OperationError, match=r"needs 21.* GiB and 10.* GiB is reserved"):
        headroom.require_headroom(shared, 21 * GIB)
    for separate in (build_context(tmp_path), build_context(tmp_path, "/proc")):
        headroom.require_headroom(separate, 29 * GIB)


def test_running_job_is_stopped_when_the_disk_fills(tmp_path: Path, disk: SimpleNamespace) -> None:
    with (
        pytest.raises(OperationError, match="reserved"),
        headroom.protect_databases(build_context(tmp_path, tmp_path), uses_memory=False),
    ):
        disk.free = GIB
        time.sleep(30)  # The limit must interrupt this.
    assert signal.getitimer(signal.ITIMER_REAL) == (0, 0)


@pytest.mark.usefixtures("disk")
def test_only_a_drill_is_stopped_by_a_memory_shortage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(headroom, "read_memory_headroom", lambda _minimum: -1)
    headroom.require_headroom(build_context(tmp_path, tmp_path))
    with pytest.raises(OperationError, match="memory"):
        headroom.require_headroom(build_context(tmp_path, tmp_path), uses_memory=True)


@pytest.mark.parametrize(
    ("candidates", "expected"),
    [(["127.0.0.2", ""], "127.0.0.2"), (["", "127.0.0.2"], "127.0.0.2"), (["127.0.0.3", ""], "")],
)
def test_jobs_run_on_the_first_member_that_accepts_connections(candidates: list[str], expected: str) -> None:
    with socket.create_server(("127.0.0.2", 0)) as server:
        config = {"candidates": candidates, "postgresql": {"port": server.getsockname()[1]}}
        assert context.find_first_running_member(context.BackupContext(config)) == expected
