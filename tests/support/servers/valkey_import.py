# SPDX-License-Identifier: Apache-2.0
"""Data for tests of an import, and a comparison that shares no code with it."""

from __future__ import annotations

import contextlib
import random
import threading
from collections.abc import Iterator
from typing import Any

import valkey

from support.servers.valkey_load import compute_slot
from support.servers.valkey_servers import PASSWORD, ValkeyServers, wait_for

LIBRARY = "#!lua name=orders\nredis.register_function('answer', function() return 42 end)"
# 2100-01-01 in Unix milliseconds.
FAR_FUTURE = 4_102_444_800_000


class Keyspace:
    """Sends each command to the server that owns its key, and returns undecoded replies."""

    def __init__(self, clients: list[valkey.Valkey]) -> None:
        self.clients = clients
        for client in clients:
            client.response_callbacks.clear()

    @classmethod
    def connect(cls, servers: ValkeyServers, database: int = 0) -> Keyspace:
        """Connect to the servers, which must all be primaries."""
        login: dict[str, Any] = {}
        if files := servers.certificates:
            login = {"ssl": True, "ssl_ca_certs": str(files.ca), "ssl_certfile": str(files.combined)}
            login |= {"username": "admin", "password": PASSWORD}
        return cls([valkey.Valkey("127.0.0.1", port, db=database, **login) for port in servers.ports])

    def __call__(self, *words: Any) -> Any:
        for client in self.clients[:-1]:
            try:
                return client.execute_command(*words)
            except valkey.ResponseError as error:
                if not isinstance(error, valkey.exceptions.MovedError) and "MOVED" not in str(error):
                    raise
        return self.clients[-1].execute_command(*words)

    def read_all(self, has_counters: bool = True) -> dict[bytes, Any]:
        """Return each key's type, expiration time and whole value."""
        return {
            key: (self("TYPE", key), self("PEXPIRETIME", key) if has_counters else None, self._read(key, has_counters))
            for client in self.clients
            for key in client.execute_command("KEYS", "*")
        }

    def _read(self, key: bytes, has_counters: bool) -> Any:
        match self("TYPE", key):
            case b"string":
                return self("GET", key)
            case b"list":
                return self("LRANGE", key, 0, -1)
            case b"set":
                return set(self("SMEMBERS", key))
            case b"hash":
                return _to_dict(self("HGETALL", key))
            case b"zset":
                return {
                    name: float(score) for name, score in _to_dict(self("ZRANGE", key, 0, -1, "WITHSCORES")).items()
                }
        stream = _to_dict(self("XINFO", "STREAM", key, "FULL", "COUNT", 0))
        groups = [
            (
                [group[name] for name in (b"name", b"last-delivered-id", *([b"entries-read"] if has_counters else []))],
                [(identifier, consumer, count) for identifier, consumer, _time, count in group[b"pending"]],
                [_to_dict(consumer)[b"name"] for consumer in group[b"consumers"]],
            )
            for group in map(_to_dict, stream[b"groups"])
        ]
        counters = (b"entries-added", b"max-deleted-entry-id") if has_counters else ()
        return [stream[name] for name in (b"entries", b"last-generated-id", *counters)], groups


def _to_dict(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[::2], reply[1::2], strict=True))


