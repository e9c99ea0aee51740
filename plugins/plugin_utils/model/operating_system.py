# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `host` role: packages, system users, kernel settings and firewall. No I/O."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator

from ...module_utils.host.apt import versions
from .. import package_source
from ..grammar.definitions import split_hba_line
from ..urls import parse_ip_address
from . import boot, extensions, patroni
from .cluster import GROUPS, Cluster, ClusterHost, Section, deduplicate, include_if
from .services import SERVICES, FirewallScope, find_reachability_port, list_ports, list_services

FIREWALL_RULES = "/etc/holdfast/firewall.nft"
# A host that has one of these files has been configured before.
MARKERS = (FIREWALL_RULES, "/etc/sysctl.d/60-holdfast.conf")
HUGE_PAGE_POOL = "/sys/kernel/mm/hugepages/hugepages-2048kB"
EXPORTER_UNITS = ("", "-alertmanager", "-node-exporter", "-postgres-exporter", "-redis-exporter")


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section, which is empty until the host has been probed."""
    settings = host.settings
    if not host.facts:
        return {}
    closes = _is_internal_port_firewalled(cluster, host)
    users = [service.user for service in list_services(host) if not service.is_user_packaged]
    sets = host.platform.packages
    major = host.platform.postgresql
    source = package_source.render_package_source(settings.host_package_source, host.facts.release)
    return {
        "package_source": source,
        "package_source_changed": source != host.facts.package_source,
        "unmet_requirements": [
            *include_if(source != host.facts.package_source, "the configured package source"),
            *(
                f"{name} {first} or later"
                for name, first in versions.find_outdated_components(host.facts.versions, major).items()
            ),
        ],
        "missing_packages": list_missing_packages(host, cluster),
        "dpkg_interrupted": host.facts.dpkg_interrupted,
        "removable_packages": deduplicate(
            name
            for one in _list_package_sets(host)
            if one not in ("common", "time", "firewall", "log_rotation")
            for name in sets[one]
        ),
        "valkey_source": select_valkey_apt_source(host),
        "missing_users": [name for name in users if name not in host.facts.users],
        "foreign_policy": host.facts.foreign_policy,
        "sysctl": {
            **settings.host_sysctl,
            **(settings.host_sysctl_valkey if host.is_in_group("valkey") else {}),
            **settings.host_sysctl_extra,
        },
        **_build_huge_page_settings(host),
        # The packages enable these units, which must not listen without TLS after an interrupted run and a reboot.
        "exporter_conditions": [
            {
                "path": f"/etc/systemd/system/prometheus{suffix}.service.d/holdfast-tls.conf",
                "content": "[Unit]\nConditionPathExists=/etc/holdfast/web.yml\n",
            }
            for suffix in (EXPORTER_UNITS if host.is_monitored else ())
        ],
        "closes_internal_ports": closes,
        "has_rules": closes or settings.host_firewall,
        "had_rules": FIREWALL_RULES in host.facts.files,
        "rules_drifted": host.facts.rules_drifted and (closes or settings.host_firewall),
        "management_ports": _list_management_ports(host),
        "peers": sorted(
            f"{peer.address} {port}"
            for peer in (cluster.hosts[name] for name in cluster.managed_host_names if name != host.name)
            if (port := find_reachability_port(peer))
        ),
        **boot.build_systemd_drop_ins(host, host.facts),
        **_build_firewall_rules(cluster, host),
    }


def _build_huge_page_settings(host: ClusterHost) -> Section:
    """Return the kernel settings to apply at once, and those to apply at boot.

    A running server does not use pages that are reserved later, so reserving them at once would take the memory of shared_buffers
    twice. Until the next boot, the kernel allocates them when PostgreSQL starts, provided that it finds enough contiguous memory.
    """
    settings, mode = host.settings, host.settings.host_transparent_hugepages
    live: Section = {} if mode == "unchanged" else {"/sys/kernel/mm/transparent_hugepage/enabled": mode}
    is_manual = any("hugepages" in name for name in (*settings.host_sysctl, *settings.host_sysctl_extra))
    pages = 0
    # The pool belongs to the whole machine.
    if host.facts and host.is_in_group("postgresql") and not host.facts.container and not is_manual:
        pages = patroni.count_member_huge_pages(host, host.facts) if settings.host_reserve_huge_pages else 0
    reserved = {f"{HUGE_PAGE_POOL}/nr_hugepages": pages} if pages else {}
    live |= {f"{HUGE_PAGE_POOL}/nr_overcommit_hugepages": pages} if pages else {}
    return {"hugepages": live, "boot_hugepages": live | reserved}


def list_required_packages(host: ClusterHost, cluster: Cluster | None = None) -> list[str]:
    """Return the packages that a probed host needs. For a backup host, extensions are included only if cluster is given."""
    sets = host.platform.packages
    listed = [name for one in _list_package_sets(host) for name in sets[one]]
    return deduplicate([*listed, *extensions.list_packages(host, cluster), *host.settings.host_packages_extra])


def list_missing_packages(host: ClusterHost, cluster: Cluster | None = None) -> list[str]:
    """Return the required packages that are not installed on a host."""
    return [name for name in list_required_packages(host, cluster) if host.facts and name not in host.facts.packages]


def has_unknown_package_versions(host: ClusterHost) -> bool:
    """Return whether a host's plan depends on the version of a component that is not installed there."""
    # The PgBouncer and Patroni configurations depend on each other's version, and --limit may exclude either group.
    needed = {
        *list_required_packages(host),
        *include_if(
            host.is_in_group("postgresql", "balancer") and host.settings.has_host_limit, "patroni", "pgbouncer"
        ),
    }
    return bool(host.facts and needed.intersection(versions.PACKAGES.values()).difference(host.facts.packages))


