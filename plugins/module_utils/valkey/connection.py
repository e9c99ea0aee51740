# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Shared connection options, and clients for one or many Valkey servers.

Uses the `valkey` library if it is installed and falls back to `redis`, which provides the same connection class.
"""

from __future__ import annotations

import socket
import ssl
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, fields
from typing import Any

from ..errors import OperationError
from .protocol import decode_reply
from .topology import ClusterView, Endpoint, parse_cluster_nodes

library: Any = None
LIBRARY_ERROR: str | None = None
try:
    import valkey

    library = valkey
except ImportError:
    try:
        import redis

        library = redis
    except ImportError:
        LIBRARY_ERROR = traceback.format_exc()

Command = Sequence[Any]

MAX_CONNECTING = 16
PIPELINE_CHUNK = 500
# Documented in the holdfast.persistence.valkey.sentinel fragment.
SENTINEL_ARGUMENTS = {"sentinel_port": {"type": "int", "default": 0}}


class ValkeyError(Exception):
    """A request to a server failed.

    endpoint: the server. problem: the error reply or failure reason. remedy: the suggested fix.
    """

    def __init__(self, endpoint: Endpoint, problem: str, remedy: str = "") -> None:
        super().__init__(f"{endpoint}: {problem}" + (f". {remedy}" if remedy else ""))
        self.endpoint = endpoint
        self.problem = problem
        self.remedy = remedy


class UnreachableError(ValkeyError):
    """The connection could not be established or was lost."""


class AuthenticationError(ValkeyError):
    """Authentication or TLS verification failed."""


class ReplyError(ValkeyError):
    """The server returned an error reply. code is the error prefix, such as ERR or CLUSTERDOWN."""

    def __init__(self, endpoint: Endpoint, command: Command, problem: str) -> None:
        super().__init__(endpoint, f"{_format_command_name(command)}: {problem}")
        self.code = problem.split(" ", 1)[0]


def _format_command_name(command: Command) -> str:
    """Return the command name without its arguments, which may be long or sensitive."""
    words = [str(word) for word in command[:2]]
    return " ".join(words if words[0].upper() in ("CLUSTER", "CONFIG", "ACL", "CLIENT") else words[:1])


@dataclass(frozen=True)
class ConnectionOptions:
    """Connection options.

    server_name: the name to verify certificates against instead of the address. timeout: connect and read timeout in seconds.
    sentinel_port: the port of the Sentinel on each server's host in replication mode, and 0 in cluster mode.
    ca_data: PEM certificates to trust, as an alternative to the file ca_cert.
    """

    username: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: bool = False
    ca_cert: str | None = None
    client_cert: str | None = None
    client_key: str | None = None
    server_name: str | None = None
    timeout: float = 10.0
    sentinel_port: int = 0
    ca_data: str | None = None

    @property
    def credentials(self) -> tuple[str, ...]:
        """The arguments of AUTH as the client library sends them, or none. A `nopass` user accepts the empty password."""
        if self.username:
            return self.username, self.password or ""
        return (self.password,) if self.password else ()

    @property
    def migrate_auth_arguments(self) -> tuple[str, ...]:
        """The arguments that make MIGRATE log in to the target with the same credentials."""
        return ("AUTH2" if self.username else "AUTH", *self.credentials) if self.credentials else ()


def build_argument_spec() -> dict[str, Any]:
    """Return the argument spec for the holdfast.persistence.valkey fragment, which excludes host and port."""
    return {
        "username": {"type": "str"},
        "password": {"type": "str", "no_log": True},
        "tls": {"type": "bool", "default": False},
        "ca_cert": {"type": "path"},
        "client_cert": {"type": "path"},
        "client_key": {"type": "path", "no_log": False},
        "server_name": {"type": "str"},
        "timeout": {"type": "float", "default": 10.0},
    }


def require_client_library() -> None:
    """Raise OperationError if no client library is installed."""
    if library is None:
        raise OperationError(
            "Neither the valkey nor the redis Python library is installed", "On Debian, install python3-redis."
        )


def build_server_argument_spec() -> dict[str, Any]:
    """Return the argument spec for the holdfast.persistence.valkey.server fragment."""
    return {"host": {"type": "str", "default": "127.0.0.1"}, "port": {"type": "int", "default": 6379}}


def parse_connection_options(params: Mapping[str, Any]) -> ConnectionOptions:
    """Build the connection options from module parameters or a helper's settings. Other keys are ignored."""
    return ConnectionOptions(**{one.name: params[one.name] for one in fields(ConnectionOptions) if one.name in params})


