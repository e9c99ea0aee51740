# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query a group's servers, Sentinels and load balancers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from typing import TypeVar

from .connection import Client, Endpoint, Fleet, Options, UnreachableError, ValkeyError
from .replication import Group, Sentinel
from .topology import Server, parse_info, parse_server

Answer = TypeVar("Answer")
# A load balancer stalls new connections while no primary is available.
ROUTE_SECONDS = 2.0


def observe(fleet: Fleet, nodes: Sequence[Endpoint], *, skip: Iterable[Endpoint] = ()) -> Group:
    """Return the state of a group. skip lists the endpoints of servers and Sentinels that are not worth waiting for."""
    silent = set(skip)
    with ThreadPoolExecutor(2 * len(nodes)) as pool:
        asked = {node: pool.submit(_query, fleet, node, _server) for node in nodes if node not in silent}
        watching = {node: sentinel_of(node, fleet.options) for node in nodes}
        voting = {
            node: pool.submit(_query, fleet, one, _sentinel) for node, one in watching.items() if one not in silent
        }
    servers = {node: future.result() for node, future in asked.items()}
    sentinels = {node: future.result() for node, future in voting.items()}
    return Group(
        nodes,
        {node: one for node, one in servers.items() if isinstance(one, Server)},
        {node: one for node, one in sentinels.items() if isinstance(one, Sentinel)},
        {node: one for node, one in servers.items() if isinstance(one, str)},
        {node: one for node, one in sentinels.items() if isinstance(one, str)},
    )


def sentinel_of(node: Endpoint, options: Options) -> Endpoint:
    """Return the endpoint of the Sentinel on a server's host."""
    return Endpoint(node.address, options.sentinel_port)


def routes(balancers: Sequence[Endpoint], options: Options) -> dict[Endpoint, Server | str]:
    """Map each load balancer to the server that a new connection reaches, or to an error."""

    def route(balancer: Endpoint) -> Server | str:
        try:
            with closing(Client(balancer, replace(options, timeout=ROUTE_SECONDS))) as client:
                return _server(client)
        except ValkeyError as error:
            return error.problem

    with ThreadPoolExecutor() as pool:
        return dict(zip(balancers, pool.map(route, balancers), strict=True))


def _query(fleet: Fleet, endpoint: Endpoint, read: Callable[[Client], Answer]) -> Answer | str:
    try:
        client = fleet.client(endpoint)
        try:
            return read(client)
        except UnreachableError:
            # Sentinel closes all client connections of a server whose role it changes.
            fleet.drop(endpoint)
            return read(fleet.client(endpoint))
    except ValkeyError as error:
        fleet.drop(endpoint)
        return error.problem


def _server(client: Client) -> Server:
    return parse_server(client.call("INFO"))


def _sentinel(client: Client) -> Sentinel:
    def listed(*words: str) -> list[dict[str, str]]:
        return [dict(zip(one[::2], one[1::2], strict=True)) for one in client.call("SENTINEL", *words)]

    if len(monitored := listed("MASTERS")) != 1:
        raise ValkeyError(client.endpoint, f"expected one monitored primary, found {len(monitored)}")
    name = monitored[0]["name"]
    # During a failover, only this command already returns the promoted replica.
    address, port = client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
    replicas, peers = listed("REPLICAS", name), listed("SENTINELS", name)
    return Sentinel(
        name=name,
        primary=Endpoint(address, int(port)),
        epoch=int(monitored[0]["config-epoch"]),
        flags=frozenset(monitored[0]["flags"].split(",")),
        candidates=frozenset(
            Endpoint(one["ip"], int(one["port"]))
            for one in replicas
            if one["flags"] == "slave" and one["runid"] and one["slave-priority"] != "0"
        ),
        undemoted=frozenset(
            Endpoint(one["ip"], int(one["port"])) for one in replicas if one["role-reported"] == "master"
        ),
        peers=len(peers),
        connected=sum({"s_down", "disconnected"}.isdisjoint(one["flags"].split(",")) for one in peers),
        uptime=int(parse_info(client.call("INFO", "server"))["uptime_in_seconds"]),
    )
