# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan for the `etcd` role. No I/O."""

from __future__ import annotations

from ..urls import format_url
from . import role_specs, secrets
from .cluster import Cluster, ClusterHost, Section, deduplicate
from .tls import ETCD_PEER_NAME

# During a password rotation, Patroni logs in as this user, which already has the new password.
# Changing the password of the active user would cause Patroni to lose the leader lock.
ROTATING_USER = "patroni-rotating"
NEXT_PASSWORD = "etcd_patroni.next"


def build_connection_options(cluster: Cluster, host: ClusterHost) -> Section:
    """Return a host's connection options for the etcd modules."""
    return {
        "endpoints": cluster.list_member_urls(host, "etcd", "etcd_client"),
        "username": "root",
        "password": secrets.build_password_ref("etcd_root"),
        **host.build_tls_options("etcd-client"),
    }


def build_patroni_credentials() -> Section:
    """Return Patroni's etcd user name and password."""
    rotating = {"username": ROTATING_USER, "password": secrets.build_generated_secret_ref(NEXT_PASSWORD)}
    return secrets.build_if_exists_ref(
        [NEXT_PASSWORD], rotating, {"username": "patroni", "password": secrets.build_password_ref("etcd_patroni")}
    )


def build_plan_section(cluster: Cluster, host: ClusterHost) -> Section:
    """Return the section. Non-members get only the connection options."""
    settings = host.settings
    # One of these is in force after an interrupted rotation, and until the role has applied a new value from the inventory.
    previous = [
        secrets.build_variable_ref("etcd_previous_root_passwords"),
        secrets.build_existing_secrets_ref("etcd_root.previous"),
    ]
    common: Section = {"connection": {**build_connection_options(cluster, host), "previous_passwords": previous}}
    if not host.is_in_group("etcd"):
        return common
    endpoints = cluster.list_member_urls(host, "etcd", "etcd_client")
    client_url = format_url(host.address, host.ports["etcd_client"])
    former = [address for name, address in cluster.former_addresses.items() if name in cluster.list_host_names("etcd")]
    users = secrets.build_variable_ref("etcd_users")
    rotating = [
        {**user, "name": ROTATING_USER, "password": secrets.build_generated_secret_ref(NEXT_PASSWORD)}
        for user in settings.etcd_users
        if user["name"] == "patroni"
    ]
    pem = host.locate_certificate("etcd.pem")
    return {
        **common,
        "certificate": pem,
        "client_url": client_url,
        "peer_url": format_url(host.address, host.ports["etcd_peer"]),
        "peers": dict(
            zip(cluster.list_host_names("etcd"), cluster.list_member_urls(host, "etcd", "etcd_peer"), strict=True)
        ),
        "other_endpoints": [endpoint for endpoint in endpoints if endpoint != client_url],
        "possible_endpoints": deduplicate(
            [*endpoints, *(format_url(address, host.ports["etcd_client"]) for address in former)]
        ),
        "profile": role_specs.load_timing_profiles()[settings.etcd_timing]["etcd"],
        "required_peer_name": settings.etcd_peer_name if settings.tls_provider == "own" else ETCD_PEER_NAME,
        "access": {
            "root_password": secrets.build_password_ref("etcd_root"),
            "users": secrets.build_if_exists_ref([NEXT_PASSWORD], [users, *rotating], users),
            "absent_users": secrets.build_if_exists_ref([NEXT_PASSWORD, "etcd_patroni.previous"], [], [ROTATING_USER]),
        },
        # The member's certificate is sufficient, because even a denied request confirms that the cluster has quorum.
        "health_check": [
            *("etcdctl", f"--cacert={host.locate_certificate('ca.crt')}", f"--cert={pem}", f"--key={pem}"),
            *(f"--endpoints={','.join(endpoints)}", "--command-timeout=5s", "endpoint", "health"),
        ],
    }
