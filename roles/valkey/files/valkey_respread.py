# SPDX-License-Identifier: Apache-2.0
"""Promote a local replica if too many of the Valkey cluster's primaries run on one host.

A failover can leave a majority of the primaries on one host. If that host then fails, no election is possible. A timer runs this
script on every host, independently of the Ansible controller. It only acts once the cluster has been healthy and stable for a while.
"""

from __future__ import annotations

import os
import sys
import time
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json, write_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import wait_until
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import primary_rebalance
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.socket_client import SocketClient
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterView,
    parse_cluster_nodes,
)

CONFIG = "/etc/holdfast/valkey-respread.json"
REPLY_SECONDS = 5
TAKEOVER_SECONDS = 30
# The primary pings its replicas every 10 s (repl-ping-replica-period).
LINK_SILENCE_SECONDS = 15
POLL_SECONDS = 0.1


def parse_declared_instances(config: dict[str, Any]) -> primary_rebalance.InstanceLocations:
    """Return the declared instances."""
    return {
        (node["address"], int(node["port"]) + primary_rebalance.BUS_OFFSET): primary_rebalance.InstanceLocation(
            node["host"], node["zone"], node.get("role", ""), node.get("state", "present") == "present"
        )
        for node in config["nodes"]
    }


def load_topology_stability(path: str) -> primary_rebalance.TopologyStability:
    """Load the state saved by the previous run."""
    try:
        return primary_rebalance.TopologyStability(**read_json(path))
    except (FileNotFoundError, ValueError, TypeError):
        # This is the first run since boot, or an interrupted run left an invalid file. Restart the quiet period.
        return primary_rebalance.TopologyStability()


def save_topology_stability(path: str, stability: primary_rebalance.TopologyStability) -> None:
    """Save the state for the next run."""
    write_json(path, {"signature": stability.signature, "since": stability.since})


def connect_to_local_nodes(config: dict[str, Any]) -> list[SocketClient]:
    """Connect to the running local instances."""
    clients = []
    for path in config["sockets"]:
        try:
            server = SocketClient(path, REPLY_SECONDS)
        except ConnectionRefusedError:
            continue
        server.login(config["username"], [config["password"]])
        clients.append(server)
    return clients


def query_cluster_view(server: SocketClient) -> ClusterView:
    """Return a server's view of the cluster."""
    return parse_cluster_nodes(server.run_command("CLUSTER", "NODES"))


def promote_replica(server: SocketClient) -> None:
    """Promote a replica without losing a write. Raises OperationError."""
    info = server.query_info("replication")
    silence = int(info.get("master_last_io_seconds_ago", -1))
    if info.get("master_link_status") != "up" or not 0 <= silence <= LINK_SILENCE_SECONDS:
        raise OperationError("The replication link is down.")
    server.run_command("CLUSTER", "FAILOVER")
    if not wait_until(lambda: query_cluster_view(server).myself.is_primary, TAKEOVER_SECONDS, POLL_SECONDS):
        raise OperationError(f"The replica was not promoted within {TAKEOVER_SECONDS} s.")


def rebalance_primaries(config: dict[str, Any], state_path: str) -> str:
    """Promote a replica if necessary. Return a log message, or an empty string if nothing changed. Raises OperationError, OSError."""
    servers = connect_to_local_nodes(config)
    views = [query_cluster_view(server) for server in servers]
    if not servers or len(views) < len(config["sockets"]) or len({view.topology_digest for view in views}) > 1:
        save_topology_stability(state_path, primary_rebalance.TopologyStability())
        return ""
    now = time.clock_gettime(time.CLOCK_BOOTTIME)
    decision = primary_rebalance.plan_primary_rebalance(
        views[0],
        parse_declared_instances(config),
        load_topology_stability(state_path),
        replicas=config["replicas"],
        now=now,
        quiet=config["quiet"],
    )
    save_topology_stability(state_path, decision.stability)
    # Open slots only appear in the replica's own view. Postpone the promotion until their migration is complete.
    local = {view.myself.id: server for view, server in zip(views, servers, strict=True) if not view.myself.marks}
    server = local.get(decision.promote)
    if server is None:
        return ""
    promote_replica(server)
    old, new = (views[0].nodes_by_id[node] for node in (decision.primary, decision.promote))
    return (
        f"{new.address}:{new.bus_port - primary_rebalance.BUS_OFFSET} took over from"
        f" {old.address}:{old.bus_port - primary_rebalance.BUS_OFFSET} to rebalance primaries across hosts."
    )


def main() -> int:
    """Run the script and return the exit status."""
    config = read_json(sys.argv[1] if len(sys.argv) > 1 else CONFIG)
    try:
        done = rebalance_primaries(config, os.path.join(os.environ["RUNTIME_DIRECTORY"], "memory.json"))
    except (OperationError, OSError) as error:
        print(f"Cannot rebalance primaries: {error}", file=sys.stderr)
        return 1
    if done:
        print(done)
    return 0


if __name__ == "__main__":
    sys.exit(main())
