# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What is mounted on this host."""

from __future__ import annotations

import os
import re
from typing import NamedTuple

TABLE = "/proc/self/mounts"


class Mount(NamedTuple):
    """A file system: its device, where it is mounted, and its type."""

    device: str
    path: str
    kind: str


def read() -> list[Mount]:
    """Return all mounts, the oldest first. Raises OSError."""
    with open(TABLE, "rb") as stream:
        return [Mount(*map(_plain, line.split()[:3])) for line in stream]


def _plain(field: bytes) -> str:
    """Return a field without the octal escapes of blanks and backslashes (fstab(5))."""
    return os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda found: bytes([int(found[1], 8)]), field))
