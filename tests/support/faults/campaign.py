# SPDX-License-Identifier: Apache-2.0
"""Inject faults into the lab under write load, then verify every acknowledged write.

    python -m support.faults.campaign [--only NAME …] [--runs N] [--output DIRECTORY]
    python -m support.faults.campaign --seeds 1-100 [--output DIRECTORY]

By default, each fault runs once, in a fixed order. With --seeds, each seed generates a short random schedule of faults that may overlap.
Seeds that already have results are skipped. Exits with status 1 if a guarantee is violated or a trial fails.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import psycopg
from valkey.exceptions import ValkeyClusterException, ValkeyError

from support import ROOT
from support.faults import catalog, checker, postgresql, report, schedule, valkey_clients
from support.faults.catalog import FAULTS, Fault
from support.faults.checker import Violation
from support.faults.clients import Clients
from support.faults.history import History
from support.faults.report import Trial
from support.faults.targets import FaultTargets, LabError, wait_until_clear
from support.faults.trials import record_downtime, run_schedule, run_trial
from support.faults.verdicts import evaluate, measure_max_staleness

SETTLE = 1.0
# Seconds to wait for the lab to become healthy or for its Valkey primaries to be rebalanced.
READY = 180.0
UNITS = (
    "etcd",
    "patroni",
    "patroni-fencing",
    "haproxy",
    "pgbouncer",
    "keepalived",
    "valkey-server@*",
    "valkey-respread",
)


@dataclass
class CampaignResult:
    """A campaign's results. `plain` counts lost Valkey writes that were acknowledged without WAIT (None if unknown)."""

    trials: list[Trial]
    violations: list[Violation]
    plain: int | None
    history: History

    @property
    def failures(self) -> list[Trial]:
        """Trials in which injection, failover, repair or recovery failed."""
        return [trial for trial in self.trials if trial.problem]

    @property
    def acknowledged(self) -> int:
        """How many operations were acknowledged."""
        return sum(operation.acknowledged for operation in self.history.operations)


def prepare(lab: FaultTargets) -> None:
    """Recreate the tables and keys, retrying on connections left stale by an earlier fault. Raises LabError."""

    def problem() -> str:
        try:
            postgresql.prepare(lab)
            valkey_clients.prepare(lab)
        except (psycopg.Error, ValkeyError, ValkeyClusterException, OSError) as error:
            return f"{type(error).__name__}: {error}".splitlines()[0]
        return ""

    wait_until_clear(problem, 30)


def save_logs(lab: FaultTargets, directory: Path, since: float) -> None:
    """Save each host's service logs since the start of the campaign."""
    age = int(time.monotonic() - since) + 5
    units = " ".join(f"--unit '{unit}'" for unit in UNITS)
    for machine in lab.machines.values():
        text = machine.try_shell(f"journalctl --no-pager --output short-precise --since '-{age}s' {units}", timeout=60)
        (directory / f"{machine.name}.log").write_text(text, encoding="utf-8")


def save_artifacts(lab: FaultTargets, directory: Path, outcome: CampaignResult, since: float) -> None:
    """Save the history and the service logs."""
    directory.mkdir(parents=True, exist_ok=True)
    outcome.history.save(directory / "history.jsonl")
    save_logs(lab, directory, since)
    print(f"history and logs of every service: {directory}", file=sys.stderr)


