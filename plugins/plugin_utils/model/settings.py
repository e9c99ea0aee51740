# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A host's inventory variables as typed attributes. Other code reads variables only through this file.

A variable is declared here if Python code reads it or if it contains text, which needs a grammar. Its default and documentation
are in its role. It is evaluated and checked against the role's argument specification once, when it is first read.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Generic, NamedTuple, TypeVar, cast

from ...module_utils.errors import AggregateError
from ...module_utils.monitoring.rules import RULES
from ..applications.entries import LISTS, SOURCES, DeclarationConflict
from ..applications.expansion import expand_applications
from ..grammar import definitions as g
from ..grammar.definitions import allow_empty
from ..grammar.matching import FreeFormMapping, Grammar, Syntax
from ..grammar.table import OBJECT_STORE, PASSWORDS, REPOSITORY
from . import role_specs, schema
from .schema import Document, Scalar, coerce_to_mapping, to_integer
from .type_checks import convert_variable
from .variables import VariableError, Variables

Value = TypeVar("Value")
PORT_PREFIX = "cluster_port_"
DECLARED: dict[str, RoleVariable[object]] = {}

_SECRET_LINE = replace(g.LINE, optional=True, secret=True, max_bytes=g.PASSPHRASE.max_bytes)
_SYSCTL = FreeFormMapping(g.SYSCTL, replace(g.VALUE, optional=False, secret=False))
_EVENT_STORE = {"name": g.APPLICATION, "database": g.DATABASE, "schema": g.IDENTIFIER, "sql": g.LINE}


class RoleVariable(Generic[Value]):
    """The declaration of a variable. Reading it from Settings raises VariableError if its value is unusable.

    syntax: the grammar of its text. compute: returns its default, if the role has none.
    is_cluster_wide: all hosts need the same value. is_sensitive: it can contain secrets, although its specification does not say so.
    """

    def __init__(
        self,
        syntax: Syntax | None = None,
        *,
        compute: Callable[[Settings], object] | None = None,
        is_cluster_wide: bool = False,
        is_sensitive: bool = False,
    ) -> None:
        self.name, self.syntax, self.compute = "", syntax, compute
        self.is_cluster_wide, self.is_sensitive = is_cluster_wide, is_sensitive

    def __set_name__(self, owner: type, name: str) -> None:
        self.name, DECLARED[name] = name, cast("RoleVariable[object]", self)

    def __get__(self, settings: Settings, owner: type) -> Value:
        # The instance's attribute hides this descriptor from then on.
        value = vars(settings)[self.name] = convert_variable(
            self.name, settings.evaluate_variable(self.name), self.syntax
        )
        return cast("Value", value)


class DeclaredObjects(NamedTuple):
    """The users, databases, pools and certificates that the inventory lists or its applications need. See ExpandedDeclarations."""

    users: list[schema.User]
    databases: list[schema.Database]
    logical_slots: list[schema.DatabaseReference]
    pools: list[schema.PoolEntry]
    valkey_users: list[schema.User]
    tls_clients: list[schema.NamedEntry]
    added: tuple[str, ...]
    names: tuple[str, ...]
    absent_users: tuple[str, ...]
    conflicts: tuple[DeclarationConflict, ...]

    def reject_conflicts(self) -> None:
        """Raise AggregateError if the declarations contradict each other."""
        if self.conflicts:
            raise AggregateError([f"{one.found}. {one.remedy.removesuffix('.')}" for one in self.conflicts])


def _get_patroni_timing(settings: Settings) -> str:
    return settings.patroni_timing


def _compute_primary_lease(settings: Settings) -> float:
    return 3.0 if settings.patroni_timing == "fast" else 0.0


def _compute_failover_seconds(profile: str) -> int:
    timing = role_specs.load_timing_profiles().get(profile, {}).get("patroni", {})
    return timing.get("ttl", 0) + timing.get("loop_wait", 0)


def _list_database_names(settings: Settings) -> list[str]:
    return [database["name"] for database in settings.declared_objects.databases]


def _is_vip_in_balancer_network(settings: Settings) -> bool:
    try:
        network = ipaddress.IPv4Network(f"{settings.cluster_vip}/{settings.cluster_vip_prefix}", strict=False)
        addresses = [settings.cluster_addresses[name] for name in settings.list_group_hosts("balancer")]
        return all(ipaddress.ip_address(address) in network for address in addresses)
    except ValueError:
        return False


