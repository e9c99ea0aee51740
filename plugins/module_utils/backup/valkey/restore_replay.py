# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copy the keys from a shard's temporary server to the cluster nodes that own their slots.

The server sends the keys directly (MIGRATE with COPY), so values never pass through this process. Batches are idempotent, so an
interrupted replay can resume from its last cursor.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from ...errors import OperationError
from ...host.polling import sleep
from ...valkey.connection import Client, ClientPool, Endpoint, ValkeyError, raise_on_error
from ...valkey.key_reader import Fingerprint, read_key_digests
from ...valkey.topology import ClusterView
from . import restore_planning
from .restore_planning import ShardProgress

SCAN_KEYS = 1000
# Batch size for comparing values.
COMPARE_KEYS = 200
MIGRATE_MILLISECONDS = 300_000
RETRIES = 60
RETRY_SECONDS = 0.5
# Transient errors during a failover or slot migration.
TRANSIENT_ERRORS = ("MOVED", "ASK", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "READONLY", "IOERR", "NOREPLICAS", "OOM")


class ShardKeyCopier:
    """Replays one shard.

    source connects to the temporary server and fleet to the cluster. inspect returns the current topology, with all slots assigned.
    """

    def __init__(self, source: Client, fleet: ClientPool, inspect: Callable[[], ClusterView]) -> None:
        self._source = source
        self._fleet = fleet
        self._inspect = inspect
        self._view = inspect()

    def copy_keys(
        self,
        part: ShardProgress,
        databases: Sequence[int],
        is_over_budget: Callable[[], bool],
        save: Callable[[ShardProgress], None],
    ) -> ShardProgress:
        """Resume copying from part until done or out of time, calling save after each batch. Raises OperationError, ValkeyError."""
        if not part.begun:
            part = replace(part, begun=True, database=databases[0] if databases else 0)
        for database in [number for number in databases if number >= part.database]:
            if database != part.database:
                part = replace(part, database=database, cursor=0)
            _run_raw_command(self._source, "SELECT", database)
            while True:
                cursor, keys = _run_raw_command(self._source, "SCAN", part.cursor, "COUNT", SCAN_KEYS)
                self._migrate_keys(keys, database)
                part = replace(part, cursor=int(cursor), keys=part.keys + len(keys))
                save(part)
                if part.cursor == 0:
                    break
                if is_over_budget():
                    return part
        self._restore_functions()
        return replace(part, done=True)

    def _migrate_keys(self, keys: Sequence[bytes], database: int) -> None:
        """Migrate keys to their owners, retrying transient errors. Raises OperationError."""
        left = list(keys)
        for attempt in range(RETRIES):
            groups = restore_planning.group_keys_by_node(left, self._view.slot_owners)
            replies = self._source.run_raw_pipeline(
                [self._build_migrate_command(node, group, database) for node, group in groups.items()]
            )
            failed = {node: reply for node, reply in zip(groups, replies, strict=True) if isinstance(reply, Exception)}
            if not failed:
                return
            permanent = [str(error) for error in failed.values() if not _is_transient_error(error)]
            if permanent or attempt == RETRIES - 1:
                raise OperationError(
                    f"A server rejected the restored keys: {(permanent or [str(next(iter(failed.values())))])[0]}",
                    "Fix the error, then rerun the playbook to resume the restore",
                )
            left = [key for node in failed for key in groups[node]]
            sleep(RETRY_SECONDS)
            self._view = self._inspect()

    def _build_migrate_command(self, node: str, keys: Sequence[bytes], database: int) -> list[Any]:
        owner = self._view.nodes_by_id[node]
        words = ["MIGRATE", owner.address, owner.port, "", database, MIGRATE_MILLISECONDS, "COPY", "REPLACE"]
        return [*words, *self._fleet.options.migrate_auth_arguments, "KEYS", *keys]

    def _restore_functions(self) -> None:
        """Restore the backup's function libraries on every primary."""
        [payload] = self._source.run_raw_pipeline([("FUNCTION", "DUMP")])
        [libraries] = self._source.run_raw_pipeline([("FUNCTION", "LIST")])
        if isinstance(payload, Exception) or not libraries:
            return
        for node in self._view.primaries:
            client = self._fleet.get_client(Endpoint(node.address, node.port))
            _run_raw_command(client, "FUNCTION", "RESTORE", payload, "REPLACE")

    def compare_keys(self, number: int, databases: Sequence[int]) -> tuple[int, list[str]]:
        """Compare `number` random keys per database, or all keys if it is 0, between the backup and the cluster.

        Returns the number of keys compared and the names of up to 50 that differ.
        """
        total, mismatches = 0, []
        for database in databases:
            _run_raw_command(self._source, "SELECT", database)
            cursor: Any = b"0"
            while True:
                if number:
                    keys = sorted({key for key in self._source.run_raw_pipeline([("RANDOMKEY",)] * number) if key})
                    cursor = b"0"
                else:
                    cursor, keys = _run_raw_command(self._source, "SCAN", cursor, "COUNT", SCAN_KEYS)
                for start in range(0, len(keys), COMPARE_KEYS):
                    mismatches += self._find_differing_keys(keys[start : start + COMPARE_KEYS], database)
                total += len(keys)
                if cursor == b"0" or len(mismatches) > 50:
                    break
        return total, mismatches[:50]

    def _find_differing_keys(self, keys: Sequence[bytes], database: int) -> list[str]:
        expected = read_key_digests(self._source, keys, database)
        mismatches = []
        for node, group in restore_planning.group_keys_by_node(keys, self._view.slot_owners).items():
            owner = self._view.nodes_by_id[node]
            client = self._fleet.get_client(Endpoint(owner.address, owner.port))
            actual = read_key_digests(client, group, database)
            mismatches += [key for key in group if not _is_same_value(expected.get(key), actual.get(key))]
        if not mismatches:
            return []
        # A key that expired between the two reads has now expired on the temporary server as well.
        still = read_key_digests(self._source, mismatches, database)
        return [repr(key) for key in mismatches if key in still]


def _run_raw_command(client: Client, *command: Any) -> Any:
    return raise_on_error(client.run_raw_pipeline([command])[0])


def _is_same_value(one: Fingerprint | None, other: Fingerprint | None) -> bool:
    if one is None or other is None:
        return one is None
    return one[0] == other[0] and restore_planning.is_same_expiry(one[1], other[1])


def _is_transient_error(error: Any) -> bool:
    text = str(error)
    return isinstance(error, ValkeyError) and any(word in text for word in TRANSIENT_ERRORS)
