# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The per-host queries for status.yml, check.yml and report.yml. No I/O."""

from __future__ import annotations

from . import backup, balancer, etcd, patroni, tls, valkey
from .cluster import Cluster, ClusterHost, Section
from .services import SERVICES, list_helper_names, list_systemd_units

# The parameters that are compared between members.
PARAMETERS = [
    *("max_connections", "shared_buffers", "effective_cache_size", "work_mem", "maintenance_work_mem"),
    *("max_wal_size", "wal_keep_size", "max_parallel_workers"),
]


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the options for each `_status` query that applies to the host, plus the context for the report.

    Any member can report its cluster's state, so `candidates` lists them all in case one is down.
    """
    settings = host.settings
    queries: dict[str, Section] = {
        "host": {
            "certificates": settings.cluster_tls_dir,
            "held": settings.host_prevent_restarts,
            "units": list_systemd_units(host),
        },
        "served": {"endpoints": tls.list_endpoints(host), "ca_cert": host.locate_certificate("ca.crt")},
        "programs": {"names": list_helper_names(host)},
    }
    if host.is_in_group("balancer", "postgresql"):
        pools = {
            "users": patroni.build_user_password_refs(host),
            "tracked": settings.pgbouncer_track_extra_parameters,
            "socket": host.pgbouncer_socket,
        }
        units = [SERVICES[name].unit for name in ("patroni", "pgbouncer") if SERVICES[name].is_enabled(host)]
        queries["clients"] = {"units": units, "pools": pools if host.is_in_group("balancer") else None}
    if host.is_in_group("balancer"):
        queries |= {"haproxy": {}, "pgbouncer": {"socket": host.pgbouncer_socket}}
    if host.has_backup_jobs:
        queries["backup"] = {}
    if destinations := backup.build_storage_check_options(cluster, host):
        queries["destinations"] = destinations
    if host.is_in_group("etcd"):
        queries["etcd"] = etcd.build_connection_options(cluster, host)
    if host.is_in_group("postgresql"):
        queries |= _build_postgresql_queries(cluster, host)
        queries["host"]["watchdog"] = "" if settings.patroni_watchdog == "off" else settings.patroni_watchdog_device
    if host.is_in_group("valkey"):
        nodes, connection = valkey.list_nodes_after_removal(cluster, host), valkey.build_connection_options(host)
        candidates = {"host": [node["address"] for node in nodes], "port": [node["port"] for node in nodes]}
        servers = (
            {"nodes": valkey.format_endpoints(nodes)} if host.has_valkey_replication else {"candidates": candidates}
        )
        queries["valkey"] = {**connection, **servers}
        queries["shards"] = {
            **connection,
            "nodes": nodes,
            "replicas": settings.valkey_replicas,
            **valkey.build_haproxy_listeners_option(cluster, host),
        }
    if host.is_in_group("monitoring"):
        queries["trends"] = {
            "host": host.address,
            "port": host.ports["prometheus"],
            **host.build_tls_options("monitoring"),
        }
    return {
        "queries": queries,
        **settings.check_rule_options,
        "timing": patroni.get_declared_timeouts(host),
        "zones": {name: cluster.hosts[name].settings.cluster_zone for name in cluster.list_host_names("all")},
        "engines": [
            engine
            for engine, group in (("etcd",) * 2, ("valkey",) * 2, ("patroni", "postgresql"))
            if group in cluster.groups
        ],
    }


def _build_postgresql_queries(cluster: Cluster, host: ClusterHost) -> dict[str, Section]:
    queries: dict[str, Section] = {
        "patroni": {
            **patroni.build_connection_options(host),
            **patroni.build_monitor_options(host),
            "candidates": {"url": cluster.list_member_urls(host, "postgresql", "patroni")},
        },
        "member": patroni.build_server_check_options(host),
        **{name: {"login_port": host.ports["postgresql"]} for name in ("requirements", "queries", "tuning", "imports")},
        "replication": patroni.build_replication_check_args(cluster, host),
    }
    if cluster.list_host_names("balancer"):
        queries["routes"] = {
            **balancer.build_route_check_options(cluster, host),
            "settings": PARAMETERS,
            **host.build_tls_options("postgresql"),
        }
    return queries
