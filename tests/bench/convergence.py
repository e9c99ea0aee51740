# SPDX-License-Identifier: Apache-2.0
"""How long an installation, site.yml, status.yml and switchover.yml take, compared with earlier commits.

    tests/bench/convergence.py [--runs 3] [--commit COMMIT ...] [--hosts 4] [--many-users]

The trees take turns, each with a new lab that has the machine to itself. Additional hosts run Valkey; with them, only the installation
and a run without changes are measured. Run `make lab lab-down` once beforehand to cache the packages. Each lab starts with
an empty payload cache, as on a new controller. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from labs import Checkout, RunCost, check_out_trees, describe_machine, format_median, measure_playbook
from scaling import OWN_HOSTS, build_extra_inventory

# Release 0.3.
RELEASE = "1dde22a7"
# Runs of each short playbook on each lab.
REPETITIONS = 3
# Time for the former primary to become a synchronous replica, so that the next switchover finds an idle cluster.
IDLE_SECONDS = 10
ONE_OF_EACH = "nothing to change, 1 user and 1 database"


def declare_objects(users: int, databases: int = 1) -> dict[str, Any]:
    """Return the lab's own user and database, and more up to these numbers."""
    return {
        "patroni_users": [{"name": "orderuser"}, *({"name": f"user{number}"} for number in range(1, users))],
        "patroni_databases": [
            {"name": "orderdb", "owner": "orderuser"},
            *({"name": f"db{number}", "owner": f"user{number}"} for number in range(1, databases)),
        ],
    }


def run_site(tree: Checkout, *, changes: bool = False, **variables: Any) -> RunCost:
    """Run site.yml."""
    return measure_playbook(tree, "site", changes=changes, **variables)


def run_cases(tree: Checkout, hosts: int, large_runs: int) -> Iterator[tuple[str, RunCost]]:
    """Create a lab and yield the name and cost of each run on it. large_runs is how often the number of users is compared."""
    tree.make("lab-hosts")
    try:
        if hosts > OWN_HOSTS:
            tree.play("molecule/default/create.yml")
        yield "install on bare hosts", run_site(tree, changes=True)
        yield from (("nothing to change", run_site(tree)) for _run in range(REPETITIONS))
        if hosts > OWN_HOSTS:
            return
        yield from (("status.yml", measure_playbook(tree, "status")) for _run in range(REPETITIONS))
        for _run in range(REPETITIONS):
            time.sleep(IDLE_SECONDS)
            yield "switchover.yml", measure_playbook(tree, "switchover", changes=True)
        yield "add one user", run_site(tree, changes=True, **declare_objects(2))
        setting: dict[str, Any] = {"pgbouncer_server_lifetime": 601}
        yield "change one PgBouncer setting", run_site(tree, changes=True, **declare_objects(2), **setting)
        if not large_runs:
            return
        # Pools for 50 databases could exceed max_connections, which does not matter without clients.
        many = {**declare_objects(300, 50), "preflight_skip_rules": ["pool_size"]}
        for case, declared in (
            (ONE_OF_EACH, declare_objects(1)),
            ("nothing to change, 300 users and 50 databases", many),
        ):
            run_site(tree, changes=True, **declared)
            yield from ((case, run_site(tree, **declared)) for _run in range(large_runs))
    finally:
        tree.play("molecule/default/destroy.yml")


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", nargs="+", default=[RELEASE], help="ratios refer to the first")
    parser.add_argument("--hosts", type=int, default=OWN_HOSTS)
    parser.add_argument("--many-users", action="store_true", help="also compare 300 users with one")
    options = parser.parse_args()
    costs: dict[tuple[str, str], list[RunCost]] = defaultdict(list)
    with check_out_trees("converge", *options.commit) as trees, tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "hosts.json")
        source.write_text(build_extra_inventory(options.hosts), encoding="utf-8")
        turns = [replace(tree, more=(source,)) for tree in trees] * options.runs
        for turn, tree in enumerate(turns, 1):
            os.environ["ANSIBLE_LOCAL_TEMP"] = f"{directory}/{turn}"
            for case, cost in run_cases(
                tree, options.hosts, options.runs if options.many_users and turn == len(turns) else 0
            ):
                print(f"{tree.name}, {case}: {cost}", file=sys.stderr, flush=True)
                costs[case, tree.name].append(cost)
    print(f"Medians from {options.runs} labs of {options.hosts} hosts for each tree. {describe_machine()}.\n")
    print("| run | tree | seconds | ratio | controller CPU seconds | ratio |\n|---|---|---|---|---|---|")
    for (case, name), found in costs.items():
        base = costs.get((case, options.commit[0])) or costs[ONE_OF_EACH, name]
        cells = []
        for field in ("seconds", "processor"):
            own, other = ([getattr(cost, field) for cost in listed] for listed in (found, base))
            cells += [format_median(own), f"{statistics.median(own) / statistics.median(other):.2f}"]
        print(f"| {case} | {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
