# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Wait for a local server's recovery. The wait does so little that host/progress/stall.py does not mistake it for work."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Iterator

from ..errors import OperationError
from ..host.files.content import read_text, replace_file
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


def run_recovery(data_dir: str, start_and_wait: Callable[[], None]) -> None:
    """Call a function that recovers a server, and call it again if the server missed a segment that a later timeline has.

    PostgreSQL 17.12 replays the segment of a timeline switch from the new timeline's file. If the target lies before the switch, it
    then looks for the records of prepared transactions in the old timeline's file. Both files are the same up to the switch.
    start_and_wait must raise OperationError with the end of the server's log if the server exits. Raises that error, and OSError.
    """
    try:
        start_and_wait()
    except OperationError as error:
        missing = re.findall(r"requested WAL segment pg_wal/(\w{24}) has already been removed", str(error))
        if not (missing and _copy_segment_from_later_timeline(f"{data_dir}/pg_wal", missing[-1])):
            raise
        start_and_wait()


def _copy_segment_from_later_timeline(directory: str, segment: str) -> bool:
    """Return whether there was a file to copy."""
    with run_as_user(USER):
        if later := [name for name in os.listdir(directory) if name[8:] == segment[8:] and name > segment]:
            # The copy must not reach the archive, because its end belongs to the other timeline.
            replace_file(f"{directory}/archive_status/{segment}.done", "", mode=0o600)
            # PostgreSQL would recycle two links to one file as two segments. It ignores the temporary name.
            os.replace(shutil.copy(f"{directory}/{min(later)}", f"{directory}/segment.new"), f"{directory}/{segment}")
    return bool(later)
