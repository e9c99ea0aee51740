# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Select the migration engine for each move."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ...errors import OperationError
from ..cluster_planner import NodeState
from ..migration import MigrationContext, MigrationResult
from ..slot_planner import SlotMove
from ..topology import DATABASES_SETTING
from .atomic_migration import FIRST_VERSION, AtomicMigrationEngine
from .key_migration import KeyMigrationEngine

AUTO = "auto"
KEYS = "keys"
ATOMIC = "atomic"
METHODS = (AUTO, KEYS, ATOMIC)


def check_migration_method(
    moves: Sequence[SlotMove], states: Mapping[str, NodeState], names: Mapping[str, str], method: str
) -> None:
    """Raise OperationError if the migration method is unsupported or would lose data. states and names are keyed by node ID."""
    if method != ATOMIC:
        return
    involved = {node for move in moves for node in (move.source, move.target)}
    old = sorted((names.get(n, n), states[n].server) for n in involved if states[n].server.version < FIRST_VERSION)
    if old:
        details = ", ".join(f"{name} runs {server.version_text}" for name, server in old)
        raise OperationError(
            f"Atomic migration requires Valkey {FIRST_VERSION[0]}.{FIRST_VERSION[1]} or later, but {details}."
            " Set migration to auto or keys, or upgrade Valkey."
        )
    multi_database = {move.source for move in moves if states[move.source].databases > 1}
    if multi_database:
        details = ", ".join(
            sorted(f"{names.get(n, n)} has {DATABASES_SETTING} set to {states[n].databases}" for n in multi_database)
        )
        raise OperationError(
            f"Atomic migration requires a single database, but {details}. Writes to database 0 during the migration would be applied"
            " to the wrong database. Set migration to auto or keys."
        )


def require_target_databases(
    moves: Iterable[SlotMove], states: Mapping[str, NodeState], names: Mapping[str, str]
) -> None:
    """Raise OperationError if a source has keys in a database that does not exist on the target. states and names are keyed by node ID."""
    for move in moves:
        source, target = states[move.source], states[move.target]
        last_database = max(source.server.used_databases, default=0)
        if last_database >= target.databases:
            raise OperationError(
                f"{names.get(source.id, source.id)} has keys in database {last_database}, but {names.get(target.id, target.id)} has"
                f" {DATABASES_SETTING} set to {target.databases}. Configure the same number of databases on all servers."
            )


def migrate_slots(context: MigrationContext, moves: Sequence[SlotMove], budget: float, method: str) -> MigrationResult:
    """Migrate slots atomically if both servers support it (AUTO, ATOMIC), otherwise key by key (AUTO, KEYS).

    Atomic migration is unsafe with multiple databases; see check_migration_method.
    AUTO falls back to key-by-key migration for failed jobs. It also migrates key by key if a rate or latency limit is set, because
    atomic migration cannot be throttled. Raises ValkeyError.
    """
    is_throttled = context.keys_per_second is not None or context.max_p99 is not None
    may_be_atomic = method == ATOMIC or (method == AUTO and not is_throttled)
    atomic_moves = [move for move in moves if may_be_atomic and _can_migrate_atomically(context, move)]
    rest = [move for move in moves if move not in atomic_moves]
    engine = AtomicMigrationEngine(context)
    result = engine.run(atomic_moves, budget)
    if method == AUTO:
        rest += engine.failed_moves
    else:
        result.remaining += engine.failed_moves
    if not rest or (result.done and result.seconds >= budget):
        result.remaining += rest
        return result
    by_key = KeyMigrationEngine(context, rest, budget - result.seconds).run()
    return MigrationResult(
        done=result.done + by_key.done,
        remaining=result.remaining + by_key.remaining,
        keys=result.keys + by_key.keys,
        bytes=by_key.bytes,
        seconds=result.seconds + by_key.seconds,
        method="+".join(filter(None, (result.method, by_key.method))),
        notes=result.notes,
    )


def _can_migrate_atomically(context: MigrationContext, move: SlotMove) -> bool:
    """Return whether a move can use atomic migration.

    With multiple databases, Valkey 9.1.2 copies all keys but omits the SELECT before subsequent writes to database 0. Those writes
    end up in the last database copied instead.
    """
    source, target = context.members[move.source], context.members[move.target]
    return source.version >= FIRST_VERSION and target.version >= FIRST_VERSION and source.databases == 1
