# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Wait for a local server's recovery. The wait does so little that host/progress/stall.py does not mistake it for work."""

from __future__ import annotations

import os
from collections.abc import Iterator

from ..host.files.content import read_text
from ..host.files.privileges import run_as_user
from ..host.polling import Deadline

USER = "postgres"
MIN_PAUSE_SECONDS, MAX_PAUSE_SECONDS = 0.05, 1.0


def read_postmaster_status(data_dir: str) -> str:
    """Return the status in postmaster.pid (line 8; see PostgreSQL's pidfile.h), or an empty string if no server is running."""
    with run_as_user(USER):
        lines = read_text(f"{data_dir}/postmaster.pid").splitlines()
    if not (lines and os.path.exists(f"/proc/{lines[0]}")):
        return ""
    return "".join(lines[7:8]).strip() or "starting"


def poll_recovery(data_dir: str) -> Iterator[None]:
    """Yield at growing intervals until a server that was started without hot standby has been promoted or has exited."""
    wait = Deadline(float("inf"))
    while read_postmaster_status(data_dir) not in ("", "ready"):
        yield
        wait.wait_to_retry(min(MAX_PAUSE_SECONDS, MIN_PAUSE_SECONDS + wait.elapsed / 20))