def _build_default_backup_jobs(settings: Settings) -> list[Document]:
    # Without a backup host, every PostgreSQL host has the timers, and the primary takes the backup.
    has_backup_host = coerce_to_mapping(settings.variables["groups"]).get("backup")
    physical = {"kind": "pgbackrest", "where": "here" if has_backup_host else "primary"}
    return [
        {"name": "physical-full", "calendar": "Sun 01:30", "options": {"type": "full"}, **physical},
        {"name": "physical-diff", "calendar": "Mon..Sat 01:30", "options": {"type": "diff"}, **physical},
        {"name": "logical", "kind": "logical", "calendar": "02:30", "options": {"sections": ["full", "globals"]}},
        {"name": "valkey", "kind": "valkey", "calendar": "03:00"},
        {"name": "prune", "kind": "prune", "calendar": "05:00"},
        {
            "name": "drill",
            "kind": "drill",
            "calendar": "Sat 06:00",
            "options": {"probes": settings.backup_drill_probes},
        },
        {"name": "metrics", "kind": "metrics", "calendar": "*:0/15", "delay": 30, "persistent": False},
        *([{"name": "upload", "kind": "upload", "calendar": "04:00"}] if settings.backup_offsite else []),
    ]


class CommonSettings:
    """The variables of the cluster, host, tls, preflight and monitoring roles."""

    cluster_address = RoleVariable[str](g.HOST)
    cluster_addresses = RoleVariable[Mapping[str, str]](FreeFormMapping(g.LINE, g.HOST))
    cluster_applications = RoleVariable[list[schema.ApplicationEntry]](
        [{"name": g.APPLICATION, "databases": [g.DATABASE], "valkey_rules": allow_empty(g.ACL)}]
    )
    cluster_audit = RoleVariable[bool]()
    cluster_hosts_down = RoleVariable[list[str]]([g.LINE])
    cluster_name = RoleVariable[str](g.CLUSTER, is_cluster_wide=True)
    cluster_pgbouncer_user = RoleVariable[str]()
    cluster_postgresql_version = RoleVariable[Scalar](allow_empty(g.NUMBER), is_cluster_wide=True)
    cluster_secrets_dir = RoleVariable[str](g.LINE, is_cluster_wide=True)
    cluster_tls_dir = RoleVariable[str](g.PATH)
    cluster_vip = RoleVariable[str](allow_empty(g.ADDRESS), is_cluster_wide=True)
    cluster_vip_interface = RoleVariable[str](allow_empty(g.INTERFACE))
    cluster_vip_prefix = RoleVariable[int]()
    cluster_zone = RoleVariable[Scalar](
        Grammar("printable text without braces", r"[^{}]+", str.isprintable, optional=True, scalars=True)
    )

    host_allow_untested_os = RoleVariable[bool]()
    host_firewall = RoleVariable[bool]()
    host_firewall_clients = RoleVariable[list[str]]([g.SOURCE])
    host_firewall_management = RoleVariable[list[str]]([g.SOURCE])
    host_firewall_management_ports = RoleVariable[list[int]]()
    host_firewall_open = RoleVariable[list[schema.OpenFirewallPort]]([{"networks": [g.SOURCE]}])
    host_internal_ports = RoleVariable[str]()
    host_package_source = RoleVariable[object]((g.WORD, FreeFormMapping(g.WORD, g.TEXT, nested=True)))
    host_packages_extra = RoleVariable[list[str]]([g.PACKAGE])
    host_prevent_restarts = RoleVariable[bool]()
    host_reserve_huge_pages = RoleVariable[bool]()
    host_sysctl = RoleVariable[Document](_SYSCTL)
    host_sysctl_extra = RoleVariable[Document](_SYSCTL)
    host_sysctl_valkey = RoleVariable[Document](_SYSCTL)
    host_time_servers = RoleVariable[list[str]]([g.HOST])
    host_time_sync = RoleVariable[bool]()
    host_transparent_hugepages = RoleVariable[str]()
    host_valkey_suite = RoleVariable[str](allow_empty(g.WORD))

    tls_ca_days = RoleVariable[int]()
    tls_client_days = RoleVariable[int]()
    tls_clients = RoleVariable[list[schema.NamedEntry]]([{"name": g.CERTIFICATE}])
    tls_days = RoleVariable[int]()
    tls_dir = RoleVariable[str](g.LINE)
    tls_extra_names = RoleVariable[list[str]]([g.SUBJECT_NAME])
    tls_keys_dir = RoleVariable[str](allow_empty(g.LINE))
    tls_monitoring = RoleVariable[bool]()
    tls_provider = RoleVariable[str]()
    tls_renew_days = RoleVariable[int]()
    tls_revoked = RoleVariable[list[str]]([g.SERIAL])

    preflight_extra_groups = RoleVariable[list[str]]([g.LINE])
    preflight_extra_variables = RoleVariable[list[str]]([g.LINE])
    preflight_free_mib = RoleVariable[int]()
    preflight_skip_rules = RoleVariable[list[str]]([g.LINE])

    monitoring_email_to = RoleVariable[list[str]]([g.EMAIL])
    monitoring_enabled = RoleVariable[bool](compute=lambda settings: bool(settings.list_group_hosts("monitoring")))
    monitoring_export_dir = RoleVariable[str](allow_empty(g.LINE))
    monitoring_external_labels = RoleVariable[Document](FreeFormMapping(g.VARIABLE, g.VALUE))
    monitoring_receiver = RoleVariable[Document](g.PROMETHEUS_DOCUMENT, is_sensitive=True)
    monitoring_remote_write = RoleVariable[list[Document]]([g.PROMETHEUS_DOCUMENT], is_sensitive=True)
    monitoring_retention_gibibytes = RoleVariable[int]()
    monitoring_runbook_url = RoleVariable[str](g.LINK)
    monitoring_scrapers = RoleVariable[list[str]]([g.SOURCE])
    monitoring_smtp = RoleVariable[Document](
        {"host": g.HOST_AND_PORT, "from": g.EMAIL, "user": allow_empty(g.LINE), "password": _SECRET_LINE}
    )
    monitoring_watchdog_url = RoleVariable[str](allow_empty(g.URL), is_sensitive=True)
    monitoring_webhooks = RoleVariable[list[str]]([g.URL], is_sensitive=True)