def form_cluster(servers: ValkeyServers) -> None:
    """Give each server an equal share of the slots, with commands that Redis has too."""
    for number, port in enumerate(servers.ports):
        slots = range(16384 * number // servers.number, 16384 * (number + 1) // servers.number)
        servers.cli(port, "CLUSTER", "ADDSLOTS", *map(str, slots))
        servers.cli(port, "CLUSTER", "SET-CONFIG-EPOCH", str(number + 1))
    for port in servers.ports[1:]:
        servers.cli(port, "CLUSTER", "MEET", "127.0.0.1", str(servers.ports[0]))
    wait_for(lambda: all("cluster_state:ok" in text for text in servers.all("CLUSTER", "INFO").values()))


def fill(run: Keyspace) -> None:
    """Write every type in sizes on both sides of each limit, and streams in every state that a consumer can leave."""
    noise = random.Random(1)
    for size in (0, 1, 16383, 16384, 16385, 16384 + (1 << 20), 3_000_000):
        run("SET", f"string:{size}", noise.randbytes(size))
    for size in (1, 63, 64, 65, 320, 700):
        items = [b"\r\n%d\xff" % number for number in range(size)]
        run("RPUSH", f"list:{size}", *items[:-1], items[0])
        run("SADD", f"set:{size}", *items)
        run("SADD", f"numbers:{size}", *range(size))
        run("HSET", f"hash:{size}", *(word for item in items for word in (item, item[::-1])))
        run("ZADD", f"zset:{size}", *(word for item in items for word in (repr(noise.random()), item)))
        run("PEXPIREAT", f"hash:{size}", FAR_FUTURE + size)
    run("ZADD", "scores", "-inf", "a", "inf", "b", "-0", "c", "1e300", "d", "5e-324", "e", 0.1, "f")
    for key in (b"", b"%s %d", b"\x00\xff\r\n", b"{tag}a", b"{tag}b", b"{}a"):
        run("SET", key, key)
        run("PEXPIREAT", key, FAR_FUTURE)
    run("PFADD", "visitors", *range(500))
    run("GEOADD", "places", 13.361389, 38.115556, "Palermo")
    for name in ("events", "trimmed", "emptied"):
        for number in range(1, 601):
            run("XADD", name, f"{number // 3 + 1}-{number % 3}", "a", number, "a", "again")
        for group, count in (("billing", 400), ("audit", 10)):
            run("XGROUP", "CREATE", name, group, 0)
            run("XREADGROUP", "GROUP", group, "first", "COUNT", count, "STREAMS", name, ">")
        run("XGROUP", "CREATE", name, "late", "$")
        run("XCLAIM", name, "billing", "second", 0, "5-0", "RETRYCOUNT", 7)
        run("XACK", name, "billing", "6-0", "6-1")
        run("XREADGROUP", "GROUP", "late", "idle", "STREAMS", name, "0")
    run("XDEL", "events", "1-1", "50-0", "201-0")
    run("XTRIM", "trimmed", "MAXLEN", 300)
    run("XTRIM", "emptied", "MAXLEN", 0)
    run("XGROUP", "CREATE", "unused", "waiting", "$", "MKSTREAM")


def fill_strings(run: Keyspace, count: int) -> None:
    """Write strings of 100 bytes to equal shards. Every tenth has an expiration time."""
    for first in range(0, count, 10_000):
        pipes = [client.pipeline(transaction=False) for client in run.clients]
        for number in range(first, min(count, first + 10_000)):
            key = f"key:{number}"
            pipe = pipes[((compute_slot(key) + 1) * len(pipes) - 1) // 16384]
            pipe.execute_command(
                "SET", key, str(number).ljust(100, "x"), *(() if number % 10 else ("PXAT", FAR_FUTURE))
            )
        for pipe in pipes:
            pipe.execute()


@contextlib.contextmanager
def write_randomly(run: Keyspace) -> Iterator[None]:
    """Create, change, retype and delete keys, and consume a stream, until the block ends."""
    stop, choose = threading.Event(), random.Random(2)

    def write() -> None:
        while not stop.wait(0.002):
            key, word = f"busy:{choose.randrange(50)}", choose.randrange(1000)
            commands = [
                ("SET", key, word),
                ("RPUSH", key, word),
                ("HSET", key, word, word),
                ("XADD", key, "*", "a", word),
            ]
            run("DEL", key)
            run(*choose.choice([*commands, ("DEL", key)]))
            run("PEXPIREAT", key, choose.choice([FAR_FUTURE + word, 1]))
            run("RPUSH", "list:700", run("LPOP", "list:700"))
            run("XADD", "events", "*", "a", word)
            run("XREADGROUP", "GROUP", "audit", "first", "COUNT", 1, "STREAMS", "events", ">")

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
        assert thread.is_alive(), "the writer has failed"
    finally:
        stop.set()
        thread.join()
