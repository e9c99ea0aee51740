# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The cluster and its hosts: groups, addresses and versions. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple, TypedDict, TypeVar, cast

from ...module_utils.errors import OperationError
from ...module_utils.host.apt import versions
from ..urls import format_url
from . import role_specs
from .facts import ControllerFacts, HostFacts
from .schema import BackupDestination, NamedEntry, pick_keys
from .settings import Settings

Item = TypeVar("Item")
Groups = Mapping[str, Sequence[str]]
# A part of a plan. It is built for Ansible, and its values are opaque to Python code.
Section = dict[str, object]

GROUPS = ("etcd", "postgresql", "balancer", "valkey", "backup", "monitoring")
# The collection refers to hosts in these groups but does not configure them.
UNMANAGED_GROUPS = ("standalone", "application")
POSTGRESQL_SOCKET_DIR = "/var/run/postgresql"
LOCAL_REPOSITORY_TYPES = ("host", "disk")
DEFAULT_RETENTION_DAYS, DEFAULT_SNAPSHOT_DAYS = 30, 7


def include_if(condition: object, *items: Item) -> list[Item]:
    """Return the items if the condition holds, and an empty list otherwise."""
    return list(items) if condition else []


def deduplicate(items: Iterable[Item]) -> list[Item]:
    """Return the items in order, without duplicates."""
    return list(dict.fromkeys(items))


def get_entry_names(entries: Iterable[NamedEntry]) -> list[str]:
    """Return the name of each entry in a list, such as a list of users or databases."""
    return [entry["name"] for entry in entries]


def select_backup_host(groups: Groups, down: Collection[str]) -> list[str]:
    """Return the host on which playbooks work with dumps, Valkey backups and drills, in a list, or no host."""
    return list(groups.get("backup") or [name for name in groups.get("postgresql", ()) if name not in down])[:1]


class BackupRepository(BackupDestination):
    """A pgBackRest repository from one host's perspective.

    number: its index in pgBackRest. direct: the host accesses it directly. own: the host runs its backups; a backup host also
    runs the backups to object stores.
    """

    number: int
    direct: bool
    own: bool
    has_default_retention: bool


class ValkeyNode(TypedDict):
    """A Valkey instance in the format expected by the Valkey modules."""

    address: str
    port: int
    host: str


class Platform(NamedTuple):
    """A host's release, PostgreSQL major version, component versions and package sets."""

    release: role_specs.OsRelease
    postgresql: str
    upgrade_target: str
    versions: Mapping[str, str]
    packages: Mapping[str, list[str]]

    @property
    def bin_dir(self) -> str:
        """The directory of the PostgreSQL programs."""
        return f"/usr/lib/postgresql/{self.postgresql}/bin"

    def has_feature(self, component: str, feature: str) -> bool:
        """Return whether the version of a component has an optional feature."""
        return bool(versions.detect_supported_features(component, self.versions[component])[feature])

    def to_dict(self) -> Section:
        """Return the value of cluster_platform."""
        major = int(self.postgresql) if self.postgresql.isdigit() else self.postgresql
        return {
            **{name: versions.detect_supported_features(name, version) for name, version in self.versions.items()},
            **{name: self.release.get(name, False) for name in ("backports", "untested")},
            "postgresql": {"version": major, "bin_dir": self.bin_dir},
            "upgrade_target": self.upgrade_target,
            "packages": self.packages,
        }


