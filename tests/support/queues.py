# SPDX-License-Identifier: Apache-2.0
"""Celery, RQ, Sidekiq and BullMQ workers that use only the settings that endpoints.yml generates."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from support import APT_INSTALL, ROOT
from support.clients import run
from support.lab import Lab, eventually

PROGRAMS, CACHE = ROOT / "tests/drivers/queues", ROOT / ".cache/queues"
PYTHON = CACHE / "bin/python"
# kombu imports packaging without declaring the dependency.
PYTHON_PACKAGES = (
    "celery==5.7.0",
    "Django==5.2.20",
    "kombu==5.7.0",
    "packaging",
    "redis==8.2.1",
    "rq==3.1.0",
    "valkey==6.2.0",
)
NODE_PACKAGES = ("bullmq@6.9.0", "ioredis@6.2.0")
INTERVAL = 0.25


class Queue:
    """The processes of one library. The first enqueues a job for each line of its input, and all write to one log."""

    def __init__(self, log: Path, environment: dict[str, str], *commands: list[str | Path]) -> None:
        self.log, self.sent = log, 0
        with log.open("a") as output:
            self.processes = [
                subprocess.Popen(
                    command,
                    stdin=subprocess.PIPE,
                    stdout=output,
                    stderr=output,
                    env=environment,
                    bufsize=0,
                    start_new_session=True,
                )
                for command in commands
            ]

    def send(self) -> None:
        """Request one more job."""
        assert self.processes[0].stdin
        self.sent += 1
        self.processes[0].stdin.write(b"%d\n" % self.sent)

    def jobs(self, event: str, after: int = 0) -> list[int]:
        """Return the numbers of the jobs that were `enqueued`, `rejected` or `done`."""
        return [
            number for number in map(int, re.findall(rf"(?m)^{event} (\d+)", self.log.read_text())) if number > after
        ]

    def lost(self, after: int) -> list[int]:
        """Return the jobs that were enqueued and have not run."""
        return sorted(set(self.jobs("enqueued", after)) - set(self.jobs("done", after)))

    def assert_working(self) -> None:
        """Assert that a new job runs."""
        self.send()
        assert eventually(lambda: self.sent in self.jobs("done"), bool), self.log.read_text()[-3000:]


@contextmanager
def run_workers(lab: Lab, logs: Path) -> Iterator[dict[str, Queue]]:
    """Install and run the workers. Nothing restarts one that exits. Sidekiq runs on the backup host, from Debian's package."""
    python, node, ruby = (lab.secrets / f"endpoints/{language}_jobs" for language in ("python", "node", "ruby"))
    if not PYTHON.exists():
        run(sys.executable, "-m", "venv", CACHE)
    run(PYTHON, "-m", "pip", "install", *PYTHON_PACKAGES)
    run("npm", "install", "--no-audit", "--prefix", CACHE, *NODE_PACKAGES)
    lab.backup.check_output(f"{APT_INSTALL} ruby-sidekiq && mkdir --parents %s", str(ruby))
    container = f"{lab.name}-backup1"
    # `docker cp` cannot write to a tmpfs, and this path is on one if the checkout is in /tmp.
    copy = 'tar --create -C "$1" . -C "$2" jobs.rb | docker exec --interactive "$3" tar --extract -C "$1"'
    run("bash", "-o", "pipefail", "-c", copy, "copy", ruby, PROGRAMS, container)
    commands: dict[str, list[list[str | Path]]] = {
        "Celery": [[PYTHON, "-m", "jobs", "celery"], [CACHE / "bin/celery", "--app=jobs", "worker", "--concurrency=1"]],
        "RQ": [[PYTHON, "-m", "jobs", "rq"], [CACHE / "bin/rq", "worker", "--config=persistence"]],
        "Sidekiq": [["docker", "exec", "--interactive", container, "sidekiq", "--require", ruby / "jobs.rb"]],
        "BullMQ": [["node", PROGRAMS / "jobs.mjs", CACHE, node / "persistence.mjs"]],
    }
    environment = {**os.environ, "PYTHONPATH": f"{PROGRAMS}:{python}"}
    queues = {name: Queue(logs / f"{name}.log", environment, *listed) for name, listed in commands.items()}
    try:
        for queue in queues.values():
            queue.assert_working()
        yield queues
    finally:
        for process in (process for queue in queues.values() for process in queue.processes):
            with process, suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def enqueue_jobs(queues: dict[str, Queue]) -> Iterator[dict[str, dict[str, int]]]:
    """Enqueue jobs during a block, and assert that the workers still run afterward. The result then has each library's counts."""
    first, stop = {name: queue.sent for name, queue in queues.items()}, threading.Event()
    counts: dict[str, dict[str, int]] = {}

    def feed() -> None:
        while not stop.wait(INTERVAL):
            for one in queues.values():
                one.send()

    feeder = threading.Thread(target=feed)
    feeder.start()
    try:
        yield counts
    finally:
        stop.set()
        feeder.join()
    for queue in queues.values():
        queue.assert_working()
    # BullMQ takes up to a minute to requeue a job whose worker never received it.
    eventually(lambda: not any(one.lost(first[name]) for name, one in queues.items()), bool, 70)
    for name, queue in queues.items():
        done = queue.jobs("done", first[name])
        counts[name] = {event: len(queue.jobs(event, first[name])) for event in ("enqueued", "rejected")}
        counts[name] |= {"lost": len(queue.lost(first[name])), "repeated": len(done) - len(set(done))}
