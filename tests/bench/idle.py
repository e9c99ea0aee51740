# SPDX-License-Identifier: Apache-2.0
"""The CPU time that Patroni and HAProxy use on an idle cluster, compared with an earlier commit.

    tests/bench/idle.py [--runs 5] [--commit COMMIT]

Each tree gets a new lab that has the machine to itself. Because fewer health checks could delay a failover, the primary's
postmaster is then killed several times. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import time
from collections import defaultdict

from labs import BASE, check_out_trees, describe_machine, format_median
from support.lab import Lab
from support.ledger import Ledger

HOSTS = ("node1", "node2", "node3")
SECONDS = 10
# Patroni adds a replica to the quorum in its next cycle.
SETTLE_SECONDS = 6
READ = "for pid in $(pgrep --exact 'patroni|haproxy'); do cat /proc/$pid/stat; done"


def read_cpu_seconds(lab: str) -> float:
    """Return the user and system time of both programs on all hosts (fields 14 and 15 in proc_pid_stat(5))."""
    text = "".join(
        subprocess.check_output(["docker", "exec", f"{lab}-{host}", "sh", "-ec", READ], text=True) for host in HOSTS
    )
    return sum(int(field) for line in text.splitlines() for field in line.split()[13:15]) / os.sysconf("SC_CLK_TCK")


def measure_cpu_percent(lab: str) -> float:
    """Measure the percentage of one core that they use on an average host."""
    before, started = read_cpu_seconds(lab), time.monotonic()
    time.sleep(SECONDS)  # This is the measured interval.
    return 100 * (read_cpu_seconds(lab) - before) / (time.monotonic() - started) / len(HOSTS)


def measure_failover(lab: Lab) -> float:
    """Kill the primary's postmaster, and measure the seconds for which a client cannot write."""
    lab.wait_for_replicas(180)
    time.sleep(SETTLE_SECONDS)  # The former primary must rejoin the quorum.
    primary = lab.hosts[lab.leader()]
    with Ledger.reconnecting(lab) as ledger:
        time.sleep(1)  # Downtime counts from the last write before the fault.
        primary.check_output("kill -KILL $(head -1 /var/lib/postgresql/*/*/postmaster.pid)")
        return ledger.wait_for_recovery(time.time(), 60)


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--commit", default=BASE)
    options = parser.parse_args()
    samples: dict[str, dict[str, list[float]]] = defaultdict(dict)
    with check_out_trees("idle", options.commit) as trees:
        for tree in trees:
            tree.make("lab-hosts")
            tree.play("molecule/default/converge.yml")
            os.environ.update(tree.environment)
            lab = Lab.load()
            samples["percent of a core per host"][tree.name] = [
                measure_cpu_percent(tree.lab) for _run in range(options.runs)
            ]
            samples["failover, seconds"][tree.name] = [measure_failover(lab) for _run in range(options.runs)]
            tree.make("lab-down")
    print(f"{describe_machine()}.\n\n| measurement | {options.commit} | present | ratio |\n|---|---|---|---|")
    for name, found in samples.items():
        earlier, present = found.values()
        ratio = statistics.median(present) / statistics.median(earlier)
        print(f"| {name} | {format_median(earlier)} | {format_median(present)} | {ratio:.2f} |")


if __name__ == "__main__":
    main()
