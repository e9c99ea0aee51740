# SPDX-License-Identifier: Apache-2.0
"""Run one fault or a schedule of faults: inject, confirm, hold, revert, and wait for recovery."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence

from support.faults import checker, valkey_clients
from support.faults.catalog import FAULTS, EndCondition, Fault
from support.faults.history import Event, History
from support.faults.injectors import InjectedFault
from support.faults.report import Trial
from support.faults.schedule import Step, list_actions
from support.faults.targets import FaultTargets, LabError, wait_until_clear

BY_NAME = {fault.name: fault for fault in FAULTS}
ROUTES = ("pool", "balancers")
# Only writes without WAIT count, because WAIT cannot succeed once a shard's only replica has been promoted.
SHARDS = tuple(f"valkey plain {shard}" for shard in range(valkey_clients.SHARDS))
# Seconds to wait for a fault's target. During a schedule, there may temporarily be no primary.
TIMEOUT = 8.0
# Automatic recovery is considered to have failed after this many seconds. Shorter recovery times are only reported.
RECOVERY_LIMIT = 300.0
# The limits in docs/guarantees.md for a failover that waits for the leader lock, and for one that does not.
FAILOVER_LIMIT = 90.0
FAST_FAILOVER_LIMIT = 15.0


def run_trial(lab: FaultTargets, fault: Fault, history: History) -> Trial:
    """Run a single fault, recording any failure in the trial's `problem`."""
    trial = Trial(fault.name, "", time.monotonic())
    wound = _inject(lab, trial)
    if wound:
        try:
            _record_injection(trial, wound, history)
            hold_fault(fault, trial, history)
        except LabError as error:
            trial.problem = f"did not happen: {error}"
        finally:
            _revert(trial, wound)
    else:
        trial.problem = f"did not happen: {trial.skipped}"
    trial.reverted = time.monotonic()
    history.events.append(Event(trial.reverted, "heal", fault.name, trial.target))
    _recover(lab, [trial], history)
    return trial


def _record_injection(trial: Trial, wound: InjectedFault, history: History) -> None:
    trial.start = wound.begun or trial.start
    trial.target = wound.target
    history.events.append(Event(trial.start, "strike", trial.fault, trial.target))
    wait_until_clear(wound.confirm, 10, 0.05)
    trial.happened = True


def _revert(trial: Trial, wound: InjectedFault) -> None:
    try:
        wound.revert()
    except LabError as error:
        trial.problem = f"{trial.problem} repair failed: {error}".strip()


def _recover(lab: FaultTargets, trials: Sequence[Trial], history: History) -> None:
    """Wait until the lab is healthy and writes succeed on both PostgreSQL routes. Record interim problems in the trials."""
    begin, sick = time.monotonic(), ""

    def problem() -> str:
        nonlocal sick
        found = lab.find_problem(spread=False)
        if not found and not checker.has_served_all(history.operations, ROUTES, begin):
            found = "clients do not write by every way"
        if found and found != sick:
            for trial in trials:
                trial.recovering.append((round(time.monotonic() - begin, 1), found))
        sick = found
        return found

    try:
        wait_until_clear(problem, RECOVERY_LIMIT, pause=0.5)
    except LabError as error:
        for trial in trials:
            trial.problem = f"{trial.problem} did not come back: {error}".strip()
        return
    for trial in trials:
        trial.healthy = time.monotonic()
        history.events.append(Event(trial.healthy, "healthy", trial.fault, trial.target))


def hold_fault(fault: Fault, trial: Trial, history: History) -> None:
    """Keep a fault in place until its condition is met. If service does not resume meanwhile, the trial fails."""
    since = time.monotonic()
    while (left := since + fault.hold - time.monotonic()) > 0:
        if fault.until is not EndCondition.TIME and _has_ended(fault, trial, history, since):
            time.sleep(min(1.0, left))
            return
        time.sleep(min(0.2, left))
    # Removing the fault now would hide a failover that never happens.
    while fault.until is not EndCondition.TIME and not _has_resumed(fault, trial, history, since + fault.hold):
        if time.monotonic() - since > FAILOVER_LIMIT:
            trial.problem = f"service did not resume within {FAILOVER_LIMIT:.0f} s while the fault lasted"
            return
        time.sleep(0.2)  # The clients' threads add to the history meanwhile.


