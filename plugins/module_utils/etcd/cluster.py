# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""etcd cluster state and health checks. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from ..health import Finding

# A member is lagging if its applied index trails the highest one by more than this.
MAX_LAG_ENTRIES = 1000
MAX_QUOTA_USAGE = 0.8
DEFAULT_QUOTA = 2 * 1024**3


@dataclass(frozen=True)
class EtcdMemberStatus:
    """A member's status response. Sizes are in bytes and IDs are decimal strings."""

    version: str
    leader: str
    raft_term: int
    raft_index: int
    applied_index: int
    revision: int
    db_size: int
    db_size_in_use: int
    errors: tuple[str, ...] = ()


@dataclass(frozen=True)
class EtcdMember:
    """A cluster member. If it did not respond, status is None and error contains the reason."""

    member_id: str
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool = False
    status: EtcdMemberStatus | None = None
    error: str = ""

    @property
    def label(self) -> str:
        """The member's name, or its peer URLs or ID if it has never started."""
        return self.name or ", ".join(self.peer_urls) or self.member_id


@dataclass(frozen=True)
class Alarm:
    """An alarm that a member raised: NOSPACE or CORRUPT."""

    member_id: str
    kind: str


@dataclass(frozen=True)
class EtcdCluster:
    """Cluster state as reported by the members. auth_enabled is None if unknown."""

    members: tuple[EtcdMember, ...]
    alarms: tuple[Alarm, ...] = ()
    auth_enabled: bool | None = None

    @property
    def voters(self) -> tuple[EtcdMember, ...]:
        """The members that count toward quorum."""
        return tuple(member for member in self.members if not member.is_learner)

    @property
    def quorum(self) -> int:
        """The number of voters required for a majority."""
        return len(self.voters) // 2 + 1

    @property
    def failure_tolerance(self) -> int:
        """The number of additional voter failures the cluster can tolerate. Negative if quorum is lost."""
        return sum(1 for member in self.voters if member.status is not None) - self.quorum

    @property
    def leader(self) -> EtcdMember | None:
        """The leader reported by the most members."""
        votes = Counter(member.status.leader for member in self.members if member.status and member.status.leader)
        if not votes:
            return None
        winner = votes.most_common(1)[0][0]
        return next((member for member in self.members if member.member_id == winner), None)

    def get_member_name(self, member_id: str) -> str:
        """Return the label of a member, or the ID itself if there is no such member."""
        return next((member.label for member in self.members if member.member_id == member_id), member_id)


def parse_members(response: Mapping) -> list[EtcdMember]:
    """Parse a /v3/cluster/member/list response."""
    return [
        EtcdMember(
            member_id=str(item["ID"]),
            name=item.get("name", ""),
            peer_urls=tuple(item.get("peerURLs", ())),
            client_urls=tuple(item.get("clientURLs", ())),
            is_learner=bool(item.get("isLearner", False)),
        )
        for item in response.get("members", [])
    ]


def parse_member_status(response: Mapping) -> EtcdMemberStatus:
    """Parse a /v3/maintenance/status response."""
    leader = str(response.get("leader", "0"))
    return EtcdMemberStatus(
        version=response.get("version", ""),
        leader="" if leader == "0" else leader,
        raft_term=int(response.get("raftTerm", 0)),
        raft_index=int(response.get("raftIndex", 0)),
        applied_index=int(response.get("raftAppliedIndex", 0)),
        revision=int(response.get("header", {}).get("revision", 0)),
        db_size=int(response.get("dbSize", 0)),
        db_size_in_use=int(response.get("dbSizeInUse", 0)),
        errors=tuple(response.get("errors", ())),
    )


def parse_alarms(response: Mapping) -> tuple[Alarm, ...]:
    """Parse a /v3/maintenance/alarm response."""
    return tuple(
        Alarm(str(item.get("memberID", "0")), item.get("alarm", "NONE")) for item in response.get("alarms", [])
    )


def check_health(cluster: EtcdCluster, quota: int = DEFAULT_QUOTA, declared: Sequence[str] = ()) -> list[Finding]:
    """Return a finding for each failed check.

    quota is the database size limit in bytes. declared lists the expected member names; if empty, membership is not checked.
    """
    findings = [
        *_check_declared_members(cluster, declared),
        *_check_member_health(cluster),
        *_check_quorum(cluster),
        *_check_leader(cluster),
        *_check_alarms(cluster),
        *_check_lag_and_versions(cluster),
        *_check_database_size(cluster, quota),
    ]
    if cluster.auth_enabled is False:
        findings.append(
            Finding(
                "etcd_auth_off",
                "warning",
                "etcd",
                "authentication is disabled",
                "authentication is enabled",
                "Run site.yml to create the users and enable authentication.",
            )
        )
    return findings


def build_unreachable_finding(error: Exception) -> Finding:
    """Return the finding for an unresponsive cluster."""
    return Finding(
        "etcd_quorum",
        "critical",
        "etcd",
        str(error),
        "a response",
        "Check etcd.service on all members. Without quorum, even running members cannot respond.",
    )


def _check_declared_members(cluster: EtcdCluster, declared: Sequence[str]) -> Iterable[Finding]:
    names = sorted(member.label for member in cluster.members)
    if declared and names != sorted(declared):
        remedy = (
            "If some members have formed a separate cluster, stop them, move their data "
            "directories aside and rerun the playbook. Add or remove members of a running cluster one at a time."
        )
        yield Finding("etcd_members", "critical", "etcd", ", ".join(names), ", ".join(sorted(declared)), remedy)


