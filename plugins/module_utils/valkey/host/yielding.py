# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide whether a restarting primary must wait for its replica to be promoted. No I/O.

With `appendfsync everysec`, a server acknowledges and replicates writes that are still buffered in memory during an fsync
(flushAppendOnlyFile in aof.c, Valkey 8.1). If it is killed and restarts before the failure is detected, it remains the primary,
and its replicas discard writes that WAIT had confirmed (findings/valkey_restart_loses_confirmed_writes.sh).
"""

from __future__ import annotations

from collections.abc import Mapping

from ..topology import Node, View

# A majority detects a failed primary within 1.5 node timeouts, and the election takes another second or two.
TIMEOUTS = 2
ELECTION_SECONDS = 3
# With fewer primaries, the survivors cannot form a majority.
VOTERS = 3


def kept_everything(settings: Mapping[str, str], *, shut_down: bool) -> bool:
    """Return whether every acknowledged write was persisted to disk.

    settings: the parsed configuration file. shut_down: whether the last shutdown was clean.
    """
    appending = settings.get("appendonly") == "yes"
    if shut_down:
        return appending or settings.get("save") != ""
    return appending and settings.get("appendfsync") == "always" and settings.get("no-appendfsync-on-rewrite") != "yes"


def successors(view: View) -> tuple[Node, ...]:
    """Return the replicas eligible to replace a server, if it owns slots. view is the server's parsed nodes.conf."""
    if not view.myself.slots or len(view.primaries) < VOTERS:
        return ()
    return tuple(node for node in view.replicas_of(view.myself.id) if not node.failed)


def outcome(replicas: Mapping[str, Mapping[str, str]], settings: Mapping[str, str]) -> str:
    """Return why the wait is over, or an empty string if it is not.

    replicas maps each candidate's endpoint to its INFO REPLICATION fields, which are absent if it is unreachable.
    A replica that has not been connected since it started is too stale for an election, unless the validity factor is 0
    (clusterHandleReplicaFailover in Valkey 8.1).
    """
    for endpoint, info in replicas.items():
        if info.get("role") == "master" and info["second_repl_offset"] != "-1":
            return f"The replica {endpoint} has been promoted, and this server will replicate from it."
    # A replica reports the role master while it loads its data, but only a promotion sets the second offset.
    restarted = all(
        info.get("role") == "master" or info.get("master_link_down_since_seconds") == "-1" for info in replicas.values()
    )
    if restarted and "0" not in (settings.get(f"cluster-{word}-validity-factor") for word in ("replica", "slave")):
        return "All replicas have also restarted, so they cannot be elected. Starting with the local data."
    return ""


def patience(settings: Mapping[str, str]) -> float:
    """Return the maximum number of seconds to wait for an election. settings is the parsed configuration file."""
    return TIMEOUTS * int(settings["cluster-node-timeout"]) / 1000 + ELECTION_SECONDS