def run_fixed_campaign(lab: FaultTargets, faults: Sequence[Fault], directory: Path) -> int:
    """Run faults sequentially, write the report, and return the number of violations and failed trials."""
    directory.mkdir(parents=True, exist_ok=True)
    history: History = History()
    trials: list[Trial] = []
    begin = time.monotonic()
    print(f"{len(faults)} faults; the lab has to be well first", flush=True)
    lab.await_health(READY, spread=False)
    prepare(lab)
    with Clients(lab, history):
        time.sleep(SETTLE)
        for number, fault in enumerate(faults, start=1):
            if fault.crowding:
                _wait_for_valkey_rebalance(lab)
            trial = run_trial(lab, fault, history)
            if trial.healthy and not trial.happened:
                print(f"once more: {report.format_trial(trial)}", flush=True)
                trial = run_trial(lab, fault, history)
            time.sleep(1.0)
            record_downtime(trial, history)
            trials.append(trial)
            print(
                f"[{time.monotonic() - begin:4.0f} s] {number}/{len(faults)} {report.format_trial(trial)}", flush=True
            )
            if not trial.healthy:
                break
    violations, plain = evaluate(lab, history)
    outcome = CampaignResult(trials, violations, plain, history)
    left = sorted({fault.name for fault in faults} - {trial.fault for trial in trials})
    _write_report(directory, outcome, time.monotonic() - begin, left)
    _append_downtimes(lab, directory, outcome)
    if outcome.violations or outcome.failures:
        save_artifacts(lab, directory, outcome, begin)
        # Print this last, because some CI systems keep only the tail of the log.
        print(report.explain_failure(trials, violations), file=sys.stderr)
    return len(outcome.violations) + len(outcome.failures)


def _wait_for_valkey_rebalance(lab: FaultTargets) -> None:
    """Wait until no host runs a majority of the Valkey primaries. Rebalancing is best effort, so continue on timeout."""
    try:
        lab.await_health(READY)
    except LabError as error:
        print(f"going on: {error}", flush=True)


def _append_downtimes(lab: FaultTargets, directory: Path, outcome: CampaignResult) -> None:
    """Append each fault's downtime to the earlier results in the directory, and write the overall medians and maximums."""
    results = directory / "trials.jsonl"
    words: dict[str, Any] = {
        "date": time.strftime("%Y-%m-%d"),
        "revision": read_revision(),
        "load": round(os.getloadavg()[1], 1),
    }
    words |= {"versions": lab.versions(), "cores": os.cpu_count() or 0}
    with results.open("a", encoding="utf-8") as file:
        file.writelines(json.dumps(words | asdict(trial)) + "\n" for trial in outcome.trials if trial.healthy)
    (directory / "figures.md").write_text(report.render_downtime_table(report.read_records(results)), encoding="utf-8")


def _write_report(directory: Path, outcome: CampaignResult, seconds: float, left: Sequence[str]) -> None:
    history = outcome.history
    oldest = measure_max_staleness(history)
    frozen_writers = len(checker.check_writers(history.probes)) - sum(
        v.kind == "two writers" for v in outcome.violations
    )
    text = "\n\n".join(
        [
            f"# Faults, {time.strftime('%Y-%m-%d')}",
            "Longest time without an acknowledged operation, in seconds, by route; errors that all clients together saw;"
            " seconds from healing to full redundancy.",
            report.render_table(outcome.trials),
            report.summarize_violations(outcome.violations),
            f"{len(outcome.trials)} faults in {seconds:.0f} s. Operations: {len(history.operations)}, acknowledged:"
            f" {outcome.acknowledged}. Looks for a second writer: {len(history.probes)}, of which {frozen_writers} found two"
            f" while Patroni or its host was frozen. Oldest read of a replica: {oldest:.1f} s."
            f" Valkey writes without WAIT that were acknowledged and lost: {outcome.plain}.",
            "Errors:\n\n"
            + "\n".join(f"- {n} x {words}" for words, n in checker.count_errors(history.operations).most_common(15)),
            "Not run:\n\n"
            + "\n".join(f"- {name}: {why}" for name, why in catalog.NOT_RUN.items())
            + (f"\n- because the lab did not recover: {', '.join(left)}" if left else ""),
        ]
    )
    (directory / "report.md").write_text(text + "\n", encoding="utf-8")
    image = report.render_timeline(
        outcome.trials, history.probes, checker.find_outages(history.operations), history.events
    )
    (directory / "timeline.svg").write_text(image, encoding="utf-8")
    data = {
        "trials": [asdict(t) for t in outcome.trials],
        "violations": [asdict(v) for v in outcome.violations],
        "oldest_read": oldest,
        "plain_lost": outcome.plain,
    }
    (directory / "report.json").write_text(json.dumps(data, indent=1), encoding="utf-8")
    print(text, flush=True)


# Random schedules


