# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Access to Patroni's configuration, etcd keys and REST API for the agents on PostgreSQL hosts."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from ..errors import OperationError
from ..etcd.client import EtcdClient, EtcdConnectionOptions
from ..etcd.keys import Keyspace
from .cluster import PatroniCluster, is_synchronous_mode_on, parse_cluster
from .rest import PatroniClient, PatroniError, get_api_credentials

CONFIG_PATH = "/etc/patroni/config.yml"
LEADER = "leader"
MEMBERS = "members/"


@dataclass(frozen=True)
class MemberClusterView:
    """One member's view of the cluster, including whether synchronous mode is enabled."""

    cluster: PatroniCluster
    is_synchronous_mode: bool


def connect_to_etcd_keyspace(config: Mapping[str, Any], timeout: float) -> Keyspace:
    """Connect to Patroni's etcd keyspace with its credentials, trying the local etcd member first. Raises EtcdError."""
    store = config["etcd3"]
    own = strip_port(config["restapi"]["connect_address"])
    hosts = sorted(store["hosts"], key=lambda host: strip_port(host) != own)
    client = EtcdClient(
        EtcdConnectionOptions(
            tuple(f"{store.get('protocol', 'https')}://{host}" for host in hosts),
            store["cacert"],
            store["cert"],
            store["username"],
            store["password"],
            timeout,
        )
    )
    client.log_in()
    return Keyspace(client, f"{config['namespace'].rstrip('/')}/{config['scope']}/")


def create_patroni_client(config: Mapping[str, Any], timeout: float, url: str = "") -> PatroniClient:
    """Return a client that may make changes on the local member, or on the one at `url`. Raises PatroniError."""
    rest = config["restapi"]
    url = url or f"https://{rest['connect_address']}"
    return PatroniClient(url, rest["cafile"], rest["certfile"], timeout, login=get_api_credentials(config))


def strip_port(host: str) -> str:
    """Return HOST:PORT without its port."""
    return host.rpartition(":")[0]


def read_api_urls(keys: Keyspace) -> dict[str, str]:
    """Return each member's REST API URL. Raises EtcdError."""
    found = {name: json.loads(entry.value) for name, entry in keys.get_by_prefix(MEMBERS).items()}
    return {name: member.get("api_url", "").removesuffix("/patroni") for name, member in sorted(found.items())}


def fetch_cluster_view(config: Mapping[str, Any], urls: Iterable[str], timeout: float) -> MemberClusterView:
    """Return the cluster view of the first member to respond. Raises PatroniError with the last error if none does."""
    rest = config["restapi"]
    problem: Exception | None = None
    for url in urls:
        try:
            client = PatroniClient(url, rest["cafile"], rest["certfile"], timeout)
            return MemberClusterView(
                parse_cluster(client.get("/cluster")), is_synchronous_mode_on(client.get("/config"))
            )
        except (PatroniError, OperationError) as error:
            problem = error
    raise PatroniError(
        "/cluster",
        f"no other member responded ({problem or 'none found'})",
        "Check that the other members are running and reachable",
    )
