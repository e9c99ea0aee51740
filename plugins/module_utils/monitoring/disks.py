# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Disks that node exporter cannot measure: those that are mounted within a closed folder, as a disk for WAL in a data directory is.

The exporter has no rights, and should get none, since it listens on the network.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import PurePath

from ..files import mounts
from ..metrics.exposition import Sample

# Local ones: a server that does not answer would hold up all other metrics.
KINDS = ("ext4", "xfs", "btrfs", "zfs", "tmpfs")
# No data of a tier lies there.
FOREIGN = ("/dev/", "/proc/", "/run/", "/sys/", "/var/lib/docker/", "/var/lib/containers/")


def is_closed(path: str) -> bool:
    """Return whether a user without rights cannot reach a path. Raises OSError."""
    return any(not os.stat(folder).st_mode & stat.S_IXOTH for folder in PurePath(path).parents)


def closed() -> Iterator[Sample]:
    """Yield room and size of each such disk. Raises OSError."""
    for mount in {mount.path: mount for mount in mounts.read()}.values():
        if mount.kind not in KINDS or mount.path.startswith(FOREIGN):
            continue
        # Another mount may cover it, or it has just gone.
        with contextlib.suppress(FileNotFoundError):
            if is_closed(mount.path):
                found, labels = os.statvfs(mount.path), {"device": mount.device, "mountpoint": mount.path}
                yield Sample("holdfast_filesystem_avail_bytes", found.f_bavail * found.f_frsize, labels)
                yield Sample("holdfast_filesystem_size_bytes", found.f_blocks * found.f_frsize, labels)
