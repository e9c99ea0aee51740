# SPDX-License-Identifier: Apache-2.0
"""The CPU time that Patroni and HAProxy use on an idle cluster, compared with an earlier commit.

    tests/bench/idle.py [--runs 3] [--commit COMMIT]

Each tree gets a new lab that has the machine to itself. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import time

from labs import BASE, both_trees, machine, spread

HOSTS = ("node1", "node2", "node3")
SECONDS = 30
READ = "for pid in $(pgrep --exact 'patroni|haproxy'); do cat /proc/$pid/stat; done"


def cpu_seconds(lab: str) -> float:
    """Return the user and system time of both programs on all hosts (fields 14 and 15 in proc_pid_stat(5))."""
    text = "".join(
        subprocess.check_output(["docker", "exec", f"{lab}-{host}", "sh", "-ec", READ], text=True) for host in HOSTS
    )
    return sum(int(field) for line in text.splitlines() for field in line.split()[13:15]) / os.sysconf("SC_CLK_TCK")


def percent(lab: str) -> float:
    """Measure the percentage of one core that they use on an average host."""
    before, started = cpu_seconds(lab), time.monotonic()
    time.sleep(SECONDS)
    return 100 * (cpu_seconds(lab) - before) / (time.monotonic() - started) / len(HOSTS)


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    options, samples = parser.parse_args(), {}
    with both_trees(options.commit, "idle") as trees:
        for tree in trees:
            tree.make("lab-hosts", "site")
            samples[tree.name] = [percent(tree.lab) for _run in range(options.runs)]
            tree.make("lab-down")
    print(f"{machine()}.\n\n| tree | percent of a core per host | ratio |\n|---|---|---|")
    for name, found in samples.items():
        print(
            f"| {name} | {spread(found)} | {statistics.median(found) / statistics.median(samples[options.commit]):.2f} |"
        )


if __name__ == "__main__":
    main()
