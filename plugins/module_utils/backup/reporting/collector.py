# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Build a host's backup catalog. The repositories are read on every call, so the catalog cannot become stale."""

from __future__ import annotations

import datetime
import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ...errors import OperationError
from ...formatting import format_size, shorten_error
from ...health import Finding
from ...host.polling import sleep
from ...host.progress.command import run_program
from ...pgbackrest import recovery
from ...pgbackrest.repository import Backup
from ..physical import disk_space, physical_backup, recoverability
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext
from ..scheduling.jobs import PREFIX
from ..storage import backup_catalog, clock, offsite, store
from ..storage import manifest as manifests
from ..storage.backup_catalog import UNKNOWN_KIND, BackupAgeLimits, CatalogEntry
from ..storage.verification import VerificationRecord
from . import metrics as exposed

LOCAL = "local"
TIMER_SECONDS = 15
# Grace period for a scheduled run. It covers the job's random delay and time spent waiting for another job.
LATE_SECONDS = 2 * 3600.0
# Segments are archived in parallel, and a history file just after the promotion, so a listing can miss files that are in transit.
CONFIRM_SECONDS = 3
_TRANSIENT = ("backup_archive_gap", "backup_history_missing", "backup_foreign_timeline")


@dataclass(frozen=True)
class CatalogSnapshot:
    """All backups, and the read error of each repository by name. problems and window describe PostgreSQL's recoverability."""

    entries: Sequence[CatalogEntry]
    repositories: Mapping[str, str]
    verification_errors: Sequence[str] = ()
    problems: Sequence[Finding] = ()
    window: recovery.RecoveryWindow | None = None


def collect_catalog(context: BackupContext, deep: bool = False) -> CatalogSnapshot:
    """Return the backups of all engines in all repositories. With deep, verify the checksums of local files."""
    base = collect_physical_backups(context) if context.config.get("pgbackrest") else CatalogSnapshot([], {})
    entries, repositories = list(base.entries), dict(base.repositories)
    verifications: list[VerificationRecord] = []
    faults: list[str] = []
    if context.backup_dir:
        entries += _list_local_backups(context, deep)
        repositories[LOCAL] = "" if os.path.isdir(context.backup_dir) else f"{context.backup_dir} is missing"
        verifications, faults = store.read_verifications(context.backup_dir)
        for target in offsite.load_targets(context):
            try:
                copies = [copy for engine in manifests.ENGINES for copy in target.list_backups(engine)]
                entries += [build_catalog_entry(copy, target.name) for copy in copies]
                repositories[target.name] = ""
            except OperationError as error:
                repositories[target.name] = str(error)
    return replace(
        base,
        entries=backup_catalog.attach_drill_results(entries, verifications),
        repositories=repositories,
        verification_errors=faults,
    )


def collect_physical_backups(context: BackupContext) -> CatalogSnapshot:
    """Return the contents and the problems of this host's pgBackRest repositories."""
    snapshot = _read_pgbackrest_catalog(context)
    if any(problem.rule in _TRANSIENT and problem.severity == "critical" for problem in snapshot.problems):
        sleep(CONFIRM_SECONDS)
        return _read_pgbackrest_catalog(context)
    return snapshot


def _read_pgbackrest_catalog(context: BackupContext) -> CatalogSnapshot:
    own, timeline = physical_backup.list_host_repositories(context), physical_backup.query_primary_timeline(context)
    catalog = physical_backup.read_catalog(context)
    stanza = context.require_config_section("pgbackrest")["stanza"]
    entries = [
        entry for item in own for entry in backup_catalog.build_pgbackrest_entries(stanza, catalog.backups, item)
    ]
    problems = [
        problem
        for item in own
        if item["number"] in catalog.current
        for problem in recoverability.check_repository(catalog, item["number"], item["name"], timeline)
    ]
    for item in (item for item in own if item.get("local") and item["number"] in catalog.current):
        problems += _check_repository_space(item, recoverability.filter_by_repository(catalog, item["number"]).backups)
    system = next(iter(catalog.current.values()), 0)
    window = recovery.compute_recovery_window(
        catalog, system, recoverability.choose_current_timeline(catalog, system, timeline)
    )
    errors = {item["name"]: catalog.errors.get(item["number"], "") for item in own}
    return CatalogSnapshot(entries, errors, problems=problems, window=window)


