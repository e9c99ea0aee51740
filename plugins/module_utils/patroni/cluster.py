# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse and evaluate the cluster state reported by Patroni's REST API. No I/O.

Sources: patroni/utils.py (cluster_as_json) and patroni/api.py in Patroni 3.0.2, 4.0.7 and 4.1.5. Version differences:

- 3.0 reports a streaming replica as ``running`` instead of ``streaming``, and omits ``scope``.
- 4.0 adds the ``quorum_standby`` role and ``pending_restart_reason``.
- 4.1 adds ``receive_lag`` and ``replay_lag``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from ..errors import OperationError

LEADER_ROLES = frozenset({"leader", "standby_leader"})
REPORTING_TAGS = {"nofailover": True, "nosync": True, "noloadbalance": True}
SYNCHRONOUS_ROLES = frozenset({"sync_standby", "quorum_standby"})
# Healthy states. Patroni 3.0 reports a streaming replica as `running`.
LEADER_STATES = frozenset({"running"})
REPLICA_STATES = frozenset({"streaming", "running", "in archive recovery"})
# These last as long as the amount of data requires. Patroni reports `crashed` while it runs crash recovery in single-user mode.
BUSY_STATES = frozenset({"creating replica", "starting", "restarting", "stopping", "crashed"})


def build_bad_response_error(path: str, found: object) -> OperationError:
    """Build the error for an unexpected response from the given API path."""
    return OperationError(f"{path} returned an unexpected response: {found!r}")


@dataclass(frozen=True)
class PatroniMember:
    """A cluster member. Lag is measured in bytes from the leader's last known position, and is None if unknown."""

    name: str
    role: str
    state: str
    host: str = ""
    port: int = 0
    api_url: str = ""
    timeline: int | None = None
    lag: int | None = None
    receive_lag: int | None = None
    replay_lag: int | None = None
    pending_restart: bool = False
    pending_restart_reason: Mapping[str, Any] = field(default_factory=dict)
    tags: Mapping[str, Any] = field(default_factory=dict)
    scheduled_restart: str = ""

    @property
    def is_leader(self) -> bool:
        """Whether the member holds the leader lock."""
        return self.role in LEADER_ROLES

    @property
    def is_synchronous(self) -> bool:
        """Whether the member is a synchronous or quorum standby."""
        return self.role in SYNCHRONOUS_ROLES

    @property
    def is_promotable(self) -> bool:
        """Whether the member's tags allow it to be promoted."""
        return not self.has_tag("nofailover") and str(self.tags.get("failover_priority")) != "0"

    @property
    def is_reporting_replica(self) -> bool:
        """Whether the member is excluded from failover, synchronous replication and load balancing."""
        return all(self.tags.get(tag) for tag in REPORTING_TAGS)

    @property
    def is_healthy(self) -> bool:
        """Whether the member is a running primary or is replicating. A standby leader counts as a replica."""
        return self.state in (LEADER_STATES if self.role == "leader" else REPLICA_STATES)

    def has_tag(self, tag: str) -> bool:
        """Return whether a Boolean tag is enabled."""
        return str(self.tags.get(tag)).lower() in ("true", "yes", "on", "1")

    def as_dict(self) -> dict[str, Any]:
        """Return the member as a dict for module results."""
        return {name: value for name, value in asdict(self).items() if name != "scheduled_restart"}


@dataclass(frozen=True)
class PatroniCluster:
    """A parsed GET /cluster response. `scope` is empty on Patroni 3.0."""

    members: tuple[PatroniMember, ...] = ()
    scope: str = ""
    paused: bool = False
    scheduled_switchover: Mapping[str, str] = field(default_factory=dict)

    @property
    def leader(self) -> PatroniMember | None:
        """The member that holds the leader lock."""
        return next((member for member in self.members if member.is_leader), None)

    @property
    def is_standby(self) -> bool:
        """Whether this is a standby cluster."""
        return self.leader is not None and self.leader.role == "standby_leader"

    @property
    def synchronous_standbys(self) -> tuple[PatroniMember, ...]:
        """The synchronous or quorum standbys."""
        return tuple(member for member in self.members if member.is_synchronous)

    @property
    def replicas(self) -> tuple[PatroniMember, ...]:
        """Every member but the leader."""
        return tuple(member for member in self.members if not member.is_leader)

    @property
    def members_pending_restart(self) -> tuple[PatroniMember, ...]:
        """The members with a pending restart."""
        return tuple(member for member in self.members if member.pending_restart)

    @property
    def timeline(self) -> int | None:
        """The leader's timeline."""
        return self.leader.timeline if self.leader else None

    def find_member(self, name: str) -> PatroniMember | None:
        """Return the named member, or None."""
        return next((member for member in self.members if member.name == name), None)


@dataclass(frozen=True)
class PromotionHistoryEntry:
    """A GET /history entry: `timeline` ended at `lsn` (in bytes). Patroni 3.0 and later include the time and the new leader."""

    timeline: int
    lsn: int
    reason: str = ""
    timestamp: str = ""
    new_leader: str = ""


def parse_cluster(data: Any) -> PatroniCluster:
    """Parse a GET /cluster response. Raises OperationError."""
    if not isinstance(data, Mapping) or not isinstance(data.get("members"), Sequence):
        raise build_bad_response_error("/cluster", data)
    return PatroniCluster(
        members=tuple(_parse_member(member) for member in data["members"]),
        scope=data.get("scope", ""),
        paused=bool(data.get("pause", False)),
        scheduled_switchover=data.get("scheduled_switchover", {}),
    )


