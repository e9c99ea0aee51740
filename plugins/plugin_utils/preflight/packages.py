# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for required packages. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...module_utils.errors import OperationError
from ...module_utils.host.apt import versions
from .. import package_source
from ..model import role_specs
from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts
from .rule import Problem, probed_host_rule, rule

_COMPONENTS = {"postgresql": "patroni", "etcd": "etcd", "balancer": "pgbouncer", "valkey": "valkey"}
# Instructions for disabling the optional feature behind each package list.
_OPTIONAL = {
    "offsite": "remove backup_offsite until the package is available",
    "virtual_ip": "unset cluster_vip",
    "time": "set host_time_sync to false if another service synchronizes the clock",
    "firewall": "set host_internal_ports to open and host_firewall to false",
}


@probed_host_rule("package_source")
def check_package_source(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a package source that is malformed, unreachable, or signed with the wrong key."""
    found, allowed = facts.source_error, "a reachable APT repository signed with the configured key"
    remedy = "Correct the repository URL, suite or signing key."
    try:
        package_source.render_package_source(host.settings.host_package_source, facts.release)
    except OperationError as error:
        found, allowed, remedy = error.problem, package_source.ALLOWED, error.remedy
    if found:
        yield Problem("host_package_source", found, allowed, remedy)


@rule("package_version")
def check_component_versions(cluster: Cluster) -> Iterator[Problem]:
    """Reject components that are too old, and a new host whose pgBackRest could not connect to the others."""
    installed = {
        facts.versions.get("pgbackrest", "") for host, facts in cluster.list_probed_hosts() if host.has_repositories
    } - {""}
    for host, facts in cluster.list_probed_hosts():
        used = {_COMPONENTS.get(group) for group in host.groups} | {"pgbackrest" if host.has_repositories else None}
        found = {name: one for name, one in facts.component_versions.items() if name in used}
        major = host.platform.postgresql if host.is_platform_known else ""
        problems = {
            name: (
                f"{first} or later" + ("" if first == versions.OLDEST[name] else f", for PostgreSQL {major}"),
                "Set host_package_source to a repository that provides a newer version. Run update.yml to update installed packages.",
            )
            for name, first in versions.find_outdated_components(found, major).items()
        }
        if installed and "pgbackrest" in found and found["pgbackrest"] not in installed:
            remedy = "Use the same package source on all hosts, and run update.yml before adding this host."
            problems["pgbackrest"] = (f"{' or '.join(sorted(installed))}, to match the other hosts", remedy)
        for name, (allowed, remedy) in problems.items():
            yield Problem(f"package {versions.PACKAGES[name]}", found[name], allowed, remedy, (host.name,))


@probed_host_rule("package_unavailable")
def check_package_availability(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject hosts whose required packages are missing from their sources or cannot be installed."""
    release = facts.os_name or facts.release
    for item in facts.unavailable:
        if item.package:
            found = f"no such package in the APT repositories for {release}"
            found += f" (apt-get update reported: {item.reason})" if item.reason else ""
        else:
            found = f"packages that cannot be installed together on {release}: {item.reason}"
        yield Problem(
            subject=f"package {item.package}" if item.package else "packages",
            found=found,
            allowed="all packages required by the host's groups and enabled features",
            remedy=_suggest_missing_package_fix(host, item.package, item.reason),
        )


def _suggest_missing_package_fix(host: ClusterHost, package: str, reason: str) -> str:
    if reason:
        return "Run apt-get update and apt-get --simulate install on the host, and fix its APT sources."
    if host.facts and re.fullmatch(r"postgresql-[^-]+", package):
        offered = [one for one in versions.POSTGRESQL_MAJORS if f"postgresql-{one}" in host.facts.candidates]
        return f"Set host_package_source to a repository that provides it (available PostgreSQL versions: {', '.join(offered) or 'none'})."
    lists = role_specs.load_package_sets(host.platform.release) if host.is_platform_known else {}
    names = [name for name, listed in lists.items() if package in listed]
    if not names and package in host.settings.host_packages_extra:
        return "Correct host_packages_extra, or add a repository that provides the package."
    if not names and re.match(r"postgresql-\d+-", package):
        return "Remove the extension from patroni_databases, or add a repository that provides the package."
    first = [_OPTIONAL[name] for name in names if name in _OPTIONAL]
    return ", ".join(["Add a repository that provides the package", *first, "or use a different release."])
