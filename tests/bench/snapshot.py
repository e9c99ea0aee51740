# SPDX-License-Identifier: Apache-2.0
"""How long it takes to restore the lab from its snapshot and pass check.yml, compared with an installation by an earlier commit.

    make bench BENCH=snapshot ARGS='[--runs 3] [--commit COMMIT]'

The installation is site.yml on running bare hosts, with packages from the lab's cache. A restore includes removing the previous hosts.
Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import time

from labs import BASE, check_out_trees, describe_machine, format_median, measure_playbook
from support.snapshots import INSTALLED, LabManager


def time_snapshot_restore(manager: LabManager) -> float:
    """Return the seconds that it takes to replace the running hosts with those of the snapshot, and to run check.yml."""
    manager.provide(INSTALLED)
    manager.invalidate()
    started = time.monotonic()
    manager.provide(INSTALLED).play("check")
    return time.monotonic() - started


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    options = parser.parse_args()
    manager = LabManager(lambda text: print(text, file=sys.stderr, flush=True))
    installs, restores = [], []
    with check_out_trees("snapshot", options.commit) as (earlier, _present):
        for _run in range(options.runs):
            try:
                restores.append(time_snapshot_restore(manager))
            finally:
                manager.remove()
            earlier.make("lab-hosts")
            installs.append(measure_playbook(earlier, "site", changes=True).seconds)
            earlier.make("lab-down")
    ratio = statistics.median(restores) / statistics.median(installs)
    print(f"Medians of {options.runs} alternating runs. {describe_machine()}.\n")
    print("| operation | seconds | ratio |\n|---|---|---|")
    print(f"| installation by {options.commit} | {format_median(installs, 0)} | 1.00 |")
    print(f"| restore from the snapshot, then check.yml | {format_median(restores, 0)} | {ratio:.2f} |")


if __name__ == "__main__":
    main()
