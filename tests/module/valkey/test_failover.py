# SPDX-License-Identifier: Apache-2.0
"""Test valkey_failover and valkey_forget against real servers while a client reads and writes."""

from __future__ import annotations

import re
import signal
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.restart_valkey.planner import (
    plan_restarts,
)
from support.servers import valkey_load
from support.servers.run_module import fail_module, run_module
from support.servers.valkey_servers import ValkeyServers, fetch_binaries, wait_for

KEYS = 2000
HEALTHY = {"node_unreachable", "node_failed", "node_suspected", "replica_link_down", "replicas_missing"}


def form_cluster(servers: ValkeyServers) -> list[dict[str, Any]]:
    """Make the cluster and return its nodes."""
    return run_module("valkey_cluster", {"nodes": servers.nodes(), **servers.login})["nodes"]


def format_endpoint(node: dict[str, Any]) -> str:
    return f"127.0.0.1:{node['name'].split(':')[1]}"


def build_seed_options(servers: ValkeyServers, **more: Any) -> dict[str, Any]:
    return {"host": "127.0.0.1", "port": servers.ports[0], **servers.login, **more}


@pytest.mark.parametrize(("version", "secure"), [("8.1", True), ("9.1", False)])
def test_planned_failover_loses_nothing(version: str, secure: bool) -> None:
    """Cover check mode, the failover, an idempotent second run, and failback."""
    with ValkeyServers(version, 6, secure=secure) as servers:
        nodes = form_cluster(servers)
        replica = next(node for node in nodes if node["role"] == "replica")
        old = next(node for node in nodes if node["name"] == replica["primary"])
        valkey_load.fill(servers.ports[0], KEYS, 0, servers.login)
        desired = build_seed_options(servers, target=format_endpoint(replica))
        with valkey_load.Load(servers.ports[0], KEYS, servers.login) as load:
            planned = run_module("valkey_failover", desired, check=True)
            assert planned["changed"]
            assert not planned["risk"]
            assert f"{format_endpoint(replica)} replica of {format_endpoint(old)}" in planned["diff"]["before"]
            assert "master" in servers.cli(int(format_endpoint(old).split(":")[1]), "ROLE")
            done = run_module("valkey_failover", desired)
            assert (done["promoted"], done["primary"]) == (format_endpoint(replica), format_endpoint(old))
            assert done["diff"] == planned["diff"]
            assert not run_module("valkey_failover", desired)["changed"]
            back = run_module("valkey_failover", build_seed_options(servers, away_from=format_endpoint(replica)))
            assert back["promoted"] == format_endpoint(old)
            assert not run_module("valkey_failover", build_seed_options(servers, away_from=format_endpoint(replica)))[
                "changed"
            ]
        assert load.seen["errors"] == []
        assert load.seen["wrong"] == []
        servers.check_cluster()


def test_failover_without_the_primary_requires_confirmation() -> None:
    """Planned refuses, force says what may be lost and wants a confirmation; the majority and a bad name."""
    with ValkeyServers(
        "8.1", 6, settings={"cluster-node-timeout": "2000", "cluster-replica-no-failover": "yes"}
    ) as servers:
        nodes = form_cluster(servers)
        replica = next(
            node
            for node in nodes
            if node["role"] == "replica" and format_endpoint(node) != f"127.0.0.1:{servers.ports[0]}"
        )
        old = next(node for node in nodes if node["name"] == replica["primary"])
        port = int(format_endpoint(replica).split(":")[1])
        desired = {"host": "127.0.0.1", "port": port, "target": format_endpoint(replica)}
        assert "is not a member of the cluster" in fail_module("valkey_failover", {**desired, "target": "127.0.0.1:1"})
        servers.kill(int(format_endpoint(old).split(":")[1]))
        wait_for(lambda: re.search(rf"{old['id']} \S+ master,fail,", servers.cli(port, "CLUSTER", "NODES")) is not None)
        assert "is unreachable" in fail_module("valkey_failover", desired)
        forced = {**desired, "mode": "force"}
        assert "requires confirmation. Writes to slots" in fail_module("valkey_failover", forced)
        assert run_module("valkey_failover", forced, check=True)["risk"]
        assert "slave" in servers.cli(port, "ROLE")
        done = run_module("valkey_failover", {**forced, "confirm_loss": True})
        assert done["promoted"] == format_endpoint(replica)
        assert "master" in servers.cli(port, "ROLE")


