# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for backup repositories. No I/O."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from urllib.parse import urlsplit

from ...module_utils.backup.scheduling import jobs
from ...module_utils.backup.storage import manifest, retention
from ...module_utils.errors import OperationError
from ...module_utils.host.apt import versions
from ..grammar.definitions import ENDPOINT
from ..model.cluster import Cluster, ClusterHost, include_if
from ..model.schema import BackupDestination, Document, to_integer
from ..urls import parse_ip_address
from .rule import Problem, host_rule, rule

# Key, value found, values allowed and remedy.
_EntryError = tuple[str, str, str, str]
# Required keys for each repository type.
_REQUIRED_KEYS = {
    "s3": ("bucket", "endpoint", "region"),
    "azure": ("account", "container"),
    "sftp": ("endpoint", "user", "private_key", "known_hosts"),
}
_OBJECT_STORES = ("s3", "azure")


@host_rule("pgbackrest_repository", groups=["postgresql", "backup"])
def check_repositories(host: ClusterHost) -> Iterator[Problem]:
    """Reject repositories with duplicate names, missing keys or a retention below 1."""
    return _check_destination_entries(host, "pgbackrest_repositories", partial(_find_repository_errors, host))


def _list_destinations(host: ClusterHost, variable: str) -> list[tuple[str, BackupDestination]]:
    """Return (subject, entry) for each entry of pgbackrest_repositories or backup_offsite."""
    entries = host.settings.backup_offsite if variable == "backup_offsite" else host.settings.pgbackrest_repositories
    return [(f"{variable}[{index}]", entry) for index, entry in enumerate(entries)]


def _check_destination_entries(
    host: ClusterHost, variable: str, find_errors: Callable[[Document], Iterator[_EntryError]]
) -> Iterator[Problem]:
    """Report duplicate names in a list variable, and the errors that `find_errors` finds in each entry."""
    names: set[str] = set()
    for subject, entry in _list_destinations(host, variable):
        if (name := entry["name"]) in names:
            found = f"duplicate name {name!r}"
            yield Problem(f"{subject}.name", found, "unique names", "Rename one of the entries.", (host.name,))
        names.add(name)
        for key, found, allowed, remedy in find_errors(entry):
            yield Problem(f"{subject}.{key}", found, allowed, remedy, (host.name,))


def _find_missing_settings(entry: Document, keys: Sequence[str], condition: str) -> Iterator[_EntryError]:
    return ((key, "not set", f"a value (required {condition})", f"Set {key}.") for key in keys if not entry.get(key))


def _find_repository_errors(host: ClusterHost, entry: Document) -> Iterator[_EntryError]:
    """Yield (key, found, allowed, remedy) for each error in a repository entry. Secret values are never included."""
    kind = entry.get("type")
    for key in ("retention_full", "retention_diff"):
        number = to_integer(entry.get(key, 1))
        if number is None or number < 1:
            yield key, repr(entry[key]), "a positive integer", "Retain at least one backup."
    yield from _find_missing_settings(entry, _REQUIRED_KEYS.get(str(kind), ()), f"for {kind} repositories")
    yield from _find_sftp_and_lock_errors(entry)
    yield from _find_missing_settings(entry, ["path"] * (kind == "sftp"), "for sftp repositories")
    secret = ("key", "key_secret") if kind == "s3" else ("key",)
    if kind in _OBJECT_STORES and entry.get("key_type", "shared") in ("shared", "sas"):
        for key in secret:
            if not entry.get(key):
                yield key, "not set", "the object store credentials, preferably stored in Ansible Vault", f"Set {key}."
    members = host.inventory_groups.get("backup", ())
    if kind == "host" and not members:
        yield (
            "type",
            "type is 'host', but the 'backup' inventory group is empty",
            "a repository host",
            "Add a host to the backup group.",
        )
    elif kind == "disk" and "host" in entry:
        yield (
            "host",
            repr(entry["host"]),
            "no host setting, because a disk repository is stored on the PostgreSQL hosts",
            "Remove the host option from the repository definition.",
        )
    elif "host" in entry and entry["host"] not in members:
        yield (
            "host",
            repr(entry["host"]),
            f"a host in the backup group: {', '.join(members) or 'none'}",
            "Correct the host name.",
        )
    if kind == "disk" and len(host.inventory_groups.get("postgresql", ())) > 1 and entry.get("shared") is not True:
        yield (
            "shared",
            "a local disk on each PostgreSQL host, so the new primary would have no backups after a failover",
            "a shared file system (shared: true) mounted on all PostgreSQL hosts, or a different repository type",
            "Use a backup host or an object store, or mount a shared file system and set shared: true.",
        )
    # A wildcard certificate does not cover a bucket name with dots. Before 2.58, pgBackRest also rejects it in a path (src/config/load.c).
    version = host.facts.component_versions.get("pgbackrest", "2.58") if host.facts else "2.58"
    is_exempt = entry.get("uri_style") == "path" and versions.is_version_at_least(version, "2.58")
    if kind == "sftp" and not versions.detect_supported_features("pgbackrest", version)["sftp"]:
        yield "type", f"sftp with pgBackRest {version}", "pgBackRest 2.48 or later", "Use Debian 13, or another type."
    sets_verification = re.search("verify-(tls|ssl)", f"{entry.get('options')} {host.settings.pgbackrest_options}")
    if kind == "s3" and "." in str(entry.get("bucket")) and not (is_exempt or sets_verification):
        remedy = "Use another bucket, or set uri_style to path with pgBackRest 2.58 or later."
        yield "bucket", repr(entry["bucket"]), "a name without dots, which pgBackRest rejects", remedy


