# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decide from the kernel's counters whether a group of processes is working. See proc_pid_stat(5) and proc_pid_io(5).

Most long phases report no progress of their own, or only after each file: crash recovery, checkpoints, index builds and large files.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from ..files.privileges import run_as_user
from ..polling import Deadline

# A waiting process still polls and sends keepalives, but stays below these rates.
MIN_BYTES_PER_SECOND = 64 << 10
MIN_TICKS_PER_SECOND = 3
MAX_SAMPLE_SECONDS = 5.0
# Processes that start over more often than this are failing repeatedly. A new replica needs a copy, a start and at most a rewind.
MAX_ATTEMPTS = 5


@dataclass(frozen=True)
class Process:
    """A running process. start is the time since boot and cpu the processor time, both in clock ticks."""

    pid: int
    parent: int
    name: str
    start: int
    cpu: int
    is_waiting_for_disk: bool


@dataclass(frozen=True)
class ProcessCounters:
    """A process with the bytes that it has read and written, and the number of times that it has blocked."""

    process: Process
    bytes: int
    waits: int


ProcessSelector = Callable[[Mapping[int, Process]], Collection[Process]]


def has_worked(before: ProcessCounters, after: ProcessCounters, seconds: float) -> bool:
    """Return whether a process has moved data, computed or completed disk requests between two samples `seconds` apart."""
    period = max(1.0, seconds)
    return (
        after.bytes - before.bytes >= MIN_BYTES_PER_SECOND * period
        or after.process.cpu - before.process.cpu >= MIN_TICKS_PER_SECOND * period
        # fsync() moves no bytes. On a hung disk, the process never wakes up.
        or (before.process.is_waiting_for_disk and after.process.is_waiting_for_disk and after.waits > before.waits)
    )


def list_processes() -> dict[int, Process]:
    """Return all processes by their IDs."""
    found = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            head, _parenthesis, tail = Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")
            fields = tail.split()
            cpu = int(fields[11]) + int(fields[12])
            found[pid] = Process(pid, int(fields[1]), head.partition("(")[2], int(fields[19]), cpu, fields[0] == "D")
    return found


def select_descendants(root: int, directories: Collection[str] = ()) -> ProcessSelector:
    """Select a process, its descendants, and the processes that run in these directories. PostgreSQL detaches from its parent."""
    prefixes = tuple(f"{os.path.realpath(path)}/" for path in directories if path)

    def is_selected(process: Process, processes: Mapping[int, Process]) -> bool:
        if process.pid == root:
            return True
        if prefixes:
            with contextlib.suppress(OSError, KeyError), _access_process(process):
                if f"{os.readlink(f'/proc/{process.pid}/cwd')}/".startswith(prefixes):
                    return True
        return process.parent in processes and is_selected(processes[process.parent], processes)

    # The caller's own sampling is not work.
    return lambda processes: [
        one for one in processes.values() if one.pid != os.getpid() and is_selected(one, processes)
    ]


def select_unit_processes(units: Collection[str], names: Collection[str]) -> ProcessSelector:
    """Select the processes of some systemd units that have one of these names."""

    def select(processes: Mapping[int, Process]) -> Iterator[Process]:
        for process in processes.values():
            with contextlib.suppress(OSError):
                groups = Path(f"/proc/{process.pid}/cgroup").read_text() if process.name in names else ""
                if any(f"/{unit}\n" in groups for unit in units):
                    yield process

    return lambda processes: list(select(processes))


def select_commands(name: str, commands: Collection[str], option: str) -> ProcessSelector:
    """Select the processes with this name and option that run one of the subcommands. pgBackRest's workers run SUBCOMMAND:ROLE."""

    def is_selected(process: Process) -> bool:
        with contextlib.suppress(OSError):
            words = Path(f"/proc/{process.pid}/cmdline").read_text(errors="replace").split("\0")
            return option in words and any(word.partition(":")[0] in commands for word in words)
        return False

    return lambda processes: [one for one in processes.values() if one.name == name and is_selected(one)]


def _access_process(process: Process) -> contextlib.AbstractContextManager[None]:
    """Act as the owner of a process. A backup job has given up root, but can switch between the users of its children."""
    owner = os.stat(f"/proc/{process.pid}").st_uid
    return contextlib.nullcontext() if os.geteuid() in (0, owner) else run_as_user(pwd.getpwuid(owner).pw_name)


def _read_counters(process: Process) -> ProcessCounters:
    """Return the counters of a process. Those that cannot be read are 0, which leaves its processor time."""
    text = ""
    with contextlib.suppress(OSError, KeyError):
        text = Path(f"/proc/{process.pid}/status").read_text(errors="replace")
        with _access_process(process):
            # The file of the whole process would include its finished children, such as each failed restore_command.
            for path in Path(f"/proc/{process.pid}/task").glob("*/io"):
                text += path.read_text()
    moved, waits = (
        sum(map(int, re.findall(rf"^{name}:\s+(\d+)", text, re.MULTILINE)))
        for name in ("[rw]char", "voluntary_ctxt_switches")
    )
    return ProcessCounters(process, moved, waits)


class ActivityMonitor:
    """Samples some processes often enough to extend a timeout of `seconds` while they are working."""

    def __init__(self, select: ProcessSelector, seconds: float) -> None:
        self.interval = min(MAX_SAMPLE_SECONDS, seconds / 10)
        self._select, self._next_sample = select, Deadline(self.interval)
        self._samples: dict[tuple[int, int], ProcessCounters] = {}
        self._attempts: set[tuple[int, int]] = set()

    def list_working_programs(self) -> list[str]:
        """Return the names of the processes that have worked since the previous sample, or none if no sample is due yet."""
        if not self._next_sample.is_expired:
            return []
        before, seconds = self._samples, self._next_sample.elapsed
        self._next_sample = Deadline(self.interval)
        self._samples = {(one.start, one.pid): _read_counters(one) for one in self._select(list_processes())}
        working = {
            after.process.name
            for key, after in self._samples.items()
            if key in before and has_worked(before[key], after, seconds)
        }
        if working:
            # The oldest process identifies the attempt.
            self._attempts.add(min(self._samples))
        return sorted(working) if len(self._attempts) <= MAX_ATTEMPTS else []