def _check_member_health(cluster: EtcdCluster) -> Iterable[Finding]:
    for member in cluster.members:
        if member.status is None:
            yield Finding(
                "etcd_member_down",
                "warning",
                member.label,
                member.error or "never started",
                "a response",
                "Check etcd.service on this host and the network between the members.",
            )
        elif member.is_learner:
            yield Finding(
                "etcd_learner",
                "warning",
                member.label,
                "non-voting learner",
                "voting member",
                "Promote the learner once it has caught up, or remove it.",
            )


def _check_quorum(cluster: EtcdCluster) -> Iterable[Finding]:
    voters = len(cluster.voters)
    up = sum(1 for member in cluster.voters if member.status is not None)
    found = f"{up} of {voters} voting members are responding (quorum is {cluster.quorum})"
    if cluster.failure_tolerance < 0:
        remedy = (
            "Recover the failed members. Without quorum, Patroni either demotes the primary or enters failsafe mode."
        )
        yield Finding("etcd_quorum", "critical", "etcd", found, f"at least {cluster.quorum}", remedy)
    elif cluster.failure_tolerance == 0 and voters > 1:
        remedy = "Recover the failed members. One more failure will cause a loss of quorum."
        yield Finding("etcd_quorum_margin", "warning", "etcd", found, f"at least {cluster.quorum + 1}", remedy)
    if voters % 2 == 0:
        remedy = "Add or remove one member. An even number of members does not improve fault tolerance."
        yield Finding("etcd_even_members", "warning", "etcd", f"{voters} voters", "an odd number", remedy)


def _check_leader(cluster: EtcdCluster) -> Iterable[Finding]:
    leaders = {member.label: member.status.leader for member in cluster.members if member.status is not None}
    known = {leader for leader in leaders.values() if leader}
    followers = [label for label, leader in leaders.items() if not leader]
    if len(known) > 1:
        found = ", ".join(f"{label} follows {leader}" for label, leader in sorted(leaders.items()))
        remedy = "Rerun the check. If the problem persists, look for a network partition between the members."
        yield Finding("etcd_leader", "critical", "etcd", found, "one leader", remedy)
    elif leaders and not known:
        remedy = "Recover enough members to restore quorum."
        yield Finding("etcd_leader", "critical", "etcd", "no member reports a leader", "one leader", remedy)
    else:
        for label in followers:
            remedy = "Check for a network partition between this member and the others."
            yield Finding("etcd_leader", "warning", label, "no leader reported", "the current cluster leader", remedy)


ALARM_MEANINGS = {"NOSPACE": "NOSPACE: etcd is rejecting writes, so failover is not possible"}
ALARM_REMEDIES = {
    "NOSPACE": "Run defragment_etcd.yml. Do not restart Patroni now, as that would leave the cluster without a leader.",
    "CORRUPT": "Replace this member. Its data is inconsistent with the rest of the cluster.",
}


def _check_alarms(cluster: EtcdCluster) -> Iterable[Finding]:
    for alarm in cluster.alarms:
        remedy = ALARM_REMEDIES.get(alarm.kind, "See the etcd documentation for this alarm.")
        found = ALARM_MEANINGS.get(alarm.kind, alarm.kind)
        yield Finding("etcd_alarm", "critical", cluster.get_member_name(alarm.member_id), found, "none", remedy)


def _check_lag_and_versions(cluster: EtcdCluster) -> Iterable[Finding]:
    alive = [(member, member.status) for member in cluster.members if member.status is not None]
    first = max((status.applied_index for _member, status in alive), default=0)
    for member, status in alive:
        behind = first - status.applied_index
        if behind > MAX_LAG_ENTRIES:
            remedy = "Check disk and network performance on this host."
            found = f"{behind} entries behind"
            yield Finding("etcd_lag", "warning", member.label, found, f"at most {MAX_LAG_ENTRIES}", remedy)
    versions = sorted({status.version for _member, status in alive})
    if len(versions) > 1:
        remedy = "Update all members to the same version."
        yield Finding("etcd_versions", "warning", "etcd", ", ".join(versions), "one version", remedy)


def _check_database_size(cluster: EtcdCluster, quota: int) -> Iterable[Finding]:
    for member in cluster.members:
        if member.status is not None and member.status.db_size > quota * MAX_QUOTA_USAGE:
            found = f"{member.status.db_size} bytes ({member.status.db_size_in_use} in use)"
            allowed = f"at most {int(quota * MAX_QUOTA_USAGE)} bytes (the quota is {quota})"
            remedy = "Run defragment_etcd.yml if most of the space is unused. Otherwise, increase etcd_quota_mebibytes."
            yield Finding("etcd_size", "warning", member.label, found, allowed, remedy)


def cluster_to_dict(cluster: EtcdCluster) -> dict[str, object]:
    """Return the cluster as plain data."""
    leader = cluster.leader
    return {
        "leader": leader.name if leader else "",
        "quorum": cluster.quorum,
        "margin": cluster.failure_tolerance,
        "auth_enabled": cluster.auth_enabled,
        "members": [_member_to_dict(member) for member in cluster.members],
        "alarms": [{"member": cluster.get_member_name(one.member_id), "alarm": one.kind} for one in cluster.alarms],
    }


def _member_to_dict(member: EtcdMember) -> dict[str, object]:
    return asdict(member) | {
        "peer_urls": list(member.peer_urls),
        "client_urls": list(member.client_urls),
        "status": asdict(member.status) | {"errors": list(member.status.errors)} if member.status else None,
    }
