# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide whether a starting primary must hand over to a replica, in both modes. No I/O.

A primary that restarts before its failure is detected remains the primary, and its replicas replace their data with whatever it
loaded. Its own files cannot show that they are current: they may have been truncated or reverted along with every marker, and
a kill loses buffered writes (findings/valkey_restart_loses_confirmed_writes.sh). A replica that still has its data in memory
is therefore preferred, unless it is known to be behind.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...errors import OperationError
from ..replication import SentinelGroup
from ..topology import ClusterNode, ClusterView, Endpoint, ServerInfo
from .identity import PeerClusterView, rebuild_nodes_file

RUNBOOK = "See docs/runbooks/valkey-instance.md."
# A majority detects a failed primary within 1.5 node timeouts, and the election takes another second or two.
DETECTION_TIMEOUTS = 2
ELECTION_SECONDS = 3
# With the default timeouts, neither an election nor Sentinel promotes a replica that was disconnected for much longer.
STALE_SECONDS = 60
# Sentinel's first two attempts at a failover have ended by then.
SENTINEL_SECONDS = 40


@dataclass(frozen=True)
class ShutdownRecord:
    """The record of a clean shutdown.

    replication_id and offset: the position just before it, if the server answered. files: the size of each data file after it.
    """

    replication_id: str = ""
    offset: int = 0
    files: Mapping[str, int] | None = None


@dataclass(frozen=True)
class DataFileState:
    """What a stopped server has on disk.

    lost: data is known to be missing. age: seconds since the last write to a data file, or None if there is none to rely on.
    """

    lost: bool = False
    age: float | None = None
    shutdown: ShutdownRecord = ShutdownRecord()


@dataclass(frozen=True)
class PeerState:
    """A running cluster node: its CLUSTER NODES and its INFO."""

    view: ClusterView
    server: ServerInfo


@dataclass(frozen=True)
class StartupStep:
    """The next step of a starting node. With promote, send it CLUSTER FAILOVER and the option. Otherwise, start."""

    message: str = ""
    promote: Endpoint | None = None
    option: str = "FORCE"


def is_persistence_enabled(settings: Mapping[str, str]) -> bool:
    """Return whether a server keeps its data across a clean restart. settings is the parsed configuration file."""
    return settings.get("appendonly") == "yes" or settings.get("save") != ""


def classify_data_files(
    settings: Mapping[str, str], files: Mapping[str, int], age: float, shutdown: ShutdownRecord
) -> DataFileState:
    """Classify the data files that a server would load. files: their sizes by name. age: seconds since the last write."""
    if not is_persistence_enabled(settings):
        return DataFileState()
    if not files or shutdown.files not in (None, files):
        return DataFileState(lost=True)
    return DataFileState(age=age, shutdown=shutdown if shutdown.files else ShutdownRecord())


def may_replica_be_ahead(replica: ServerInfo, disk: DataFileState) -> bool:
    """Return whether a replica may hold data that the disk lacks."""
    if not replica.has_synchronized:
        # It has restarted too. An AOF has no replication offset, so the two copies cannot be compared.
        return disk.lost and replica.keys > 0
    if replica.replication_id == disk.shutdown.replication_id and replica.offset < disk.shutdown.offset:
        return False
    return disk.age is None or replica.link_down_seconds <= disk.age + STALE_SECONDS


def has_latest_data(disk: DataFileState, group: SentinelGroup, node: Endpoint, waited: float) -> bool:
    """Return whether no other server of a Sentinel group may have more data. waited: seconds since the start was requested."""
    candidates = {other for one in group.sentinels.values() for other in one.candidates}
    ahead = [server for server in group.servers.values() if may_replica_be_ahead(server, disk)]
    if waited > SENTINEL_SECONDS:
        # Sentinel cannot promote these, for example at priority 0, and they last replicated from the run that ended cleanly.
        ahead = [one for one in ahead if one.role == "primary" or one.replication_id != disk.shutdown.replication_id]
    return not ahead and candidates <= {node, *group.servers}


