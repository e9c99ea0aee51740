# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Whether a primary that starts has to wait until its replica leads. No I/O.

With `appendfsync everysec` a server answers and replicates commands that it holds in memory while an fsync is under way
(flushAppendOnlyFile in aof.c of Valkey 8.1). If it is killed and back before the cluster has missed it, it stays the primary,
and its replicas give up writes that WAIT had confirmed (findings/valkey_restart_loses_confirmed_writes.sh).
"""

from __future__ import annotations

from collections.abc import Mapping

from ..topology import Node, View

# A majority has noticed a dead primary after one and a half node timeouts at most; the election takes a second or two.
TIMEOUTS = 2
ELECTION_SECONDS = 3
# With fewer primaries, those that are left are no majority.
VOTERS = 3


def kept_everything(settings: Mapping[str, str], *, shut_down: bool) -> bool:
    """Return whether a server's files hold every write that it has answered.

    settings: of its configuration file, by name. shut_down: whether its last process ended in order.
    """
    appending = settings.get("appendonly") == "yes"
    if shut_down:
        return appending or settings.get("save") != ""
    return appending and settings.get("appendfsync") == "always" and settings.get("no-appendfsync-on-rewrite") != "yes"


def successors(view: View) -> tuple[Node, ...]:
    """Return the replicas that can be elected in a server's place; none if it owns no slots. view: its own nodes.conf."""
    if not view.myself.slots or len(view.primaries) < VOTERS:
        return ()
    return tuple(node for node in view.replicas_of(view.myself.id) if not node.failed)


def outcome(replicas: Mapping[str, Mapping[str, str]], settings: Mapping[str, str]) -> str:
    """Return why the wait is over, or an empty string if it is not.

    replicas has the fields of each successor's INFO REPLICATION by endpoint, and none of them for one that does not answer.
    A replica that has not been connected since it started is too stale for an election, unless the validity factor is 0
    (clusterHandleReplicaFailover in Valkey 8.1).
    """
    for endpoint, info in replicas.items():
        if info.get("role") == "master" and info["second_repl_offset"] != "-1":
            return f"The replica {endpoint} has been promoted, and this server will follow it."
    # A replica reports the role master while it loads its data, but only a promotion sets the second offset.
    restarted = all(
        info.get("role") == "master" or info.get("master_link_down_since_seconds") == "-1" for info in replicas.values()
    )
    if restarted and "0" not in (settings.get(f"cluster-{word}-validity-factor") for word in ("replica", "slave")):
        return "Every replica has restarted too and cannot be elected. The server starts with the data that it has."
    return ""


def patience(settings: Mapping[str, str]) -> float:
    """Return the seconds after which no election will come any more. settings: of the server's configuration file."""
    return TIMEOUTS * int(settings["cluster-node-timeout"]) / 1000 + ELECTION_SECONDS