def is_synchronous_mode_on(configuration: Mapping[str, Any]) -> bool:
    """Return whether a GET /config response enables synchronous mode."""
    return str(configuration.get("synchronous_mode", False)).lower() not in ("false", "off", "no", "0", "none")


def _parse_member(data: Any) -> PatroniMember:
    if not isinstance(data, Mapping) or not {"name", "role", "state"} <= data.keys():
        raise build_bad_response_error("/cluster", data)
    return PatroniMember(
        name=data["name"],
        role=data["role"],
        state=data["state"],
        host=data.get("host", ""),
        port=data.get("port", 0),
        api_url=data.get("api_url", ""),
        timeline=data.get("timeline"),
        lag=_parse_lag(data.get("lag")),
        receive_lag=_parse_lag(data.get("receive_lag")),
        replay_lag=_parse_lag(data.get("replay_lag")),
        pending_restart=bool(data.get("pending_restart", False)),
        pending_restart_reason=data.get("pending_restart_reason") or {},
        tags=data.get("tags") or {},
        scheduled_restart=(data.get("scheduled_restart") or {}).get("schedule", ""),
    )


def _parse_lag(value: Any) -> int | None:
    """Return a lag in bytes, or None if Patroni reports it as ``unknown``."""
    return value if isinstance(value, int) else None


def parse_promotion_history(data: Any) -> tuple[PromotionHistoryEntry, ...]:
    """Parse a GET /history response into promotions, oldest first. Raises OperationError."""
    if not isinstance(data, Sequence) or isinstance(data, str):
        raise build_bad_response_error("/history", data)
    for line in data:
        if not isinstance(line, Sequence) or isinstance(line, str) or not 2 <= len(line) <= 5:
            raise build_bad_response_error("/history", line)
    return tuple(PromotionHistoryEntry(*line) for line in data)


@dataclass(frozen=True)
class ExpectedClusterState:
    """The expected cluster state. `members` must be present and healthy. `maximum_lag` is in bytes, or None for no limit.

    `preconditions` also requires that preconditions.check_paused_or_scheduled finds nothing, which the caller evaluates.
    """

    members: tuple[str, ...] = ()
    minimum_synchronous: int = 0
    maximum_lag: int | None = None
    leader: bool = True
    preconditions: bool = False


def list_unmet_expectations(cluster: PatroniCluster, desired: ExpectedClusterState) -> tuple[str, ...]:
    """Return a message for each unmet expectation."""
    lines: list[str] = []
    if desired.leader and cluster.leader is None:
        lines.append("there is no leader")
    elif desired.leader and cluster.leader is not None and not cluster.leader.is_healthy:
        lines.append(f"the leader {cluster.leader.name} is in state '{cluster.leader.state}'")
    for name in desired.members:
        lines.extend(_list_member_problems(cluster, name, desired.maximum_lag))
    synchronous = [member for member in cluster.synchronous_standbys if member.is_healthy]
    # A standby cluster accepts no writes, so it needs no synchronous standbys.
    if len(synchronous) < desired.minimum_synchronous and not cluster.is_standby:
        names = ", ".join(member.name for member in synchronous) or "none"
        lines.append(f"synchronous standbys: {names} (expected at least {desired.minimum_synchronous})")
    return tuple(lines)


def has_missed_timeline(cluster: PatroniCluster, name: str) -> bool:
    """Return whether a member is neither the leader nor replicating on the leader's timeline."""
    member = cluster.find_member(name)
    return not (member and (member.is_leader or (member.is_healthy and member.timeline == cluster.timeline)))


def measure_catch_up(cluster: PatroniCluster, desired: ExpectedClusterState) -> dict[str, int]:
    """Return a number that grows as it catches up, for each expected member that is not ready and reports its lag."""
    lags = {member.name: member.lag for member in cluster.members if member.name in desired.members}
    return {
        name: -lag
        for name, lag in lags.items()
        if lag is not None and _list_member_problems(cluster, name, desired.maximum_lag)
    }


def list_other_busy_members(cluster: PatroniCluster, own: str) -> list[str]:
    """Return the members that are copying or recovering while the member `own` is either healthy or waiting for a leader."""
    member, leader = cluster.find_member(own), cluster.leader
    if leader and (leader.is_healthy or leader is member) and not (member and member.is_healthy):
        return []
    return [other.name for other in cluster.members if other.name != own and other.state in BUSY_STATES]


def _list_member_problems(cluster: PatroniCluster, name: str, maximum_lag: int | None) -> list[str]:
    member = cluster.find_member(name)
    if member is None:
        return [f"{name} is not a member yet"]
    if not member.is_healthy:
        return [f"{name} is in state '{member.state}'"]
    if member.is_leader:
        return []
    lines = []
    if cluster.timeline is not None and member.timeline not in (None, cluster.timeline):
        lines.append(f"{name} is on timeline {member.timeline}, but the leader is on {cluster.timeline}")
    if maximum_lag is not None and (member.lag is None or member.lag > maximum_lag):
        shown = "unknown" if member.lag is None else f"{member.lag} bytes"
        lines.append(f"replication lag on {name} is {shown} (maximum {maximum_lag})")
    return lines


def cluster_to_dict(cluster: PatroniCluster, history: list[dict]) -> dict[str, object]:
    """Return the cluster as a dict for module results."""
    return {
        "scope": cluster.scope,
        "leader": cluster.leader.name if cluster.leader else "",
        "timeline": cluster.timeline,
        "synchronous": [member.name for member in cluster.synchronous_standbys],
        "pending_restart": [member.name for member in cluster.members_pending_restart],
        "paused": cluster.paused,
        "members": [member.as_dict() for member in cluster.members],
        "history": history,
    }
