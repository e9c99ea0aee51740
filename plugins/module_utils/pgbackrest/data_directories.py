# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Sets the directories of a PostgreSQL instance aside and puts them back: the data directory, the WAL directory and tablespaces.

Each directory is renamed with a suffix in the same parent directory, or copied if it is a mount point. Every function can be
interrupted at any point and called again. Locations map each directory to its link in the data directory, such as pg_wal, or to "".

The PostgreSQL user controls the tablespace paths, so root modifies only directories owned by that user.
"""

from __future__ import annotations

import contextlib
import glob
import os
import pwd
import shutil
from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from ..errors import OperationError
from ..host.files import mounts
from ..host.files.content import fsync_path, read_text, replace_file
from ..host.files.privileges import run_as_directory_owner, run_as_user
from ..host.process import run_to_completion
from . import recovery, timelines

Locations = Mapping[str, str]
# Recovery needs space for a few WAL segments in addition to the backup.
MARGIN_BYTES = 64 << 20
_PARTIAL = ".partial"
_LOST_AND_FOUND = "lost+found"


def find_linked_directories(data: str) -> dict[str, str]:
    """Return the directories that a data directory links to."""
    links = [os.path.join(data, "pg_wal"), *glob.glob(os.path.join(glob.escape(data), "pg_tblspc", "*"))]
    found = {os.path.realpath(link): os.path.relpath(link, data) for link in links if os.path.islink(link)}
    return {path: link for path, link in found.items() if not path.startswith(f"{data}/")}


def is_mount_point(path: str) -> bool:
    """Return whether a directory is a mount point. os.path.ismount misses a bind mount within one file system."""
    return any(mount.path == path for mount in mounts.read_mounts())


class DataDirectories:
    """The locations of one instance. data is the data directory, suffix names the kept copies, and owner is PostgreSQL's user."""

    def __init__(self, data: str, locations: Locations, suffix: str, owner: str = "postgres") -> None:
        self._data, self._locations, self._suffix = data, locations, suffix
        self._owner = pwd.getpwnam(owner)

    def require_space_and_ownership(self, size: int, *, keep: bool, declared: tuple[str, ...]) -> None:
        """Raise OperationError unless there is disk space for a backup of this size in bytes, and every directory can be replaced.

        keep is whether the current data is kept. declared lists the directories that the inventory names, which root may create.
        """
        for path in self._locations:
            existing = _find_existing_ancestor(path)
            if os.stat(existing).st_uid != self._owner.pw_uid and (existing == path or path not in declared):
                raise OperationError(
                    f"The restore requires the directory {path}, which is missing or not owned by {self._owner.pw_name}",
                    f"Create it with the correct owner: install -d -m 700 -o {self._owner.pw_name} {path}",
                )
            if _list_directory_entries(os.path.join(path, _LOST_AND_FOUND)):
                raise OperationError(f"{path}/{_LOST_AND_FOUND} is not empty", "Move its contents to another directory")
        used = {path: _measure_disk_usage(path) for path in self._locations}
        # A backup does not record the size of each tablespace, so use the current size as an estimate.
        expected = {path: used[path] if link.startswith("pg_tblspc") else 0 for path, link in self._locations.items()}
        expected[self._data] = max(0, size - sum(expected.values())) + MARGIN_BYTES
        needed: Counter[int] = Counter()
        examples: dict[int, str] = {}
        for path in self._locations:
            keeping = keep and not os.path.exists(path + self._suffix)
            demands = [
                (
                    _find_existing_ancestor(path),
                    expected[path] - (0 if keeping and not is_mount_point(path) else used[path]),
                )
            ]
            if keeping and is_mount_point(path):
                demands.append((os.path.dirname(path), used[path]))
            for directory, demand in demands:
                needed[os.stat(directory).st_dev] += demand
                examples.setdefault(os.stat(directory).st_dev, directory)
        for device, directory in examples.items():
            free = shutil.disk_usage(directory).free
            if needed[device] > free:
                raise OperationError(
                    f"The restore requires {needed[device] >> 20} MiB on the file system containing {directory} ({free >> 20} MiB free)",
                    "Free disk space" + (", or overwrite the current data with restore_delta=true" if keep else ""),
                )

    def is_empty_and_renamable(self) -> bool:
        """Return whether no location has any entry, and the owner can rename another directory to the data directory."""
        is_renamable = self._is_owned_by_postgres(os.path.dirname(self._data)) and not is_mount_point(self._data)
        return is_renamable and not any(map(_list_directory_entries, self._locations))

    def create_directory(self, path: str, *, declared: bool) -> None:
        """Create a directory and its parents if it is missing."""
        existing = _find_existing_ancestor(path)
        if existing == path:
            return
        if not declared and not self._is_owned_by_postgres(path + self._suffix):
            with run_as_user(self._owner.pw_name):
                os.makedirs(path, mode=0o700)
            return
        with run_as_directory_owner(existing):
            os.makedirs(os.path.dirname(path), exist_ok=True)
            # The directory never exists under its name with the wrong owner.
            self._create_owned_directory(path + self._suffix + _PARTIAL)
            os.rename(path + self._suffix + _PARTIAL, path)

    def move_originals_aside(self, declared: tuple[str, ...], reused: Collection[str] = ()) -> None:
        """Preserve the contents of every location, unless that has already been done, and leave it empty unless it is in `reused`."""
        for path in self._locations:
            kept = path + self._suffix
            if not os.path.exists(kept):
                self.create_directory(path, declared=path in declared)
                self._move_directory_aside(path, kept)
            self.create_directory(path, declared=path in declared)
            if path not in reused:
                self.delete_contents(path)
        # A server started on the preserved copy must not access the restored WAL and tablespaces.
        self._retarget_symlinks(self._data + self._suffix, self._suffix)

    def move_originals_back(self) -> None:
        """Delete the contents of every location that has been set aside, and return the kept contents to it."""
        for path in self._locations:
            kept = path + self._suffix
            if self._is_owned_by_postgres(kept):
                self.delete_contents(path)
                if is_mount_point(path):
                    self._copy_directory(kept, path)
                self._rename_as_parent_owner(kept, kept + _PARTIAL if is_mount_point(path) else path)
            self.delete_directory(kept + _PARTIAL)
        self._retarget_symlinks(self._data, "")

    def delete_contents(self, path: str) -> None:
        """Delete the contents of a directory."""
        with run_as_user(self._owner.pw_name):
            for entry in _list_directory_entries(path):
                (shutil.rmtree if entry.is_dir(follow_symlinks=False) else os.unlink)(entry.path)
            # pgBackRest and pg_basebackup need an empty directory. fsck recreates lost+found when needed.
            with contextlib.suppress(FileNotFoundError):
                os.rmdir(os.path.join(path, _LOST_AND_FOUND))

    def delete_directory(self, path: str) -> None:
        """Delete a directory if it exists. Its contents are deleted as the PostgreSQL user."""
        if os.path.isdir(path):
            if self._is_owned_by_postgres(path):
                self.delete_contents(path)
            with run_as_directory_owner(os.path.dirname(path)):
                os.rmdir(path)

    def _is_owned_by_postgres(self, path: str) -> bool:
        return os.path.isdir(path) and os.lstat(path).st_uid == self._owner.pw_uid

    def _move_directory_aside(self, path: str, kept: str) -> None:
        if not self._is_owned_by_postgres(path):
            raise OperationError(f"{path} is not owned by {self._owner.pw_name}", "Correct its owner")
        if is_mount_point(path):
            self.delete_directory(kept + _PARTIAL)
            with run_as_directory_owner(os.path.dirname(path)):
                self._create_owned_directory(kept + _PARTIAL)
            self._copy_directory(path, kept + _PARTIAL)
        self._rename_as_parent_owner(kept + _PARTIAL if is_mount_point(path) else path, kept)

    def _create_owned_directory(self, path: str) -> None:
        os.makedirs(path, mode=0o700, exist_ok=True)
        os.chown(path, self._owner.pw_uid, self._owner.pw_gid, follow_symlinks=False)

    def _rename_as_parent_owner(self, source: str, target: str) -> None:
        with run_as_directory_owner(os.path.dirname(source)):
            os.rename(source, target)
            fsync_path(os.path.dirname(source))

    def _copy_directory(self, source: str, target: str) -> None:
        entries = [entry.path for entry in _list_directory_entries(source)]
        copy = [["setpriv", "--pdeathsig=KILL", "--", "cp", "--archive", "--", *entries, target]] if entries else []
        for command in (*copy, ["sync", "--file-system", target]):
            done = run_to_completion(command, user=self._owner.pw_name, cwd="/")
            if done.returncode:
                raise OperationError(f"Cannot copy {source} to {target}: {done.stderr.strip()[-400:]}")

    def _retarget_symlinks(self, data: str, suffix: str) -> None:
        temporary = os.path.join(data, "link.new")
        with run_as_user(self._owner.pw_name):
            if os.path.islink(temporary):
                os.unlink(temporary)
            for path, link in self._locations.items():
                name = os.path.join(data, link)
                if link and os.path.islink(name) and os.path.realpath(name) != path + suffix:
                    os.symlink(path + suffix, temporary)
                    os.replace(temporary, name)


