# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plans for the `pgbouncer` and `haproxy` roles. No I/O."""

from __future__ import annotations

import re

from ...module_utils.errors import OperationError
from ...module_utils.host.apt.versions import is_version_at_least
from ..applications import pools
from . import role_specs, secrets
from .cluster import Cluster, ClusterHost, Section, deduplicate, get_entry_names, include_if
from .services import define_helper

LIBRARY = "/usr/local/lib/holdfast/pgbouncer"
# What runs on a server connection between two clients, by pgbouncer_isolation. Drivers reuse the names of WITH HOLD cursors
# (findings/django_iterators_share_cursor_names.sh), and any simple query also destroys the unnamed prepared statement (PostgreSQL
# manual, "Extended Query"). A client that relies on either gets an error instead of another client's rows.
RESET_QUERIES = {"checked": "CLOSE ALL", "clean": "DISCARD ALL"}
TARGETS = ("read_write", "read_only", "synchronous")
# Peering exists since 1.19, but its cancel keys have had their current format only since this version.
PEERING_VERSION = "1.21"
_CORES_PER_PROCESS = 4
_MAX_DEFAULT_PROCESSES = 8
# Clients are assigned to processes at random. With smaller shares, they often wait in one process while another has idle connections.
RECOMMENDED_SHARE = 5
# A server accepts writes only if Patroni's response has status 200 and matches this pattern.
PRIMARY_BODY = r'"\"postmaster_start_time\".*\"role\": *\"(primary|master)\""'


