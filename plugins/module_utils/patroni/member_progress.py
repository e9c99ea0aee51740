# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Observe a member that is copying, recovering or stopping, during which Patroni reports only its state."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..host.polling import Deadline
from ..host.progress.activity import ActivityMonitor, select_unit_processes
from .rest import PatroniClient, PatroniError

UNIT = "patroni.service"
# Patroni waits for the copy that a restore has started here. cancel.yml stops the units with this prefix.
REPLICA_COPY_UNIT = "holdfast-task-replica.service"
# Patroni itself is never idle. rm deletes an incomplete copy.
PROGRAMS = ("postgres", "pgbackrest", "pg_basebackup", "pg_rewind", "rm")


def monitor_local_member(seconds: float, unit: str = UNIT) -> ActivityMonitor:
    """Return the monitor for a timeout of `seconds`. Consult it only while the member is not serving, because queries are work too."""
    return ActivityMonitor(select_unit_processes((unit, REPLICA_COPY_UNIT), PROGRAMS), seconds)


def list_busy_programs(client: PatroniClient, monitor: ActivityMonitor) -> list[str]:
    """Return the programs that have worked since the last call, or none if the local member at the client's URL is serving."""
    programs = monitor.list_working_programs()
    # Patroni's API can be slow to answer while the disk is saturated.
    with contextlib.suppress(PatroniError):
        if programs and client.get_allowing_503().get("state") == "running":
            return []
    return programs


def poll_while_working(client: PatroniClient, seconds: float, interval: float) -> Iterator[None]:
    """Yield every `interval` seconds, until the local member at the client's URL has made no progress for `seconds`."""
    deadline, monitor = Deadline(seconds), monitor_local_member(seconds)
    yield
    while deadline.wait_to_retry(interval):
        if list_busy_programs(client, monitor):
            deadline.restart()
        yield


def post_and_detach(client: PatroniClient, path: str, body: object, seconds: float) -> None:
    """Request a restart or a copy, and wait up to `seconds`. Patroni continues if the client has gone. Raises PatroniError."""
    try:
        client.post(path, body, seconds)
    except PatroniError as error:
        if not isinstance(error.network_error, TimeoutError):
            raise