def list_pre_restore_directories(data: str, locations: Locations) -> list[str]:
    """Return the directories that restores have kept, each data directory after those that it links to."""
    found = [path for other in locations if other != data for path in glob.glob(f"{glob.escape(other)}.before-*")]
    for path in sorted(glob.glob(f"{glob.escape(data)}.before-*")):
        suffix = path.removeprefix(data)
        found += [
            *(other for other in find_linked_directories(path) if other.endswith(suffix) and os.path.isdir(other)),
            path,
        ]
    return list(dict.fromkeys(found))


def _list_directory_entries(path: str) -> list[os.DirEntry[str]]:
    # lost+found belongs to the file system.
    return [entry for entry in os.scandir(path) if entry.name != _LOST_AND_FOUND] if os.path.isdir(path) else []


def _find_existing_ancestor(path: str) -> str:
    return path if os.path.exists(path) else _find_existing_ancestor(os.path.dirname(path))


def _measure_disk_usage(path: str) -> int:
    # du fails, but still prints the total, if a running server deletes a file meanwhile.
    output = run_to_completion(["du", "--summarize", "--block-size=1", "--", path]).stdout
    return int(output.split()[0]) if output else 0


def create_history_placeholders(directory: str, numbers: Iterable[int]) -> None:
    """Create an empty history file for each timeline in a restored data directory. Call this as its owner. Raises OSError."""
    for number in numbers:
        replace_file(f"{directory}/pg_wal/{timelines.format_history_file_name(number)}", "", mode=0o600)


def remove_restored_settings(directory: str) -> None:
    """Make Patroni start a restored data directory with the cluster's current settings. Call this as its owner. Raises OSError."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(f"{directory}/patroni.dynamic.json")
    path = f"{directory}/postgresql.auto.conf"
    replace_file(path, recovery.remove_archive_settings(read_text(path)), mode=0o600)
