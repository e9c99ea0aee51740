# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage a separate WAL directory. PGDATA/pg_wal is a symlink to it, and the two directories are moved or deleted together.

Every function can be interrupted at any point and called again.
"""

from __future__ import annotations

import errno
import os
import shutil

from ..errors import OperationError
from ..host.files.privileges import run_as_directory_owner

# Subdirectories that PostgreSQL and pgBackRest create in an otherwise empty pg_wal (summaries since PostgreSQL 17).
_EMPTY_DIRECTORIES = frozenset(("archive_status", "summaries"))


def read_link_target(data: str, name: str = "pg_wal") -> str:
    """Return the target of a symlink in PGDATA, or an empty string if it is not a symlink."""
    path = os.path.join(data, name)
    return os.path.normpath(os.path.join(data, os.readlink(path))) if os.path.islink(path) else ""


def is_wal_dir_or_copy(wal: str, wal_dir: str) -> bool:
    """Return whether a path is the configured WAL directory or a preserved copy of it."""
    return bool(wal_dir) and (wal == wal_dir or wal.startswith(f"{wal_dir}."))


def move_wal_directory(data: str, new: str, wal_dir: str) -> None:
    """Rename the WAL directory if it is separate from the data directory and wal_dir is set. Raises OperationError, OSError."""
    repair_interrupted_move(data)
    old = read_link_target(data)
    if not old or not wal_dir or old == new:
        return
    # pg_wal.new marks a rename in progress, during which the old symlink dangles.
    with run_as_directory_owner(data):
        _replace_symlink(os.path.join(data, "pg_wal.new"), new)
    if os.path.exists(old) and not os.path.exists(new):
        _require_configured_wal_dir(data, old, wal_dir)
        with run_as_directory_owner(os.path.dirname(new)):
            os.rename(old, new)
    _activate_new_wal_symlink(data)


def repair_interrupted_move(data: str) -> None:
    """Update pg_wal if move_wal_directory was interrupted after it had renamed the directory. Raises OperationError, OSError."""
    wal = read_link_target(data)
    if wal and not os.path.exists(wal) and os.path.isdir(read_link_target(data, "pg_wal.new")):
        _activate_new_wal_symlink(data)


def remove_data_and_wal(data: str, wal_dir: str) -> None:
    """Delete a data directory and its WAL directory. Raises OperationError, OSError."""
    # After an interrupted move, only pg_wal.new points to the WAL.
    for wal in (read_link_target(data), read_link_target(data, "pg_wal.new")):
        if wal and os.path.isdir(wal):
            _require_configured_wal_dir(data, wal, wal_dir)
            with run_as_directory_owner(os.path.dirname(wal)):
                shutil.rmtree(wal)
    with run_as_directory_owner(os.path.dirname(data)):
        # patroni-guard keeps recreating its probe file while the directory has other entries, and deletes it afterward.
        for _attempt in range(2):
            try:
                shutil.rmtree(data)
                return
            except OSError as error:
                if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
                    raise
        shutil.rmtree(data)


def create_wal_directory(data: str, wal_dir: str, uid: int = -1, gid: int = -1) -> None:
    """Create wal_dir, owned by uid and gid (-1 for those of this process), and link pg_wal to it.

    The data directory must be freshly restored and never started. Raises OperationError, OSError.
    """
    path = os.path.join(data, "pg_wal")
    if read_link_target(data) == wal_dir and os.path.isdir(wal_dir):
        return
    with run_as_directory_owner(os.path.dirname(wal_dir)):
        if os.path.isdir(wal_dir):
            _require_empty_wal_dir(wal_dir)
            for name in os.listdir(wal_dir):
                os.rmdir(os.path.join(wal_dir, name))
    # From here on, the directory belongs to this data, and remove_data_and_wal must find it.
    with run_as_directory_owner(data):
        _replace_symlink(f"{path}.new", wal_dir)
    with run_as_directory_owner(os.path.dirname(wal_dir)):
        os.makedirs(wal_dir, mode=0o700, exist_ok=True)
        os.chown(wal_dir, uid, gid)
    with run_as_directory_owner(data):
        if os.path.isdir(path) and not os.path.islink(path):
            for name in os.listdir(path):
                shutil.move(os.path.join(path, name), os.path.join(wal_dir, name))
            os.rmdir(path)
    _activate_new_wal_symlink(data)


def _require_configured_wal_dir(data: str, wal: str, wal_dir: str) -> None:
    """Raise OperationError unless wal is the configured WAL directory. The PostgreSQL user can point the symlink anywhere."""
    if not is_wal_dir_or_copy(wal, wal_dir):
        raise OperationError(
            f"pg_wal in {data} points to {wal}, but patroni_wal_dir is {wal_dir or 'not set'}",
            "Neither the symlink nor its target was changed. Correct patroni_wal_dir, or remove both manually",
        )


def _require_empty_wal_dir(wal_dir: str) -> None:
    names = sorted(os.listdir(wal_dir))
    full = [name for name in names if name not in _EMPTY_DIRECTORIES or os.listdir(os.path.join(wal_dir, name))]
    if full:
        raise OperationError(
            f"{wal_dir} already contains {', '.join(full[:3])}",
            "Nothing was changed. If this WAL is no longer needed, move it elsewhere",
        )


def _activate_new_wal_symlink(data: str) -> None:
    with run_as_directory_owner(data):
        os.replace(os.path.join(data, "pg_wal.new"), os.path.join(data, "pg_wal"))


def _replace_symlink(path: str, to: str) -> None:
    if os.path.islink(path):
        os.unlink(path)
    os.symlink(to, path)
