# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for the hosts: OS release, init system, time, memory and disks. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from ...module_utils.host.apt.versions import POSTGRESQL_MAJORS
from ...module_utils.postgresql.settings import parse_shared_buffers
from ...module_utils.valkey.host.config import parse_size
from ..model import role_specs, tuning
from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts
from ..model.services import DATA_PATHS
from .rule import Problem, probed_host_rule, rule

_MIB = 1024 * 1024

# Fraction of memory available for the configured limits. The rest is reserved for the kernel, etcd, HAProxy and connections.
_USABLE = 0.9

_OLDEST_PYTHON = (3, 11)


def parse_valkey_mib(text: object) -> float | None:
    """Return a Valkey memory setting in MiB, or None if it is invalid."""
    size = parse_size(str(text))
    return None if size is None else size / _MIB


@probed_host_rule("os_release", "python_version", "systemd")
def check_operating_system(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject unsupported OS releases, hosts without systemd, and outdated Python versions."""
    release = role_specs.load_os_releases().get(facts.release)
    is_supported = release is not None and release["os"] == facts.os_id
    if release and is_supported and release.get("untested"):
        accepted = host.settings.host_allow_untested_os
        yield Problem(
            rule="os_release",
            subject="operating system",
            found=f"{facts.os_name}, which has not been tested with this collection",
            allowed="Debian, or Ubuntu if host_allow_untested_os is enabled",
            remedy="Test failover and restore on this platform." if accepted else "Set host_allow_untested_os to true.",
            warning=accepted,
        )
    if not is_supported:
        known = ", ".join(f"{one['os'].title()} {name}" for name, one in role_specs.load_os_releases().items())
        yield Problem(
            rule="os_release",
            subject="operating system",
            found=facts.os_name or "unknown",
            allowed=known,
            remedy="Install one of these releases.",
        )
    if not facts.systemd:
        yield Problem(
            rule="systemd",
            subject="PID 1",
            found="a process other than systemd",
            allowed="systemd, which runs and supervises all services",
            remedy="Use systemd as the init system.",
        )
    version = tuple(int(part) for part in re.findall(r"\d+", facts.python)[:2])
    if version and version < _OLDEST_PYTHON:
        yield Problem(
            rule="python_version",
            subject="python",
            found=facts.python,
            allowed="3.11 or newer",
            remedy="Set ansible_python_interpreter to the distribution's Python.",
        )


@rule("postgresql_version", "postgresql_version_mixed", "postgresql_release_mixed")
def check_postgresql_versions(cluster: Cluster) -> Iterator[Problem]:
    """Reject an unsupported or changed version of PostgreSQL, and different versions or releases in one cluster."""
    versions: dict[str, list[str]] = {}
    releases: dict[str, list[str]] = {}
    for host, facts in cluster.list_probed_hosts("postgresql"):
        if not host.is_platform_known:
            continue
        declared, wanted = str(host.settings.cluster_postgresql_version or ""), host.platform.postgresql
        versions.setdefault(wanted, []).append(host.name)
        releases.setdefault(facts.release, []).append(host.name)
        if declared and declared not in POSTGRESQL_MAJORS:
            allowed, remedy = ", ".join(POSTGRESQL_MAJORS), "Choose one of these major versions."
        elif declared and declared != wanted:
            upgrade = ", or run upgrade_postgresql.yml" if int(declared) > int(wanted) else ""
            allowed, remedy = f"{wanted}, the version of the existing cluster", f"Set it to {wanted}{upgrade}."
        else:
            continue
        yield Problem("cluster_postgresql_version", declared, allowed, remedy, (host.name,), rule="postgresql_version")
    if len(versions) > 1:
        yield Problem(
            rule="postgresql_version_mixed",
            subject="group postgresql",
            found=_format_hosts_by_value({f"PostgreSQL {version}": names for version, names in versions.items()}),
            allowed="the same major version on every host, because streaming replication does not work across major versions",
            remedy="Set cluster_postgresql_version, and use the same release on all PostgreSQL hosts.",
        )
    elif len(releases) > 1:
        yield Problem(
            rule="postgresql_release_mixed",
            subject="group postgresql",
            found=_format_hosts_by_value(releases),
            allowed="the same Debian release on every host, so that all members support the same settings",
            remedy="Run upgrade_release.yml to upgrade the remaining hosts or resume an interrupted upgrade.",
        )


def _format_hosts_by_value(hosts: Mapping[str, list[str]]) -> str:
    return "; ".join(f"{what} on {', '.join(names)}" for what, names in sorted(hosts.items()))


@probed_host_rule("time_sync")
def check_time_synchronization(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject hosts whose kernel reports an unsynchronized clock.

    This is only a warning in containers, which share their host's clock, or if the `host` role will install chrony.
    """
    if facts.synchronized is False:
        installs_chrony = host.settings.host_time_sync
        yield Problem(
            subject="clock",
            found="the system clock is not synchronized" + (f" ({facts.container})" if facts.container else ""),
            allowed="a clock synchronized by chrony, ntpd or systemd-timesyncd",
            remedy=_suggest_time_sync_fix(facts, installs_chrony),
            warning=bool(facts.container) or installs_chrony,
        )


def _suggest_time_sync_fix(facts: HostFacts, installs_chrony: bool) -> str:
    if facts.container:
        return "Synchronize the clock on the container host."
    if installs_chrony:
        return "Make sure that chrony (installed by the host role) can reach its NTP servers (host_time_servers)."
    return "Set host_time_sync to true, or install chrony and make sure that it can reach its NTP servers."


@probed_host_rule("memory", "memory_forks")
def check_memory_limits(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject Valkey and PostgreSQL memory limits whose total exceeds the host's usable memory."""
    if not facts.memory_limit_mib:
        return
    valkey = dict(_list_valkey_memory_limits(host, facts.memory_limit_mib))
    parts = [*valkey.items(), *_list_shared_buffers(host, facts.memory_limit_mib)]
    total = sum(size for _name, size in parts)
    usable = facts.memory_limit_mib * _USABLE
    if total > usable:
        listed = ", ".join(f"{name} {size:.0f} MiB" for name, size in parts)
        yield Problem(
            rule="memory",
            subject="memory limits",
            found=f"{listed}; total {total:.0f} MiB",
            allowed=f"at most {usable:.0f} MiB (90% of the host's {facts.memory_limit_mib} MiB)",
            remedy="Lower the limits, move a service to another host, or add memory.",
        )
    elif host.is_in_group("postgresql") and (peak := total + sum(valkey.values())) > usable:
        yield Problem(
            rule="memory_forks",
            subject="memory limits",
            found=f"up to {peak:.0f} MiB, because Valkey's memory use can double during a snapshot or an AOF rewrite",
            allowed=f"{usable:.0f} MiB on a host that also runs PostgreSQL",
            remedy="Lower valkey_memory_fraction, maxmemory or shared_buffers, or add memory.",
            warning=True,
        )


def _list_valkey_memory_limits(host: ClusterHost, memory_mib: int) -> Iterator[tuple[str, float]]:
    """Yield the name and maxmemory in MiB of each instance. The default is an equal part of `valkey_memory_fraction`."""
    instances = host.settings.valkey_instances if host.is_in_group("valkey") else []
    for instance in instances:
        limit = instance.get("maxmemory")
        share = memory_mib * host.settings.valkey_memory_fraction / len(instances)
        if size := parse_valkey_mib(limit) if limit else share:
            yield f"Valkey {instance['port']}", size


def _list_shared_buffers(host: ClusterHost, memory_mib: int) -> Iterator[tuple[str, float]]:
    """Yield shared_buffers as the `patroni` role computes it: the configured value, or a quarter of `patroni_memory`."""
    if not host.is_in_group("postgresql"):
        return
    declared = {**host.settings.patroni_parameters, **host.settings.patroni_host_parameters}
    default = tuning.compute_shared_buffers(host.settings.patroni_memory or memory_mib).value
    if size := parse_shared_buffers(declared.get("shared_buffers", default)) / _MIB:
        yield "shared_buffers", size


@probed_host_rule("watchdog", groups=["postgresql"])
def check_watchdog(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a required watchdog that Patroni cannot use, because the member could never be the primary."""
    if host.settings.patroni_watchdog == "required":
        found, remedy = _diagnose_watchdog(facts)
        if found:
            yield Problem(
                subject="patroni_watchdog",
                found=f"required, but {host.settings.patroni_watchdog_device} {found}",
                allowed="a device that Patroni can arm and disarm",
                remedy=f"{remedy}, or set patroni_watchdog to off.",
            )


def _diagnose_watchdog(facts: HostFacts) -> tuple[str, str]:
    device = facts.watchdog
    if not device.get("present") and facts.container:
        return "is not available in this container", "Use a virtual or physical machine"
    if not device.get("present") and not device.get("softdog"):
        return (
            "is missing, and the softdog module is not usable",
            "Load the watchdog driver or install a kernel that includes softdog",
        )
    if device.get("holder", "") not in ("", "patroni"):
        return (
            f"is in use by {device['holder']}",
            "Release the device (if systemd is using it, set RuntimeWatchdogSec=off)",
        )
    if device.get("nowayout"):
        return "cannot be disarmed, so a switchover would reset the host", "Load the watchdog driver with nowayout=0"
    return "", ""


@probed_host_rule("disk_read_only", "disk_space")
def check_disks(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject data paths on read-only or nearly full file systems."""
    paths = {path for group, path in DATA_PATHS.items() if group in host.groups}
    if host.is_in_group("postgresql") and host.is_platform_known:
        paths.add(host.settings.patroni_data_dir)
    if host.is_in_group("etcd"):
        paths.add(host.settings.etcd_data_dir)
    seen: set[str] = set()
    for item in facts.filesystems:
        if item.path not in paths or item.mount in seen:
            continue
        seen.add(item.mount)
        if item.read_only:
            yield Problem(
                rule="disk_read_only",
                subject=item.path,
                found=f"a read-only file system ({item.mount})",
                allowed="a writable file system",
                remedy="Check the kernel log for disk errors, then remount the file system read-write.",
            )
        elif item.free_mib < host.settings.preflight_free_mib:
            yield Problem(
                rule="disk_space",
                subject=item.path,
                found=f"{item.free_mib} MiB free of {item.size_mib} MiB ({item.mount})",
                allowed=f"at least {host.settings.preflight_free_mib} MiB free (preflight_free_mib)",
                remedy="Free up disk space, or mount a larger file system.",
            )


@probed_host_rule("etcd_data_dir", groups=["etcd"])
def check_etcd_directories(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject unrelated data, which must never be overwritten, in the desired and the currently configured data directory."""
    name = host.settings.cluster_name
    wanted = host.settings.etcd_data_dir
    for item in facts.etcd_dirs:
        ours = item.path == wanted and item.configured and item.owner == name
        if name and item.populated and not ours and (item.path == wanted or item.configured):
            found = (
                f"an etcd member of the cluster {item.owner}" if item.owner else "an etcd member of an unknown cluster"
            )
            yield _report_unmanaged_data(item.path, found, f"an empty directory or data for cluster {name}")


@probed_host_rule("valkey_data_dir", groups=["valkey"])
def check_valkey_directories(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject unrelated data in the directory of an instance."""
    ports = set(map(str, host.valkey_ports))
    for item in facts.valkey_dirs:
        if item.path.rsplit("/", 1)[-1] in ports and item.populated and item.owner not in ("cluster", "replication"):
            found = "data that does not belong to any managed instance on this host"
            yield _report_unmanaged_data(item.path, found, "an empty directory or data from a managed instance")


def _report_unmanaged_data(path: str, found: str, allowed: str) -> Problem:
    remedy = "If the data is no longer in use, move it elsewhere. Otherwise, use a different host or data directory."
    return Problem(path, found, allowed, remedy)
