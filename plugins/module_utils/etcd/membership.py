# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan and validate etcd membership changes. No I/O.

Sources: https://etcd.io/docs/v3.5/op-guide/runtime-configuration/ and server/etcdserver/server.go (3.5: AddMember, PromoteMember,
mayRemoveMember). etcd only rejects a removal that would break quorum immediately. This module also checks the remaining fault
tolerance.
"""

from __future__ import annotations

from dataclasses import dataclass

from ..errors import OperationError
from .cluster import EtcdCluster, EtcdMember


@dataclass(frozen=True)
class DesiredMember:
    """The desired state of a member.

    state: `joined` (registered, so its server can start), `voting` (counts toward quorum), `moved` (registered at peer_url,
        regardless of its previous URL) or `absent`.
    has_data: whether the host has member data, or None if unknown.
    fault_tolerance: number of voter failures the cluster must still tolerate after a removal.
    """

    name: str
    peer_url: str
    state: str
    has_data: bool | None = None
    fault_tolerance: int = 1


@dataclass(frozen=True)
class MembershipChange:
    """A membership change: `remove`, `add` (as a learner), `promote` or `update` (peer URL). member_id is empty for `add`."""

    action: str
    member_id: str
    description: str


def plan_membership_changes(cluster: EtcdCluster, desired: DesiredMember) -> tuple[MembershipChange, ...]:
    """Return the steps needed to reach the desired state. Raises OperationError."""
    member = find_member(cluster, desired)
    if desired.state == "joined":
        return _plan_member_join(cluster, member, desired)
    if desired.state == "moved":
        member = next((member for member in cluster.members if member.name == desired.name), None)
    if member is None:
        if desired.state == "absent":
            return ()
        raise OperationError(
            f"{desired.name} is not a member of the cluster ({_format_member_names(cluster)}). Run site.yml to add it first"
        )
    if desired.state == "absent":
        _require_safe_removal(cluster, member, desired.fault_tolerance)
        return (MembershipChange("remove", member.member_id, f"remove {member.label}"),)
    if desired.state == "moved":
        return _plan_peer_url_update(cluster, member, desired)
    promotion = MembershipChange("promote", member.member_id, f"promote {desired.name} to a voter")
    return (promotion,) if member.is_learner else ()


def find_member(cluster: EtcdCluster, desired: DesiredMember) -> EtcdMember | None:
    """Find the member by peer URL, falling back to its name."""
    by_address = (member for member in cluster.members if desired.peer_url in member.peer_urls)
    by_name = (member for member in cluster.members if member.name == desired.name)
    return next(by_address, None) or next(by_name, None)


def has_member_started(member: EtcdMember) -> bool:
    """Return whether the member has ever started. Members publish their client URLs on first start."""
    return bool(member.client_urls)


def format_initial_cluster(cluster: EtcdCluster, desired: DesiredMember) -> str:
    """Return ETCD_INITIAL_CLUSTER for a newly added member, which is listed under its desired name."""
    own = find_member(cluster, desired)
    pairs = [
        f"{desired.name if member == own else member.name or member.member_id}={url}"
        for member in cluster.members
        for url in member.peer_urls
    ]
    return ",".join(pairs)


def _plan_member_join(
    cluster: EtcdCluster, member: EtcdMember | None, desired: DesiredMember
) -> tuple[MembershipChange, ...]:
    add = MembershipChange("add", "", f"add {desired.name} ({desired.peer_url}) as a learner")
    if member is None:
        if desired.has_data:
            raise OperationError(
                f"{desired.name} has etcd data but is not a member of the cluster ({_format_member_names(cluster)}). "
                "Data from a removed member or another cluster cannot be reused. "
                "Move the data directory aside on that host, then rerun the playbook"
            )
        _require_no_other_learner(cluster, None)
        return (add,)
    if desired.peer_url not in member.peer_urls:
        raise OperationError(
            f"{desired.name} is registered at {', '.join(member.peer_urls)}, not at {desired.peer_url}. Run renumber.yml to "
            "apply the new address, or restore the host's previous address"
        )
    if desired.has_data is not False or not has_member_started(member):
        return ()
    # A voter that lost its data has no record of its votes, so it can only rejoin safely as a new member.
    _require_no_other_learner(cluster, member)
    _require_safe_removal(cluster, member, 0)
    return (MembershipChange("remove", member.member_id, f"remove {desired.name}, which lost its data"), add)


def _plan_peer_url_update(
    cluster: EtcdCluster, member: EtcdMember, desired: DesiredMember
) -> tuple[MembershipChange, ...]:
    if member.peer_urls == (desired.peer_url,):
        return ()
    for other in cluster.members:
        if other != member and desired.peer_url in other.peer_urls:
            raise OperationError(
                f"{desired.peer_url} is still the address of {other.label}. Move that member to an unused address first"
            )
    text = f"move {desired.name} from {', '.join(member.peer_urls)} to {desired.peer_url}"
    return (MembershipChange("update", member.member_id, text),)


def _require_safe_removal(cluster: EtcdCluster, member: EtcdMember, fault_tolerance: int) -> None:
    if member.is_learner:
        return
    left = [voter for voter in cluster.voters if voter != member]
    alive = [voter for voter in left if voter.status is not None]
    quorum = len(left) // 2 + 1
    if not left:
        raise OperationError(f"Cannot remove {member.label}: it is the last voting member")
    if len(alive) < quorum + fault_tolerance:
        found = f"only {len(alive)} of {len(left)} remaining voting members would be healthy (quorum is {quorum})"
        wanted = f"tolerate losing {fault_tolerance} more of its members" if fault_tolerance else "keep quorum"
        raise OperationError(
            f"Cannot remove {member.label}: {found}, but the cluster must {wanted}",
            "Add a member, recover the failed members, or replace this host with replace_node.yml",
        )


def _require_no_other_learner(cluster: EtcdCluster, own: EtcdMember | None) -> None:
    for member in cluster.members:
        if member.is_learner and member != own:
            raise OperationError(
                f"{member.label} is still a learner, and etcd allows only one learner at a time",
                "Remove it, or run site.yml to promote it",
            )


def _format_member_names(cluster: EtcdCluster) -> str:
    return ", ".join(member.label for member in cluster.members) or "no members"
