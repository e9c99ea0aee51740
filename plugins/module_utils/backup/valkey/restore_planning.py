# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validation and progress tracking for restoring a Valkey backup into any number of shards. No I/O."""

from __future__ import annotations

import binascii
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from ...errors import OperationError
from ...valkey import slot_ranges
from ...valkey.slot_ranges import SLOT_COUNT
from ...valkey.topology import DATABASES_SETTING
from ..storage.manifest import Manifest
from . import backup_planning

# Relative to backup_dir.
STATE_FILE = "restore/valkey.json"

REFUSE = "refuse"
REPLACE = "replace"
FLUSH = "flush"
EXISTING = (REFUSE, REPLACE, FLUSH)

# Restore phases: planned, existing data backed up, ready to write keys, and restored and verified.
PLANNED = "planned"
BACKED_UP = "kept"
READY = "ready"
DONE = "done"

# Memory needed to load a shard, relative to its dataset size at backup time.
MEMORY_FACTOR = 1.2
# Tolerance for expiry times in milliseconds, because MIGRATE transfers relative TTLs.
EXPIRY_TOLERANCE = 2000


@dataclass(frozen=True)
class BackupShard:
    """One shard of a backup: its relative file path, slots, key count and memory usage.

    databases lists the non-empty databases. It is None for older backups, which did not record them.
    """

    file: str
    slots: slot_ranges.Ranges
    keys: int
    memory: int
    samples: tuple[backup_planning.KeySample, ...]
    databases: tuple[int, ...] | None = None

    @property
    def name(self) -> str:
        """Name of the shard, derived from its RDB file or AOF directory."""
        return self.file.split("/", 1)[0].removesuffix(".rdb")

    def has_expected_key_count(self, kind: str, total: int, keyspace: Mapping[int, tuple[int, int]]) -> bool:
        """Return whether a server has loaded the recorded number of keys. total includes those that expired while it was loading."""
        has_expiring = any(expiring for _keys, expiring in keyspace.values())
        # In an AOF backup, keys may have expired since the base snapshot.
        return total == self.keys if kind == backup_planning.RDB or not has_expiring else total <= self.keys


def parse_shards(manifest: Manifest) -> tuple[BackupShard, ...]:
    """Return the shards of a backup. Raises OperationError unless they cover every slot exactly once."""
    try:
        shards = tuple(
            BackupShard(
                item["file"],
                slot_ranges.parse_ranges(item["slots"]),
                int(item["keys"]),
                int(item["memory"]),
                tuple(backup_planning.KeySample(**sample) for sample in item["samples"]),
                tuple(map(int, item["databases"])) if "databases" in item else None,
            )
            for item in manifest.position["shards"]
        )
    except (KeyError, TypeError, ValueError) as error:
        raise OperationError(
            f"The manifest of {manifest.label} has no valid mapping of slots to files ({error!r})",
            "Restore another backup",
        ) from error
    listed = {file.path for file in manifest.files}
    lost = [shard.file for shard in shards if shard.file not in listed]
    problem = backup_planning.find_slot_coverage_problem(shard.slots for shard in shards)
    if lost:
        problem = f"the manifest does not list {', '.join(lost)}"
    if problem:
        raise OperationError(f"{manifest.label}: {problem}", "Restore another backup")
    return shards


def count_needed_databases(shards: Iterable[BackupShard], declared: Mapping[str, Any]) -> int:
    """Return the number of databases that the target cluster needs.

    This is determined by the highest non-empty database or, if the backup does not record it, by the source servers' configuration.
    declared is the content of the backup's SERVERS_FILE.
    """
    reported = [server["settings"].get(DATABASES_SETTING, 1) for server in declared.get("servers", ())]
    configured = max(map(int, reported), default=1)
    return max((max(s.databases, default=0) + 1 if s.databases is not None else configured for s in shards), default=1)


def find_database_shortage(needed: int, targets: Mapping[str, int], setting: str = DATABASES_SETTING) -> str:
    """Return an error if any server has too few databases, or an empty string. targets maps addresses to database counts."""
    small = [f"{where} has {setting} {number}" for where, number in sorted(targets.items()) if number < needed]
    return f"The backup needs {needed} databases, but {', '.join(small)}" if small else ""


def find_version_problem(snapshot: str, own: Sequence[int], targets: Mapping[str, Sequence[int]]) -> str:
    """Return an error if any server version is incompatible with the backup, or an empty string.

    snapshot is the version that created the backup. own is the version of the local server, which loads the files. targets maps the
    addresses of the cluster's servers to their versions.
    """
    wanted, local = tuple(int(part) for part in snapshot.split(".")), _format_version(own)
    if tuple(own)[:2] < wanted[:2]:
        return f"The backup was created by Valkey {snapshot}, but valkey-server on this host is version {local}"
    for where, version in sorted(targets.items()):
        if tuple(version)[:2] < wanted[:2]:
            return f"The backup was created by Valkey {snapshot}, but {where} runs {_format_version(version)}"
        if backup_planning.get_rdb_version(version) < backup_planning.get_rdb_version(own):
            return f"{where} runs Valkey {_format_version(version)}, which cannot read data written by the local valkey-server ({local})"
    return ""


