# SPDX-License-Identifier: Apache-2.0
"""Generate docs/benchmarks/faults.md from the results of `make bench BENCH=failover` and `make faults`.

    python -m support.faults.benchmark_page

Trials accumulate in tests/support/faults/results across runs and machines.
The random schedules section is preserved if it has no new results.
"""

from __future__ import annotations

import json
import statistics
from collections.abc import Mapping, Sequence
from typing import Any

from support import ROOT
from support.faults import report

BENCH = ROOT / ".cache/faults/bench/trials.jsonl"
FIXED = ROOT / ".cache/faults/fixed/trials.jsonl"
LONG = ROOT / ".cache/faults/long/results.jsonl"
KEPT = ROOT / "tests/support/faults/results/trials.jsonl"
PAGE = ROOT / "docs/benchmarks/faults.md"
# The trial fields that the page uses. Trials before 2026-11-30 have no SQLSTATE counts.
FIELDS = (
    "date",
    "revision",
    "load",
    "cores",
    "versions",
    "fault",
    "start",
    "reverted",
    "healthy",
    "gaps",
    "failed",
    "states",
)

# Downtime per run, in seconds, for autobase with default settings on similar hosts
# (Debian 13, three converged hosts, two cores, one write through HAProxy every 10 ms).
AUTOBASE = {
    "postmaster killed": (15.1, 15.2, 15.3),
    "primary's host killed": (26.1, 35.6, 47.6),
    "primary isolated": (36.4, 36.6, 46.6),
    "planned switchover": (4.7, 5.0, 6.4),
}
HEAD = """# Failover downtime

Downtime is the longest interval without an acknowledged write during an [injected fault](../faults.md).
All times are in seconds. The hosts, clients and probes share two cores, so CPU contention affects the results.

To add measurements to this page, run `make bench BENCH=failover` or `make faults`.

In the fault names, `stopped` means frozen with `SIGSTOP`, and `down` means killed without a restart. An `isolated` host has no network,
while a host that is `partitioned from peers` remains reachable by clients. `inbound` and `outbound` refer to peer traffic only.
"""
# Trials before this date ran without the primary lease.
FAST_FAILOVER_DATE = "2027-01-01"
CURRENT = "## With fast failover\n\nThis is the default. See also the [comparison with release 0.3](operations.md#fast-failover).\n"
EARLIER = "## Without fast failover\n\nThese results predate [fast failover](../fast_failover.md), and apply to clusters where it is off.\n"
ROUTES = """The columns of the tables are defined as follows:

- PostgreSQL downtime is measured through both PgBouncer (on the virtual IP) and HAProxy (with a multi-host connection string).
  The table shows the longer of the two.
- Valkey downtime is measured on the worst-affected shard, without `WAIT`.
- Pool errors are the errors received by all PgBouncer clients combined.
- The SQLSTATE 25006 column counts writes that reached a read-only server.
- Recovery is the time from the end of the fault until the cluster is healthy.
"""
COMPARISON = """## Comparison with autobase

autobase was measured with its default settings on three similar Debian 13 hosts. A client wrote through HAProxy every 10 ms.
The figures for holdfast are those of the first table, in which some faults have only one run.

| Fault | Individual autobase runs | Median for autobase | Median for holdfast | Ratio |
|---|---|---|---|---|
"""
VALKEY = """## Valkey downtime

This table shows the median and maximum downtime for faults that made a shard unavailable for more than 5 s in any run.
The client used valkey-py with a 2 s timeout and refreshed the topology after each error.

| Fault | Fault duration | Without `WAIT` | With `WAIT 1` |
|---|---|---|---|
"""
PARTS = """
- Electing a new primary takes 8 to 9 s with a node timeout of 5 s. [Client libraries](valkey.md#downtime-by-client-library)
  can add further delay.
- The test cluster has one replica per shard, so `WAIT 1` cannot succeed after a failover until the old primary rejoins.
  With `valkey_replicas: 2`, writes that use `WAIT 1` [resume after 9 s](valkey.md#downtime-by-replica-count).
- Without `WAIT`, the longest outages during partitions from peers occurred because the client kept querying the isolated node.
  On 2026-12-27, the test was changed to recreate the client after `CLUSTERDOWN`. Downtime was then at most 4.1 s in 18 trials.
- Recovery was slower when the `power loss` test was repeated on 2026-12-31. Valkey took 22 to 25 s and PostgreSQL took 30 s,
  including the time to boot four hosts. After a power loss, Valkey primaries start without waiting for an election.
- The `Valkey primary killed` results predate the [startup delay](../valkey_placement.md#restart-of-a-primary) for crashed primaries.
  With this delay, writes that use `WAIT` paused for 15 s, compared with 6 to 7 s without it.
"""
AWAY = 5.0
LOSSES = """
Clients saw errors during autobase's switchovers.

The replication mode affects data loss. With Patroni's default asynchronous replication, 1,507 acknowledged rows were lost
when the primary was isolated from its peers but still reachable by clients. No rows were lost with quorum commit.
"""
CHANCE = """## Random schedules

`make faults ARGS='--seeds 1-100'` injects two or three faults per seed while all workloads are running. The faults usually overlap.
After each fault sequence, the test verifies that the cluster recovers automatically and that no acknowledged write was lost.
"""


