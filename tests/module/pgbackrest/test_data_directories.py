# SPDX-License-Identifier: Apache-2.0
"""Data, WAL and tablespace directories are set aside and put back on a real file system, whenever that is interrupted."""

from __future__ import annotations

import fcntl
import itertools
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import data_directories
from support.servers.run_module import fail_module, finish, run_module, start

pytestmark = [pytest.mark.test, pytest.mark.skipif(os.geteuid() != 0, reason="changes owners")]
PREVIEW = {"sources": "[]", "restore": {"request": {"type": "unknown", "target": ""}}}
OWNER, SUFFIX = "nobody", ".before-1"


class KilledError(Exception):
    """Stands for a kill."""


@pytest.fixture
def root() -> Iterator[Path]:
    """A directory of root with a data directory, its WAL and a tablespace."""
    with tempfile.TemporaryDirectory() as name:
        path = Path(name)
        path.chmod(0o755)
        for directory in ("data/pg_tblspc", "wal", "space"):
            (path / directory).mkdir(parents=True)
            (path / directory.partition("/")[0] / "file").write_text("original")
        (path / "data/pg_wal").symlink_to(path / "wal")
        (path / "data/pg_tblspc/1").symlink_to(path / "space")
        subprocess.run(["chown", "--recursive", OWNER, *path.iterdir()], check=True)
        yield path


def directories(root: Path) -> data_directories.DataDirectories:
    data = str(root / "data")
    return data_directories.DataDirectories(
        data, {data: "", **data_directories.find_linked_directories(data)}, SUFFIX, OWNER
    )


def contents(root: Path) -> dict[Path, str]:
    return {
        path: os.readlink(path) if path.is_symlink() else path.read_text() if path.is_file() else path.owner()
        for path in root.rglob("*")
    }


def interrupt(action: Callable[[], None], calls: int, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Run an action until it has changed the file system this often. Returns whether it finished."""
    counter = itertools.count()

    def limited(function: Callable[..., object]) -> Callable[..., object]:
        def call(*arguments: object, **options: object) -> object:
            if next(counter) >= calls:
                raise KilledError
            return function(*arguments, **options)

        return call

    with monkeypatch.context() as patch:
        for name in ("rename", "replace", "mkdir", "rmdir", "unlink", "symlink", "chown"):
            patch.setattr(os, name, limited(getattr(os, name)))
        try:
            action()
        except KilledError:
            return False
    return True


@pytest.mark.parametrize("mounted", [False, True], ids=["renamed", "copied"])
def test_original_returns_after_any_interruption(root: Path, monkeypatch: pytest.MonkeyPatch, mounted: bool) -> None:
    monkeypatch.setattr(data_directories, "is_mount_point", lambda path: mounted)
    original, instance = contents(root), directories(root)
    for calls in itertools.count():
        finished = interrupt(lambda: instance.move_originals_aside(()), calls, monkeypatch)
        if calls % 2:
            instance.move_originals_aside(())
            assert list((root / "space").iterdir()) == []
            assert (root / f"data{SUFFIX}/pg_tblspc/1").resolve() == root / f"space{SUFFIX}"
            (root / "data/restored").touch()
        interrupt(instance.move_originals_back, calls // 2, monkeypatch)
        instance.move_originals_back()
        assert contents(root) == original, calls
        if finished and calls > 40:
            break


def test_cleanup_finds_everything_that_was_kept(root: Path) -> None:
    instance = directories(root)
    instance.move_originals_aside(())
    for path in data_directories.list_pre_restore_directories(str(root / "data"), {}):
        instance.delete_directory(path)
    assert sorted(path.name for path in root.iterdir()) == ["data", "space", "wal"]


def test_too_little_disk_space_is_rejected(root: Path) -> None:
    directories(root).require_space_and_ownership(1 << 20, keep=True, declared=())
    with pytest.raises(OperationError, match=r"MiB free.*restore_delta=true"):
        directories(root).require_space_and_ownership(shutil.disk_usage(root).total, keep=True, declared=())


def test_tablespace_of_another_user_is_rejected(root: Path) -> None:
    os.chown(root / "space", 0, 0)
    with pytest.raises(OperationError, match="not owned by nobody"):
        directories(root).require_space_and_ownership(0, keep=True, declared=())


def test_step_waits_for_one_that_a_killed_run_left_behind(tmp_path: Path) -> None:
    descriptor = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    settings = {"name": "a", "stanza": "lab", "data_dir": "/nowhere", "bin_dir": "/nowhere", "version": "17"}
    options = {"step": "inspect", "settings": settings | {"state_dir": str(tmp_path), "timeout": 1}}
    attached = start("_pgbackrest_restore", {**options, "settings": options["settings"] | {"attaches": True}})
    assert "To stop it, run cancel.yml" in fail_module("_pgbackrest_restore", options)
    # disaster_recovery.yml previews the restore before it attaches.
    assert run_module("_pgbackrest_restore", {**options, "step": "preview", **PREVIEW})["problem"]
    assert attached.poll() is None
    os.close(descriptor)
    assert finish(attached)["host"]["name"] == "a"
