# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read files and replace them atomically."""

from __future__ import annotations

import contextlib
import os
import tempfile
from collections.abc import Callable, Iterator


def read_text(path: str) -> str:
    """Return the contents of a file, or an empty string if it does not exist. Raises OSError."""
    try:
        with open(path, encoding="utf-8") as stream:
            return stream.read()
    except FileNotFoundError:
        return ""


def replace_file(
    path: str, content: str, *, mode: int, uid: int = -1, gid: int = -1, validate: Callable[[str], None] | None = None
) -> None:
    """Create or replace a file atomically and durably.

    A `uid` or `gid` of -1 defaults to that of the current process. `validate` is called with the temporary path before the rename;
    if it raises, the original file is kept.
    Raises OSError.
    """
    with _write_temporary_file(os.path.dirname(path), content, mode, uid, gid) as temporary:
        if validate is not None:
            validate(temporary)
        os.replace(temporary, path)


def create_file(path: str, content: str, *, mode: int) -> None:
    """Create a file atomically and durably. Raises FileExistsError if another writer was first, and OSError."""
    with _write_temporary_file(os.path.dirname(path), content, mode) as temporary:
        # Unlike a rename, this never replaces a file.
        os.link(temporary, path)


@contextlib.contextmanager
def _write_temporary_file(directory: str, content: str, mode: int, uid: int = -1, gid: int = -1) -> Iterator[str]:
    """Yield the path of a flushed file. Afterward, remove that name and flush the directory."""
    handle, temporary = tempfile.mkstemp(dir=directory, prefix=".new-")
    try:
        with os.fdopen(handle, "w", encoding="utf-8") as stream:
            os.fchown(handle, uid, gid)
            os.fchmod(handle, mode)
            stream.write(content)
            stream.flush()
            os.fsync(handle)
        yield temporary
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary)
    fsync_path(directory)


def set_permissions(path: str, *, mode: int, uid: int = -1, gid: int = -1) -> None:
    """Set the mode, owner and group of a file or directory. An ID of -1 is left unchanged.

    Raises OSError on failure or if the path is a symlink, which could point to any file.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        os.fchown(descriptor, uid, gid)
        os.fchmod(descriptor, mode)
    finally:
        os.close(descriptor)


def fsync_path(path: str) -> None:
    """Flush a file or directory to disk. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def create_directories(path: str, mode: int = 0o755) -> None:
    """Create a directory and any missing parents with the given mode, regardless of the umask. Raises OSError."""
    if os.path.isdir(path):
        return
    create_directories(os.path.dirname(path) or ".", mode)
    with contextlib.suppress(FileExistsError):
        os.mkdir(path)
        set_permissions(path, mode=mode)