def _has_resumed(fault: Fault, trial: Trial, history: History, since: float) -> bool:
    """Return whether clients have written since a monotonic time, or, for a frozen primary, whether it has been replaced.

    The kernel of a paused container still acknowledges packets, so its clients do not time out as they would on a real host.
    """
    if fault.freezes:
        return checker.find_takeover_time(history.probes, trial.target, trial.start) is not None
    return checker.has_served_all(history.operations, SHARDS if fault.until is EndCondition.KEYS else ROUTES, since)


def _has_ended(fault: Fault, trial: Trial, history: History, since: float) -> bool:
    if fault.until is EndCondition.MOVED:
        moved = checker.find_takeover_time(history.probes, trial.target, since)
        if moved is None:
            return False
        since = moved
    return checker.has_served_all(history.operations, SHARDS if fault.until is EndCondition.KEYS else ROUTES, since)


def run_schedule(lab: FaultTargets, steps: Sequence[Step], history: History) -> list[Trial]:
    """Inject and revert faults according to a schedule, then wait for recovery."""
    begin = time.monotonic()
    trials: dict[Step, Trial] = {}
    wounds: dict[Step, InjectedFault] = {}
    for at, act, step in list_actions(steps):
        time.sleep(max(0.0, begin + at - time.monotonic()))
        if act == "strike":
            trials[step] = Trial(step.fault, "", time.monotonic())
            wound = _inject(lab, trials[step])
            if wound:
                wounds[step] = wound
                _confirm(trials[step], wound, history)
        elif step in wounds:
            _try_revert(trials[step], wounds[step], history)
    for step, wound in wounds.items():
        # Retry repairs that failed while another fault was active.
        if not trials[step].reverted:
            _revert(trials[step], wound)
            trials[step].reverted = time.monotonic()
    found = list(trials.values())
    for trial in found:
        trial.reverted = trial.reverted or time.monotonic()
    _recover(lab, found, history)
    return found


def _inject(lab: FaultTargets, trial: Trial) -> InjectedFault | None:
    """Inject the fault as soon as its target exists. On timeout, record the reason in the trial and return None."""
    fault, end = BY_NAME[trial.fault], time.monotonic() + TIMEOUT
    while True:
        trial.start = time.monotonic()
        try:
            return fault.inject(lab)
        except LabError as error:
            if time.monotonic() > end:
                trial.skipped = str(error)
                return None
            time.sleep(0.5)


def _confirm(trial: Trial, wound: InjectedFault, history: History) -> None:
    """Confirm that the fault took effect. Another fault may mask it, which counts as a skip rather than a failure."""
    try:
        _record_injection(trial, wound, history)
    except LabError as error:
        trial.skipped = f"did not show: {error}"


def _try_revert(trial: Trial, wound: InjectedFault, history: History) -> None:
    try:
        wound.revert()
    except LabError:
        return
    trial.reverted = time.monotonic()
    history.events.append(Event(trial.reverted, "heal", trial.fault, trial.target))


def record_downtime(trial: Trial, history: History) -> None:
    """Record the downtime and errors that clients saw during a trial."""
    end = (trial.healthy or time.monotonic()) + 1.0
    recent = [o for o in history.operations if o.end > trial.start - 5.0]
    for route in sorted({o.route for o in recent}):
        mine = [o for o in recent if o.route == route]
        trial.gaps[route] = checker.find_longest_gap(mine, trial.start, end)
        trial.away[route] = sum(o.seconds for o in checker.find_outages(mine) if o.end > trial.start and o.start < end)
    during = [o for o in recent if trial.start <= o.end <= end]
    failed = [o for o in during if o.problem]
    trial.errors, trial.failed = len(failed), dict(Counter(o.route for o in failed))
    trial.states = dict(sorted(checker.count_errors_by_state(during).items()))
