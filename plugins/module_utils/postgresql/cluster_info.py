# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather Patroni cluster state and base backup progress."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from ..patroni.cluster import PatroniCluster, cluster_to_dict, parse_promotion_history
from ..patroni.rest import PatroniClient
from .client import SqlClient, SqlError, build_tls_parameters

# Credentials for querying base backup progress on the leader.
MONITOR_OPTIONS: dict[str, Any] = {
    "monitor_user": {"type": "str", "default": "rewinder"},
    "monitor_password": {"type": "str", "no_log": True},
    "monitor_cert": {"type": "path"},
}
# See "Base Backup Progress Reporting" in the PostgreSQL manual. The total is 0 if there is no estimate.
PROGRESS_QUERY = """
SELECT host(client_addr), sum(backup_streamed)::bigint, coalesce(sum(backup_total), 0)::bigint
FROM pg_stat_progress_basebackup JOIN pg_stat_activity USING (pid)
WHERE client_addr IS NOT NULL GROUP BY 1
"""


def build_cluster_info(client: PatroniClient, cluster: PatroniCluster, params: Mapping[str, Any]) -> dict[str, Any]:
    """Build the patroni_cluster_info result. Raises PatroniError, OperationError."""
    history = [asdict(promotion) for promotion in parse_promotion_history(client.get("/history"))]
    config, copies = client.get("/config"), read_basebackup_progress(cluster, params)
    copied = [{"member": name, "bytes": sent, "total": total} for name, (sent, total) in copies.items()]
    return {"config": config, "copies": copied, **cluster_to_dict(cluster, history)}


def read_basebackup_progress(cluster: PatroniCluster, params: Mapping[str, Any]) -> dict[str, tuple[int, int]]:
    """Return (bytes copied, total bytes) for each member being cloned from the leader. Empty without monitoring credentials."""
    unhealthy = [member for member in cluster.members if not member.is_healthy]
    leader = cluster.leader
    if not params["monitor_password"] or not unhealthy or leader is None:
        return {}
    tls = build_tls_parameters({**params, "client_cert": params["monitor_cert"] or params["client_cert"]})
    client = SqlClient(leader.host, leader.port, params["monitor_user"], params["monitor_password"], tls)
    try:
        with client.connect() as connection:
            rows = connection.fetch_rows(PROGRESS_QUERY)
    except SqlError:
        # The copies are only a detail of the status, and the server_reachable rule reports a failed login.
        return {}
    copying_members = {address: member.name for member in unhealthy for address in _resolve_host(member.host)}
    return {copying_members[address]: (sent or 0, total) for address, sent, total in rows if address in copying_members}


def _resolve_host(host: str) -> set[str]:
    """Return the addresses of a host name or an address, or none if it cannot be resolved."""
    with contextlib.suppress(OSError):
        return {str(entry[4][0]) for entry in socket.getaddrinfo(host, None)}
    return set()
