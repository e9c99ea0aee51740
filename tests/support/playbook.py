# SPDX-License-Identifier: Apache-2.0
"""Run ansible-playbook, or kill it partway, and read its results. Tests call this through Lab.play and Lab.interrupt."""

from __future__ import annotations

import contextlib
import json
import os
import random
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from support import BIN, ROOT, artifacts

TIMEOUT = 3600
# How often a test kills an operation on real servers. docs/testing.md lists the tests that interrupt every step.
KILLS = int(os.environ.get("HOLDFAST_KILLS", "2"))
SETTINGS = {
    "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
    "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
    "ANSIBLE_NOCOLOR": "1",
}
# The playbooks that have run successfully in the current test, other than in check mode.
EXECUTED: set[str] = set()
JSON_OUTPUT = {"ANSIBLE_STDOUT_CALLBACK": "ansible.posix.json"}


@dataclass(frozen=True)
class PlaybookRun:
    """A finished run of ansible-playbook with the JSON callback."""

    returncode: int
    stdout: str
    stderr: str

    @cached_property
    def report(self) -> dict[str, Any]:
        """The callback's document, which follows any text that the playbook prints."""
        _text, brace, rest = ("\n" + self.stdout).rpartition("\n{\n")
        assert brace, self.stdout[-3000:] + self.stderr
        document: dict[str, Any] = json.loads("{" + rest)
        return document

    @property
    def results(self) -> list[tuple[str, str, dict[str, Any]]]:
        """Host, task name and result of every task, in order."""
        return [
            (host, task["task"]["name"], result)
            for play in self.report["plays"]
            for task in play["tasks"]
            for host, result in task["hosts"].items()
        ]

    @property
    def changes(self) -> dict[str, int]:
        """The number of changed tasks, for each host that has any."""
        return {host: counts["changed"] for host, counts in self.report["stats"].items() if counts["changed"]}

    @property
    def failures(self) -> str:
        """One line for each failed task, followed by standard error."""
        lines = [
            f"{host}: {task}: {result.get('msg') or result}\n"
            for host, task, whole in self.results
            for result in (whole, *(item for item in whole.get("results", ()) if isinstance(item, dict)))
            if result.get("failed") or result.get("unreachable")
        ]
        return "".join(lines) + self.stderr

    @property
    def summary(self) -> dict[str, Any]:
        """The last structured message that the playbook printed."""
        messages = [result["msg"] for _host, _task, result in self.results if isinstance(result.get("msg"), dict)]
        assert messages, "the playbook printed no summary"
        return dict(messages[-1])


@dataclass(frozen=True)
class InterruptedRun:
    """How far a playbook got. finished: it ended before it could be killed; task: the last task that it started."""

    finished: bool
    seconds: float
    task: str

    def __str__(self) -> str:
        return f"{'finished within' if self.finished else 'killed after'} {self.seconds:.1f} s: {self.task or 'no task yet'}"


def build_command(
    inventories: Sequence[Path], playbook: str | Path, arguments: Sequence[str | Path], variables: Mapping[str, Any]
) -> list[str]:
    """Return the command line. A playbook without a file extension is one of the collection's, such as `site`."""
    path = playbook if Path(playbook).suffix else f"playbooks/{playbook}.yml"
    extra = ["--extra-vars", json.dumps(variables, default=str)] if variables else []
    sources = [f"--inventory={inventory}" for inventory in inventories]
    return [str(word) for word in (BIN / "ansible-playbook", *sources, path, *arguments, *extra)]


def run(words: Sequence[str], environment: Mapping[str, str], cwd: Path = ROOT) -> PlaybookRun:
    """Run a command line in exactly this environment, and keep its output in case the test fails."""
    with artifacts.open_playbook_log() as log:
        print(f"$ {shlex.join(words)}", file=log, flush=True)
        done = subprocess.run(
            words,
            cwd=cwd,
            env={**JSON_OUTPUT, **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        print(done.stdout, done.stderr, f"exit status {done.returncode}", sep="\n", file=log)
    if done.returncode == 0 and "--check" not in words:
        EXECUTED.update(Path(word).stem for word in words if Path(word).parent == Path("playbooks"))
    return PlaybookRun(done.returncode, done.stdout, done.stderr)


def interrupt(
    words: Sequence[str],
    environment: Mapping[str, str],
    seconds: float,
    after: str,
    until: Callable[[], object] = lambda: True,
) -> InterruptedRun:
    """Run a command line and kill it, as when the controller is lost; modules that it started on hosts keep running.

    The seconds count from the play or task named `after`, and from when `until` is true.
    """
    # Otherwise Ansible prints a task's name only with its first result.
    environment = {**environment, "ANSIBLE_DISPLAY_SKIPPED_HOSTS": "true"}
    process = subprocess.Popen(
        words, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert process.stdout is not None
    output = b""
    while after and f" [{after}]".encode() not in output and (more := os.read(process.stdout.fileno(), 1 << 16)):
        output += more
    # The condition is on the hosts, which give no notification. The playbook's exit also ends the wait.
    while process.poll() is None and not until():
        time.sleep(0.1)
    killed = False
    try:
        rest, _nothing = process.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        killed = True
        # The workers run in sessions of their own, so a signal to the process group would miss them.
        workers = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
        for pid in (process.pid, *map(int, workers)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        rest, _nothing = process.communicate()
    text = (output + rest).decode(errors="replace")
    with artifacts.open_playbook_log() as log:
        print(f"$ {shlex.join(words)}", text, f"exit status {process.returncode}", sep="\n", file=log)
    assert killed or process.returncode == 0, text[-3000:]
    assert not after or f" [{after}]" in text, f"The playbook never reached a play or task named '{after}'."
    tasks = [line.rstrip("* ") for line in text.splitlines() if line.startswith(("TASK [", "RUNNING HANDLER ["))]
    return InterruptedRun(process.returncode == 0, seconds, tasks[-1] if tasks else "")


def create_seeded_random() -> random.Random:
    """Return a random number generator and print its seed. HOLDFAST_SEED repeats an earlier run."""
    seed = int(os.environ.get("HOLDFAST_SEED") or random.SystemRandom().randrange(1 << 32))
    print(f"HOLDFAST_SEED={seed}")
    return random.Random(seed)
