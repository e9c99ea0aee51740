# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `tls` role: a host's certificates and the endpoints that present them. No I/O."""

from __future__ import annotations

from .cluster import Cluster, ClusterHost, Section, get_entry_names, include_if
from .services import SERVICES, list_ports

# The name that etcd members require in each other's certificates.
ETCD_PEER_NAME = "etcd-peer"


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section."""
    clients = host.settings.declared_objects.tls_clients
    return {
        "certificates": list_certificates(cluster, host),
        "endpoints": list_endpoints(host),
        "clients": get_entry_names(clients),
        "formats": {client["name"]: client.get("formats") for client in clients if "formats" in client},
    }


def list_certificates(cluster: Cluster, host: ClusterHost) -> list[Section]:
    """Return the host's certificates in the format expected by the tls_files module."""

    def define_server_cert(name: str, names: list[str], owner: str = "", prefix: str = "") -> Section:
        service = SERVICES[name]
        owner = owner or service.user
        return {"service": service.certificate, "common_name": prefix + host.name, "names": names, "owner": owner}

    def define_client_cert(service: str, owner: str, common_name: str = "") -> Section:
        return {
            "service": service,
            "usages": ["client"],
            "owner": owner,
            **({"common_name": common_name} if common_name else {}),
        }

    own = [host.name, host.address, "localhost", "127.0.0.1", "::1"]
    public = [*own, *include_if(host.settings.cluster_vip, host.settings.cluster_vip), *host.settings.tls_extra_names]
    # HAProxy passes TLS through, so server certificates must also include the balancers' names.
    balancers = cluster.map_host_addresses(host, "balancer")
    balanced = [*public, *balancers, *balancers.values()]
    former = cluster.former_addresses.get(host.name, "") if host.settings.is_former_address_in_cert else ""
    etcd = [*own, *include_if(former, former), *include_if(host.settings.tls_provider == "internal", ETCD_PEER_NAME)]
    member, backup_user = host.is_in_group("postgresql"), SERVICES["backup-storage"].user
    return [
        *include_if(host.is_in_group("etcd"), define_server_cert("etcd", etcd)),
        # With authentication enabled, etcd's JSON gateway rejects a certificate that has a common name.
        *include_if(
            host.is_in_group("etcd", "postgresql"), define_client_cert("etcd-client", "postgres" if member else "root")
        ),
        *include_if(member, define_server_cert("postgresql", balanced)),
        *include_if(member, *(define_client_cert(user, "postgres", user) for user in ("replicator", "rewinder"))),
        *include_if(
            host.is_in_group("balancer"),
            define_server_cert("pgbouncer", public, host.pgbouncer_user),
            define_server_cert("haproxy", public, "root"),
        ),
        *include_if(
            host.is_in_group("valkey"),
            define_server_cert("valkey", balanced if host.has_valkey_replication else public),
        ),
        *include_if(host.is_backup_host, define_client_cert("backup", backup_user, f"backup-{host.name}")),
        *include_if(host.is_backup_host, define_client_cert("dumper", backup_user, "dumper")),
        *include_if(
            host.settings.tls_monitoring,
            define_server_cert("prometheus", own, "" if host.is_in_group("monitoring") else "root", "monitoring-"),
        ),
        *include_if(host.is_monitored, define_server_cert("node-exporter", own)),
        # The controller copies this one to monitoring_export_dir, for an external Prometheus.
        *include_if(
            host.settings.monitoring_export_dir and cluster.managed_host_names[:1] == [host.name],
            define_client_cert("scraper", "root", "monitoring-elsewhere"),
        ),
        # pgBackRest authorizes by common name, and looks for IP addresses among the DNS names.
        *include_if(
            host.has_pgbackrest, define_server_cert("pgbackrest", [*own, f"dns:{host.address}"], prefix="pgbackrest-")
        ),
    ]


def list_endpoints(host: ClusterHost) -> list[Section]:
    """Return the host's TLS listeners in the format expected by the tls_check module."""
    options: dict[str, Section] = {
        "postgresql": {"protocol": "postgresql", "clients": True},
        "pgbouncer": {
            "protocol": "postgresql",
            "demands": host.settings.pgbouncer_client_certificates,
            "clients": True,
        },
        "haproxy_statistics": {"clients": True},
    }
    return [
        {
            "name": port.tls_label,
            "address": host.address,
            "port": number,
            "certificate": host.locate_certificate(f"{service.certificate}.pem"),
            **options.get(port.name, {}),
            **({"clients": host.settings.valkey_client_certificates} if service.certificate == "valkey" else {}),
        }
        for number, _label, port, service in list_ports(host)
        if port.tls_label
    ]
