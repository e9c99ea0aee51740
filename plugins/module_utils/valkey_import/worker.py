# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The process that copies the keys and then follows the source, and the means to control it.

It outlives the playbook, because the final pass is short only if every change since the full pass is known. It keeps the passwords in
memory, holds the lock in the import's directory, and reports in the state file:

- source: the address of the source.
- phase: `copying`; `following`; `copied` if changes cannot be tracked, which ends the process; or `done` after the cutover.
- keys: the number of imported keys. pause: the seconds that a final pass would take, or took.
- writes: the source's write counters at the cutover.
- error: why the process ended. rejection: why the last cutover failed. untracked: why changes cannot be tracked.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass

from ..errors import OperationError
from ..formatting import format_count, format_duration
from ..host.files.lock import try_lock
from ..host.polling import Deadline, sleep, wait_until
from ..host.progress.progress_file import ProgressFile
from ..valkey.connection import ValkeyError
from .keyspace import ChangeTracker, Keyspace, TopologyError
from .planning import format_key
from .records import ImportFiles
from .synchronizer import Synchronizer

COPYING, FOLLOWING, COPIED, DONE = "copying", "following", "copied", "done"
POLL_SECONDS = 0.05
COLLECT_SECONDS = 0.2
# The shortest pause between two passes, and the time for which the source must be idle before the final one.
QUIET_SECONDS = 1.0
RECONNECT_SECONDS = 2.0
# How often the final pass compares a key again after copying it.
FINAL_ROUNDS = 4
REPLICA_SECONDS = 5.0


@dataclass(frozen=True)
class ImportRequest:
    """What to import. The functions connect to each side. timeout is the seconds for which either may be unavailable."""

    connect_to_source: Callable[[], Keyspace]
    connect_to_target: Callable[[], Keyspace]
    files: ImportFiles
    accepted: Collection[str]
    timeout: float


class ImportSession:
    """The work on one set of connections. Methods raise OperationError, ValkeyError and OSError. on_pass is called after a pass."""

    def __init__(self, request: ImportRequest, stack: contextlib.ExitStack, on_pass: Callable[[], None]) -> None:
        self._files, self._stack, self._on_pass = request.files, stack, on_pass
        self._source = stack.enter_context(contextlib.closing(request.connect_to_source()))
        self._target = stack.enter_context(contextlib.closing(request.connect_to_target()))
        self._synchronizer = Synchronizer(self._source, self._target, self._files, request.accepted, self._report)
        self._trackers: list[ChangeTracker] = []
        self._collection, self._progress, self._done = Deadline(COLLECT_SECONDS), ProgressFile(""), 0
        # The keys that were written and have not been compared since, by database. None until the first full pass has ended.
        self._unverified: dict[int, list[bytes]] | None = None
        self._writes: Mapping[str, int] = {}

    def run(self) -> None:
        """Synchronize until the cutover is done. If changes cannot be tracked, return after one pass."""
        self._start_tracking(self._source)
        while True:
            if os.path.exists(self._files.cutover_request):
                if self._cut_over() or not self._trackers:
                    return
                continue
            seconds = self._run_pass()
            self._on_pass()
            phase = FOLLOWING if self._trackers else COPIED
            self._files.save_state(phase=phase, keys=self._synchronizer.owned.key_count, pause=QUIET_SECONDS + seconds)
            if phase == COPIED:
                return
            with self._show_progress(f"Following the source of an import (last pass: {format_duration(seconds)})", 0):
                # A large key that changes all the time would otherwise keep the source busy.
                wait_until(self._is_cutover_requested, max(QUIET_SECONDS, seconds), POLL_SECONDS)

    def _is_cutover_requested(self) -> bool:
        self._report(0)
        return os.path.exists(self._files.cutover_request)

    def _start_tracking(self, keyspace: Keyspace) -> None:
        try:
            self._trackers.append(self._stack.enter_context(contextlib.closing(ChangeTracker(keyspace))))
        except OperationError as error:
            if isinstance(error, TopologyError) or keyspace is self._target:
                raise
            self._files.save_state(untracked=str(error))

    @contextlib.contextmanager
    def _show_progress(self, operation: str, total: int) -> Iterator[None]:
        with ProgressFile(operation, unit="keys", total=total) as self._progress:
            self._done = 0
            yield

    def _report(self, keys: int) -> None:
        self._done += keys
        if self._collection.is_expired:
            self._progress.publish(self._done)
            self._collect_changes()

    def _collect_changes(self) -> None:
        for tracker in self._trackers:
            tracker.collect()
        self._collection.restart()

    def _run_pass(self) -> float:
        """Apply every change so far. Return the seconds that the next pass is expected to take."""
        synchronizer, writes = self._synchronizer, self._source.count_writes()
        commands, self._writes = _list_new_writes(self._writes, writes), writes
        self._collect_changes()
        changed = self._take_changed_keys()
        synchronizer.refresh()
        synchronizer.reconcile_libraries()
        if self._unverified is None or changed is None or "swapdb" in commands:
            return self._run_full_pass()
        if any(name.startswith("x") for name in commands):
            changed |= synchronizer.streams
            synchronizer.streams = set()
        clock = Deadline(0)
        self._reconcile({one: {*changed, *self._unverified.get(one, ())} for one in synchronizer.databases})
        return clock.elapsed

    def _take_changed_keys(self) -> set[bytes] | None:
        """Return the keys that have changed on either side since the last call, or None if that is unknown."""
        if len(self._trackers) < 2:
            return None
        source, target = self._trackers
        # The target also has the keys of other applications.
        owned = self._synchronizer.owned.by_database.values()
        changed = source.keys.union(*(target.keys & keys for keys in owned))
        is_known = not (source.was_flushed or target.was_flushed)
        for tracker in self._trackers:
            tracker.keys, tracker.was_flushed = set(), False
        return changed if is_known else None

    def _run_full_pass(self) -> float:
        synchronizer = self._synchronizer
        self._files.save_state(phase=COPYING)
        with self._show_progress("Copying keys", self._source.summary.key_count):
            synchronizer.copy_new_keys()
        # This reveals an imported key that is changed or evicted after it was verified.
        if len(self._trackers) == 1:
            self._start_tracking(self._target)
        clock = Deadline(0)
        self._reconcile({one: synchronizer.owned.by_database[one] for one in synchronizer.databases})
        # With tracking, only the keys that have changed in the meantime remain.
        share = len(self._trackers[0].keys) / max(1, synchronizer.owned.key_count) if self._trackers else 1.0
        return clock.elapsed * min(1.0, share)

    def _reconcile(self, keys: Mapping[int, Collection[bytes]]) -> None:
        with self._show_progress("Verifying keys", sum(map(len, keys.values()))):
            self._unverified = {one: self._synchronizer.reconcile(one, keys[one]) for one in keys}

    def _cut_over(self) -> bool:
        """Run the final pass, and answer the request. Return whether the import is done."""
        clock, before = Deadline(0), self._source.count_writes()
        sleep(QUIET_SECONDS)
        rejection = self._describe_writes(before) or self._run_final_pass() or self._describe_writes(before)
        result = {"phase": DONE, "keys": self._synchronizer.owned.key_count, "pause": clock.elapsed, "writes": before}
        self._files.save_state(rejection=rejection, **({} if rejection else result))
        os.unlink(self._files.cutover_request)
        return not rejection

    def _describe_writes(self, before: Mapping[str, int]) -> str:
        names = ", ".join(_list_new_writes(before, self._source.count_writes())).upper()
        return names and f"The source is still receiving writes ({names}). Stop all writers, then rerun the playbook"

    def _run_final_pass(self) -> str:
        """Apply the last changes, and return a description of the keys that still differ, if any."""
        self._run_pass()
        for _round in range(FINAL_ROUNDS):
            # A tracked pass also finds the keys that were evicted when the last ones were written.
            if self._trackers:
                self._run_pass()
            else:
                self._reconcile(self._unverified or {})
        if not self._target.wait_for_replicas(REPLICA_SECONDS):
            return "The cluster's replicas have not received the last keys. Run status.yml, then rerun the playbook"
        # A failover of the target could have discarded the last writes.
        self._synchronizer.refresh()
        keys = [key for keys in (self._unverified or {}).values() for key in keys]
        if not keys:
            return ""
        cause = (
            self._synchronizer.copier.last_error
            or "Check that no client writes to them, and that the target evicts no keys"
        )
        return f"The copies of {format_count(len(keys), 'key')} differ, such as that of {format_key(keys[0])}. {cause}"


