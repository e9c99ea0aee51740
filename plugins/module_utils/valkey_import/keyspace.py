# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Connections to the primaries of an import's source or target.

An import sends a dozen commands for each key. The client library needs several times longer for one than the server does, so these
connections send commands that are already encoded.
"""

from __future__ import annotations

import io
import socket
import ssl
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ..errors import OperationError
from ..valkey.connection import ConnectionOptions, start_tls
from ..valkey.protocol import Word, decode_reply, encode_command, read_reply
from ..valkey.slot_ranges import SLOT_COUNT
from ..valkey.topology import Endpoint, parse_info
from .planning import summarize_keyspace

SCAN_KEYS = 2000
# The replies of a server that is starting, failing over, or giving slots to another.
_TRANSIENT = ("ASK", "BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MOVED", "NOREPLICAS", "READONLY", "TRYAGAIN")
# The replies that a concurrent change of a key can cause.
_KEY_CHANGED = ("ERR", "NOGROUP", "WRONGTYPE")


class TopologyError(OperationError):
    """A server is unavailable or no longer owns its keys. New connections may succeed."""


class KeyCommandError(OperationError):
    """A server rejected a command, possibly because its key has just changed."""


class _CountingSocket(io.RawIOBase):
    """A socket's input as a stream that counts its bytes."""

    def __init__(self, link: socket.socket) -> None:
        super().__init__()
        self._link, self.count = link, 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        size = self._link.recv_into(buffer)
        self.count += size
        return size


class Server:
    """A connection to one server. Methods raise TopologyError, and OperationError for an error reply. Replies are not decoded."""

    def __init__(self, side: str, endpoint: Endpoint, options: ConnectionOptions) -> None:
        """Connect and log in. side is `source` or `target`."""
        self.name, self.endpoint, self._database = f"The {side} {endpoint}", endpoint, 0
        try:
            self._socket = socket.create_connection(endpoint, options.timeout)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if options.tls:
                self._socket = start_tls(self._socket, endpoint.address, options)
        except ssl.SSLError as error:
            remedy = "Check that it uses TLS. For a source with a private CA, set import_source_ca"
            raise OperationError(f"{self.name} failed the TLS handshake: {error}", remedy) from error
        except OSError as error:
            raise TopologyError(f"{self.name} is unreachable: {error}") from error
        self._input = _CountingSocket(self._socket)
        self._stream = io.BufferedReader(self._input, 1 << 16)
        if options.credentials:
            self.run("AUTH", *options.credentials)

    @property
    def received_bytes(self) -> int:
        """The size of all replies so far."""
        return self._input.count

    def close(self) -> None:
        """Close the connection."""
        self._stream.close()
        self._socket.close()

    def exchange(self, data: bytes, count: int) -> list[Any]:
        """Send encoded commands, and return `count` replies. A KeyCommandError is returned in place of its reply."""
        stream = self._stream
        try:
            self._socket.sendall(data)
            replies = [read_reply(stream) for _reply in range(count)]
        except OSError as error:
            raise TopologyError(f"{self.name} stopped responding: {error}") from error
        if OperationError in map(type, replies):
            return [self._convert_error(one) if isinstance(one, OperationError) else one for one in replies]
        return replies

    def _convert_error(self, reply: OperationError) -> KeyCommandError:
        code, problem = reply.problem.partition(" ")[0], f"{self.name} replied: {reply}"
        if code in _KEY_CHANGED:
            return KeyCommandError(problem)
        raise TopologyError(problem) if code in _TRANSIENT else OperationError(problem)

    def run_all(self, commands: Sequence[bytes]) -> list[Any]:
        """Send encoded commands, and return their replies. Raises the first error reply."""
        replies = self.exchange(b"".join(commands), len(commands))
        if KeyCommandError in map(type, replies):
            raise next(reply for reply in replies if isinstance(reply, KeyCommandError))
        return replies

    def run(self, *words: Word) -> Any:
        """Run one command, and return its reply."""
        return self.run_all([encode_command(words)])[0]

    def run_for_keys(self, command: str, keys: Iterable[bytes]) -> list[Any]:
        """Run a command whose only argument is a key, once for each key. In cluster mode, one command cannot take them all."""
        template = build_key_template(command)
        return self.run_all([template % (len(key), key) for key in keys])

    def select(self, database: int) -> Server:
        """Select a database, and return this connection."""
        if database != self._database:
            self.run("SELECT", database)
            self._database = database
        return self

    def query_info(self, section: str = "default") -> dict[str, str]:
        """Return a section of INFO."""
        return parse_info(decode_reply(self.run("INFO", section)))

    def query_time(self) -> int:
        """Return the server's time in Unix milliseconds."""
        seconds, microseconds = self.run("TIME")
        return int(seconds) * 1000 + int(microseconds) // 1000


def build_key_template(command: str, *arguments: Word) -> bytes:
    """Return an encoded command in which `% (len(key), key)` inserts the first argument."""
    return encode_command((command, "", *arguments)).replace(b"$0\r\n\r\n", b"$%d\r\n%b\r\n", 1)


