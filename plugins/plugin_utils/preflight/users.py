# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about users who have the name of one of the tier's own. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from ...module_utils import own_users
from .model import Host, Inventory, Problem, rule

# Lists of names alone. PgBouncer's own user administrates it, and may be listed.
_CONSOLE = ("pgbouncer_admin_users", "pgbouncer_stats_users")
# PostgreSQL refuses to create these, quoted or not (its documentation: CREATE ROLE, "Predefined Roles").
_KEYWORDS = ("none", "public")
_PREDEFINED = "pg_"


@rule("postgresql_user_reserved", reads=("monitoring_enabled", "patroni_users", *_CONSOLE))
def postgresql_users(inventory: Inventory) -> Iterator[Problem]:
    """Refuse users who would take over, or lose, password and rights of a user of the tier's own."""
    yield from _reserved("postgresql_user_reserved", "patroni_users", inventory.members("postgresql"), _of_postgresql)
    for variable in _CONSOLE:
        yield from _reserved("postgresql_user_reserved", variable, inventory.members("balancer"), _of_console)


@rule("postgresql_user_impossible", reads=("patroni_users",))
def impossible_users(inventory: Inventory) -> Iterator[Problem]:
    """Refuse users whom PostgreSQL refuses to create, before the rest of the tier has been changed."""
    for user, places in _named("patroni_users", inventory.members("postgresql")):
        if user in _KEYWORDS or user.startswith(_PREDEFINED):
            yield Problem(
                rule="postgresql_user_impossible",
                hosts=tuple(host.name for host in places),
                subject="patroni_users",
                found=f"a user named {user}",
                allowed=f"any name but {', '.join(_KEYWORDS)} and those that begin with {_PREDEFINED}, which PostgreSQL keeps for itself",
                remedy="choose another name; a user gets the rights of a predefined role by `member_of`",
            )


@rule("valkey_user_reserved", reads=("valkey_users",))
def valkey_users(inventory: Inventory) -> Iterator[Problem]:
    """Refuse application users that have the name of a user of the collection's own."""
    yield from _reserved(
        "valkey_user_reserved", "valkey_users", inventory.members("valkey"), lambda _host: own_users.VALKEY
    )


def _of_postgresql(host: Host) -> Collection[str]:
    """Return the tier's own users of PostgreSQL. Without the collection's metrics the exporters' name is free."""
    return own_users.POSTGRESQL - (set() if host.value("monitoring_enabled") else {own_users.MONITOR})


def _of_console(host: Host) -> Collection[str]:
    return set(_of_postgresql(host)) - {"pgbouncer"}


def _reserved(rule: str, variable: str, hosts: Iterable[Host], own: Any) -> Iterator[Problem]:
    """Yield a problem for each name in a variable that is one of `own(host)`."""
    for user, places in _named(variable, hosts):
        taken = [host for host in places if user in own(host)]
        if taken:
            yield Problem(
                rule=rule,
                hosts=tuple(host.name for host in taken),
                subject=variable,
                found=f"a user named {user}",
                allowed=f"any name but {', '.join(sorted(own(taken[0])))}, which the tier itself uses",
                remedy="choose another name",
            )


def _named(variable: str, hosts: Iterable[Host]) -> list[tuple[str, list[Host]]]:
    """Return the names in a list of users, or of names alone, in order, each with the hosts that have it."""
    named: dict[str, list[Host]] = {}
    for host in hosts:
        users = host.value(variable)
        for user in users if isinstance(users, list) else []:
            named.setdefault(str(user.get("name") if isinstance(user, Mapping) else user), []).append(host)
    return sorted(named.items())