def _list_new_writes(before: Mapping[str, int], after: Mapping[str, int]) -> list[str]:
    return sorted(name for name, count in after.items() if count != before.get(name, 0))


def _run_worker(request: ImportRequest) -> None:
    """Run sessions until one ends by itself. Changes made between two sessions are unknown, so each begins with a full pass."""
    # One for each failure since the last complete pass, so that an error which recurs midway also times out.
    outages: list[Deadline] = []
    while True:
        try:
            with contextlib.ExitStack() as stack:
                return ImportSession(request, stack, outages.clear).run()
        except (TopologyError, ValkeyError) as error:
            request.files.save_state(phase=COPYING)
            outages.append(Deadline(request.timeout))
            with ProgressFile(f"Reconnecting. {str(error).removesuffix('.')}"):
                if not outages[0].wait_to_retry(RECONNECT_SECONDS):
                    raise


@contextlib.contextmanager
def try_worker_lock(files: ImportFiles, seconds: float = 0) -> Iterator[int | None]:
    """Yield the descriptor of the lock, or None if the worker is running. Raises OSError."""
    descriptor = os.open(files.lock, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        yield descriptor if try_lock(descriptor, seconds) else None
    finally:
        os.close(descriptor)


def start_worker(request: ImportRequest, lock: int) -> None:
    """Fork the worker, which inherits the lock. Raises OSError."""
    if os.fork():
        return
    try:
        os.pwrite(lock, b"%10d" % os.getpid(), 0)
        os.setsid()
        # Ansible waits until the module's output is closed.
        for stream in range(3):
            os.dup2(os.open(os.devnull, os.O_RDWR), stream)
        # The names of all keys are in memory. If the host runs out, the kernel must not choose a Valkey server.
        with open("/proc/self/oom_score_adj", "w", encoding="ascii") as score:
            score.write("1000")
        _run_worker(request)
    # Nothing else would show the error, and this process must not return to the module's code.
    except Exception as error:
        is_expected = isinstance(error, (OperationError, ValkeyError, OSError))
        request.files.save_state(error=str(error) if is_expected else repr(error))
    finally:
        os._exit(0)


def stop_worker(files: ImportFiles) -> None:
    """Kill the worker if it is running, and wait for it to end. Its records are valid at every moment. Raises OSError."""
    with try_worker_lock(files) as lock, open(files.lock, encoding="ascii") as stream:
        if lock is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(stream.read()), signal.SIGKILL)
            try_lock(stream.fileno(), float("inf"))
