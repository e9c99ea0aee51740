# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the steps that reclaim space in etcd. No I/O.

etcd rejects all writes once a member's database reaches the quota (NOSPACE alarm). As tested with 3.5.16, the next write raises a
disarmed alarm again if any member's file is still full, and compaction only frees pages within the file. The plan therefore compacts
first, then defragments every member, and disarms the alarm last.
"""

from __future__ import annotations

from dataclasses import dataclass

from ..errors import OperationError
from .cluster import MAX_QUOTA_USAGE, EtcdCluster, EtcdMember

NOSPACE = "NOSPACE"


@dataclass(frozen=True)
class MaintenanceStep:
    """A compact, defragment or disarm request. member is None for cluster-wide actions."""

    action: str
    description: str
    member: EtcdMember | None = None


def has_nospace_alarm(cluster: EtcdCluster) -> bool:
    """Return whether the cluster rejects writes because a member has reached its quota."""
    return any(alarm.kind == NOSPACE for alarm in cluster.alarms)


def find_oversized_members(cluster: EtcdCluster, quota: int) -> tuple[str, ...]:
    """Return the members whose database exceeds MAX_QUOTA_USAGE of the quota, which is in bytes."""
    return tuple(
        m.label for m in cluster.members if m.status is not None and m.status.db_size > quota * MAX_QUOTA_USAGE
    )


def plan_space_reclamation(cluster: EtcdCluster, quota: int) -> tuple[MaintenanceStep, ...]:
    """Return the steps to run, or none if there is no alarm and every database has enough space.

    quota is the database size limit in bytes.
    Raises OperationError if a member is unreachable or corrupt.
    """
    if not has_nospace_alarm(cluster) and not find_oversized_members(cluster, quota):
        return ()
    corrupt = [alarm.member_id for alarm in cluster.alarms if alarm.kind == "CORRUPT"]
    if corrupt:
        names = ", ".join(m.label for m in cluster.members if m.member_id in corrupt)
        raise OperationError(
            f"etcd reports inconsistent data on {names} (CORRUPT alarm). Replace each affected member first"
        )
    unreachable = [f"{m.label} ({m.error or 'never started'})" for m in cluster.members if m.status is None]
    if unreachable:
        raise OperationError(
            f"{', '.join(unreachable)} did not respond. All members must be defragmented, or the alarm will recur. "
            "Start each unresponsive member, or remove it with remove_node.yml"
        )
    leader = cluster.leader
    # Defragmentation blocks a member, so do the leader last.
    ordered = sorted(cluster.members, key=lambda member: (member == leader, member.label))
    steps = [MaintenanceStep("compact", "compact the history")]
    steps += [MaintenanceStep("defragment", f"defragment {member.label}", member) for member in ordered]
    if has_nospace_alarm(cluster):
        steps.append(MaintenanceStep("disarm", f"disarm the {NOSPACE} alarm"))
    return tuple(steps)


def explain_remaining_space_shortage(cluster: EtcdCluster, quota: int) -> str:
    """Return the reason the alarm cannot be disarmed after defragmentation, or an empty string if it can."""
    left = find_oversized_members(cluster, quota)
    if not left:
        return ""
    sizes = ", ".join(
        f"{m.label} {m.status.db_size} bytes" for m in cluster.members if m.status is not None and m.label in left
    )
    return (
        f"live keys still use more than {int(quota * MAX_QUOTA_USAGE)} of {quota} bytes after compaction and defragmentation ({sizes}). "
        "Delete the keys that do not belong to Patroni (list a sample with etcdctl get / --prefix --keys-only --limit 50), "
        "then rerun the playbook. The alarm remains active until then, but does not block deletions"
    )
