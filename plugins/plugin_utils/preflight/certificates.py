# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about certificates: whose names clients may not have, and what keeps the two authorities apart. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from ...module_utils import own_users
from .model import Inventory, Problem, rule

# RFC 5280, ub-common-name: 64 characters at most. They are names of files, too.
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}")
# Services that tell hosts by the name in their certificate.
SERVICE_PREFIXES = ("backup-", "monitoring-", "pgbackrest-")
# etcd takes the name in a certificate for a user's, PostgreSQL compares the two.
_USERS = own_users.POSTGRESQL | {"root", "patroni", "patroni-rotating"}


def fault_of_client(name: str, hosts: Collection[str]) -> str:
    """Return why no application's certificate may have this name, or nothing.

    Parameters: hosts, names of the inventory's hosts.
    """
    if not _NAME.fullmatch(name):
        return "other characters than letters, digits, -, _ and ., or more than 64"
    if name in _USERS:
        return "the name of a user of the collection's own"
    if name in hosts:
        return "the name of a host, whose certificates have it"
    if name.startswith(SERVICE_PREFIXES):
        return "a name by which a service knows hosts"
    return ""


@rule("client_name", reads=("tls_clients",))
def client_names(inventory: Inventory) -> Iterator[Problem]:
    """Refuse applications whose certificate would speak for a member."""
    hosts = {host.name for host in inventory.hosts}
    found: dict[str, list[str]] = {}
    for host in inventory.stack:
        clients = host.value("tls_clients", [])
        for client in clients if isinstance(clients, list) else []:
            if isinstance(client, Mapping) and client.get("name") is not None:
                found.setdefault(str(client["name"]), []).append(host.name)
    for name, places in sorted(found.items()):
        fault = fault_of_client(name, hosts)
        if fault:
            yield Problem(
                rule="client_name",
                hosts=tuple(places),
                subject="tls_clients",
                found=f"the name {name!r}: {fault}",
                allowed="letters, digits, -, _ and .; no name of a host, of a system user, or that begins with "
                + ", ".join(SERVICE_PREFIXES),
                remedy="choose another name for the application",
            )


@rule("one_authority", reads=("tls_folder", "tls_provider"))
def one_authority(inventory: Inventory) -> Iterator[Problem]:
    """Refuse one authority under two names: every application's certificate would open the members' doors."""
    for host in inventory.stack:
        if host.value("tls_provider") == "own" and host.authorities and host.authorities == host.client_authorities:
            yield Problem(
                rule="one_authority",
                hosts=(host.name,),
                subject="tls_folder",
                found=f"the same certificates in ca.crt and clients-ca.crt of {host.value('tls_folder')}",
                allowed="an authority for members and another one for clients",
                remedy="put the authority that signs for applications into clients-ca.crt, the one that signs for hosts into ca.crt",
            )


@rule("valkey_bus_open", reads=("host_firewall", "valkey_client_certificates"))
def valkey_bus(inventory: Inventory) -> Iterator[Problem]:
    """Refuse Valkey's bus ports open to clients' certificates, which are all that the bus asks for."""
    for host in inventory.members("valkey") if inventory.valkey_mode == "cluster" else ():
        if host.value("valkey_client_certificates") is True and not host.value("host_firewall"):
            yield Problem(
                rule="valkey_bus_open",
                hosts=(host.name,),
                subject="valkey_client_certificates",
                found="certificates demanded of clients, and bus ports that any of them can reach",
                allowed="true only with host_firewall, which opens the bus ports to members alone",
                remedy="set host_firewall to true, or leave valkey_client_certificates false: clients log in by password over verified TLS",
            )
