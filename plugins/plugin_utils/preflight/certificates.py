# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for certificates: reserved client names and separation of the internal and client CAs. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ...module_utils import reserved_users
from ..model.cluster import Cluster, ClusterHost, get_entry_names
from .rule import Problem, host_rule, rule

# Services that identify hosts by certificate name.
SERVICE_PREFIXES = ("backup-", "monitoring-", "pgbackrest-")
# etcd uses the certificate name as the user name, and PostgreSQL compares the two.
_USERS = reserved_users.POSTGRESQL | {"root", "patroni", "patroni-rotating"}


def find_client_name_conflict(name: str, hosts: Collection[str]) -> str:
    """Return the reason why a name is not available for a client certificate, or an empty string.

    hosts lists the inventory host names.
    """
    if name in _USERS:
        return "reserved for a system user"
    if name in hosts:
        return "already used for host certificates"
    if name.startswith(SERVICE_PREFIXES):
        return "reserved for service certificates"
    return ""


@rule("client_name")
def check_client_names(cluster: Cluster) -> Iterator[Problem]:
    """Reject client certificates that could be used to impersonate a member."""
    found: dict[str, list[str]] = {}
    for host in cluster.list_hosts():
        for name in get_entry_names(host.settings.declared_objects.tls_clients):
            found.setdefault(name, []).append(host.name)
    for name, places in sorted(found.items()):
        conflict = find_client_name_conflict(name, cluster.hosts)
        if conflict:
            yield Problem(
                hosts=tuple(places),
                subject="tls_clients",
                found=f"the name {name!r} is {conflict}",
                allowed="a name that does not match a hostname or system user, and does not start with "
                + ", ".join(SERVICE_PREFIXES),
                remedy="Choose a different name for the application.",
            )


@host_rule("ca_not_separate")
def check_separate_cas(host: ClusterHost) -> Iterator[Problem]:
    """Reject identical internal and client CAs, which would let any application authenticate as a member."""
    if (
        host.settings.tls_provider == "own"
        and host.controller.ca_digests
        and host.controller.ca_digests == host.controller.client_ca_digests
    ):
        yield Problem(
            subject="tls_dir",
            found=f"ca.crt and clients-ca.crt in {host.settings.tls_dir} contain the same certificates",
            allowed="separate CAs for members and clients",
            remedy="Put the CA for application certificates in clients-ca.crt and the CA for host certificates in ca.crt.",
        )


@host_rule("valkey_bus_open", groups=["valkey"])
def check_valkey_bus_exposure(host: ClusterHost) -> Iterator[Problem]:
    """Reject Valkey bus ports that clients can reach, because the bus authenticates by certificate only."""
    is_cluster = host.settings.valkey_mode == "cluster"
    if is_cluster and host.settings.valkey_client_certificates and not host.settings.host_firewall:
        yield Problem(
            subject="valkey_client_certificates",
            found="client certificates are enabled, so any client with a certificate can connect to the cluster bus",
            allowed="false, unless host_firewall restricts access to the cluster bus ports",
            remedy="Set host_firewall to true, or set valkey_client_certificates to false to use passwords over verified TLS.",
        )
