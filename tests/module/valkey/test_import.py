# SPDX-License-Identifier: Apache-2.0
"""Keys are imported from real Redis servers while they are in use, and compared by an independent client."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from support.servers import run_module as modules
from support.servers.valkey_import import (
    FAR_FUTURE,
    LIBRARY,
    Keyspace,
    fill,
    fill_strings,
    form_cluster,
    write_randomly,
)
from support.servers.valkey_load import compute_slot
from support.servers.valkey_servers import PASSWORD, ValkeyServers, wait_for

FULL = pytest.mark.e2e_full


@dataclass
class Import:
    """A source, a target, and the module that connects them."""

    source_servers: ValkeyServers
    target_servers: ValkeyServers
    directory: Path

    def __post_init__(self) -> None:
        self.source, self.target = Keyspace.connect(self.source_servers), Keyspace.connect(self.target_servers)
        self.url = f"redis://127.0.0.1:{self.source_servers.ports[0]}"

    def build_arguments(self, action: str, **more: Any) -> dict[str, Any]:
        nodes = [f"127.0.0.1:{port}" for port in self.target_servers.ports]
        common = {"nodes": nodes, "source": self.url, "directory": str(self.directory), **self.target_servers.login}
        return {**common, "action": action, **more}

    def run(self, action: str, check: bool = False, **more: Any) -> dict[str, Any]:
        return modules.run_module("_valkey_import", self.build_arguments(action, **more), check=check)

    def fail(self, action: str, check: bool = False, **more: Any) -> str:
        return modules.fail_module("_valkey_import", self.build_arguments(action, **more), check=check)

    def assert_equal(self) -> None:
        expected, actual = self.source.read_all(), self.target.read_all()
        assert sorted(key for key in {*expected, *actual} if expected.get(key) != actual.get(key)) == []

    @property
    def worker(self) -> int:
        return int((self.directory / "lock").read_text())

    @property
    def phase(self) -> str:
        path = self.directory / "state.json"
        return json.loads(path.read_text())["phase"] if path.exists() else ""


Start = Callable[..., Import]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Start a source and a cluster. A source with one server is not in cluster mode."""
    with contextlib.ExitStack() as stack:

        def start_servers(source: str = "redis-8.0", shards: int = 1, target: str = "8.1", **options: Any) -> Import:
            settings = {"maxmemory": "0", "cluster-enabled": "yes" if shards > 1 else "no", "tls-auth-clients": "no"}
            origin = stack.enter_context(ValkeyServers(source, shards, settings=settings, **options))
            destination = stack.enter_context(ValkeyServers(target, 2, True, settings={"maxmemory": "1gb"}))
            for servers in (origin, destination):
                if servers.number > 1:
                    form_cluster(servers)
            started = Import(origin, destination, tmp_path / "import")
            stack.callback(started.run, "cleanup")
            return started

        yield start_servers


@pytest.mark.parametrize(
    ("source", "shards", "target"),
    [
        ("redis-8.0", 1, "8.1"),
        ("redis-7.0", 3, "8.1"),
        pytest.param("redis-7.0", 1, "8.0", marks=FULL),
        pytest.param("redis-8.0", 3, "9.1", marks=FULL),
        pytest.param("9.1", 3, "8.1", marks=FULL),
    ],
)
def test_source_in_use_is_imported_without_a_difference(start: Start, source: str, shards: int, target: str) -> None:
    case = start(source, shards, target)
    fill(case.source)
    case.source_servers.all("FUNCTION", "LOAD", LIBRARY)
    before = case.source.clients[0].execute_command("CONFIG", "GET", "*")
    assert re.match(
        r"The source has \d+ keys \(.*\). Copying .* takes about \d s", case.run("copy", check=True)["summary"]
    )
    assert (case.target.read_all(), case.directory.exists()) == ({}, False)
    with write_randomly(case.source):
        assert "Changes are copied as they happen" in case.run("copy")["summary"]
        assert not case.run("copy")["changed"]
        assert re.search(r"still receiving writes \(.*RPUSH", case.fail("cutover"))
    # Neither notifications nor tracking report this.
    case.source("XACK", "trimmed", "billing", "7-0")
    assert "Imported and verified" in case.run("cutover")["summary"]
    case.assert_equal()
    assert set(case.target_servers.all("FCALL", "answer", "0").values()) == {"42"}
    assert case.source.clients[0].execute_command("CONFIG", "GET", "*") == before
    wait_for(lambda: "tracking_clients:0" in case.source_servers.cli(case.source_servers.ports[0], "INFO"), 5)

    case.target("SET", "string:1", "written by the application")
    assert not case.run("cutover")["changed"]
    assert not case.run("copy")["changed"]
    assert "add writes to import_accept" in case.fail("rollback")
    assert case.run("cleanup")["changed"]
    assert (case.target("GET", "string:1"), case.directory.exists()) == (b"written by the application", False)


