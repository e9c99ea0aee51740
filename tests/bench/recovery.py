# SPDX-License-Identifier: Apache-2.0
"""How long a restore takes until the first write through PgBouncer, compared with an earlier commit and with pgBackRest alone.

    tests/bench/recovery.py [--runs 3] [--commit COMMIT] [--sizes 100 3072]

Each tree has a lab of its own, one after the other. Before each restore, the first 1 % of the rows are updated. With several sizes,
this tree uses a delta restore after the first, and also recovers onto empty hosts that have the packages. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
from labs import BASE, Checkout, check_out_trees, describe_machine, format_median, measure_playbook
from support import backups
from support.lab import Lab

ROWS_PER_MIB = 896
# A quarter of each row is random text, so that backups compress about as well as those of typical data.
FILL = """
SET ROLE orderuser;
DROP TABLE IF EXISTS filler, marker;
CREATE TABLE marker AS SELECT true AS restored;
CREATE TABLE filler AS SELECT id, repeat(encode(sha512(int4send(id)) || sha512(int4send(-id)), 'hex'), 4) FROM generate_series(1, {}) id;
VACUUM FREEZE filler;
"""
BARE = """
cd /var/lib/postgresql; programs=$(echo /usr/lib/postgresql/*/bin)
pgbackrest --stanza=lab --pg1-path=$PWD/bare --archive-mode=off --spool-path=$PWD/bare-spool --lock-path=$PWD/bare-spool restore
$programs/pg_ctl -D bare -l bare/log -o '-p 5440 --synchronous_standby_names=' start
until $programs/psql -p 5440 -c 'CREATE TABLE written ()'; do sleep 0.1; done
"""
REMOVE_BARE = (
    "cd /var/lib/postgresql; /usr/lib/postgresql/*/bin/pg_ctl -D bare -m immediate stop; rm -rf bare bare-spool"
)
ALONE = "pgBackRest alone"


def time_until_first_write(tree: Checkout, lab: Lab, playbook: str, **variables: object) -> tuple[float, float]:
    """Run a playbook. Return the seconds until a write to the restored data commits, and until the playbook ends."""
    started, written = time.monotonic(), 0.0
    with ThreadPoolExecutor() as pool:
        run = pool.submit(measure_playbook, tree, playbook, changes=True, confirm_restore="lab", **variables)
        while not written and not (run.done() and run.exception()):
            time.sleep(0.25)
            with contextlib.suppress(psycopg.Error), lab.connect(connect_timeout=2) as connection:
                if connection.execute("UPDATE marker SET restored = true WHERE restored").rowcount:
                    written = time.monotonic() - started
        return written, run.result().seconds


def run_cases(tree: Checkout, sizes: list[int], runs: int) -> Iterator[tuple[str, str, tuple[float, float]]]:
    """Create a lab, and yield the case, the contender and both times of each run."""
    tree.make("lab")
    os.environ.update(tree.environment)
    lab, present = Lab.load(), tree.name == "present"
    lab.backup.check_output("systemctl stop 'holdfast-backup-*.timer'")
    for size in sizes:
        lab.sql(FILL.format(size * ROWS_PER_MIB), "orderdb")
        backups.run_pgbackrest(lab, "--type=full backup")
        delta = {"restore_delta": True, "confirm_no_rollback": "lab"} if present and size > sizes[0] else {}
        for _run in range(runs):
            target = lab.sql("SELECT pg_sleep(2); SELECT now()").strip()
            changed = size * ROWS_PER_MIB // 100
            lab.sql(f"UPDATE filler SET id = -id WHERE id <= {changed}; UPDATE marker SET restored = false", "orderdb")
            backups.run_pgbackrest(lab, "check")
            request = {"restore_type": "time", "restore_target": f"{target}:00", **delta}
            yield f"PITR of {size} MiB", tree.name, time_until_first_write(tree, lab, "restore_postgresql", **request)
            assert lab.sql("SELECT min(id) FROM filler", "orderdb") == "1"
            measure_playbook(tree, "restore_postgresql", changes=True, confirm_restore="lab", restore_action="cleanup")
    for _run in range(runs if present and len(sizes) > 1 else 0):
        case, started = f"{sizes[-1]} MiB onto empty hosts", time.monotonic()
        lab.hosts["node1"].check_output("timeout 900 runuser -u postgres -- sh -ec %s", BARE)
        seconds = time.monotonic() - started
        lab.hosts["node1"].check_output("runuser -u postgres -- sh -ec %s", REMOVE_BARE)
        yield case, ALONE, (seconds, seconds)
        measure_playbook(tree, "destroy", changes=True, confirm_destroy="lab")
        yield case, tree.name, time_until_first_write(tree, lab, "disaster_recovery", recovery_valkey=False)
    tree.make("lab-down")


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--commit", default=BASE)
    parser.add_argument("--sizes", type=int, nargs="+", default=[100, 3072], help="in MiB, ascending")
    options = parser.parse_args()
    times: dict[tuple[str, str], list[tuple[float, float]]] = defaultdict(list)
    with check_out_trees("recovery", options.commit) as trees:
        for tree in trees:
            for case, name, seconds in run_cases(tree, options.sizes, options.runs):
                print(f"{name}, {case}: {seconds}", file=sys.stderr, flush=True)
                times[case, name].append(seconds)
    print(f"Medians of {options.runs} runs. {describe_machine()}.\n")
    print("| case | with | seconds to the first write | ratio | seconds to the end |\n|---|---|---|---|---|")
    for (case, name), found in sorted(times.items()):
        written, ended = zip(*found, strict=True)
        base = statistics.median(one[0] for one in times.get((case, options.commit)) or times[case, ALONE])
        print(
            f"| {case} | {name} | {format_median(written)} | {statistics.median(written) / base:.2f} | {format_median(ended)} |"
        )


if __name__ == "__main__":
    main()
