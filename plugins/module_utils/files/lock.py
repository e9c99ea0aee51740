# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""File locks that are released automatically when the process exits."""

from __future__ import annotations

import fcntl
import time

POLL_SECONDS = 0.2


def locked(descriptor: int, seconds: float, *, shared: bool = False) -> bool:
    """Try to acquire a flock(2) lock within `seconds`, and return whether it succeeded. Raises OSError."""
    kind = fcntl.LOCK_SH if shared else fcntl.LOCK_EX
    deadline = time.monotonic() + seconds
    while True:
        try:
            fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
            return True
        except BlockingIOError:
            if time.monotonic() >= deadline:
                return False
        # Poll, because flock(2) has no timeout.
        time.sleep(POLL_SECONDS)
