# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""WAL on a disk of its own: PGDATA/pg_wal is a link, and a data directory goes nowhere without the folder behind it.

Each function can be killed at any line and be called again.
"""

from __future__ import annotations

import errno
import os
import shutil

from ..files.rights import rights_of
from ..refusal import Refusal

# What PostgreSQL (17: summaries) and pgBackRest make in a pg_wal that holds no WAL yet.
_EMPTY_FOLDERS = frozenset(("archive_status", "summaries"))


def target(data: str) -> str:
    """Return the folder behind the link PGDATA/pg_wal, empty where that is a folder itself or missing."""
    path = os.path.join(data, "pg_wal")
    return os.path.normpath(os.path.join(data, os.readlink(path))) if os.path.islink(path) else ""


def is_own_wal(wal: str, wal_dir: str) -> bool:
    """Return whether a directory is the WAL directory of the inventory, or a kept copy of it."""
    return bool(wal_dir) and (wal == wal_dir or wal.startswith(f"{wal_dir}."))


def move(data: str, new: str, wal_dir: str) -> None:
    """Rename the folder of a data directory's WAL, where that is a folder of its own and wal_dir is declared. Raises Refusal, OSError."""
    old = target(data)
    if not old or not wal_dir or old == new:
        return
    # The link of the coming name says that a rename of the folder is under way; the old one leads nowhere meanwhile.
    with rights_of(data):
        _point(os.path.join(data, "pg_wal.new"), new)
    if os.path.exists(old) and not os.path.exists(new):
        _refuse_foreign(data, old, wal_dir)
        with rights_of(os.path.dirname(new)):
            os.rename(old, new)
    with rights_of(data):
        os.replace(os.path.join(data, "pg_wal.new"), os.path.join(data, "pg_wal"))


def remove(data: str, wal_dir: str) -> None:
    """Delete a data directory and the folder of its WAL. Raises Refusal, OSError."""
    wal = target(data)
    if wal and os.path.isdir(wal):
        _refuse_foreign(data, wal, wal_dir)
        with rights_of(os.path.dirname(wal)):
            shutil.rmtree(wal)
    with rights_of(os.path.dirname(data)):
        # patroni-guard creates its probe file again for as long as the directory has other entries, and then deletes it itself.
        for _attempt in range(2):
            try:
                shutil.rmtree(data)
                return
            except OSError as error:
                if error.errno not in (errno.ENOTEMPTY, errno.ENOENT):
                    raise
        shutil.rmtree(data)


def place(data: str, wal_dir: str, uid: int = -1, gid: int = -1) -> None:
    """Make wal_dir, the folder of WAL, and let it belong to uid and gid (to those of this process where -1).

    pg_wal of a restored data directory, in which no server ran yet, becomes a link to it. Raises Refusal, OSError.
    """
    path = os.path.join(data, "pg_wal")
    if target(data) == wal_dir and os.path.isdir(wal_dir):
        return
    with rights_of(os.path.dirname(wal_dir)):
        if os.path.isdir(wal_dir):
            _refuse_full(wal_dir)
            for name in os.listdir(wal_dir):
                os.rmdir(os.path.join(wal_dir, name))
        os.makedirs(wal_dir, mode=0o700, exist_ok=True)
        os.chown(wal_dir, uid, gid)
    with rights_of(data):
        if os.path.isdir(path) and not os.path.islink(path):
            for name in os.listdir(path):
                shutil.move(os.path.join(path, name), os.path.join(wal_dir, name))
            os.rmdir(path)
        _point(f"{path}.new", wal_dir)
        os.replace(f"{path}.new", path)


def _refuse_foreign(data: str, wal: str, wal_dir: str) -> None:
    """Raise Refusal for a folder that only the link says to be one of WAL: PostgreSQL's user can let it lead anywhere."""
    if not is_own_wal(wal, wal_dir):
        raise Refusal(
            f"pg_wal in {data} leads to {wal}, patroni_wal_dir to {wal_dir or 'nowhere'}",
            "Correct patroni_wal_dir, or remove the link and its folder by hand; neither was touched",
        )


def _refuse_full(wal_dir: str) -> None:
    names = sorted(os.listdir(wal_dir))
    full = [name for name in names if name not in _EMPTY_FOLDERS or os.listdir(os.path.join(wal_dir, name))]
    if full:
        raise Refusal(
            f"{wal_dir} holds {', '.join(full[:3])}", "Move it away if it is WAL that nobody needs; nothing was changed"
        )


def _point(path: str, to: str) -> None:
    if os.path.islink(path):
        os.unlink(path)
    os.symlink(to, path)
