# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The disk space that a local repository needs."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...host.files.privileges import run_as_user
from ...host.progress.command import run_program
from ...pgbackrest.repository import Backup
from ..scheduling.headroom import MAX_RESERVED_BYTES


class RepositorySpace(NamedTuple):
    """Sizes in bytes. cycle is the growth of the file system from one full backup to the next, before anything expires."""

    free: int
    reserved: int
    cycle: int

    @property
    def needed(self) -> int:
        """The free space that lasts for the next full backup, and for one more if that fails or the data has grown."""
        return self.reserved + 2 * self.cycle

    @property
    def missing_cycles(self) -> int:
        """The number of full backups that would have to expire to free the needed space."""
        return max(0, -((self.free - self.needed) // max(self.cycle, 1)))


def measure_file_system(path: str, cycle: int = 0) -> RepositorySpace:
    """Return the space of the file system with this path. Raises OSError."""
    usage = shutil.disk_usage(path)
    return RepositorySpace(usage.free, min(usage.total // 10, MAX_RESERVED_BYTES), cycle)


def measure_repository(repository: Mapping[str, Any], backups: Sequence[Backup]) -> RepositorySpace:
    """Return the space of a local repository that has these backups. Raises OperationError, OSError."""
    path, snapshots = repository["path"], repository.get("snapshot_path", "")
    # du fails if a file expires while it runs, but still prints the total.
    size = int(run_program(["sh", "-c", 'du -sDB1 "$1" | cut -f 1', "du", path], user="postgres") or 0)
    fulls = [backup.stored for backup in backups if backup.kind == "full"]
    with run_as_user("postgres"):
        is_copied = os.path.exists(snapshots) and os.stat(snapshots).st_dev == os.stat(path).st_dev
        return measure_file_system(path, max([size // max(len(fulls), 1), *fulls[-1:]]) * (1 + is_copied))
