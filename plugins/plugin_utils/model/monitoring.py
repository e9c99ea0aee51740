# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `monitoring` role: exporters, holdfast-metrics settings and Prometheus targets. No I/O."""

from __future__ import annotations

import re

from ..urls import format_uri_host, format_url
from . import backup, balancer, etcd, patroni, secrets, valkey
from .cluster import POSTGRESQL_SOCKET_DIR, Cluster, ClusterHost, Section, deduplicate, include_if
from .services import EXPORTER_OFFSET, SERVICES, define_helper, list_systemd_units

UNITS = "/etc/systemd/system"
VALKEY_PASSWORDS = "/etc/holdfast/valkey-exporter.json"
# The role deletes each of these files last, because it shows that the rest was installed by the collection.
EXPORTER_MARKER = "/etc/holdfast/web.yml"
SERVER_MARKER = f"{UNITS}/prometheus.service.d/holdfast.conf"
# The port of each scrape job, in the order of Prometheus's configuration. The Valkey job has one port for each instance.
SCRAPED_PORTS = {
    "node": "node_exporter",
    "patroni": "patroni",
    "postgresql": "postgresql_exporter",
    "etcd": "etcd_client",
    "haproxy": "haproxy_statistics",
    "prometheus": "prometheus",
    "alertmanager": "alertmanager",
}
_EXPORTER_FILE = re.compile(
    rf"{UNITS}/((?:valkey-exporter-\d+|prometheus-postgres-exporter)\.service)(?:\.d/holdfast\.conf)?"
)