def test_final_pass_reads_only_the_changed_keys(start: Start) -> None:
    case = start()
    fill_strings(case.source, 20_000)
    case.run("copy")
    case.source("CONFIG", "RESETSTAT")
    case.source("SET", "key:1", "new")
    case.source("DEL", "key:2")
    case.target("SET", "key:3", "damaged")
    case.target("DEL", "key:4")
    case.target("SET", "unrelated", "kept")
    case.run("cutover")
    assert int(re.findall(rb"cmdstat_type:calls=(\d+)", case.source("INFO", "commandstats"))[0]) < 50
    assert case.target("DEL", "unrelated") == 1
    assert [case.target("GET", f"key:{n}") for n in range(6)] == [case.source("GET", f"key:{n}") for n in range(6)]


def test_source_that_forbids_tracking_is_compared_again(start: Start) -> None:
    case = start(secure=True)
    fill(case.source)
    rules = ["on", ">p@ss/word", "~*", "+@read", "+info", "+time", "+select", "+command", "+function|list"]
    case.source("ACL", "SETUSER", "reader", *rules)
    case.url = f"rediss://reader:p%40ss%2Fword@localhost:{case.source_servers.ports[0]}"
    assert "set import_source_ca" in case.fail("copy")
    assert case.source_servers.certificates
    ca = case.source_servers.certificates.ca.read_text()
    refusal = case.fail("copy", source=case.url.replace("p%40ss", "wrong"), source_ca=ca)
    assert "WRONGPASS" in refusal
    with write_randomly(case.source):
        summary = case.run("copy", source_ca=ca)["summary"]
        assert re.search(r"cutover compares every key again .*NOPERM.* takes about \d+ s", summary)
        assert "still receiving writes" in case.fail("cutover", source_ca=ca)
    case.source("DEL", "hash:700")
    case.source("LSET", "list:700", 699, "changed")
    case.source("SETRANGE", "string:3000000", 2_999_999, "x")
    case.source("PEXPIREAT", "set:1", FAR_FUTURE)
    case.run("cutover", source_ca=ca)
    case.assert_equal()
    assert not any(
        b"word" in path.read_bytes() or PASSWORD.encode() in path.read_bytes() for path in case.directory.iterdir()
    )


def test_check_lists_every_obstacle(start: Start) -> None:
    case = start()
    case.source("HSET", "session", "token", "a", "name", "b")
    case.source("HPEXPIREAT", "session", FAR_FUTURE, "FIELDS", 1, "token")
    case.source("VADD", "embedding", "VALUES", 2, 0.1, 0.2, "first")
    case.source("SET", "shared", "new")
    Keyspace.connect(case.source_servers, 3)("SET", "other", 1)
    case.source("FUNCTION", "LOAD", LIBRARY)
    case.target_servers.all("FUNCTION", "LOAD", LIBRARY.replace("42", "7"))
    case.target("RPUSH", "shared", "old")
    case.target("PEXPIREAT", "shared", FAR_FUTURE)
    before = case.target.read_all()
    for message in (case.fail("copy", check=True), case.fail("copy"), case.fail("cutover")):
        assert re.findall(r"add (\w+) to import_accept", message) == [
            "databases", "field_ttls", "types", "existing", "existing",
        ]  # fmt: skip
        assert "1 key of type vectorset, such as 'embedding'" in message
    assert (case.target.read_all(), case.directory.exists()) == (before, False)

    case.run("cutover", accept=["databases", "field_ttls", "types", "existing"])
    assert {key: value for key, (_type, _time, value) in case.target.read_all().items()} == {
        b"session": {b"token": b"a", b"name": b"b"},
        b"shared": b"new",
    }
    case.run("rollback", accept=["writes"])
    assert case.target.read_all() == before
    assert set(case.target_servers.all("FCALL", "answer", "0").values()) == {"7"}


def test_key_that_appears_on_both_sides_is_not_overwritten(start: Start) -> None:
    case = start()
    case.source("SET", "first", 1)
    case.run("copy")
    case.target("SET", "second", "target")
    case.source("SET", "second", "source")
    assert "already has 1 key of the source, such as 'second'" in case.fail("cutover")
    case.run("rollback")
    assert list(case.target.read_all()) == [b"second"]
    assert case.target("GET", "second") == b"target"


def test_import_survives_kills_a_flush_and_a_restart(start: Start) -> None:
    case = start()
    fill_strings(case.source, 30_000)
    module = modules.start("_valkey_import", case.build_arguments("copy"))
    wait_for(lambda: case.target("DBSIZE") > 0, pause=0.005)
    os.kill(case.worker, signal.SIGKILL)
    with pytest.raises(modules.ModuleFailedError, match="Rerun the playbook to continue"):
        modules.finish(module)
    with (case.directory / "keys").open("ab") as records:
        records.write(b"*3\r\n$1\r\n+\r\n$1\r\n0\r\n$9\r\nkey")

    module = modules.start("_valkey_import", case.build_arguments("copy"))
    wait_for(lambda: sum(map(int, case.target_servers.all("DBSIZE").values())) == 30_000)
    module.kill()
    module.communicate()
    wait_for(lambda: case.phase == "following")
    case.source("FLUSHALL")
    fill_strings(case.source, 10)
    wait_for(lambda: len(case.target.read_all()) == 10 if case.target("DBSIZE") < 10 else False)

    port = case.source_servers.ports[0]
    case.source_servers.kill(port)
    case.source_servers.start(port)
    case.source_servers.wait(port)
    Keyspace.connect(case.source_servers)("SET", "after", "the restart")
    case.source = Keyspace.connect(case.source_servers)
    case.run("cutover")
    case.assert_equal()


