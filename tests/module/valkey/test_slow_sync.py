# SPDX-License-Identifier: Apache-2.0
"""A full synchronization that takes ten times the timeout succeeds, and one that has stopped fails."""

from __future__ import annotations

import time

import pytest
from support.servers.run_module import fail_module, run_module
from support.servers.valkey_servers import ValkeyServers, wait_for

# Valkey updates its count of saved keys only once per second.
TIMEOUT = 4
KEYS = 40_000
FILL = f"for i = 1, {KEYS} do redis.call('SET', KEYS[1] .. i, string.rep(i, 100)) end"


@pytest.mark.parametrize("is_stalled", [False, True])
def test_wait_ends_only_without_progress(is_stalled: bool) -> None:
    with ValkeyServers("8.1", 6, settings={"rdbcompression": "no"}) as servers:
        options = {**servers.login, "nodes": servers.nodes(), "replicas": 1}
        run_module("valkey_cluster", options)
        owner = next(
            port for port in servers.ports if "MOVED" not in servers.cli(port, "EVAL", FILL, "1", "{a}", check=False)
        )
        owner_id = servers.cli(owner, "CLUSTER", "MYID")
        replica = int(
            servers.cli(owner, "CLUSTER", "REPLICAS", owner_id).split()[1].partition("@")[0].rpartition(":")[2]
        )
        # In microseconds per key.
        delay = 1_000_000_000 if is_stalled else 10 * TIMEOUT * 1_000_000 // KEYS
        servers.cli(owner, "CONFIG", "SET", "rdb-key-save-delay", str(delay))
        # A replica that was reset has no history to continue from.
        servers.cli(replica, "CLUSTER", "RESET", "SOFT")
        servers.cli(replica, "CLUSTER", "MEET", "127.0.0.1", str(owner))
        wait_for(lambda: servers.cli(replica, "CLUSTER", "REPLICATE", owner_id, check=False) == "OK")
        wait_for(lambda: "rdb_bgsave_in_progress:1" in servers.cli(owner, "INFO", "persistence"))
        options |= {"wait": TIMEOUT, "wait_for": ["replica_link_down"], "fail_on": "none"}
        started = time.monotonic()
        if is_stalled:
            assert "replica_link_down" in fail_module("valkey_replication_check", options)
        else:
            run_module("valkey_replication_check", options)
            assert time.monotonic() - started > 9 * TIMEOUT
            assert servers.cli(replica, "DBSIZE") == str(KEYS)
