# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for the PostgreSQL data directory: ownership, location and required locales. No I/O."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from ..model.cluster import Cluster, ClusterHost, include_if
from ..model.facts import HostFacts, PostgresqlDataDir
from .rule import Problem, probed_host_rule, rule


@probed_host_rule(
    "postgresql_data_dir", "postgresql_data_dir_mount", "postgresql_data_dir_moved", groups=["postgresql"]
)
def check_data_directories(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject data directories that contain unrelated data, are mount points, or differ from the current data location."""
    if not host.is_platform_known or not host.settings.cluster_name:
        return
    version, name = host.platform.postgresql, host.settings.cluster_name
    wanted = posixpath.normpath(host.settings.patroni_data_dir)
    yield from _check_data_dir_unchanged(host, facts, wanted, version)
    for item in facts.postgresql_dirs:
        if item.path == wanted:
            yield from _check_directory_content(host, facts, item, version)
        elif item.path.endswith(f"/{name}") and item.version and item.version != version:
            yield _report_version_mismatch(host, facts, item, wanted, version)


@rule("recovery_unfinished")
def check_unfinished_recovery(cluster: Cluster) -> Iterator[Problem]:
    """Reject hosts on which site.yml would deploy, and then back up, engines that are still empty."""
    if hosts := tuple(host.name for host, facts in cluster.list_probed_hosts() if facts.is_recovering):
        yield Problem(
            hosts=hosts,
            subject="/etc/holdfast/recovery.json",
            found="an incomplete disaster recovery",
            allowed="no other operations until the recovery is complete",
            remedy="Rerun disaster_recovery.yml, or delete the file on these hosts to abandon the recovery.",
        )


def _report_version_mismatch(
    host: ClusterHost, facts: HostFacts, item: PostgresqlDataDir, wanted: str, version: str
) -> Problem:
    """Report data from a different major version. If the cluster runs in the configured directory, the data is from an upgrade."""
    found, remedy = (
        f"but PostgreSQL {version} is configured",
        f"Set cluster_postgresql_version to {item.version}. Use upgrade_postgresql.yml to change the version of a running cluster.",
    )
    runs = facts.patroni_data_dir == wanted and facts.postgresql_version == version
    if runs and int(item.version) > int(version):
        found = "created by an unfinished upgrade"
        remedy = "Complete the upgrade with upgrade_postgresql.yml, or revert it with -e upgrade_action=rollback."
    elif runs:
        found = f"retained after the upgrade to PostgreSQL {version}"
        remedy = "Once you no longer need to roll back, run upgrade_postgresql.yml with -e upgrade_action=cleanup."
    return Problem(
        rule="postgresql_data_dir",
        subject=item.path,
        found=f"PostgreSQL {item.version} data for cluster {host.settings.cluster_name}, {found}",
        allowed=f"a single data directory for the cluster ({wanted})",
        remedy=remedy,
        warning=runs,
    )


def _check_data_dir_unchanged(host: ClusterHost, facts: HostFacts, wanted: str, version: str) -> Iterator[Problem]:
    """Report a changed data directory. Patroni would initialize the empty directory as a replica or as a second cluster."""
    known = {item.path: item for item in facts.postgresql_dirs}
    current = known.get(facts.patroni_data_dir)
    if facts.patroni_scope != host.settings.cluster_name or current is None or current.version != version:
        return
    desired = known.get(wanted)
    if current.path != wanted and not (desired and desired.real and desired.real == current.real):
        yield Problem(
            rule="postgresql_data_dir_moved",
            subject="patroni_data_dir",
            found=f"{wanted}, but the cluster's data is in {current.path}",
            allowed="the current data directory",
            remedy=f"Set patroni_data_dir to {current.path}. To move the data, remove one host at a time with remove_node.yml, "
            "change the variable, and add it back with site.yml.",
        )


def _check_directory_content(
    host: ClusterHost, facts: HostFacts, item: PostgresqlDataDir, version: str
) -> Iterator[Problem]:
    name = host.settings.cluster_name
    # Without a version, this may be an interrupted bootstrap, which the patroni role recognizes.
    ours = item.version in (version, "") and facts.patroni_scope == name and facts.patroni_data_dir == item.path
    if item.mount:
        yield Problem(
            rule="postgresql_data_dir_mount",
            subject=item.path,
            found="a mount point" + (f" (via a symbolic link to {item.real})" if item.real != item.path else ""),
            allowed="a regular directory, because replica rebuilds and restores must rename or recreate it",
            remedy=f"Set patroni_data_dir to a subdirectory, such as {item.path}/data, before the first deployment.",
            # An existing cluster keeps working. Operations that cannot handle a mount point reject it themselves.
            warning=ours and bool(item.version),
        )
    elif not item.empty and not ours and item.version != version:
        found = f"PostgreSQL {item.version} data" if item.version else "files that do not belong to PostgreSQL"
        yield _report_unmanaged_data(item.path, found, f"PostgreSQL {version} data or an empty directory")
    elif not item.empty and not ours:
        found = (
            f"a cluster (system identifier {item.system_identifier or 'unreadable'}) that {_describe_data_owner(facts)}"
        )
        yield _report_unmanaged_data(item.path, found, f"an empty directory or data for cluster {name}")


def _describe_data_owner(facts: HostFacts) -> str:
    if facts.patroni_scope:
        return f"does not match the Patroni configuration ({facts.patroni_scope} in {facts.patroni_data_dir or 'an unknown directory'})"
    return "is not managed by Patroni on this host"


def _report_unmanaged_data(path: str, found: str, allowed: str) -> Problem:
    return Problem(
        rule="postgresql_data_dir",
        subject=path,
        found=found,
        allowed=allowed,
        remedy="If the data is no longer in use, move it elsewhere. Otherwise, use a different data directory.",
    )


@probed_host_rule("postgresql_wal_dir", groups=["postgresql"])
def check_wal_directories(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a WAL directory that overlaps the data directory, and warn if a member's WAL is not in the configured location."""
    if not host.is_platform_known:
        return
    declared = host.settings.patroni_wal_dir
    data = posixpath.normpath(host.settings.patroni_data_dir)
    directory = posixpath.normpath(declared) if declared else ""
    if directory and (
        not directory.startswith("/") or f"{data}/".startswith(f"{directory}/") or directory.startswith(f"{data}/")
    ):
        allowed = f"an absolute path that does not overlap with {data}"
        yield Problem("patroni_wal_dir", declared, allowed, "Choose a directory on a separate file system.")
        return
    requested = f"{directory}/{host.settings.cluster_name}" if directory else f"{data}/pg_wal"
    for item in facts.postgresql_dirs:
        if item.path == data and item.wal not in ("", requested, *include_if(not directory, f"{item.real}/pg_wal")):
            yield Problem(
                "patroni_wal_dir",
                f"WAL in {item.wal}",
                requested,
                "Reinitialize the affected members one at a time, starting with the replicas: "
                f"patronictl reinit {host.settings.cluster_name} {host.name}.",
                warning=True,
            )


@probed_host_rule("locale_missing", groups=["postgresql"])
def check_locales(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject missing locales, which would cause initdb to fail and prevent a replica from opening its databases."""
    for name in facts.missing_locales:
        yield Problem(
            subject="patroni_initdb",
            found=f"the locale {name} is not installed",
            allowed="a locale available on every PostgreSQL host (see locale -a)",
            remedy=f"Install the locales package, add {name} to /etc/locale.gen and run locale-gen, or use C.UTF-8.",
        )
