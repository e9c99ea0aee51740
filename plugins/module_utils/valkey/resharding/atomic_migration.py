# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Atomic, server-side migration of slot ranges (CLUSTER MIGRATESLOTS, Valkey 9.0 and later).

The servers copy the data, transfer ownership and clean up. If a job or a server fails, the slots remain on the source, so they
are never left open. https://valkey.io/commands/cluster-migrateslots/
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import Any

from ...host.polling import Deadline, sleep
from .. import slot_ranges
from ..connection import (
    Client,
    ClientPool,
    Command,
    Endpoint,
    ReplyError,
    UnreachableError,
    ValkeyError,
    raise_on_error,
)
from ..migration import MigrationContext, MigrationResult, can_migrate_concurrently
from ..slot_planner import SlotMove
from ..topology import parse_pairs

FIRST_VERSION = (9, 0)
# Maximum slots and approximate maximum keys per job. Jobs only start and advance on the 100 ms cron tick, so fewer jobs are faster.
# However, the source blocks while it deletes the migrated keys after each job, so jobs must not be too large.
# Source: serverCron, clusterCron and clusterUpdateSlotsConfigWith of Valkey 9.1.
MAX_JOB_SLOTS = 2048
MAX_JOB_KEYS = 50_000
RETRY_SPLIT_FACTOR = 4
# Concurrent jobs per server. One job copies data while the previous one transfers ownership.
JOBS_PER_SOURCE = 2
# Polling interval in seconds. Each poll costs CPU time on the servers.
POLL_SECONDS = 0.02
LIST_JOBS = ("CLUSTER", "GETSLOTMIGRATIONS")
FINAL_STATES = frozenset({"success", "failed", "cancelled", "canceled"})


@dataclass(frozen=True)
class MigrationJob:
    """An entry of CLUSTER GETSLOTMIGRATIONS. Any state other than `success`, `failed` or `cancelled` means that it is running."""

    name: str
    operation: str
    state: str
    message: str

    @property
    def is_running(self) -> bool:
        """Whether the job is still in progress."""
        return self.state not in FINAL_STATES


def parse_jobs(reply: Sequence[Any]) -> list[MigrationJob]:
    """Parse a CLUSTER GETSLOTMIGRATIONS reply, whose entries are flat name/value lists."""
    return [
        MigrationJob(job["name"], job["operation"].lower(), job["state"].lower(), job.get("message", ""))
        for job in map(parse_pairs, reply)
    ]


def await_migration_jobs(clients: ClientPool, endpoints: Iterable[Endpoint], seconds: float) -> None:
    """Wait for jobs left over from an interrupted run to finish. Raises ReplyError on timeout."""
    deadline = Deadline(seconds)
    waiting = list(endpoints)
    while waiting:
        replies = clients.broadcast(waiting, *LIST_JOBS)
        running = {endpoint: job for endpoint, reply in replies.items() for job in parse_jobs(reply) if job.is_running}
        if not running:
            return
        waiting = list(running)
        if not deadline.wait_to_retry(POLL_SECONDS):
            job = running[waiting[0]]
            problem = f"a slot migration is still in state {job.state} after {seconds:.0f} s: {job.message}"
            raise ReplyError(waiting[0], LIST_JOBS, problem)


@dataclass(frozen=True)
class SlotBatch:
    """The slot ranges of one job, all with the same source and target."""

    moves: tuple[SlotMove, ...]

    @property
    def source(self) -> str:
        return self.moves[0].source

    @property
    def slot_count(self) -> int:
        """Number of slots."""
        return sum(move.count for move in self.moves)

    @property
    def migrate_command(self) -> Command:
        """The command to run on the source."""
        bounds = [bound for move in self.moves for bound in (move.first, move.last)]
        return ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", self.moves[0].target)

    def __str__(self) -> str:
        return " ".join(slot_ranges.format_ranges([move.slots]) for move in self.moves)


def build_slot_batches(moves: Iterable[SlotMove], size: int) -> list[SlotBatch]:
    """Group moves into batches of at most size slots, rotating through the targets. Short ranges share a batch."""
    routes: dict[tuple[str, str], list[SlotMove]] = {}
    for move in moves:
        routes.setdefault((move.source, move.target), []).append(move)
    waiting = deque(routes.values())
    batches = []
    while waiting:
        part, rest = split_moves_at_count(waiting.popleft(), size)
        batches.append(SlotBatch(tuple(part)))
        if rest:
            waiting.append(rest)
    return batches


def split_moves_at_count(moves: Iterable[SlotMove], count: int) -> tuple[list[SlotMove], list[SlotMove]]:
    """Split moves into the first count slots and the remainder."""
    first: list[SlotMove] = []
    rest: list[SlotMove] = []
    for move in moves:
        end = move.first + min(count, move.count)
        count -= end - move.first
        if end > move.first:
            first.append(replace(move, last=end - 1))
        if end <= move.last:
            rest.append(replace(move, first=end))
    return first, rest


