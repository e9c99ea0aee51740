# SPDX-License-Identifier: Apache-2.0
"""systemctl reload of pgbouncer.service: PgBouncer reads its settings.

Where pgbouncer-takeover asks for it, a new process of the program on disk takes the new connections in its place, and the old one ends
with its last client. Runs as the service's control process, whose word systemd takes for who the main process is.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

# Names the process that a new one is to replace. It is root's: this program only reads it.
REQUEST = Path("/run/holdfast/pgbouncer-takeover")
SERVE = Path("/usr/local/lib/holdfast/pgbouncer/pgbouncer-serve")
LISTEN_SECONDS = 10.0
POLL_SECONDS = 0.1
DRAIN_POLL_SECONDS = 5.0


def is_asked_for(pid: int) -> bool:
    """Return whether a new process is to replace this one."""
    try:
        return REQUEST.read_text(encoding="ascii").strip() == str(pid)
    except FileNotFoundError:
        return False


def start(serve: Path) -> int:
    """Start a new process as nobody's child, so that systemd becomes its parent; return its number."""
    inner = 'PGBOUNCER_TAKES_OVER=yes setsid "$0" > /dev/null & echo $!'
    return int(subprocess.run(["/bin/sh", "-c", inner, serve], stdout=subprocess.PIPE, check=True).stdout)


def wait_listening(console: Path, pid: int) -> str:
    """Wait until the new process has its console; return what went wrong, nothing where it listens."""
    deadline = time.monotonic() + LISTEN_SECONDS
    while not console.is_socket():
        if not Path(f"/proc/{pid}").exists():
            return "the new process ended"
        if time.monotonic() >= deadline:
            os.kill(pid, signal.SIGQUIT)
            return f"the new process does not listen after {LISTEN_SECONDS:g} s"
        time.sleep(POLL_SECONDS)
    return ""


def notify_systemd(pid: int) -> None:
    """Say who the main process is now (man 3 sd_notify), and wait until systemd has read it (BARRIER=1)."""
    address = os.environ["NOTIFY_SOCKET"].replace("@", "\0", 1)
    reader, writer = os.pipe()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.connect(address)
        notify.send(f"MAINPID={pid}".encode())
        socket.send_fds(notify, [b"BARRIER=1"], [writer])
    os.close(writer)
    os.read(reader, 1)
    os.close(reader)


def end_in_time(old: int, seconds: float) -> None:
    """Disconnect the old process' last clients, each after its transaction, when the time is over. On the side."""
    if os.fork():
        return
    os.setsid()
    deadline = time.monotonic() + seconds
    while Path(f"/proc/{old}").exists():
        if time.monotonic() >= deadline:
            with contextlib.suppress(ProcessLookupError):
                os.kill(old, signal.SIGINT)
            break
        time.sleep(DRAIN_POLL_SECONDS)
    os._exit(0)


def console_of(folder: Path, pid: int) -> Path:
    """Return the socket of a process' console."""
    return folder / str(pid) / f".s.PGSQL.{os.environ['PGBOUNCER_PORT']}"


def publish(folder: Path, pid: int) -> None:
    """Let the known path lead to the console of that process, in one step."""
    beside = folder / "console.new"
    beside.unlink(missing_ok=True)
    beside.symlink_to(console_of(folder, pid))
    beside.replace(folder / "console")


def take_over(folder: Path, old: int) -> int:
    """Let a new process take over; return the exit status."""
    new = start(SERVE)
    if problem := wait_listening(console_of(folder, new), new):
        print(f"{problem}, the old one continues", file=sys.stderr)
        return 1
    publish(folder, new)
    notify_systemd(new)
    # TERM, which PgBouncer before 1.23 does not have for this: no new connections, wait for clients.
    os.kill(old, signal.Signals[f"SIG{os.environ['PGBOUNCER_DRAIN_SIGNAL']}"])
    end_in_time(old, float(os.environ["PGBOUNCER_DRAIN_SECONDS"]))
    return 0


def main() -> int:
    """Run; return the exit status."""
    folder, pid = Path(os.environ["RUNTIME_DIRECTORY"]), int(os.environ["MAINPID"])
    if is_asked_for(pid):
        return take_over(folder, pid)
    # A process that an earlier release started has not done so.
    publish(folder, pid)
    os.kill(pid, signal.SIGHUP)
    return 0


if __name__ == "__main__":
    sys.exit(main())
