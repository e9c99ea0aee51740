# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the _host_probe module has observed on a host, and what preflight has observed on the controller. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, TypedDict

from ...module_utils.host.apt import versions
from ...module_utils.host.apt.availability import UnavailablePackage
from ..grammar.matching import Violation
from .schema import Document


class InterfaceAddress(NamedTuple):
    """A host address with its interface name and prefix length in bits."""

    name: str
    address: str
    prefix: int


class ListeningPort(NamedTuple):
    """A listening TCP port. process and directory are empty if they cannot be read."""

    port: int
    address: str
    process: str
    directory: str


class UnreachablePort(NamedTuple):
    """An unreachable TCP port on another host, with the connection error."""

    host: str
    address: str
    port: int
    reason: str


class Filesystem(NamedTuple):
    """The file system that contains a path."""

    path: str
    mount: str
    free_mib: int
    size_mib: int
    read_only: bool


class PostgresqlDataDir(NamedTuple):
    """A directory that is or could be a PostgreSQL data directory; version is empty without PG_VERSION.

    real is the path with symbolic links resolved. wal is the resolved path of pg_wal, or empty if it does not exist.
    mount is true if real is a mount point.
    """

    path: str
    version: str
    system_identifier: str
    empty: bool
    real: str = ""
    mount: bool = False
    wal: str = ""


class ServiceDataDir(NamedTuple):
    """An etcd or Valkey data directory. populated is true if it contains the service's data.

    configured is true if a service configuration refers to the directory. owner comes from that configuration:
    etcd's cluster token, or the valkey_mode of one of the collection's instances.
    """

    path: str
    populated: bool
    configured: bool
    owner: str


class ResourceConflicts(TypedDict, total=False):
    """Who else uses the host's addresses and services. See find_resource_conflicts in the _host_probe module."""

    own: list[str]
    address: list[str]
    vip: list[str]
    vip_accepts: bool
    keepalived: str
    foreign: list[str]
    error: str


@dataclass(frozen=True)
class HostFacts:
    """The result of the _host_probe module. release is the codename of the operating system."""

    release: str
    os_id: str = "debian"
    os_name: str = ""
    architecture: str = ""
    memory_mib: int = 4096
    # The memory that the host's cgroup allows, or 0 if it is unknown.
    memory_limit_mib: int = 0
    cpus: int = 2
    python: str = ""
    systemd: bool = True
    container: str = ""
    watchdog: Document = field(default_factory=dict)
    synchronized: bool | None = None
    # The bounds of the offset from the controller's clock, in seconds.
    clock: tuple[float, float] | None = None

    interfaces: Sequence[InterfaceAddress] = ()
    listeners: Sequence[ListeningPort] = ()
    unreached: Sequence[UnreachablePort] = ()
    claims: ResourceConflicts = field(default_factory=ResourceConflicts)
    closed_ports: bool = False
    rules_drifted: bool = False

    packages: Sequence[str] = ()
    versions: Mapping[str, str] = field(default_factory=dict)
    candidates: Mapping[str, str] = field(default_factory=dict)
    unavailable: Sequence[UnavailablePackage] = ()
    package_source: str = ""
    source_error: str = ""
    foreign_policy: bool = False
    dpkg_interrupted: bool = False
    missing_locales: Sequence[str] = ()

    filesystems: Sequence[Filesystem] = ()
    postgresql_dirs: Sequence[PostgresqlDataDir] = ()
    etcd_dirs: Sequence[ServiceDataDir] = ()
    valkey_dirs: Sequence[ServiceDataDir] = ()
    patroni_scope: str = ""
    patroni_data_dir: str = ""
    patroni_real_dir: str = ""

    # What earlier runs have left on the host.
    address: str = ""
    postgresql_version: str = ""
    ca_digests: frozenset[str] = frozenset()
    secrets: frozenset[str] = frozenset()
    users: Sequence[str] = ()
    files: Sequence[str] = ()
    pgbouncer_user: str = ""
    has_single_pgbouncer: bool = False
    tuning: Document = field(default_factory=dict)
    is_recovering: bool = False

    @property
    def component_versions(self) -> dict[str, str]:
        """The version of each component that is installed or, failing that, that apt would install."""
        return {**versions.parse_component_versions(self.candidates), **self.versions}

    def to_ansible_facts(self) -> Document:
        """Return the facts that inventory variables can use, under Ansible's names."""
        return {
            "distribution_release": self.release,
            "memtotal_mb": self.memory_mib,
            "processor_vcpus": self.cpus,
            "processor_nproc": self.cpus,
            "architecture": self.architecture,
            "python_version": self.python,
        }


class ControllerFacts(NamedTuple):
    """The controller, and the directories on it that a host's settings name.

    ca_digests, client_ca_digests: the certificate digests from ca.crt and clients-ca.crt.
    ca_days_left: the days until the first of those files has no valid CA, or None if there is none.
    secrets: the file names in the secret store. invalid_secrets: the secrets in it that violate their grammar, with their names.
    exposed, tracked: the paths in cluster_secrets_dir that are accessible to other users or tracked by Git, respectively.
    unwritable: the path that prevents writing to monitoring_export_dir, if any.
    """

    ansible_core: tuple[int, int] = (0, 0)
    ca_digests: frozenset[str] = frozenset()
    client_ca_digests: frozenset[str] = frozenset()
    ca_days_left: int | None = None
    secrets: frozenset[str] = frozenset()
    invalid_secrets: Sequence[tuple[str, Violation]] = ()
    exposed: Sequence[str] = ()
    tracked: Sequence[str] = ()
    unwritable: str = ""
