# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Detect another running primary that archives to a repository.

An idle primary archives no WAL, and a rehearsal may have no network path to it. Every primary therefore writes an empty file,
heartbeat-ADDRESS-MINUTE, to each repository. A cluster counts as running only if a file changes while it is being watched,
so the files of a lost cluster never need to be removed.
"""

from __future__ import annotations

import math
import re
import tempfile
import time
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any

from ..errors import OperationError
from ..host.polling import Deadline
from . import catalog

INTERVAL_SECONDS = 10
# Allows for one lost heartbeat and a slow repository.
SILENCE_SECONDS = 3 * INTERVAL_SECONDS
# Release 0.3 writes no heartbeats. If it has writes, it archives a segment within the default archive_timeout of 60 s.
ARCHIVE_SILENCE_SECONDS = 75
POLL_SECONDS = 1
_PREFIX, _QUIET = "heartbeat-", "--log-level-console=error"
IN_USE = (
    "To rehearse a recovery or build a staging cluster, use clone.yml with a different cluster_name. "
    "To replace that cluster, shut it down permanently first"
)


def write_heartbeat(run: catalog.CommandRunner, stanza: str, numbers: Iterable[int], address: str) -> None:
    """Write the heartbeat of the primary at an address. Raises OperationError after it has tried all repositories, and OSError."""
    # Some versioned stores limit the number of versions of one object, so the writes are spread over 60 names.
    name, errors = f"{_PREFIX}{address}-{time.strftime('%M')}", []
    for number in numbers:
        try:
            run([f"--repo={number}", _QUIET, "--raw", "repo-put", f"heartbeat/{stanza}/{name}"])
        except OperationError as error:
            if "invalid command 'repo-put'" in str(error):
                _write_with_archive_push(run, name)
                return
            errors.append(f"repository {number}: {error}")
    if errors:
        raise OperationError("; ".join(errors))


def _write_with_archive_push(run: catalog.CommandRunner, name: str) -> None:
    """Write a heartbeat to all repositories with pgBackRest 2.60, which has no repo-put.

    archive-push stores the file alongside the history files. That is not an option for 2.55.1, whose --repo-target-time fails if a
    directory that it lists has more than 1000 object versions.
    """
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, name).touch()
        run([_QUIET, "--no-archive-async", "--reset-archive-push-queue-max", "archive-push", f"{directory}/{name}"])


def read_heartbeats(run: catalog.CommandRunner, stanza: str, number: int) -> dict[str, float]:
    """Return the Unix time of each address's last heartbeat, by the repository's clock. Raises OperationError."""

    def list_directory(path: str, pattern: str) -> dict[str, Any]:
        return {
            name: one for name, one in catalog.list_directory(run, number, path).items() if re.search(pattern, name)
        }

    archives = [f"archive/{stanza}/{name}" for name in list_directory(f"archive/{stanza}", "^[0-9.]+-[0-9]+$")]
    listed = (
        item
        for path in (f"heartbeat/{stanza}", *archives)
        for item in list_directory(path, f"^{_PREFIX}.*-[0-9]+$").items()
    )
    files = sorted((entry.get("time", 0), name) for name, entry in listed)
    return {name.removeprefix(_PREFIX).rpartition("-")[0]: moment for moment, name in files}


def require_no_other_primary(
    run: catalog.CommandRunner,
    stanza: str,
    numbers: Iterable[int],
    own: Collection[str],
    found: catalog.BackupCatalog | None = None,
) -> None:
    """Raise OperationError if a primary whose address is not in `own` is using a repository, or if a repository is unreachable.

    This returns immediately unless such a primary was active within SILENCE_SECONDS, in which case it waits for the rest of that time.
    If `own` is empty, pass the repositories' contents as `found` to also detect WAL from a primary that writes no heartbeats.
    """
    for number in numbers:
        if writer := _find_other_active_primary(run, stanza, number, own, None if own else found):
            raise OperationError(
                f"Another cluster named {stanza} is still running: {writer} is writing to repository {number}", IN_USE
            )


def _find_other_active_primary(
    run: catalog.CommandRunner, stanza: str, number: int, own: Collection[str], found: catalog.BackupCatalog | None
) -> str:
    def read_heartbeat_times() -> dict[str, float]:
        times = read_heartbeats(run, stanza, number)
        return {f"its primary at {address}": times[address] for address in times if address not in own}

    def read_last_archive_time(contents: catalog.BackupCatalog | None = None) -> dict[str, float]:
        return {"its primary": (contents or catalog.read_catalog(run, stanza, [number])).find_last_archive_time(number)}

    first = read_heartbeat_times()
    if found and found.find_last_archive_time(number) > max(first.values(), default=0) + SILENCE_SECONDS:
        return _wait_for_repository_write(
            read_last_archive_time, read_last_archive_time(found), ARCHIVE_SILENCE_SECONDS
        )
    return _wait_for_repository_write(read_heartbeat_times, first, SILENCE_SECONDS)


def _wait_for_repository_write(observe: Callable[[], dict[str, float]], first: dict[str, float], silence: float) -> str:
    """Return a writer whose time advances before all have been silent for `silence` seconds, or an empty string."""
    # A repository whose clock is ahead must not prolong the wait.
    age = max(0.0, time.time() - max(first.values(), default=-math.inf))
    deadline = Deadline(silence - age)
    while deadline.wait_to_retry(POLL_SECONDS):
        for writer, moment in observe().items():
            if moment > first.get(writer, 0):
                return writer
    return ""
