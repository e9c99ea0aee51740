# Copyright: the holdfast.persistence authors
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Host order and preconditions for upgrading to the next Debian release. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ....module_utils.health import FAILOVER_HOSTS

# Minimum number of hosts for a component to stay available while one host is down.
_MINIMUM_HOSTS = {"etcd": FAILOVER_HOSTS, "postgresql": 2, "balancer": 2, "valkey": 2}
# The apt cache temporarily contains packages from both releases, and obsolete libraries stay installed.
_REQUIRED_FREE_MIB = 3072


@dataclass(frozen=True)
class HostUpgradeState:
    """The observed state of a host.

    release is a codename. is_interrupted is true if an earlier run has left the host out of service. third_party_sources are those that
    refer to the host's release.
    """

    name: str
    groups: frozenset[str]
    release: str
    is_interrupted: bool = False
    has_vip: bool = False
    free_mib: int = _REQUIRED_FREE_MIB
    third_party_sources: tuple[str, ...] = ()
    running_jobs: tuple[str, ...] = ()


def list_pending_hosts(hosts: Sequence[HostUpgradeState], target: str) -> list[HostUpgradeState]:
    """Return the hosts that are not on the target release yet or whose upgrade was interrupted."""
    return [host for host in hosts if host.release != target or host.is_interrupted]


def plan_host_order(hosts: Sequence[HostUpgradeState], target: str, leader: str) -> list[HostUpgradeState]:
    """Return the hosts to upgrade in order, with the PostgreSQL leader last.

    Interrupted hosts come first, because their clusters are missing a member. Backup and monitoring hosts are next, because a failure
    there does not affect clients. The virtual IP holder follows the other balancers, so the address moves to an upgraded host. All
    replicas are upgraded before the switchover, because only a synchronous standby can be promoted and Patroni selects that standby.
    """

    def get_sort_key(host: HostUpgradeState) -> tuple[bool, ...]:
        return host.name == leader, not host.is_interrupted, bool(host.groups & _MINIMUM_HOSTS.keys()), host.has_vip

    return sorted(list_pending_hosts(hosts, target), key=get_sort_key)


def find_upgrade_blockers(hosts: Sequence[HostUpgradeState], target: str, releases: Sequence[str]) -> list[str]:
    """Return a message for each problem that blocks the upgrade to the target release.

    releases: the supported codenames, oldest first.
    """
    if target not in releases[1:]:
        found = f"upgrade_to is '{target}'" if target else "upgrade_to is missing"
        return [
            f"{found}. Rerun the playbook with -e upgrade_to=RELEASE, where RELEASE is one of {', '.join(releases[1:])}"
        ]
    if others := [host.name for host in hosts if host.release not in releases]:
        return [
            f"Only Debian can be upgraded in place. Reinstall {', '.join(others)} one at a time and run replace_node.yml"
        ]
    former = releases[releases.index(target) - 1]
    pending = list_pending_hosts(hosts, target)
    return [
        *_check_release_path(hosts, former, target),
        *(_check_group_redundancy(hosts) if pending and not is_small_cluster(hosts) else ()),
        *_check_host_readiness(pending),
    ]


def is_small_cluster(hosts: Sequence[HostUpgradeState]) -> bool:
    """Return whether the cluster is one of one or two hosts, which by design is unavailable while a host is down."""
    serving = [host for host in hosts if host.groups & _MINIMUM_HOSTS.keys()]
    return len(serving) < FAILOVER_HOSTS and sum("etcd" in host.groups for host in serving) <= 1


def _check_release_path(hosts: Sequence[HostUpgradeState], former: str, target: str) -> Iterator[str]:
    for host in hosts:
        if host.release not in (former, target):
            yield (
                f"{host.name} runs Debian {host.release}, but upgrading to {target} requires {former}. "
                "Upgrade the cluster one release at a time"
            )


def _check_group_redundancy(hosts: Sequence[HostUpgradeState]) -> Iterator[str]:
    for tier, needed in _MINIMUM_HOSTS.items():
        members = [host.name for host in hosts if tier in host.groups]
        if 0 < len(members) < needed:
            yield (
                f"The {tier} group contains only {', '.join(members)} and would be unavailable while a host is down. "
                f"Expand it to {needed} hosts and run site.yml"
            )


def _check_host_readiness(pending: Sequence[HostUpgradeState]) -> Iterator[str]:
    for host in pending:
        if host.third_party_sources:
            yield (
                f"{host.name} has third-party APT repositories for the previous release ({', '.join(host.third_party_sources)}). "
                "Disable them until all hosts are upgraded"
            )
        if host.free_mib < _REQUIRED_FREE_MIB:
            yield (
                f"{host.name} has {host.free_mib} MiB free for packages but needs {_REQUIRED_FREE_MIB} MiB. "
                "Free up space on its root file system"
            )
        if host.running_jobs:
            yield f"{host.name} is busy ({'; '.join(host.running_jobs)}). Wait for the running jobs to finish"
