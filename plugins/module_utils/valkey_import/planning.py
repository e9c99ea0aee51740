# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse the address of an import's source, and find what the target cannot hold. No I/O.

Sources: the INFO pages of Redis 6.0 to 8.0 and Valkey 8.0 to 9.1, and IANA's provisional URI schemes redis and rediss.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

from ..errors import OperationError
from ..formatting import format_count, format_size
from ..valkey.topology import Endpoint, parse_keyspace, parse_server_info, parse_server_version

OLDEST_VERSION = (6, 0)
# Expiration times are absolute, so a difference between the clocks changes every TTL.
MAX_CLOCK_DIFFERENCE_SECONDS = 5
# For estimates before anything was measured: copying and verifying, on a local network (docs/benchmarks/import.md).
KEYS_PER_SECOND, BYTES_PER_SECOND = 25_000, 20e6
# INFO keyspace counts the hashes with field TTLs under one name in Redis 7.4, and under another in Valkey 9.0.
_FIELD_TTLS = re.compile(r"(?:subexpiry|keys_with_volatile_items)=(\d+)")


@dataclass(frozen=True)
class SourceAddress:
    """The parts of a connection URL. Both the user and the password can be None."""

    endpoint: Endpoint
    tls: bool
    username: str | None
    password: str | None

    def __repr__(self) -> str:
        return str(self.endpoint)

    @property
    def server_name(self) -> str | None:
        """The name in the certificates. A cluster announces addresses, which the certificates of hosted services do not have."""
        try:
            ipaddress.ip_address(self.endpoint.address)
        except ValueError:
            return self.endpoint.address
        return None


def parse_source_url(url: str) -> SourceAddress:
    """Parse import_source. Raises OperationError, which never quotes the URL."""
    if not url:
        raise OperationError(
            "Nothing was changed. import_source is not set",
            "Set it to the URL of the source, such as redis://USER:PASSWORD@HOST:PORT, for both the copy and the cutover",
        )
    invalid = OperationError(
        "import_source is not a URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT]",
        "Use rediss:// for TLS, percent-encode the password, and omit the database number, because all databases are imported",
    )
    try:
        parts = urlsplit(url)
        port = parts.port or 6379
    except ValueError:
        raise invalid from None
    is_known = parts.scheme in ("redis", "rediss", "valkey", "valkeys")
    if not (is_known and parts.hostname) or parts.path.strip("/") or parts.query or parts.fragment:
        raise invalid
    username, password = (unquote(part) if part else None for part in (parts.username, parts.password))
    return SourceAddress(Endpoint(parts.hostname, port), parts.scheme in ("rediss", "valkeys"), username, password)


@dataclass(frozen=True)
class KeyspaceSummary:
    """Totals over the primaries of a source or target.

    version: that of the oldest server. keys: the number in each database that has any. key_bytes: the memory that they use.
    free_bytes: what is left of maxmemory, or None if a server has no limit. field_ttls: the number of hashes with field TTLs.
    has_field_ttl_commands: whether the servers support those, which the version alone does not show.
    """

    version: tuple[int, ...]
    run_ids: frozenset[str]
    keys: Mapping[int, int]
    key_bytes: int
    free_bytes: int | None
    field_ttls: int
    has_field_ttl_commands: bool

    @property
    def key_count(self) -> int:
        """The number of keys in all databases."""
        return sum(self.keys.values())

    @property
    def estimated_seconds(self) -> float:
        """The time to copy and verify the keys."""
        return self.key_count / KEYS_PER_SECOND + self.key_bytes / BYTES_PER_SECOND


def summarize_keyspace(infos: Sequence[Mapping[str, str]]) -> KeyspaceSummary:
    """Add up the parsed INFO replies of all primaries. Raises OperationError if one lacks a required field."""
    servers = [parse_server_info("\n".join(f"{name}:{value}" for name, value in info.items())) for info in infos]
    keys: dict[int, int] = {}
    for info in infos:
        for database, stats in parse_keyspace(info).items():
            keys[database] = keys.get(database, 0) + stats.keys
    is_limited = all(server.max_memory for server in servers)
    return KeyspaceSummary(
        version=min(map(parse_server_version, infos)),
        run_ids=frozenset(server.run_id for server in servers),
        keys=dict(sorted(keys.items())),
        key_bytes=sum(server.key_memory for server in servers),
        free_bytes=sum(max(0, one.max_memory - one.data_memory) for one in servers) if is_limited else None,
        field_ttls=sum(int(count) for info in infos for count in _FIELD_TTLS.findall(" ".join(info.values()))),
        has_field_ttl_commands=all(
            parse_server_version(info) >= ((9, 0) if "valkey_version" in info else (7, 4)) for info in infos
        ),
    )


def find_lasting_obstacles(
    source: KeyspaceSummary, target: KeyspaceSummary, databases: int
) -> Iterator[tuple[str, str]]:
    """Yield the obstacles that can also arise during an import, as (value of import_accept or empty, message).

    databases is the number that the target has.
    """
    if source.version < OLDEST_VERSION:
        yield "", f"The source runs version {'.'.join(map(str, source.version))}. Upgrade it to 6.0 or later"
    if source.run_ids & target.run_ids:
        yield "", "import_source is this cluster. Set it to the server that has the keys"
    if others := {database: count for database, count in source.keys.items() if database >= databases}:
        listed = ", ".join(f"{format_count(count, 'key')} in database {number}" for number, count in others.items())
        remedy = "Move them on the source, or import into replication mode"
        yield (
            "databases",
            f"The source has {listed}, but the target has {format_count(databases, 'database')}. {remedy}",
        )
    if source.field_ttls and not target.has_field_ttl_commands:
        hashes = format_count(source.field_ttls, "hash", "hashes")
        yield (
            "field_ttls",
            f"The source has {hashes} with field TTLs, which need Valkey 9.0. The fields would never expire",
        )


def find_initial_obstacles(
    source: KeyspaceSummary, target: KeyspaceSummary, clock_difference: float
) -> Iterator[tuple[str, str]]:
    """Yield the obstacles that matter only before the first key is copied. clock_difference is in seconds."""
    if target.free_bytes is not None and source.key_bytes > target.free_bytes:
        sizes = f"{format_size(source.key_bytes)}, but the target has only {format_size(target.free_bytes)} free"
        yield "memory", f"The keys use {sizes}. Add memory or shards"
    if abs(clock_difference) > MAX_CLOCK_DIFFERENCE_SECONDS:
        problem = f"The clocks of the source and the target differ by {abs(clock_difference):.0f} s"
        yield "clock", f"{problem}, and so would every TTL. Synchronize them"


def describe_unknown_type(kind: bytes, count: int, example: bytes) -> tuple[str, str]:
    """Return the obstacle for keys that cannot be read with the commands of the basic types."""
    keys = f"{format_count(count, 'key')} of type {kind.decode()}, such as {format_key(example)}"
    return "types", f"The source has {keys}, which cannot be imported. Convert or delete them"


def describe_conflict(count: int, example: bytes, noun: str = "key") -> tuple[str, str]:
    """Return the obstacle for keys or function libraries that the target already has."""
    names = f"{format_count(count, noun)} of the source, such as {format_key(example)}"
    return "existing", f"The target already has {names}, which would be overwritten. Rename or delete them"


def format_key(key: bytes) -> str:
    """Return a key's name for a message, quoted and shortened."""
    return repr(key[:100])[1:]
