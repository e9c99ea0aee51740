# SPDX-License-Identifier: Apache-2.0
"""Handle `systemctl reload pgbouncer` by reloading the configuration or replacing the process.

If pgbouncer-takeover has requested a replacement, a new process starts from the installed binary and accepts new connections, while the old
one exits after its last client disconnects. This script runs as the service's control process, so systemd allows it to change MAINPID.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline

# Contains the PID of the process to replace. The file is owned by root, and this script only reads it.
TAKEOVER_REQUEST = Path("/run/holdfast/pgbouncer-takeover")
START_SCRIPT = Path("/usr/local/lib/holdfast/pgbouncer/pgbouncer-serve")
LISTEN_SECONDS = 10.0
POLL_SECONDS = 0.1
DRAIN_POLL_SECONDS = 5.0


def is_takeover_requested(pid: int) -> bool:
    """Return whether a takeover has been requested for this PID."""
    try:
        return TAKEOVER_REQUEST.read_text(encoding="ascii").strip() == str(pid)
    except FileNotFoundError:
        return False


def start_detached_process(serve: Path) -> int:
    """Start a detached process that is reparented to systemd, and return its PID."""
    inner = 'PGBOUNCER_TAKES_OVER=yes setsid "$0" > /dev/null & echo $!'
    return int(subprocess.run(["/bin/sh", "-c", inner, serve], stdout=subprocess.PIPE, check=True).stdout)


def wait_until_listening(console: Path, pid: int) -> str:
    """Wait for the new process's console socket. Return an error message, or an empty string on success."""
    deadline = Deadline(LISTEN_SECONDS)
    while not console.is_socket():
        if not Path(f"/proc/{pid}").exists():
            return "the new process exited"
        if not deadline.wait_to_retry(POLL_SECONDS):
            os.kill(pid, signal.SIGQUIT)
            return f"the new process is not listening after {LISTEN_SECONDS:g} s"
    return ""


def send_main_pid_to_systemd(pid: int) -> None:
    """Send the new MAINPID to systemd and wait until it has been processed (BARRIER=1 in sd_notify(3))."""
    address = os.environ["NOTIFY_SOCKET"].replace("@", "\0", 1)
    reader, writer = os.pipe()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.connect(address)
        notify.send(f"MAINPID={pid}".encode())
        socket.send_fds(notify, [b"BARRIER=1"], [writer])
    os.close(writer)
    os.read(reader, 1)
    os.close(reader)


def schedule_drain_timeout(old: int, seconds: float) -> None:
    """Fork a child that, after `seconds`, disconnects the old process's remaining clients as their transactions finish."""
    if os.fork():
        return
    os.setsid()
    deadline = Deadline(seconds)
    while Path(f"/proc/{old}").exists():
        if not deadline.wait_to_retry(DRAIN_POLL_SECONDS):
            with contextlib.suppress(ProcessLookupError):
                os.kill(old, signal.SIGINT)
            break
    os._exit(0)


def get_admin_socket_path(directory: Path, pid: int) -> Path:
    """Return the console socket path for a PID."""
    return directory / str(pid) / f".s.PGSQL.{os.environ['PGBOUNCER_PORT']}"


def update_admin_socket_link(directory: Path, pid: int) -> None:
    """Atomically point the console symlink at this process's socket."""
    temporary = directory / "console.new"
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(get_admin_socket_path(directory, pid))
    temporary.replace(directory / "console")


def hand_over_to_new_process(directory: Path, old: int) -> int:
    """Hand over to a new process and return the exit status."""
    new = start_detached_process(START_SCRIPT)
    if problem := wait_until_listening(get_admin_socket_path(directory, new), new):
        print(f"{problem}; keeping the old process", file=sys.stderr)
        return 1
    update_admin_socket_link(directory, new)
    send_main_pid_to_systemd(new)
    # In PgBouncer 1.23 and later, SIGTERM stops accepting connections and waits for clients. Older versions need another signal.
    os.kill(old, signal.Signals[f"SIG{os.environ['PGBOUNCER_DRAIN_SIGNAL']}"])
    schedule_drain_timeout(old, float(os.environ["PGBOUNCER_DRAIN_SECONDS"]))
    return 0


def main() -> int:
    """Run the script and return the exit status."""
    directory, pid = Path(os.environ["RUNTIME_DIRECTORY"]), int(os.environ["MAINPID"])
    if is_takeover_requested(pid):
        return hand_over_to_new_process(directory, pid)
    # A process started by an earlier release has not created the symlink.
    update_admin_socket_link(directory, pid)
    os.kill(pid, signal.SIGHUP)
    return 0
