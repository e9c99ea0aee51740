# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The types shared by the slot migration engines.

An engine runs moves in order, and stops after approximately `budget` seconds. When it returns, no slot is open: each is either fully
migrated, with its owner updated on both source and target, or listed in `remaining`. It raises ValkeyError if a server fails.
An engine can be interrupted at any point. `slot_repair` detects the slots left open and plans the moves that complete them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from .connection import ClientPool, Endpoint
from .slot_planner import SlotMove


@dataclass(frozen=True)
class PrimaryNode:
    """A primary that can take part in a migration.

    endpoint: the endpoint to connect to. address, port: the endpoint used by its peers, from CLUSTER NODES.
    has_slots: whether it owns slots and is therefore visible to clients. databases: the number of databases.
    """

    endpoint: Endpoint
    address: str
    port: int
    version: tuple[int, ...]
    has_slots: bool = True
    databases: int = 1


@dataclass
class MigrationResult:
    """The result of a migration. A move may be split between done and remaining.

    method: `keys`, `atomic`, both joined by `+`, or empty. bytes: the total MEMORY USAGE of the keys that were migrated key by key.
    """

    done: list[SlotMove] = field(default_factory=list)
    remaining: list[SlotMove] = field(default_factory=list)
    keys: int = 0
    bytes: int = 0
    seconds: float = 0.0
    method: str = ""
    notes: list[str] = field(default_factory=list)


def can_migrate_concurrently(move: SlotMove, others: Iterable[SlotMove]) -> bool:
    """Return whether a move can run concurrently with others. No server may be both a source and a target.

    Two servers that MIGRATE to each other deadlock and block all clients until the timeout. A server that imports and exports
    slots atomically at the same time can hit an assertion failure (observed in 9.1.2).
    """
    return all(move.source != other.target and move.target != other.source for other in others)


@dataclass(frozen=True)
class MigrationContext:
    """The dependencies and limits of a migration engine.

    members: all primaries by ID, including those not involved. report: called with the slots done, all slots, and the keys done.
    keys_per_second: combined rate of all workers. max_p99: maximum 99th percentile probe latency in milliseconds. None means unlimited.
    """

    clients: ClientPool
    members: Mapping[str, PrimaryNode]
    report: Callable[[int, int, int], None]
    keys_per_second: int | None
    max_p99: float | None
