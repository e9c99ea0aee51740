# SPDX-License-Identifier: Apache-2.0
"""Wake the other members when this host's Patroni member becomes the leader, and move etcd leadership off this host.

Losing the etcd leader resets all etcd leases, so failover takes an extra ttl if one host is both the primary and the etcd leader.
The other members are woken because a member that lost the leader race may not start replicating until its next HA cycle, blocking commits.

Patroni's callback triggers this script through a path unit, and a timer covers later etcd elections. It runs as root, because etcd 3.5.28
and later allow only the etcd root user to query and transfer leadership.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import (
    EtcdClient,
    EtcdConnectionOptions,
    EtcdError,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.leadership import transfer_leadership
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import poll
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent, ha_loop
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import parse_cluster
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import (
    PatroniClient,
    PatroniError,
    UntrustedCertificateError,
)

PASSWORD = "/etc/holdfast/etcd-root-password"
# Created by the callback during promotion, possibly before Patroni's REST API reports the new role.
TRIGGER = "/run/postgresql/holdfast-primary"
TRIGGER_SECONDS = 10
REQUEST_SECONDS = 2.0
PAUSE_SECONDS = 0.5


def is_patroni_leader(patroni: PatroniClient, wait: float) -> bool:
    """Return whether this member holds the leader lock or acquires it within `wait` seconds. Raises PatroniError."""
    for _attempt in poll(wait, PAUSE_SECONDS):
        try:
            patroni.get("/leader")
            return True
        except UntrustedCertificateError:
            raise
        except PatroniError as error:
            # No response means that Patroni is not running, so this host is not the leader.
            if error.status not in (None, 503):
                raise
    return False


def wake_patroni_peers(config: Mapping[str, Any]) -> None:
    """Wake the other Patroni members. Raises PatroniError or OperationError if the member list cannot be retrieved."""
    patroni = agent.create_patroni_client(config, REQUEST_SECONDS)
    patch = ha_loop.build_noop_patch(patroni.get("/config"))
    urls = [member.api_url.removesuffix("/patroni") for member in parse_cluster(patroni.get("/cluster")).members]
    peers = [agent.create_patroni_client(config, REQUEST_SECONDS, url) for url in urls if url and url != patroni.url]
    ha_loop.trigger_ha_loops(peers, patch)


def connect_to_etcd(host: str, store: Mapping[str, Any], password: str) -> EtcdClient:
    """Log in to one etcd member as root, because auth tokens are specific to each member. Raises EtcdError."""
    url = f"{store.get('protocol', 'https')}://{host}"
    client = EtcdClient(
        EtcdConnectionOptions((url,), store["cacert"], store["cert"], "root", password, REQUEST_SECONDS)
    )
    client.log_in()
    return client


def move_etcd_leadership(config: Mapping[str, Any], password: str) -> str:
    """Transfer etcd leadership if this host is the leader. Return a log message, or an empty string if nothing changed.

    Raises EtcdError, or OperationError if leadership cannot be transferred.
    """
    store = config["etcd3"]
    own_address = agent.strip_port(config["restapi"]["connect_address"])
    own = next((host for host in store["hosts"] if agent.strip_port(host) == own_address), None)
    # The host's own member is also listed under the loopback address.
    others = {agent.strip_port(host) for host in store["hosts"]} - {own_address, "127.0.0.1"}
    if own is None or not others:
        return ""
    target = transfer_leadership(lambda host: connect_to_etcd(host, store, password), own, store["hosts"])
    return f"moved etcd leadership from {own} to {target}" if target else ""


def main() -> int:
    """Run the script and return the exit status."""
    triggered = os.path.lexists(TRIGGER)
    if triggered:
        os.unlink(TRIGGER)
    with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
        config = yaml.safe_load(stream)
    try:
        if not is_patroni_leader(
            agent.create_patroni_client(config, REQUEST_SECONDS), TRIGGER_SECONDS if triggered else 0
        ):
            return 0
        if triggered:
            wake_patroni_peers(config)
        with open(PASSWORD, encoding="utf-8") as stream:
            done = move_etcd_leadership(config, stream.read().strip())
    except (EtcdError, PatroniError, OperationError, OSError) as error:
        print(f"cannot move etcd leadership off this host: {error}", file=sys.stderr)
        return 1
    if done:
        print(done)
    return 0
