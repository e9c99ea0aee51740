# SPDX-License-Identifier: Apache-2.0
"""How long site.yml takes on bare hosts, by this tree and by an earlier commit.

    tests/bench/install.py [--runs 3] [--commit 7ee4f9a]

Each run has hosts of its own, and the machine for itself. Packages come from the lab's cache. Prints a table as Markdown.
"""

from __future__ import annotations

import argparse
import statistics
from datetime import datetime

from labs import BASE, Cost, Tree, both_trees, machine, measure, spread

HOST = "node1"


def packages(tree: Tree) -> float:
    """Return the seconds of apt's last transaction on a host, by its own history."""
    lines = tree.call("docker", "exec", f"{tree.lab}-{HOST}", "cat", "/var/log/apt/history.log").splitlines()
    told = dict(line.split(": ", 1) for line in lines if "-Date: " in line)
    start, end = (datetime.fromisoformat("T".join(told[name].split())) for name in ("Start-Date", "End-Date"))
    return (end - start).total_seconds()


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    options = parser.parse_args()
    found: dict[Tree, list[tuple[Cost, float]]] = {}
    with both_trees(options.commit, "install") as trees:
        for _run in range(options.runs):
            for tree in trees:
                tree.make("lab-hosts")
                found.setdefault(tree, []).append((measure(tree, "site", changes=True), packages(tree)))
                tree.make("lab-down")
    base = statistics.median(cost.seconds for cost, _apt in found[trees[0]])
    print(f"Medians of {options.runs} runs in turn. {machine()}.\n")
    print(
        "| tree | seconds | of the earlier | of these dpkg | tasks a host | controller's CPU seconds |\n|---|---|---|---|---|---|"
    )
    for tree, runs in found.items():
        costs = [cost for cost, _apt in runs]
        seconds = [cost.seconds for cost in costs]
        print(
            f"| {tree.name} | {spread(seconds, 0)} | {statistics.median(seconds) / base:.2f} | {spread((apt for _cost, apt in runs), 0)} | "
            f"{costs[0].tasks / costs[0].hosts:.0f} | {statistics.median(cost.processor for cost in costs):.0f} |"
        )


if __name__ == "__main__":
    main()
