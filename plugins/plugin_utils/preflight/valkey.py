# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for Valkey topology and replica placement. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...module_utils.formatting import format_count
from ...module_utils.health import FAILOVER_HOSTS
from ...module_utils.valkey.host.config import MODE_CHANGE_REMEDY
from ...module_utils.valkey.primary_count import (
    can_spread_shard_nodes,
    can_survive_host_loss,
    choose_primary_count,
    count_required_primaries,
)
from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts
from ..urls import parse_ip_address
from .rule import Problem, probed_host_rule, rule

# Prefixes of the variables, and keys of valkey_instances, that only cluster mode uses.
_CLUSTER_VARIABLES = (
    "valkey_dead_hosts",
    "valkey_leaving_hosts",
    "valkey_migration",
    "valkey_replica_migration",
    "valkey_replicas",
    "valkey_require_full",
    "valkey_rebalance",
)
_CLUSTER_KEYS = ("role", "slots", "state", "weight")


@rule("valkey_majority", "valkey_placement", "valkey_primaries", "valkey_remainder", "valkey_zones")
def check_cluster_topology(cluster: Cluster) -> Iterator[Problem]:
    """Check the number of primaries, replica placement across hosts, and leftover instances."""
    hosts = _list_hosts_in_mode(cluster, "cluster")
    replicas = hosts[0].settings.valkey_replicas if hosts else -1
    if replicas < 0:
        return
    instances = {host.name: len(host.valkey_ports) for host in hosts}
    total = sum(instances.values())
    primaries = choose_primary_count(instances, replicas)
    rest = (total - primaries) % max(primaries, 1)
    topology = f"{format_count(total, 'instance')} on {format_count(len(hosts), 'host')}"
    topology += f" with {format_count(replicas, 'replica')} per primary"
    if primaries < (required := count_required_primaries(len(hosts))):
        yield Problem(
            rule="valkey_primaries",
            subject="group valkey",
            found=f"{topology}: {format_count(primaries, 'primary', 'primaries')}",
            allowed="a primary" if required == 1 else "at least 3 primaries, because failover requires a majority vote",
            remedy=f"Configure at least {required * (replicas + 1)} instances (hosts x valkey_instances), "
            "or lower valkey_replicas.",
        )
    elif not can_spread_shard_nodes(instances, primaries, replicas):
        yield Problem(
            rule="valkey_placement",
            subject="valkey_replicas",
            found=f"{topology}: two nodes of the same shard would share a host",
            allowed=f"at most {primaries} instances per host, on at least {replicas + 1} hosts",
            remedy="Add hosts to the valkey group, spread valkey_instances evenly, or lower valkey_replicas.",
        )
    elif replicas > 0 and len(hosts) >= FAILOVER_HOSTS and not can_survive_host_loss(instances, primaries):
        yield Problem(
            rule="valkey_majority",
            subject="group valkey",
            found=f"{topology}: one host would run at least half of the {primaries} primaries",
            allowed="fewer than half of the primaries on each host, so that a majority remains to authorize a failover",
            remedy="Spread the instances across at least 3 hosts.",
        )
    yield from _check_zone_separation(hosts, instances, primaries, replicas)
    if rest:
        yield Problem(
            rule="valkey_remainder",
            subject="valkey_instances",
            found=f"{topology}: {format_count(rest, 'instance')} left over",
            allowed="the same number of replicas for each primary",
            remedy="Add or remove instances so that every primary has the same number of replicas.",
            warning=True,
        )


def _list_hosts_in_mode(cluster: Cluster, mode: str) -> list[ClusterHost]:
    """Return the Valkey hosts if the first of them has this mode. The cluster_wide rule reports hosts that differ."""
    hosts = cluster.list_hosts("valkey")
    return hosts if hosts and hosts[0].settings.valkey_mode == mode else []