@dataclass(frozen=True)
class ClusterHost:
    """An inventory host. facts is None until the host has been probed. Only preflight inspects the controller."""

    name: str
    # Unlike Cluster.groups, these include the host that remove_node.yml is removing.
    inventory_groups: Groups
    settings: Settings
    facts: HostFacts | None = None
    controller: ControllerFacts = field(default_factory=ControllerFacts)

    @cached_property
    def groups(self) -> frozenset[str]:
        """The groups that contain the host."""
        return frozenset(group for group, names in self.inventory_groups.items() if self.name in names)

    def is_in_group(self, *groups: str) -> bool:
        """Return whether the host is in any of the groups."""
        return not self.groups.isdisjoint(groups)

    @property
    def address(self) -> str:
        """The address at which the other hosts reach this one."""
        return self.settings.cluster_address

    @cached_property
    def is_platform_known(self) -> bool:
        """Whether the host has been probed, its release is supported, and the variables that select versions are usable."""
        try:
            return bool(self.facts and self.platform)
        except OperationError:
            return False

    @cached_property
    def platform(self) -> Platform:
        """The installed versions, falling back to the apt candidates and then to the release's. Raises OperationError."""
        return _build_platform(self)

    def locate_certificate(self, name: str) -> str:
        """Return the path of a certificate file on the host."""
        return f"{self.settings.cluster_tls_dir}/{name}"

    def build_tls_options(self, service: str) -> Section:
        """Return the module options for a connection with the certificate of one of the host's services."""
        return {"ca_cert": self.locate_certificate("ca.crt"), "client_cert": self.locate_certificate(f"{service}.pem")}

    @property
    def ports(self) -> Mapping[str, int]:
        """The configured ports by name, whether or not the host listens on them."""
        return self.settings.ports

    @property
    def pgbouncer_socket(self) -> str:
        """The Unix socket of PgBouncer's admin console."""
        return f"/run/postgresql/.s.PGSQL.{self.ports['pgbouncer']}"

    @property
    def valkey_ports(self) -> list[int]:
        """The ports of the host's Valkey instances."""
        return [instance["port"] for instance in self.settings.valkey_instances] if self.is_in_group("valkey") else []

    @property
    def has_valkey_replication(self) -> bool:
        """Whether the cluster runs Valkey in replication mode."""
        return self.settings.valkey_mode == "replication" and bool(self.inventory_groups.get("valkey"))

    @property
    def is_monitored(self) -> bool:
        """Whether the host exports metrics."""
        return self.settings.monitoring_enabled

    @property
    def is_archiving_wal(self) -> bool:
        """Whether the cluster archives WAL. A standby cluster leaves that to the site that it replicates from."""
        return bool(self.settings.pgbackrest_repositories) and not self.settings.patroni_standby_cluster

    @property
    def has_repositories(self) -> bool:
        """Whether the host runs pgBackRest, or will once its standby cluster is promoted."""
        return self.is_in_group("postgresql", "backup") and bool(self.settings.pgbackrest_repositories)

    @property
    def has_pgbackrest(self) -> bool:
        """Whether the host is a source of backups or holds a repository."""
        return self.has_repositories and self.is_archiving_wal

    @property
    def replaces_backup_host(self) -> bool:
        """Whether this is a PostgreSQL host in a cluster without a backup host."""
        return self.is_in_group("postgresql") and not self.inventory_groups.get("backup")

    @cached_property
    def is_backup_host(self) -> bool:
        """Whether the host has the programs and credentials for dumps and Valkey backups.

        A PostgreSQL host has them only if the inventory names a place for the files, which would otherwise fill its own disk.
        """
        if not self.replaces_backup_host:
            return self.is_in_group("backup")
        return bool(self.settings.backup_offsite) or self.settings.variables.is_overridden("backup_dir")

    @property
    def has_backup_jobs(self) -> bool:
        """Whether the host has backup timers."""
        return self.is_backup_host or (self.replaces_backup_host and self.has_pgbackrest)

    @cached_property
    def repositories(self) -> list[BackupRepository]:
        """The pgBackRest repositories with their defaults."""
        return _build_repositories(self)

    @property
    def snapshot_directories(self) -> list[str]:
        """The directories with the protected copies of the host's repositories."""
        return [one["snapshot_path"] for one in self.repositories if one["own"] and one.get("snapshot_days")]

    @property
    def locked_buckets(self) -> list[BackupDestination]:
        """The repositories and off-site targets whose locks the host verifies."""
        own = [one for one in self.repositories if one["own"]] if self.has_pgbackrest else []
        entries = [*own, *(self.settings.backup_offsite if self.is_backup_host else ())]
        return [one for one in entries if one["type"] == "s3" and one.get("locked")]

    @property
    def repository_directories(self) -> list[str]:
        """The directories of the host's local repositories."""
        local = (one for one in self.repositories if one["direct"] and one["type"] in LOCAL_REPOSITORY_TYPES)
        return deduplicate(one["path"] for one in local)

    @property
    def wal_dir(self) -> str:
        """The target of the pg_wal symlink, if any. patroni_wal_dir itself may be a mount point, which cannot be renamed."""
        parent = self.settings.patroni_wal_dir
        return f"{parent}/{self.settings.cluster_name}" if parent else ""

    @property
    def pgbouncer_user(self) -> str:
        """The system user that PgBouncer runs as.

        Different users cannot share a port (SO_REUSEPORT, socket(7)), so an instance already running as postgres keeps that user.
        """
        if self.settings.cluster_pgbouncer_user != "auto":
            return self.settings.cluster_pgbouncer_user
        return "postgres" if self.facts and self.facts.pgbouncer_user == "postgres" else "pgbouncer"


