# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Encode commands and decode replies, for the clients that cannot use the client library. No I/O.

Protocol: https://valkey.io/topics/protocol/ (RESP2).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import IO, Any

from ..errors import OperationError

# pylint rejects this union outside an annotation, but Python 3.11 accepts it.
Word = bytes | str | int  # pylint: disable=unsupported-binary-operation


def encode_command(words: Iterable[Word]) -> bytes:
    """Return a command as it is sent to a server. Text is encoded as UTF-8."""
    encoded = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n%b" % (len(encoded), b"".join([b"$%d\r\n%b\r\n" % (len(word), word) for word in encoded]))


def read_reply(stream: IO[bytes]) -> Any:
    """Return the next reply as bytes, int, None or a list. An error reply is returned as an OperationError.

    Raises ConnectionError if the stream ends or holds something else.
    """
    line = stream.readline()
    if line[-2:] != b"\r\n":
        raise ConnectionResetError("the server closed the connection")
    kind = line[:1]
    if kind == b"$":
        if (size := int(line[1:])) < 0:
            return None
        if len(data := stream.read(size + 2)) < size + 2:
            raise ConnectionResetError("the server closed the connection")
        return data[:-2]
    if kind == b":":
        return int(line[1:])
    if kind == b"+":
        return line[1:-2]
    if kind == b"*":
        return None if (size := int(line[1:])) < 0 else [read_reply(stream) for _item in range(size)]
    if kind == b"-":
        return OperationError(line[1:-2].decode(errors="replace"))
    raise ConnectionError(f"invalid RESP2 reply from the server: {line[:40]!r}")


def decode_reply(reply: Any) -> Any:
    """Decode a reply recursively, preserving invalid UTF-8 bytes as surrogates."""
    if isinstance(reply, bytes):
        return reply.decode("utf-8", "surrogateescape")
    if isinstance(reply, list):
        return [decode_reply(item) for item in reply]
    return reply