class PostgresqlSettings:
    """The variables of the etcd and patroni roles."""

    etcd_compaction_retention = RoleVariable[Scalar](g.ETCD_DURATION)
    etcd_data_dir = RoleVariable[str](g.DATA_DIRECTORY)
    etcd_extra_environment = RoleVariable[Document](FreeFormMapping(g.VARIABLE, g.VALUE), is_sensitive=True)
    etcd_peer_name = RoleVariable[str](allow_empty(g.HOST))
    etcd_previous_root_passwords = RoleVariable[list[str]]([replace(g.TEXT, scalars=False)], is_sensitive=True)
    etcd_quota_mebibytes = RoleVariable[int]()
    etcd_timing = RoleVariable[str](compute=_get_patroni_timing)
    etcd_users = RoleVariable[list[schema.NamedEntry]](
        [{"name": g.USER, "password": g.ETCD_USER_PASSWORD, "permissions": [{"prefix": g.LINE}]}]
    )

    patroni_akka = RoleVariable[list[schema.DatabaseReference]](
        [{**_EVENT_STORE, "snapshot_schema": g.IDENTIFIER, "dns": allow_empty(g.HOST)}]
    )
    patroni_application_networks = RoleVariable[list[str]]([g.NETWORK])
    patroni_authentication_timeout = RoleVariable[Scalar](g.POSTGRESQL_DURATION)
    patroni_client_certificates = RoleVariable[bool](is_cluster_wide=True)
    patroni_data_dir = RoleVariable[str](g.DATA_DIRECTORY)
    patroni_databases = RoleVariable[list[schema.Database]](
        [
            {
                "name": g.DATABASE,
                "owner": allow_empty(g.IDENTIFIER),
                "users": [g.IDENTIFIER],
                "extensions": [g.WORD],
                "schemas": [g.IDENTIFIER],
                "settings": g.SETTINGS,
                "access": [
                    {
                        "schema": g.IDENTIFIER,
                        "owner": allow_empty(g.IDENTIFIER),
                        "read": [g.IDENTIFIER],
                        "write": [g.IDENTIFIER],
                        "load": [g.IDENTIFIER],
                        "tables": FreeFormMapping(g.IDENTIFIER, FreeFormMapping(g.PARAMETER, g.STORAGE_VALUE)),
                        "sql": g.LINE,
                        "publication": allow_empty(g.IDENTIFIER),
                    }
                ],
            }
        ]
    )
    patroni_dynamic_config = RoleVariable[Document](g.DOCUMENT, is_cluster_wide=True)
    patroni_event_stores = RoleVariable[list[schema.DatabaseReference]]([_EVENT_STORE])
    patroni_extension_prefixes = RoleVariable[list[str]]([g.PARAMETER])
    patroni_extensions_extra = RoleVariable[list[schema.CustomExtension]](
        [{"name": g.WORD, "packages": [g.PACKAGE], "preload": allow_empty(g.LIBRARY)}]
    )
    patroni_failsafe_mode = RoleVariable[bool]()
    patroni_fencing_command = RoleVariable[list[str]]([allow_empty(g.TEXT)], is_sensitive=True)
    patroni_fencing_delay = RoleVariable[float]()
    patroni_fencing_timeout = RoleVariable[float]()
    patroni_guard = RoleVariable[bool]()
    patroni_guard_disk_timeout = RoleVariable[float]()
    patroni_guard_failures = RoleVariable[int]()
    patroni_guard_interval = RoleVariable[float]()
    patroni_guard_minimum_free = RoleVariable[int]()
    patroni_guard_minimum_memory = RoleVariable[int]()
    patroni_guard_rejoin_delay = RoleVariable[float]()
    patroni_guard_stop_timeout = RoleVariable[float]()
    patroni_guard_timeout = RoleVariable[float]()
    patroni_hba = RoleVariable[list[str]]([g.HBA_LINE])
    patroni_host_parameters = RoleVariable[Document](FreeFormMapping(g.FILE_PARAMETER, g.VALUE))
    patroni_idle_in_transaction_timeout = RoleVariable[Scalar](g.POSTGRESQL_DURATION)
    patroni_initdb = RoleVariable[list[object]]([(g.OPTION, FreeFormMapping(g.OPTION, replace(g.TOKEN, secret=False)))])
    patroni_logical_slots = RoleVariable[list[schema.DatabaseReference]](
        [{"name": g.SLOT, "database": g.DATABASE, "plugin": g.WORD}], is_cluster_wide=True
    )
    patroni_max_connections = RoleVariable[int]()
    patroni_maximum_lag_on_failover = RoleVariable[int]()
    patroni_member_slots_ttl = RoleVariable[Scalar](g.POSTGRESQL_DURATION)
    patroni_memory = RoleVariable[int]()
    patroni_move_etcd_leader = RoleVariable[bool]()
    patroni_parameters = RoleVariable[Document](FreeFormMapping(g.FILE_PARAMETER, g.VALUE), is_cluster_wide=True)
    patroni_primary_lease = RoleVariable[float](compute=_compute_primary_lease)
    patroni_query_statistics = RoleVariable[bool](is_cluster_wide=True)
    patroni_replication_networks = RoleVariable[list[str]]([g.NETWORK])
    patroni_repoint_replicas = RoleVariable[bool]()
    patroni_reporting = RoleVariable[bool]()
    patroni_reserved_connections = RoleVariable[int]()
    patroni_standby_cluster = RoleVariable[Document]({"host": g.HOSTS, "primary_slot_name": allow_empty(g.SLOT)})
    patroni_storage = RoleVariable[str]()
    patroni_synchronous_mode = RoleVariable[str](is_cluster_wide=True)
    patroni_synchronous_mode_strict = RoleVariable[bool]()
    patroni_synchronous_node_count = RoleVariable[int]()
    patroni_tags = RoleVariable[Document](g.DOCUMENT)
    patroni_temp_file_limit = RoleVariable[Scalar](g.POSTGRESQL_SIZE)
    patroni_timing = RoleVariable[str](is_cluster_wide=True)
    patroni_users = RoleVariable[list[schema.User]](
        [
            {
                "name": g.ROLE,
                "password": allow_empty(g.USER_PASSWORD),
                "flags": [g.ROLE_FLAG],
                "member_of": [g.IDENTIFIER],
                "expires": allow_empty(g.TIMESTAMP),
                "settings": g.SETTINGS,
                "database_settings": FreeFormMapping(g.IDENTIFIER, g.SETTINGS),
            }
        ]
    )
    patroni_wal_dir = RoleVariable[str](allow_empty(g.DATA_DIRECTORY))
    patroni_watchdog = RoleVariable[str]()
    patroni_watchdog_device = RoleVariable[str](g.PATH)
    patroni_workload = RoleVariable[str](is_cluster_wide=True)


