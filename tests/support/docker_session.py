# SPDX-License-Identifier: Apache-2.0
"""A testinfra backend that runs many commands through one `docker exec`, which costs far more than most commands do."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from queue import Empty, SimpleQueue
from typing import Any

from testinfra.backend.base import CommandResult
from testinfra.backend.docker import DockerBackend
from testinfra.host import Host

# Runs in the container until its input is closed. Latin-1 carries arbitrary bytes through JSON.
SERVER = """
import json, os, subprocess, sys
os.environ.pop("LC_CTYPE", None)  # Python sets it in the C locale.
for line in sys.stdin:
    done = subprocess.run(["/bin/sh", "-c", json.loads(line)], stdin=subprocess.DEVNULL, capture_output=True)
    print(json.dumps([done.returncode, done.stdout.decode("latin-1"), done.stderr.decode("latin-1")]), flush=True)
"""


class SessionBackend(DockerBackend):
    """Keeps one session for each concurrent caller. The container must not stop while the backend is open."""

    def __init__(self, container: str) -> None:
        super().__init__(container)
        self._idle: SimpleQueue[subprocess.Popen[bytes]] = SimpleQueue()

    def run(self, command: str, *args: str, **kwargs: Any) -> CommandResult:
        """Run a shell command in an idle session, or in a new one."""
        command = self.get_command(command, *args)
        try:
            session = self._idle.get_nowait()
        except Empty:
            words = ["docker", "exec", "--interactive", self.name, "python3", "-IS", "-c", SERVER]
            session = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert session.stdin and session.stdout
        session.stdin.write(json.dumps(command).encode() + b"\n")
        session.stdin.flush()
        reply = session.stdout.readline()
        assert reply, f"The session in {self.name} ended with status {session.wait()}"
        self._idle.put(session)
        status, stdout, stderr = json.loads(reply)
        return self.result(status, command.encode(), stdout.encode("latin-1"), stderr.encode("latin-1"))

    def close(self) -> None:
        """End the sessions."""
        while not self._idle.empty():
            self._idle.get().communicate(timeout=60)


@contextmanager
def open_host(container: str) -> Iterator[Host]:
    """Return a context manager for a shell on a container that keeps running."""
    with closing(SessionBackend(container)) as backend:
        host = Host(backend)
        backend.set_host(host)
        yield host
