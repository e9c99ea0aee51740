# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plans for the `pgbackrest` and `backup` roles: repositories and backup jobs. No I/O."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from ...module_utils.backup.scheduling import calendar
from ...module_utils.backup.storage import retention
from ...module_utils.pgbackrest import command_options
from ..tls.common_name import shorten_common_name
from . import extensions, secrets, tuning
from .cluster import (
    LOCAL_REPOSITORY_TYPES,
    POSTGRESQL_SOCKET_DIR,
    BackupRepository,
    Cluster,
    ClusterHost,
    Section,
    deduplicate,
    include_if,
    select_backup_host,
)
from .schema import BackupDestination, BackupJob, pick_keys, to_list
from .services import SERVICES, define_helper
from .valkey import build_sentinel_option

STATE_DIR = "/var/lib/holdfast/backup-jobs"
# The engine that each kind of job backs up.
ENGINES = {"pgbackrest": "postgresql", "logical": "logical", "valkey": "valkey", "events": "events"}
IMPLICIT_JOBS: dict[str, Section] = {
    "names": {"calendar": "*:5/15", "delay": 30},
    "snapshot": {"calendar": "hourly"},
    "lock": {"calendar": "00:30"},
}


def _hide_repository_secrets(
    entry: BackupRepository, generated: Callable[[str], Section] = secrets.build_generated_secret_ref
) -> Section:
    keys = pick_keys(entry, "key", "key_secret", "options", "passphrase", "private_key")
    hidden = {key: secrets.build_variable_ref("pgbackrest_repositories", entry["name"], key) for key in keys}
    if entry["direct"] and entry["encrypt"] and not entry.get("passphrase"):
        hidden["passphrase"] = generated(f"pgbackrest_{entry['name']}")
    return {**entry, **hidden, "storage": command_options.build_storage_options({**entry, **hidden})}