class BalancerSettings:
    """The variables of the haproxy and pgbouncer roles."""

    haproxy_listen_address = RoleVariable[str](g.LISTENER)
    haproxy_liveness_port = RoleVariable[int]()
    haproxy_queue_timeout = RoleVariable[int](
        compute=lambda settings: _compute_failover_seconds(settings.haproxy_timing) + 10
    )
    haproxy_read_only_max_delay = RoleVariable[int]()
    haproxy_read_only_max_lag = RoleVariable[Scalar](g.LAG)
    haproxy_read_only_fallback = RoleVariable[bool]()
    haproxy_synchronous_check = RoleVariable[str](allow_empty(g.HTTP_PATH))
    haproxy_timing: RoleVariable[str] = RoleVariable[str](compute=_get_patroni_timing)
    haproxy_vip_check_ttl = RoleVariable[bool](compute=_is_vip_in_balancer_network)
    haproxy_vip_command = RoleVariable[list[str]]([allow_empty(g.TEXT)], is_sensitive=True)

    pgbouncer_admin_users = RoleVariable[list[str]]([g.CONSOLE_USER])
    pgbouncer_client_certificates = RoleVariable[bool](is_cluster_wide=True)
    pgbouncer_databases = RoleVariable[list[schema.PoolEntry]](
        [{"name": g.DATABASE, "database": allow_empty(g.IDENTIFIER)}]
    )
    pgbouncer_default_pool_size = RoleVariable[int]()
    pgbouncer_ignore_startup_parameters = RoleVariable[list[str]]([g.PARAMETER])
    pgbouncer_isolation = RoleVariable[str]()
    pgbouncer_listen_address = RoleVariable[str](g.LISTENERS)
    pgbouncer_max_client_connections = RoleVariable[int]()
    pgbouncer_max_database_connections = RoleVariable[int]()
    pgbouncer_max_prepared_statements = RoleVariable[int]()
    pgbouncer_max_user_client_connections = RoleVariable[int]()
    pgbouncer_max_user_connections = RoleVariable[int]()
    pgbouncer_min_pool_size = RoleVariable[int]()
    pgbouncer_pool_mode = RoleVariable[str]()
    pgbouncer_processes = RoleVariable[int]()
    pgbouncer_query_wait_timeout = RoleVariable[int]()
    pgbouncer_read_only_databases = RoleVariable[list[str]]([g.DATABASE], compute=_list_database_names)
    pgbouncer_reserve_pool_size = RoleVariable[int]()
    pgbouncer_server_check_delay = RoleVariable[int]()
    pgbouncer_server_connect_timeout = RoleVariable[int](
        compute=lambda settings: _compute_failover_seconds(settings.pgbouncer_timing) + 20
    )
    pgbouncer_server_idle_timeout = RoleVariable[int]()
    pgbouncer_server_lifetime = RoleVariable[int]()
    pgbouncer_session_databases = RoleVariable[list[str]]([g.DATABASE], compute=_list_database_names)
    pgbouncer_session_max_connections = RoleVariable[int]()
    pgbouncer_session_pool_size = RoleVariable[int]()
    pgbouncer_stats_users = RoleVariable[list[str]]([g.CONSOLE_USER])
    pgbouncer_timing: RoleVariable[str] = RoleVariable[str](compute=_get_patroni_timing)
    pgbouncer_track_extra_parameters = RoleVariable[list[str]]([g.PARAMETER])


