# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for applications, event stores, journals and application hosts. No I/O."""

from __future__ import annotations

from collections.abc import Iterator

from ..applications.entries import APPLICATIONS, GROUP, LISTS, SOURCES
from ..model.cluster import GROUPS, Cluster, ClusterHost
from .rule import Problem, host_rule, rule

# The inventory group required by each application key.
_REQUIRED_GROUPS = {"databases": "postgresql", "valkey": "valkey"}


@host_rule("application_clash")
def check_application_conflicts(host: ClusterHost) -> Iterator[Problem]:
    """Reject applications that conflict with each other or with explicitly declared entries."""
    for conflict in host.settings.declared_objects.conflicts:
        yield Problem(
            subject="applications",
            found=conflict.found,
            allowed="valid, non-conflicting applications, event stores and journals",
            remedy=conflict.remedy,
        )


@rule("application_groups")
def check_lists_match_across_hosts(cluster: Cluster) -> Iterator[Problem]:
    """Reject lists that differ between hosts.

    Any host's variables may be used to configure applications. A host missing the applications would revoke their logins, and a host
    missing the explicit users would treat them as application users. Entries may contain passwords, so only host names are reported.
    """
    hosts = cluster.list_hosts()
    has_applications = any(getattr(host.settings, name) for host in hosts for name in SOURCES)
    for variable in (*SOURCES, *LISTS) if has_applications else ():
        first, *others = hosts
        other = [host.name for host in others if getattr(host.settings, variable) != getattr(first.settings, variable)]
        if other:
            yield Problem(
                subject="applications" if variable == APPLICATIONS else variable,
                found=f"the entries on {', '.join(other)} differ from those on {first.name}",
                allowed="the same list on all hosts (required when using applications, event stores or journals)",
                remedy="Set the variable only in group_vars/all.",
            )


@rule("application_tier")
def check_required_groups(cluster: Cluster) -> Iterator[Problem]:
    """Reject an application that requires a component with no hosts."""
    named = {
        (entry["name"], need)
        for host in cluster.list_hosts()
        for entry in host.settings.cluster_applications
        for need in _REQUIRED_GROUPS
        if entry.get(need)
    }
    for name, need in sorted(named):
        if not cluster.list_hosts(_REQUIRED_GROUPS[need]):
            yield Problem(
                subject="applications",
                found=f"application {name} uses {need}, but the {_REQUIRED_GROUPS[need]} group is empty",
                allowed="at least one host for each component that an application uses",
                remedy=f"Add hosts to the {_REQUIRED_GROUPS[need]} group, or remove {need} from the application.",
            )


@host_rule("application_host", groups=[GROUP])
def check_app_hosts_are_separate(host: ClusterHost) -> Iterator[Problem]:
    """Reject cluster hosts that are also in the unmanaged application group."""
    if both := sorted(host.groups.intersection(GROUPS)):
        yield Problem(
            subject=f"group {GROUP}",
            found=f"the host is also in {', '.join(both)}",
            allowed="separate application and cluster hosts, because the collection installs nothing on application hosts",
            remedy=f"Remove the host from the {GROUP} group.",
        )