def _check_repository_space(repository: Mapping[str, Any], backups: Sequence[Backup]) -> Iterator[Finding]:
    space = disk_space.measure_repository(repository, backups)
    if space.missing_cycles:
        actual = f"{repository['path']} has {format_size(space.free)} free"
        if repository.get("has_default_retention"):
            actual += f", so backups expire before they are {repository['retention_days']} days old"
        expected = f"{format_size(space.needed)} for the next two full backups and their WAL"
        remedy = "Enlarge the disk, or lower retention_full."
        yield Finding("backup_repository_space", "warning", repository["name"], actual, expected, remedy)


def _list_local_backups(context: BackupContext, deep: bool) -> list[CatalogEntry]:
    rules = context.config.get("retention") or {}
    return [
        build_catalog_entry(backup, LOCAL, _get_retention_days(rules.get(engine)))
        for engine in manifests.ENGINES
        for backup in store.list_backups(context.backup_dir, engine, deep)
    ]


def _get_retention_days(rule: Mapping[str, int] | None) -> int:
    return rule["days"] if rule and set(rule) == {"days"} else 0


def build_catalog_entry(backup: store.StoredBackup, repository: str, days: int = 0) -> CatalogEntry:
    """Return the entry for a file-based backup, even if its manifest is unusable. days is as in build_manifest_entry."""
    if backup.manifest is None:
        moment, problem = manifests.parse_timestamp(backup.label.partition("-")[0]), "; ".join(backup.problems)
        location = (backup.label, repository, backup.path)
        return CatalogEntry(backup.engine, UNKNOWN_KIND, *location, moment, moment, 0, good=False, problem=problem)
    return backup_catalog.build_manifest_entry(
        backup.manifest, repository, backup.path, sha256=backup.sha256, problems=backup.problems, days=days
    )


def parse_backup_age_limits(context: BackupContext) -> dict[str, BackupAgeLimits]:
    """Return the backup age limits by engine. A host that leaves the dumps and drills to another one has no record of them."""
    limits = {
        engine: BackupAgeLimits(float(entry.get("good", 0)), float(entry.get("proved", 0)))
        for engine, entry in (context.config.get("limits") or {}).items()
    }
    if context.candidates[0] and not _has_taken_over(context):
        return {engine: BackupAgeLimits(one.valid, 0) for engine, one in limits.items() if engine == "postgresql"}
    return limits


def _has_taken_over(context: BackupContext) -> bool:
    """Return whether this host ran the latest of the jobs that belong to the first running member."""
    names = (name for name, job in read_declared_jobs().items() if job["where"] == "first")
    results = [result for name in names if (result := read_last_job_result(context, name))]
    return bool(results) and max(results, key=lambda result: result.get("start", ""))["state"] != "skipped"


def list_job_statuses(context: BackupContext) -> list[dict[str, Any]]:
    """Return every declared job with its last result and its next run, as plain data. Raises OperationError."""
    declared = read_declared_jobs()
    timers = query_next_run_times() if declared else {}
    return [
        {
            "name": name,
            "kind": entry["kind"],
            "calendar": entry["calendar"],
            "since": entry["since"],
            "scheduled": f"{PREFIX}{name}.timer" in timers,
            "next": timers.get(f"{PREFIX}{name}.timer"),
            "last": (last := read_last_job_result(context, name)),
            "due": None if last else compute_first_run_time(entry["calendar"], entry["since"]),
        }
        for name, entry in sorted(declared.items())
    ]


def compute_first_run_time(calendar: str, since: float) -> float | None:
    """Return the first Unix time after `since` that matches a calendar expression, or None. Raises OperationError.

    A timer that has never fired does not catch up on missed runs. Without a stamp file, systemd 257 waits for the next scheduled time,
    even if the host was down at the previous one (systemd.timer(5), Persistent=).
    """
    command = ["systemd-analyze", "calendar", f"--base-time=@{int(since)}", "--", calendar]
    return parse_next_trigger_time(run_program(command, environment={"LC_ALL": "C"}, seconds=TIMER_SECONDS))


