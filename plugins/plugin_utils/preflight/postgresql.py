# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for databases, pg_hba.conf lines and pools. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial

from ...module_utils import reserved_users
from ...module_utils.formatting import format_count
from ..applications.pools import SESSION_SUFFIX, list_pools
from ..grammar.definitions import NETWORK, split_hba_line
from ..grammar.matching import find_violations
from ..model import balancer
from ..model.cluster import Cluster, ClusterHost, get_entry_names
from .rule import Problem, host_rule, rule

# PgBouncer's MAX_DBNAME minus the terminating null byte.
_LONGEST_NAME = 63
_RESERVED_DATABASES = {"pgbouncer": "the PgBouncer admin console", "postgres": "the maintenance database"}
# Connections reserved for Patroni, password lookups, checks and backups, in addition to superuser_reserved_connections.
_INTERNAL_CONNECTIONS = 15
_SUPERUSER_RESERVED = 3
_MAX_PROCESSES = 64
_HBA_METHODS = frozenset(
    [
        "trust",
        "reject",
        "scram-sha-256",
        "md5",
        "password",
        "gss",
        "sspi",
        "ident",
        "peer",
        "ldap",
        "radius",
        "cert",
        "pam",
        "bsd",
        "oauth",
    ]
)
_HBA_TYPES = frozenset(("local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"))


@host_rule("database_name", groups=["postgresql", "balancer"])
def check_database_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject database names that are reserved, or that leave no space for the suffix of a PgBouncer alias."""
    aliases = _map_pgbouncer_aliases(host) if host.inventory_groups.get("balancer") else {}
    for path, name, alias in _list_database_names(host):
        long = [one for one, target in aliases.items() if target == name and len(name) <= _LONGEST_NAME < len(one)]
        if name in _RESERVED_DATABASES and (alias or name == "pgbouncer"):
            found, remedy = f"which is {_RESERVED_DATABASES[name]}", "Choose a different name."
        elif long:
            found = f"whose alias {long[0]} is too long"
            remedy = "Shorten the name, or omit it from pgbouncer_read_only_databases and pgbouncer_session_databases."
        else:
            continue
        yield Problem(
            subject=path,
            found=f"the name {name!r}, {found}",
            allowed=f"a name that is not reserved, with aliases of up to {_LONGEST_NAME} characters",
            remedy=remedy,
        )


@host_rule("database_shadowed", groups=["postgresql", "balancer"])
def check_shadowed_databases(host: ClusterHost) -> Iterator[Problem]:
    """Reject a database that is shadowed by a PgBouncer alias, such as orderdb_ro when orderdb also exists."""
    declared = get_entry_names(host.settings.declared_objects.databases)
    for alias, target in sorted(_map_pgbouncer_aliases(host).items()):
        if alias in declared and alias != target:
            yield Problem(
                subject="patroni_databases",
                found=f"the database {alias} is shadowed by a PgBouncer alias for {target}",
                allowed="a database name that does not conflict with a pool alias",
                remedy=f"Rename the database, remove {target} from pgbouncer_read_only_databases or pgbouncer_session_databases, "
                "or correct the pgbouncer_databases entry.",
            )


def _map_pgbouncer_aliases(host: ClusterHost) -> dict[str, str]:
    """Map each PgBouncer alias to its target database, even if a database has the same name."""
    settings = host.settings
    aliased = (settings.pgbouncer_read_only_databases, settings.pgbouncer_session_databases)
    return {pool.name: pool.database for pool in list_pools(settings.declared_objects.pools, (), *aliased)}


def _list_database_names(host: ClusterHost) -> Iterator[tuple[str, str, bool]]:
    """Yield (path, name, whether the name exists only in PgBouncer)."""
    declared = host.settings.declared_objects
    for variable, entries in (("patroni_databases", declared.databases), ("pgbouncer_databases", declared.pools)):
        for index, name in enumerate(get_entry_names(entries)):
            yield f"{variable}[{index}].name", name, entries is declared.pools


@host_rule("hba_line", groups=["postgresql"])
def check_hba_lines(host: ClusterHost) -> Iterator[Problem]:
    """Reject patroni_hba lines that are invalid or would block the cluster's internal connections."""
    for index, line in enumerate(host.settings.patroni_hba):
        if error := find_hba_error(line):
            yield Problem(
                subject=f"patroni_hba[{index}]",
                found=f"{line!r}: {error}",
                allowed="TYPE DATABASE USER [ADDRESS] METHOD for application users only; the role generates the internal rules",
                remedy="Correct or remove the line.",
            )