def _find_sftp_and_lock_errors(entry: Document) -> Iterator[_EntryError]:
    kind = entry.get("type")
    if entry.get("locked") is True and kind not in _OBJECT_STORES:
        yield "locked", f"true for type {kind}", "true only for s3 and azure", "Remove locked."
    if kind == "sftp" and "/" in str(entry.get("endpoint", "")):
        yield "endpoint", "a URL", "a host name or an address", "Set the port and the directory with their own keys."
    if kind == "sftp" and "PRIVATE KEY-----" not in str(entry.get("private_key") or "PRIVATE KEY-----"):
        yield "private_key", "text that is not a private key", "the content of a key file", "Use a lookup or a vault."


@rule("pgbackrest_unscheduled")
def check_disk_repositories(cluster: Cluster) -> Iterator[Problem]:
    """Reject a disk repository if no PostgreSQL host has backup jobs, because only those hosts can access it."""
    if any(host.is_in_group("postgresql") for host in _list_backup_job_hosts(cluster)):
        return
    for host in cluster.list_hosts("postgresql"):
        for subject, entry in _list_destinations(host, "pgbackrest_repositories"):
            if entry.get("type") == "disk":
                yield Problem(
                    hosts=(host.name,),
                    subject=f"{subject}.type",
                    found="'disk', which would get no scheduled backups because the backup host cannot access it",
                    allowed="host, s3, azure or sftp if there is a dedicated backup host",
                    remedy="Mount the directory on the backup host and set type: host, or use an object store.",
                )


@rule("backup_target")
def check_offsite_targets(cluster: Cluster) -> Iterator[Problem]:
    """Reject off-site targets with duplicate names or missing keys, which would otherwise go unnoticed until the first upload."""
    for host in _list_backup_job_hosts(cluster):
        yield from _check_destination_entries(host, "backup_offsite", _find_offsite_target_errors)


def _find_offsite_target_errors(target: Document) -> Iterator[_EntryError]:
    yield from _find_sftp_and_lock_errors(target)
    if target.get("type") == "sftp":
        yield from _find_missing_settings(target, _REQUIRED_KEYS["sftp"], "for sftp targets")
    elif target.get("type") == "s3":
        yield from _find_missing_settings(target, ["bucket"], "for s3 targets")
        if target.get("key"):
            yield from _find_missing_settings(target, ["key_secret"], "when key is set")
    elif target.get("type") == "azure":
        yield from _find_missing_settings(target, _REQUIRED_KEYS["azure"], "for azure targets")
        # Path-style access uses a SAS token, which is signed with the account key.
        if target.get("endpoint") and target.get("uri_style") == "path":
            yield from _find_missing_settings(target, ["key"], "when uri_style is path")


@rule("backup_unlocked")
def check_object_locks(cluster: Cluster) -> Iterator[Problem]:
    """Warn about object stores in which a compromised host could delete every backup."""
    for host in _list_backup_job_hosts(cluster):
        for variable in ("pgbackrest_repositories", "backup_offsite"):
            for subject, entry in _list_destinations(host, variable):
                if entry.get("type") in _OBJECT_STORES and entry.get("locked") is not True:
                    yield Problem(
                        hosts=(host.name,),
                        subject=f"{subject}.locked",
                        found="the object store is not marked as protected against deletion",
                        allowed="versioning and object lock, so that backups deleted by a compromised host can be recovered",
                        remedy="Enable versioning and object lock as described in docs/immutable_backups.md, then set locked: true.",
                        warning=True,
                    )


@rule("backup_unbounded")
def check_offsite_retention(cluster: Cluster) -> Iterator[Problem]:
    """Warn about off-site targets whose copies never expire."""
    for host in _list_backup_job_hosts(cluster):
        for subject, entry in _list_destinations(host, "backup_offsite"):
            if not entry.get("retention"):
                yield Problem(
                    hosts=(host.name,),
                    subject=f"{subject}.retention",
                    found="no retention, so the bucket grows without limit",
                    allowed="a retention policy in the format of backup_retention",
                    remedy="Set retention. To keep every copy, add backup_unbounded to preflight_skip_rules.",
                    warning=True,
                )