class Keyspace:
    """The primaries of a source or target, which is a single server or a cluster. Methods raise the errors of Server.

    owners has the server of each hash slot. summary is updated by refresh().
    """

    def __init__(self, side: str, seed: Endpoint, options: ConnectionOptions) -> None:
        self.side, self.options, self._seed = side, options, Server(side, seed, options)
        self.is_cluster = self._seed.query_info("cluster").get("cluster_enabled") == "1"
        self._slots = self._query_slots()
        servers = {endpoint: Server(side, endpoint, options) for endpoint in dict.fromkeys(self._slots)}
        self.servers, self.owners = list(servers.values()), [servers[endpoint] for endpoint in self._slots]
        self.refresh()

    def close(self) -> None:
        """Close all connections."""
        for server in (self._seed, *self.servers):
            server.close()

    def _query_slots(self) -> list[Endpoint]:
        if not self.is_cluster:
            return [self._seed.endpoint] * SLOT_COUNT
        # Unlike CLUSTER NODES, this gives the address and the port that clients are meant to use, in every version.
        slots: list[Endpoint] = []
        for first, last, (address, port, *_others), *_replicas in sorted(self._seed.run("CLUSTER", "SLOTS")):
            slots += [Endpoint(decode_reply(address) or self._seed.endpoint.address, port)] * (last - first + 1)
        if len(slots) != SLOT_COUNT:
            raise TopologyError(f"The {self.side} has hash slots without an owner", "Repair the cluster")
        return slots

    def refresh(self) -> None:
        """Update the summary. Raises TopologyError if the servers are no longer the owners of their keys."""
        infos = [server.query_info() for server in self.servers]
        for server, info in zip(self.servers, infos, strict=True):
            if info.get("role") != "master":
                raise TopologyError(f"{server.name} is not a primary", "Use the address of the primary")
        if self._query_slots() != self._slots:
            raise TopologyError(f"Hash slots have moved in the {self.side}")
        self.summary = summarize_keyspace(infos)

    def scan(self, database: int) -> Iterator[tuple[Server, list[bytes]]]:
        """Yield the keys of a database in batches, each with its server. A key can appear in more than one."""
        for server in self.servers:
            cursor = None
            while cursor != b"0":
                cursor, keys = server.select(database).run("SCAN", cursor or 0, "COUNT", SCAN_KEYS)
                yield server, list(dict.fromkeys(keys))

    def count_evictions(self) -> int:
        """Return the number of keys that the servers have evicted."""
        return sum(int(server.query_info("stats")["evicted_keys"]) for server in self.servers)

    def wait_for_replicas(self, seconds: float) -> bool:
        """Return whether all connected replicas have received this process's writes in time."""
        counts = ((server, int(server.query_info("replication")["connected_slaves"])) for server in self.servers)
        return all(server.run("WAIT", count, int(seconds * 1000)) >= count for server, count in counts)

    def count_writes(self) -> dict[str, int]:
        """Return how often the servers have run each command that can write, whether for a client or in a script."""
        counts: dict[str, int] = {}
        for server in self.servers:
            stats = {name.removeprefix("cmdstat_"): line for name, line in server.query_info("commandstats").items()}
            for (name, line), details in zip(stats.items(), server.run("COMMAND", "INFO", *stats), strict=True):
                if details and b"write" in details[2]:
                    counts[name] = counts.get(name, 0) + int(line.partition(",")[0].removeprefix("calls="))
        return counts


class ChangeTracker:
    """Collects the names of the keys that change in a keyspace. Raises OperationError if a server does not allow that.

    It uses the broadcasting mode of client-side caching (https://valkey.io/topics/client-side-caching/). Unlike keyspace
    notifications, that needs no change to the configuration, covers every type, and ends with the connection. It names no database,
    and reports neither SWAPDB nor changes to consumer groups.
    """

    def __init__(self, keyspace: Keyspace) -> None:
        self.keys: set[bytes] = set()
        self.was_flushed = False
        self._servers = [Server(keyspace.side, server.endpoint, keyspace.options) for server in keyspace.servers]
        for server in self._servers:
            server.run("CLIENT", "TRACKING", "on", "REDIRECT", server.run("CLIENT", "ID"), "BCAST")
        for server in self._servers:
            self._read_until(server, ("SUBSCRIBE", "__redis__:invalidate"), b"subscribe")

    def close(self) -> None:
        """Stop tracking."""
        for server in self._servers:
            server.close()

    def collect(self) -> None:
        """Take note of every change so far. Call this often, because a server disconnects a subscriber that falls behind."""
        for server in self._servers:
            self._read_until(server, ("PING",), b"pong")

    def _read_until(self, server: Server, command: Sequence[str], last: bytes) -> None:
        reply = server.run(*command)
        while reply[0] != last:
            self.keys.update(reply[2] or ())
            self.was_flushed |= reply[2] is None
            [reply] = server.exchange(b"", 1)