def read_revision() -> str:
    """Return the Git revision under test."""
    done = subprocess.run(
        ["git", "describe", "--always", "--dirty"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    return done.stdout.strip()


def run_seeded_campaign(lab: FaultTargets, seeds: Sequence[int], faults: Sequence[Fault], directory: Path) -> int:
    """Run and record the schedule for each seed that has no result yet. Return the number of failed schedules."""
    directory.mkdir(parents=True, exist_ok=True)
    results = directory / "results.jsonl"
    done = {record["seed"] for record in report.read_records(results)}
    names = [fault.name for fault in faults if fault.chance]
    failed = 0
    for seed in seeds:
        if seed in done:
            continue
        begin = time.monotonic()
        lab.await_health(READY, spread=False)
        steps = schedule.draw_schedule(seed, names)
        outcome = run_seed(lab, steps)
        record = report.build_record(seed, read_revision(), steps, outcome.trials, outcome.violations)
        record |= {
            "acknowledged": outcome.acknowledged,
            "looks": len(outcome.history.probes),
            "plain_lost": outcome.plain,
            "oldest_read": round(measure_max_staleness(outcome.history), 1),
            "seconds": round(time.monotonic() - begin, 1),
        }
        if record["failed"]:
            failed += 1
            save_artifacts(lab, directory / f"seed-{seed}", outcome, begin)
        with results.open("a", encoding="utf-8") as file:
            file.write(json.dumps(record) + "\n")
        (directory / "report.md").write_text(report.summarize_schedules(report.read_records(results)), encoding="utf-8")
        print(report.format_schedule(record), flush=True)
    print(report.summarize_schedules(report.read_records(results)))
    return failed


def run_seed(lab: FaultTargets, steps: Sequence[schedule.Step]) -> CampaignResult:
    """Run one schedule with fresh clients and test data."""
    history = History()
    prepare(lab)
    with Clients(lab, history):
        time.sleep(SETTLE)
        trials = run_schedule(lab, steps, history)
        time.sleep(1.0)
    for trial in trials:
        record_downtime(trial, history)
    violations, plain = evaluate(lab, history)
    return CampaignResult(trials, violations, plain, history)


# Command line


def select_faults(options: argparse.Namespace) -> list[Fault]:
    """Return the selected faults in catalog order."""
    found = [fault for fault in FAULTS if not options.only or any(word in fault.name for word in options.only)]
    if not found:
        raise SystemExit(
            f"no fault is named {' or '.join(options.only)}; there are: {', '.join(f.name for f in FAULTS)}"
        )
    return found


def parse_seeds(words: str) -> list[int]:
    """Parse a seed (`7`) or a range of seeds (`1-100`)."""
    first, dash, last = words.partition("-")
    try:
        return list(range(int(first), int(last if dash else first) + 1))
    except ValueError:
        raise argparse.ArgumentTypeError(f"{words} is neither a number nor a range such as 1-100") from None


def choose_seeds(count: int) -> list[int]:
    """Return new seeds for a test and print them. HOLDFAST_SEEDS repeats an earlier run, or selects a longer one."""
    first = random.SystemRandom().randrange(1 << 32)
    words = os.environ.get("HOLDFAST_SEEDS") or f"{first}-{first + count - 1}"
    print(f"HOLDFAST_SEEDS={words}")
    return parse_seeds(words)


def main(arguments: Sequence[str] | None = None) -> None:
    """Run a campaign."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="*", default=[], help="parts of names of faults")
    parser.add_argument("--runs", type=int, default=1, help="how often the fixed set")
    parser.add_argument("--seeds", type=parse_seeds, default=[], help="schedules by chance: a seed, or a range of them")
    parser.add_argument("--output", type=Path, help="default: .cache/faults/fixed, or .cache/faults/long with --seeds")
    options = parser.parse_args(arguments)
    try:
        faults = select_faults(options)
        if options.seeds:
            broken = run_seeded_campaign(
                FaultTargets(), options.seeds, faults, options.output or ROOT / ".cache/faults/long"
            )
        else:
            broken = run_fixed_campaign(
                FaultTargets(), faults * options.runs, options.output or ROOT / ".cache/faults/fixed"
            )
    except LabError as error:
        raise SystemExit(f"campaign: {error}") from error
    sys.exit(1 if broken else 0)


if __name__ == "__main__":
    main()