def _format_version(version: Sequence[int]) -> str:
    return ".".join(str(part) for part in version)


def compute_shard_concurrency(memory: Iterable[int], available: int, limit: int) -> int:
    """Return the number of shards that can be loaded concurrently, or 0 if the largest does not fit in memory.

    memory lists the shard sizes and available is the host's free memory, both in bytes. The result is at most `limit`.
    """
    largest = sorted((int(size * MEMORY_FACTOR) for size in memory), reverse=True)
    for number in range(min(limit, len(largest)), 0, -1):
        if sum(largest[:number]) <= available:
            return number
    return 0


def compute_hash_slot(key: bytes) -> int:
    """Return the hash slot of a key, honoring hash tags (https://valkey.io/topics/cluster-spec/)."""
    start = key.find(b"{")
    if start >= 0:
        end = key.find(b"}", start + 1)
        if end > start + 1:
            key = key[start + 1 : end]
    return binascii.crc_hqx(key, 0) % SLOT_COUNT


def group_keys_by_node(keys: Iterable[bytes], owners: Mapping[int, str]) -> dict[str, list[bytes]]:
    """Group keys by the node that owns their slot. owners is indexed by slot."""
    groups: dict[str, list[bytes]] = {}
    for key in keys:
        groups.setdefault(owners[compute_hash_slot(key)], []).append(key)
    return groups


def is_same_expiry(one: int, other: int) -> bool:
    """Return whether two PEXPIRETIME values match within the tolerance."""
    if one < 0 or other < 0:
        return one == other
    return abs(one - other) <= EXPIRY_TOLERANCE


@dataclass(frozen=True)
class ShardProgress:
    """The restore progress of one shard.

    server is the run ID of the temporary server, because a SCAN cursor is not valid on another one. database and cursor give the scan
    position. keys and compared count the keys written and verified. lasting (no TTL), loaded and expired count keys in the file.
    """

    server: str = ""
    database: int = 0
    cursor: int = 0
    begun: bool = False
    done: bool = False
    keys: int = 0
    lasting: int = 0
    loaded: int = 0
    expired: int = 0
    compared: int = 0


@dataclass(frozen=True)
class RestoreState:
    """The progress of a restore, stored on the backup host until the next restore.

    cluster lists the target's node IDs. existing is one of EXISTING, and reached is the phase. before is the label of the pre-restore
    backup, and returning is true during a rollback to it. parts is keyed by shard name.
    """

    label: str
    cluster: tuple[str, ...]
    existing: str
    reached: str = PLANNED
    before: str = ""
    returning: bool = False
    seconds: float = 0.0
    parts: Mapping[str, ShardProgress] = field(default_factory=dict)

    @property
    def keys(self) -> int:
        """Keys written so far."""
        return sum(part.keys for part in self.parts.values())

    def replace_shard_progress(self, name: str, part: ShardProgress) -> RestoreState:
        """Return a copy with one shard's progress updated."""
        return replace(self, parts={**self.parts, name: part})


def serialize_state(state: RestoreState) -> dict[str, Any]:
    """Return a state as plain data."""
    return {**asdict(state), "cluster": list(state.cluster)}


def parse_state(content: Mapping[str, Any]) -> RestoreState:
    """Parse a state from a dictionary. Raises OperationError if it is invalid."""
    try:
        parts = {name: ShardProgress(**part) for name, part in content["parts"].items()}
        return RestoreState(**{**content, "cluster": tuple(content["cluster"]), "parts": parts})
    except (KeyError, TypeError, AttributeError) as error:
        raise OperationError(
            f"Cannot parse the state of the last restore: {error!r}",
            "Delete the valkey.json state file under backup_dir",
        ) from error


def describe_unfinished_restore(state: RestoreState | None) -> str:
    """Return a description of a restore or rollback that is unfinished, or an empty string."""
    if state is None or state.reached == DONE:
        return ""
    return f"The Valkey {'rollback to' if state.returning else 'restore of'} {state.label}"


def is_resumable_restore(state: RestoreState | None, label: str, members: Iterable[str]) -> bool:
    """Return whether state is an unfinished restore of this backup into this cluster."""
    return (
        state is not None
        and state.reached != DONE
        and state.label == label
        and bool(set(state.cluster).intersection(members))
    )


def count_lost_keys(state: RestoreState, persistent: int) -> int:
    """Return the number of keys without a TTL that are missing from the cluster. persistent is the cluster's count of such keys."""
    return max(0, sum(part.lasting for part in state.parts.values()) - persistent)


def plan_rollback(state: RestoreState) -> RestoreState:
    """Return the first state of a rollback. If there is no backup to load, it has no label, and FLUSH empties the cluster."""
    # Existing keys are not touched until they have been backed up.
    is_written = state.reached in (READY, DONE) or (state.reached == BACKED_UP and state.existing == FLUSH)
    if is_written and state.before:
        # The rollback runs as a regular restore of the previous data, so it can also be resumed.
        return RestoreState(state.before, state.cluster, FLUSH, BACKED_UP, state.before, returning=True)
    return RestoreState("", state.cluster, FLUSH if is_written else REFUSE, DONE)