def parse_next_trigger_time(text: str) -> float | None:
    """Return the next trigger time from the output of `systemd-analyze calendar`, or None if there is none.

    Like timers, expressions without a time zone use the host's zone. If that is not UTC, systemd 257 prints an extra line in UTC.
    """
    match = re.search(r"(?:\(in UTC\)|Next elapse): \w+ (\d+-\d+-\d+ \d+:\d+:\d+) UTC", text)
    if match is None:
        return None
    return datetime.datetime.strptime(match[1], "%Y-%m-%d %H:%M:%S").replace(tzinfo=datetime.UTC).timestamp()


def query_next_run_times() -> dict[str, float | None]:
    """Return the next trigger time of each active timer as a Unix time. Raises OperationError."""
    command = ["systemctl", "list-timers", "--output=json", "--no-pager", f"{PREFIX}*.timer"]
    text = run_program(command, seconds=TIMER_SECONDS)
    try:
        return {entry["unit"]: entry["next"] / 1e6 if entry["next"] else None for entry in json.loads(text or "[]")}
    except (ValueError, KeyError, TypeError) as error:
        raise OperationError(f"Cannot parse the output of systemctl list-timers: {text[:200]!r}") from error


def read_declared_jobs(path: str = contexts.JOBS) -> dict[str, dict[str, Any]]:
    """Return the jobs that backup_schedule wrote, by name. Raises OperationError."""
    try:
        with open(path, encoding="utf-8") as file:
            return json.load(file)["jobs"]
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, KeyError) as error:
        raise OperationError(f"Cannot read {path}: {error}. Run site.yml") from error


def read_last_job_result(context: BackupContext, name: str) -> dict[str, Any] | None:
    """Return the result of a job's last run. A run whose process no longer exists is reported as interrupted."""
    try:
        with open(contexts.get_job_state_path(context, name), encoding="utf-8") as file:
            state = json.load(file)
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        return {"state": "unreadable", "ok": False, "message": str(error)}
    if state.get("state") == "running" and read_process_identity(state.get("pid", 0)) != state.get("process_start", ""):
        state.pop("previous", None)
        return {**state, "state": "interrupted", "end": state.get("start"), "message": "the job was interrupted"}
    return state