class BackupSettings:
    """The variables of the backup and pgbackrest roles."""

    backup_dir = RoleVariable[str](g.DATA_DIRECTORY)
    backup_drill_probes = RoleVariable[list[Document]](
        [{"name": allow_empty(g.LINE), "database": g.IDENTIFIER, "query": g.TEXT}]
    )
    backup_jobs = RoleVariable[list[schema.BackupJob]](
        [
            {
                "name": g.JOB,
                "calendar": g.CALENDAR,
                "rate": g.RATE,
                "options": FreeFormMapping(g.LINE, allow_empty(g.TEXT), nested=True),
            }
        ],
        compute=_build_default_backup_jobs,
    )
    backup_limits = RoleVariable[Mapping[str, Mapping[str, int]]](g.DOCUMENT)
    backup_metrics_file = RoleVariable[str](allow_empty(g.QUOTED_PATH))
    backup_offsite = RoleVariable[list[schema.BackupDestination]](
        [
            {
                # rclone does not receive empty options.
                **{key: allow_empty(grammar) for key, grammar in OBJECT_STORE.items()},
                "name": g.STORAGE,
                "prefix": allow_empty(g.LINE),
                "provider": allow_empty(g.WORD),
                "crypt_password": _SECRET_LINE,
                "rate": allow_empty(g.RCLONE_RATE),
                "retention": g.DOCUMENT,
            }
        ]
    )
    backup_retention = RoleVariable[Document](g.DOCUMENT)

    pgbackrest_archive_get_queue_max = RoleVariable[Scalar](g.PGBACKREST_SIZE)
    pgbackrest_archive_push_queue_max = RoleVariable[Scalar](allow_empty(g.PGBACKREST_SIZE))
    pgbackrest_archive_timeout = RoleVariable[int]()
    pgbackrest_backup_standby = RoleVariable[str]()
    pgbackrest_options = RoleVariable[Document](g.PGBACKREST_OPTIONS, is_sensitive=True)
    pgbackrest_process_max = RoleVariable[int]()
    pgbackrest_repositories = RoleVariable[list[schema.BackupDestination]](
        [{**REPOSITORY, "name": g.STORAGE, "host": g.HOST, "snapshot_path": g.PATH}]
    )
    pgbackrest_spool_dir = RoleVariable[str](g.PATH)


