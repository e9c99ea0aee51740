# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for addresses, ports and the virtual IP. No I/O."""

from __future__ import annotations

import ipaddress
from collections import defaultdict
from collections.abc import Iterator
from typing import TypeAlias

from ..model.cluster import Cluster, ClusterHost, include_if
from ..model.facts import HostFacts, ResourceConflicts
from ..model.services import SERVICES, HostPort, Service, list_ports
from ..model.settings import PORT_PREFIX
from ..urls import parse_ip_address
from .rule import Problem, host_rule, probed_host_rule, rule

Address: TypeAlias = "ipaddress.IPv4Address | ipaddress.IPv6Address"
Network: TypeAlias = "ipaddress.IPv4Network | ipaddress.IPv6Network"

_LOWEST_PORT = 1024
_HIGHEST_PORT = 65535


@rule("address_duplicate", "address_loopback", "address_not_ip")
def check_addresses(cluster: Cluster) -> Iterator[Problem]:
    """Reject invalid, loopback and duplicate IP addresses."""
    owners: dict[Address, list[str]] = defaultdict(list)
    for host in cluster.list_hosts():
        address = parse_ip_address(host.address)
        if address is None:
            yield Problem(
                rule="address_not_ip",
                hosts=(host.name,),
                subject="cluster_address",
                found=repr(host.address),
                allowed="an IPv4 or IPv6 address for use by peers and in certificates",
                remedy="Set cluster_address to the host's address on the cluster network.",
            )
        elif (address.is_loopback or address.is_unspecified) and len(cluster.list_hosts()) > 1:
            yield Problem(
                rule="address_loopback",
                hosts=(host.name,),
                subject="cluster_address",
                found=f"{address}, which is not reachable from other hosts",
                allowed="an address on the cluster network",
                remedy="Set cluster_address to the host's address on the cluster network.",
            )
        if address is not None:
            owners[address].append(host.name)
    for address, names in owners.items():
        if len(names) > 1:
            yield Problem(
                rule="address_duplicate",
                hosts=tuple(names),
                subject="cluster_address",
                found=f"{address} on {len(names)} hosts",
                allowed="a unique address for each host",
                remedy="Correct cluster_address or ansible_host on the conflicting hosts.",
            )


