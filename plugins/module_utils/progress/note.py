# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Notes of work under way: a file for each, locked for as long as its process works.

The kernel lets the lock go with the process, so that nobody takes what a killed run left for work.
"""

from __future__ import annotations

import contextlib
import glob
import itertools
import json
import os
import time

from ..files.content import make_folders
from ..files.lock import locked
from .work import Work, from_dict

# Root's, that of backup jobs, and that of programs which Patroni calls.
FOLDERS = ("/run/holdfast/progress", "/run/holdfast/backup", "/run/postgresql")
PREFIX = "holdfast-work-"
LONGEST = 4096
WRITE_SECONDS = 1.0
_numbers = itertools.count()


class Note:
    """Tells how far work is, from the begin of a `with` block to its end.

    Work never fails for its note: where none can be written, nobody reads one.
    Parameters: those of Work.
    """

    def __init__(self, operation: str, *, unit: str = "", total: float = 0.0, first: float = 0.0) -> None:
        self._content = {"operation": operation, "unit": unit, "total": total, "first": first, "done": first}
        self._begun = self._written = time.time()
        self._path, self._descriptor = "", -1

    def __enter__(self) -> Note:
        """Begin the note."""
        for folder in FOLDERS:
            path = os.path.join(folder, f"{PREFIX}{os.getpid()}-{next(_numbers)}")
            with contextlib.suppress(OSError):
                if os.geteuid() == 0:
                    make_folders(folder)
                self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
                self._path = path
                locked(self._descriptor, WRITE_SECONDS)
                break
        self._write()
        return self

    def __exit__(self, *_details: object) -> None:
        """Remove the note."""
        if self._descriptor >= 0:
            with contextlib.suppress(OSError):
                os.unlink(self._path)
            os.close(self._descriptor)

    def publish(self, done: float, total: float | None = None, note: str = "") -> None:
        """Note a new figure. It is written once a second at most."""
        self._content.update(done=done, note=note, **({} if total is None else {"total": total}))
        if time.time() - self._written >= WRITE_SECONDS:
            self._write()

    def _write(self) -> None:
        self._written = time.time()
        if self._descriptor >= 0:
            text = json.dumps({**self._content, "begun": self._begun, "time": self._written}) + "\n"
            with contextlib.suppress(OSError):
                # Readers take the first line: what is left of a longer one does not matter.
                os.pwrite(self._descriptor, text.encode(), 0)


def inspect() -> list[Work]:
    """Return the work under way on this host, the oldest first. Root sees all of it, others their own."""
    found = [work for folder in FOLDERS for path in glob.glob(f"{folder}/{PREFIX}*") if (work := _read(path))]
    return sorted(found, key=lambda work: -work.seconds)


def _read(path: str) -> Work | None:
    """Return the work of a note, None where its process has ended or the note can't be understood."""
    try:
        # The folder is not root's alone: a pipe there must not keep a reader waiting.
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:
        return None
    try:
        if locked(descriptor, 0, shared=True):
            return None
        data = json.loads(os.pread(descriptor, LONGEST, 0).split(b"\n")[0])
        now = time.time()
        return from_dict({**data, "seconds": max(0.0, now - data["begun"]), "quiet": max(0.0, now - data["time"])})
    except (OSError, ValueError, TypeError, KeyError):
        return None
    finally:
        os.close(descriptor)
