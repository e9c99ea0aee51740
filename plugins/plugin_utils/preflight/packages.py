# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about the packages that hosts need. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...module_utils.apt import versions
from ...module_utils.refusal import Refusal
from .. import package_source
from .model import Host, Inventory, Problem, archives, rule

_COMPONENTS = {"postgresql": "patroni", "etcd": "etcd", "balancer": "pgbouncer", "valkey": "valkey"}
# What an operator can leave out, by the platform's list that the package is in.
_OPTIONAL = {
    "offsite": "take backup_offsite out until the release has it",
    "virtual_address": "leave cluster_vip out",
    "time": "set host_time_sync to false where something else keeps the clock",
    "firewall": "set host_internal_ports to open and host_firewall to false",
}


@rule("package_source", reads=("host_package_source",))
def sources(inventory: Inventory) -> Iterator[Problem]:
    """Reject a package source that is malformed, unreachable, or signed with another key."""
    for host, probe in inventory.probed():
        found, allowed = probe.source_error, "a source that the host can reach, signed with the declared key"
        remedy = "correct its url, suite or key"
        try:
            package_source.content(host.value("host_package_source", "distribution"), probe.os_codename)
        except Refusal as error:
            found, allowed, remedy = error.problem, package_source.ALLOWED, error.remedy
        if found:
            yield Problem(
                rule="package_source",
                hosts=(host.name,),
                subject="host_package_source",
                found=found,
                allowed=allowed,
                remedy=remedy,
            )


@rule("package_version", reads=("pgbackrest_repositories",))
def component_versions(inventory: Inventory) -> Iterator[Problem]:
    """Reject components that are too old, and a new host whose pgBackRest could not connect to the others."""
    installed = {
        probe.versions.get("pgbackrest", "") for host, probe in inventory.probed() if archives(inventory, host)
    } - {""}
    for host, probe in inventory.probed():
        used = {_COMPONENTS.get(group) for group in host.groups} | {"pgbackrest" if archives(inventory, host) else None}
        known = {**versions.of_components(probe.candidates), **probe.versions}
        found, major = {name: one for name, one in known.items() if name in used}, inventory.postgresql_version(host)
        problems = {
            name: (
                f"{first} or later" + ("" if first == versions.OLDEST[name] else f", for PostgreSQL {major}"),
                "set host_package_source to a source with a newer version; update.yml updates installed packages",
            )
            for name, first in versions.too_old(found, major).items()
        }
        if installed and "pgbackrest" in found and found["pgbackrest"] not in installed:
            remedy = "use the same package source on all hosts, and run update.yml before you add this one"
            problems["pgbackrest"] = (f"{' or '.join(sorted(installed))}, as on the other hosts", remedy)
        for name, (allowed, remedy) in problems.items():
            subject = f"package {versions.PACKAGES[name]}"
            yield Problem(
                rule="package_version",
                hosts=(host.name,),
                subject=subject,
                found=found[name],
                allowed=allowed,
                remedy=remedy,
            )


@rule("package_unavailable", reads=("host_packages_extra",))
def packages(inventory: Inventory) -> Iterator[Problem]:
    """Refuse hosts that need packages which their package sources don't have, or can't deliver."""
    for host, probe in inventory.probed():
        release = probe.os_name or probe.os_codename
        for item in host.unavailable:
            if item.package:
                found = f"no such package in the package sources of {release}"
                found += f" (apt-get update says: {item.reason})" if item.reason else ""
            else:
                found = f"packages that apt on {release} refuses to install together: {item.reason}"
            yield Problem(
                rule="package_unavailable",
                hosts=(host.name,),
                subject=f"package {item.package}" if item.package else "packages",
                found=found,
                allowed="every package that the host's groups and the declared features need",
                remedy=_remedy(inventory, host, item.package, item.reason),
            )


def _remedy(inventory: Inventory, host: Host, package: str, reason: str) -> str:
    if reason:
        return "look at the host with apt-get update and apt-get --simulate install, and repair its package sources"
    if host.probe and re.fullmatch(r"postgresql-[^-]+", package):
        offered = [one for one in versions.POSTGRESQL_MAJORS if f"postgresql-{one}" in host.probe.candidates]
        return f"set host_package_source to a source that has it; the sources have PostgreSQL {', '.join(offered) or 'in no version'}"
    lists = (inventory.platform(host) or {}).get("packages", {})
    names = [name for name, listed in lists.items() if package in listed]
    if not names and package in (host.value("host_packages_extra") or []):
        return "correct host_packages_extra, or add a package source that has it"
    if not names and re.match(r"postgresql-\d+-", package):
        return "remove its extension from patroni_databases, or add a package source that has it"
    first = [_OPTIONAL[name] for name in names if name in _OPTIONAL]
    return ", or ".join([*first, "add a package source that has it, or use another release"])
