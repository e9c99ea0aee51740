# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for reserved user names. No I/O."""

from __future__ import annotations

from collections.abc import Iterator

from ...module_utils import reserved_users
from ..model.cluster import ClusterHost, get_entry_names
from .rule import Problem, host_rule

# PostgreSQL rejects these role names even when quoted (see CREATE ROLE and "Predefined Roles" in its documentation).
_KEYWORDS = ("none", "public")
_PREDEFINED = "pg_"


@host_rule("postgresql_user_reserved", groups=["postgresql", "balancer"])
def check_postgresql_user_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject users whose password and privileges would conflict with those of a system user."""
    settings = host.settings
    # The exporter's user name is reserved only if monitoring is enabled.
    reserved = reserved_users.POSTGRESQL - (set() if host.is_monitored else {reserved_users.MONITOR})
    if host.is_in_group("postgresql"):
        yield from _report_reserved_names("patroni_users", get_entry_names(settings.declared_objects.users), reserved)
    if host.is_in_group("balancer"):
        # The pgbouncer user is already an administrator and may be listed.
        reserved -= {"pgbouncer"}
        yield from _report_reserved_names("pgbouncer_admin_users", settings.pgbouncer_admin_users, reserved)
        yield from _report_reserved_names("pgbouncer_stats_users", settings.pgbouncer_stats_users, reserved)


@host_rule("postgresql_user_invalid", groups=["postgresql"])
def check_reserved_role_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject role names reserved by PostgreSQL, which would otherwise fail partway through the deployment."""
    for user in get_entry_names(host.settings.declared_objects.users):
        if user in _KEYWORDS or user.startswith(_PREDEFINED):
            yield Problem(
                subject="patroni_users",
                found=f"a user named {user}",
                allowed=f"a name not reserved by PostgreSQL ({', '.join(_KEYWORDS)} and names starting with {_PREDEFINED})",
                remedy="Choose a different name. To grant a predefined role, use `member_of`.",
            )


@host_rule("valkey_user_reserved", groups=["valkey"])
def check_valkey_user_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject application users that have the same name as a system user."""
    names = get_entry_names(host.settings.declared_objects.valkey_users)
    yield from _report_reserved_names("valkey_users", names, reserved_users.VALKEY)


def _report_reserved_names(variable: str, names: list[str], reserved: frozenset[str]) -> Iterator[Problem]:
    for user in sorted(reserved.intersection(names)):
        yield Problem(
            subject=variable,
            found=f"a user named {user}",
            allowed=f"a name not reserved for a system user ({', '.join(sorted(reserved))})",
            remedy="Choose a different name.",
        )
