# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query a group's servers, Sentinels and load balancers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from typing import TypeVar

from .connection import Client, ClientPool, ConnectionOptions, Endpoint, UnreachableError, ValkeyError
from .replication import SentinelGroup, SentinelState
from .topology import ServerInfo, parse_info, parse_pairs, parse_server_info

Reply = TypeVar("Reply")
# A load balancer stalls new connections while no primary is available.
ROUTE_SECONDS = 2.0


def query_sentinel_group(
    clients: ClientPool, nodes: Sequence[Endpoint], *, skip: Iterable[Endpoint] = ()
) -> SentinelGroup:
    """Return the state of a group. skip lists the endpoints of servers and Sentinels that are not worth waiting for."""
    skipped = set(skip)
    with ThreadPoolExecutor(2 * len(nodes)) as pool:
        server_queries = {
            node: pool.submit(_try_query_endpoint, clients, node, _query_server)
            for node in nodes
            if node not in skipped
        }
        sentinel_endpoints = {node: get_sentinel_endpoint(node, clients.options) for node in nodes}
        sentinel_queries = {
            node: pool.submit(_try_query_endpoint, clients, one, _query_sentinel)
            for node, one in sentinel_endpoints.items()
            if one not in skipped
        }
    servers = {node: future.result() for node, future in server_queries.items()}
    sentinels = {node: future.result() for node, future in sentinel_queries.items()}
    return SentinelGroup(
        nodes,
        {node: one for node, one in servers.items() if isinstance(one, ServerInfo)},
        {node: one for node, one in sentinels.items() if isinstance(one, SentinelState)},
        {node: one for node, one in servers.items() if isinstance(one, str)},
        {node: one for node, one in sentinels.items() if isinstance(one, str)},
    )


def get_sentinel_endpoint(node: Endpoint, options: ConnectionOptions) -> Endpoint:
    """Return the endpoint of the Sentinel on a server's host."""
    return Endpoint(node.address, options.sentinel_port)


def probe_load_balancers(balancers: Sequence[Endpoint], options: ConnectionOptions) -> dict[Endpoint, ServerInfo | str]:
    """Map each load balancer to the server that a new connection reaches, or to an error."""

    def probe_balancer(balancer: Endpoint) -> ServerInfo | str:
        try:
            with closing(Client(balancer, replace(options, timeout=ROUTE_SECONDS))) as client:
                return _query_server(client)
        except ValkeyError as error:
            return error.problem

    with ThreadPoolExecutor() as pool:
        return dict(zip(balancers, pool.map(probe_balancer, balancers), strict=True))


def _try_query_endpoint(clients: ClientPool, endpoint: Endpoint, read: Callable[[Client], Reply]) -> Reply | str:
    try:
        client = clients.get_client(endpoint)
        try:
            return read(client)
        except UnreachableError:
            # Sentinel closes all client connections of a server whose role it changes.
            clients.disconnect(endpoint)
            return read(clients.get_client(endpoint))
    except ValkeyError as error:
        clients.disconnect(endpoint)
        return error.problem


def _query_server(client: Client) -> ServerInfo:
    return parse_server_info(client.run_command("INFO"))


def _query_sentinel(client: Client) -> SentinelState:
    def query_sentinel_list(*words: str) -> list[dict[str, str]]:
        return [parse_pairs(one) for one in client.run_command("SENTINEL", *words)]

    if len(monitored := query_sentinel_list("MASTERS")) != 1:
        raise ValkeyError(client.endpoint, f"expected one monitored primary, found {len(monitored)}")
    name = monitored[0]["name"]
    # During a failover, only this command already returns the promoted replica.
    address, port = client.run_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
    replicas, peers = query_sentinel_list("REPLICAS", name), query_sentinel_list("SENTINELS", name)
    return SentinelState(
        name=name,
        primary=Endpoint(address, int(port)),
        epoch=int(monitored[0]["config-epoch"]),
        flags=frozenset(monitored[0]["flags"].split(",")),
        candidates=frozenset(
            Endpoint(one["ip"], int(one["port"]))
            for one in replicas
            if one["flags"] == "slave" and one["runid"] and one["slave-priority"] != "0"
        ),
        pending_demotions=frozenset(
            Endpoint(one["ip"], int(one["port"])) for one in replicas if one["role-reported"] == "master"
        ),
        peers=len(peers),
        reachable_peers=sum({"s_down", "disconnected"}.isdisjoint(one["flags"].split(",")) for one in peers),
        uptime=int(parse_info(client.run_command("INFO", "server"))["uptime_in_seconds"]),
    )
