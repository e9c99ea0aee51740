# SPDX-License-Identifier: Apache-2.0
"""How long site.yml takes on an installed cluster, compared with an earlier commit.

    tests/bench/convergence.py [--runs 3] [--commit COMMIT] [--hosts 4]

With four hosts, each tree installs a lab of its own and the runs alternate. With more, only one lab exists at a time, and only a run
without changes is measured. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from collections import defaultdict
from dataclasses import replace
from pathlib import Path
from typing import Any

from growth import OWN_HOSTS, grown
from labs import BASE, Cost, Tree, both_trees, machine, measure, spread

UNCHANGED, ONE_OF_EACH, MANY = (
    "nothing to change",
    "nothing to change, 1 user and 1 database",
    "nothing to change, 300 users and 50 databases",
)
Costs = dict[tuple[str, str], list[Cost]]


def objects(users: int, databases: int = 1) -> dict[str, Any]:
    """Return the lab's own user and database, and more up to these numbers."""
    return {
        "patroni_users": [{"name": "orderuser"}, *({"name": f"user{number}"} for number in range(1, users))],
        "patroni_databases": [
            {"name": "orderdb", "owner": "orderuser"},
            *({"name": f"db{number}", "owner": f"user{number}"} for number in range(1, databases)),
        ],
    }


def site(tree: Tree, *, changes: bool = False, **variables: Any) -> Cost:
    """Run site.yml. Earlier commits have a cache that skips the roles unless site_all_tiers is set."""
    return measure(tree, "site", changes=changes, site_all_tiers=True, **variables)


def side_by_side(trees: tuple[Tree, Tree], runs: int, costs: Costs) -> None:
    """Measure all cases on two labs of four hosts."""
    for tree in trees:
        tree.make("lab-hosts")
        site(tree, changes=True)
    state: dict[str, Any] = {}
    for run in range(runs):
        cases = {
            UNCHANGED: {},
            "add one user": objects(run + 2),
            "change one PgBouncer setting": {"pgbouncer_server_lifetime": 601 + run},
        }
        for case, change in cases.items():
            state |= change
            for tree in trees:
                costs[case, tree.name].append(site(tree, changes=bool(change), **state))
    earlier, present = trees
    earlier.make("lab-down")
    # Pools for 50 databases could exceed max_connections, which does not matter without clients.
    accepted = {"preflight_skip_rules": ["pool_size"]}
    for case, declared in ((ONE_OF_EACH, objects(1)), (MANY, objects(300, 50))):
        site(present, changes=True, **declared, **accepted)
        costs[case, present.name] = [site(present, **declared, **accepted) for _run in range(runs)]


def one_at_a_time(trees: tuple[Tree, Tree], hosts: int, runs: int, costs: Costs) -> None:
    """Measure a run without changes on labs with additional Valkey hosts."""
    with tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "hosts.json")
        source.write_text(grown(hosts), encoding="utf-8")
        for tree in (replace(one, more=(source,)) for one in trees):
            tree.make("lab-hosts")
            try:
                tree.play("molecule/default/create.yml")
                site(tree, changes=True)
                costs[UNCHANGED, tree.name] = [site(tree) for _run in range(runs)]
            finally:
                tree.play("molecule/default/destroy.yml")


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    parser.add_argument("--hosts", type=int, default=OWN_HOSTS)
    options = parser.parse_args()
    costs: Costs = defaultdict(list)
    with both_trees(options.commit, "converge") as trees:
        if options.hosts > OWN_HOSTS:
            one_at_a_time(trees, options.hosts, options.runs, costs)
        else:
            side_by_side(trees, options.runs, costs)
    print(f"Medians of {options.runs} runs on {options.hosts} hosts. {machine()}.\n")
    print("| run | tree | seconds | ratio | controller CPU seconds | ratio |\n|---|---|---|---|---|---|")
    for (case, name), found in costs.items():
        base = costs.get((case, options.commit)) or costs[ONE_OF_EACH, name]
        cells = []
        for field in ("seconds", "processor"):
            own, other = ([getattr(cost, field) for cost in listed] for listed in (found, base))
            cells += [spread(own), f"{statistics.median(own) / statistics.median(other):.2f}"]
        print(f"| {case} | {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