def find_hba_error(line: str) -> str:
    """Return the error in a pg_hba.conf line, if any (https://www.postgresql.org/docs/17/auth-pg-hba-conf.html)."""
    words = split_hba_line(line)
    if not words:
        return "no rule"
    if words[0].startswith("include"):
        return "an include directive, which cannot be validated"
    if words[0] not in _HBA_TYPES:
        return f"unknown connection type {words[0]} (valid types: {', '.join(sorted(_HBA_TYPES))})"
    method, error = _parse_hba_method(words)
    return error or _find_hba_lockout(words, method)


def _parse_hba_method(words: list[str]) -> tuple[str, str]:
    """Return (method, error message)."""
    place = 3 if words[0] == "local" else 4
    # An address may span two fields: address and mask.
    if place == 4 and len(words) > 5 and re.fullmatch(r"[0-9.]+|[0-9a-fA-F:]+", words[4]):
        place = 5
    if len(words) <= place:
        return "", f"{format_count(len(words), 'field')}, but at least {place + 1} are required"
    if words[place] not in _HBA_METHODS:
        return "", f"unknown authentication method {words[place]} (valid methods: {', '.join(sorted(_HBA_METHODS))})"
    # A host name and the keywords need no mask.
    is_numeric = place == 4 and re.fullmatch(r"[0-9.]+|.*[:/].*", words[3])
    if is_numeric and any(find_violations("address", words[3], NETWORK)):
        return "", f"the address {words[3]} is not in CIDR notation"
    return words[place], ""


def _find_hba_lockout(words: list[str], method: str) -> str:
    databases, users = set(words[1].split(",")), set(words[2].split(","))
    if "replication" in databases:
        # The generated rules come first and cover the members. Any other rule could let unauthorized clients copy the data.
        return "replication rules are managed by the role, and this line could lock out members or allow unauthorized connections"
    # Quotes make a keyword an ordinary name, but do not change a name.
    if reserved := {user.strip('"') for user in users} & reserved_users.POSTGRESQL:
        return f"rules for system users ({', '.join(sorted(reserved))}) are managed by the role"
    if words[0] == "local" and "all" in users:
        return "local connection rules that match all users are managed by the collection"
    if "all" in users and "all" in databases and method == "reject" and _is_wildcard_hba_address(words):
        return "this line would lock out all clients, including PgBouncer"
    if "all" in users and method == "trust":
        return "trust authentication for all users allows anyone to connect as the superuser"
    return ""


def _is_wildcard_hba_address(words: list[str]) -> bool:
    return len(words) > 3 and words[3] in {"all", "0.0.0.0/0", "::/0"}


@host_rule("pool_processes", "pool_shares", groups=["balancer"])
def check_pgbouncer_processes(host: ClusterHost) -> Iterator[Problem]:
    """Reject a process count that PgBouncer does not support, or that leaves a process no share of a limit."""
    if (count := host.settings.pgbouncer_processes) in (0, 1):
        return
    limits = balancer.map_connection_limits(host)
    report = partial(Problem, rule="pool_processes", subject="pgbouncer_processes", found=str(count))
    if not 0 < count <= _MAX_PROCESSES:
        yield report(allowed=f"0 to {_MAX_PROCESSES}", remedy="Use 0 to derive the count from the cores.")
    elif host.facts and host.is_platform_known and not balancer.has_pgbouncer_peering(host):
        yield report(
            allowed=f"1, because PgBouncer {host.platform.versions['pgbouncer']} would lose cancel requests between processes",
            remedy=f"Remove the variable, or use a release with PgBouncer {balancer.PEERING_VERSION} or later, such as Debian 13.",
        )
    # PgBouncer would read a share of 0 as unlimited.
    elif small := {name: limit for name, limit in limits.items() if limit < count}:
        yield report(
            allowed=f"at most {min(small.values())}, because every process needs a share of each connection limit",
            remedy=f"Run fewer processes, or raise these limits to at least {count}: {', '.join(small)}.",
        )
    elif names := [
        *(name for name, limit in limits.items() if limit < count * balancer.RECOMMENDED_SHARE),
        *(f"the session pool {name}" for name in balancer.list_declared_session_pools(host)),
    ]:
        yield report(
            rule="pool_shares",
            found=f"{count}, so clients may wait in one process before these limits are reached: {', '.join(names)}",
            allowed=f"at least {balancer.RECOMMENDED_SHARE} connections per process, and spare connections in session pools",
            remedy="Raise these limits, or run fewer processes.",
            warning=True,
        )


