# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for inventory groups and their sizes. No I/O."""

from __future__ import annotations

import difflib
from collections.abc import Iterator

from ...module_utils.formatting import format_count
from ...module_utils.health import FAILOVER_HOSTS
from ..applications.entries import GROUP
from ..model.cluster import GROUPS, Cluster
from .rule import Problem, rule

_BUILT_IN = frozenset({"all", "ungrouped"})

# Common alternative names for the collection's groups.
_SYNONYMS = {
    "cache": "valkey",
    "database": "postgresql",
    "databases": "postgresql",
    "db": "postgresql",
    "dcs": "etcd",
    "grafana": "monitoring",
    "haproxy": "balancer",
    "keepalived": "balancer",
    "lb": "balancer",
    "load_balancer": "balancer",
    "load_balancers": "balancer",
    "loadbalancer": "balancer",
    "patroni": "postgresql",
    "pg": "postgresql",
    "pgbackrest": "backup",
    "pgbouncer": "balancer",
    "pgsql": "postgresql",
    "postgres": "postgresql",
    "postgres_cluster": "postgresql",
    "prometheus": "monitoring",
    "redis": "valkey",
}


def find_similar_group(name: str) -> str:
    """Return the known group that best matches a name, or an empty string."""
    lowered = name.lower()
    if lowered in _SYNONYMS:
        return _SYNONYMS[lowered]
    close = difflib.get_close_matches(lowered, GROUPS, n=1, cutoff=0.75)
    return close[0] if close else ""


@rule("unknown_group")
def check_group_names(cluster: Cluster) -> Iterator[Problem]:
    """Reject likely misspellings of known groups, and groups containing hosts without a role.

    Subsets and supersets of a known group are accepted, as is any other group whose hosts all have a role (such as racks,
    data centers or environments).
    """
    with_role = {name for group in GROUPS for name in cluster.groups.get(group, ())}
    extra = {name for host in cluster.hosts.values() for name in host.settings.preflight_extra_groups}
    for group, names in cluster.groups.items():
        if group in _BUILT_IN or group == GROUP or group in GROUPS or group in extra:
            continue
        similar = find_similar_group(group)
        if similar and not _is_subset_or_superset(set(names), set(cluster.groups.get(similar, ()))):
            yield Problem(
                subject=f"group {group}",
                found=f"an unknown group that contains {format_count(len(names), 'host')}",
                allowed=", ".join(GROUPS),
                remedy=f"Rename it to {similar}, or list it in preflight_extra_groups if the name is intentional.",
            )
        elif unmanaged := sorted(set(names) - with_role):
            fix = f"Move these hosts to the {similar} group" if similar else "Move these hosts to a separate inventory"
            yield Problem(
                subject=f"group {group}",
                found=f"an unknown group with hosts outside the collection's groups: {', '.join(unmanaged)}",
                allowed=f"{', '.join(GROUPS)}, or a custom group containing only hosts from those groups",
                remedy=f"{fix}, or list the group in preflight_extra_groups.",
            )


def _is_subset_or_superset(names: set[str], known: set[str]) -> bool:
    return bool(known) and (names <= known or names >= known)


@rule("host_without_role")
def check_ungrouped_hosts(cluster: Cluster) -> Iterator[Problem]:
    """Warn about hosts on which nothing would be installed."""
    grouped = {name for group, names in cluster.groups.items() if group not in _BUILT_IN for name in names}
    for host in cluster.hosts.values():
        if host.name not in grouped:
            yield Problem(
                hosts=(host.name,),
                subject="",
                found="the host is not in any of the collection's groups",
                allowed=f"a member of at least one of {', '.join(GROUPS)}",
                remedy="Add the host to a group, or remove it from the inventory.",
                warning=True,
            )


@rule("etcd_members", "etcd_single")
def check_etcd_member_count(cluster: Cluster) -> Iterator[Problem]:
    """Reject an empty or even-sized etcd group, and a single member if there are enough hosts for three."""
    members = len(cluster.list_hosts("etcd"))
    if members == 0 and not cluster.list_hosts("postgresql"):
        return
    if members % 2 == 0:
        yield Problem(
            rule="etcd_members",
            subject="group etcd",
            found=format_count(members, "member"),
            allowed="3 or 5, so that a majority survives the loss of a host, or 1 in a cluster of one or two hosts",
            remedy="Add a host to the etcd group"
            + (", or remove one." if members else ", because Patroni stores its leader lock in etcd."),
        )
    elif members == 1 and len(cluster.list_hosts("etcd", "postgresql")) >= FAILOVER_HOSTS:
        yield Problem(
            rule="etcd_single",
            subject="group etcd",
            found="1 member, so a single failure would make PostgreSQL read-only",
            allowed="3 or 5 members",
            remedy="Add two hosts to the etcd group.",
        )


@rule("empty_inventory", "group_dependency", "postgresql_single")
def check_group_dependencies(cluster: Cluster) -> Iterator[Problem]:
    """Reject an empty inventory and components with missing dependencies."""
    if not cluster.list_hosts():
        yield Problem(
            rule="empty_inventory",
            subject="groups",
            found="all of the collection's groups are empty",
            allowed=f"hosts in {', '.join(GROUPS)}",
            remedy="Add hosts to the groups. See inventories/converged for a complete example.",
        )
    elif cluster.list_hosts("balancer") and not cluster.list_hosts("postgresql"):
        yield Problem(
            rule="group_dependency",
            subject="group balancer",
            found=f"{format_count(len(cluster.list_hosts('balancer')), 'balancer')} and no PostgreSQL host",
            allowed="at least one PostgreSQL host behind the load balancers",
            remedy="Add hosts to the postgresql group, or remove all hosts from the balancer group.",
        )
    if len(cluster.list_hosts("postgresql")) == 1 and len(cluster.list_hosts("etcd")) > 1:
        yield Problem(
            rule="postgresql_single",
            subject="group postgresql",
            found="1 host, with no replica to fail over to",
            allowed="at least 2 hosts, or 3 to maintain synchronous replication after a host failure",
            remedy="Add hosts to the postgresql group.",
            warning=True,
        )
