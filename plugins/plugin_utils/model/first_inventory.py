# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The inventory and the ansible.cfg that init.yml writes for a list of hosts. No I/O."""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ...module_utils.errors import OperationError
from ...module_utils.formatting import format_count
from ...module_utils.health import FAILOVER_HOSTS
from ..grammar.definitions import HOST
from .facts import HostFacts, InterfaceAddress

# Valkey's memory can double during a snapshot. With shared_buffers at a quarter of PostgreSQL's share, the peak stays well below the total.
POSTGRESQL_SHARE, VALKEY_SHARE = 0.5, 0.2
MAX_BALANCERS = 5
HostVariables = Mapping[str, str | int]
# Outside the inventory, so that it is not committed or copied together with the encrypted secrets.
PASSPHRASE_FILE = "~/.ansible/holdfast/{}.passphrase"
CONFIG = """\
[defaults]
inventory = inventory.yml
forks = 20
# Otherwise, a compromised host could override its inventory variables. Use ansible_facts.NAME in your own tasks.
inject_facts_as_vars = False
interpreter_python = /usr/bin/python3
stdout_callback = holdfast.persistence.readable
callback_result_format = yaml
vault_password_file = {passphrase}
{key}
[inventory]
# The playbooks also name groups that this inventory does not need.
host_pattern_mismatch = ignore

[connection]
pipelining = True
{password}"""
INVENTORY = """\
---
# Keep this file in version control, and run `ansible-playbook holdfast.persistence.site` after each change.
# Passwords and certificates are kept encrypted on the hosts. Back up the vault_password_file that ansible.cfg names.
all:
  vars:
{user}    # The name cannot be changed after the deployment.
    cluster_name: {name}
    # An unused address in the hosts' network. With it, clients keep one address when hosts fail or are added.
{vip}
    # Each application gets a user, its databases, a Valkey user and a certificate. endpoints.yml writes its connection settings.
    applications:
      - {{name: app, databases: [app], valkey: true}}
    # Use `replication` for job queues and for clients without cluster support. The mode cannot be changed after the deployment.
    valkey_mode: cluster
    # Shares of {total} MiB of memory: PostgreSQL's in MiB, and Valkey's as a fraction.
    patroni_memory: {memory}
    valkey_memory_fraction: {fraction}
  children:
    # To grow, add hosts here. Automatic failover needs three.
    postgresql:
      hosts: &members
{members}
    balancer: {{hosts: {balancers}}}
    valkey: {{hosts: *members}}
    # etcd needs 1, 3 or 5 members.
    etcd: {{hosts: {etcd}}}
    # This host stores the backups. To keep a copy in object storage, set pgbackrest_repositories and backup_offsite.
    backup:
      hosts:
{backup}
"""


class Login(NamedTuple):
    """The connection options on the command line."""

    user: str | None = None
    key_file: str | None = None
    asks_sudo_password: bool | None = False


@dataclass(frozen=True)
class InventoryPlan:
    """The hosts with their variables, and their groups. memory is that of the smallest member in MiB. vip is in CIDR notation, or empty."""

    name: str
    hosts: Mapping[str, HostVariables]
    members: Sequence[str]
    etcd: Sequence[str]
    backup: str
    memory: int
    vip: str


def parse_hosts(entries: Sequence[str]) -> dict[str, HostVariables]:
    """Return the connection variables for each entry of init_hosts, by inventory name. Raises OperationError."""
    hosts: list[HostVariables] = []
    for entry in map(str.strip, entries):
        # An IPv6 address needs brackets only before a port.
        parts = None if HOST.test(entry) else re.fullmatch(r"\[?(.+?)\]?:(\d{1,5})", entry)
        address, port = (parts[1], int(parts[2])) if parts else (entry, 0)
        if not HOST.test(address):
            raise OperationError(
                f"init_hosts contains {entry!r}", "Expected an address or a name, optionally with :PORT"
            )
        is_local = address == "localhost" and not port
        more: HostVariables = {"ansible_connection": "local"} if is_local else {"ansible_port": port} if port else {}
        hosts.append({"ansible_host": address, **more})
    return {f"node{number}": variables for number, variables in enumerate(hosts, 1)}


