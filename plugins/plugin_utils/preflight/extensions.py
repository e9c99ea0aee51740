# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for database extensions. No I/O."""

from __future__ import annotations

import difflib
from collections.abc import Iterator

from ...module_utils.postgresql.extensions import CATALOG
from ..model.cluster import ClusterHost, get_entry_names
from ..model.schema import to_integer
from .rule import Problem, host_rule


def _list_database_extensions(host: ClusterHost) -> list[tuple[str, str]]:
    return [(one["name"], name) for one in host.settings.patroni_databases for name in one.get("extensions") or ()]


@host_rule("extension_unknown", groups=["postgresql"])
def check_extension_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject extensions whose packages are not known."""
    major = to_integer(host.platform.postgresql) if host.is_platform_known else None
    known = {name for name, one in CATALOG.items() if major is None or major in one.majors}
    known |= set(get_entry_names(host.settings.patroni_extensions_extra))
    for database, name in _list_database_extensions(host):
        if name in known:
            continue
        nearest = [] if name in CATALOG else difflib.get_close_matches(name.lower(), known, n=1)
        reason = f"is not available for PostgreSQL {major}" if name in CATALOG else "is unknown"
        first = f"Change the name to {nearest[0]}" if nearest else "Remove it"
        yield Problem(
            subject="patroni_databases",
            found=f"the extension {name} in {database} {reason}",
            allowed="an extension listed in docs/extensions.md or patroni_extensions_extra",
            remedy=f"{first}, or add the extension and its packages to patroni_extensions_extra.",
        )


@host_rule("extension_database", groups=["postgresql"])
def check_pg_cron_database(host: ClusterHost) -> Iterator[Problem]:
    """Reject pg_cron in more than one database."""
    databases = {database for database, name in _list_database_extensions(host) if name == "pg_cron"}
    if configured := host.settings.patroni_parameters.get("cron.database_name"):
        databases.add(str(configured))
    if len(databases) > 1:
        yield Problem(
            subject="patroni_databases",
            found=f"pg_cron in {', '.join(sorted(databases))}",
            allowed="one database, which must match cron.database_name if that is set in patroni_parameters",
            remedy="Install pg_cron in only one database, and schedule jobs in other databases with cron.schedule_in_database().",
        )
