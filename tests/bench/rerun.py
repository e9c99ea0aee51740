# SPDX-License-Identifier: Apache-2.0
"""How long runs take that find nothing to do, by this tree and by an earlier commit.

    tests/bench/rerun.py [--runs 3] [--commit 7ee4f9a]

Makes two labs side by side, each installed by its own tree, runs each playbook on them in turn, takes them down again. Prints a table as
Markdown. Bytes are counted in a run of their own, which is not timed.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import tempfile
from pathlib import Path

from labs import BASE, Cost, Tree, both_trees, machine, measure, spread

PLAYBOOKS = ("site", "check", "status")
# Stands before the real docker, through which Ansible reaches the lab's hosts, and notes what goes there.
COUNTING = """#!/bin/bash
set -o pipefail
[[ " $* " == *" exec "*" -i "* || " $* " == *" exec -i "* ]] || exec {docker} "$@"
tee >(wc --bytes >> {log}) | {docker} "$@"
"""


def sent(tree: Tree, playbook: str) -> int:
    """Return how many bytes a playbook sends to all hosts."""
    with tempfile.TemporaryDirectory() as folder:
        log, program = Path(folder, "log"), Path(folder, "docker")
        program.write_text(COUNTING.format(log=log, docker=shutil.which("docker")), encoding="utf-8")
        program.chmod(0o755)
        tree.play(f"playbooks/{playbook}.yml", PATH=f"{folder}:{os.environ['PATH']}")
        return sum(map(int, log.read_text(encoding="utf-8").split()))


def row(playbook: str, tree: Tree, costs: list[Cost], base: float) -> str:
    """Return a line of the table. Parameters: base, seconds of the earlier commit."""
    seconds, hosts = [cost.seconds for cost in costs], costs[0].hosts
    processor = statistics.median(cost.processor for cost in costs) / hosts
    return (
        f"| `{playbook}.yml` | {tree.name} | {spread(seconds)} | {statistics.median(seconds) / base:.2f} | "
        f"{costs[0].tasks / hosts:.0f} | {processor:.1f} | {sent(tree, playbook) / hosts / 1024:,.0f} |"
    )


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    options = parser.parse_args()
    found: dict[tuple[str, Tree], list[Cost]] = {}
    with both_trees(options.commit, "rerun") as trees:
        earlier, present = trees
        for tree in trees:
            tree.make("lab-hosts")
            measure(tree, "site", changes=True)
        # What the first run has left is looked at by the second one, and sealed.
        proving = measure(present, "site")
        for _run in range(options.runs):
            for playbook in PLAYBOOKS:
                for tree in trees:
                    found.setdefault((playbook, tree), []).append(measure(tree, playbook))
        print(f"Medians of {options.runs} runs in turn. {machine()}.\n")
        print(
            "| playbook | tree | seconds | of the earlier | tasks a host | controller's CPU seconds a host | KiB sent a host |"
        )
        print("|---|---|---|---|---|---|---|")
        for (playbook, tree), costs in found.items():
            print(
                row(playbook, tree, costs, statistics.median(cost.seconds for cost in found[playbook, earlier])),
                flush=True,
            )
        print(
            f"\nThe run of the present tree after the installation, which goes through all tiers: {proving.seconds:.0f} s."
        )


if __name__ == "__main__":
    main()