def _build_platform(host: ClusterHost) -> Platform:
    facts, settings, releases = host.facts or HostFacts(""), host.settings, role_specs.load_os_releases()
    if facts.release not in releases:
        raise OperationError(f"OS release {facts.release!r} is not supported", f"Use one of {', '.join(releases)}.")
    release, recorded = releases[facts.release], facts.postgresql_version
    declared, default = str(settings.cluster_postgresql_version or ""), str(release["postgresql"])
    is_installed = f"postgresql-{recorded}" in facts.packages
    current = versions.select_postgresql_major(declared, recorded, default, installed=is_installed)
    major = settings.planned_postgresql_version or current
    packages = {
        name: [package.replace("VERSION", major) for package in listed]
        for name, listed in role_specs.load_package_sets(release).items()
    }
    packages["valkey"] += include_if(settings.valkey_mode == "replication", "valkey-sentinel")
    components = {**release.get("versions", versions.OLDEST), **facts.component_versions}
    return Platform(release, major, declared or max(current, default, key=int), components, packages)


def _build_repositories(host: ClusterHost) -> list[BackupRepository]:
    first_backup_host = next(iter(host.inventory_groups.get("backup", ())), "")
    is_member = host.is_in_group("postgresql")
    listed = []
    for number, entry in enumerate(host.settings.pgbackrest_repositories, 1):
        is_local = entry["type"] in LOCAL_REPOSITORY_TYPES
        is_default = not pick_keys(entry, "retention_full", "retention_full_type")
        kind = entry.get("retention_full_type", "time" if is_default else "count")
        defaults = {
            "host": first_backup_host if entry["type"] == "host" else "",
            "path": "/var/lib/pgbackrest" if is_local else f"/{host.settings.cluster_name}",
            "retention_full": DEFAULT_RETENTION_DAYS if kind == "time" else 2,
            "retention_full_type": kind,
            "has_default_retention": is_default,
            "encrypt": True,
        }
        if entry["type"] == "host" and entry.get("snapshot_days", DEFAULT_SNAPSHOT_DAYS):
            path = f"{str(entry.get('path', defaults['path'])).rstrip('/')}-snapshots"
            defaults |= {"snapshot_days": DEFAULT_SNAPSHOT_DAYS, "snapshot_path": path}
        listed.append(cast("BackupRepository", {**defaults, **entry, "number": number}))
    has_backup_host = any(one["host"] for one in listed)
    for one in listed:
        is_reachable = one["type"] in ("s3", "azure", "sftp", *include_if(is_member, "disk"))
        one["direct"] = one["host"] == host.name if one["host"] else is_reachable
        is_delegated = (
            not host.is_in_group("backup")
            and is_member
            and has_backup_host
            and one["type"] != "disk"
            and not one["host"]
        )
        one["own"] = one["direct"] and not is_delegated
    return listed


