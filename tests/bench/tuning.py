# SPDX-License-Identifier: Apache-2.0
"""Compare pgbench on the test lab with patroni_workload `legacy` and `oltp`, in alternating order. Prints Markdown."""

from __future__ import annotations

import argparse
import statistics

from harness.lab import eventually
from harness.pgbench import Pgbench
from harness.snapshots import INSTALLED, LabManager
from labs import machine, spread

# A parameter that shows which profile is active.
PAGE_COST = {"legacy": "4", "oltp": "1.1"}


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--scale", type=int, default=10)
    options, manager = parser.parse_args(), LabManager()
    rates: dict[str, list[float]] = {name: [] for name in PAGE_COST}
    try:
        lab = manager.provide(INSTALLED)
        Pgbench.initialize(lab, options.scale)
        for pair in range(options.pairs):
            for workload in sorted(PAGE_COST, reverse=pair % 2 == 0):
                cost = PAGE_COST[workload]
                if lab.sql("SHOW random_page_cost") != cost:
                    lab.play("site", "--tags=patroni", patroni_workload=workload)
                assert eventually(lambda: lab.sql("SHOW random_page_cost"), cost.__eq__) == cost
                lab.sql("VACUUM ANALYZE; CHECKPOINT", "orderdb")
                rates[workload].append(Pgbench.throughput(lab, options.seconds))
    finally:
        manager.remove()
    print(f"{machine()}\n\n| `patroni_workload` | transactions per second |\n|---|---|")
    print("\n".join(f"| `{name}` | {spread(values, 0)} |" for name, values in rates.items()))
    print(f"\nRatio of the medians: {statistics.median(rates['oltp']) / statistics.median(rates['legacy']):.2f}")


if __name__ == "__main__":
    main()
