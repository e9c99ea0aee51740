# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A minimal client that connects to a local Valkey server over its Unix socket.

It needs neither a certificate nor a client library, so it works with expired certificates and before other packages are
installed. Only root and the Valkey user can access the socket, but the server still requires a password.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Sequence
from typing import Any

from ...errors import OperationError
from ..protocol import decode_reply, encode_command, read_reply
from ..topology import parse_info


class SocketClient:
    """A connection to a local server.

    path: the Unix socket. timeout: read timeout in seconds. Raises ConnectionRefusedError if the server is not listening, and
    OSError for any other connection failure.
    """

    def __init__(self, path: str, timeout: float = 10.0) -> None:
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._socket.settimeout(timeout)
        try:
            self._socket.connect(path)
        except (FileNotFoundError, ConnectionRefusedError) as error:
            self._socket.close()
            raise ConnectionRefusedError(error.errno, error.strerror, path) from error
        self._stream = self._socket.makefile("rb")

    def close(self) -> None:
        """Close the connection."""
        self._stream.close()
        self._socket.close()

    def query_pid(self) -> int:
        """Return the server's process ID (SO_PEERCRED, unix(7))."""
        credentials = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        return struct.unpack("3i", credentials)[0]

    def login(self, username: str, passwords: Sequence[str]) -> None:
        """Try each password until one is accepted. Raises the last OperationError if all are rejected."""
        for position, password in enumerate(passwords, start=1):
            try:
                self.run_command("AUTH", username, password)
                return
            except OperationError:
                if position == len(passwords):
                    raise

    def run_command(self, *words: str) -> Any:
        """Run one command and return its reply as a str, int, None or list. Raises OperationError, OSError."""
        self._socket.sendall(encode_command(words))
        if isinstance(reply := read_reply(self._stream), OperationError):
            raise reply
        return decode_reply(reply)

    def query_info(self, section: str) -> dict[str, str]:
        """Return one section of INFO."""
        return parse_info(self.run_command("INFO", section))