@probed_host_rule("address_not_on_host")
def check_address_assigned(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject an address that is not assigned to any interface, because services could not bind to it."""
    address = parse_ip_address(host.address)
    present = [item.address for item in facts.interfaces]
    if address is None or address.is_loopback or not present:
        return
    if address not in map(parse_ip_address, present):
        yield Problem(
            subject="cluster_address",
            found=f"{address}, but the host's addresses are {', '.join(present)}",
            allowed="an address assigned to one of the host's interfaces",
            remedy="Set cluster_address to the address that peers use to reach the host.",
        )


@probed_host_rule("address_moved")
def check_address_unchanged(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject an address change on an existing host, because its peers would keep using the old address."""
    address, known = parse_ip_address(host.address), parse_ip_address(facts.address)
    if address is not None and known is not None and address != known:
        yield Problem(
            subject="cluster_address",
            found=f"{address}, but the host is registered as {known}",
            allowed="the address that is registered with the cluster",
            remedy="Run renumber.yml to move the cluster to new addresses, or correct cluster_address.",
        )


def _list_reserved_ports(host: ClusterHost) -> list[HostPort]:
    """Return every port that the collection uses on a host, or may use later."""
    services = [one for one in SERVICES.values() if (one.is_reserved_on or one.is_enabled)(host)]
    return list_ports(host, services)


@host_rule("port_clash", "port_range")
def check_port_numbers(host: ClusterHost) -> Iterator[Problem]:
    """Reject port conflicts on a host and out-of-range ports."""
    reserved = _list_reserved_ports(host)
    offsets = {one.port.offset: one.port.name for one in reserved if one.port.offset}
    derived = " and ".join(f"its port + {offset} for the {name}" for offset, name in offsets.items())
    users: dict[int, list[HostPort]] = defaultdict(list)
    for one in reserved:
        users[one.number].append(one)
    for number, ports in users.items():
        labels = [one.label for one in ports]
        is_repeated = len(set(labels)) == 1
        # An instance that is listed twice is reported only for its own port.
        if len(ports) > 1 and not (is_repeated and ports[0].port.offset):
            yield Problem(
                rule="port_clash",
                subject=f"port {number}",
                found=f"{labels[0]} declared {len(labels)} times" if is_repeated else " and ".join(labels),
                allowed="one service per port" + (f" (a Valkey instance also uses {derived})" if derived else ""),
                remedy="Assign a unique port to each valkey_instances entry and each cluster_port_* variable.",
            )
    highest = _HIGHEST_PORT - max(offsets, default=0)
    for number, _label, port, _service in reserved:
        if port.name in host.ports and not _LOWEST_PORT <= number <= _HIGHEST_PORT:
            subject, allowed, example = PORT_PREFIX + port.name, f"{_LOWEST_PORT} to {_HIGHEST_PORT}", ""
        elif port.offset == 0 and not _LOWEST_PORT <= number <= highest:
            subject, example = "valkey_instances", ", such as 7001"
            allowed = f"a port from {_LOWEST_PORT} to {highest}, because each instance also uses {derived}"
        else:
            continue
        yield Problem(
            subject,
            f"port {number}",
            allowed,
            f"Choose a port in this range{example}.",
            rule="port_range",
        )


@probed_host_rule("port_taken")
def check_ports_free(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject ports that are already in use by an unrelated process."""
    for number, label, port, service in _list_reserved_ports(host):
        if service.process and (process := _find_conflicting_listener(host, facts, number, service.process)):
            hint = f" Alternatively, set {PORT_PREFIX}{port.name} to another port."
            yield Problem(
                subject=f"port {number}",
                found=f"in use by the process {process}",
                allowed=f"free for {label}",
                remedy="Stop and disable that service, or move it to another port."
                + (hint if port.name in host.ports else ""),
            )


@probed_host_rule("port_moved")
def check_ports_unchanged(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject changes to a running cluster's internal ports, which would disconnect the members from each other."""
    for declared in list_ports(host, _list_deployed_services(host, facts)):
        port, name, process = declared.number, declared.port.name, declared.service.process
        own = [item for item in facts.listeners if item.process.startswith(process)]
        # A host may run other PostgreSQL servers.
        ports = sorted({item.port for item in own if name != "postgresql" or item.directory == facts.patroni_real_dir})
        if ports and port not in ports:
            yield Problem(
                subject=PORT_PREFIX + name,
                found=f"{port}, but {process} is currently listening on {', '.join(map(str, ports))}",
                allowed="the port used by the running cluster",
                remedy=f"Revert {PORT_PREFIX}{name}. This port cannot be changed on an existing cluster.",
            )


def _list_deployed_services(host: ClusterHost, facts: HostFacts) -> list[Service]:
    """Return the services of this cluster that are already deployed on the host, and whose ports the other members know."""
    name = host.settings.cluster_name
    names = ["etcd"] if any(one.populated and one.configured and one.owner == name for one in facts.etcd_dirs) else []
    names += ["postgresql", "patroni", "pgbackrest"] if name and facts.patroni_scope == name else []
    return [SERVICES[one] for one in names]


def _find_conflicting_listener(host: ClusterHost, facts: HostFacts, port: int, expected: str) -> str:
    """Describe the process that occupies a port on the host's address or on loopback, unless it is the expected one."""
    for listener in (one for one in facts.listeners if one.port == port and one.process):
        bound = parse_ip_address(listener.address)
        if bound and not (bound.is_unspecified or bound.is_loopback or bound == parse_ip_address(host.address)):
            continue
        # Patroni is written in Python, so its process name may be either patroni or python3.
        is_ours = listener.process.startswith((expected, "python3") if expected == "patroni" else expected)
        if is_ours and expected == "postgres" and listener.directory:
            is_ours = facts.patroni_real_dir == listener.directory
        if not is_ours:
            has_directory = listener.process == "postgres" and listener.directory
            return f"{listener.process} (in {listener.directory})" if has_directory else listener.process
    return ""


@rule("vip_is_host", "vip_network", "vip_not_ip", "vip_without_balancer")
def check_vip(cluster: Cluster) -> Iterator[Problem]:
    """Reject a virtual IP that is invalid, belongs to a host, or is outside the load balancer subnet."""
    for host in cluster.list_hosts("balancer") or cluster.list_hosts()[:1]:
        if host.settings.cluster_vip and (problem := _diagnose_vip(host.settings.cluster_vip, host, cluster)):
            yield problem


@rule("vip_peers")
def check_vrrp_peers_in_run(cluster: Cluster) -> Iterator[Problem]:
    """Reject a new balancer if --limit excludes its peers. Without their VRRP advertisements, it would also claim the virtual IP."""
    balancers = cluster.list_hosts("balancer")
    for host in balancers:
        if not host.facts or any(one.process in ("haproxy", "pgbouncer") for one in host.facts.listeners):
            continue
        down = host.settings.cluster_hosts_down
        excluded = ", ".join(other.name for other in balancers if not other.facts and other.name not in down)
        if excluded and host.settings.cluster_vip:
            yield Problem(
                hosts=(host.name,),
                subject="--limit",
                found=f"this load balancer is not running yet, and the run excludes {excluded}",
                allowed="a run that includes all running load balancers, to prevent two hosts from claiming the virtual IP",
                remedy=f"Add {excluded} to --limit, or remove --limit.",
            )


@probed_host_rule("address_in_use", "address_unchecked")
def check_address_unused(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a new host address on which another machine also answers, such as the host that is being replaced."""
    if others := sorted(set(facts.claims.get("address", ())).difference(facts.claims.get("own", ()))):
        yield Problem(
            rule="address_in_use",
            subject="cluster_address",
            found=f"{host.address}, on which another machine ({', '.join(others)}) also answers",
            allowed="an address that only this host uses",
            remedy="Shut down the other machine, or assign a free address to this host.",
        )
    if error := facts.claims.get("error"):
        yield Problem(
            rule="address_unchecked",
            subject="",
            found=f"cannot check whether another machine uses the cluster's addresses: {error}",
            allowed="a host that can send ARP or neighbor discovery requests (CAP_NET_RAW)",
            remedy="Verify manually that cluster_address and cluster_vip are not in use elsewhere.",
            warning=True,
        )


@rule("vip_in_use", "vip_keepalived")
def check_vip_unused(cluster: Cluster) -> Iterator[Problem]:
    """Reject a virtual IP that another machine answers on, and a keepalived that serves someone else."""
    balancers = cluster.list_hosts("balancer")
    claims = {host.name: host.facts.claims for host in balancers if host.facts}
    ours = {mac for found in claims.values() for mac in found.get("own", ())}
    # A connection does not show who accepted it, so it counts only if none of our load balancers can have the address.
    is_new = len(claims) == len(balancers) and all(found.get("keepalived") != "managed" for found in claims.values())
    for host in balancers:
        found, vip = claims.get(host.name, ResourceConflicts()), host.settings.cluster_vip
        others = ", ".join(sorted(set(found.get("vip", ())) - ours))
        # On a separate network, a load balancer that was not probed may not answer for its cluster address.
        if (
            host.settings.cluster_vip_interface
            and len(claims) < len(balancers)
            and found.get("keepalived") == "managed"
        ):
            others = ""
        if others or (is_new and found.get("vip_accepts")):
            yield _build_vip_problem(
                "vip_in_use",
                host,
                f"{vip}, on which another machine ({others or 'with an open PgBouncer port'}) already answers",
                "an address that is free or held by one of this cluster's load balancers",
            )
        if vip and found.get("keepalived") == "foreign":
            yield Problem(
                rule="vip_keepalived",
                hosts=(host.name,),
                subject="/etc/keepalived/keepalived.conf",
                found="a keepalived configuration that this collection did not write, and would replace",
                allowed="no other use of keepalived on a load balancer that has a virtual IP",
                remedy="Move its addresses to another host, then stop keepalived and delete the file.",
            )


@probed_host_rule("service_in_use")
def check_unmanaged_services(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a host on which a service that would be reconfigured already serves someone else."""
    for file in facts.claims.get("foreign", ()):
        if (group := "monitoring" if file.startswith("prometheus") else "balancer") in host.groups:
            yield Problem(
                subject=f"/etc/{file}",
                found="a configuration that this collection did not write, and would replace",
                allowed=f"no other use of this service on a host in the {group} group",
                remedy="Use another host. To take over the service, add this rule to preflight_skip_rules.",
            )


def _diagnose_vip(text: str, host: ClusterHost, cluster: Cluster) -> Problem | None:
    """Return the first problem, or None if the virtual IP is usable."""
    vip = parse_ip_address(text)
    if vip is None:
        return _build_vip_problem("vip_not_ip", host, repr(text), "an IPv4 or IPv6 address without a prefix length")
    if not host.is_in_group("balancer"):
        found = f"{vip}, but the balancer group is empty"
        allowed = "at least one load balancer to hold the virtual IP"
        return _build_vip_problem("vip_without_balancer", host, found, allowed)
    if owners := [other.name for other in cluster.list_hosts() if parse_ip_address(other.address) == vip]:
        found = f"{vip}, the address of {', '.join(owners)}"
        return _build_vip_problem("vip_is_host", host, found, "an address not assigned to any host")
    network = _find_host_subnet(host)
    if network and vip not in network:
        found = f"{vip} outside {network}"
        return _build_vip_problem("vip_network", host, found, "an address inside the load balancer subnet")
    if network and network.num_addresses > 2 and vip in (network[0], *include_if(vip.version == 4, network[-1])):
        found = f"{vip}, reserved in {network}"
        return _build_vip_problem("vip_network", host, found, "a usable host address in the network")
    return None


def _find_host_subnet(host: ClusterHost) -> Network | None:
    """Return a host's network, using the probed interface's prefix length or, failing that, the declared one."""
    address = parse_ip_address(host.address)
    if address is None:
        return None
    prefix = host.settings.cluster_vip_prefix
    if host.facts is not None:
        for item in host.facts.interfaces:
            if parse_ip_address(item.address) == address:
                prefix = item.prefix
    if not 0 <= prefix <= address.max_prefixlen:
        return None
    return ipaddress.ip_network(f"{address}/{prefix}", strict=False)


def _build_vip_problem(rule: str, host: ClusterHost, found: str, allowed: str) -> Problem:
    return Problem(
        rule=rule,
        hosts=(host.name,),
        subject="cluster_vip",
        found=found,
        allowed=allowed,
        remedy="Set cluster_vip to a free address in the load balancer subnet, or leave it empty to disable the virtual IP.",
    )