def find_own_node_entry(own: ClusterView | None, views: Sequence[ClusterView], where: Endpoint) -> ClusterNode | None:
    """Return the most recent entry for a starting node, from its nodes.conf (own) and its peers' views.

    A node that has lost its identity is found by its endpoint, because that is all that its replicas connect to.
    """
    identity = own.myself.id if own and (own.myself.slots or not own.is_isolated) else ""
    entries = [
        node
        for view in (*views, *([own] if own else []))
        for node in view.members
        if (node.id == identity if identity else (node.address, node.port) == where and not node.is_myself)
    ]
    # A primary that was replaced keeps its epoch, but loses its slots.
    return max(entries, key=lambda node: (node.epoch, not node.slots), default=None)


def plan_startup_step(
    disk: DataFileState, own: ClusterView | None, peers: Mapping[Endpoint, PeerState], where: Endpoint, *, overdue: bool
) -> StartupStep:
    """Return the next step of a cluster node that is about to start. Raises OperationError while it has to wait.

    own: its nodes.conf, if usable. peers: the nodes that answered. where: its endpoint. overdue: the election timeout has expired.
    """
    views = [peer.view for peer in peers.values()]
    me = find_own_node_entry(own, views, where)
    if me is None or not me.slots:
        replaced = own and own.myself.slots
        return StartupStep("A replica has been promoted, and this server will replicate from it." if replaced else "")
    # Either nodes.conf predates this node's promotion, or nothing at all is left.
    if (own and not own.myself.slots) or (own is None and disk.age is None):
        disk = DataFileState(lost=True)
    replicas = {endpoint: peer for endpoint, peer in peers.items() if peer.view.myself.primary_id == me.id}
    listed = [node for view in (*([own] if own else []), *views) for node in view.list_replicas(me.id)]
    known = {view.myself.id for view in views}
    unreachable = {
        node.id: node.endpoint
        for node in listed
        # A replica that was removed from the cluster is still listed in an older nodes.conf.
        if node.id not in known and (not views or any(node.id in view.nodes_by_id for view in views))
    }
    failed = {node.id for view in views for node in view.members if node.is_failed}
    ahead = [endpoint for endpoint, peer in replicas.items() if may_replica_be_ahead(peer.server, disk)]
    if unreachable and disk.lost and not ahead:
        names = ", ".join(sorted(unreachable.values()))
        raise OperationError(f"This primary has lost data, and starting it would wipe the unreachable {names}", RUNBOOK)
    if unreachable.keys() - failed and not overdue:
        raise OperationError(f"The replica {min(unreachable.values())} is unreachable and may have more data", RUNBOOK)
    if not ahead and own is None and not disk.lost:
        raise OperationError(
            "This primary has its data, but nodes.conf is unusable", "Run site.yml --tags valkey to rebuild it."
        )
    if not ahead:
        return StartupStep("The replicas have no newer data or cannot be elected. Starting with the local data.")
    best = max(ahead, key=lambda endpoint: _rank_replica(replicas[endpoint]))
    # A takeover needs no majority. It is safe while this primary is down, unless an unreachable replica has been elected.
    # The majority that marked a replica as failed could not reach it, and waiting for it would keep the shard down.
    option = "TAKEOVER" if overdue and unreachable.keys() <= failed else "FORCE"
    return StartupStep(
        f"The replica {best} may have more data than this primary, and must be promoted first", best, option
    )


def recover_nodes_file(peers: Mapping[Endpoint, PeerState], where: Endpoint) -> str:
    """Return the nodes.conf for a node that has lost it, or an empty string if the node is new or still owns slots.

    With a new ID, the node would stay outside the cluster, and the old ID would remain as a failed member.
    """
    me = find_own_node_entry(None, [peer.view for peer in peers.values()], where)
    if me is None or me.slots:
        return ""
    endpoint, view = next((endpoint, peer.view) for endpoint, peer in peers.items() if me in peer.view.nodes)
    return rebuild_nodes_file(PeerClusterView(endpoint, view, max(node.epoch for node in view.nodes)), me)


def _rank_replica(peer: PeerState) -> tuple[bool, int, bool, int]:
    server = peer.server
    return server.has_synchronized, server.offset, "nofailover" not in peer.view.myself.flags, server.keys


def compute_election_timeout(settings: Mapping[str, str]) -> float:
    """Return the maximum number of seconds to wait for an election. settings is the parsed configuration file."""
    return DETECTION_TIMEOUTS * int(settings["cluster-node-timeout"]) / 1000 + ELECTION_SECONDS