def select_valkey_apt_source(host: ClusterHost) -> Section:
    """Return the additional suite that a probed host installs Valkey from, and the packages that are pinned to it, if any."""
    platform, suite = host.platform, host.settings.host_valkey_suite
    if not host.facts or {"valkey", "backup_valkey"}.isdisjoint(_list_package_sets(host)):
        return {}
    if suite:
        return {"suite": suite, "packages": [one for one in platform.packages["valkey"] if one.startswith("valkey-")]}
    # Debian 12 has Valkey only in its backports.
    return {"suite": f"{host.facts.release}-backports", "packages": []} if platform.release.get("backports") else {}


def _list_package_sets(host: ClusterHost) -> list[str]:
    settings = host.settings
    backup, groups = host.is_backup_host, host.inventory_groups
    # rclone also copies the secret store to these repositories.
    has_bucket = host.has_pgbackrest and any(
        one["own"] and one["type"] not in ("host", "disk") for one in host.repositories
    )
    return [
        "common",
        *(name for name in ("etcd", "postgresql", "balancer", "valkey") if host.is_in_group(name)),
        *include_if(backup, "backup"),
        *include_if(host.is_in_group("balancer") and settings.cluster_vip, "virtual_ip"),
        *include_if(host.has_pgbackrest or (host.is_in_group("postgresql") and settings.is_cloning), "pgbackrest"),
        *include_if(host.has_pgbackrest, "log_rotation"),
        *include_if(backup and groups.get("postgresql"), "backup_postgresql"),
        *include_if(backup and groups.get("valkey"), "backup_valkey"),
        *include_if(has_bucket or (backup and settings.backup_offsite), "offsite"),
        *include_if(host.locked_buckets, "object_lock"),
        *include_if(
            backup and any("recipients" in job.get("options", {}) for job in settings.backup_jobs), "encrypted_archives"
        ),
        *include_if(host.is_monitored, "exporters"),
        *include_if(host.is_monitored and host.is_in_group("postgresql"), "exporters_postgresql"),
        *include_if(host.is_monitored and host.is_in_group("valkey"), "exporters_valkey"),
        *include_if(host.is_in_group("monitoring"), "monitoring"),
        *include_if(settings.host_time_sync, "time"),
        *include_if(settings.host_firewall or settings.host_internal_ports != "open", "firewall"),
    ]


def _is_internal_port_firewalled(cluster: Cluster, host: ClusterHost) -> bool:
    """With `auto`, a new cluster closes its internal ports. An existing one does not, because unknown clients may use them."""
    if host.settings.host_internal_ports != "auto":
        return host.settings.host_internal_ports == "closed"
    observed = [cluster.hosts[name].facts for name in cluster.managed_host_names]
    # A host that was not probed, as with --limit, may belong to an existing cluster.
    is_new = all(facts and set(MARKERS).isdisjoint(facts.files) for facts in observed)
    return is_new or any(facts and facts.closed_ports for facts in observed)


