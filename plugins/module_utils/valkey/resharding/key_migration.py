# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Key-by-key slot migration using MIGRATE, which works with every version.

Workers run in parallel on separate connections. Each takes a chunk of slots from the queue and opens only as many as fit in one
round of pipelined MIGRATE commands, so that slots stay open only briefly. Rounds are sized to a target duration, because they
block the source.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from threading import Event, Lock, Thread
from typing import Any, NamedTuple

from ...host.polling import Deadline, retry
from .. import databases
from ..connection import Client, ClientPool, Command, Endpoint, ReplyError, UnreachableError, raise_on_error
from ..migration import MigrationContext, MigrationResult, can_migrate_concurrently
from ..slot_planner import SlotMove
from .throttle import AdaptivePipelineSize, LatencyRegulator, RateLimiter, compute_percentile

WORKERS = 4
# Maximum size of one MIGRATE, with bytes measured by MEMORY USAGE.
BATCH_KEYS, BATCH_BYTES = 100, 1024 * 1024
# Maximum duration of one pipeline of MIGRATE commands.
ROUND_SECONDS = 0.01
MIGRATE_IDLE_MILLISECONDS = 60_000
# Number of slots that a worker dequeues at a time.
CHUNK_SLOTS = 32
# Time allowed for clients to discover a node that previously had no slots.
DISCOVERY_SECONDS = 1.0
# Number of keys that a worker looks up at a time.
LOOKUP_KEYS = 1000
# Must exceed the 2 s that Valkey 8.0 and later waits for replicas before returning NOREPLICAS.
PUBLISH_SECONDS = 15.0
PUBLISH_PAUSE = 0.2
PROBE_PAUSE = 0.004
PROBE_SAMPLES = 400
EVALUATE_SECONDS = 0.2
QUEUE_PAUSE = 0.01

# Key counts by slot and database.
KeyCounts = Mapping[int, Mapping[int, int]]


class KeyBatch(NamedTuple):
    """The keys for one MIGRATE command, all from the same database, and their total size in bytes."""

    database: int
    keys: list[bytes]
    size: int


def split_into_slot_chunks(move: SlotMove) -> list[SlotMove]:
    """Split a move into chunks."""
    starts = range(move.first, move.last + 1, CHUNK_SLOTS)
    return [SlotMove(first, min(first + CHUNK_SLOTS - 1, move.last), move.source, move.target) for first in starts]


def interleave_slot_chunks(moves: Iterable[SlotMove]) -> list[SlotMove]:
    """Split moves into chunks, ordered so that consecutive chunks have different sources where possible."""
    by_source: dict[str, list[SlotMove]] = {}
    for move in moves:
        by_source.setdefault(move.source, []).extend(split_into_slot_chunks(move))
    return [chunk for turn in zip_longest(*by_source.values()) for chunk in turn if chunk]


