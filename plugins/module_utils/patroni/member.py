# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse a Patroni member's status and edit the tags in its configuration file. No I/O.

Sources: patroni/api.py (get_postgresql_status, do_POST_restart, do_POST_reinitialize) and patroni/patroni.py (Patroni.tags) of
Patroni 3.0.2, 4.0.7 and 4.1.5.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .cluster import build_bad_response_error

LEADER_ROLES = frozenset({"primary", "master", "standby_leader"})
# Patroni 3.0 does not report the replication state.
REPLICATING_STATES = frozenset({"streaming", "in archive recovery", None})
# Patroni omits these tags unless they are enabled.
BUILTIN_TAGS = frozenset({"clonefrom", "nofailover", "noloadbalance", "nosync", "nostream"})
TAGS_BLOCK = re.compile(r"^tags:.*(?:\n(?:[ \t#].*)?)*(?:\n|\Z)", re.MULTILINE)


@dataclass(frozen=True)
class PatroniMemberStatus:
    """A member's self-reported state. `started` is the postmaster start time, or empty if PostgreSQL is not running."""

    name: str
    state: str
    role: str
    started: str = ""
    replication_state: str | None = None
    pending_restart: bool = False
    pending_restart_reason: Mapping[str, Any] = field(default_factory=dict)
    paused: bool = False
    tags: Mapping[str, Any] = field(default_factory=dict)

    @property
    def is_leader(self) -> bool:
        """Whether the member is the primary or a standby leader."""
        return self.role in LEADER_ROLES

    @property
    def is_healthy(self) -> bool:
        """Whether the member is running and, if it is a replica, replicating."""
        return self.state == "running" and (self.is_leader or self.replication_state in REPLICATING_STATES)


def parse_member_status(data: Any) -> PatroniMemberStatus:
    """Parse a GET /patroni response. Raises OperationError."""
    if not isinstance(data, Mapping) or "state" not in data or not isinstance(data.get("patroni"), Mapping):
        raise build_bad_response_error("/patroni", data)
    return PatroniMemberStatus(
        name=data["patroni"].get("name", ""),
        state=data["state"],
        role=data.get("role", ""),
        started=data.get("postmaster_start_time") or "",
        replication_state=data.get("replication_state"),
        pending_restart=bool(data.get("pending_restart", False)),
        pending_restart_reason=data.get("pending_restart_reason") or {},
        paused=bool(data.get("pause", False)),
        tags=data.get("tags") or {},
    )


def drop_disabled_tags(tags: Mapping[str, Any]) -> dict[str, Any]:
    """Return the tags as Patroni reports them, omitting disabled built-in tags."""
    return {name: value for name, value in tags.items() if name not in BUILTIN_TAGS or value}


def replace_tags(text: str, tags: Mapping[str, Any]) -> str:
    """Replace the tags block in a configuration file's text, leaving the rest unchanged."""
    line = f"tags: {json.dumps(dict(tags))}\n"
    if TAGS_BLOCK.search(text):
        return TAGS_BLOCK.sub(lambda _match: line, text, count=1)
    return text + ("" if text.endswith("\n") or not text else "\n") + line


def describe_pending_restart(member: PatroniMemberStatus) -> list[str]:
    """List the settings pending a restart as `name: old -> new`. Patroni versions before 4.0 do not report the details."""
    if not member.pending_restart:
        return []
    return [
        f"{name}: {change.get('old_value')} -> {change.get('new_value')}" if isinstance(change, Mapping) else str(name)
        for name, change in sorted(member.pending_restart_reason.items())
    ] or ["settings"]
