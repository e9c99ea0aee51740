# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The table of services, from which preflight, the firewall, TLS checks and monitoring take ports, units and users. No I/O."""

from __future__ import annotations

from collections.abc import Callable
from enum import Flag, auto
from typing import NamedTuple

from .cluster import ClusterHost, Section, include_if

SENTINEL_UNIT = "valkey-sentinel@holdfast.service"
# A name that ends with a dash applies to all units with that prefix (systemd.unit(5)).
BACKUP_JOB_UNITS = "holdfast-backup-.service"
# Added to a Valkey instance's port for its exporter.
EXPORTER_OFFSET = 20000
# The directory under which each group stores its data by default.
DATA_PATHS = {
    "etcd": "/var/lib/etcd",
    "postgresql": "/var/lib/postgresql",
    "valkey": "/var/lib/valkey",
    "backup": "/var/lib/pgbackrest",
    "monitoring": "/var/lib/prometheus",
}


class FirewallScope(Flag):
    """The sources from which the firewall accepts connections to a port."""

    NONE = 0
    # Managed hosts, or only the Valkey hosts. These internal ports can be closed even without host_firewall.
    MEMBERS = auto()
    VALKEY = auto()
    # All inventory hosts. CLIENTS adds host_firewall_clients, and HBA the networks in pg_hba.conf.
    INVENTORY = auto()
    CLIENTS = auto()
    HBA = auto()
    # The monitoring group. SCRAPERS adds monitoring_scrapers, and OPERATORS adds host_firewall_management.
    MONITORING = auto()
    SCRAPERS = auto()
    OPERATORS = auto()


class PortDefinition(NamedTuple):
    """A TCP port. Its number is cluster_port_NAME, the port of each Valkey instance plus `offset`, or the result of `select`.

    If tls_label is set, the certificate that the port presents is checked and reported under that label.
    If has_udp is set, the managed hosts also exchange UDP datagrams on the same port number.
    """

    name: str
    access: FirewallScope = FirewallScope.NONE
    tls_label: str = ""
    offset: int | None = None
    select: Callable[[ClusterHost], int] | None = None
    has_udp: bool = False


class Service(NamedTuple):
    """A server, agent or helper command that runs on the hosts in `groups` (by default, all) that meet `condition`."""

    groups: tuple[str, ...] = ()
    condition: Callable[[ClusterHost], object] = bool
    ports: tuple[PortDefinition, ...] = ()
    # Further hosts on which preflight keeps the ports free.
    is_reserved_on: Callable[[ClusterHost], bool] | None = None
    # How the name of the listening process starts. Without it, the ports need not be free before the service starts.
    process: str = ""
    certificate: str = ""
    user: str = ""
    is_user_packaged: bool = True
    # {port} stands for each Valkey instance. Health checks expect a required unit to be active.
    unit: str = ""
    is_required: bool = True
    # If set, the unit gets the drop-in of boot.py, and waits for the file systems of these directories.
    list_directories: Callable[[ClusterHost], list[str]] | None = None
    # The OOM killer picks the largest process, which on a converged host would be Valkey rather than the offending query.
    is_oom_protected: bool = False
    helpers: tuple[str, ...] = ()

    def is_enabled(self, host: ClusterHost) -> bool:
        """Return whether the service runs on a host."""
        return (not self.groups or host.is_in_group(*self.groups)) and bool(self.condition(host))


class HostPort(NamedTuple):
    """A port on a particular host. label names it in messages."""

    number: int
    label: str
    port: PortDefinition
    service: Service


def _list_valkey_directories(host: ClusterHost) -> list[str]:
    return [f"{DATA_PATHS['valkey']}/{port}" for port in host.valkey_ports]


def _define_agent_service(name: str, condition: Callable[[ClusterHost], object], unit_type: str = "service") -> Service:
    return Service(("postgresql",), condition, unit=f"{name}.{unit_type}", helpers=(name,))


