# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The timeout for work whose duration depends on the amount of data. It counts only time without progress."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import sys
from collections.abc import Collection, Iterator

from ...errors import OperationError
from ...formatting import format_duration
from ..polling import Deadline
from .activity import ActivityMonitor, select_descendants
from .progress_file import describe_current_operation, read_last_advance

# pg_ctl cannot wait indefinitely, and it multiplies this number of seconds by 10 in a 32-bit integer.
UNLIMITED_PG_CTL_WAIT = "--timeout=100000000"
# The cleanup after a stall can stall too, so the error is raised up to this many times.
INTERRUPTIONS = 4


class StalledError(OperationError):
    """Work has made no progress for a whole timeout."""


@contextlib.contextmanager
def fail_if_stalled(seconds: float, work: str, remedy: str, directories: Collection[str] = ()) -> Iterator[None]:
    """Raise StalledError in the block once it has been inactive for `seconds`. Call this in the main thread, and do not nest it.

    The block is active while its published progress changes, or while this process, one of its descendants, or a PostgreSQL server in
    one of the directories is working. work names it in the error, which also has the latest progress line.
    A process that cannot be interrupted, as in a call to libpq, is killed after twice the timeout.
    """

    def raise_error(_number: int, _frame: object) -> None:
        # During the cleanup, the first error is still the one that says where the work stopped.
        if isinstance(earlier := sys.exc_info()[1], StalledError):
            raise earlier
        where = describe_current_operation()
        problem = f"{work} made no progress for {format_duration(seconds)}"
        stalls.append(StalledError(f"{problem}. It stopped at: {where}" if where else problem, remedy))
        raise stalls[-1]

    stalls: list[StalledError] = []
    previous, parent = signal.signal(signal.SIGUSR1, raise_error), os.getpid()
    reader, writer = os.pipe()
    # A thread could not change its user to read the counters, nor rely on the block to keep its own.
    if not (watcher := os.fork()):
        try:
            _watch_process(parent, reader, seconds, directories)
        finally:
            os._exit(0)
    os.close(reader)
    try:
        yield
    except OperationError as error:
        # A handler that explains a failure from a log file knows nothing of the stall.
        if stalls and stalls[0].problem not in str(error):
            raise StalledError(f"{stalls[0].problem}. {error.problem}", remedy) from error
        raise
    finally:
        os.close(writer)
        os.kill(watcher, signal.SIGKILL)
        os.waitpid(watcher, 0)
        signal.signal(signal.SIGUSR1, previous)


def _watch_process(parent: int, pipe: int, seconds: float, directories: Collection[str]) -> None:
    """Interrupt the parent whenever it stalls, until its exit closes the pipe."""
    # The parent's locks and its output must not stay open.
    os.closerange(0, pipe)
    os.closerange(pipe + 1, os.sysconf("SC_OPEN_MAX"))
    monitor = ActivityMonitor(select_descendants(parent, directories), seconds)
    deadline, interruptions, closed = Deadline(seconds), 0, select.poll()
    closed.register(pipe, select.POLLIN)
    advance = read_last_advance()
    while not closed.poll(monitor.interval * 1000):
        # Short-lived processes, such as those that fetch one WAL segment each, escape the samples.
        earlier, advance = advance, read_last_advance()
        if monitor.list_working_programs() or advance != earlier:
            deadline, interruptions = Deadline(seconds), 0
        elif deadline.is_expired:
            os.kill(parent, signal.SIGUSR1 if interruptions < INTERRUPTIONS else signal.SIGKILL)
            deadline, interruptions = Deadline(seconds / (INTERRUPTIONS + 1)), interruptions + 1