def _list_management_ports(host: ClusterHost) -> list[int]:
    return deduplicate([*host.settings.host_firewall_management_ports, host.settings.ssh_port])


def _build_firewall_rules(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the nftables rules that always apply, the rules added by host_firewall, and the drop rules used without it."""
    settings, ports = host.settings, list_ports(host)
    addresses = {group: list(cluster.map_host_addresses(host, group).values()) for group in ("all", *GROUPS)}

    def match_ports(access: FirewallScope) -> str:
        return _render_port_match(one.number for one in ports if one.port.access & access)

    vrrp = "meta l4proto vrrp" if SERVICES["keepalived"].is_enabled(host) else ""
    udp = _render_port_match((one.number for one in ports if one.port.has_udp), "udp")
    managed = [settings.cluster_addresses[name] for name in cluster.managed_host_names]
    monitors, management = addresses["monitoring"], settings.host_firewall_management
    databases = [*settings.patroni_application_networks, *settings.patroni_replication_networks]
    always = [
        (managed, match_ports(FirewallScope.MEMBERS)),
        (managed, udp),
        (addresses["valkey"], match_ports(FirewallScope.VALKEY)),
        (addresses["balancer"], vrrp),
        *include_if(
            host.is_monitored, ([*monitors, *settings.monitoring_scrapers], match_ports(FirewallScope.SCRAPERS))
        ),
        *((entry["networks"], _render_port_match([entry["port"]])) for entry in settings.host_firewall_open),
    ]
    with_firewall = [
        (management, _render_port_match(_list_management_ports(host))),
        (addresses["all"], match_ports(FirewallScope.INVENTORY | FirewallScope.CLIENTS)),
        (settings.host_firewall_clients, match_ports(FirewallScope.CLIENTS)),
        *include_if(host.is_monitored, ([*monitors, *management], match_ports(FirewallScope.OPERATORS))),
        *include_if(host.is_monitored, (monitors, match_ports(FirewallScope.MONITORING))),
        ([*databases, *parse_hba_networks(settings.patroni_hba)], match_ports(FirewallScope.HBA)),
    ]
    return {
        "accepted": [rule for pair in always for rule in _render_accept_rules(*pair)],
        "accepted_by_firewall": [rule for pair in with_firewall for rule in _render_accept_rules(*pair)],
        "dropped": [
            f"{one} drop" for one in (match_ports(FirewallScope.MEMBERS | FirewallScope.VALKEY), udp, vrrp) if one
        ],
    }


def _render_port_match(ports: Iterable[int], protocol: str = "tcp") -> str:
    listed = ", ".join(map(str, sorted(set(ports))))
    return f"{protocol} dport {{ {listed} }}" if listed else ""


def _render_accept_rules(networks: Iterable[str], match: str) -> Iterator[str]:
    # Sorted, so that reordering the inventory does not reload the firewall.
    ordered = sorted(set(networks), key=str.lower)
    for family, is_ipv6 in (("ip", False), ("ip6", True)):
        sources = ", ".join(network for network in ordered if (":" in network) == is_ipv6)
        if sources and match:
            yield f"{family} saddr {{ {sources} }} {match} accept"


def parse_hba_networks(lines: Iterable[str]) -> list[str]:
    """Return the networks allowed by pg_hba.conf lines, excluding loopback, host names, samehost and samenet.

    A line is TYPE DATABASE USER ADDRESS [MASK] METHOD [OPTIONS] (PostgreSQL manual, "The pg_hba.conf File").
    """
    networks = []
    for line in lines:
        words = split_hba_line(line)
        if len(words) < 5 or words[0] == "local":
            continue
        has_mask = parse_ip_address(words[3]) and parse_ip_address(words[4])
        if words[5 if has_mask else 4 :][:1] == ["reject"]:
            continue
        if words[3] == "all":
            networks += ["0.0.0.0/0", "::/0"]
        elif parse_ip_address(words[3].partition("/")[0]):
            network = ipaddress.ip_network(f"{words[3]}/{words[4]}" if has_mask else words[3], strict=False)
            networks += include_if(not network.is_loopback, str(network))
    return deduplicate(networks)
