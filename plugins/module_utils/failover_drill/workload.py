# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Write unique values through the clients' endpoints, and record every attempt."""

from __future__ import annotations

import hmac
import itertools
import json
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Any, BinaryIO
from uuid import uuid4

from ..backup.valkey.backup_run import query_topology
from ..backup.valkey.restore_planning import compute_hash_slot
from ..errors import OperationError
from ..host import polling
from ..postgresql.client import Connection, SqlClient, build_tls_parameters
from ..valkey.connection import Client, ClientPool, Endpoint, ValkeyError, parse_connection_options, raise_on_error
from ..valkey.node_options import parse_endpoints
from ..valkey.topology import ClusterView
from .checker import Operation, Outcome

# The name of the PostgreSQL role and schema, and the prefix of the Valkey keys.
NAME = "holdfast_failover_drill"
PAUSE_SECONDS = 0.1
# If the controller is lost, the writers stop after this time, and the Valkey keys expire as much later.
LIFETIME_SECONDS = 1800
# The fault tests use the same timeouts. A client that waits for a response sends nothing, so only keepalives detect a lost balancer.
LIBPQ_TIMEOUTS = {
    "connect_timeout": 5,
    "tcp_user_timeout": 10_000,
    "keepalives_idle": 2,
    "keepalives_interval": 2,
    "keepalives_count": 3,
}


class PostgresqlSet:
    """A connection to the drill's table. Methods raise OperationError."""

    def __init__(self, connection: Connection) -> None:
        self._connection, self.close = connection, connection.close

    def add(self, value: str) -> None:
        """Commit a value."""
        self._connection.execute(f"INSERT INTO {NAME}.writes VALUES (%s)", value)

    def read(self) -> list[str]:
        """Return all values."""
        return self._connection.fetch_column(f"SELECT value FROM {NAME}.writes")


class ValkeySet:
    """A connection to the drill's key in one shard. Methods raise ValkeyError."""

    def __init__(self, client: Client, key: str) -> None:
        self._client, self._key, self.close = client, key, client.close

    def add(self, value: str) -> None:
        """Add a value without WAIT, and renew the key's expiration time."""
        replies = self._client.run_pipeline([("SADD", self._key, value), ("EXPIRE", self._key, LIFETIME_SECONDS)])
        raise_on_error(replies[0])

    def read(self) -> list[str]:
        """Return all values."""
        return self._client.run_command("SMEMBERS", self._key)

    def delete(self) -> int:
        """Delete the key, and return 1 if it existed."""
        return self._client.run_command("UNLINK", self._key)


@dataclass(frozen=True)
class Route:
    """A way to reach the drill's data. Each call of `connect` tries the next address."""

    name: str
    connect: Callable[[], PostgresqlSet | ValkeySet]
    shard: int = -1


def list_routes(params: Mapping[str, Any]) -> list[Route]:
    """Return the routes for the options of the _failover_drill module. Raises OperationError and ValkeyError."""
    routes = []
    for name, addresses in params["routes"].items():
        endpoints = parse_endpoints(addresses)
        if name == "valkey":
            for shard, key in enumerate(list_shard_keys(query_valkey_topology(params))):
                routes.append(Route(name, partial(_connect_to_shard, params, key), shard))
        else:
            connect = _connect_to_valkey_proxy if params["engine"] == "valkey" else _connect_to_postgresql
            routes.append(Route(name, partial(connect, params, itertools.cycle(endpoints))))
    return routes


def derive_password(params: Mapping[str, Any]) -> str:
    """Return the password of the drill's role, which every host can derive from a secret that it already has."""
    return hmac.digest(params["password"].encode(), NAME.encode(), "sha256").hex()


def _connect_to_postgresql(params: Mapping[str, Any], endpoints: Iterator[Endpoint]) -> PostgresqlSet:
    parameters = {**build_tls_parameters(params), **LIBPQ_TIMEOUTS}
    client = SqlClient(*next(endpoints), NAME, derive_password(params), parameters, settings=None, timeout=60)
    return PostgresqlSet(client.connect())


def _connect_to_valkey_proxy(params: Mapping[str, Any], endpoints: Iterator[Endpoint]) -> ValkeySet:
    return ValkeySet(Client(next(endpoints), parse_connection_options(params)), f"{NAME}:0")


def _connect_to_shard(params: Mapping[str, Any], key: str) -> ValkeySet:
    view = query_valkey_topology(params)
    if not (owner := view.slot_owners.get(compute_hash_slot(key.encode()))):
        raise OperationError(f"The slot of {key} has no owner")
    primary = view.nodes_by_id[owner]
    return ValkeySet(Client(Endpoint(primary.address, primary.port), parse_connection_options(params)), key)


def query_valkey_topology(params: Mapping[str, Any]) -> ClusterView:
    """Return the topology according to the first node that responds, or to the Sentinels. Raises OperationError and ValkeyError."""
    with ClientPool(parse_connection_options(params)) as clients:
        return query_topology(clients, parse_endpoints(params["routes"]["valkey"]))[0]


def list_shard_keys(view: ClusterView) -> list[str]:
    """Return one key for each shard. The keys depend only on the slot assignment, which a failover does not change."""
    keys: dict[str | None, str] = {}
    candidates = (f"{NAME}:{number}" for number in itertools.count())
    while not all(primary.id in keys for primary in view.primaries):
        key = next(candidates)
        keys.setdefault(view.slot_owners.get(compute_hash_slot(key.encode())), key)
    return list(keys.values())


def delete_keys(params: Mapping[str, Any]) -> bool:
    """Delete the drill's Valkey keys, and return whether there were any. Raises OperationError and ValkeyError."""
    deleted = 0
    for key in list_shard_keys(query_valkey_topology(params)):
        with closing(_connect_to_shard(params, key)) as stored:
            deleted += stored.delete()
    return deleted > 0


def write_values(route: Route, history: BinaryIO) -> None:
    """Write unique values and record each attempt, until the history file is deleted or the lifetime ends."""
    connection = None
    for _attempt in polling.poll(LIFETIME_SECONDS, PAUSE_SECONDS):
        if not os.fstat(history.fileno()).st_nlink:
            return
        value, start, problem = uuid4().hex, polling.clock.now(), ""
        try:
            connection = connection or route.connect()
            connection.add(value)
        except (OperationError, ValkeyError) as error:
            problem = str(error)
            if connection:
                connection.close()
            connection = None
        history.write(
            json.dumps([route.name, route.shard, value, start, polling.clock.now(), problem]).encode() + b"\n"
        )


def read_history(path: str) -> list[Operation]:
    """Return the attempts that write_values has completely recorded, in the order in which they ended. Raises OSError."""
    operations = []
    with open(path, encoding="utf-8") as stream:
        for route, shard, value, start, end, problem in (json.loads(line) for line in stream if line.endswith("\n")):
            outcome = Outcome.UNKNOWN if problem else Outcome.ACKNOWLEDGED
            operations.append(
                Operation("", "set", route, "write", "", value, start, end, outcome, None, problem, shard)
            )
    return operations