class KeyMigrationEngine:
    """A pool of workers that share a chunk queue, a rate limiter and a latency regulator."""

    def __init__(self, context: MigrationContext, moves: Sequence[SlotMove], budget: float) -> None:
        self.context = context
        self.chunks = deque(interleave_slot_chunks(moves))
        self.rate_limiter = RateLimiter(context.keys_per_second)
        self.regulator = LatencyRegulator(context.max_p99, max(1, min(WORKERS, len(self.chunks))), ROUND_SECONDS)
        self.budget = Deadline(budget)
        self._result = MigrationResult(method="keys")
        self._active: list[SlotMove] = []
        self._moved, self._total = 0, sum(move.count for move in moves)
        self._has_started = False
        self._stop = Event()
        self._lock = Lock()

    def run(self) -> MigrationResult:
        """Migrate chunks until the queue is empty or time runs out, but at least one. Raises the first worker's ValkeyError."""
        probe = Thread(target=self._probe_latency, args=(self._list_endpoints(),), daemon=True)
        if self.context.max_p99 is not None:
            probe.start()
        try:
            with ThreadPoolExecutor(self.regulator.max_workers) as pool:
                futures = [pool.submit(self._run_worker, number) for number in range(self.regulator.max_workers)]
                try:
                    for worker in futures:
                        worker.result()
                finally:
                    self._stop.set()
        finally:
            if probe.ident is not None:
                probe.join()
        return replace(
            self._result, done=sorted(self._result.done), remaining=list(self.chunks), seconds=self.budget.elapsed
        )

    def _list_endpoints(self) -> list[Endpoint]:
        members = {member for move in self.chunks for member in (move.source, move.target)}
        return [self.context.members[member].endpoint for member in sorted(members)]

    def _run_worker(self, number: int) -> None:
        try:
            with ClientPool(self.context.clients.options) as clients:
                worker = _MigrationWorker(self, clients)
                while (chunk := self._dequeue_slot_chunk(number)) is not None:
                    worker.migrate_slot_chunk(chunk)
                    with self._lock:
                        self._active.remove(chunk)
                        self._result.done.append(chunk)
                        self._moved += chunk.count
                        self.context.report(self._moved, self._total, self._result.keys)
        except BaseException:
            self._stop.set()
            raise

    def _dequeue_slot_chunk(self, number: int) -> SlotMove | None:
        while number >= self.regulator.active_workers and self.chunks and not self._stop.wait(QUEUE_PAUSE):
            pass
        while not self._stop.is_set():
            with self._lock:
                if not self.chunks or (self.budget.is_expired and self._has_started):
                    return None
                chunk = next((chunk for chunk in self.chunks if can_migrate_concurrently(chunk, self._active)), None)
                if chunk is not None:
                    self.chunks.remove(chunk)
                    self._active.append(chunk)
                    self._has_started = True
                    return chunk
            self._stop.wait(QUEUE_PAUSE)
        return None

    def record_progress(self, keys: int, size: int) -> None:
        """Record migrated keys and report progress."""
        with self._lock:
            self._result.keys += keys
            self._result.bytes += size
            self.context.report(self._moved, self._total, self._result.keys)

    def _probe_latency(self, endpoints: Sequence[Endpoint]) -> None:
        """Continuously probe server latency and pass the results to the regulator."""
        samples: deque[float] = deque(maxlen=PROBE_SAMPLES)
        evaluated = time.perf_counter()
        with ClientPool(self.context.clients.options) as clients:
            while not self._stop.wait(PROBE_PAUSE):
                for endpoint in endpoints:
                    begin = time.perf_counter()
                    try:
                        clients.get_client(endpoint).run_command("PING")
                    except (UnreachableError, ReplyError):
                        # The workers will hit and report the same failure. A probe error must not mask it.
                        clients.disconnect(endpoint)
                    samples.append((time.perf_counter() - begin) * 1000)
                if time.perf_counter() - evaluated >= EVALUATE_SECONDS:
                    self.regulator.adjust_to_latency(compute_percentile(samples, 0.99))
                    samples.clear()
                    evaluated = time.perf_counter()


class _SlotStateWriter:
    """Update slot ownership using one worker's connections."""

    def __init__(self, context: MigrationContext, clients: ClientPool) -> None:
        self._context = context
        self._fleet = clients

    def set_slot_owner(self, member: str, slots: Sequence[int], owner: str) -> None:
        """Set the new slot owner on a member. Raises ValkeyError if this does not succeed within PUBLISH_SECONDS.

        The change may arrive through gossip first. A source left without slots then becomes a replica, closes the connections blocked
        in SETSLOT, and returns NOREPLICAS as its own replicas detach.
        """
        deadline = Deadline(PUBLISH_SECONDS)
        while True:
            try:
                self._send_setslot(member, slots, "NODE", owner)
                return
            except (ReplyError, UnreachableError) as error:
                if isinstance(error, ReplyError) and error.code != "NOREPLICAS":
                    raise
                self._fleet.disconnect(self._context.members[member].endpoint)
                if self._has_new_owner(member, slots, owner):
                    return
                if not deadline.wait_to_retry(PUBLISH_PAUSE):
                    raise

    def _has_new_owner(self, member: str, slots: Sequence[int], owner: str) -> bool:
        """Return whether a member lists this owner for all the slots and has none of them open."""
        try:
            view = self._fleet.get_client(self._context.members[member].endpoint).query_cluster_view()
        except (UnreachableError, ReplyError):
            return False
        is_open = any(mark.slot in slots for mark in view.myself.marks)
        return not is_open and all(view.slot_owners.get(slot) == owner for slot in slots)

    def set_slot_state(self, member: str, slots: Sequence[int], state: str, peer: str) -> None:
        """Idempotently set the state of slots on a member. Raises ReplyError, UnreachableError.

        Retries for up to PUBLISH_SECONDS on NOREPLICAS, which the server returns if no replica acknowledges the change
        within 2 s. Source: clusterCommandSetSlot in Valkey 8.1.
        """
        # There is no notification when a replica catches up, so poll.
        send = partial(self._send_setslot, member, slots, state, peer)
        retry(send, ReplyError, PUBLISH_SECONDS, PUBLISH_PAUSE, lambda error: error.code == "NOREPLICAS")

    def _send_setslot(self, member: str, slots: Sequence[int], state: str, peer: str) -> None:
        endpoint = self._context.members[member].endpoint
        commands = [("CLUSTER", "SETSLOT", slot, state, peer) for slot in slots]
        for reply in self._fleet.get_client(endpoint).run_pipeline(commands):
            if isinstance(reply, ReplyError) and _is_already_done_error(reply, state):
                continue
            raise_on_error(reply)


