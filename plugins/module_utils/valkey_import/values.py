# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read, compare and write values with ordinary commands, a part at a time.

Valkey rejects the DUMP payloads of Redis 7.4 and later, and a payload holds the whole value, however large it is.
"""

from __future__ import annotations

import hashlib
import heapq
import itertools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..valkey.protocol import Word, encode_command
from ..valkey.topology import parse_pairs
from .keyspace import KeyCommandError, Server, build_key_template

# The first part is read for a whole batch of keys at once, so it is smaller than the others.
FIRST_BYTES, NEXT_BYTES = 1 << 14, 1 << 20
FIRST_ITEMS, NEXT_ITEMS = 64, 256
# The command that reads the first part of each type.
FIRST_PART = {
    b"string": build_key_template("GETRANGE", 0, FIRST_BYTES - 1),
    b"list": build_key_template("LRANGE", 0, FIRST_ITEMS - 1),
    b"zset": build_key_template("ZRANGE", 0, FIRST_ITEMS - 1, "WITHSCORES"),
    b"set": build_key_template("SSCAN", 0, "COUNT", FIRST_ITEMS),
    b"hash": build_key_template("HSCAN", 0, "COUNT", FIRST_ITEMS),
    b"stream": build_key_template("XLEN"),
}
# A key's type, the reply to FIRST_PART or None for any other type, and its expiration time in Unix milliseconds or -1.
Value = tuple[bytes, Any, int]


class Part(NamedTuple):
    """A command that recreates a part of a value: the words before the key, the elements, and further words that are not compared."""

    command: tuple[str, ...]
    elements: Sequence[Sequence[Word]]
    options: tuple[Word, ...] = ()


@dataclass(frozen=True)
class Features:
    """What is copied and compared.

    is_recent: whether the source is version 7 or later, which reports exact expiration times and the counters of streams.
    field_ttls: whether hashes can have field TTLs.
    """

    is_recent: bool
    field_ttls: bool


def read_values(server: Server, keys: Sequence[bytes], is_recent: bool) -> list[Value | None]:
    """Return the start of each key's value, or None if the key does not exist or has just changed its type."""
    kinds = server.run_for_keys("TYPE", keys)
    expiry, now = (
        (build_key_template("PEXPIRETIME"), 0) if is_recent else (build_key_template("PTTL"), server.query_time())
    )
    # The expiration time comes second, so that it also shows whether the key still existed.
    templates = {kind: FIRST_PART.get(kind, build_key_template("TYPE")) + expiry for kind in set(kinds)}
    commands = [templates[kind] % (len(key), key, len(key), key) for key, kind in zip(keys, kinds, strict=True)]
    replies = server.exchange(b"".join(commands), 2 * len(keys))
    return [
        None
        if expires == -2 or kind == b"none" or (isinstance(start, KeyCommandError) and "WRONGTYPE" in start.problem)
        else (kind, start if kind in FIRST_PART else None, expires + now if expires >= 0 else -1)
        for kind, start, expires in zip(kinds, replies[::2], replies[1::2], strict=True)
    ]


def is_complete(value: Value, features: Features) -> bool:
    """Return whether the first part is all of a value."""
    kind, start, _expires = value
    if kind == b"string":
        return len(start) < FIRST_BYTES
    if kind in (b"list", b"zset"):
        return len(start) < FIRST_ITEMS
    return (kind == b"set" or (kind == b"hash" and not features.field_ttls)) and start[0] == b"0"


def iterate_parts(server: Server, key: bytes, value: Value, features: Features) -> Iterator[Part]:
    """Yield the commands that recreate a value, apart from its expiration time. Raises KeyCommandError if the key changes its type."""
    kind, start, _expires = value
    if kind == b"string":
        for data in _iterate_ranges(lambda *ends: server.run("GETRANGE", key, *ends), start, FIRST_BYTES, NEXT_BYTES):
            yield Part(("APPEND",), [(data,)])
    elif kind == b"list":
        for items in _iterate_ranges(lambda *ends: server.run("LRANGE", key, *ends), start, FIRST_ITEMS, NEXT_ITEMS):
            yield Part(("RPUSH",), [(item,) for item in items])
    elif kind == b"zset":

        def read_members(*ends: int) -> list[tuple[Word, ...]]:
            return _pair_scores(server.run("ZRANGE", key, *ends, "WITHSCORES"))

        for members in _iterate_ranges(read_members, _pair_scores(start), FIRST_ITEMS, NEXT_ITEMS):
            yield Part(("ZADD",), members)
    elif kind == b"set":
        for items in _iterate_cursor(server, "SSCAN", key, start):
            yield Part(("SADD",), [(item,) for item in items])
    elif kind == b"hash":
        yield from _iterate_hash(server, key, start, features.field_ttls)
    else:
        yield from _iterate_stream(server, key, features.is_recent)


def _iterate_hash(server: Server, key: bytes, start: Sequence[Any], has_field_ttls: bool) -> Iterator[Part]:
    for items in _iterate_cursor(server, "HSCAN", key, start):
        fields = items[::2]
        yield Part(("HSET",), list(zip(fields, items[1::2], strict=True)))
        times = server.run("HPEXPIRETIME", key, "FIELDS", len(fields), *fields) if has_field_ttls else ()
        for field, time in zip(fields, times or (), strict=False):
            if time >= 0:
                yield Part(("HPEXPIREAT",), [(time, "FIELDS", 1, field)])