class ValkeySettings:
    """The variables of the valkey role."""

    valkey_appendfsync = RoleVariable[str]()
    valkey_appendonly = RoleVariable[bool]()
    valkey_backlog_size = RoleVariable[Scalar](g.VALKEY_SIZE)
    valkey_bind = RoleVariable[str](g.VALKEY_BIND)
    valkey_client_certificates = RoleVariable[bool](is_cluster_wide=True)
    valkey_client_memory = RoleVariable[Scalar](g.VALKEY_SHARE)
    valkey_dead_hosts = RoleVariable[list[str]]([g.HOST])
    valkey_instances = RoleVariable[list[schema.ValkeyInstance]](
        [{"maxmemory": g.VALKEY_SIZE, "slots": g.HASH_SLOTS, "settings": g.VALKEY_SETTINGS}]
    )
    valkey_leaving_hosts = RoleVariable[list[str]]([g.HOST])
    valkey_maxmemory_policy = RoleVariable[str]()
    valkey_memory_fraction = RoleVariable[float]()
    valkey_mode = RoleVariable[str](is_cluster_wide=True)
    valkey_node_timeout = RoleVariable[int]()
    # Only hashes of these are written, and they must be able to name a password that an earlier release accepted.
    valkey_previous_passwords = RoleVariable[Document](
        FreeFormMapping(g.USER, replace(g.TEXT, scalars=False), nested=True), is_sensitive=True
    )
    valkey_rebalance_delay = RoleVariable[int]()
    valkey_rebalance_primaries = RoleVariable[bool]()
    valkey_replica_buffer = RoleVariable[str](g.VALKEY_BUFFER)
    valkey_replicas = RoleVariable[int](
        compute=lambda settings: int(len(settings.list_group_hosts("valkey")) != 1), is_cluster_wide=True
    )
    valkey_require_full_coverage = RoleVariable[bool]()
    valkey_save = RoleVariable[list[str]]([g.VALKEY_SAVE])
    valkey_settings = RoleVariable[Document](g.VALKEY_SETTINGS)
    valkey_user_rules = RoleVariable[str](g.ACL)
    valkey_users = RoleVariable[list[schema.User]](
        [{"name": g.USER, "password": allow_empty(g.USER_PASSWORD), "rules": allow_empty(g.ACL)}]
    )


