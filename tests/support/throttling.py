# SPDX-License-Identifier: Apache-2.0
"""Slow networks and processes, which make a small database take as long as a large one."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

from support.lab import Lab


def limit_incoming_traffic(lab: Lab, name: str, bytes_per_second: float | None) -> None:
    """Limit what a host receives, or remove the limit. The queue is short, so that heartbeats wait little behind a copy."""
    index = lab.all_hosts[name].check_output("cat /sys/class/net/eth0/iflink")
    (device,) = (
        path.parent.name for path in Path("/sys/class/net").glob("*/ifindex") if path.read_text().strip() == index
    )
    limit = f"replace dev {device} root tbf rate {int(bytes_per_second or 0)}bps burst 256kb latency 50ms"
    subprocess.run(
        ["tc", "qdisc", *(limit.split() if bytes_per_second else ["del", "dev", device, "root"])], check=True
    )


def find_processes(text: str, place: str | Path) -> list[int]:
    """Return the processes on this machine that have `text` in their command line. place is their container's ID or their directory."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if text.encode() in (process / "cmdline").read_bytes():
                own = (process / "cwd").readlink() if isinstance(place, Path) else (process / "cgroup").read_text()
                found += [int(process.name)] if str(place) in str(own) else []
    return found


def _sum_cpu_seconds(pids: Collection[int]) -> float:
    total = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            total += int(Path(f"/proc/{pid}/schedstat").read_text().split()[0])
    return total / 1e9


@contextlib.contextmanager
def slow_down(
    select: Callable[[], Collection[int]], share: float, seconds: float, period: float = 0.25
) -> Iterator[None]:
    """Let the selected processes run for only a share of the time, until `seconds` after the first one appears. With 0, they hang."""
    ended, stopped = threading.Event(), set[int]()

    def send(number: int) -> None:
        for pid in stopped:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def regulate() -> None:
        # Poll often, because a process could otherwise finish its work before it is first stopped.
        while not (ended.is_set() or select()):
            time.sleep(0.005)
        end = time.monotonic() + seconds
        while not ended.is_set() and time.monotonic() < end:
            stopped.update(select())
            send(signal.SIGSTOP)
            ended.wait(period)
            if share:
                used, limit = _sum_cpu_seconds(stopped), time.monotonic() + 10 * share * period + 0.05
                send(signal.SIGCONT)
                # On a busy machine, a process does not run as soon as it may.
                while _sum_cpu_seconds(stopped) - used < share * period and time.monotonic() < limit:
                    time.sleep(0.0005)
                send(signal.SIGSTOP)
        send(signal.SIGCONT)

    thread = threading.Thread(target=regulate)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