def select_last_finished_run(last: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return a job's last result if that run has ended. While it is in progress, return the failure that preceded it, if any."""
    return last.get("previous") if last and last.get("state") == "running" else last


def read_process_identity(pid: int) -> str:
    """Return a process's boot ID and start time to detect PID reuse, or an empty string if it does not exist."""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
            boot = file.read().strip()
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            return f"{boot}/{file.read().rsplit(')', 1)[1].split()[19]}"
    except (OSError, IndexError):
        return ""


def check_backup_health(
    context: BackupContext, snapshot: CatalogSnapshot, job_statuses: Sequence[Mapping[str, Any]]
) -> list[Finding]:
    """Return the findings for this host's backups, repositories and jobs."""
    moment, limits = clock.get_utc_time().timestamp(), parse_backup_age_limits(context)
    since = min((job["since"] for job in job_statuses), default=moment)
    result = [
        _downgrade_new_job_finding(finding, limits, moment - since)
        for finding in backup_catalog.check_backups_per_engine(snapshot.entries, limits, moment)
    ]
    running = any(
        job.get("kind") == "pgbackrest" and (job["last"] or {}).get("state") == "running" for job in job_statuses
    )
    result += _check_repositories(snapshot, is_backup_running=running)
    for job in job_statuses:
        result += _check_job_health(job, moment)
        if job.get("kind") == "logical":
            result += _check_overdue_dump_job(job, limits.get("logical", BackupAgeLimits()).valid, moment)
    return result


def _check_repositories(snapshot: CatalogSnapshot, *, is_backup_running: bool) -> Iterator[Finding]:
    for name, problem in sorted(snapshot.repositories.items()):
        if problem:
            actual = shorten_error(problem)
            remedy = "Check that the repository is reachable and that its credentials and passphrase are correct."
            yield Finding("backup_repository_unreachable", "critical", name, actual, "a readable repository", remedy)
    for fault in snapshot.verification_errors:
        actual, remedy = "an unreadable drill result", "Run restore_drill.yml."
        yield Finding("backup_verification_unreadable", "warning", fault, actual, "valid JSON", remedy)
    for finding in snapshot.problems:
        if is_backup_running and finding.rule == "backup_missing":
            yield replace(finding, severity="warning", remedy="Wait for the running backup to finish.")
        else:
            yield finding


def _check_overdue_dump_job(job: Mapping[str, Any], limit: float, moment: float) -> list[Finding]:
    """Report a dump job that fails beyond the age limit. In the catalog, a failing database looks the same as a dropped one."""
    outcome = select_last_finished_run(job["last"])
    if not (limit and outcome) or outcome.get("ok"):
        return []
    span = moment - (
        manifests.parse_timestamp(outcome["last_success"]) if outcome.get("last_success") else job["since"]
    )
    if span <= limit:
        return []
    actual = f"the job has not completed all of its dumps for {backup_catalog.format_age(span)}"
    expected = f"a successful run within the last {backup_catalog.format_age(limit)}"
    remedy = f"Fix the cause of the failure, then run `systemctl start {PREFIX}{job['name']}.service`."
    return [Finding("backup_overdue", "critical", f"job {job['name']}", actual, expected, remedy)]


def _downgrade_new_job_finding(finding: Finding, wanted: Mapping[str, BackupAgeLimits], span: float) -> Finding:
    """Downgrade a finding to info if the schedule was created too recently to be overdue."""
    limit = wanted[finding.where]
    allowed = {"backup_overdue": limit.valid, "backup_unverified": limit.verified}.get(finding.rule, 0)
    return finding if span >= allowed else replace(finding, severity="info")


def _check_job_health(job: Mapping[str, Any], moment: float) -> Iterator[Finding]:
    name, last, due = job["name"], job["last"], job.get("due")
    start = f"`systemctl start {PREFIX}{name}.service`"
    if not job["scheduled"]:
        yield Finding("backup_job_off", "critical", name, "the timer is not active", "an active timer", "Run site.yml.")
    elif not last and due is not None and moment > due + LATE_SECONDS:
        when = datetime.datetime.fromtimestamp(due, datetime.UTC).isoformat(timespec="minutes")
        actual = f"the job was due at {when} but has never run"
        remedy = f"Start the job with {start}. A missed first run is not retried."
        yield Finding("backup_job_never_ran", "warning", name, actual, "the job runs on schedule", remedy)
    elif (outcome := select_last_finished_run(last)) and not outcome.get("ok"):
        actual, remedy = shorten_error(outcome.get("message", "")), f"Fix the cause, then run {start}."
        if job.get("kind") == "lock":
            # The backups themselves are at risk.
            yield Finding("backup_unlocked", "critical", name, actual, "a successful run", remedy)
        else:
            yield Finding("backup_job_failed", "warning", name, actual, "a successful run", remedy)
    elif outcome and job.get("kind") == "snapshot" and outcome.get("state") == "skipped":
        remedy = "Enlarge the disk, or set snapshot_path to a directory on another one."
        yield Finding(
            "backup_unprotected", "warning", name, outcome["message"], "a copy that only root can change", remedy
        )


def render_host_metrics(
    context: BackupContext, snapshot: CatalogSnapshot, job_statuses: Sequence[Mapping[str, Any]]
) -> str:
    """Return the metrics in Prometheus text format."""
    ended = [
        {"name": job["name"], "ok": outcome["ok"], "end": manifests.parse_timestamp(outcome["end"])}
        for job in job_statuses
        if (outcome := select_last_finished_run(job["last"])) and outcome.get("end")
    ]
    up = {name: not problem for name, problem in snapshot.repositories.items()}
    return exposed.render_metrics(
        snapshot.entries, parse_backup_age_limits(context), clock.get_utc_time().timestamp(), up, ended
    )
