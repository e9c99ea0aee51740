# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore drills: restore the newest backup of each engine, verify it and record the result.

Drills do not modify the cluster. Each engine implements its drill alongside its backup code.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from ...errors import OperationError
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from ..storage import clock, store
from ..storage.verification import DrillCheck, VerificationRecord

# The configuration section required by each engine's drill.
SECTIONS = {"postgresql": "pgbackrest", "valkey": "valkey", "events": "postgresql"}


@dataclass(frozen=True)
class DrillResult:
    """The drill result for one backup."""

    engine: str
    label: str
    repository: str
    checks: tuple[DrillCheck, ...]
    rto: float | None
    rpo: float | None


# Verifies the newest backup of one engine. Raises OperationError if there is no backup.
Drill = Callable[[BackupContext, BackupJob], list[DrillResult]]


def run_drills(drills: Mapping[str, Drill], context: BackupContext, job: BackupJob) -> JobResult:
    """Verify the newest backup of each engine. Raises OperationError if any drill fails, after recording all results."""
    engines = job.options.get("engines") or [name for name in drills if context.config.get(SECTIONS[name])]
    if not engines:
        raise OperationError(
            "There is nothing to restore because none of this host's backup jobs support restore drills",
            "Check backup_jobs and the 'backup' group in the inventory",
        )
    result: list[DrillResult] = []
    missing: list[str] = []
    for engine in engines:
        try:
            results = drills[engine](context, job)
            # Event archives are optional, so their absence is an error only if the job requests them explicitly.
            if not results and (engine != "events" or job.options.get("engines")):
                raise OperationError("nothing was restored")
            result += results
        except OperationError as error:
            missing.append(f"{engine}: {error}")
    if not result and not missing:
        missing = [f"{engine}: nothing was restored" for engine in engines]
    for item in (item for item in result if item.label):
        store.write_verification(
            context.backup_dir, build_verification_record(item, job.name, clock.format_current_time())
        )
    failed = [
        f"{item.engine} {item.label}: {_describe_failed_checks(item)}" for item in result if not _has_drill_passed(item)
    ]
    if failed or missing:
        raise OperationError("Verification failed: " + "; ".join(text.rstrip(".") for text in (*failed, *missing)))
    labels: dict[str, list[str]] = {}
    for item in result:
        labels.setdefault(item.engine, []).append(item.label)
    return JobResult("verified " + ", ".join(_describe_verified_backup(item) for item in result), labels)


def build_verification_record(result: DrillResult, drill: str, moment: str) -> VerificationRecord:
    """Build the verification record for a drill result."""
    return VerificationRecord(
        engine=result.engine,
        label=result.label,
        drill=drill,
        proved=moment,
        verdict="proved" if _has_drill_passed(result) else "failed",
        repository=result.repository,
        rto_seconds=None if result.rto is None else round(result.rto, 1),
        rpo_seconds=None if result.rpo is None else round(result.rpo, 1),
        checks=result.checks,
    )


def _has_drill_passed(result: DrillResult) -> bool:
    return bool(result.checks) and all(check.ok for check in result.checks)


def _describe_failed_checks(result: DrillResult) -> str:
    return (
        ", ".join(f"{check.name} ({check.detail})" for check in result.checks if not check.ok) or "nothing was checked"
    )


def _describe_verified_backup(result: DrillResult) -> str:
    return f"{result.engine} {result.label} from {result.repository} (restored in {result.rto or 0:.1f} s)"