def test_unavailable_source_ends_the_import_with_its_error(start: Start) -> None:
    case = start()
    case.run("copy", stall_timeout=1)
    assert "there is an import from" in case.fail("copy", source="redis://127.0.0.1:1")
    case.source_servers.kill(case.source_servers.ports[0])
    wait_for(lambda: "is unreachable" in (case.directory / "state.json").read_text(), 20)
    assert "is unreachable" in case.fail("cutover")
    assert not (case.directory / "cutover").exists()


@FULL
def test_field_ttls_are_kept_by_valkey_9(start: Start) -> None:
    case = start(target="9.1")
    for key, size in (("small", 3), ("large", 600), ("persisted", 1)):
        case.source("HSET", key, *(word for number in range(size) for word in (number, number)))
        case.source("HPEXPIREAT", key, FAR_FUTURE + size, "FIELDS", 1, size - 1)
    case.run("copy")
    case.source("HPERSIST", "persisted", "FIELDS", 1, 0)
    case.run("cutover")
    for key in ("small", "large", "persisted"):
        query = ("HPEXPIRETIME", key, "FIELDS", 600, *range(600))
        assert case.target(*query) == case.source(*query)


@FULL
def test_memory_does_not_grow_with_the_size_of_a_key(start: Start) -> None:
    peaks = []
    case = start()
    for count in (1, 40):
        for _round in range(count):
            offset = case.source("STRLEN", "string")
            case.source("APPEND", "string", b"x" * 2_000_000)
            items = [b"%d" % (offset + number) + b"x" * 200 for number in range(5000)]
            case.source("RPUSH", "list", *items)
            case.source("SADD", "set", *items)
            case.source("HSET", "hash", *items)
            case.source("ZADD", "zset", *(word for item in items for word in (1, item)))
            for item in items[:500]:
                case.source("XADD", "stream", "*", "a", item * 10)
        case.run("copy")
        peaks.append(int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{case.worker}/status").read_text())[0]))
        case.run("rollback")
    print(f"Peak memory with 1 to 2 MB keys: {peaks[0]} kB; with 40 to 80 MB keys: {peaks[1]} kB")
    assert peaks[1] < peaks[0] + 10_000


def test_reading_does_not_make_the_source_evict(start: Start) -> None:
    case = start()
    for number in range(2000):
        case.source("SET", number, b"x" * 16_000)
    used = int(re.findall(rb"used_memory:(\d+)", case.source("INFO", "memory"))[0])
    case.source("CONFIG", "SET", "maxmemory", used + 5_000_000, "maxmemory-policy", "allkeys-lru")
    assert "verified 2,000 keys" in case.run("cutover")["summary"]


def test_eviction_in_the_target_stops_the_import(start: Start) -> None:
    case = start()
    case.run("copy")
    case.target_servers.all("CONFIG", "SET", "maxmemory", "8mb", "maxmemory-policy", "allkeys-lru")
    for number in range(2000):
        case.source("SET", number, b"x" * 16_000)
    assert "evicts keys" in case.fail("cutover")


def test_deleted_key_that_returns_is_deleted_again(start: Start) -> None:
    case = start()
    case.source("SET", "session", 1)
    case.source("FUNCTION", "LOAD", LIBRARY)
    case.run("copy")
    case.source("DEL", "session")
    case.source("FUNCTION", "DELETE", "orders")
    case.source("FUNCTION", "LOAD", LIBRARY.replace("orders", "renamed"))
    wait_for(lambda: not case.target("EXISTS", "session"))
    # As after a failover to a replica that had not received the deletion.
    case.target("SET", "session", 1)
    assert "verified 0 keys" in case.run("cutover")["summary"]
    case.assert_equal()
    assert all("renamed" in text for text in case.target_servers.all("FUNCTION", "LIST").values())


def test_writes_after_a_cutover_are_reported_and_can_be_imported(start: Start) -> None:
    case = start()
    case.run("cutover")
    case.source("SET", "late", 1)
    assert "has received writes since then" in case.fail("cutover")
    case.run("cutover", accept=["recopy"], source=case.url.replace("127.0.0.1", "localhost"))
    case.assert_equal()


def test_error_that_recurs_in_every_pass_times_out(start: Start) -> None:
    case = start(shards=3)
    fill_strings(case.source, 10_000)
    first, second, _third = case.source_servers.ports
    case.run("copy", stall_timeout=1)
    slot = str(compute_slot("key:0"))
    case.source_servers.cli(
        first, "CLUSTER", "SETSLOT", slot, "MIGRATING", case.source_servers.cli(second, "CLUSTER", "MYID")
    )
    case.source_servers.cli(first, "DEL", "key:0")
    assert "ASK" in case.fail("cutover")
