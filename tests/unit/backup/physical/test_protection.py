# SPDX-License-Identifier: Apache-2.0
"""The protected copy of a repository, the default retention, and the length of a lock."""

from __future__ import annotations

import datetime
import os
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import disk_space, expiry, snapshots
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context as contexts
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import clock
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.backup import count_lock_days
from hypothesis import given
from hypothesis import strategies as st

DAY = 86_400
FILES = {"backup/lab/backup.info": "catalog", "backup/lab/1F/bundle/1": "data", "archive/lab/17-1/wal": "wal"}


class BackupHost:
    """A repository, and a clock that advances by an hour for each snapshot."""

    def __init__(self, directory: Path) -> None:
        self.repository, self.snapshots = directory / "repository", directory / "snapshots"
        self.now = datetime.datetime(2027, 1, 1, tzinfo=datetime.UTC)
        entry = {"name": "main", "path": str(self.repository), "snapshot_path": str(self.snapshots), "snapshot_days": 7}
        self.context = contexts.BackupContext({"backup_dir": str(directory), "pgbackrest": {"repositories": [entry]}})
        for name, content in FILES.items():
            self.write(name, content)

    def write(self, name: str, content: str) -> None:
        (self.repository / name).parent.mkdir(parents=True, exist_ok=True)
        (self.repository / name).write_text(content)

    def take_snapshot(self, hours: int = 1) -> list[dict[str, str]]:
        """Return the files of every snapshot afterward."""
        self.now += datetime.timedelta(hours=hours)
        assert not snapshots.take_snapshots(self.context).skipped
        roots = map(Path, snapshots.list_snapshots(str(self.snapshots)).values())
        return [
            {str(one.relative_to(root)): one.read_text() for one in root.rglob("*") if one.is_file()} for root in roots
        ]


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> BackupHost:
    created = BackupHost(tmp_path)
    monkeypatch.setattr(clock, "get_utc_time", lambda: created.now)
    monkeypatch.setattr(contexts, "LOCKS", str(tmp_path / "locks"))
    monkeypatch.setattr(os, "sync", lambda: None)
    monkeypatch.setattr(snapshots, "find_first_nonroot_owner", lambda _path: 0)
    monkeypatch.setattr(disk_space, "MAX_RESERVED_BYTES", 0)
    return created


def test_overwritten_and_deleted_files_outlast_a_year_without_a_drill(host: BackupHost) -> None:
    assert host.take_snapshot() == [FILES]
    host.write("heartbeat/lab/heartbeat-192.0.2.1-05", "")
    assert host.take_snapshot() == [FILES]
    host.write("archive/lab/17-1/forged", "wal")
    assert host.take_snapshot() == [FILES, FILES | {"archive/lab/17-1/forged": "wal"}]
    host.write("backup/lab/1F/bundle/1", "overwritten in place")
    (host.repository / "backup/lab/link").symlink_to("/etc/passwd")
    assert host.take_snapshot()[0] == FILES
    shutil.rmtree(host.repository / "backup")
    assert len(host.take_snapshot()) == 4
    assert host.take_snapshot(hours=365 * 24) == [
        FILES,
        {"archive/lab/17-1/wal": "wal", "archive/lab/17-1/forged": "wal"},
    ]


def test_interrupted_snapshot_is_not_listed_and_resumes(host: BackupHost, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(os, "utime", lambda *_arguments, **_options: 1 / 0)
        host.take_snapshot()
    assert snapshots.list_snapshots(str(host.snapshots)) == {}
    assert host.take_snapshot() == [FILES]


def test_first_snapshot_is_skipped_without_space_and_a_later_one_fails(
    host: BackupHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    usage = SimpleNamespace(total=1000, free=41)
    monkeypatch.setattr(shutil, "disk_usage", lambda _path: usage)
    assert snapshots.take_snapshots(host.context).skipped and not host.snapshots.exists()
    usage.free = 42
    host.take_snapshot()
    host.write("large", "x" * 50)
    with pytest.raises(OperationError, match="needs 50 B"):
        host.take_snapshot()


@given(st.lists(st.integers(1, 100), min_size=1, unique=True).map(sorted), st.integers(0, 100))
def test_snapshots_around_the_last_drill_and_recently_superseded_ones_are_kept(days: list[int], drill: int) -> None:
    times = [day * DAY for day in days]
    kept = set(times) - set(snapshots.select_expired_snapshots(times, 100 * DAY, 7, drill * DAY))
    for day in (drill, *range(93, 101)):
        assert {*[moment for moment in times if moment <= day * DAY][-1:]} <= kept
    assert len([moment for moment in kept if moment < 93 * DAY]) <= 3


@given(st.lists(st.integers(0, 90), min_size=1, max_size=12).map(sorted), st.integers(0, 5))
def test_default_retention_covers_30_days_and_never_keeps_less_than_release_0_3(ages: list[int], missing: int) -> None:
    backups: list[Any] = [SimpleNamespace(kind="full", stop=-age * DAY) for age in ages]
    count = expiry.count_default_retention(backups, days=30, now=0, missing_cycles=missing)
    assert count >= 2
    assert count <= max(2, len(ages) - missing)
    assert missing or count >= len(ages) or ages[count - 1] > 30


@pytest.mark.parametrize(("free", "cycles"), [(300, 0), (299, 1), (200, 1), (199, 2), (0, 3)])
def test_missing_space_is_counted_in_full_backups(free: int, cycles: int) -> None:
    assert disk_space.RepositorySpace(free, reserved=100, cycle=100).missing_cycles == cycles


@pytest.mark.parametrize(
    ("entry", "calendar", "days"),
    [
        ({"retention_full": 30, "retention_full_type": "time"}, "Sun 01:30", 37),
        ({"retention_full": 30, "retention_full_type": "time"}, "*-*-* 01:30", 31),
        ({"retention_full": 2, "retention_full_type": "count"}, "weekly", 14),
        ({"retention_full": 2, "retention_full_type": "count"}, "Sun *-*-1..7 01:30", 62),
        ({"retention": {"logical": {"daily": 7, "monthly": 3}, "valkey": {"days": 10}}}, "daily", 93),
        ({}, "daily", 1),
    ],
)
def test_lock_covers_the_oldest_backup_that_is_needed(entry: Any, calendar: str, days: int) -> None:
    job: Any = {"kind": "pgbackrest", "calendar": calendar, "options": {"type": "full"}}
    assert count_lock_days(entry, [job]) == days