def _check_zone_separation(
    hosts: list[ClusterHost], instances: Mapping[str, int], primaries: int, replicas: int
) -> Iterator[Problem]:
    """Warn if the declared zones cannot separate every replica from its primary."""
    zones: dict[str, int] = {}
    for host in hosts:
        zone = str(host.settings.cluster_zone or "")
        zones[zone] = zones.get(zone, 0) + instances[host.name]
    if (
        len(zones) < 2
        or not can_spread_shard_nodes(instances, primaries, replicas)
        or can_spread_shard_nodes(zones, primaries, replicas)
    ):
        return
    listed = ", ".join(f"{zone or 'no zone'}: {format_count(number, 'instance')}" for zone, number in zones.items())
    yield Problem(
        rule="valkey_zones",
        subject="zone",
        found=f"{listed}; at least one replica would share a zone with its primary",
        allowed=f"at most {format_count(primaries, 'instance')} per zone, in at least {replicas + 1} zones",
        remedy="Spread the instances evenly across the zones, and set zone on every Valkey host.",
        warning=True,
    )


@rule("valkey_address", "valkey_cluster_setting", "valkey_one_instance", "valkey_sentinels")
def check_replication_mode(cluster: Cluster) -> Iterator[Problem]:
    """Reject hosts and settings that cannot work in replication mode."""
    hosts = _list_hosts_in_mode(cluster, "replication")
    if len(hosts) == 4 or len(hosts) > 5:
        yield Problem(
            rule="valkey_sentinels",
            subject="group valkey",
            found=f"{format_count(len(hosts), 'host')}, each with a Sentinel",
            allowed="3 or 5 hosts, because 4 hosts tolerate no more failures than 3",
            remedy="Resize the valkey group to 3 or 5 hosts.",
            warning=len(hosts) == 4,
        )
    for host in hosts:
        if (instances := len(host.valkey_ports)) != 1:
            yield Problem(
                rule="valkey_one_instance",
                hosts=(host.name,),
                subject="valkey_instances",
                found=format_count(instances, "instance"),
                allowed="one instance, so that no replica runs on its primary's host",
                remedy="List a single port, or remove the variable.",
            )
        if str(parse_ip_address(host.address)) != host.address:
            yield Problem(
                rule="valkey_address",
                hosts=(host.name,),
                subject="cluster_address",
                found=host.address,
                allowed="an IP address in canonical form, because Sentinel identifies servers by address",
                remedy="Set cluster_address for the host.",
            )
        if settings := sorted(set(_list_cluster_mode_settings(host))):
            yield Problem(
                rule="valkey_cluster_setting",
                hosts=(host.name,),
                subject="valkey_mode",
                found=f"replication, with {', '.join(settings)}",
                allowed="no slot or shard settings in replication mode",
                remedy="Remove these settings.",
            )


def _list_cluster_mode_settings(host: ClusterHost) -> Iterator[str]:
    yield from (name for name in host.settings.variables.user_defined_names if name.startswith(_CLUSTER_VARIABLES))
    instances = host.settings.valkey_instances
    yield from (f"valkey_instances[].{key}" for instance in instances for key in _CLUSTER_KEYS if key in instance)
    for settings in (host.settings.valkey_settings, *(instance.get("settings") or {} for instance in instances)):
        yield from (name for name in settings if name.startswith("cluster-"))


@probed_host_rule("valkey_mode_changed", "valkey_port_changed", groups=["valkey"])
def check_mode_and_ports_unchanged(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject changes to an existing installation's mode or to the ports registered with Sentinel."""
    modes = {item.owner for item in facts.valkey_dirs} & {"cluster", "replication"}
    if modes and host.settings.valkey_mode not in modes:
        yield Problem(
            rule="valkey_mode_changed",
            subject="valkey_mode",
            found=f"{host.settings.valkey_mode}, but Valkey is installed in {min(modes)} mode",
            allowed="the installed mode",
            remedy=f"Set it to {min(modes)}, or {MODE_CHANGE_REMEDY}.",
        )
    elif "replication" in modes:
        actual = {item.path.rpartition("/")[2] for item in facts.valkey_dirs if item.owner == "replication"}
        actual |= {str(item.port) for item in facts.listeners if item.process == "valkey-sentinel"}
        if moved := actual - set(map(str, [*host.valkey_ports, host.ports["valkey_sentinel"]])):
            yield Problem(
                rule="valkey_port_changed",
                subject="valkey_instances or cluster_port_valkey_sentinel",
                found=f"port {', '.join(sorted(moved))} is in use but is no longer in the inventory",
                allowed="the ports registered with Sentinel",
                remedy=f"Restore the previous value, or {MODE_CHANGE_REMEDY}.",
            )
