# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Whether a primary that starts has to wait until its replica leads. No I/O.

With `appendfsync everysec` a server answers and replicates commands that it holds in memory while an fsync is under way
(flushAppendOnlyFile in aof.c of Valkey 8.1). If it is killed and back before the cluster has missed it, it stays the primary,
and its replicas give up writes that WAIT had confirmed (findings/valkey_restart_loses_confirmed_writes.sh).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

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


def successor(view: View, neighbours: Iterable[View]) -> Node | None:
    """Return the replica that was elected in a server's place, None if no neighbour knows of one.

    view: the server's own nodes.conf. neighbours: those of other servers, which may be older than that.
    """
    wanted = {node.id for node in successors(view)}
    elected = (node for other in neighbours for node in other.primaries if node.id in wanted)
    return next((node for node in elected if node.epoch > view.myself.epoch), None)


def patience(settings: Mapping[str, str]) -> float:
    """Return the seconds after which no election will come any more. settings: of the server's configuration file."""
    return TIMEOUTS * int(settings["cluster-node-timeout"]) / 1000 + ELECTION_SECONDS
