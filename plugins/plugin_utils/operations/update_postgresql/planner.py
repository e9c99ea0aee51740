# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order in which Patroni members are upgraded and restarted. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ..framework import Values

LEADERS = frozenset({"leader", "standby_leader"})
SYNCHRONOUS = frozenset({"sync_standby", "quorum_standby"})


@dataclass(frozen=True)
class MemberUpdate:
    """The packages to upgrade on one member, and whether Patroni must restart in addition to PostgreSQL."""

    name: str
    reasons: Sequence[str]
    packages: Sequence[str]
    restarts_patroni: bool
    is_leader: bool
    can_switch_over: bool = True

    def __str__(self) -> str:
        scope = "Patroni and PostgreSQL" if self.restarts_patroni else "PostgreSQL"
        how = "after a switchover" if self.can_switch_over else "in place"
        switchover = f", {how} with the pools paused" if self.is_leader else ""
        return f"{self.name}: {', '.join(self.reasons)} (restarts {scope}{switchover})"


def plan_restarts(
    members: Sequence[Values], status: Mapping[str, Values], *, can_switch_over: bool = True
) -> list[MemberUpdate]:
    """Return the updates in order: asynchronous replicas, then synchronous standbys, then the leader.

    members: the `members` result of patroni_cluster_info. status: the _package_status result for each member.
    """
    updates = []
    for member in sorted(members, key=lambda one: (one["role"] in LEADERS, one["role"] in SYNCHRONOUS, one["name"])):
        own = status.get(member["name"], {})
        if reasons := [*own.get("reasons", []), *_describe_pending_restart(member)]:
            packages = own.get("newer", [])
            restarts_patroni = bool(packages or own.get("outdated"))
            is_leader = member["role"] in LEADERS
            updates.append(
                MemberUpdate(member["name"], reasons, packages, restarts_patroni, is_leader, can_switch_over)
            )
    return updates


def _describe_pending_restart(member: Values) -> list[str]:
    if not member.get("pending_restart"):
        return []
    changes = [
        f"{name} {change.get('old_value')} -> {change.get('new_value')}" if isinstance(change, Mapping) else name
        for name, change in sorted((member.get("pending_restart_reason") or {}).items())
    ]
    return [f"pending restart: {', '.join(changes) or 'settings'}"]
