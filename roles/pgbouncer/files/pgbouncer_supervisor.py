# SPDX-License-Identifier: Apache-2.0
"""Run several PgBouncer processes on one port: `pgbouncer-supervisor PROGRAM CONFIGURATION`.

This script is the service's main process and forwards signals, so reloading, draining and stopping work as they do for a single PgBouncer.
It also restarts a process that exits or hangs. The health checks on the TCP port cannot detect that, because they reach a random process.
"""

from __future__ import annotations

import contextlib
import os
import queue
import select
import signal
import socket
import subprocess
import sys
from pathlib import Path

from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import wait_until
from ansible_collections.holdfast.persistence.plugins.module_utils.host.systemd.notify import notify_ready
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.processes import DIRECTORY_PREFIX

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGQUIT)
OTHER_SIGNALS = (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)
LISTEN_SECONDS = 10.0
POLL_SECONDS = 0.02
CHECK_SECONDS = 1.0
# Checks are counted instead of seconds, so that a stall of the whole host does not count against a process.
MAX_UNANSWERED_CHECKS = 10
# A cancel request for a nonexistent session. PgBouncer reads it and closes the connection.
CANCEL_REQUEST = bytes.fromhex("0000001004d2162e0000000000000000")


class PgBouncerProcess:
    """One PgBouncer process, whose configuration file is in the same directory as its socket."""

    def __init__(self, program: str, configuration: Path, port: str) -> None:
        self._command = [program, str(configuration)]
        self._socket = configuration.with_name(f".s.PGSQL.{port}")
        self._probe: socket.socket | None = None
        self._unanswered = 0
        self.child = self._start()

    def _start(self) -> subprocess.Popen[bytes]:
        # Only the main process may notify systemd.
        environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
        return subprocess.Popen(self._command, env=environment)

    def wait_until_listening(self) -> bool:
        """Return whether the process has started. PgBouncer creates its Unix socket after its TCP listeners."""
        wait_until(lambda: self._socket.is_socket() or self.child.poll() is not None, LISTEN_SECONDS, POLL_SECONDS)
        return self._socket.is_socket()

    def restart_if_failed(self) -> None:
        """Restart the process if it has exited or stopped responding."""
        if self.child.poll() is not None:
            problem = f"exited with status {self.child.returncode}"
        elif self._count_unanswered_checks() >= MAX_UNANSWERED_CHECKS:
            problem = "is not responding"
        else:
            return
        print(f"PgBouncer process {self.child.pid} {problem}, restarting it", file=sys.stderr)
        self.child.kill()
        self.child.wait()
        self.child = self._start()

    def _count_unanswered_checks(self) -> int:
        """Return how long the last request has been waiting. Once it has been answered, send another."""
        if self._probe and not select.select([self._probe], [], [], 0)[0]:
            self._unanswered += 1
            return self._unanswered
        if self._probe:
            self._probe.close()
        self._probe, self._unanswered = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK), 0
        # A process that is starting has no socket yet. An unconnected socket is readable, so it counts as answered.
        with contextlib.suppress(OSError):
            self._probe.connect(str(self._socket))
            self._probe.send(CANCEL_REQUEST)
        return 0


def write_configurations(shared: Path, count: int, port: str) -> list[Path]:
    """Write and return a configuration file for each process. Peering forwards a cancel request to the process that has the client."""
    directories = [shared.parent, *(shared.with_name(f"{DIRECTORY_PREFIX}{number}") for number in range(2, count + 1))]
    peers = "".join(f"{number} = host={directory} port={port}\n" for number, directory in enumerate(directories, 1))
    paths = [directory / "process.ini" for directory in directories]
    for number, path in enumerate(paths, 1):
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"%include {shared}\nunix_socket_dir = {path.parent}\npeer_id = {number}\n[peers]\n{peers}")
    return paths


def supervise(processes: list[PgBouncerProcess], signals: queue.SimpleQueue[int]) -> None:
    """Keep the processes running and forward signals to them. Return when all have exited after a stop signal."""
    is_stopping = False
    while not is_stopping or any(process.child.poll() is None for process in processes):
        try:
            number = signals.get(timeout=CHECK_SECONDS)
        except queue.Empty:
            for process in () if is_stopping else processes:
                process.restart_if_failed()
            continue
        is_stopping |= number in STOP_SIGNALS
        for process in processes:
            process.child.send_signal(number)


def main() -> int:
    """Run until stopped, and return the exit status."""
    program, shared = sys.argv[1:]
    count, port = int(os.environ["PGBOUNCER_PROCESSES"]), os.environ["PGBOUNCER_PORT"]
    signals: queue.SimpleQueue[int] = queue.SimpleQueue()
    for number in (*STOP_SIGNALS, *OTHER_SIGNALS):
        signal.signal(number, lambda received, _frame: signals.put(received))
    processes: list[PgBouncerProcess] = []
    try:
        # The first process starts last, because pgbouncer-reload treats its socket as the sign that the service is ready.
        for configuration in reversed(write_configurations(Path(shared), count, port)):
            processes.append(PgBouncerProcess(program, configuration, port))
            if not processes[-1].wait_until_listening():
                print(f"PgBouncer did not start with {configuration}", file=sys.stderr)
                return 1
        notify_ready()
        supervise(processes, signals)
    finally:
        for process in processes:
            process.child.kill()
    return 0