def build_route_check_options(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the options for checking connectivity to the members through every balancer."""
    return {
        "balancers": cluster.map_host_addresses(host, "balancer"),
        "members": cluster.map_host_addresses(host, "postgresql"),
        "ports": {**_map_haproxy_ports(host), "pools": host.ports["pgbouncer"]},
        "login_password": secrets.build_password_ref("pgbouncer"),
    }


def _map_haproxy_ports(host: ClusterHost) -> dict[str, int]:
    return {target: host.ports[f"haproxy_{target}"] for target in TARGETS}


def map_connection_limits(host: ClusterHost) -> dict[str, int]:
    """Return the limits of which every process needs a share, by variable. 0 means unlimited, so such limits are omitted."""
    settings = host.settings
    limits = {f"pgbouncer_{name}": value for name, value in _map_global_limits(host).items()}
    if settings.pgbouncer_session_databases:
        limits["pgbouncer_session_pool_size"] = settings.pgbouncer_session_pool_size
        limits["pgbouncer_session_max_connections"] = settings.pgbouncer_session_max_connections
    for pool in settings.declared_objects.pools:
        limits[f"pool_size of the pool {pool['name']}"] = int(pool.get("pool_size") or 0)
        limits[f"max_connections of the pool {pool['name']}"] = int(pool.get("max_connections") or 0)
    return {name: limit for name, limit in limits.items() if limit > 0}


def _map_global_limits(host: ClusterHost) -> dict[str, int]:
    settings = host.settings
    return {
        "max_client_connections": settings.pgbouncer_max_client_connections,
        "max_user_client_connections": settings.pgbouncer_max_user_client_connections,
        "default_pool_size": settings.pgbouncer_default_pool_size,
        "max_database_connections": settings.pgbouncer_max_database_connections,
        "max_user_connections": settings.pgbouncer_max_user_connections,
    }


def list_declared_session_pools(host: ClusterHost) -> list[str]:
    """Return the session pools other than the NAME_session aliases. They are often sized for an exact number of clients."""
    entries = [*pools.list_pools(host.settings.declared_objects.pools), pools.Pool(pools.ANY, "")]
    return [entry.name for entry in entries if entry.is_session_pool(host.settings.pgbouncer_pool_mode)]


def has_pgbouncer_peering(host: ClusterHost) -> bool:
    """Return whether a probed host's PgBouncer can forward cancel requests to another process."""
    return is_version_at_least(host.platform.versions["pgbouncer"], PEERING_VERSION)


def count_pgbouncer_processes(host: ClusterHost) -> int:
    """Return the number of PgBouncer processes on a balancer.

    By default, a single process is kept, because dividing its pools could leave an existing application's sessions waiting.
    """
    if host.settings.pgbouncer_processes > 0:
        return host.settings.pgbouncer_processes
    facts = host.facts
    if not facts or facts.has_single_pgbouncer or not host.is_platform_known:
        return 1
    if not has_pgbouncer_peering(host) or list_declared_session_pools(host):
        return 1
    shares = (limit // RECOMMENDED_SHARE for limit in map_connection_limits(host).values())
    return max(1, min(facts.cpus // _CORES_PER_PROCESS, _MAX_DEFAULT_PROCESSES, *shares))


def build_pgbouncer_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section. Only a probed balancer gets the configuration."""
    settings = host.settings
    console = secrets.build_password_ref("pgbouncer_console")
    common: Section = {
        "socket": host.pgbouncer_socket,
        "console_passwords": [console, secrets.build_existing_secrets_ref("pgbouncer_console.previous")],
    }
    if not (host.facts and host.is_in_group("balancer")):
        return common
    isolation, user = _build_isolation_settings(host), host.pgbouncer_user
    session = {
        "pool_size": settings.pgbouncer_session_pool_size,
        "reserve_pool": 0,
        "max_db_connections": settings.pgbouncer_session_max_connections,
    }
    entries = pools.list_pools(
        settings.declared_objects.pools,
        get_entry_names(settings.declared_objects.databases),
        settings.pgbouncer_read_only_databases,
        settings.pgbouncer_session_databases,
        session,
    )
    processes = count_pgbouncer_processes(host)
    entries = [entry.divide_limits(processes) for entry in entries]
    totals = {
        **_map_global_limits(host),
        "min_pool_size": settings.pgbouncer_min_pool_size,
        "reserve_pool_size": settings.pgbouncer_reserve_pool_size,
    }
    shared = {"server_lifetime": settings.pgbouncer_server_lifetime} if isolation["transaction_lifetime"] else {}
    peers = {**cluster.map_host_addresses(host, "postgresql"), **cluster.map_host_addresses(host, "balancer")}
    admins = ["127.0.0.1", "::1", *peers.values()]
    renew = {
        "port": host.ports["haproxy_read_write"],
        "console": host.pgbouncer_socket,
        "userlist": "/etc/pgbouncer/userlist.txt",
        **host.build_tls_options("pgbouncer"),
    }
    drop_in = {
        "path": "/etc/systemd/system/pgbouncer-renew.service.d/user.conf",
        "lines": ["[Service]", f"User={user}"],
    }
    return {
        **common,
        **isolation,
        "user": user,
        "processes": processes,
        "shares": {name: total // processes for name, total in totals.items()},
        "version": host.platform.versions["pgbouncer"],
        "lines": pools.render_databases_section(
            entries, _map_haproxy_ports(host), shared, settings.pgbouncer_pool_mode
        ),
        "admin_users": deduplicate(["pgbouncer", "pgbouncer_console", *settings.pgbouncer_admin_users]),
        # PgBouncer's HBA file does not accept host names.
        "console_networks": [f"{address}/{128 if ':' in address else 32}" for address in admins]
        if all(re.match(r"[0-9.]+$|.*:", address) for address in admins)
        else [],
        "userlist": {"pgbouncer": secrets.build_password_ref("pgbouncer"), "pgbouncer_console": console},
        "programs": [
            define_helper(host, "pgbouncer-hold"),
            # ExecReload calls this path. Changing it would change the drop-in, and so restart PgBouncer.
            define_helper(host, "pgbouncer-reload", command=f"{LIBRARY}/pgbouncer-reload"),
            define_helper(host, "pgbouncer-supervisor"),
            define_helper(host, "pgbouncer-renew", user=user, files=[drop_in], settings=renew),
        ],
    }


def build_session_reset_settings(pool_mode: str, isolation: str) -> dict[str, str]:
    """Return the settings that isolate the clients of a PgBouncer whose pools all have the same mode, as on Kubernetes.

    Raises OperationError for an unknown isolation mode.
    """
    if isolation not in ("fast", *RESET_QUERIES):
        raise OperationError(f"pgbouncer_isolation is '{isolation}'", "Choose from fast, checked, clean")
    if pool_mode == "session" or isolation == "fast":
        return {}
    return {"server_reset_query": RESET_QUERIES[isolation], "server_reset_query_always": "1"}


def _build_isolation_settings(host: ClusterHost) -> Section:
    """Return the settings that isolate clients sharing a server connection.

    In checked mode, the query runs after each transaction if PgBouncer can recycle session pools with a per-database lifetime (1.24),
    and otherwise before each one.
    """
    mode = host.settings.pgbouncer_isolation
    after = mode == "checked" and is_version_at_least(host.platform.versions["pgbouncer"], "1.24")
    before = mode == "checked" and not after
    return {
        "server_reset_query": RESET_QUERIES["checked" if after else "clean"],
        "server_reset_query_always": int(after or mode == "clean"),
        "transaction_lifetime": after,
        "server_check_query": RESET_QUERIES["checked"] if before else "select 1",
        "server_check_delay": 0 if before else host.settings.pgbouncer_server_check_delay,
    }


def build_haproxy_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section, which is empty except on a probed balancer."""
    settings = host.settings
    if not (host.facts and host.is_in_group("balancer")):
        return {}
    if settings.haproxy_vip_command and not settings.cluster_vip:
        raise OperationError(
            "haproxy_vip_command is set, but cluster_vip is empty",
            "Set cluster_vip to the virtual IP that the command manages.",
        )
    profile, lag = (
        role_specs.load_timing_profiles()[settings.haproxy_timing]["haproxy"],
        settings.haproxy_read_only_max_lag,
    )
    # Replicas change less often than the primary, and each check costs Patroni a TLS handshake.
    primary: Section = {
        "body": PRIMARY_BODY,
        "position": "location",
        "balance": "first",
        "inter": profile["inter"],
        "downinter": profile["downinter"],
    }
    delay = settings.haproxy_read_only_max_delay
    # The postgresql group's variables may not be defined on the balancers.
    member = next(iter(cluster.list_hosts("postgresql")), host)
    quorum = member.settings.patroni_synchronous_mode == "quorum" and cluster.find_group_platform(
        host, "postgresql"
    ).has_feature("patroni", "quorum")
    synchronous = settings.haproxy_synchronous_check or ("/quorum" if quorum else "/sync")
    replica: Section = {
        "body": "role" if delay else "",
        "position": "replayed_location",
        "balance": "leastconn",
        "inter": profile["inter"] * 2,
        "downinter": profile["inter"],
    }
    listeners = (
        (primary, "/primary", "Read-write, to the primary."),
        (replica, f"/replica?lag={lag}", f"Read-only, to replicas that are at most {lag} behind."),
        (replica, synchronous, "Read-only, to the replicas that Patroni counts as synchronous."),
    )
    # The only member is as current as a synchronous replica would be.
    is_alone = len(cluster.list_host_names("postgresql")) == 1
    fallbacks = {"read_write": False, "read_only": settings.haproxy_read_only_fallback, "synchronous": is_alone}
    pooler = settings.pgbouncer_listen_address.split(",")[0].strip()
    return {
        "profile": profile,
        "pooler_address": {"*": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}.get(pooler, pooler),
        "valkey_nodes": include_if(host.has_valkey_replication, *cluster.list_valkey_nodes()),
        "joining_sentinels": _list_joining_sentinels(cluster) if host.has_valkey_replication else [],
        "sentinel_password": secrets.build_generated_secret_ref("valkey_sentinel_check")
        if host.has_valkey_replication
        else "",
        "programs": [define_helper(host, "vip-probe")],
        "has_vip_command": bool(settings.haproxy_vip_command),
        # The position of a replica can be one check interval old.
        "delay_limit": delay + profile["inter"] * 2 // 1000 if delay else 0,
        "listeners": [
            {**options, "name": name, "port": port, "check": check, "comment": comment, "has_fallback": fallbacks[name]}
            for (name, port), (options, check, comment) in zip(_map_haproxy_ports(host).items(), listeners, strict=True)
        ],
    }


def _list_joining_sentinels(cluster: Cluster) -> list[str]:
    """Return the new Valkey hosts if they outnumber the deployed ones, which could not elect a route until the new ones run."""
    hosts = cluster.list_hosts("valkey")
    new = [host.name for host in hosts if host.facts and not host.facts.address]
    return new if len(hosts) / 2 < len(new) < len(hosts) else []
