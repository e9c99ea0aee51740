# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Progress files, one per operation, locked while the operation runs.

The kernel releases the lock when the process exits, so a file left by a killed run is never reported as active.
"""

from __future__ import annotations

import contextlib
import glob
import itertools
import json
import mmap
import os
import time

from ..files.content import create_directories
from ..files.lock import try_lock
from .estimate import OperationProgress, progress_from_dict

# Used by root, backup jobs and commands started by Patroni, respectively.
DIRECTORIES = ("/run/holdfast/progress", "/run/holdfast/backup", "/run/postgresql")
PREFIX = "holdfast-work-"
MAX_FILE_BYTES = 4096
WRITE_SECONDS = 1.0
_numbers = itertools.count()
# The operations of this process, outermost first.
_open_files: list[ProgressFile] = []
# Shared with forked processes, such as the one that enforces the timeout.
_last_advance = mmap.mmap(-1, 8)


class ProgressFile:
    """A context manager that publishes the progress of an operation.

    Write errors are ignored so that progress reporting never fails the operation.
    See OperationProgress for the parameters.
    """

    def __init__(self, operation: str, *, unit: str = "", total: float = 0.0, first: float = 0.0) -> None:
        self._content = {"operation": operation, "unit": unit, "total": total, "first": first, "done": first}
        self._begun = self._written = time.time()
        self._path, self._descriptor = "", -1

    def __enter__(self) -> ProgressFile:
        """Create and lock the progress file."""
        for directory in DIRECTORIES:
            path = os.path.join(directory, f"{PREFIX}{os.getpid()}-{next(_numbers)}")
            with contextlib.suppress(OSError):
                if os.geteuid() == 0:
                    create_directories(directory)
                self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
                self._path = path
                try_lock(self._descriptor, WRITE_SECONDS)
                break
        self._write_progress()
        _open_files.append(self)
        return self

    def __exit__(self, *_details: object) -> None:
        """Remove the progress file."""
        _open_files.remove(self)
        if self._descriptor >= 0:
            with contextlib.suppress(OSError):
                os.unlink(self._path)
            os.close(self._descriptor)

    def publish(self, done: float, total: float | None = None, note: str = "") -> None:
        """Update the progress, writing at most once per second."""
        if done != self._content["done"]:
            _last_advance[:] = time.monotonic_ns().to_bytes(8, "big")
        self._content.update(done=done, note=note, **({} if total is None else {"total": total}))
        if time.time() - self._written >= WRITE_SECONDS:
            self._write_progress()

    @property
    def position(self) -> str:
        """The operation and the amount that it has completed."""
        return progress_from_dict(self._content).position

    def _write_progress(self) -> None:
        self._written = time.time()
        if self._descriptor >= 0:
            text = json.dumps({**self._content, "begun": self._begun, "time": self._written}) + "\n"
            with contextlib.suppress(OSError):
                # Only the first line is read, so the file does not need to be truncated.
                os.pwrite(self._descriptor, text.encode(), 0)


def describe_current_operation() -> str:
    """Return the position of this process's innermost operation, or an empty string if it has none."""
    return _open_files[-1].position if _open_files else ""


def read_last_advance() -> int:
    """Return the monotonic time in nanoseconds at which this process, or the one that forked it, last published a new amount."""
    return int.from_bytes(_last_advance[:], "big")


def list_running_operations() -> list[OperationProgress]:
    """Return the operations running on this host, oldest first. Only root can read those of other users."""
    found = [
        work
        for directory in DIRECTORIES
        for path in glob.glob(f"{directory}/{PREFIX}*")
        if (work := _read_progress_file(path))
    ]
    return sorted(found, key=lambda work: -work.seconds)


def _read_progress_file(path: str) -> OperationProgress | None:
    """Read a progress file. Return None if its process has exited or the file is malformed."""
    try:
        # Other users can write to the directory, so avoid blocking on a FIFO.
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:
        return None
    try:
        if try_lock(descriptor, 0, shared=True):
            return None
        data = json.loads(os.pread(descriptor, MAX_FILE_BYTES, 0).split(b"\n")[0])
        now = time.time()
        return progress_from_dict(
            {**data, "seconds": max(0.0, now - data["begun"]), "quiet": max(0.0, now - data["time"])}
        )
    except (OSError, ValueError, TypeError, KeyError):
        return None
    finally:
        os.close(descriptor)