@rule("pool_size", "pool_sizes")
def check_pool_sizes(cluster: Cluster) -> Iterator[Problem]:
    """Compare the combined connection limits of all PgBouncer instances with max_connections."""
    balancers = cluster.list_hosts("balancer")
    servers = cluster.list_hosts("postgresql")
    if not balancers or not servers:
        return
    taken = servers[0].settings.patroni_max_connections
    # Each additional process has its own connection for password lookups.
    lookups = sum(balancer.count_pgbouncer_processes(host) - 1 for host in balancers)
    free = taken - _SUPERUSER_RESERVED - _INTERNAL_CONNECTIONS - lookups
    pools = {host.name: _count_pool_connections(host) for host in balancers}
    largest, everything = map(sum, zip(*pools.values(), strict=True))
    what = f"max_connections {taken} minus {taken - free} for Patroni, checks and administration"
    if largest > free:
        yield Problem(
            rule="pool_size",
            hosts=tuple(pools),
            subject="pgbouncer_max_database_connections",
            found=f"up to {largest} connections to a single database from {format_count(len(pools), 'balancer')}"
            + _describe_session_connections(balancers),
            allowed=f"at most {free} ({what})",
            remedy="Lower this limit, pgbouncer_session_max_connections or the pool sizes, or raise patroni_max_connections.",
        )
    elif everything > free:
        yield Problem(
            rule="pool_sizes",
            hosts=tuple(pools),
            subject="pgbouncer_max_database_connections",
            found=f"up to {everything} connections across the pools of all declared databases",
            allowed=f"at most {free} if all pools are busy at the same time ({what})",
            remedy="Lower this limit or the pool sizes, or raise patroni_max_connections.",
            warning=True,
        )


def _count_pool_connections(host: ClusterHost) -> tuple[int, int]:
    """Return the maximum connections to the primary for (one database, all declared databases).

    A database's total includes its default pool, its session pool and any custom aliases.
    """
    settings, declared = host.settings, host.settings.declared_objects
    usual = _count_capped_connections(
        host,
        settings.pgbouncer_default_pool_size + settings.pgbouncer_reserve_pool_size,
        settings.pgbouncer_max_database_connections,
    )
    sums = dict.fromkeys(set(get_entry_names(declared.databases)) - set(get_entry_names(declared.pools)), usual)
    for pool in declared.pools:
        if pool.get("target", "read_write") == "read_write":
            name = pool.get("database") or pool["name"]
            sums[name] = sums.get(name, 0) + (pool.get("max_connections") or usual)
    for name in settings.pgbouncer_session_databases:
        if f"{name}{SESSION_SUFFIX}" not in get_entry_names([*declared.pools, *declared.databases]):
            sums[name] = sums.get(name, 0) + _count_session_connections(host)
    return max(sums.values(), default=usual), sum(sums.values())


def _describe_session_connections(balancers: Sequence[ClusterHost]) -> str:
    """Describe the number of session pool connections, or return an empty string if there are none."""
    found = sum(_count_session_connections(host) for host in balancers if host.settings.pgbouncer_session_databases)
    return f", {found} of them from session pools" if found else ""


def _count_session_connections(host: ClusterHost) -> int:
    """Return the maximum number of session connections per database on a balancer."""
    settings = host.settings
    return _count_capped_connections(
        host, settings.pgbouncer_session_pool_size, settings.pgbouncer_session_max_connections
    )


def _count_capped_connections(host: ClusterHost, pool_size: int, limit: int) -> int:
    """Return the connections of one pool for each user, up to a limit. A limit of 0 means unlimited."""
    total = pool_size * max(1, len(host.settings.declared_objects.users))
    return min(total, limit) if limit else total