def build_pgbackrest_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section, which is empty except on probed PostgreSQL and backup hosts."""
    settings = host.settings
    if not (host.facts and host.is_in_group("postgresql", "backup")):
        return {}
    listed, platform = host.repositories, host.platform
    own = [entry["number"] for entry in listed if entry["own"]]
    members = deduplicate(
        [*include_if(host.is_in_group("postgresql"), host.name), *cluster.list_host_names("postgresql")]
    )
    sources = members if own else members[:1]
    standby = {
        "prefer": "prefer" if platform.has_feature("pgbackrest", "prefer_standby") else "n",
        "always": "y",
        "never": "n",
    }
    # On a member, the patroni role updates PostgreSQL. A backup host uses the server packages only for restore drills.
    sets = [
        "pgbackrest",
        *include_if(not host.is_in_group("postgresql"), "backup", "backup_postgresql", "backup_valkey", "offsite"),
    ]
    down = [entry["name"] for entry in listed if entry["host"] in settings.cluster_hosts_down]
    # pgBackRest creates and checks the stanza in all of a host's repositories together. Only members use remote repository hosts.
    available = host.is_archiving_wal and not (down and host.is_in_group("postgresql"))
    # The TLS server does not start without an authorized client.
    peers = sorted({*cluster.list_host_names("postgresql"), *cluster.list_host_names("backup")} - {host.name}) or [
        host.name
    ]
    return {
        "repositories": [_hide_repository_secrets(entry) for entry in listed],
        "own_repositories": own,
        "process_max": settings.pgbackrest_process_max
        or tuning.compute_pgbackrest_processes(host.facts.cpus, is_restore=False),
        "restore_process_max": settings.pgbackrest_process_max
        or tuning.compute_pgbackrest_processes(host.facts.cpus, is_restore=True),
        "directories": [{"path": path, "owner": "postgres", "mode": "0750"} for path in host.repository_directories],
        "snapshot_directories": host.snapshot_directories,
        "sftp_files": [
            {"path": path, "content": content, "group": "postgres", "mode": "0640", "sensitive": True}
            for entry in listed
            if entry["direct"]
            for path, content in command_options.build_sftp_files(_hide_repository_secrets(entry)).items()
        ],
        "sources": sources,
        "addresses": cluster.list_data_host_addresses(host),
        "without_down": _build_skip_down_hosts_options(host, sources),
        "client_names": deduplicate(shorten_common_name(f"pgbackrest-{name}") for name in peers),
        "standby_option": standby[settings.pgbackrest_backup_standby] if len(sources) > 1 else "n",
        "packages": [name for one in sets for name in platform.packages[one]]
        + include_if(not host.is_in_group("postgresql"), *extensions.list_packages(host, cluster)),
        "available": available,
        "all_down": bool(down) and len(down) == len(listed),
        # A host that takes backups checks every member.
        "can_check": available
        and (not cluster.list_down_hosts(host, "postgresql") if own else host.is_in_group("postgresql")),
        "programs": [
            # Patroni calls this path (create_replica_methods).
            define_helper(
                host,
                "pgbackrest-replica",
                command="/usr/local/lib/holdfast/pgbackrest-replica",
                user="postgres",
                settings={"wal_dir": host.wal_dir},
            ),
            define_helper(
                host,
                "pgbackrest-heartbeat",
                user="postgres",
                settings={
                    "stanza": settings.cluster_name,
                    "repositories": [entry["number"] for entry in listed],
                    "address": host.address,
                    "data_dir": settings.patroni_data_dir,
                    "socket": f"{POSTGRESQL_SOCKET_DIR}/.s.PGSQL.{host.ports['postgresql']}",
                },
            ),
        ],
    }


def build_storage_check_options(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the options of the `destinations` query, or nothing if the host accesses no repository or off-site target itself."""
    settings = host.settings
    listed = [entry for entry in host.repositories if entry["direct"]] if host.has_pgbackrest else []
    targets = settings.backup_offsite if _is_selected_for_file_backups(host) else []
    if not (listed or targets):
        return {}
    # The host that remove_node.yml is removing may still be the primary.
    leaving = settings.cluster_addresses.get(settings.host_being_removed)
    return {
        "checks": ["passphrases", "owners", "secrets"],
        "store_digest": secrets.build_store_digest_ref(),
        "cluster": settings.cluster_name,
        "addresses": [*cluster.list_data_host_addresses(host), *include_if(leaving, str(leaving))],
        "repositories": [_hide_repository_secrets(entry, secrets.build_optional_secret_ref) for entry in listed],
        "offsite": [_hide_offsite_secrets(target, secrets.build_optional_secret_ref) for target in targets],
        "locked_buckets": _list_locked_buckets(host),
    }


def _list_locked_buckets(host: ClusterHost) -> list[Section]:
    """Return the entries for object_lock.verify_lock."""
    buckets = []
    for entry in host.locked_buckets:
        is_repository = "number" in entry
        variable = "pgbackrest_repositories" if is_repository else "backup_offsite"
        keys = pick_keys(
            entry,
            "bucket",
            "endpoint",
            "port",
            "region",
            "uri_style",
            "ca_file",
            "key_type",
            "key",
            "key_secret",
            "prefix",
        )
        found = {key: secrets.build_variable_ref(variable, entry["name"], key) for key in keys}
        defaults = {"uri_style": "host", "prefix": entry["path"], "is_repository": True} if is_repository else {}
        buckets.append(
            {"name": entry["name"], **defaults, **found, "lock_days": count_lock_days(entry, host.settings.backup_jobs)}
        )
    return buckets


def count_lock_days(entry: BackupDestination, jobs: list[BackupJob]) -> int:
    """Return the greatest age in days of a backup that a destination's retention still needs. A lock starts when a file is written."""
    if "retention_full" not in entry:
        rules = [retention.parse_rule(rule, name) for name, rule in entry.get("retention", {}).items() if rule]
        return max((rule.longest_days for rule in rules), default=1)
    calendars = [
        job["calendar"] for job in jobs if job["kind"] == "pgbackrest" and job.get("options", {}).get("type") == "full"
    ]
    interval, count = min(map(calendar.estimate_interval_days, calendars), default=7), int(entry["retention_full"])
    return count + interval if entry["retention_full_type"] == "time" else count * interval


