# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Receive a shard over the replication protocol: an RDB snapshot followed by all later writes.

Protocol: https://valkey.io/topics/replication/ . If a client does not announce the `eof` capability, the server forks immediately,
ignoring `repl-diskless-sync-delay`, and sends the finished file from disk. The fork's lifetime then depends on disk speed rather than
network speed, and no server setting has to change.
The server replies with FULLRESYNC and the snapshot's offset as soon as it has forked.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass

from ...host.polling import Deadline
from ...valkey.connection import (
    AuthenticationError,
    ConnectionOptions,
    Endpoint,
    UnreachableError,
    ValkeyError,
    start_tls,
)
from .backup_planning import END_BYTES, is_rdb_trailer, parse_rdb_version

CHUNK = 1 << 18
LINE_LIMIT = 1 << 12
ACK_SECONDS = 1.0


@dataclass(frozen=True)
class ReceivedFile:
    """A downloaded file. rdb is the format version if it is an RDB file."""

    path: str
    bytes: int
    sha256: str
    rdb: int


class _RawConnection:
    """A raw connection to a server. Raises UnreachableError, AuthenticationError."""

    def __init__(self, endpoint: Endpoint, options: ConnectionOptions) -> None:
        self.endpoint = endpoint
        self.timeout = options.timeout
        self._pending = b""
        self._socket = _open_socket(endpoint, options)
        if options.credentials:
            self.run_status_command("AUTH", *options.credentials)

    def set_timeout(self, seconds: float) -> None:
        """Set the read timeout."""
        self._socket.settimeout(seconds)

    def close(self) -> None:
        """Close the connection, which aborts the transfer."""
        with contextlib.suppress(OSError):
            # Wake any thread that is blocked on the socket.
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def read_bytes(self, max_bytes: int) -> bytes:
        """Read up to max_bytes bytes. Raises TimeoutError, UnreachableError."""
        if self._pending:
            part, self._pending = self._pending[:max_bytes], self._pending[max_bytes:]
            return part
        try:
            part = self._socket.recv(max_bytes)
        except TimeoutError:
            raise
        except OSError as error:
            raise self.build_disconnect_error(error) from error
        if not part:
            raise self.build_disconnect_error("the server closed the connection")
        return part

    def read_line(self) -> str:
        """Return the next line. Raises OSError."""
        while b"\n" not in self._pending:
            part = self._socket.recv(LINE_LIMIT)
            if not part:
                raise ConnectionResetError("the server closed the connection")
            self._pending += part
        line, self._pending = self._pending.split(b"\n", 1)
        return line.rstrip(b"\r").decode("utf-8", "replace")

    def send_command(self, *words: str) -> None:
        """Send a command."""
        encoded = [word.encode() for word in words]
        frames = [b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded]
        try:
            self._socket.sendall(b"*%d\r\n%s" % (len(frames), b"".join(frames)))
        except OSError as error:
            raise self.build_disconnect_error(error) from error

    def run_status_command(self, *words: str) -> None:
        """Send a command and check its status reply."""
        self.send_command(*words)
        try:
            line = self.read_line()
        except OSError as error:
            raise self.build_disconnect_error(error) from error
        if not line.startswith("+"):
            raise AuthenticationError(
                self.endpoint, f"{words[0]}: {line.lstrip('-')}", "Check the username, password and ACL rules"
            )

    def build_disconnect_error(self, reason: object) -> UnreachableError:
        """Return the exception for a lost connection."""
        return UnreachableError(
            self.endpoint,
            f"the transfer was interrupted: {reason}",
            "Retry the backup. If the error persists, check the server log",
        )