def _pair_scores(reply: Sequence[bytes]) -> list[tuple[Word, ...]]:
    # Versions print the same score with different numbers of digits. Adding zero turns -0.0 into 0.0, as some encodings do.
    return [(repr(float(score) + 0.0), member) for member, score in zip(reply[::2], reply[1::2], strict=True)]


def _iterate_ranges(read: Callable[[int, int], Any], part: Any, requested: int, size: int) -> Iterator[Any]:
    """Yield the first part, which was `requested` units long unless it is the last, and then the others."""
    offset = 0
    while part:
        yield part
        if len(part) < requested:
            return
        offset, requested = offset + len(part), size
        part = read(offset, offset + size - 1)


def _iterate_cursor(server: Server, command: str, key: bytes, reply: Sequence[Any]) -> Iterator[list[bytes]]:
    while True:
        if reply[1]:
            yield reply[1]
        if reply[0] == b"0":
            return
        reply = server.run(command, key, reply[0], "COUNT", NEXT_ITEMS)


def _iterate_by_id(server: Server, *command: Word, limit: tuple[Word, ...]) -> Iterator[tuple[tuple[int, int], Any]]:
    """Yield the rows of XRANGE or XPENDING with their parsed IDs. Redis 6.0 has no exclusive ranges."""
    start = "-"
    while True:
        rows = server.run(*command, start, "+", *limit)
        for row in rows:
            time, _hyphen, sequence = row[0].partition(b"-")
            yield (int(time), int(sequence)), row
        if len(rows) < NEXT_ITEMS:
            return
        start = "{}-{}".format(*divmod((int(time) << 64) + int(sequence) + 1, 1 << 64))


def _iterate_stream(server: Server, key: bytes, has_counters: bool) -> Iterator[Part]:
    """Yield the commands that recreate a stream with its consumer groups and their pending entries."""
    groups = [parse_pairs(group) for group in server.run("XINFO", "GROUPS", key)]
    # No other command creates an empty stream without using up an ID.
    yield Part(("XGROUP", "CREATE"), [("", 0, "MKSTREAM")])
    yield Part(("XGROUP", "DESTROY"), [("",)])
    for group in groups:
        yield Part(("XGROUP", "CREATE"), [(group[b"name"], 0)])
        for consumer in map(parse_pairs, server.run("XINFO", "CONSUMERS", key, group[b"name"])):
            yield Part(("XGROUP", "CREATECONSUMER"), [(group[b"name"], consumer[b"name"])])
    yield from _iterate_entries(server, key, [group[b"name"] for group in groups])
    stream = parse_pairs(server.run("XINFO", "STREAM", key))
    yield Part(("XTRIM",), [("MAXLEN", stream[b"length"])])
    counters = ("ENTRIESADDED", stream.get(b"entries-added"), "MAXDELETEDID", stream.get(b"max-deleted-entry-id"))
    yield Part(("XSETID",), [(stream[b"last-generated-id"], *(counters if has_counters else ()))])
    for group in groups:
        count = group.get(b"entries-read") if has_counters else None
        position = (group[b"name"], group[b"last-delivered-id"], "ENTRIESREAD", -1 if count is None else count)
        yield Part(("XGROUP", "SETID"), [position])


def _iterate_entries(server: Server, key: bytes, groups: Sequence[bytes]) -> Iterator[Part]:
    """Yield the commands that add a stream's entries and assign the pending ones to their consumers.

    An entry stays pending after it is deleted, but XCLAIM accepts only entries that exist, so it is added for a moment. Those before
    the first real entry are left to XTRIM, because XDEL would record a deletion that the source may not have had.
    """
    streams: list[Iterator[tuple[Any, Any]]] = [
        zip(_iterate_by_id(server, "XRANGE", key, limit=("COUNT", NEXT_ITEMS)), itertools.repeat(None))
    ]
    streams += [
        zip(_iterate_by_id(server, "XPENDING", key, group, limit=(NEXT_ITEMS,)), itertools.repeat(group))
        for group in groups
    ]
    has_begun = False
    # Rows with equal IDs keep the order of the streams, so the entry itself is the first.
    for _id, same in itertools.groupby(heapq.merge(*streams, key=lambda one: one[0][0]), lambda one: one[0][0]):
        rows = [(row, group) for (_number, row), group in same]
        (identifier, fields, *_others), exists = rows[0][0], rows[0][1] is None
        has_begun |= exists
        yield Part(("XADD",), [(identifier, *(fields if exists else ("", "")))])
        for (_identifier, consumer, idle, deliveries), group in rows[exists:]:
            claim = (group, consumer, 0, identifier, "RETRYCOUNT", deliveries, "FORCE", "JUSTID")
            yield Part(("XCLAIM",), [claim], ("IDLE", idle))
        if has_begun and not exists:
            yield Part(("XDEL",), [(identifier,)])


def iterate_commands(key: bytes, parts: Iterator[Part], expires: int) -> Iterator[Sequence[Word]]:
    """Yield the commands that replace a key."""
    yield "UNLINK", key
    for part in parts:
        yield *part.command, key, *itertools.chain.from_iterable(part.elements), *part.options
    if expires >= 0:
        yield "PEXPIREAT", key, expires


def compute_digest(kind: bytes, parts: Iterator[Part]) -> int:
    """Return a digest of a value that does not depend on the server's encoding, or on the order of a set or a hash."""
    total, is_ordered = 0, kind not in (b"set", b"hash")
    elements = ((part.command, element) for part in parts for element in part.elements)
    for position, (command, element) in enumerate(elements):
        data = encode_command((position if is_ordered else 0, *command, *element))
        total += int.from_bytes(hashlib.blake2b(data, digest_size=16).digest(), "big")
    return total
