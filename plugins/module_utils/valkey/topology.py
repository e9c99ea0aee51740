# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse Valkey's cluster and server status replies. No I/O.

Supports CLUSTER NODES, CLUSTER INFO and INFO in Valkey 8.0 to 9.1
(https://valkey.io/commands/cluster-nodes/, https://valkey.io/commands/info/).
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Any, NamedTuple

from ..errors import OperationError
from . import slot_ranges
from .slot_ranges import Ranges

# The number of databases in cluster mode (Valkey 9.0 and later).
DATABASES_SETTING = "cluster-databases"
MIGRATING = "migrating"
IMPORTING = "importing"
# The share of maxmemory at which a server is full. An eviction or a closed client can leave it just below its limit.
FULL_MEMORY_RATIO = 0.98


def _build_parse_error(command: str, text: str) -> OperationError:
    return OperationError(f"Unexpected {command} output: {text!r}")


@dataclass(frozen=True)
class SlotMigrationState:
    """An open slot, which is `migrating` to or `importing` from the peer node."""

    slot: int
    direction: str
    peer: str


@dataclass(frozen=True)
class ClusterNode:
    """One line of CLUSTER NODES.

    address is empty until a server has discovered its own address. port is the TLS port on a TLS connection.
    epoch is the configuration epoch. marks is only populated for `myself`.
    """

    id: str
    address: str
    port: int
    bus_port: int
    hostname: str = ""
    flags: frozenset[str] = frozenset()
    primary_id: str | None = None
    epoch: int = 0
    link_up: bool = True
    slots: Ranges = ()
    marks: tuple[SlotMigrationState, ...] = ()

    @property
    def is_myself(self) -> bool:
        """True for the queried server."""
        return "myself" in self.flags

    @property
    def is_primary(self) -> bool:
        """True for a primary, whether or not it owns slots."""
        return "master" in self.flags

    @property
    def is_replica(self) -> bool:
        """True for a replica."""
        return "slave" in self.flags

    @property
    def is_failed(self) -> bool:
        """True when a majority of primaries agrees that it is down."""
        return "fail" in self.flags

    @property
    def is_pfail(self) -> bool:
        """True if the queried server considers the node down, but a majority has not confirmed it."""
        return "fail?" in self.flags

    @property
    def is_in_handshake(self) -> bool:
        """True during the handshake, while the node ID is still provisional."""
        return "handshake" in self.flags

    @property
    def has_address(self) -> bool:
        """False if the node's address is unknown."""
        return "noaddr" not in self.flags

    @property
    def endpoint(self) -> str:
        """The address:port, with an IPv6 address in brackets."""
        return format_endpoint(self.address or self.hostname, self.port)


class Endpoint(NamedTuple):
    """A server's address and client port."""

    address: str
    port: int

    def __str__(self) -> str:
        return format_endpoint(self.address, self.port)


def format_endpoint(address: str, port: int) -> str:
    """Return address:port, with brackets around an IPv6 address."""
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


class DisplayNames(dict[str, str]):
    """Display names by node ID. A node without a name is shown by its ID."""

    def __missing__(self, node: str) -> str:
        return node


@dataclass(frozen=True)
class ClusterView:
    """One server's view of the cluster, as reported by CLUSTER NODES."""

    nodes: tuple[ClusterNode, ...]

    @cached_property
    def nodes_by_id(self) -> Mapping[str, ClusterNode]:
        """All nodes by ID."""
        return {node.id: node for node in self.nodes}

    @cached_property
    def myself(self) -> ClusterNode:
        """The queried server. Raises OperationError if it is missing from the reply."""
        for node in self.nodes:
            if node.is_myself:
                return node
        raise _build_parse_error("CLUSTER NODES", "no node is flagged as 'myself'")

    @property
    def members(self) -> tuple[ClusterNode, ...]:
        """Nodes that have completed the handshake."""
        return tuple(node for node in self.nodes if not node.is_in_handshake)

    @property
    def primaries(self) -> tuple[ClusterNode, ...]:
        """Primaries that own slots, including failed ones, ordered by first slot."""
        return tuple(sorted((n for n in self.members if n.is_primary and n.slots), key=lambda n: n.slots))

    def list_replicas(self, primary_id: str) -> tuple[ClusterNode, ...]:
        """Return a primary's replicas, ordered by ID."""
        return tuple(sorted((n for n in self.members if n.primary_id == primary_id), key=lambda n: n.id))

    @property
    def is_isolated(self) -> bool:
        """True if the server has no peers."""
        return len(self.nodes) == 1

    @cached_property
    def slot_owners(self) -> Mapping[int, str]:
        """The owner's node ID for each assigned slot."""
        return {slot: node.id for node in self.members for slot in slot_ranges.iter_slots(node.slots)}

    @property
    def unassigned_slots(self) -> Ranges:
        """Slots without an owner."""
        return slot_ranges.collapse_slots(set(range(slot_ranges.SLOT_COUNT)).difference(self.slot_owners))

    @property
    def topology_digest(self) -> str:
        """A digest of the node IDs, replica assignments, slot owners and configuration epochs.

        Two servers with equal signatures have the same topology. Addresses and link states are not part of it.
        """
        lines = sorted(
            f"{n.id} {n.primary_id or '-'} {n.epoch if n.slots else '-'} {slot_ranges.format_ranges(n.slots)}"
            for n in self.members
        )
        return hashlib.sha256("\n".join(lines).encode()).hexdigest()


@dataclass(frozen=True)
class TopologySummary:
    """The subset of CLUSTER NODES needed to check convergence.

    own_id: the server's node ID. signature: same fields as ClusterView.topology_digest.
    unlinked_addresses: those of disconnected nodes that are not marked as failed.
    """

    own_id: str
    signature: frozenset[tuple[str, ...]]
    has_handshake: bool
    unlinked_addresses: tuple[str, ...]


def parse_topology_summary(text: str) -> TopologySummary:
    """Parse the convergence fields of a CLUSTER NODES reply. Raises OperationError if a line is malformed."""
    me, handshake, unlinked, lines = "", False, [], []
    for line in text.splitlines():
        words = line.split()
        if len(words) < 8:
            raise _build_parse_error("CLUSTER NODES", line)
        flags, owned = words[2], words[8:]
        if "[" in line:
            owned = [word for word in owned if not word.startswith("[")]
        if "handshake" in flags:
            handshake = True
            continue
        if "myself" in flags:
            me = words[0]
        elif words[7] != "connected" and not _parse_flags(flags) & {"fail"}:
            unlinked.append(words[1].partition("@")[0])
        lines.append((words[0], words[3], words[6] if owned else "-", *owned))
    return TopologySummary(me, frozenset(lines), handshake, tuple(unlinked))


def parse_cluster_nodes(text: str) -> ClusterView:
    """Parse a CLUSTER NODES reply. Raises OperationError if a line is malformed."""
    return ClusterView(tuple(_parse_node(line) for line in text.splitlines() if line.strip()))


def _parse_node(line: str) -> ClusterNode:
    words = line.split()
    try:
        identity, where, flags, primary, _ping, _pong, epoch, link = words[:8]
        address, port, bus_port, hostname, fields = _parse_address_field(where)
        owned = [word for word in words[8:] if not word.startswith("[")]
        marks = tuple(_parse_migration_state(word) for word in words[8:] if word.startswith("["))
        return ClusterNode(
            id=identity,
            address=address,
            # nodes.conf stores the plaintext port here, which is 0 for a TLS-only server.
            port=port or int(fields.get("tls-port", 0)),
            bus_port=bus_port,
            hostname=hostname,
            flags=_parse_flags(flags),
            primary_id=None if primary == "-" else primary,
            epoch=int(epoch),
            link_up=link == "connected",
            slots=_parse_slots(" ".join(owned)),
            marks=marks,
        )
    except ValueError as error:
        raise _build_parse_error("CLUSTER NODES", line) from error


# A 200-node cluster returns 40,000 lines, in which each entry repeats 200 times and differs only in its timestamps.
_parse_slots = lru_cache(maxsize=4096)(slot_ranges.parse_ranges)


@lru_cache(maxsize=256)
def _parse_flags(flags: str) -> frozenset[str]:
    return frozenset(flags.split(",")) - {"noflags"}


@lru_cache(maxsize=4096)
def _parse_address_field(where: str) -> tuple[str, int, int, str, dict[str, str]]:
    """Split `ip:port@bus-port[,hostname[,name=value...]]`; the address may be empty, `?`, IPv4 or IPv6."""
    endpoint, *rest = where.split(",")
    client, _at, bus = endpoint.partition("@")
    address, _colon, port = client.rpartition(":")
    hostname = rest[0] if rest and "=" not in rest[0] else ""
    fields = dict(item.split("=", 1) for item in rest if "=" in item)
    return address, int(port), int(bus or 0), "" if hostname == "?" else hostname, fields


def _parse_migration_state(word: str) -> SlotMigrationState:
    """Parse `[5->-id]` (migrating) or `[5-<-id]` (importing)."""
    body = word.strip("[]")
    for arrow, direction in (("->-", MIGRATING), ("-<-", IMPORTING)):
        slot, separator, peer = body.partition(arrow)
        if separator:
            return SlotMigrationState(int(slot), direction, peer)
    raise ValueError(word)


def parse_info(text: str) -> dict[str, str]:
    """Parse an INFO or CLUSTER INFO reply into a dict."""
    lines = (line.strip() for line in text.splitlines())
    return dict(line.split(":", 1) for line in lines if ":" in line and not line.startswith("#"))


def parse_pairs(reply: Sequence[Any] | Mapping[Any, Any]) -> dict[Any, Any]:
    """Convert a map or a flat list of names and values, such as a CONFIG GET reply, to a dict."""
    return dict(reply if isinstance(reply, Mapping) else zip(reply[::2], reply[1::2], strict=True))


@dataclass(frozen=True)
class ServerInfo:
    """The state of a server, as reported by INFO.

    offset: replication offset in bytes (written on a primary, received on a replica).
    link_up: state of a replica's link; True for a primary. link_idle_seconds: the time since the link last carried data.
    data_memory: bytes that count toward max_memory. key_memory: bytes used by keys.
    used_databases: indexes of the non-empty databases. upstream: address:port of a replica's configured primary.
    link_down_seconds: 0 while the link is up, and -1 if it has not been up since the server started or changed shards.
    """

    version: tuple[int, ...]
    run_id: str
    role: str
    offset: int
    link_up: bool = True
    link_idle_seconds: int = 0
    syncing: bool = False
    loading: bool = False
    keys: int = 0
    used_memory: int = 0
    max_memory: int = 0
    data_memory: int = 0
    key_memory: int = 0
    used_databases: tuple[int, ...] = ()
    upstream: str = ""
    replication_id: str = ""
    link_down_seconds: int = 0

    @property
    def has_synchronized(self) -> bool:
        """False for a replica that has only what it loaded from disk, which may be old or nothing."""
        return self.link_down_seconds >= 0

    @property
    def version_text(self) -> str:
        """The version as a dotted string."""
        return ".".join(str(part) for part in self.version)


def parse_server_info(text: str) -> ServerInfo:
    """Parse the default INFO sections. Raises OperationError if a required field is missing."""
    info = parse_info(text)
    try:
        replica = info["role"] == "slave"
        keyspace = parse_keyspace(info)
        return ServerInfo(
            version=parse_server_version(info),
            run_id=info["run_id"],
            role="replica" if replica else "primary",
            offset=int(info["slave_repl_offset"] if replica else info["master_repl_offset"]),
            link_up=not replica or info["master_link_status"] == "up",
            link_idle_seconds=max(0, int(info.get("master_last_io_seconds_ago", 0))),
            syncing=info.get("master_sync_in_progress") == "1",
            loading=info.get("loading") == "1",
            keys=sum(stats.keys for stats in keyspace.values()),
            used_memory=int(info.get("used_memory", 0)),
            max_memory=int(info.get("maxmemory", 0)),
            data_memory=int(info.get("used_memory", 0)) - int(info.get("mem_not_counted_for_evict", 0)),
            key_memory=_estimate_key_memory(info),
            used_databases=tuple(sorted(keyspace)),
            upstream=format_endpoint(info["master_host"], int(info["master_port"])) if "master_host" in info else "",
            replication_id=info.get("master_replid", ""),
            link_down_seconds=int(info.get("master_link_down_since_seconds", 0)),
        )
    except (KeyError, ValueError) as error:
        raise _build_parse_error("INFO", str(error)) from error


class KeyspaceStats(NamedTuple):
    """The number of keys in a database, and the number of those with a TTL."""

    keys: int
    expiring: int


def parse_keyspace(info: Mapping[str, str]) -> dict[int, KeyspaceStats]:
    """Return the non-empty databases by index, from the parsed keyspace section of INFO."""
    keyspace = {}
    for name, value in info.items():
        if name.startswith("db") and name[2:].isdigit():
            fields = dict(item.split("=", 1) for item in value.split(","))
            keyspace[int(name[2:])] = KeyspaceStats(int(fields["keys"]), int(fields["expires"]))
    return keyspace


def can_evict_keys(policy: str, *, volatile: bool) -> bool:
    """Return whether a maxmemory-policy frees memory. volatile: whether evicting only the keys with a TTL is enough."""
    return policy.startswith(("allkeys", "volatile") if volatile else "allkeys")


def _estimate_key_memory(info: Mapping[str, str]) -> int:
    """Return the memory in use, excluding startup overhead and replication and client buffers."""
    others = (
        "used_memory_startup",
        "mem_total_replication_buffers",
        "mem_clients_normal",
        "mem_clients_slaves",
        "mem_cluster_links",
    )
    return max(0, int(info.get("used_memory", 0)) - sum(int(info.get(name, 0)) for name in others))


def parse_server_version(info: Mapping[str, str]) -> tuple[int, ...]:
    """Return the version from the parsed server section of INFO. Raises KeyError, ValueError."""
    version = info.get("valkey_version") or info["redis_version"]
    return tuple(int(part) for part in version.split("-")[0].split("."))