class _MigrationWorker:
    """A worker that migrates chunks over dedicated connections."""

    def __init__(self, workers: KeyMigrationEngine, clients: ClientPool) -> None:
        self._workers = workers
        self._context = workers.context
        self._fleet = clients
        self._slot_states = _SlotStateWriter(workers.context, clients)
        self._size = AdaptivePipelineSize()

    def migrate_slot_chunk(self, move: SlotMove) -> None:
        """Migrate one chunk in groups of slots whose keys fit in a single round.

        Requests for an open slot are redirected with ASK. Some clients can only follow ASK to a node they have discovered through
        MOVED, so a new target initially receives one slot at a time, which makes MOVED far more likely than ASK.
        """
        slots = range(move.first, move.last + 1)
        self._slot_states.set_slot_state(move.target, slots, "IMPORTING", move.source)
        counts = databases.count_slot_keys(self._get_client(move.source), slots)
        unknown = not self._context.members[move.target].has_slots and self._workers.budget.elapsed < DISCOVERY_SECONDS
        for group in group_slots_by_key_count(counts, self._size.keys, 1 if unknown else None):
            self._migrate_slots(move, group)

    def _get_client(self, member: str) -> Client:
        return self._fleet.get_client(self._context.members[member].endpoint)

    def _migrate_slots(self, move: SlotMove, counts: KeyCounts) -> None:
        """Open the slots, migrate their keys and transfer ownership. Key lookup and rate limiting happen before the slots are opened.

        At every point in this sequence, each key is served by either the source or the target. The new owner's pings propagate the
        change to the other nodes.
        """
        source, slots = self._get_client(move.source), list(counts)
        pending = deque(self._fetch_key_batches(source, counts))
        first = self._dequeue_next_batches(pending)
        self._await_rate_limit(first)
        self._slot_states.set_slot_state(move.source, slots, "MIGRATING", move.target)
        self._send_migrate_pipeline(source, move, first)
        self._send_batches(source, move, pending)
        self._drain_slots(move, slots)
        self._slot_states.set_slot_state(move.target, slots, "NODE", move.target)
        self._slot_states.set_slot_owner(move.source, slots, move.target)

    def _drain_slots(self, move: SlotMove, slots: Sequence[int]) -> None:
        """Migrate keys until the slots are empty in every database on the source.

        The source accepts no new keys in these slots: it redirects requests for missing keys and rejects COPY and MOVE. The loop
        therefore terminates, and empty databases stay empty.
        """
        source = self._get_client(move.source)
        while True:
            counts = {slot: numbers for slot, numbers in databases.count_slot_keys(source, slots).items() if numbers}
            if not counts:
                return
            slots = list(counts)
            for group in group_slots_by_key_count(counts, LOOKUP_KEYS):
                self._send_batches(source, move, deque(self._fetch_key_batches(source, group)))

    def _fetch_key_batches(self, source: Client, counts: KeyCounts) -> Iterator[KeyBatch]:
        """Look up the keys in the slots, and yield one batch per MIGRATE command."""
        for database in sorted({database for numbers in counts.values() for database in numbers}):
            lookups = [
                ("CLUSTER", "GETKEYSINSLOT", slot, min(numbers[database], LOOKUP_KEYS))
                for slot, numbers in counts.items()
                if database in numbers
            ]
            slot_keys = _run_raw_pipeline(source, [("SELECT", database), *lookups])[1:]
            yield from self._split_into_batches(source, database, slot_keys)

    def _split_into_batches(
        self, source: Client, database: int, slot_keys: Sequence[Sequence[bytes]]
    ) -> Iterator[KeyBatch]:
        """Split each slot's keys in the selected database into batches within the size limits."""
        sizes = deque(_run_raw_pipeline(source, [("MEMORY", "USAGE", key) for keys in slot_keys for key in keys]))
        for keys in slot_keys:
            batch: list[bytes] = []
            total = 0
            for key in keys:
                # A key that has expired since the lookup has no size.
                size = sizes.popleft() or 0
                if batch and (len(batch) >= BATCH_KEYS or total + size > BATCH_BYTES):
                    yield KeyBatch(database, batch, total)
                    batch, total = [], 0
                batch.append(key)
                total += size
            if batch:
                yield KeyBatch(database, batch, total)

    def _send_batches(self, source: Client, move: SlotMove, pending: deque[KeyBatch]) -> None:
        """Send batches in rounds, splitting any batch that exceeds the round size."""
        while pending:
            batches = self._dequeue_next_batches(pending)
            self._await_rate_limit(batches)
            self._send_migrate_pipeline(source, move, batches)

    def _await_rate_limit(self, batches: Sequence[KeyBatch]) -> None:
        self._workers.rate_limiter.acquire(sum(len(batch.keys) for batch in batches))

    def _send_migrate_pipeline(self, source: Client, move: SlotMove, batches: Sequence[KeyBatch]) -> None:
        """Send one round."""
        keys = sum(len(batch.keys) for batch in batches)
        commands = [
            c for batch in batches for c in (("SELECT", batch.database), self._build_migrate_command(batch, move))
        ]
        begin = time.monotonic()
        for reply in source.run_pipeline(commands):
            raise_on_error(reply)
        self._size.adjust_to_duration(keys, time.monotonic() - begin, self._workers.regulator.current_round_seconds)
        self._workers.record_progress(keys, sum(batch.size for batch in batches))

    def _dequeue_next_batches(self, pending: deque[KeyBatch]) -> list[KeyBatch]:
        taken: list[KeyBatch] = []
        keys = total = 0
        while pending and keys < self._size.keys and total < BATCH_BYTES:
            batch = pending.popleft()
            capacity = self._size.keys - keys
            if len(batch.keys) > capacity:
                part = batch.size * capacity // len(batch.keys)
                pending.appendleft(KeyBatch(batch.database, batch.keys[capacity:], batch.size - part))
                batch = KeyBatch(batch.database, batch.keys[:capacity], part)
            taken.append(batch)
            keys += len(batch.keys)
            total += batch.size
        return taken

    def _build_migrate_command(self, batch: KeyBatch, move: SlotMove) -> list[Any]:
        """Build the MIGRATE command. An interrupted MIGRATE can leave a stale copy on the target, hence REPLACE."""
        target = self._context.members[move.target]
        words = ["MIGRATE", target.address, target.port, "", batch.database, MIGRATE_IDLE_MILLISECONDS, "REPLACE"]
        return [*words, *self._fleet.options.migrate_auth_arguments, "KEYS", *batch.keys]


def group_slots_by_key_count(counts: KeyCounts, keys: int, slots: int | None = None) -> Iterator[KeyCounts]:
    """Group slots within the given key and slot limits. Each group contains at least one slot."""
    group: dict[int, Mapping[int, int]] = {}
    size = 0
    for slot, numbers in counts.items():
        number = sum(numbers.values())
        if group and (size + number > keys or len(group) == slots):
            yield group
            group, size = {}, 0
        group[slot] = numbers
        size += number
    if group:
        yield group


def _run_raw_pipeline(client: Client, commands: Sequence[Command]) -> list[Any]:
    """Run commands and return the undecoded replies, since keys can be binary. Raises ReplyError."""
    return [raise_on_error(reply) for reply in client.run_raw_pipeline(commands)]


def _is_already_done_error(error: ReplyError, state: str) -> bool:
    """Return whether an error means that the step has effectively been completed.

    A slot that an interrupted run already transferred cannot be reopened. A source that loses its last slot may become a replica
    of the new owner before it replies (cluster-allow-replica-migration).
    """
    if state == "IMPORTING":
        return "already the owner" in error.problem
    return state == "NODE" and ("UNBLOCKED" in error.problem or "only with master" in error.problem)
