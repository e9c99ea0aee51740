# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Stop a job before it takes the disk space or memory that the databases on its host need."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

from ...errors import OperationError
from ...formatting import format_size
from ...host.kernel.memory import read_memory_headroom
from .context import BackupContext

# A tenth of the file system or of the memory stays free, up to these limits.
MAX_RESERVED_BYTES = 32 << 30
MAX_RESERVED_MEMORY_MIB = 2048
CHECK_SECONDS = 0.25


def count_reserved_bytes(context: BackupContext) -> int:
    """Return the bytes to keep free in backup_dir, which is 0 unless its file system also holds live data."""
    if not (context.data_dirs and os.path.isdir(context.backup_dir)):
        return 0
    if os.stat(context.backup_dir).st_dev not in map(_find_device, context.data_dirs):
        return 0
    return min(shutil.disk_usage(context.backup_dir).total // 10, MAX_RESERVED_BYTES)


def _find_device(path: str) -> int:
    """Return the device of a path, or of its nearest parent that the backup user can inspect."""
    for candidate in (Path(path), *Path(path).parents):
        with contextlib.suppress(OSError):
            return candidate.stat().st_dev
    return 0


def require_headroom(context: BackupContext, needed: int = 0, *, uses_memory: bool = False) -> None:
    """Raise OperationError if writing `needed` more bytes to backup_dir would leave too little for the databases."""
    if (reserved := count_reserved_bytes(context)) and (
        free := shutil.disk_usage(context.backup_dir).free
    ) < reserved + needed:
        wanted = f"the job needs {format_size(needed)} and " if needed else ""
        raise OperationError(
            f"{context.backup_dir} has {format_size(free)} free, but {wanted}{format_size(reserved)} is reserved for the databases",
            "Free up disk space, move backup_dir to another disk, or add a backup host",
        )
    if uses_memory and context.data_dirs and read_memory_headroom(MAX_RESERVED_MEMORY_MIB) < 0:
        raise OperationError(
            "The available memory is reserved for the databases on this host", "Add memory or a backup host"
        )


@contextlib.contextmanager
def protect_databases(context: BackupContext, *, uses_memory: bool) -> Iterator[None]:
    """Raise OperationError in the block as soon as require_headroom would. Call this in the main thread.

    No estimate can replace this, because the size of a dump, the WAL to replay and the databases' own growth are unknown in advance.
    """
    if not context.data_dirs:
        yield
        return

    def check_headroom(_number: int, _frame: object) -> None:
        # After an error, the timer stays off, so that it cannot interrupt the cleanup.
        require_headroom(context, uses_memory=uses_memory)
        signal.setitimer(signal.ITIMER_REAL, CHECK_SECONDS)

    previous = signal.signal(signal.SIGALRM, check_headroom)
    try:
        check_headroom(signal.SIGALRM, None)
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)
