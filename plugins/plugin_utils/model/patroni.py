# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `patroni` role: Patroni and PostgreSQL configuration, HBA rules, users and databases. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from ...module_utils.errors import OperationError
from ...module_utils.host.apt.versions import is_version_at_least
from ...module_utils.patroni.cluster import REPORTING_TAGS
from ...module_utils.postgresql import session_defaults
from ...module_utils.postgresql.major_versions import Behavior, get_default_lock_units
from ...module_utils.postgresql.settings import parse_shared_buffers
from ...module_utils.postgresql.sql import build_session_options
from ...module_utils.reserved_users import LIMITED
from ..applications.pools import READ_ONLY_SUFFIX, SESSION_SUFFIX
from ..outdated import REMOVED_WORKLOAD, OldReleaseError
from ..urls import format_uri_host, format_url
from . import boot, etcd, extensions, role_specs, secrets, tuning
from .cluster import POSTGRESQL_SOCKET_DIR, Cluster, ClusterHost, Section, deduplicate, get_entry_names, include_if
from .facts import HostFacts
from .schema import Document, coerce_to_mapping, pick_keys, to_integer, to_list
from .services import define_helper, list_helper_names
from .variables import VariableError

LIBRARY = "/usr/local/lib/holdfast"
PRELOAD = "shared_preload_libraries"
# Every attribute is listed so that manually granted privileges are revoked.
PLAIN_FLAGS = ["LOGIN", "NOSUPERUSER", "NOCREATEDB", "NOCREATEROLE", "NOREPLICATION", "NOBYPASSRLS"]
# The name of each system user's secret, and its attributes.
SYSTEM_USERS = {
    "postgres": ("postgresql_superuser", ["LOGIN", "SUPERUSER"]),
    "replicator": ("postgresql_replication", ["LOGIN", "REPLICATION", "NOSUPERUSER", "NOCREATEDB", "NOCREATEROLE", "NOBYPASSRLS"]),
    "rewinder": ("postgresql_rewind", PLAIN_FLAGS),
    "pgbouncer": ("pgbouncer", PLAIN_FLAGS),
    "dumper": ("postgresql_dump", ["LOGIN", "BYPASSRLS", "NOSUPERUSER", "NOCREATEDB", "NOCREATEROLE", "NOREPLICATION"]),
}  # fmt: skip
# The exporter's user has no password, because it connects only through the Unix socket.
MONITOR = {"name": "monitor", "flags": PLAIN_FLAGS, "connection_limit": 4, "member_of": ["pg_monitor"]}
REPORTING_PARAMETERS = {
    "hot_standby_feedback": "off",
    "max_standby_streaming_delay": "1h",
    "max_standby_archive_delay": "1h",
}
MONITOR_SETTINGS = {"statement_timeout": "5s", "lock_timeout": "1s", "default_transaction_read_only": "on"}


def build_connection_options(host: ClusterHost) -> Section:
    """Return the options for connecting the Patroni modules to the local member."""
    return {"url": format_url(host.address, host.ports["patroni"]), **host.build_tls_options("postgresql")}


def build_monitor_options(host: ClusterHost) -> Section:
    """Return the options with which patroni_cluster_info queries the leader. The certificate must be that of the user."""
    return {
        "monitor_password": secrets.build_password_ref("postgresql_rewind"),
        "monitor_cert": host.locate_certificate("rewinder.pem"),
    }


