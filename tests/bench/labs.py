# SPDX-License-Identifier: Apache-2.0
"""Labs of this tree and of an earlier commit, and what a playbook costs on them."""

from __future__ import annotations

import json
import os
import re
import resource
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from importlib.metadata import version
from pathlib import Path

from environment import describe_environment

ROOT = Path(__file__).resolve().parents[2]
LIMIT = 3600.0
# The last commit before the cluster model.
BASE = "568b0a7"
# Seconds between two looks at the controller's memory.
SAMPLE = 1.0


@dataclass(frozen=True)
class Checkout:
    """A checkout with a lab of its own. more: further sources of the inventory. inventory: its first source."""

    name: str
    directory: Path
    lab: str
    more: tuple[Path, ...] = ()
    inventory: str = "inventories/lab"

    @property
    def environment(self) -> dict[str, str]:
        """The variables that select this checkout's lab."""
        return {"HOLDFAST_LAB": self.lab, "HOLDFAST_LAB_DIR": str(self.directory / f".lab-{self.lab}")}

    def call(self, *command: str, **variables: str) -> str:
        """Run a command in the checkout and return what it wrote; its failure ends the benchmark."""
        # With this tree's PYTHONPATH, an earlier commit would import this tree's collection.
        own = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "PYTHONPATH"))}
        print(f"{time.strftime('%T')} {self.name}: {command[-1]}", file=sys.stderr, flush=True)
        done = subprocess.run(
            command, cwd=self.directory, env={**own, **self.environment, **variables}, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, timeout=LIMIT, check=False,
        )  # fmt: skip
        if done.returncode:
            # With many hosts, the recap would push the error out of the truncated output.
            before_recap = done.stdout.rsplit("PLAY RECAP", 1)[0]
            sys.exit(f"{' '.join(command)} in {self.directory} failed:\n{before_recap[-3000:]}")
        return done.stdout

    def make(self, *words: str) -> str:
        """Run make."""
        return self.call("make", "--no-print-directory", *words)

    def play(self, playbook: str, *arguments: str, **variables: str) -> str:
        """Run a playbook on the lab, as `make site` does. Parameters: playbook, its path in the checkout."""
        sources = [f"--inventory={source}" for source in (self.inventory, *self.more)]
        program = str(self.directory / ".venv/bin/ansible-playbook")
        return self.call(
            program, *sources, *arguments, playbook, ANSIBLE_CONFIG=str(self.directory / "ansible.cfg"), **variables
        )


@contextmanager
def check_out_trees(lab: str, *commits: str) -> Iterator[tuple[Checkout, ...]]:
    """Yield a checkout of each commit, followed by this tree. Their labs and the checkouts are removed afterwards."""
    earlier = [
        Checkout(commit, ROOT / f".cache/baseline-{number}", f"{lab}-earlier{number}")
        for number, commit in enumerate(commits, 1)
    ]
    for tree in earlier:
        # An interrupted benchmark can leave the checkout of another commit.
        if tree.directory.exists():
            subprocess.run(["git", "checkout", "--quiet", "--detach", tree.name], cwd=tree.directory, check=True)
        else:
            add = ["git", "worktree", "add", "--quiet", "--detach", str(tree.directory), tree.name]
            subprocess.run(add, cwd=ROOT, check=True)
    trees = (*earlier, Checkout("present", ROOT, f"{lab}-present"))
    try:
        yield trees
    finally:
        for tree in trees:
            tree.make("lab-down")
        for tree in earlier:
            subprocess.run(["git", "worktree", "remove", "--force", tree.directory], cwd=ROOT, check=True)


@dataclass(frozen=True)
class RunCost:
    """What a run took: seconds, seconds of the controller's processors, the most MiB of all its processes, tasks of all hosts, hosts."""

    seconds: float
    processor: float
    memory: float
    tasks: int
    hosts: int


def read_descendant_memory(process: int) -> float:
    """Return the MiB of all descendants of a process, shared pages counted once (Pss, man 5 proc_pid_smaps)."""
    total = 0.0
    for children in Path(f"/proc/{process}/task").glob("*/children"):
        # A process may end at any moment.
        with suppress(OSError):
            for child in children.read_text(encoding="ascii").split():
                with suppress(OSError):
                    own = re.findall(r"^Pss: +(\d+)", Path(f"/proc/{child}/smaps_rollup").read_text("ascii"), re.M)
                    total += sum(map(int, own)) / 1024 + read_descendant_memory(int(child))
    return total


def measure_playbook(tree: Checkout, playbook: str, *, changes: bool = False, **variables: object) -> RunCost:
    """Run one of the collection's playbooks, by name. changes: whether it may change something. variables are extra variables."""
    over, samples = threading.Event(), [0.0]

    def watch() -> None:
        while not over.wait(SAMPLE):
            samples.append(read_descendant_memory(os.getpid()))

    threading.Thread(target=watch, daemon=True).start()
    before, begun = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    text = tree.play(f"playbooks/{playbook}.yml", "--extra-vars", json.dumps(variables))
    took, after = time.monotonic() - begun, resource.getrusage(resource.RUSAGE_CHILDREN)
    over.set()
    if not changes and re.search(r"changed=[1-9]", text):
        sys.exit(f"{playbook}.yml of {tree.name} changed something:\n{text[-3000:]}")
    recap = re.findall(r"ok=(\d+) .* skipped=(\d+)", text)
    processor = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return RunCost(took, processor, max(samples), sum(int(ok) + int(skipped) for ok, skipped in recap), len(recap))


def format_median(figures: Iterable[float], digits: int = 1) -> str:
    """Return the median, and the least and the most of several."""
    least, *_others = found = sorted(figures)
    median = f"{statistics.median(found):.{digits}f}"
    return f"{median} ({least:.{digits}f} to {found[-1]:.{digits}f})" if len(found) > 1 else median


def describe_machine() -> str:
    """Return a line about today, this machine and its ansible-core."""
    return describe_environment("ansible-core " + version("ansible-core"))
