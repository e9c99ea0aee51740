# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Observe a member that is copying, recovering or stopping, during which Patroni reports only its state."""

from __future__ import annotations

from ..host.progress.activity import ActivityMonitor, select_unit_processes

UNIT = "patroni.service"
# Patroni itself is never idle. rm deletes an incomplete copy.
PROGRAMS = ("postgres", "pgbackrest", "pg_basebackup", "pg_rewind", "rm")


def monitor_local_member(seconds: float, unit: str = UNIT) -> ActivityMonitor:
    """Return the monitor for a timeout of `seconds`. Consult it only while the member is not serving, because queries are work too."""
    return ActivityMonitor(select_unit_processes(unit, PROGRAMS), seconds)