def plan_inventory(
    hosts: Mapping[str, HostVariables], facts: Mapping[str, HostFacts], name: str, vip: str
) -> InventoryPlan:
    """Assign the hosts to groups, and choose their addresses. Raises OperationError."""
    if used := [str(hosts[host]["ansible_host"]) for host in hosts if facts[host].address]:
        raise OperationError(f"{', '.join(used)} already belongs to a cluster", "Use that cluster's inventory")
    chosen = {host: _choose_interface(str(hosts[host]["ansible_host"]), facts[host], facts.values()) for host in hosts}
    addresses = [one.address for one in chosen.values()]
    if repeated := sorted({address for address in addresses if addresses.count(address) > 1}):
        raise OperationError(
            f"Several entries of init_hosts have the address {', '.join(repeated)}", "List each host once"
        )
    names = list(hosts)
    members = names[:-1] if len(names) > FAILOVER_HOSTS else names
    network = _get_network(chosen[names[0]])
    if vip and (vip in addresses or ipaddress.ip_address(vip) not in network):
        raise OperationError(
            f"init_virtual_ip is {vip}",
            f"Choose an unused address in {network}, or set cluster_vip in the inventory later",
        )
    return InventoryPlan(
        name=name,
        hosts={
            host: {
                **hosts[host],
                **({} if one.address == hosts[host]["ansible_host"] else {"cluster_address": one.address}),
            }
            for host, one in chosen.items()
        },
        members=members,
        etcd=members[: max(size for size in (1, 3, 5) if size <= len(members))],
        backup=names[-1],
        memory=min(facts[host].memory_limit_mib or facts[host].memory_mib for host in members),
        vip=vip and f"{vip}/{network.prefixlen}",
    )


def _get_network(interface: InterfaceAddress) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    return ipaddress.ip_network(f"{interface.address}/{interface.prefix}", strict=False)


def _choose_interface(given: str, facts: HostFacts, everyone: Iterable[HostFacts]) -> InterfaceAddress:
    """Return the given address if the host has it. Behind NAT or a name, prefer an address in a network that most hosts share."""
    usable = [one for one in facts.interfaces if not (_get_network(one).is_loopback or _get_network(one).is_link_local)]
    if not usable:
        raise OperationError(f"{given} has no network address", "Configure its network first")
    # Bridges such as docker0 have the same address on every host, so only different addresses count.
    known = {ipaddress.ip_address(one.address) for other in everyone for one in other.interfaces}
    return max(
        usable,
        key=lambda one: (one.address == given, ":" not in one.address, sum(ip in _get_network(one) for ip in known)),
    )


def render_files(plan: InventoryPlan, login: Login) -> dict[str, str]:
    """Return the text of each file by name."""

    def render_host(name: str) -> str:
        pairs = ", ".join(f"{key}: {json.dumps(value)}" for key, value in plan.hosts[name].items())
        return f"        {name}: {{{pairs}}}"

    def render_group(names: Sequence[str]) -> str:
        return "*members" if names == plan.members else f"{{{', '.join(f'{name}: null' for name in names)}}}"

    address, _slash, prefix = plan.vip.partition("/")
    inventory = INVENTORY.format(
        user=f"    ansible_user: {json.dumps(login.user)}\n" if login.user else "",
        name=json.dumps(plan.name),
        vip=f'    cluster_vip: "{address}"\n    cluster_vip_prefix: {prefix}' if address else '    cluster_vip: ""',
        total=plan.memory,
        memory=int(plan.memory * POSTGRESQL_SHARE),
        fraction=VALKEY_SHARE,
        members="\n".join(map(render_host, plan.members)),
        etcd=render_group(plan.etcd),
        # More pools would exceed PostgreSQL's connection limit.
        balancers=render_group(plan.members[:MAX_BALANCERS]),
        backup=f"        {plan.backup}:" if plan.backup in plan.members else render_host(plan.backup),
    )
    config = CONFIG.format(
        passphrase=PASSPHRASE_FILE.format(plan.name),
        key=f"private_key_file = {login.key_file}\n" if login.key_file else "",
        password="\n[privilege_escalation]\nbecome_ask_pass = True\n" if login.asks_sudo_password else "",
    )
    return {"inventory.yml": inventory, "ansible.cfg": config}


def summarize(plan: InventoryPlan) -> str:
    """Say what the inventory describes and what to do next."""
    failover = "with" if len(plan.members) >= FAILOVER_HOSTS else "without"
    return (
        f"inventory.yml describes the cluster {plan.name} on {format_count(len(plan.members), 'host')}, {failover} automatic failover."
        f" Backups are stored on {plan.backup}. Keep a copy of {PASSPHRASE_FILE.format(plan.name)} in a password manager,"
        " because the cluster's secrets and backups cannot be read without it. Review the inventory,"
        " then run: ansible-playbook holdfast.persistence.site"
    )
