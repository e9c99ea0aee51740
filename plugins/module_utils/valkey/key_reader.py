# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read keys and values in a binary-safe way."""

from __future__ import annotations

from collections.abc import Sequence

from . import value_digest
from .connection import Client, ReplyError, raise_on_error

# The digest and the expiration time in Unix milliseconds (-1 if the key does not expire).
Fingerprint = tuple[str, int]


def read_key_digests(client: Client, keys: Sequence[bytes], database: int = 0) -> dict[bytes, Fingerprint]:
    """Select a database and return the digest and expiration time of each existing key. Raises ReplyError if SELECT fails."""
    raise_on_error(client.run_raw_pipeline([("SELECT", database)])[0])
    kinds = client.run_raw_pipeline([("TYPE", key) for key in keys])
    known = [(key, kind.decode()) for key, kind in zip(keys, kinds, strict=True) if isinstance(kind, bytes)]
    known = [(key, kind) for key, kind in known if kind in value_digest.TYPES]
    commands = [c for key, kind in known for c in (("PEXPIRETIME", key), value_digest.build_read_command(kind, key))]
    replies = client.run_raw_pipeline(commands)
    fingerprints = {}
    for (key, kind), expires, value in zip(known, replies[::2], replies[1::2], strict=True):
        if isinstance(value, ReplyError) or isinstance(expires, ReplyError) or expires == -2 or value in (None, []):
            continue
        fingerprints[key] = (value_digest.hash_value(kind, value), expires)
    return fingerprints
