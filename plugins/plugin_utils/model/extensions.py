# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The packages and parameters required by the declared database extensions. No I/O."""

from __future__ import annotations

from dataclasses import replace

from ...module_utils.postgresql.extensions import CATALOG, Extension
from ...module_utils.postgresql.settings import parse_library_names
from .cluster import Cluster, ClusterHost, Section, deduplicate, include_if


def list_declared_extensions(host: ClusterHost) -> list[Extension]:
    """Return the extensions of a member's databases, ordered by name. The preflight rejects unknown ones."""
    own = {
        one["name"]: Extension(one.get("packages") or (), one.get("preload") or "")
        for one in host.settings.patroni_extensions_extra
    }
    # An entry for a known extension overrides only its packages and preload library.
    known = {**CATALOG, **{name: _override_known_extension(name, one) for name, one in own.items()}}
    listed = {name for one in host.settings.declared_objects.databases for name in one.get("extensions") or ()}
    listed.update(include_if(host.settings.patroni_query_statistics, "pg_stat_statements"))
    return [known[name] for name in sorted(listed & known.keys())]


def _override_known_extension(name: str, own: Extension) -> Extension:
    base = CATALOG.get(name, own)
    return replace(base, packages=own.packages or base.packages, preload=own.preload or base.preload)


def list_packages(host: ClusterHost, cluster: Cluster | None = None) -> list[str]:
    """Return the extension packages for a probed host. A backup host needs the members' packages for restore drills."""
    members = cluster.list_hosts("postgresql") if cluster and host.is_in_group("backup") else []
    version = host.platform.postgresql
    return deduplicate(
        package.replace("VERSION", version)
        for member in ([host] if host.is_in_group("postgresql") else members[:1])
        for extension in list_declared_extensions(member)
        for package in extension.packages
    )


def build_extension_parameters(host: ClusterHost) -> Section:
    """Return the extensions' own parameters."""
    found: Section = {
        name: value for extension in list_declared_extensions(host) for name, value in extension.parameters.items()
    }
    for database in host.settings.declared_objects.databases:
        if "pg_cron" in (database.get("extensions") or ()):
            found["cron.database_name"] = database["name"]
    return found


def build_preload_libraries(host: ClusterHost, given: str) -> str:
    """Return shared_preload_libraries. The operator's value comes first and unchanged, because any change requires a restart."""
    needed = {extension.preload for extension in list_declared_extensions(host)}
    return ",".join(filter(None, [given, *sorted(needed - parse_library_names(given))]))
