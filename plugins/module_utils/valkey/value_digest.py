# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compute value digests that are independent of a server's hash seed and encodings. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from typing import Any

# The command that reads the full value of each type. Element order in sets, hashes and sorted sets can differ between servers.
_READERS: Mapping[str, tuple[str, tuple[str, ...], int]] = {
    "string": ("GET", (), 0),
    "list": ("LRANGE", ("0", "-1"), 0),
    "set": ("SMEMBERS", (), 1),
    "hash": ("HGETALL", (), 2),
    "zset": ("ZRANGE", ("0", "-1", "WITHSCORES"), 2),
    "stream": ("XRANGE", ("-", "+"), 0),
}
TYPES = tuple(_READERS)

# First byte of the DUMP payload for a hash with per-field expiration (Valkey 9 and later).
HASH_WITH_TTL_TYPE = 22


def build_read_command(kind: str, key: bytes) -> list[Any]:
    """Return the command that reads a key. kind must be one of TYPES."""
    name, words, _group = _READERS[kind]
    return [name, key, *words]


def hash_value(kind: str, reply: Any) -> str:
    """Return the digest of the undecoded reply to a command from build_read_command."""
    group = _READERS[kind][2]
    if group:
        reply = sorted(tuple(reply[start : start + group]) for start in range(0, len(reply), group))
    hasher = hashlib.sha256(kind.encode())
    _hash_reply(hasher, reply)
    return hasher.hexdigest()


def _hash_reply(hasher: Any, item: Any) -> None:
    """Hash a reply with length prefixes, so that distinct replies never produce the same input."""
    if isinstance(item, Sequence) and not isinstance(item, (bytes, str)):
        hasher.update(b"*%d" % len(item))
        for part in item:
            _hash_reply(hasher, part)
        return
    data = item if isinstance(item, bytes) else str(item).encode()
    hasher.update(b"$%d:" % len(data))
    hasher.update(data)


def has_no_field_expiry(payload: bytes) -> bool:
    """Return whether a DUMP payload describes a value that only changes when it is written."""
    return payload[:1] != bytes([HASH_WITH_TTL_TYPE])