def render_comparison(found: Sequence[Mapping[str, Any]]) -> str:
    """Return the section that compares autobase's results with this collection's medians."""
    lines = []
    for fault, theirs in AUTOBASE.items():
        gaps = [
            max(one["gaps"].get(route, 0.0) for route in report.WRITES["PostgreSQL"])
            for one in found
            if one["fault"] == fault
        ]
        runs, peer = ", ".join(map(str, theirs)), statistics.median(theirs)
        ours = f"{statistics.median(gaps):.1f} | {peer / statistics.median(gaps):.1f}" if gaps else "not measured | "
        lines.append(f"| {fault} | {runs} | {peer} | {ours} |")
    return COMPARISON + "\n".join(lines) + "\n" + LOSSES


def render_valkey_section(found: Sequence[Mapping[str, Any]]) -> str:
    """Return the section that lists each fault's duration and the Valkey write downtime with and without WAIT."""
    lines = []
    for fault in sorted({one["fault"] for one in found if one["gaps"].get("valkey plain", 0.0) > AWAY}):
        mine = [one for one in found if one["fault"] == fault]
        gaps = [[one["gaps"].get(route, 0.0) for one in mine] for route in ("valkey plain", "valkey waited")]
        lasts = statistics.median(one["reverted"] - one["start"] for one in mine)
        cells = [f"{statistics.median(each):.1f}, {max(each):.1f}" for each in gaps]
        lines.append(f"| {fault} | {lasts:.0f} | {' | '.join(cells)} |")
    return VALKEY + "\n".join(lines) + "\n" + PARTS


def merge_trials(kept: Sequence[Mapping[str, Any]], fresh: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Merge saved and new trials, remove duplicates, and sort by fault while preserving run order."""
    found = {
        (one["fault"], one["date"], one["revision"], one["start"]): {
            field: one[field] for field in FIELDS if field in one
        }
        for one in (*kept, *fresh)
    }
    return sorted(found.values(), key=lambda one: one["fault"])


def render_page(figures: Sequence[Mapping[str, Any]], chance: str) -> str:
    """Render the page, omitting sections without results. `chance` is the random schedules section."""
    current = [one for one in figures if one["date"] >= FAST_FAILOVER_DATE]
    earlier = [one for one in figures if one["date"] < FAST_FAILOVER_DATE]
    parts = [HEAD, *([ROUTES] if figures else [])]
    for heading, trials in ((CURRENT, current), (EARLIER, earlier)):
        parts += [heading, report.render_downtime_table(trials)] if trials else []
    parts += [render_valkey_section(figures)] if figures else []
    parts.append(render_comparison(current or earlier))
    if chance:
        parts.append(chance)
    return "\n".join(parts)


def render_random_section(schedules: Sequence[Mapping[str, Any]], old: str) -> str:
    """Render the random schedules section, or reuse it from the old page if there are no results."""
    if schedules:
        return f"{CHANCE}\n{report.summarize_schedules(schedules)}"
    begin = old.find(CHANCE.splitlines()[0])
    return old[begin:] if begin >= 0 else ""


def main() -> None:
    """Save the trials and write the page."""
    trials = merge_trials(report.read_records(KEPT), [*report.read_records(BENCH), *report.read_records(FIXED)])
    KEPT.parent.mkdir(exist_ok=True)
    KEPT.write_text("".join(json.dumps(one) + "\n" for one in trials), encoding="utf-8")
    old = PAGE.read_text(encoding="utf-8") if PAGE.exists() else ""
    PAGE.write_text(render_page(trials, render_random_section(report.read_records(LONG), old)), encoding="utf-8")
    print(f"{PAGE.relative_to(ROOT)} is written")


if __name__ == "__main__":
    main()