@dataclass(frozen=True)
class Cluster:
    """All hosts of an inventory, and the members of its groups in inventory order."""

    hosts: Mapping[str, ClusterHost]
    groups: Groups

    def replace_groups(self, groups: Groups) -> Cluster:
        """Return the cluster with other groups. A host that is no longer in `all` is dropped."""
        return Cluster({name: replace(self.hosts[name], inventory_groups=groups) for name in groups["all"]}, groups)

    def list_host_names(self, group: str) -> list[str]:
        """Return the members of a group, which need not exist."""
        return list(self.groups.get(group, ()))

    def list_hosts(self, *groups: str) -> list[ClusterHost]:
        """Return the hosts that are in any of the groups. By default, these are the groups that run services."""
        names = deduplicate(name for group in groups or GROUPS for name in self.list_host_names(group))
        return [self.hosts[name] for name in names]

    @cached_property
    def backup_host_names(self) -> list[str]:
        """The hosts that can take dumps and Valkey backups."""
        return [host.name for host in self.list_hosts("backup", "postgresql") if host.is_backup_host]

    def list_probed_hosts(self, *groups: str) -> Iterator[tuple[ClusterHost, HostFacts]]:
        """Yield the hosts of list_hosts that have been probed, with their facts."""
        return ((host, host.facts) for host in self.list_hosts(*groups) if host.facts)

    def find_group_platform(self, host: ClusterHost, group: str) -> Platform:
        """Return the platform of a group's services for a probed host, which may not be in that group."""
        peers = [] if host.is_in_group(group) else self.list_hosts(group)
        return next((one for one in peers if one.is_platform_known), host).platform

    def list_down_hosts(self, host: ClusterHost, group: str) -> list[str]:
        """Return the members of a group that are in cluster_hosts_down."""
        return [name for name in self.list_host_names(group) if name in host.settings.cluster_hosts_down]

    @cached_property
    def managed_host_names(self) -> list[str]:
        """The hosts that the collection configures."""
        others = {name for group in UNMANAGED_GROUPS for name in self.list_host_names(group)}
        return [name for name in self.list_host_names("all") if name not in others]

    def map_host_addresses(self, host: ClusterHost, group: str) -> dict[str, str]:
        """Return the addresses at which a host reaches the members of a group."""
        return {name: host.settings.cluster_addresses[name] for name in self.list_host_names(group)}

    def list_data_host_addresses(self, host: ClusterHost) -> list[str]:
        """Return the addresses of the database and backup hosts, which identify the cluster to a backup destination."""
        groups = ("postgresql", "valkey", "backup")
        return sorted({address for group in groups for address in self.map_host_addresses(host, group).values()})

    def list_member_urls(self, host: ClusterHost, group: str, port: str) -> list[str]:
        """Return the URL of a port on each member of a group."""
        return [format_url(address, host.ports[port]) for address in self.map_host_addresses(host, group).values()]

    @cached_property
    def former_addresses(self) -> dict[str, str]:
        """The previous address of each host that renumber.yml is moving."""
        former = {name: host.settings.former_address for name, host in self.hosts.items()}
        return {name: address for name, address in former.items() if address and address != self.hosts[name].address}

    def list_valkey_nodes(self, names: Iterable[str] | None = None) -> list[ValkeyNode]:
        """Return the Valkey instances of some hosts, by default of the whole group."""
        nodes = [
            {
                "address": host.address,
                "port": instance["port"],
                "host": host.name,
                "zone": host.settings.cluster_zone or "",
                "weight": instance.get("weight", 1),
                **pick_keys(instance, "role", "slots", "state"),
            }
            for host in (self.hosts[name] for name in (self.list_host_names("valkey") if names is None else names))
            for instance in host.settings.valkey_instances
        ]
        return cast("list[ValkeyNode]", nodes)