# Files on the hosts list units in this order.
SERVICES = {
    "etcd": Service(
        ("etcd",), process="etcd", certificate="etcd", user="etcd",
        unit="etcd.service", list_directories=lambda host: [host.settings.etcd_data_dir],
        ports=(
            PortDefinition("etcd_client", FirewallScope.MEMBERS | FirewallScope.SCRAPERS, "etcd"),
            PortDefinition("etcd_peer", FirewallScope.MEMBERS, "etcd's peers"),
        ),
    ),
    "postgresql": Service(
        ("postgresql",), process="postgres", certificate="postgresql", user="postgres",
        ports=(PortDefinition("postgresql", FirewallScope.INVENTORY | FirewallScope.HBA, "PostgreSQL"),),
    ),
    "postgresql-copy": Service(("postgresql",), ports=(PortDefinition("postgresql_copy", FirewallScope.MEMBERS),)),
    "patroni": Service(
        ("postgresql",), process="patroni", certificate="postgresql", unit="patroni.service",
        list_directories=lambda host: [host.settings.patroni_data_dir, *include_if(host.wal_dir, host.wal_dir)],
        ports=(PortDefinition("patroni", FirewallScope.MEMBERS | FirewallScope.SCRAPERS, "Patroni", has_udp=True),),
    ),
    "etcd-leader-away": _define_agent_service(
        "etcd-leader-away", lambda host: host.is_in_group("etcd") and host.settings.patroni_move_etcd_leader, "path"
    ),
    "patroni-follow": _define_agent_service("patroni-follow", lambda host: host.settings.patroni_repoint_replicas),
    "patroni-guard": _define_agent_service("patroni-guard", lambda host: host.settings.patroni_guard),
    "patroni-fencing": _define_agent_service(
        "patroni-fencing", lambda host: host.settings.patroni_primary_lease or host.settings.patroni_fencing_command
    ),
    "patroni-start-check": Service(("postgresql",), helpers=("patroni-start-check",)),
    "haproxy": Service(
        ("balancer",), process="haproxy", certificate="haproxy",
        unit="haproxy.service", list_directories=lambda _host: [], is_oom_protected=True,
        ports=(
            PortDefinition("haproxy_read_write", FirewallScope.CLIENTS),
            PortDefinition("haproxy_read_only", FirewallScope.CLIENTS),
            PortDefinition("haproxy_synchronous", FirewallScope.CLIENTS),
            PortDefinition("haproxy_statistics", FirewallScope.INVENTORY | FirewallScope.SCRAPERS, "HAProxy's statistics"),
            PortDefinition("haproxy_health", FirewallScope.CLIENTS),
            PortDefinition("haproxy_liveness", select=lambda host: host.settings.haproxy_liveness_port),
        ),
    ),
    "haproxy-valkey": Service(
        ("balancer",), lambda host: host.has_valkey_replication, process="haproxy",
        ports=(PortDefinition("haproxy_valkey", FirewallScope.CLIENTS),),
    ),
    "pgbouncer": Service(
        ("balancer",), process="pgbouncer", certificate="pgbouncer", user="pgbouncer", is_user_packaged=False,
        unit="pgbouncer.service", list_directories=lambda _host: [], is_oom_protected=True,
        helpers=("pgbouncer-hold", "pgbouncer-reload", "pgbouncer-supervisor"),
        ports=(PortDefinition("pgbouncer", FirewallScope.CLIENTS, "PgBouncer"),),
    ),
    "pgbouncer-renew": Service(("balancer",), unit="pgbouncer-renew.service", helpers=("pgbouncer-renew",)),
    "keepalived": Service(
        ("balancer",), lambda host: host.settings.cluster_vip,
        unit="keepalived.service", list_directories=lambda _host: [], is_oom_protected=True, helpers=("vip-probe",),
    ),
    "pgbackrest": Service(
        ("postgresql", "backup"), lambda host: host.has_pgbackrest, is_reserved_on=lambda host: host.has_repositories,
        process="pgbackrest", certificate="pgbackrest", user="postgres",
        unit="pgbackrest-server.service", list_directories=lambda host: host.repository_directories,
        ports=(PortDefinition("pgbackrest", FirewallScope.MEMBERS, "pgBackRest"),),
    ),
    "pgbackrest-helpers": Service(
        ("postgresql",), lambda host: host.is_archiving_wal, helpers=("pgbackrest-replica", "pgbackrest-heartbeat")
    ),
    "backup-storage": Service((), lambda host: host.is_backup_host, user="holdfast-backup", is_user_packaged=False),
    "backup-jobs": Service(
        (), lambda host: host.has_backup_jobs, unit=BACKUP_JOB_UNITS, is_required=False, helpers=("holdfast-backup",),
        list_directories=lambda host: [*host.repository_directories, host.settings.backup_dir],
    ),
    "valkey": Service(
        ("valkey",), process="valkey-server", certificate="valkey", user="valkey",
        unit="valkey-server@{port}.service", list_directories=_list_valkey_directories, is_oom_protected=True,
        ports=(PortDefinition("valkey", FirewallScope.CLIENTS, "Valkey", offset=0),),
    ),
    "valkey-bus": Service(
        ("valkey",), lambda host: not host.has_valkey_replication, is_reserved_on=lambda host: host.is_in_group("valkey"),
        process="valkey-server", certificate="valkey",
        # The offset is the server's default for `cluster-port`.
        ports=(PortDefinition("cluster bus", FirewallScope.VALKEY, "Valkey bus", offset=10000),),
    ),
    "valkey-respread": Service(
        ("valkey",), lambda host: host.settings.valkey_rebalance_primaries and not host.has_valkey_replication,
        helpers=("valkey-respread",),
    ),
    "valkey-yield": Service(("valkey",), helpers=("valkey-yield",)),
    "valkey-sentinel": Service(
        ("valkey",), lambda host: host.has_valkey_replication, process="valkey-sentinel", certificate="valkey",
        unit=SENTINEL_UNIT, list_directories=_list_valkey_directories,
        ports=(PortDefinition("valkey_sentinel", FirewallScope.CLIENTS, "Sentinel"),),
    ),
    "metrics": Service(
        (), lambda host: host.is_monitored, unit="holdfast-metrics.service", helpers=("holdfast-metrics", "holdfast-check")
    ),
    "node-exporter": Service(
        (), lambda host: host.is_monitored, process="prometheus", certificate="exporter", user="prometheus",
        unit="prometheus-node-exporter.service", list_directories=lambda _host: [],
        ports=(PortDefinition("node_exporter", FirewallScope.SCRAPERS, "node exporter"),),
    ),
    "postgres-exporter": Service(
        ("postgresql",), lambda host: host.is_monitored, process="prometheus",
        unit="prometheus-postgres-exporter.service", is_required=False, list_directories=lambda _host: [],
        ports=(PortDefinition("postgresql_exporter", FirewallScope.SCRAPERS),),
    ),
    "valkey-exporter": Service(
        ("valkey",), lambda host: host.is_monitored, process="prometheus",
        ports=(PortDefinition("exporter", FirewallScope.SCRAPERS, offset=EXPORTER_OFFSET),),
    ),
    "prometheus": Service(
        ("monitoring",), process="prometheus", certificate="monitoring", user="prometheus",
        unit="prometheus.service", list_directories=lambda _host: [DATA_PATHS["monitoring"]],
        ports=(PortDefinition("prometheus", FirewallScope.OPERATORS, "Prometheus"),),
    ),
    "alertmanager": Service(
        ("monitoring",), process="prometheus", certificate="monitoring",
        unit="prometheus-alertmanager.service", list_directories=lambda _host: [DATA_PATHS["monitoring"]],
        ports=(
            PortDefinition("alertmanager", FirewallScope.OPERATORS, "Alertmanager"),
            PortDefinition("alertmanager_peers", FirewallScope.MONITORING),
        ),
    ),
}  # fmt: skip