def test_takeover_without_a_majority() -> None:
    """Two of three primaries are gone: only a takeover serves their slots again."""
    with ValkeyServers(
        "9.1", 6, settings={"cluster-node-timeout": "2000", "cluster-replica-no-failover": "yes"}
    ) as servers:
        nodes = form_cluster(servers)
        primaries = [node for node in nodes if node["role"] == "primary"]
        lost = primaries[:2]
        replica = next(node for node in nodes if node["primary"] == lost[0]["name"])
        for node in lost:
            servers.kill(int(format_endpoint(node).split(":")[1]))
        port = int(format_endpoint(replica).split(":")[1])
        desired = {"host": "127.0.0.1", "port": port, "target": format_endpoint(replica)}
        wait_for(lambda: servers.cli(port, "CLUSTER", "NODES").count("master,fail") == 2)
        message = fail_module("valkey_failover", {**desired, "mode": "force", "confirm_loss": True})
        assert "an election requires a majority" in message
        assert (
            "skips the election" in run_module("valkey_failover", {**desired, "mode": "takeover"}, check=True)["risk"]
        )
        run_module("valkey_failover", {**desired, "mode": "takeover", "confirm_loss": True})
        assert "master" in servers.cli(port, "ROLE")


def test_persistent_lag_prevents_the_failover() -> None:
    """A replica that stands still while its primary is written to."""
    with ValkeyServers("8.1", 6) as servers:
        nodes = form_cluster(servers)
        replica = next(node for node in nodes if node["role"] == "replica")
        old = next(node for node in nodes if node["name"] == replica["primary"])
        port, primary = int(format_endpoint(replica).split(":")[1]), int(format_endpoint(old).split(":")[1])
        desired = {
            "host": "127.0.0.1",
            "port": primary,
            "target": format_endpoint(replica),
            "max_lag": 0,
            "wait_timeout": 1,
        }
        with valkey_load.Load(servers.ports[0], 10):
            servers.processes[port].send_signal(signal.SIGSTOP)
            message = fail_module("valkey_failover", {**desired, "timeout": 1})
            servers.processes[port].send_signal(signal.SIGCONT)
        assert "is unreachable" in message or "behind after" in message or "timed out" in message
        assert "master" in servers.cli(primary, "ROLE")


def test_lost_host_is_forgotten_by_all_members() -> None:
    """Refused while it answers; after its death all members forget it and a second run has nothing to do."""
    with ValkeyServers("8.1", 8, settings={"cluster-node-timeout": "2000"}) as servers:
        hosts = run_module("valkey_cluster", {"nodes": servers.nodes(4)})["nodes"]
        assert len(hosts) == 8
        lost = [node for node in servers.nodes(4) if node["host"] == "node4"]
        desired = {"nodes": [node for node in servers.nodes(4) if node["host"] != "node4"], "failed_nodes": lost}
        assert "still a running cluster member" in fail_module("valkey_forget", desired)
        for node in lost:
            servers.kill(node["port"])
        done = run_module("valkey_forget", desired)
        assert len(done["forgotten"]) == 2
        for node in desired["nodes"]:
            assert len(servers.cli(node["port"], "CLUSTER", "NODES").splitlines()) == 6
        assert not run_module("valkey_forget", desired)["changed"]


def test_rolling_upgrade_from_8_1_to_9_1_on_the_same_data() -> None:
    """For each shard, upgrade the replicas, fail over, upgrade the old primary and fail back, without affecting clients."""
    durable = {"appendonly": "yes", "appenddirname": "appendonlydir", "repl-diskless-sync-delay": "0"}
    with ValkeyServers("8.1", 6, settings=durable) as servers:
        nodes = form_cluster(servers)
        valkey_load.fill(servers.ports[0], KEYS, 0)
        led = {node["name"] for node in nodes if node["role"] == "primary"}
        servers.programs = fetch_binaries("9.1")
        with valkey_load.Load(servers.ports[0], KEYS) as load:
            for step in plan_restarts(nodes, {node["name"]: ["program"] for node in nodes}):
                port = step.port
                if step.needs_failover:
                    run_module("valkey_failover", build_seed_options(servers, away_from=f"127.0.0.1:{port}"))
                servers.processes[port].terminate()
                servers.processes[port].wait()
                servers.start(port)
                servers.wait(port)
                wait_for(lambda: not _list_problems(servers))
                if step.needs_failover:
                    run_module("valkey_failover", build_seed_options(servers, target=f"127.0.0.1:{port}"))
        assert load.seen["errors"] == []
        assert load.seen["wrong"] == []
        after = run_module("valkey_cluster", {"nodes": servers.nodes()})
        assert not after["changed"], after["done"]
        assert {node["name"] for node in after["nodes"] if node["role"] == "primary"} == led
        assert all(node["version"].startswith("9.1") for node in after["nodes"])
        assert valkey_load.find_missing_keys(servers.ports[0], KEYS, 0) == []
        servers.check_cluster()


def _list_problems(servers: ValkeyServers) -> set[str]:
    found = run_module("valkey_replication_check", {"nodes": servers.nodes(), "fail_on": "none"})["findings"]
    return HEALTHY.intersection(finding["rule"] for finding in found)