@rule("backup_single_copy")
def check_backups_leave_the_host(cluster: Cluster) -> Iterator[Problem]:
    """Warn if the only copy of the backups is on a host that also holds the data."""
    databases = {host.name for host in cluster.list_hosts("postgresql", "valkey")}
    for host in _list_backup_job_hosts(cluster)[:1]:
        # A shared disk is mounted from elsewhere.
        kept = [
            one["host"] in databases or (one["type"] == "disk" and not one.get("shared")) for one in host.repositories
        ]
        variables = include_if(host.has_pgbackrest and all(kept), "pgbackrest_repositories")
        is_default = not host.settings.variables.is_overridden("backup_dir")
        is_local = host.is_backup_host and host.name in databases and is_default and not host.settings.backup_offsite
        if variables := [*variables, *include_if(is_local, "backup_offsite")]:
            yield Problem(
                hosts=(host.name,),
                subject=" and ".join(variables),
                found="the only copy of the backups is on the same machine as the data",
                allowed="a copy that survives the loss of this host",
                remedy="Add an object store or a separate backup host (docs/small_clusters.md).",
                warning=True,
            )


@rule("backup_plain_http")
def check_endpoints_use_tls(cluster: Cluster) -> Iterator[Problem]:
    """Reject repositories and off-site targets that do not use TLS, except on loopback addresses."""
    readers = [(host, "pgbackrest_repositories") for host in cluster.list_hosts("postgresql", "backup")]
    for host, variable in readers + [(host, "backup_offsite") for host in _list_backup_job_hosts(cluster)]:
        for subject, entry in _list_destinations(host, variable):
            endpoint = str(entry.get("endpoint") or "")
            is_plain = ENDPOINT.test(endpoint) and endpoint.lower().startswith("http://")
            if is_plain and not _is_loopback(urlsplit(endpoint).hostname or ""):
                yield Problem(
                    hosts=(host.name,),
                    subject=f"{subject}.endpoint",
                    found=repr(endpoint),
                    allowed="an https:// endpoint, because HTTP sends keys and backups in cleartext",
                    remedy="Use https://, and set ca_file if the object store's CA is not in the system trust store.",
                )


def _is_loopback(name: str) -> bool:
    address = parse_ip_address(name)
    return address.is_loopback if address else name == "localhost"


@rule("backup_schedule")
def check_jobs_and_retention(cluster: Cluster) -> Iterator[Problem]:
    """Reject invalid calendars, job kinds and retention rules, and duplicate job names."""
    for host in _list_backup_job_hosts(cluster):
        for subject, found in _find_schedule_errors(host):
            allowed = "a supported value (see the backup role documentation)"
            yield Problem(subject, found.removesuffix("."), allowed, "Correct the inventory.", (host.name,))


def _find_schedule_errors(host: ClusterHost) -> Iterator[tuple[str, str]]:
    try:
        jobs.parse_jobs(host.settings.backup_jobs)
    except OperationError as error:
        yield "backup_jobs", str(error)
    for engine, kept, subject in _list_retention_rules(host):
        if engine not in manifest.ENGINES:
            yield subject, f"a rule for unknown engine {engine} (valid engines: {', '.join(manifest.ENGINES)})"
            continue
        try:
            retention.parse_rule(kept, engine)
        except OperationError as error:
            yield subject, str(error)


def _list_backup_job_hosts(cluster: Cluster) -> Sequence[ClusterHost]:
    """Return the hosts that have backup jobs."""
    return cluster.list_hosts("backup") or cluster.list_hosts("postgresql")


def _list_retention_rules(host: ClusterHost) -> Iterator[tuple[str, object, str]]:
    yield from ((engine, kept, "backup_retention") for engine, kept in host.settings.backup_retention.items())
    for subject, target in _list_destinations(host, "backup_offsite"):
        yield from ((engine, kept, f"{subject}.retention") for engine, kept in (target.get("retention") or {}).items())


@rule("pgbackrest_release")
def check_os_releases_match(cluster: Cluster) -> Iterator[Problem]:
    """Reject mixed OS releases, because pgBackRest versions must match and restore drills need the same PostgreSQL version."""
    found: dict[str, list[ClusterHost]] = {}
    for host, facts in cluster.list_probed_hosts():
        if host.has_repositories:
            found.setdefault(facts.release, []).append(host)
    if len(found) > 1:
        sizes = "; ".join(f"{name} on {', '.join(host.name for host in hosts)}" for name, hosts in found.items())
        yield Problem(
            subject="the postgresql and backup groups",
            found=sizes,
            allowed="the same release on all hosts, because pgBackRest versions must match",
            remedy="Install the same release on the backup hosts as on the PostgreSQL hosts. If a release upgrade is in progress, "
            "complete it with upgrade_release.yml.",
        )
