# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check that target servers have enough memory for the slots they will receive. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ...errors import OperationError
from ..slot_planner import SlotMove
from ..topology import ServerInfo


def select_maxmemory_moves(moves: Iterable[SlotMove], servers: Mapping[str, ServerInfo]) -> list[SlotMove]:
    """Return the moves whose target has a memory limit. Only these need a key count."""
    return [move for move in moves if servers[move.target].max_memory and move.source]


def check_target_memory(
    loads: Sequence[tuple[SlotMove, int]], servers: Mapping[str, ServerInfo], names: Mapping[str, str]
) -> None:
    """Raise OperationError if a server would exceed its `maxmemory`.

    loads: each move with its key count. servers: keyed by node ID. The estimate uses the average key size on each source.
    """
    wanted: dict[str, float] = {}
    for move, keys in loads:
        wanted[move.target] = wanted.get(move.target, 0) + keys * estimate_key_size(servers[move.source])
    free = {node: servers[node].max_memory - servers[node].data_memory for node in wanted}
    too_small = sorted((names.get(node, node), node) for node, size in wanted.items() if size > free[node])
    if not too_small:
        return
    details = ", ".join(
        f"{name} would receive about {format_mebibytes(wanted[node])} but has only {format_mebibytes(max(0, free[node]))} free"
        f" (maxmemory {format_mebibytes(servers[node].max_memory)})"
        for name, node in too_small
    )
    raise OperationError(
        f"There is not enough memory for the migration: {details}",
        "Increase maxmemory or use more primaries. To migrate anyway, set check_memory to false. The servers will then evict"
        " keys or reject writes.",
    )


def estimate_key_size(server: ServerInfo) -> float:
    """Return a server's average memory usage per key, in bytes."""
    return server.key_memory / server.keys if server.keys else 0.0


def format_mebibytes(size: float) -> str:
    """Format a size in MiB."""
    return f"{size / 1024 / 1024:.1f} MiB"