def build_replication_check_args(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the options for the postgresql_replication_check module."""
    port = host.ports["postgresql"]
    return {
        "members": [
            {"name": name, "host": address, "port": port}
            for name, address in cluster.map_host_addresses(host, "postgresql").items()
        ],
        "patroni_urls": cluster.list_member_urls(host, "postgresql", "patroni"),
        "synchronous_mode": {"quorum": "quorum", "synchronous": "on", "remote_apply": "on", "asynchronous": "off"}[
            host.settings.patroni_synchronous_mode
        ],
        "login_user": "rewinder",
        "login_password": secrets.build_password_ref("postgresql_rewind"),
        "rewinds": True,
        "logical_slots": _list_slot_names(host),
        **host.build_tls_options("rewinder"),
    }


def list_logical_slots(host: ClusterHost) -> list[Section]:
    """Return the declared slots with their defaults, including the absent ones."""
    return [{"plugin": "pgoutput", "state": "present", **one} for one in host.settings.declared_objects.logical_slots]


def _list_slot_names(host: ClusterHost) -> list[str]:
    return [str(one["name"]) for one in list_logical_slots(host) if one["state"] == "present"]


def get_declared_timeouts(host: ClusterHost) -> Section:
    """Return ttl, loop_wait and retry_timeout as the inventory declares them."""
    timing = {
        **role_specs.load_timing_profiles()[host.settings.patroni_timing]["patroni"],
        **host.settings.patroni_dynamic_config,
    }
    return {name: timing[name] for name in ("ttl", "loop_wait", "retry_timeout")}


def build_user_password_refs(host: ClusterHost) -> dict[str, Section]:
    """Return password references for the users declared by the inventory and its applications."""
    return secrets.build_user_password_refs(host.settings.declared_objects.users, "patroni_users", "postgresql_user_")


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section. Only a probed member gets the configuration."""
    settings = host.settings
    members, asynchronous = cluster.list_host_names("postgresql"), settings.patroni_synchronous_mode == "asynchronous"
    candidates = [name for name in members if not cluster.hosts[name].settings.patroni_reporting]
    if members and not candidates:
        raise OperationError(
            "patroni_reporting is true for every member, so none can be the primary",
            "Set it only on the reporting replicas.",
        )
    running = [name for name in candidates if name not in settings.cluster_hosts_down]
    synchronous = 0 if asynchronous else min(settings.patroni_synchronous_node_count, len(running) - 1)
    passwords = build_user_password_refs(host)
    common: Section = {
        "connection": build_connection_options(host),
        "monitor_login": build_monitor_options(host),
        # systemd would interpret the backslash that escapes the space in the isolation level.
        "exporter_options": build_session_options(**MONITOR_SETTINGS, default_transaction_isolation=None),
        "urls": cluster.list_member_urls(host, "postgresql", "patroni"),
        "declared_passwords": passwords,
        "absent_users": list(settings.declared_objects.absent_users),
        "zones": {name: cluster.hosts[name].settings.cluster_zone for name in members},
        "healthy": {
            "members": members,
            "minimum_synchronous": synchronous,
            "maximum_lag": 16 << 20,
            "preconditions": True,
        },
        "tags": {**settings.patroni_tags, **(REPORTING_TAGS if settings.patroni_reporting else {})},
        "candidates": candidates,
        "logical_slots": list_logical_slots(host),
        "wal_path": host.wal_dir,
        "database_names": get_entry_names(settings.declared_objects.databases),
        "generated_users": [name for name, reference in passwords.items() if reference[secrets.KEY] == "generated"],
    }
    if not (host.facts and host.is_in_group("postgresql")):
        return common
    return {
        **common,
        **_build_member_configuration(cluster, host, host.facts),
        **_build_roles_and_databases(cluster, host),
        **_build_password_rotation_plan(cluster, host),
    }


def _build_member_configuration(cluster: Cluster, host: ClusterHost, facts: HostFacts) -> Section:
    settings = host.settings
    platform, port = host.platform, host.ports["postgresql"]
    workload = _select_workload_profile(cluster, host)
    machine = _compute_tuning_resources(host, facts)
    tuned = tuning.compute_parameters(machine, workload)
    workers = _compute_worker_count(cluster)
    dynamic = _build_dynamic_config(host, _build_cluster_parameters(host, int(workers.value), without=tuned))
    local = _build_tuned_parameters(host, tuned)
    given = {**_get_declared_parameters(host), **_build_member_parameters(host)}
    reasons = {
        name: one.reason if given.get(name) is None else "set in the inventory"
        for name, one in {**tuned, "max_worker_processes": workers}.items()
    }
    standby = {"port": port, "create_replica_methods": ["copy_site"], **settings.patroni_standby_cluster}
    moved = cluster.former_addresses
    peers = {
        name: one
        for name, one in cluster.map_host_addresses(host, "postgresql").items()
        if name not in (*moved, host.name)
    }
    return {
        "dynamic": dynamic,
        "packages": [*host.platform.packages["postgresql"], *extensions.list_packages(host)],
        # standby_cluster is set at bootstrap. After that only promote_cluster.yml and demote_cluster.yml add or remove it.
        "standby_dynamic": {**dynamic, "standby_cluster": standby} if settings.patroni_standby_cluster else dynamic,
        "local_parameters": local,
        "tuning": {"workload": workload, "workers": workers.value, "memory": machine.memory, "reasons": reasons},
        "enables_watchdog": settings.patroni_watchdog == "required" and facts.watchdog.get("owner") != "postgres",
        "all_parameters": {**coerce_to_mapping(coerce_to_mapping(dynamic["postgresql"])["parameters"]), **local},
        "hba_rules": _build_hba_rules(cluster, host),
        "member_networks": _list_hba_addresses(cluster, host, "postgresql"),
        "certificate": host.locate_certificate("postgresql.pem"),
        "uri_host": format_uri_host(host.address),
        "etcd_hosts": [
            f"{format_uri_host(address)}:{host.ports['etcd_client']}"
            for address in cluster.map_host_addresses(host, "etcd").values()
        ],
        "passwords": {
            "etcd": etcd.build_patroni_credentials(),
            "api": secrets.build_password_ref("patroni"),
            **{
                user: secrets.build_password_ref(SYSTEM_USERS[user][0])
                for user in ("postgres", "replicator", "rewinder")
            },
        },
        # A member whose address has changed presents its old certificate until it is reloaded.
        "local_url": format_url("localhost" if host.name in moved else host.address, host.ports["patroni"]),
        "peer_urls": [format_url(address, host.ports["patroni"]) for address in peers.values()],
        "fencing_program": next(iter(settings.patroni_fencing_command), ""),
        "moves_etcd_leader": "etcd-leader-away" in list_helper_names(host),
        "programs": _define_helpers(cluster, host),
        "start_check": _define_start_check_helper(cluster, host),
        "replication_check": build_replication_check_args(cluster, host),
        "installation": {**coerce_to_mapping(platform.to_dict()["postgresql"]), "data_dir": settings.patroni_data_dir},
        "restore_options": {
            "name": host.name,
            "stanza": settings.cluster_name,
            "data_dir": settings.patroni_data_dir,
            "wal_dir": host.wal_dir,
            "bin_dir": platform.bin_dir,
            "version": platform.postgresql,
            "port": port,
            "shared_buffers": str(local["shared_buffers"]),
            "addresses": cluster.list_data_host_addresses(host),
            "repositories": len(settings.pgbackrest_repositories) if host.is_archiving_wal else 0,
        },
    }


def _merge_recursively(base: Document, other: Document) -> Section:
    merged = dict(base)
    for key, value in other.items():
        old = merged.get(key)
        is_nested = isinstance(old, Mapping) and isinstance(value, Mapping)
        merged[key] = _merge_recursively(coerce_to_mapping(old), coerce_to_mapping(value)) if is_nested else value
    return merged


def build_default_parameters(host: ClusterHost) -> Section:
    """Return the collection's own PostgreSQL parameters for all members."""
    commit = {"synchronous_commit": "remote_apply"} if host.settings.patroni_synchronous_mode == "remote_apply" else {}
    return {
        "max_connections": host.settings.patroni_max_connections,
        **coerce_to_mapping(role_specs.load_role_vars()["__patroni_parameters"]),
        **commit,
    }


def _get_declared_parameters(host: ClusterHost) -> Section:
    dynamic = coerce_to_mapping(host.settings.patroni_dynamic_config.get("postgresql"))
    return {**host.settings.patroni_parameters, **coerce_to_mapping(dynamic.get("parameters"))}


def _build_cluster_parameters(host: ClusterHost, workers: int = 0, without: Collection[str] = ()) -> Section:
    """Return the cluster-wide parameters. Those in `without` are omitted unless the inventory declares them."""
    settings = host.settings
    stanza = settings.cluster_name
    parameters = {
        **build_default_parameters(host),
        "temp_file_limit": settings.patroni_temp_file_limit,
        "idle_in_transaction_session_timeout": settings.patroni_idle_in_transaction_timeout,
        "authentication_timeout": settings.patroni_authentication_timeout,
    }
    if host.facts and Behavior.RESERVED_CONNECTIONS.applies_to(host.platform.postgresql):
        parameters["reserved_connections"] = settings.patroni_reserved_connections
    if host.facts and Behavior.SMALLER_LOCK_UNITS.applies_to(host.platform.postgresql):
        parameters["max_locks_per_transaction"] = get_default_lock_units(host.platform.postgresql)
    if host.facts and Behavior.SEPARATE_AUTOANALYZE_LOG.applies_to(host.platform.postgresql):
        parameters["log_autoanalyze_min_duration"] = parameters["log_autovacuum_min_duration"]
    if list_logical_slots(host):
        parameters["wal_level"] = "logical"
    if host.is_archiving_wal:
        parameters["archive_command"] = f"{LIBRARY}/archive-wal pgbackrest --stanza={stanza} archive-push %p"
        parameters["archive_timeout"] = f"{settings.pgbackrest_archive_timeout}s"
    parameters["max_worker_processes"] = workers + sum(one.workers for one in extensions.list_declared_extensions(host))
    kept = {name: value for name, value in parameters.items() if name not in without}
    return _add_preload_libraries(
        host, {**kept, **extensions.build_extension_parameters(host), **_get_declared_parameters(host)}
    )


def _add_preload_libraries(host: ClusterHost, parameters: Section) -> Section:
    libraries = extensions.build_preload_libraries(host, str(parameters.get(PRELOAD) or ""))
    return {**parameters, PRELOAD: libraries} if libraries else parameters


def _build_member_parameters(host: ClusterHost) -> Section:
    parameters = {
        **(REPORTING_PARAMETERS if host.settings.patroni_reporting else {}),
        **host.settings.patroni_host_parameters,
    }
    return _add_preload_libraries(host, parameters) if PRELOAD in parameters else parameters


def build_server_check_options(host: ClusterHost) -> Section:
    """Return the options for the `member` query. Parameters computed from facts are compared with the member's own files."""
    try:
        computed = ("max_worker_processes", "max_wal_size", "max_slot_wal_keep_size")
        parameters = {**_build_cluster_parameters(host, without=computed), **_build_member_parameters(host)}
    except VariableError:
        # The inventory computes them from facts, which check.yml does not gather.
        parameters = {}
    users = get_entry_names(host.settings.declared_objects.users)
    return {
        "name": host.name,
        "login_port": host.ports["postgresql"],
        "parameters": parameters,
        "users": users,
        "slots": _list_slot_names(host),
        **host.settings.check_rule_options,
    }


def _build_dynamic_config(host: ClusterHost, parameters: Section) -> Section:
    """Return Patroni's dynamic configuration. It is in config.yml for the bootstrap, and sent to the REST API afterwards."""
    settings = host.settings
    platform, stanza, mode = host.platform, settings.cluster_name, settings.patroni_synchronous_mode
    config: Section = {
        **role_specs.load_timing_profiles()[settings.patroni_timing]["patroni"],
        "maximum_lag_on_failover": settings.patroni_maximum_lag_on_failover,
        "synchronous_mode": "quorum"
        if mode == "quorum" and platform.has_feature("patroni", "quorum")
        else mode != "asynchronous",
        "synchronous_mode_strict": settings.patroni_synchronous_mode_strict,
        "synchronous_node_count": settings.patroni_synchronous_node_count,
        "failsafe_mode": settings.patroni_failsafe_mode,
        "postgresql": {
            "use_pg_rewind": True,
            "use_slots": True,
            "recovery_conf": {"restore_command": f'{LIBRARY}/restore-wal {stanza} %f "%p"'}
            if host.is_archiving_wal
            else {},
        },
    }
    if platform.has_feature("patroni", "quorum"):
        config["member_slots_ttl"] = settings.patroni_member_slots_ttl
    config = _merge_recursively(config, settings.patroni_dynamic_config)
    if slots := _list_slot_names(host):
        # Patroni then drops neither a slot that is still being copied, nor an invalidated one, which 4.1 would recreate silently.
        config["ignore_slots"] = [*to_list(config.get("ignore_slots")), *({"name": name} for name in slots)]
    return _merge_recursively(config, {"postgresql": {"parameters": parameters}})


def _select_workload_profile(cluster: Cluster, host: ClusterHost) -> str:
    """Return the workload profile. With `auto`, an existing cluster keeps its profile and a new one gets `oltp`."""
    members = [name for name in cluster.list_host_names("postgresql") if name not in host.settings.cluster_hosts_down]
    observed = [host.facts, *(cluster.hosts[name].facts for name in members)]
    recorded = [str(facts.tuning["workload"]) for facts in observed if facts and facts.tuning]
    profiles = recorded if host.settings.patroni_workload == "auto" else [host.settings.patroni_workload]
    # Release 0.3 also recorded the removed profile on a member that was added with --limit. Such a member adopts the cluster's.
    supported = [workload for workload in profiles if workload != REMOVED_WORKLOAD]
    if profiles and not supported:
        raise OldReleaseError(
            f"PostgreSQL still uses the {REMOVED_WORKLOAD} tuning profile",
            "set patroni_workload to oltp, mixed or olap, and run site.yml",
        )
    return next(iter(supported), "oltp")


def _compute_worker_count(cluster: Cluster) -> tuning.TunedParameter:
    """Return the worker count. A replica needs as many as its primary. The count never decreases, so --limit cannot change it."""
    observed = (facts for _host, facts in cluster.list_probed_hosts("postgresql"))
    needed = (
        max(tuning.compute_worker_processes(facts.cpus), to_integer(facts.tuning.get("workers")) or 0)
        for facts in observed
    )
    return tuning.TunedParameter(
        max(needed, default=8), "highest core count seen on any member + 6 + extension workers"
    )


def _compute_tuning_resources(host: ClusterHost, facts: HostFacts) -> tuning.HostResources:
    settings = host.settings
    mount = boot.find_mount_point(host.wal_dir or settings.patroni_data_dir, facts)
    disk = {one.mount: one.size_mib for one in facts.filesystems}.get(mount, 0)
    # Release 0.3 tuned for the exact size and did not record it.
    recorded = (to_integer(facts.tuning.get("memory")) or facts.memory_mib) if facts.tuning else 0
    return tuning.HostResources(
        settings.patroni_memory or tuning.select_memory_size(facts.memory_mib, recorded),
        facts.cpus,
        settings.patroni_max_connections,
        disk,
        settings.patroni_storage,
        has_wal_disk=mount != boot.find_mount_point(settings.patroni_data_dir, facts),
    )


def count_member_huge_pages(host: ClusterHost, facts: HostFacts) -> int:
    """Return the number of huge pages that a member's shared memory needs, or 0 if it should use none."""
    tuned = tuning.compute_shared_buffers(_compute_tuning_resources(host, facts).memory)
    given = {**_get_declared_parameters(host), **host.settings.patroni_host_parameters}
    if str(given.get("huge_pages")).lower() in ("off", "false", "no", "0") or given.get("huge_page_size"):
        return 0
    return tuning.count_huge_pages(parse_shared_buffers(given.get("shared_buffers") or tuned.value) >> 20)


def _build_tuned_parameters(host: ClusterHost, tuned: Mapping[str, tuning.TunedParameter]) -> Section:
    declared = _get_declared_parameters(host)
    return {
        # Patroni prefers local parameters, so a computed one would hide the declared value.
        **{name: one.value if declared.get(name) is None else declared[name] for name, one in tuned.items()},
        "unix_socket_directories": POSTGRESQL_SOCKET_DIR,
        "password_encryption": "scram-sha-256",
        "ssl": "on",
        "ssl_cert_file": host.locate_certificate("postgresql.pem"),
        "ssl_key_file": host.locate_certificate("postgresql.pem"),
        # PostgreSQL uses one CA file for both replication and applications. pg_hba.conf distinguishes between them.
        "ssl_ca_file": host.locate_certificate("both-ca.crt"),
        **({"log_connections": "on"} if host.settings.cluster_audit else {}),
        **({"ssl_crl_file": host.locate_certificate("revoked.crl")} if host.settings.tls_revoked else {}),
        **_build_member_parameters(host),
    }


def _list_hba_addresses(cluster: Cluster, host: ClusterHost, group: str) -> list[str]:
    """Return a group's members in pg_hba.conf format: addresses with a prefix length, host names unchanged."""
    return [
        address + ("/128" if ":" in address else "/32" if re.fullmatch(r"[0-9.]+", address) else "")
        for address in cluster.map_host_addresses(host, group).values()
    ]


def _build_hba_rules(cluster: Cluster, host: ClusterHost) -> list[str]:
    """Return the lines of pg_hba.conf. The first matching line wins.

    An address does not identify a member, because clients arrive from a balancer that may share its host. The name in the
    certificate does (verify-full). Another site may have been deployed with other tools, so only its CA is checked.
    """

    def build_allow_rules(database: str, user: str, networks: list[str], verify: str) -> list[str]:
        option = f" clientcert={verify}" if verify else ""
        return [f"hostssl {database} {user} {network} scram-sha-256{option}" for network in networks]

    members = _list_hba_addresses(cluster, host, "postgresql")
    backups = (
        members
        if host.replaces_backup_host and cluster.backup_host_names
        else _list_hba_addresses(cluster, host, "backup")
    )
    balancers = _list_hba_addresses(cluster, host, "balancer")
    applications = [*balancers, *host.settings.patroni_application_networks]
    named, sites = "verify-full", host.settings.patroni_replication_networks
    # If the collection's exporters are disabled, `monitor` may be an unrelated user.
    reserved = [
        "postgres",
        "replicator",
        "rewinder",
        "dumper",
        "restorer",
        LIMITED,
        *include_if(host.is_monitored, "monitor"),
    ]
    return [
        *include_if(host.is_monitored, "local all monitor peer map=holdfast"),
        "local all postgres peer map=holdfast",
        "local replication postgres peer map=holdfast",
        "local all all scram-sha-256",
        "local replication replicator scram-sha-256",
        *build_allow_rules("replication", "replicator", ["127.0.0.1/32", "::1/128", *members], named),
        *build_allow_rules("postgres", "rewinder", members, named),
        *build_allow_rules("replication", "replicator", sites, "verify-ca"),
        *build_allow_rules("postgres", "rewinder", sites, "verify-ca"),
        *build_allow_rules("all", "dumper", backups, named),
        *build_allow_rules("all", "restorer", backups, "verify-ca"),
        *build_allow_rules("all", LIMITED, backups, "verify-ca"),
        f"host all {','.join(reserved)} all reject",
        "host replication all all reject",
        # For the probe in hold.lua, which would otherwise be logged. The role does not exist, and template0 accepts no connections.
        *(f"hostnossl template0 holdfast_probe {address} scram-sha-256" for address in balancers),
        *host.settings.patroni_hba,
        *build_allow_rules(
            "all", "all", applications, "verify-ca" if host.settings.patroni_client_certificates else ""
        ),
    ]


def _define_helpers(cluster: Cluster, host: ClusterHost) -> list[Section]:
    settings = host.settings
    port = host.ports["postgresql"]
    guard = {
        "data_dir": settings.patroni_data_dir,
        "socket": f"{POSTGRESQL_SOCKET_DIR}/.s.PGSQL.{port}",
        "failures": settings.patroni_guard_failures,
        "minimum_free": settings.patroni_guard_minimum_free,
        "minimum_memory": settings.patroni_guard_minimum_memory,
        "interval": float(settings.patroni_guard_interval),
        "timeout": float(settings.patroni_guard_timeout),
        "disk_timeout": float(settings.patroni_guard_disk_timeout),
        "stop_timeout": float(settings.patroni_guard_stop_timeout),
        "rest": float(settings.patroni_guard_rejoin_delay),
    }
    fencing = {
        "command": secrets.build_variable_ref("patroni_fencing_command"),
        "silence": float(settings.patroni_fencing_delay),
        "timeout": float(settings.patroni_fencing_timeout),
        "ports": deduplicate([host.ports["patroni"], port, 22, settings.ssh_port]),
        # Do not trust addresses from the DCS when choosing which machine to power off.
        "members": cluster.map_host_addresses(host, "postgresql"),
        "lease": float(settings.patroni_primary_lease),
        "name": host.name,
        "socket": guard["socket"],
        "postgresql_port": port,
        "patroni_port": host.ports["patroni"],
        # Blocking PostgreSQL stops WAL acknowledgments. The other ports keep Patroni from waiting for the lost host's API and etcd
        # member. A voter needs etcd to withdraw, so it blocks that member only if the others have a quorum.
        "blocked_ports": [
            port,
            host.ports["patroni"],
            *include_if(len(cluster.list_host_names("etcd")) > 2, host.ports["etcd_client"]),
        ],
    }
    # Transferring etcd leadership requires the etcd root user, which root on a member's host could create anyway.
    root_password = {"path": "/etc/holdfast/etcd-root-password", "mode": "0600", "sensitive": True}
    return [
        define_helper(
            host, "etcd-leader-away", files=[{**root_password, "lines": [secrets.build_password_ref("etcd_root")]}]
        ),
        define_helper(host, "patroni-follow", user="postgres", settings={"host": POSTGRESQL_SOCKET_DIR, "port": port}),
        define_helper(host, "patroni-guard", settings=guard),
        define_helper(host, "patroni-fencing", sensitive=True, settings=fencing),
        _define_start_check_helper(cluster, host),
    ]


def _define_start_check_helper(cluster: Cluster, host: ClusterHost) -> Section:
    addresses, port = cluster.map_host_addresses(host, "postgresql"), host.ports["patroni"]
    peers = {name: format_url(address, port) for name, address in addresses.items() if name != host.name}
    return define_helper(
        host, "patroni-start-check", user="postgres", settings={"peers": peers, "run_dir": POSTGRESQL_SOCKET_DIR}
    )


def _list_system_users(cluster: Cluster) -> list[str]:
    return [name for name in SYSTEM_USERS if name != "dumper" or cluster.backup_host_names]


def _build_roles_and_databases(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the roles and databases, and their settings."""
    settings = host.settings
    platform, system = host.platform, _list_system_users(cluster)
    users, databases = settings.declared_objects.users, settings.declared_objects.databases
    passwords = {name: secrets.build_password_ref(SYSTEM_USERS[name][0]) for name in system} | build_user_password_refs(
        host
    )
    reserved = include_if(Behavior.RESERVED_CONNECTIONS.applies_to(platform.postgresql), "pg_use_reserved_connections")
    # Replication checks log in as rewinder, because the superuser cannot connect remotely.
    memberships = {
        "rewinder": ["pg_monitor", *reserved],
        "pgbouncer": reserved,
        "dumper": ["pg_read_all_data", *reserved],
    }
    roles: list[Document] = [
        *({"name": name, "flags": SYSTEM_USERS[name][1], "member_of": memberships.get(name, [])} for name in system),
        *(
            {
                "flags": PLAIN_FLAGS,
                "exclusive": True,
                **pick_keys(user, "name", "flags", "member_of", "expires", "connection_limit"),
            }
            for user in users
        ),
    ]
    pools = settings.declared_objects.pools
    aliases = [f"{name}{READ_ONLY_SUFFIX}" for name in settings.pgbouncer_read_only_databases]
    aliases += [f"{name}{SESSION_SUFFIX}" for name in settings.pgbouncer_session_databases]
    role_settings = _build_role_settings(cluster, host)
    targets = {pool["database"] for pool in pools if "database" in pool}
    return {
        "roles": [
            *({**role, "password": passwords[str(role["name"])]} for role in roles),
            *include_if(host.is_monitored, MONITOR),
        ],
        "user_passwords": [{"name": name, "password": password} for name, password in passwords.items()],
        "databases": [
            pick_keys(one, "name", "owner", "users", "connection_limit", "extensions", "schemas", "access")
            | {"exclusive": True}
            for one in databases
        ],
        "sql_files": deduplicate(
            entry["sql"] for one in databases for entry in one.get("access", ()) if "sql" in entry
        ),
        # Names that PgBouncer maps to another database.
        "pool_aliases": [
            *(name for name in aliases if name not in get_entry_names(pools)),
            *(pool["name"] for pool in pools if "database" in pool and pool["name"] not in targets),
        ],
        # Before 1.19, PgBouncer looks up passwords in the database that the client connects to.
        "auth_databases": [
            "postgres",
            *include_if(
                not is_version_at_least(cluster.find_group_platform(host, "balancer").versions["pgbouncer"], "1.19"),
                "template1",
                *get_entry_names(databases),
            ),
        ],
        "database_settings": [pick_keys(one, "name", "settings") for one in databases if "settings" in one],
        "role_settings": role_settings,
        "setting_names": [
            [one.database, one.role, one.name]
            for one in session_defaults.parse_declared_defaults(databases, role_settings)
        ],
        "locked_users": [user["name"] for user in users if "NOLOGIN" in map(str.upper, user.get("flags") or ())],
        "pools": {
            "hosts": {
                name: one
                for name, one in cluster.map_host_addresses(host, "balancer").items()
                if name not in settings.cluster_hosts_down
            },
            "port": host.ports["pgbouncer"],
            **host.build_tls_options("postgresql"),
        },
    }


def _build_role_settings(cluster: Cluster, host: ClusterHost) -> list[Section]:
    timeouts = ["idle_in_transaction_session_timeout"]
    timeouts += include_if(Behavior.TRANSACTION_TIMEOUT.applies_to(host.platform.postgresql), "transaction_timeout")
    unlimited: Section = {"idle_in_transaction_session_timeout": 0, "temp_file_limit": -1}
    # The superuser sets passwords, which must not be logged when the commit is slow. Dumps are always slow.
    unlimited["log_min_duration_statement"] = -1
    found: list[Section] = [
        {"name": name, "settings": unlimited} for name in _list_system_users(cluster) if name in ("postgres", "dumper")
    ]
    # JIT compilation of pg_rewind's query takes far longer than running it (findings/pg_rewind_waits_for_jit.sh).
    found.append({"name": "rewinder", "settings": {"jit": "off"}})
    found += include_if(host.is_monitored, {"name": MONITOR["name"], "settings": MONITOR_SETTINGS})
    for user in host.settings.declared_objects.users:
        long = dict.fromkeys(timeouts, 0 if user["long_sessions"] else None) if "long_sessions" in user else {}
        settings = {**long, **user.get("settings", {})}
        if settings or "database_settings" in user:
            found.append(
                {"name": user["name"], "settings": settings, "database_settings": user.get("database_settings", {})}
            )
    return found


def _build_password_rotation_plan(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the secrets that rotate_passwords.yml replaces, and the passwords whose strength it validates."""
    own = ["etcd_root", "etcd_patroni", "patroni", *(SYSTEM_USERS[name][0] for name in _list_system_users(cluster))]
    own += include_if(cluster.list_host_names("balancer"), "pgbouncer_console")
    users = build_user_password_refs(host)
    chosen = host.settings.playbook_options.get("rotate_passwords_users")
    if unknown := [str(name) for name in to_list(chosen) if name not in users]:
        raise OperationError(
            f"Unknown user {', '.join(unknown)} in rotate_passwords_users",
            f"Choose from {', '.join(users) or 'the users in patroni_users'}.",
        )
    given = {name: reference for name, reference in users.items() if reference[secrets.KEY] == "variable"}
    return {
        "secrets": [*own, *secrets.list_generated_secrets(users)],
        "secrets_to_rotate": [
            *own,
            *secrets.list_generated_secrets(
                {name: one for name, one in users.items() if chosen is None or name in to_list(chosen)}
            ),
        ],
        "given_passwords": {f"cluster_{name}_password": secrets.build_password_ref(name) for name in own}
        | {f"password of {name} in patroni_users": reference for name, reference in given.items()},
    }