@dataclass(frozen=True, eq=False)
class Settings(CommonSettings, PostgresqlSettings, BalancerSettings, BackupSettings, ValkeySettings):
    """The variables of all roles for one host, and what the running playbook has set."""

    variables: Variables

    def evaluate_variable(self, name: str) -> object:
        """Return a role variable without checking its type, for code that treats all variables alike. Raises VariableError."""
        compute = DECLARED[name].compute if name not in self.variables else None
        return compute(self) if compute else self.variables[name]

    @cached_property
    def inventory_overrides(self) -> Document:
        """The role variables that the inventory sets, unchecked and sorted by name, unless they cannot be evaluated."""
        found = {}
        for name in sorted(self.variables.user_defined_names & role_specs.index_options_by_name().keys()):
            with contextlib.suppress(VariableError):
                found[name] = self.variables[name]
        return found

    @cached_property
    def ports(self) -> Mapping[str, int]:
        """The cluster_port_NAME variables by name. services.py says what listens on them."""
        names = (name for name in role_specs.index_options_by_name() if name.startswith(PORT_PREFIX))
        return {
            name.removeprefix(PORT_PREFIX): cast("int", convert_variable(name, self.evaluate_variable(name)))
            for name in names
        }

    @cached_property
    def check_rule_options(self) -> Document:
        """The `variables` option of the health checks, with the variables that their rules list. It is omitted if there are none."""
        names = (name for rule in RULES.values() for name in rule.variables)
        values = {name: convert_variable(name, self.evaluate_variable(name)) for name in names}
        return {"variables": values} if values else {}

    @cached_property
    def declared_objects(self) -> DeclaredObjects:
        """The list variables, merged with the entries that applications, event stores and journals need."""
        found = expand_applications({name: getattr(self, name) for name in (*SOURCES, *LISTS)})
        return DeclaredObjects._make(
            [*map(found.lists.get, LISTS), found.added, found.names, found.absent, found.conflicts]
        )

    @property
    def ssh_port(self) -> int:
        """The port to which Ansible connects."""
        return to_integer(self.variables.get("ansible_port")) or 22

    @property
    def has_host_limit(self) -> bool:
        """Whether the playbook runs with --limit."""
        return "ansible_limit" in self.variables

    @property
    def is_cloning(self) -> bool:
        """Whether clone.yml fills this cluster from another one's backups."""
        return "clone_source" in self.variables

    @property
    def playbook_options(self) -> Document:
        """The validated variables of the running playbook."""
        return coerce_to_mapping(self.variables.get("__options"))

    @property
    def host_being_removed(self) -> str:
        """The host that remove_node.yml is removing, if any."""
        return str(self.variables.get("remove_node_host") or "")

    @property
    def planned_postgresql_version(self) -> str:
        """The major version for which upgrade_postgresql.yml requests a plan, if any."""
        return str(self.variables.get("__postgresql_version") or "")

    @property
    def former_address(self) -> str:
        """The address from which renumber.yml is moving the host, if any."""
        return str(coerce_to_mapping(self.variables.get("__renumber")).get("former") or "")

    @property
    def is_former_address_in_cert(self) -> bool:
        """Whether renumber.yml keeps the former address in the etcd certificate, until all members have moved."""
        return bool(self.variables.get("__renumber_certificates"))

    def list_group_hosts(self, group: str) -> list[str]:
        """Return the hosts of a group in inventory order, without the one that is being removed."""
        groups = cast("Mapping[str, list[str]]", self.variables["groups"])
        return [name for name in groups.get(group, ()) if name != self.host_being_removed]


# The grammar of each role variable that contains text. The passwords are read only through references.
SYNTAX: dict[str, Syntax] = {name: variable.syntax for name, variable in DECLARED.items() if variable.syntax}
SYNTAX |= {f"cluster_{name}_password": grammar for name, grammar in PASSWORDS.items()}
