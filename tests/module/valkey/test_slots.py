# SPDX-License-Identifier: Apache-2.0
"""valkey_slots against real servers; valkey-cli is the witness and the peer."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.servers.run_module import fail_module, run_module
from support.servers.valkey_load import Load, fill, find_missing_keys
from support.servers.valkey_servers import ValkeyServers

pytestmark = pytest.mark.test

STRINGS, HASHES = 6_000, 5
# A drained primary stays one, as the role sets it.
SETTINGS = {"maxmemory": "0", "cluster-allow-replica-migration": "no"}
LAYOUT = ["0-5460", "5461-10922", "10923-16383"]


def build_slot_options(servers: ValkeyServers, **more: object) -> dict[str, object]:
    names = {f"127.0.0.1:{port}": f"node{index + 1}:{port}" for index, port in enumerate(servers.ports)}
    return {"host": "127.0.0.1", "port": servers.ports[0], "names": names, **servers.login, **more}


def names(servers: ValkeyServers) -> list[str]:
    return [f"node{index + 1}:{port}" for index, port in enumerate(servers.ports)]


def form_cluster(servers: ValkeyServers, primaries: int) -> None:
    """The first servers own slots, the others are members without."""
    nodes = [
        {**node, "host": f"host{index}", "zone": "", "weight": int(index < primaries)}
        for index, node in enumerate(servers.nodes())
    ]
    run_module("valkey_cluster", {"nodes": nodes, "replicas": 0, **servers.login})


def query_own_entries(servers: ValkeyServers) -> list[list[str]]:
    """Role, slots and marks of each server, by its own word."""
    views = servers.all("CLUSTER", "NODES").values()
    mine = [next(line.split() for line in view.splitlines() if "myself" in line) for view in views]
    return [[words[2], *words[8:]] for words in mine]


def get_slot_counts(result: dict) -> dict[str, int]:
    return {node["name"]: node["slot_count"] for node in result["nodes"]}


@pytest.mark.parametrize(("version", "secure"), [("8.1", True), ("9.1", False)], ids=["8.1 tls", "9.1 plain"])
def test_slots_move_to_their_assigned_nodes(version: str, secure: bool) -> None:
    """By layout, weight, pin and drain, under a client: what the plan says, the fewest slots, no key lost."""
    with ValkeyServers(version, 4, secure=secure, settings=SETTINGS) as servers:
        form_cluster(servers, 3)
        fill(servers.ports[0], STRINGS, HASHES, servers.login)
        one, two, three, four = names(servers)
        with Load(servers.ports[0], STRINGS, servers.login) as load:
            doubled = build_slot_options(servers, weights={one: 2, two: 2, three: 2, four: 2})
            planned = run_module("valkey_slots", doubled, check=True)
            weighed = run_module("valkey_slots", doubled)
            assert weighed["done"] == planned["plan"]
            assert weighed["diff"] == planned["diff"]
            assert (planned["remaining"], weighed["slots_moved"], weighed["remaining"]) == (4096, 4096, 0)
            assert any(re.fullmatch(rf"\d+-\d+ {one} -> {four}", line) for line in planned["plan"])
            assert set(get_slot_counts(weighed).values()) == {4096}
            assert not run_module("valkey_slots", doubled)["changed"]
            servers.check_cluster()

            # A pin alone moves nothing else.
            first = int(next(node for node in weighed["nodes"] if node["name"] == two)["slots"].split("-")[0])
            wanted = f"{first} {first + 2}-{first + 4}"
            pinned = run_module("valkey_slots", build_slot_options(servers, pins=[{"node": four, "slots": wanted}]))
            assert pinned["slots_moved"] == 4
            assert all(line.endswith(f"{two} -> {four}") for line in pinned["done"])

            # Drained node by node id: the others give nothing.
            me = servers.cli(servers.ports[3], "CLUSTER", "MYID")
            drained = run_module("valkey_slots", build_slot_options(servers, drain=[me]))
            assert drained["slots_moved"] == 4100
            assert all(f" {four} -> " in line for line in drained["done"])
            assert get_slot_counts(drained)[four] == 0

            # Slot by slot as said, named by address and port.
            layout = [
                {"node": f"127.0.0.1:{port}", "slots": text} for port, text in zip(servers.ports, LAYOUT, strict=False)
            ]
            placed = run_module("valkey_slots", build_slot_options(servers, layout=layout))
            assert [node["slots"] for node in placed["nodes"]] == [*LAYOUT, ""]
            assert not run_module("valkey_slots", build_slot_options(servers, layout=layout))["changed"]
        assert load.seen["errors"] == load.seen["wrong"] == []
        assert find_missing_keys(servers.ports[0], STRINGS, HASHES, servers.login) == []
        servers.check_cluster()


def test_migration_resumes_after_the_time_budget() -> None:
    with ValkeyServers("8.1", 4, settings=SETTINGS) as servers:
        form_cluster(servers, 3)
        fill(servers.ports[0], STRINGS, HASHES)
        even = build_slot_options(servers, weights={names(servers)[3]: 1}, time_budget=0.001)
        moved, left, calls = 0, 4096, 0
        while left:
            result = run_module("valkey_slots", {**even, "time_budget": 0.001 if not calls else 0})
            moved += result["slots_moved"]
            assert result["remaining"] < left
            assert result["seconds_left"] is not None
            left, calls = result["remaining"], calls + 1
        assert calls == 2
        assert moved == 4096
        servers.check_cluster()


@pytest.fixture(scope="module")
def servers() -> Iterator[ValkeyServers]:
    """Three primaries and a replica."""
    with ValkeyServers("8.1", 4) as found:
        nodes = [{**node, "host": f"host{index}", "zone": ""} for index, node in enumerate(found.nodes())]
        # Three primaries and one spare replica.
        run_module("valkey_cluster", {"nodes": nodes[:3], "replicas": 0})
        found.cli(found.ports[0], "CLUSTER", "MEET", "127.0.0.1", str(found.ports[3]))
        me = found.cli(found.ports[0], "CLUSTER", "MYID")
        while found.cli(found.ports[3], "CLUSTER", "REPLICATE", me, check=False) != "OK":
            pass
        while len({view.count("connected") for view in found.all("CLUSTER", "NODES").values()} - {4}) > 0:
            pass
        yield found


@pytest.mark.parametrize(
    ("asked", "message"),
    [
        (
            {"layout": [("1", "0-5460"), ("2", "5460-10922"), ("3", "10923-16383")]},
            "Slots 5460 are assigned to both node1",
        ),
        ({"layout": [("1", "0-5460"), ("2", "5470-10922"), ("3", "10923-16383")]}, "slots unassigned: 5461-5469"),
        ({"pins": [("1", "1-3"), ("2", "3")]}, "Slots 3 are assigned to both node1"),
        ({"pins": [("1", "0-16384")]}, "not a valid slot range (slots are numbered 0-16383)"),
        ({"pins": [("9", "1")]}, "node9 is not a member of the cluster. Choose from node1"),
        ({"pins": [("4", "1")]}, "node4 is a replica of node1"),
        ({"drain": ["1", "2", "3"]}, "cannot be assigned to any node"),
        ({"drain": ["1"], "pins": [("1", "7")]}, "Cannot drain node1"),
        ({"weights": {"1": "much"}}, "'much' is not a number"),
        ({"weights": {"1": -1}}, "is negative"),
        ({}, "one of the following is required: layout, weights, drain, pins"),
        ({"drain": ["1"], "layout": [("1", "0")]}, "mutually exclusive"),
        ({"drain": ["1"], "keys_per_second": 0}, "must be greater than 0"),
        ({"drain": ["1"], "migration": "atomic"}, "requires Valkey 9.0 or later"),
        ({"drain": ["1"], "password": "wrong", "username": "nobody"}, "authentication failed"),
    ],
)
def test_bad_input_changes_nothing(servers: ValkeyServers, asked: dict, message: str) -> None:
    called = {str(index + 1): f"node{index + 1}" for index in range(9)}
    given = {
        **build_slot_options(servers),
        "names": {f"127.0.0.1:{port}": f"node{index + 1}" for index, port in enumerate(servers.ports)},
    }
    for option, value in asked.items():
        if option in ("layout", "pins"):
            given[option] = [{"node": called[node], "slots": text} for node, text in value]
        elif option == "drain":
            given[option] = [called[node] for node in value]
        elif option == "weights":
            given[option] = {called[node]: weight for node, weight in value.items()}
        else:
            given[option] = value
    before = query_own_entries(servers)
    found = fail_module("valkey_slots", given)
    assert message in found.replace(str(servers.ports[0]), "")
    assert query_own_entries(servers) == before


def test_data_is_not_moved_to_a_server_with_insufficient_memory() -> None:
    """Half the data of two full servers does not fit on the third. Check mode also reports this."""
    with ValkeyServers("8.1", 3, settings={"cluster-allow-replica-migration": "no"}) as servers:
        form_cluster(servers, 3)
        fill(servers.ports[0], 60_000, 0)
        for port in servers.ports:
            used = int(servers.cli(port, "INFO", "memory").split("used_memory:")[1].split()[0])
            servers.cli(port, "CONFIG", "SET", "maxmemory", str(used + 1024 * 1024))
        before = servers.all("DBSIZE")
        drain = build_slot_options(servers, drain=[names(servers)[2]])
        for check in (True, False):
            message = fail_module("valkey_slots", drain, check=check)
            assert "not enough memory for the migration: node1" in message
            assert "MiB" in message
        nodes = [
            {**node, "host": f"host{index}", "zone": "", "weight": int(index < 2)}
            for index, node in enumerate(servers.nodes())
        ]
        assert "not enough memory for the migration" in fail_module("valkey_cluster", {"nodes": nodes, "replicas": 0})
        assert servers.all("DBSIZE") == before
        for port in servers.ports:
            servers.cli(port, "CONFIG", "SET", "maxmemory", "64mb")
        assert run_module("valkey_slots", drain)["remaining"] == 0
        assert find_missing_keys(servers.ports[0], 60_000, 0) == []
        servers.check_cluster()


def test_user_without_a_password_is_used_for_migrations_and_backup_streams(tmp_path: Path) -> None:
    with ValkeyServers("8.1", 3, secure=True, settings=SETTINGS) as servers:
        form_cluster(servers, 3)
        servers.all("ACL", "SETUSER", "mover", "on", "nopass", "~*", "&*", "+@all")
        login = {**servers.login, "username": "mover", "password": None}
        # Key b is in slot 3300, which belongs to the first server.
        assert servers.cli(servers.ports[0], "SET", "b", "1") == "OK"
        pins = [{"node": names(servers)[1], "slots": "3300"}]
        assert run_module("valkey_slots", build_slot_options(servers, pins=pins, **login))["keys_moved"] == 1
        backup = {"nodes": [f"127.0.0.1:{servers.ports[0]}"], "cluster": "test", "backup_dir": str(tmp_path)}
        assert run_module("valkey_backup", {**backup, **login})["key_count"] == 1
