# SPDX-License-Identifier: Apache-2.0
"""create-replica makes a copy visible only when it is complete, and deletes only what an earlier copy wrote."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

PROGRAM = Path(__file__).parents[3] / "roles/patroni/files/create-replica"
# Like pg_basebackup, this fails if its directories are in use.
COPY = 'mkdir "${2#*=}/global" wal && touch "${2#*=}/global/pg_control" wal/segment'


def create(directory: Path, then: str = "true") -> int:
    command = ["sh", str(PROGRAM), "wal", "sh", "-c", f"{COPY} && {then}", "sh", "--datadir=data"]
    return subprocess.run(command, cwd=directory, check=False).returncode


@pytest.mark.parametrize("failure", ["false", "kill -KILL $PPID"])
def test_copy_starts_again_after_a_failure(tmp_path: Path, failure: str) -> None:
    (tmp_path / "data").mkdir()
    assert create(tmp_path, failure) != 0
    assert not any((tmp_path / "data").iterdir())
    assert create(tmp_path) == 0
    assert (tmp_path / "data/global/pg_control").exists()
    assert {path.name for path in tmp_path.iterdir()} == {"data", "wal"}


def test_wal_of_an_earlier_data_directory_is_kept(tmp_path: Path) -> None:
    assert create(tmp_path) == 0
    (tmp_path / "data").rename(tmp_path / "earlier")
    assert [create(tmp_path), create(tmp_path)] == [1, 1]
    assert (tmp_path / "wal/segment").exists()


def test_data_directory_can_be_a_symbolic_link(tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "data").symlink_to("disk")
    assert create(tmp_path) == 0
    assert (tmp_path / "disk/global/pg_control").exists()


def test_canceled_copy_stops(tmp_path: Path) -> None:
    assert create(tmp_path, "kill $PPID && sleep 5 && touch survived") == 1
    assert create(tmp_path) == 0
    assert not (tmp_path / "survived").exists()


@pytest.mark.parametrize(
    ("is_approved", "then", "is_kept"), [(True, "true", True), (False, "true", False), (True, "false", False)]
)
def test_copy_of_a_restore_is_used_only_with_approval(
    tmp_path: Path, is_approved: bool, then: str, is_kept: bool
) -> None:
    (tmp_path / "data.incomplete").mkdir()
    (tmp_path / "data.incomplete/restored").touch()
    if is_approved:
        (tmp_path / "data.incomplete.json").touch()
    # After a failure, Patroni calls the next method.
    assert create(tmp_path, then) == 0 or create(tmp_path) == 0
    assert (tmp_path / "data/restored").exists() is is_kept
    assert {path.name for path in tmp_path.iterdir()} == {"data", "wal"}