def _is_selected_for_file_backups(host: ClusterHost) -> bool:
    return host.is_backup_host and host.name in select_backup_host(
        host.inventory_groups, host.settings.cluster_hosts_down
    )


def _build_skip_down_hosts_options(host: ClusterHost, sources: list[str]) -> list[str]:
    """Return the options that exclude down hosts from a backup. Only the address differs between hosts."""
    same = ("host-type", "host-port", "host-ca-file", "host-cert-file", "host-key-file", "path", "port", "socket-path")
    numbered = dict(enumerate(sources, 1))
    members = {
        number: {"host": host.settings.cluster_addresses[name], **dict.fromkeys(same, "")}
        for number, name in numbered.items()
    }
    return command_options.build_exclude_host_options(
        members, [number for number, name in numbered.items() if name in host.settings.cluster_hosts_down]
    )


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section. Only probed PostgreSQL and backup hosts get the configuration."""
    groups = host.inventory_groups
    stores_files = host.name in groups.get("backup", ())[:1] or (host.replaces_backup_host and host.has_backup_jobs)
    takes_files, is_selected = stores_files and host.is_backup_host, _is_selected_for_file_backups(host)
    postgresql, valkey = bool(groups.get("postgresql")), bool(groups.get("valkey"))
    kinds = [
        *include_if(host.is_archiving_wal and postgresql, "pgbackrest"),
        *include_if(host.settings.backup_metrics_file, "metrics"),
        *include_if(takes_files and postgresql, "logical", "events"),
        *include_if(takes_files and valkey, "valkey"),
        *include_if(takes_files, "prune", "upload"),
        *include_if(stores_files, "drill"),
        *include_if(takes_files and postgresql and host.is_archiving_wal, "names"),
        *include_if(host.snapshot_directories, "snapshot"),
        *include_if(host.locked_buckets, "lock"),
    ]
    jobs = [_place_job(host, job) for job in _add_implicit_jobs(host.settings.backup_jobs) if job["kind"] in kinds]
    engines = ["pgbackrest", *include_if(is_selected, "logical", "valkey")]
    common: Section = {
        "enabled": host.has_backup_jobs,
        "stores_files": stores_files,
        "has_file_backups": bool(cluster.backup_host_names),
        "is_backup_host": host.is_backup_host,
        "has_offsite": is_selected and bool(host.settings.backup_offsite),
        "engines": [ENGINES[kind] for kind in engines if kind in kinds and host.has_backup_jobs],
        "jobs": jobs,
        "destination_names": [one["name"] for one in (*host.repositories, *host.settings.backup_offsite)],
        "state_dir": STATE_DIR,
        "user": SERVICES["backup-storage" if host.is_backup_host else "postgresql"].user,
    }
    if not (host.facts and host.is_in_group("postgresql", "backup")):
        return common
    certificate = "backup" if host.is_backup_host else "postgresql"
    limits = {
        ENGINES[job["kind"]]: host.settings.backup_limits.get(ENGINES[job["kind"]], {})
        for job in jobs
        if job["kind"] in ENGINES
    }
    patroni = {
        "urls": cluster.list_member_urls(host, "postgresql", "patroni"),
        "member": host.name if host.is_in_group("postgresql") else "",
        **host.build_tls_options(certificate),
    }
    dumps = {
        "bin_dir": host.platform.bin_dir,
        "port": host.ports["postgresql"],
        "user": "dumper",
        "password": secrets.build_password_ref("postgresql_dump") if takes_files else "",
        **host.build_tls_options("dumper" if host.is_backup_host else certificate),
    }
    snapshots = {
        "username": "backup",
        "password": secrets.build_password_ref("valkey_backup"),
        "nodes": cluster.list_valkey_nodes(),
        **build_sentinel_option(host),
        "offsite": [
            one["name"] for one in host.settings.backup_offsite if _is_valkey_copied_offsite(one["name"], jobs)
        ],
        **host.build_tls_options(certificate),
    }
    settings = {
        "cluster": host.settings.cluster_name,
        "addresses": cluster.list_data_host_addresses(host),
        "repository_locations": [
            "/".join(map(str, pick_keys(entry, "endpoint", "account", "bucket", "container", "path").values()))
            for entry in host.repositories
            if entry["type"] not in LOCAL_REPOSITORY_TYPES
        ],
        "user": common["user"],
        "backup_dir": host.settings.backup_dir if stores_files else "",
        "state_dir": STATE_DIR,
        "metrics_file": host.settings.backup_metrics_file,
        "retention": host.settings.backup_retention,
        "offsite": [_hide_offsite_secrets(target) for target in host.settings.backup_offsite] if takes_files else [],
        "limits": {
            engine: {"good": int(hours.get("good", 0)) * 3600, "proved": int(hours.get("verified", 0)) * 3600}
            for engine, hours in limits.items()
        },
        "patroni": patroni if postgresql else {},
        "postgresql": dumps if postgresql else {},
        "pgbackrest": _build_pgbackrest_settings(host) if "pgbackrest" in kinds else {},
        "valkey": snapshots if "valkey" in kinds else {},
    }
    if buckets := _list_locked_buckets(host):
        settings["locked_buckets"] = buckets
    if host.replaces_backup_host:
        members = cluster.map_host_addresses(host, "postgresql")
        settings["candidates"] = ["" if name == host.name else address for name, address in members.items()]
    if stores_files and (directories := _list_data_directories(host)):
        settings["data_dirs"] = directories
    paths = {"settings_file": "/etc/holdfast/backup.json", "command": "/usr/local/sbin/holdfast-backup"}
    return {**common, "programs": [define_helper(host, "holdfast-backup", settings=settings, sensitive=True, **paths)]}


def _add_implicit_jobs(declared: list[BackupJob]) -> list[BackupJob]:
    """A schedule that was written before these jobs existed must not turn them off. An empty one does."""
    taken = {value for job in declared for value in (job["name"], job["kind"])}
    implicit = [{"name": kind, "kind": kind, **timing} for kind, timing in IMPLICIT_JOBS.items() if kind not in taken]
    return declared and [*declared, *cast("list[BackupJob]", implicit)]


def _place_job(host: ClusterHost, job: BackupJob) -> BackupJob:
    """Every PostgreSQL host has the timers of a missing backup host, but only one of them may run each job."""
    is_shared = host.replaces_backup_host and job["kind"] not in ("pgbackrest", "metrics", "lock")
    return cast("BackupJob", {"where": "first", **job}) if is_shared else job


def _list_data_directories(host: ClusterHost) -> list[str]:
    services = (SERVICES[name] for name in ("etcd", "patroni", "valkey"))
    return [
        path for one in services if one.is_enabled(host) and one.list_directories for path in one.list_directories(host)
    ]


def _is_valkey_copied_offsite(target: str, jobs: list[BackupJob]) -> bool:
    uploads = [job.get("options", {}) for job in jobs if job["kind"] == "upload"]
    return any(
        all(not one.get(key) or name in to_list(one[key]) for key, name in (("targets", target), ("engines", "valkey")))
        for one in uploads
    )


def _hide_offsite_secrets(
    target: BackupDestination, generated: Callable[[str], Section] = secrets.build_generated_secret_ref
) -> Section:
    """Return references to an off-site target's settings. Without encryption, the generated secret is used as the digest key."""
    found: Section = {key: secrets.build_variable_ref("backup_offsite", target["name"], key) for key in target}
    if not target.get("crypt_password"):
        purpose = "crypt_password" if target.get("encrypt", True) else "digest_key"
        found[purpose] = generated(f"offsite_{target['name']}")
    return found


def _build_pgbackrest_settings(host: ClusterHost) -> Section:
    listed = [
        {
            **pick_keys(entry, "number", "name", "path", "retention_full", "has_default_retention", "own"),
            **(
                pick_keys(entry, "snapshot_path", "snapshot_days")
                if entry["own"] and entry.get("snapshot_days")
                else {}
            ),
            "retention_days": entry["retention_full"] if entry["retention_full_type"] == "time" else 0,
            "local": entry["type"] in LOCAL_REPOSITORY_TYPES,
        }
        for entry in host.repositories
    ]
    return {"stanza": host.settings.cluster_name, "repositories": listed}
