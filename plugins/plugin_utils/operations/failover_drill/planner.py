# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Select the faults of a drill, their targets and the writers' routes, and compare the results with the limits. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from ....module_utils.errors import OperationError
from ....module_utils.valkey.topology import format_endpoint
from ..framework import Context, Values

DEFAULT_FAULTS = ("killed_postgresql", "isolated_primary", "lost_load_balancer", "killed_valkey_primary")
# The faults that affect every service on the primary's host.
HOST_FAULTS = ("isolated_primary", "hard_reset")
NETWORK_FAULTS = ("isolated_primary", "lost_load_balancer")
LOSS_LIMITS = {"postgresql": "failover_drill_max_lost_commits", "valkey": "failover_drill_max_lost_valkey_writes"}


@dataclass(frozen=True)
class Fault:
    """A fault, the host that it targets, and the unit that fails."""

    name: str
    host: str
    unit: str


def list_engines(context: Context) -> list[str]:
    """Return the engines that clients can write to."""
    is_writable = context.list_group_hosts("balancer") and not context.plan["patroni"]["standby_cluster"]
    return [name for name in LOSS_LIMITS if context.list_group_hosts(name) and (is_writable or name == "valkey")]


def _get_shards(context: Context, states: Mapping[str, Values]) -> list[Values]:
    return states[context.groups["valkey"][0]]["shards"]


def find_obstacle(context: Context, name: str, states: Mapping[str, Values]) -> str:
    """Return why a fault cannot be injected, or an empty string. states has the results of steps.inspect_hosts."""
    plan, hosts = context.plan, {group: set(context.list_group_hosts(group)) for group in context.plan["groups"]}
    candidates = set(plan["patroni"]["candidates"])
    is_redundant = {
        "postgresql": len(candidates) > 1,
        "etcd": len(hosts["etcd"]) > 2,
        "balancer": len(hosts["balancer"]) > 1,
        "valkey": len(hosts["valkey"]) > 2 and all(one["replicas"] for one in _get_shards(context, states)),
    }
    group = {"lost_load_balancer": "balancer", "killed_valkey_primary": "valkey"}.get(name, "postgresql")
    shared = [other for other in is_redundant if name in HOST_FAULTS and hosts[other] & candidates]
    if single := [one for one in (group, *shared) if not is_redundant[one]]:
        return f"the {single[0]} group has too few hosts or replicas to fail over"
    has_valkey_route = group == "balancer" and hosts["valkey"] and plan["valkey"]["mode"] == "replication"
    if group != "valkey" and not has_valkey_route and "postgresql" not in list_engines(context):
        return "PostgreSQL has no load balancer or is a standby cluster"
    if name in NETWORK_FAULTS and (lacking := sorted(one for one in hosts[group] if not states[one]["stat"]["exists"])):
        return f"nftables is not installed on {', '.join(lacking)}"
    if name == "hard_reset" and plan["patroni"].get("fencing_program"):
        return "patroni_fencing_command would leave the host powered off"
    return ""


def select_faults(context: Context, states: Mapping[str, Values]) -> dict[str, str]:
    """Return the faults in order, with the reason for each one that is skipped. Raises OperationError."""
    requested = context.options["failover_drill_faults"]
    obstacles = {name: find_obstacle(context, name, states) for name in requested or DEFAULT_FAULTS}
    if (any if requested else all)(obstacles.values()):
        reasons = "; ".join(f"{name} cannot run because {reason}" for name, reason in obstacles.items() if reason)
        raise OperationError(f"No fault was injected: {reasons}", "Fix the cause, or change failover_drill_faults")
    return obstacles


def locate_fault(context: Context, name: str, states: Mapping[str, Values]) -> Fault:
    """Return a fault with its current target. Raises OperationError."""

    def find_owner(group: str, address: str) -> str:
        for host in context.list_group_hosts(group):
            if address in states[host]["addresses"]:
                return host
        raise OperationError(f"No host in the {group} group has the address {address}", "Run check.yml")

    if name == "lost_load_balancer":
        vip = context.plan["vip"]
        return Fault(name, find_owner("balancer", vip) if vip else context.groups["balancer"][0], "haproxy.service")
    if name == "killed_valkey_primary":
        primary = _get_shards(context, states)[0]
        return Fault(name, find_owner("valkey", primary["address"]), f"valkey-server@{primary['port']}.service")
    return Fault(name, states[context.groups["postgresql"][0]]["leader"], "patroni.service")


def choose_writer(context: Context, engine: str, fault: Fault) -> str:
    """Return a host that has the engine's driver and a certificate. It is the fault's target only if there is no other."""
    groups = ("postgresql", "balancer") if engine == "postgresql" else ("valkey",)
    return min(context.list_play_hosts(*groups), key=lambda name: name == fault.host)


def build_routes(context: Context, engine: str, target: str = "") -> dict[str, list[str]]:
    """Return the addresses of each route. Clients start on the target's load balancer, which is the worst case."""
    plan, ports = context.plan, context.plan["ports"]
    addresses = plan["group_addresses"]["balancer"]
    balancers = [addresses[name] for name in sorted(addresses, key=lambda name: name != target)]
    entries = [plan["vip"]] if plan["vip"] else balancers
    if engine == "postgresql":
        return {
            "pool": [format_endpoint(address, ports["pgbouncer"]) for address in entries],
            "read_write": [format_endpoint(address, ports["haproxy_read_write"]) for address in balancers],
        }
    # The target is queried last, because it may not respond.
    nodes = sorted(plan["valkey"]["nodes"], key=lambda node: node["host"] == target)
    routes = {"valkey": [format_endpoint(node["address"], node["port"]) for node in nodes]}
    if balancers and plan["valkey"]["mode"] == "replication":
        routes["valkey_haproxy"] = [format_endpoint(address, ports["haproxy_valkey"]) for address in entries]
    return routes


def list_exceeded_limits(options: Values, engine: str, result: Values) -> Iterator[str]:
    """Describe each limit that an engine's result exceeds."""
    for route, seconds in result["downtime"].items():
        if seconds > (limit := options["failover_drill_max_downtime"]):
            yield f"{route} was down for {seconds} s, but failover_drill_max_downtime is {limit}"
    if (lost := sum(result["lost"].values())) > options[LOSS_LIMITS[engine]]:
        yield f"{lost} acknowledged writes were lost, but {LOSS_LIMITS[engine]} is {options[LOSS_LIMITS[engine]]}"
