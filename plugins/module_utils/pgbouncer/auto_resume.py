# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide when to resume paused pools, based on Patroni and HAProxy status. No I/O.

A local service manages the pause on each load balancer. The pools therefore resume as soon as that host can reach the new primary, even
if the Ansible controller is lost.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

DIRECTORY = "/run/holdfast"
CONFIG_PATH = f"{DIRECTORY}/pgbouncer-hold.json"
REPORT_PATH = f"{DIRECTORY}/pgbouncer-hold-report.json"
# Exists while pgbouncer-hold is responsible for a pause, and lists the databases that were already paused.
PAUSE_MARKER = f"{DIRECTORY}/pgbouncer-hold-paused"
PRIMARY_ROLES = frozenset({"primary", "master"})
# Patroni needs about this long to check the candidate and stop the primary. Polling the candidate in that time only delays the checks,
# because each request costs it a TLS handshake.
DEMOTION_SECONDS = 0.7


@dataclass(frozen=True)
class PausedPoolAction:
    """The next action: resume the pools, or mark HAProxy servers up or down. An empty step means poll again."""

    resume: bool = False
    up: str = ""
    down: tuple[str, ...] = ()


def is_running_primary(answer: Mapping[str, Any] | None) -> bool:
    """Return whether a GET /primary response shows a running primary. `answer` is None if the status was not 200.

    Status 200 only means that the member holds the leader lock. PostgreSQL stays in recovery briefly after the lock is acquired.
    """
    return answer is not None and answer.get("role") in PRIMARY_ROLES and answer.get("state") == "running"


def choose_paused_pool_action(old: str, leaders: Collection[str], routes: Collection[str]) -> PausedPoolAction:
    """Return the next step.

    `old` is the leader at the start of the pause, `leaders` are the members now reporting as primary, and `routes` are HAProxy's
    active read-write servers. No action is taken while the old leader or more than one member reports as primary.
    """
    if len(leaders) != 1 or old in leaders:
        return PausedPoolAction()
    (new,) = leaders
    if set(routes) == {new}:
        return PausedPoolAction(resume=True)
    return PausedPoolAction(up="" if new in routes else new, down=tuple(sorted(set(routes) - {new})))
