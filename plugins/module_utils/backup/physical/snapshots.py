# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copies of a backup host's repositories that only root can change.

Every database host can overwrite and delete a repository. A snapshot is a directory, named after its UTC time, with its own copy of
each file. Snapshots share unchanged files with each other through hard links, but never with the repository.
"""

from __future__ import annotations

import contextlib
import fcntl
import math
import os
import re
import shutil
import stat
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ...errors import OperationError
from ...formatting import DAY, format_count, format_size
from ...host.files.content import create_directories
from ...host.files.privileges import find_first_nonroot_owner, run_as_user
from ...host.progress.estimate import BYTES
from ...host.progress.progress_file import ProgressFile
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext, JobResult
from ..storage import clock, store
from ..storage import manifest as manifests
from . import disk_space

PARTIAL = "partial"
_NAME_FORMAT, _NAME = "%Y%m%dT%H%M%SZ", re.compile(r"\d{8}T\d{6}Z")
_TRANSIENT = re.compile(r"heartbeat-.*|.*\.tmp")
_COPY_BYTES = 64 << 20
# linux/fs.h
_FICLONE = 0x40049409
# The size and the modification time in nanoseconds of each file, by relative path.
Listing = dict[str, tuple[int, int]]


def take_snapshots(context: BackupContext) -> JobResult:
    """Copy each protected repository, and delete expired snapshots. Requires root. Raises OperationError, OSError.

    The result is skipped if a repository has no snapshot yet and its disk has no space for one.
    """
    repositories = [
        one for one in context.require_config_section("pgbackrest")["repositories"] if one.get("snapshot_path")
    ]
    with run_as_user(context.user) if context.user else contextlib.nullcontext():
        drills = [
            one for one in store.read_verifications(context.backup_dir)[0] if one.ok and one.engine == "postgresql"
        ]
    problems: list[str] = []
    with contexts.hold_host_lock("snapshot", 3600, "snapshot job"):
        for repository in repositories:
            passed = (manifests.parse_timestamp(one.proved) for one in drills if one.repository == repository["name"])
            problems += filter(None, [_protect_repository(repository, max(passed, default=0))])
    return JobResult(
        "; ".join(problems) or f"copied {', '.join(one['name'] for one in repositories)}", {}, skipped=bool(problems)
    )


def list_snapshots(directory: str) -> dict[float, str]:
    """Return the paths of the complete snapshots by Unix time, oldest first. Raises OSError."""
    names = sorted(filter(_NAME.fullmatch, os.listdir(directory))) if os.path.isdir(directory) else []
    return {manifests.parse_timestamp(name): os.path.join(directory, name) for name in names}


def select_expired_snapshots(times: Sequence[float], now: float, days: int, verified: float) -> list[float]:
    """Return the snapshots that were superseded more than `days` days ago. times are in ascending order.

    verified is the time of the last successful drill, or 0. An attack may go unnoticed for any length of time, so the snapshots on both
    sides of that drill never expire.
    """
    before = max((moment for moment in times if moment <= verified), default=0)
    after = min((moment for moment in times if moment > verified), default=0)
    pairs = zip(times, [*times[1:], math.inf], strict=False)
    return [moment for moment, successor in pairs if successor < now - days * DAY and moment not in (before, after)]


def _protect_repository(repository: Mapping[str, Any], verified: float) -> str:
    """Return why the first snapshot was not taken, or an empty string."""
    source, directory, now = os.path.realpath(repository["path"]), repository["snapshot_path"], clock.get_utc_time()
    parent = next(str(one) for one in Path(directory, PARTIAL).parents if one.exists())
    if find_first_nonroot_owner(parent):
        raise OperationError(f"A user other than root controls {directory}", "Change snapshot_path")
    snapshots = list_snapshots(directory)
    for moment in select_expired_snapshots(list(snapshots), now.timestamp(), repository["snapshot_days"], verified):
        _remove_snapshot(snapshots.pop(moment))
    previous = snapshots[max(snapshots)] if snapshots else ""
    old, current = _list_files(previous) if previous else {}, _list_files(source)
    if old == current or max(snapshots, default=0) >= int(now.timestamp()):
        return ""
    partial = os.path.join(directory, PARTIAL)
    copied = _list_files(partial) if os.path.isdir(partial) else {}
    size = sum(found[0] for name, found in current.items() if found not in (old.get(name), copied.get(name)))
    # The first copy must not take the space that the repository needs for its next backups.
    is_competing = not previous and os.stat(parent).st_dev == os.stat(source).st_dev
    space = disk_space.measure_file_system(parent, size if is_competing else 0)
    if space.free < space.needed + size:
        problem = f"a copy of {source} needs {format_size(space.needed + size)} in {directory}, which has {format_size(space.free)} free"
        if previous:
            raise OperationError(problem, "Free up disk space, or lower snapshot_days")
        return problem
    create_directories(directory, 0o700)
    with ProgressFile(f"Copying {format_count(len(current), 'file')} of {source}", unit=BYTES, total=size) as progress:
        _copy_repository(source, partial, previous, old, progress)
    os.sync()
    os.rename(partial, os.path.join(directory, now.strftime(_NAME_FORMAT)))
    return ""


def _copy_repository(source: str, partial: str, previous: str, old: Listing, progress: ProgressFile) -> None:
    """Build a snapshot in `partial`, reusing what an interrupted run has left there."""
    os.makedirs(partial, exist_ok=True)
    left, new, done = _list_files(partial), set(), 0
    # The info files come first, so that every backup that they list is complete in the snapshot.
    for is_info in (True, False):
        for name, parent, found in _walk_files(source):
            if (".info" in os.path.basename(name)) != is_info:
                continue
            path = os.path.join(partial, name)
            if left.get(name) != found:
                os.makedirs(os.path.dirname(path), exist_ok=True)
                # It may be a link to a file of the previous snapshot.
                Path(path).unlink(missing_ok=True)
                if old.get(name) == found:
                    os.link(os.path.join(previous, name), path)
                elif _copy_file(os.path.basename(name), parent, path, found):
                    progress.publish(done := done + found[0])
                else:
                    continue
            new.add(name)
    for name in left.keys() - new:
        Path(partial, name).unlink(missing_ok=True)


def _copy_file(name: str, parent: int, path: str, found: tuple[int, int]) -> bool:
    """Return False if the file has disappeared. A file system with reflinks, such as XFS, shares the blocks until either is changed."""
    try:
        # Whoever controls the repository may have replaced the file with a symlink or a FIFO.
        descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=parent)
    except FileNotFoundError:
        return False
    with open(descriptor, "rb") as original, open(path, "wb") as copy:
        try:
            fcntl.ioctl(copy, _FICLONE, descriptor)
        except OSError:
            remaining = found[0]
            while remaining and (
                count := os.sendfile(copy.fileno(), original.fileno(), None, min(remaining, _COPY_BYTES))
            ):
                remaining -= count
    os.utime(path, ns=(found[1], found[1]))
    return True


def _walk_files(root: str) -> Iterator[tuple[str, int, tuple[int, int]]]:
    """Yield the relative path, the parent's descriptor, the size and the time of each regular file. No symlink is followed."""
    for path, _directories, names, parent in os.fwalk(root):
        for name in (name for name in names if not _TRANSIENT.fullmatch(name)):
            try:
                status = os.lstat(name, dir_fd=parent)
            except FileNotFoundError:
                continue
            if stat.S_ISREG(status.st_mode):
                yield os.path.join(path, name).removeprefix(f"{root}/"), parent, (status.st_size, status.st_mtime_ns)


def _list_files(root: str) -> Listing:
    return {name: found for name, _parent, found in _walk_files(root)}


def _remove_snapshot(path: str) -> None:
    """An interruption must not leave an incomplete snapshot under its name."""
    removed = os.path.join(os.path.dirname(path), "removed")
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(removed)
    os.rename(path, removed)
    shutil.rmtree(removed)