def list_services(host: ClusterHost) -> list[Service]:
    """Return the services that run on a host."""
    return [service for service in SERVICES.values() if service.is_enabled(host)]


def list_ports(host: ClusterHost, services: list[Service] | None = None) -> list[HostPort]:
    """Return the ports of some services on a host, by default of those that run there."""
    found = []
    for service in list_services(host) if services is None else services:
        for port in service.ports:
            if port.offset is None:
                number = port.select(host) if port.select else host.ports[port.name]
                found.append(HostPort(number, port.name.replace("_", " "), port, service))
            else:
                label = f"{port.name} of Valkey instance" if port.offset else "Valkey instance"
                found += [HostPort(one + port.offset, f"{label} {one}", port, service) for one in host.valkey_ports]
    return found


def find_reachability_port(host: ClusterHost) -> int | None:
    """Return a port on which the host accepts connections from all cluster hosts while it is running, if it has one."""
    candidates = (SERVICES[name] for name in ("postgresql", "pgbouncer", "etcd", "valkey", "pgbackrest"))
    return next((port.number for one in candidates if one.is_enabled(host) for port in list_ports(host, [one])), None)


def list_systemd_units(host: ClusterHost) -> list[str]:
    """Return the systemd units that must be active on a host."""
    units = (service.unit for service in list_services(host) if service.unit and service.is_required)
    return [unit.format(port=port) for unit in units for port in (host.valkey_ports if "{port}" in unit else [0])]


def list_helper_names(host: ClusterHost) -> list[str]:
    """Return the agents and helper commands to install on a host."""
    return [name for service in list_services(host) for name in service.helpers]


def define_helper(host: ClusterHost, name: str, **options: object) -> Section:
    """Return the definition of an agent or helper command for the `_service` module."""
    return {"name": name, "state": "present" if name in list_helper_names(host) else "absent", **options}