def choose_slots_per_job(keys: Sequence[int], max_keys: int) -> int:
    """Return the number of slots for the next job, aiming for a small number of similarly sized jobs.

    keys: key count per slot. max_keys: the key limit per job, which may be exceeded by less than one slot's worth.
    """
    jobs = -(-sum(keys) // max_keys)
    if jobs < 2:
        return len(keys)
    return next(number for number, taken in enumerate(accumulate(keys), start=1) if taken * jobs >= sum(keys))


class _SourceServer:
    """A source server. waiting: queued batches. submitted: batch and key count by running job."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.endpoint = client.endpoint
        self.waiting: deque[SlotBatch] = deque()
        self.submitted: dict[str, tuple[SlotBatch, int]] = {}
        self.has_succeeded = False
        self._seen = {job.name for job in self._list_export_jobs()}

    def _list_export_jobs(self) -> list[MigrationJob]:
        return [job for job in parse_jobs(self._client.run_command(*LIST_JOBS)) if job.operation == "export"]

    def submit_next_batch(self) -> None:
        """Submit the next batch, or as much of it as fits in one job. The server processes jobs sequentially."""
        waiting = self.waiting.popleft().moves
        slots = [slot for move in waiting for slot in range(move.first, move.last + 1)]
        counts = self._client.run_pipeline([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
        keys = [raise_on_error(count) for count in counts]
        number = choose_slots_per_job(keys, MAX_JOB_KEYS)
        moves, rest = split_moves_at_count(waiting, number)
        if rest:
            self.waiting.append(SlotBatch(tuple(rest)))
        batch = SlotBatch(tuple(moves))
        self._client.run_command(*batch.migrate_command)
        fresh = [job.name for job in self._list_export_jobs() if job.name not in self._seen]
        if not fresh:
            problem = "the server accepted the command but does not list the migration job"
            raise ReplyError(self.endpoint, batch.migrate_command, problem)
        self._seen.update(fresh)
        self.submitted[fresh[0]] = (batch, sum(keys[:number]))

    def pop_finished_jobs(self) -> list[tuple[SlotBatch, int, MigrationJob]]:
        """Return the jobs that have finished since the last call. Raises ReplyError if a job is no longer listed."""
        jobs = {job.name: job for job in self._list_export_jobs()}
        gone = [str(batch) for name, (batch, _keys) in self.submitted.items() if name not in jobs]
        if gone:
            raise ReplyError(self.endpoint, LIST_JOBS, f"the job for slots {gone[0]} is no longer listed")
        over = [job for name, job in jobs.items() if name in self.submitted and not job.is_running]
        return [(*self.submitted.pop(job.name), job) for job in over]


class AtomicMigrationEngine:
    """Atomic migration. failed_moves lists the moves that failed repeatedly, which the result omits."""

    def __init__(self, context: MigrationContext) -> None:
        self._context = context
        self.failed_moves: list[SlotMove] = []
        self._result = MigrationResult()

    def run(self, moves: Sequence[SlotMove], budget: float) -> MigrationResult:
        """Run the moves, starting at least one job regardless of the budget.

        If a server fails, the other jobs are canceled so that no migration outlives the failed run.
        """
        sources = self._queue_batches(moves)
        try:
            return self._run_jobs(sources, sum(move.count for move in moves), Deadline(budget))
        except ValkeyError:
            for source in sources:
                self._cancel_jobs(source)
            raise

    def _cancel_jobs(self, source: _SourceServer) -> None:
        if not source.submitted:
            return
        clients = self._context.clients
        clients.disconnect(source.endpoint)
        try:
            clients.get_client(source.endpoint).run_command("CLUSTER", "CANCELSLOTMIGRATIONS")
        except UnreachableError:
            # An unreachable source has nothing to cancel, and the caller reports the original error.
            return

    def _run_jobs(self, sources: Sequence[_SourceServer], total: int, deadline: Deadline) -> MigrationResult:
        result = self._result
        has_started = False
        while True:
            is_over_budget = has_started and deadline.is_expired
            for source in sources:
                while (
                    source.waiting
                    and len(source.submitted) < JOBS_PER_SOURCE
                    and not is_over_budget
                    and self._can_submit_batch(source, sources)
                ):
                    source.submit_next_batch()
                    has_started = True
            if not any(source.submitted for source in sources):
                break
            sleep(POLL_SECONDS)
            for source in sources:
                for batch, number, job in source.pop_finished_jobs() if source.submitted else []:
                    if job.state != "success":
                        self._retry_batch(source, batch, job)
                        continue
                    source.has_succeeded = True
                    result.done, result.method = sorted([*result.done, *batch.moves]), "atomic"
                    result.keys += number
                    self._context.report(sum(move.count for move in result.done), total, result.keys)
        result.remaining = [move for source in sources for batch in source.waiting for move in batch.moves]
        result.seconds = deadline.elapsed
        return result

    def _can_submit_batch(self, source: _SourceServer, sources: Sequence[_SourceServer]) -> bool:
        running = [batch.moves[0] for other in sources for batch, _keys in other.submitted.values()]
        return can_migrate_concurrently(source.waiting[0].moves[0], running)

    def _queue_batches(self, moves: Sequence[SlotMove]) -> list[_SourceServer]:
        sources: dict[str, _SourceServer] = {}
        for batch in build_slot_batches(moves, MAX_JOB_SLOTS):
            if batch.source not in sources:
                endpoint = self._context.members[batch.source].endpoint
                sources[batch.source] = _SourceServer(self._context.clients.get_client(endpoint))
            sources[batch.source].waiting.append(batch)
        return list(sources.values())

    def _retry_batch(self, source: _SourceServer, batch: SlotBatch, job: MigrationJob) -> None:
        """Retry a failed batch in smaller pieces (valkey#4545: heavy writes). Give up when a single slot fails.

        If no job from this source has succeeded, for example because a password is missing, give up on its queued batches too.
        """
        reason = job.message or job.state
        self._result.notes.append(f"slots {batch} were not moved atomically: {reason}")
        if batch.slot_count == 1:
            self.failed_moves += batch.moves
            if not source.has_succeeded:
                self.failed_moves += [move for waiting in source.waiting for move in waiting.moves]
                source.waiting.clear()
            return
        source.waiting.extendleft(
            reversed(build_slot_batches(batch.moves, max(1, batch.slot_count // RETRY_SPLIT_FACTOR)))
        )