def build_scrape_targets(cluster: Cluster, host: ClusterHost) -> dict[str, list[Section]]:
    """Return the Prometheus scrape targets by job. Each target has a host, an address, a port and labels."""

    def build_target(name: str, number: int, **labels: str) -> Section:
        labels = {"cluster": host.settings.cluster_name, "host": name, **labels}
        return {"host": name, "address": host.settings.cluster_addresses[name], "port": number, "labels": labels}

    groups = {port.name: service.groups for service in SERVICES.values() for port in service.ports}
    found = {}
    for job, port in SCRAPED_PORTS.items():
        names = [one.name for one in cluster.list_hosts(*groups[port])] if groups[port] else cluster.managed_host_names
        found[job] = [build_target(name, host.ports[port]) for name in names]
    found["valkey"] = [
        build_target(node["host"], node["port"] + EXPORTER_OFFSET, port=str(node["port"]))
        for node in cluster.list_valkey_nodes()
    ]
    return {job: listed for job, listed in found.items() if listed}


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section, which is empty until the host has been probed."""
    if not host.facts:
        return {}
    exporters: dict[str, Section] = {
        f"prometheus-{name}-exporter.service": {
            "path": f"{UNITS}/prometheus-{name}-exporter.service.d/holdfast.conf",
            "template": f"{name}-exporter.conf.j2",
        }
        for name in ("node", *include_if(host.is_in_group("postgresql"), "postgres"))
    }
    for port in host.valkey_ports:
        unit = f"valkey-exporter-{port}.service"
        exporters[unit] = {"path": f"{UNITS}/{unit}", "template": "valkey-exporter.service.j2", "vars": {"port": port}}
    paths = [file["path"] for file in exporters.values()]
    # An instance or an entire engine may have been removed from this host.
    obsolete = [match for path in host.facts.files if path not in paths and (match := _EXPORTER_FILE.fullmatch(path))]
    address = format_uri_host(host.address)
    settings = _build_metrics_settings(cluster, host) if host.is_monitored else {}
    return {
        "uri_host": address,
        "exporter_files": list(exporters.values()),
        "exporter_units": [
            {"name": unit, "enabled": True, "restart_on": [file["path"], *include_if("vars" in file, VALKEY_PASSWORDS)]}
            for unit, file in exporters.items()
        ],
        "obsolete_units": [match[1] for match in obsolete],
        "obsolete_files": [
            *(match[0] for match in obsolete),
            *include_if(not host.is_in_group("valkey"), VALKEY_PASSWORDS),
        ],
        # The exporter looks up passwords by URL. The URL omits the user name on Debian 12 and includes it on later releases.
        "valkey_passwords": {
            f"rediss://{user}{address}:{port}": secrets.build_password_ref("valkey_monitor")
            for user in ("", "monitor@")
            for port in host.valkey_ports
        },
        "has_exporters": EXPORTER_MARKER in host.facts.files,
        "has_server": SERVER_MARKER in host.facts.files,
        "jobs": build_scrape_targets(cluster, host)
        if host.is_in_group("monitoring") or host.settings.monitoring_export_dir
        else {},
        "servers": {name: format_uri_host(one) for name, one in cluster.map_host_addresses(host, "monitoring").items()},
        "programs": [
            define_helper(host, "holdfast-metrics", sensitive=True, settings=settings),
            define_helper(host, "holdfast-check", command="/usr/local/sbin/holdfast-check"),
        ],
    }


def _build_metrics_settings(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the settings of holdfast-metrics, with a section for each service on the host."""
    member = host.is_in_group("postgresql")
    client = host.build_tls_options("postgresql" if member else "exporter")
    settings: Section = {
        "host": host.name,
        "cluster": host.settings.cluster_name,
        "file": "/var/lib/prometheus/node-exporter/holdfast.prom",
        "interval": 10,
        "units": list_systemd_units(host),
        "held": host.settings.host_prevent_restarts,
        "certificates": host.settings.cluster_tls_dir,
        "certificate_days": [30, 7],
        "vip": host.settings.cluster_vip if host.is_in_group("balancer") else "",
        "timing": host.settings.patroni_timing,
        "declared": patroni.get_declared_timeouts(host),
        **host.settings.check_rule_options,
    }
    if host.is_in_group("postgresql", "balancer"):
        own_first = [
            *include_if(member, patroni.build_connection_options(host)["url"]),
            *cluster.list_member_urls(host, "postgresql", "patroni"),
        ]
        settings["patroni"] = {"urls": deduplicate(own_first), **client}
    if host.is_in_group("balancer"):
        login = {"login_user": "pgbouncer", "login_db": "postgres", "settings": [], "timeout": 3, **client}
        routes = {**balancer.build_route_check_options(cluster, host), "balancers": {host.name: host.address}, **login}
        settings["balancer"] = {
            "haproxy": "/run/haproxy/admin.sock",
            "pgbouncer": host.pgbouncer_socket,
            "routes": routes,
        }
    if member:
        check = patroni.build_replication_check_args(cluster, host)
        check |= {"login_db": "postgres", "ssl_mode": "verify-full", "timeout": 5, "settle": 1}
        if check["synchronous_mode"] == "quorum" and not host.platform.has_feature("patroni", "quorum"):
            check["synchronous_mode"] = "on"
        settings["postgresql"] = {
            "socket": POSTGRESQL_SOCKET_DIR,
            "port": host.ports["postgresql"],
            "check": check,
            "audit": patroni.build_server_check_options(host),
        }
    if member and host.settings.patroni_fencing_command:
        settings["fencing"] = True
    if host.is_in_group("etcd"):
        settings["etcd"] = {
            "own": format_url(host.address, host.ports["etcd_client"]),
            "quota": host.settings.etcd_quota_mebibytes << 20,
            "connection": etcd.build_connection_options(cluster, host),
        }
    if host.is_in_group("valkey"):
        settings["valkey"] = {
            "servers": [list(pair) for pair in zip(host.valkey_ports, valkey.list_unix_sockets(host), strict=True)],
            "nodes": cluster.list_valkey_nodes(),
            "replicas": host.settings.valkey_replicas,
            "username": "watcher",
            "password": secrets.build_password_ref("valkey_watcher"),
            **host.build_tls_options("valkey"),
            **valkey.build_sentinel_option(host),
            **valkey.build_haproxy_listeners_option(cluster, host),
        }
    if host.has_backup_jobs:
        settings["backup"] = f"{backup.STATE_DIR}/findings"
    return settings
