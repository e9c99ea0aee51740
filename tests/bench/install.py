# SPDX-License-Identifier: Apache-2.0
"""How long site.yml takes on bare hosts, by this tree and by an earlier commit.

    tests/bench/install.py [--runs 3] [--commit COMMIT] [--switchovers 0]

Each run has hosts of its own, and the machine for itself. Packages come from the lab's cache. With --switchovers each new lab then
changes its primary so many times, under the load of tests/e2e/test_switchover.py. Prints tables as Markdown.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import time
from datetime import datetime
from unittest import mock

from labs import BASE, Checkout, RunCost, check_out_trees, describe_machine, format_median, measure_playbook
from support.lab import Lab
from support.ledger import Ledger
from support.pgbench import Pgbench
from support.playbook import JSON_OUTPUT, PlaybookRun

HOST = "node1"


def read_apt_seconds(tree: Checkout) -> float:
    """Return the seconds of apt's last transaction on a host, by its own history."""
    lines = tree.call("docker", "exec", f"{tree.lab}-{HOST}", "cat", "/var/log/apt/history.log").splitlines()
    reported = dict(line.split(": ", 1) for line in lines if "-Date: " in line)
    start, end = (datetime.fromisoformat("T".join(reported[name].split())) for name in ("Start-Date", "End-Date"))
    return (end - start).total_seconds()


def measure_switchovers(tree: Checkout, count: int) -> list[tuple[float, float]]:
    """Switch over by the tree's own playbook; return the seconds of the longest wait of a client, and of Patroni's call, for each."""
    tree.play("molecule/default/connection.yml")
    # Both trees are measured with the clients of this one.
    with mock.patch.dict(os.environ, tree.environment):
        lab = Lab.load()
    Pgbench.initialize(lab, scale=4)
    found = []
    with Pgbench(lab, "prepared", script="tpcb-like", rate=100) as pgbench, Ledger.pooled(lab, prepared=True) as ledger:
        for _run in range(count):
            started = time.time()
            summary = PlaybookRun(0, tree.play("playbooks/switchover.yml", **JSON_OUTPUT), "").summary
            found.append((ledger.longest_wait(started), float(summary["switchover_seconds"])))
    if ledger.errors or ledger.lost() or pgbench.failed:
        sys.exit(
            f"{tree.name}: {len(ledger.lost())} writes were lost; client errors: {ledger.errors}\n{pgbench.output}"
        )
    return found


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    parser.add_argument("--switchovers", type=int, default=0)
    options = parser.parse_args()
    found: dict[Checkout, list[tuple[RunCost, float]]] = {}
    switched: dict[Checkout, list[tuple[float, float]]] = {}
    with check_out_trees("install", options.commit) as trees:
        for _run in range(options.runs):
            for tree in trees:
                tree.make("lab-hosts")
                found.setdefault(tree, []).append(
                    (measure_playbook(tree, "site", changes=True), read_apt_seconds(tree))
                )
                print(found[tree][-1], file=sys.stderr, flush=True)
                if options.switchovers:
                    switched.setdefault(tree, []).extend(measure_switchovers(tree, options.switchovers))
                    print(switched[tree], file=sys.stderr, flush=True)
                tree.make("lab-down")
    base = statistics.median(cost.seconds for cost, _apt in found[trees[0]])
    print(f"Medians of {options.runs} runs in turn. {describe_machine()}.\n")
    print(
        "| tree | seconds | of the earlier | of these dpkg | tasks a host | controller's CPU seconds |\n|---|---|---|---|---|---|"
    )
    for tree, runs in found.items():
        costs = [cost for cost, _apt in runs]
        seconds = [cost.seconds for cost in costs]
        print(
            f"| {tree.name} | {format_median(seconds, 0)} | {statistics.median(seconds) / base:.2f} | "
            f"{format_median((apt for _cost, apt in runs), 0)} | "
            f"{costs[0].tasks / costs[0].hosts:.0f} | {statistics.median(cost.processor for cost in costs):.0f} |"
        )
    if switched:
        print("\n| tree | switchovers | Patroni's call | longest wait of a client | ratio |\n|---|---|---|---|---|")
    for tree, pairs in switched.items():
        waits, calls = zip(*pairs, strict=True)
        ratio = statistics.median(waits) / statistics.median(wait for wait, _call in switched[trees[0]])
        print(f"| {tree.name} | {len(pairs)} | {format_median(calls)} | {format_median(waits)} | {ratio:.2f} |")


if __name__ == "__main__":
    main()