class Client:
    """A connection to one server. Replies are decoded to text unless noted otherwise, and failures raise ValkeyError."""

    def __init__(self, endpoint: Endpoint, options: ConnectionOptions) -> None:
        """Connect and log in. Raises UnreachableError or AuthenticationError."""
        self.endpoint = endpoint
        self._connection = _create_connection(endpoint, options)
        self._call_library(self._connection.connect)

    def _call_library(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Call the client library, and convert its exceptions to ValkeyError."""
        try:
            return function(*arguments)
        except Exception as error:
            if translated := _translate_error(self.endpoint, error):
                raise translated from error
            raise

    def close(self) -> None:
        """Close the connection."""
        self._connection.disconnect()

    def send(self, commands: Iterable[Command]) -> None:
        """Send commands without waiting for replies. Call receive once per command afterward. Raises UnreachableError."""
        self._call_library(self._connection.send_packed_command, self._connection.pack_commands(commands))

    def receive_raw(self) -> Any:
        """Read one reply without decoding it. An error reply is returned as a library exception.

        Raises UnreachableError.
        """
        return self._call_library(self._read_response)

    def _read_response(self) -> Any:
        try:
            return self._connection.read_response()
        except library.exceptions.ResponseError as error:
            return error

    def receive(self, command: Command) -> Any:
        """Read the reply to a previously sent command. An error reply is returned as a ReplyError. Raises UnreachableError."""
        reply = self.receive_raw()
        if isinstance(reply, Exception):
            return ReplyError(self.endpoint, command, str(reply))
        return decode_reply(reply)

    def run_command(self, *command: Any) -> Any:
        """Run one command and return its reply. Raises ReplyError, UnreachableError."""
        self.send([command])
        return raise_on_error(self.receive(command))

    def run_pipeline(self, commands: Sequence[Command]) -> list[Any]:
        """Run commands in a pipeline. Error replies are returned as ReplyError items. Raises UnreachableError."""
        replies: list[Any] = []
        for start in range(0, len(commands), PIPELINE_CHUNK):
            chunk = commands[start : start + PIPELINE_CHUNK]
            self.send(chunk)
            replies.extend(self.receive(command) for command in chunk)
        return replies

    def run_raw_pipeline(self, commands: Sequence[Command]) -> list[Any]:
        """Like run_pipeline, but send all commands at once and do not decode the replies."""
        self.send(commands)
        replies = ((command, self.receive_raw()) for command in commands)
        return [ReplyError(self.endpoint, c, str(r)) if isinstance(r, Exception) else r for c, r in replies]

    def query_cluster_view(self) -> ClusterView:
        """Return the server's view of the cluster. Raises ValkeyError, OperationError."""
        return parse_cluster_nodes(self.run_command("CLUSTER", "NODES"))


def raise_on_error(reply: Any) -> Any:
    """Return the reply, or raise it if it is a ReplyError."""
    if isinstance(reply, ReplyError):
        raise reply
    return reply


def _create_connection(endpoint: Endpoint, options: ConnectionOptions) -> Any:
    base: Any = library.connection.Connection

    # SSLConnection (valkey 6.2, redis 4 to 7) can only verify certificates against the host it connects to. It also trusts the system
    # CAs in addition to the configured one, and reloads them for every connection.
    def connect_with_tls(self: Any) -> ssl.SSLSocket:
        return start_tls(base._connect(self), self.host, options)

    kind = type("TlsConnection", (base,), {"_connect": connect_with_tls}) if options.tls else base
    return kind(
        host=endpoint.address,
        port=endpoint.port,
        username=options.username,
        password=options.password,
        socket_timeout=options.timeout,
        socket_connect_timeout=options.timeout,
    )


def start_tls(plain: socket.socket, address: str, options: ConnectionOptions) -> ssl.SSLSocket:
    """Perform the TLS handshake on a socket that is connected to address. Raises OSError."""
    context = ssl.create_default_context(cafile=options.ca_cert, cadata=options.ca_data)
    if options.client_cert:
        context.load_cert_chain(options.client_cert, options.client_key)
    return context.wrap_socket(plain, server_hostname=options.server_name or address)


def _translate_error(endpoint: Endpoint, error: BaseException) -> ValkeyError | None:
    exceptions = library.exceptions
    problem = str(error)
    if isinstance(error, exceptions.AuthenticationError) or "WRONGPASS" in problem or "NOAUTH" in problem:
        return AuthenticationError(
            endpoint, f"authentication failed: {problem.rstrip('.')}", "Check the username and password."
        )
    if isinstance(error, (ssl.SSLError, exceptions.ConnectionError)) and _is_tls_error(error):
        return AuthenticationError(
            endpoint, f"TLS failed: {problem.rstrip('.')}", "Check ca_cert, client_cert and the server's certificate."
        )
    if isinstance(error, (exceptions.TimeoutError, TimeoutError)):
        return UnreachableError(endpoint, "timed out", "Check that the server is running and its port is open.")
    if isinstance(error, (exceptions.ConnectionError, OSError)):
        return UnreachableError(
            endpoint, f"unreachable: {problem.rstrip('.')}", "Check that the server is running and its port is open."
        )
    if isinstance(error, exceptions.ResponseError):
        return AuthenticationError(
            endpoint, f"authentication failed: {problem.rstrip('.')}", "Check the username, password and ACL rules."
        )
    return None


def _is_tls_error(error: BaseException) -> bool:
    seen: BaseException | None = error
    while seen is not None:
        if isinstance(seen, ssl.SSLError):
            return True
        seen = seen.__cause__ or seen.__context__
    return "SSL" in str(error) or "CERTIFICATE" in str(error).upper()


class ClientPool:
    """Persistent connections to multiple servers. Commands are sent to every server before any reply is read."""

    def __init__(self, options: ConnectionOptions) -> None:
        self.options = options
        self._clients: dict[Endpoint, Client] = {}

    def __enter__(self) -> ClientPool:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()

    def close(self) -> None:
        """Close all connections."""
        for client in self._clients.values():
            client.close()
        self._clients.clear()

    def connect(self, endpoints: Iterable[Endpoint]) -> dict[Endpoint, ValkeyError]:
        """Open any missing connections in parallel, and return the errors by endpoint."""
        missing = [endpoint for endpoint in dict.fromkeys(endpoints) if endpoint not in self._clients]
        if not missing:
            return {}
        with ThreadPoolExecutor(max_workers=min(MAX_CONNECTING, len(missing))) as pool:
            results = list(pool.map(self._try_connect, missing))
        self._clients.update({r.endpoint: r for r in results if isinstance(r, Client)})
        return {r.endpoint: r for r in results if isinstance(r, ValkeyError)}

    def _try_connect(self, endpoint: Endpoint) -> Client | ValkeyError:
        try:
            return Client(endpoint, self.options)
        except ValkeyError as error:
            return error

    def get_client(self, endpoint: Endpoint) -> Client:
        """Return the client for a server, connecting if necessary. Raises UnreachableError or AuthenticationError."""
        if endpoint not in self._clients:
            self._clients[endpoint] = Client(endpoint, self.options)
        return self._clients[endpoint]

    def disconnect(self, endpoint: Endpoint) -> None:
        """Close the connection to one server. It is reopened on next use."""
        client = self._clients.pop(endpoint, None)
        if client is not None:
            client.close()

    def run_pipelines(self, requests: Mapping[Endpoint, Sequence[Command]]) -> dict[Endpoint, list[Any]]:
        """Run a list of commands on each server concurrently. Error replies are returned as ReplyError items.

        Raises UnreachableError or AuthenticationError for the first server that fails.
        """
        results: dict[Endpoint, list[Any]] = {endpoint: [] for endpoint in requests}
        try:
            for start in range(0, max((len(c) for c in requests.values()), default=0), PIPELINE_CHUNK):
                chunks = {e: c[start : start + PIPELINE_CHUNK] for e, c in requests.items() if len(c) > start}
                for endpoint, commands in chunks.items():
                    self.get_client(endpoint).send(commands)
                for endpoint, commands in chunks.items():
                    results[endpoint] += map(self.get_client(endpoint).receive, commands)
        except ValkeyError:
            # The other connections still have unread replies, so they cannot be reused.
            self.close()
            raise
        return results

    def run_commands(self, requests: Mapping[Endpoint, Sequence[Command]]) -> dict[Endpoint, list[Any]]:
        """Like run_pipelines, but raise the first error reply."""
        replies = self.run_pipelines(requests)
        return {endpoint: [raise_on_error(reply) for reply in replies[endpoint]] for endpoint in replies}

    def broadcast(self, endpoints: Iterable[Endpoint], *command: Any) -> dict[Endpoint, Any]:
        """Run one command on multiple servers concurrently. Raises on the first failure or error reply."""
        return {e: reply for e, [reply] in self.run_commands(dict.fromkeys(endpoints, (command,))).items()}

    def query_cluster_views(self, endpoints: Iterable[Endpoint]) -> dict[Endpoint, ClusterView]:
        """Return each server's view of the cluster. Raises ValkeyError, OperationError."""
        return {e: parse_cluster_nodes(reply) for e, reply in self.broadcast(endpoints, "CLUSTER", "NODES").items()}