class ReplicaStream:
    """A connection that acts as a new replica.

    version is the server's version, which is announced as the replica's. With follow, writes are streamed after the snapshot.
    Raises UnreachableError, AuthenticationError.
    """

    def __init__(self, endpoint: Endpoint, options: ConnectionOptions, version: str, *, follow: bool) -> None:
        self.endpoint = endpoint
        self.offset = 0
        self._connection = _RawConnection(endpoint, options)
        # Servers ignore options that they do not support.
        self._connection.run_status_command("REPLCONF", "version", version)
        if not follow:
            self._connection.run_status_command("REPLCONF", "rdb-only", "1")

    def close(self) -> None:
        """Close the connection, which aborts the transfer."""
        self._connection.close()

    def request_sync(self) -> None:
        """Request a full sync without waiting for the reply."""
        self._connection.send_command("PSYNC", "?", "-1")

    def wait_for_snapshot_start(self, seconds: float) -> bool:
        """Wait up to `seconds` for the snapshot to start, and return whether it did. Sets offset on success."""
        deadline = Deadline(seconds)
        while left := deadline.remaining:
            self._connection.set_timeout(left)
            try:
                line = self._connection.read_line()
            except TimeoutError:
                return False
            except OSError as error:
                raise self._connection.build_disconnect_error(error) from error
            finally:
                self._connection.set_timeout(self._connection.timeout)
            if not line:
                continue
            words = line.split()
            if words[0] != "+FULLRESYNC":
                raise AuthenticationError(
                    self.endpoint, f"PSYNC: {line.lstrip('-')}", "Grant the user the +psync and +replconf permissions"
                )
            self.offset = int(words[2])
            return True
        return False

    def wait_for_snapshot_size(self) -> int:
        """Wait until the server has written the file, and return its size. Raises UnreachableError."""
        try:
            while not (line := self._connection.read_line()):
                # The server sends an empty line every second while it writes the file.
                continue
        except OSError as error:
            raise self._connection.build_disconnect_error(error) from error
        if not line.startswith("$") or not line[1:].isdigit():
            raise UnreachableError(self.endpoint, f"the snapshot failed: {line}", "Check the server log")
        return int(line[1:])

    def receive_snapshot(self, path: str, size: int, on_chunk: Callable[[int], None]) -> ReceivedFile:
        """Receive a file of `size` bytes and write it to path. on_chunk is called with the size of each chunk.

        Raises UnreachableError, OSError if the file cannot be written, or ValkeyError if it is not an RDB file.
        """
        digest = hashlib.sha256()
        left, head, tail = size, b"", b""
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            while left:
                part = self._connection.read_bytes(min(left, CHUNK))
                on_chunk(len(part))
                digest.update(part)
                file.write(part)
                head = head or part[:END_BYTES]
                tail = (tail + part)[-END_BYTES:]
                left -= len(part)
        try:
            version = parse_rdb_version(head)
        except ValueError as error:
            raise ValkeyError(self.endpoint, f"the server sent an invalid RDB file: {error}") from error
        if not is_rdb_trailer(tail):
            raise ValkeyError(self.endpoint, "the server sent a truncated RDB file", "Check the server log")
        return ReceivedFile(path, size, digest.hexdigest(), version)

    def receive_writes(self, path: str, until: Callable[[], int | None]) -> ReceivedFile:
        """Write the replication stream to path, up to the offset returned by until(), which is None while the end is unknown.

        The offset must be set before the server sends any data beyond it. Raises UnreachableError, OSError.
        """
        digest = hashlib.sha256()
        reached = self.offset
        next_ack = Deadline(0)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        self._connection.set_timeout(ACK_SECONDS / 4)
        try:
            with os.fdopen(descriptor, "wb") as file:
                while (end := until()) is None or reached < end:
                    if next_ack.is_expired:
                        # The server disconnects silent replicas. Acknowledge offset 0 so that this one never counts toward WAIT.
                        self._connection.send_command("REPLCONF", "ACK", "0")
                        next_ack = Deadline(ACK_SECONDS)
                    try:
                        part = self._connection.read_bytes(CHUNK)
                    except TimeoutError:
                        continue
                    if (end := until()) is not None:
                        part = part[: end - reached]
                    digest.update(part)
                    file.write(part)
                    reached += len(part)
        finally:
            self._connection.set_timeout(self._connection.timeout)
        return ReceivedFile(path, reached - self.offset, digest.hexdigest(), 0)


def _open_socket(endpoint: Endpoint, options: ConnectionOptions) -> socket.socket:
    try:
        plain = socket.create_connection((endpoint.address, endpoint.port), options.timeout)
        return start_tls(plain, endpoint.address, options) if options.tls else plain
    except ssl.SSLError as error:
        raise AuthenticationError(
            endpoint, f"TLS failed: {error}", "Check ca_cert, client_cert and the server's certificate"
        ) from error
    except OSError as error:
        raise UnreachableError(
            endpoint, f"unreachable: {error}", "Check that the server is running and that its port is open"
        ) from error
