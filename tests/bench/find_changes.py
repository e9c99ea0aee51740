# SPDX-License-Identifier: Apache-2.0
"""Benchmark the search of the WAL against fetching the same WAL and running pg_waldump --stats.

    tests/bench/find_changes.py [--gib 2]

Prints a Markdown table with one row for each workload. The repository is an encrypted directory.
"""

from __future__ import annotations

import argparse
import resource
import shutil
import subprocess
import time
from collections.abc import Callable

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes import recording, search
from support.servers.archived_cluster import ArchivedCluster, run_archived_cluster

REQUEST = {"since": "24h", "until": "", "database": "", "table": "", "min_rows": 100, "limit": 100, "timeout": 600}
ROWS = 2_000_000
SETUP = f"""
CREATE TABLE accounts (id int PRIMARY KEY, balance int, note text) WITH (fillfactor = 90);
INSERT INTO accounts SELECT g, 0, md5(g::text) || md5((-g)::text) FROM generate_series(1, {ROWS}) g;
CREATE TABLE history (account int, amount int, at timestamptz);
CREATE TABLE mistake AS SELECT generate_series(1, 1000) AS id"""
# In the style of pgbench: three updates and an insert in each transaction.
TRANSACTIONS = f"""DO $$DECLARE ids int[]; BEGIN FOR i IN 1..{{count}} LOOP
  ids := ARRAY[random(1, {ROWS}), random(1, {ROWS}), random(1, {ROWS})];
  UPDATE accounts SET balance = balance + 1 WHERE id = ANY (ids);
  INSERT INTO history VALUES (ids[1], 1, now());
  COMMIT;
END LOOP; END$$"""
# The transactions between two checkpoints. The first change to a page after a checkpoint logs an image of the page.
WORKLOADS = {"Small transactions, mostly page images": 15_000, "Small transactions, few page images": 1_000_000}


def write_wal(cluster: ArchivedCluster, size: float, batch: int) -> None:
    """Write `size` bytes of WAL with one mistake in them."""
    cluster.primary.query("ALTER SYSTEM SET max_wal_size = '8GB'")
    cluster.primary.query("SELECT pg_reload_conf()")
    cluster.primary.query(SETUP)
    recording.record_names(cluster.context)
    cluster.primary.query("DELETE FROM mistake")
    while cluster.primary.query("SELECT pg_current_wal_lsn() - '0/1000000'") < size:
        cluster.primary.query("CHECKPOINT")
        for _part in range(batch // 15_000):
            if cluster.primary.query("SELECT pg_current_wal_lsn() - '0/1000000'") < size:
                cluster.primary.query(TRANSACTIONS.format(count=15_000))
    cluster.run_pgbackrest("check", "--archive-timeout=600")


def fetch_and_count(cluster: ArchivedCluster) -> int:
    """Fetch each segment with archive-get, run pg_waldump --stats on them, and return the number of records."""
    directory = cluster.directory / "fetched"
    directory.mkdir(mode=0o777)
    directory.chmod(0o777)
    names = sorted(path.name[:24] for path in cluster.directory.glob("repository/archive/lab/*/*/*.zst"))
    for name in names:
        cluster.run_pgbackrest("archive-get", name, str(directory / name))
    command = [cluster.programs.directory / "pg_waldump", "--stats", f"--path={directory}", names[0], names[-1]]
    total = subprocess.check_output(command, text=True).splitlines()[-1]
    shutil.rmtree(directory)
    return int(total.split()[1])


def measure(action: Callable[[], object]) -> tuple[float, float, object]:
    """Return the elapsed seconds, the CPU seconds of this process and its children, and the result."""

    def read_cpu() -> float:
        return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))

    begin, cpu = time.monotonic(), read_cpu()
    result = action()
    return time.monotonic() - begin, read_cpu() - cpu, result


def run_workload(name: str, size: float) -> None:
    """Print the row of one workload."""
    with run_archived_cluster() as cluster:
        write_wal(cluster, size, WORKLOADS[name])
        baseline, baseline_cpu, records = measure(lambda: fetch_and_count(cluster))
        seconds, cpu, report = measure(lambda: search.find_changes(cluster.context, REQUEST)["report"])
        assert "public.mistake  1,000 rows" in str(report) and "Found 1 transaction" in str(report), report
        print(
            f"| {name} | {records:,} | {baseline:.1f} | {seconds:.1f} | {seconds / baseline:.2f} | {cpu / baseline_cpu:.2f} |",
            end="",
        )
        print(f" {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10} |", flush=True)


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gib", type=float, default=2)
    size = parser.parse_args().gib * 2**30
    print(
        "| Workload | Records | Fetch and `--stats` (s) | Search (s) | Ratio | Ratio of CPU time | Peak memory (MiB) |"
    )
    print("|---|---|---|---|---|---|---|")
    for name in WORKLOADS:
        run_workload(name, size)


if __name__ == "__main__":
    main()
