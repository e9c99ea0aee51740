# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run a backup job: check that it applies to this host, acquire its locks, call its engine and record the result."""

from __future__ import annotations

import contextlib
import json
import math
import os
import signal
import sys
import time
from collections.abc import Callable, Mapping
from typing import Any

from ..errors import OperationError
from ..host.files.content import create_directories, read_text, replace_file
from ..host.files.lock import try_lock
from ..host.progress.progress_file import ProgressFile
from ..host.progress.stall import fail_if_stalled
from .reporting import collector
from .scheduling import context as contexts
from .scheduling import headroom
from .scheduling.context import BackupContext, JobResult
from .scheduling.jobs import BackupJob
from .storage import backup_catalog, clock, offsite, retention, service_user, store
from .storage import manifest as manifests

# The implementation of each job kind. Implementations raise OperationError on failure.
Engines = Mapping[str, Callable[[BackupContext, BackupJob], JobResult]]
# Exclusive locks by job kind. Drills also hold a shared store lock so that nothing is deleted while they read.
EXCLUSIVE_LOCKS = {
    "pgbackrest": "postgresql",
    "logical": "logical",
    "valkey": "valkey",
    "events": "events",
    "drill": "drill",
}
STORE_LOCK = "store"
# File read by the host's metrics collector, in addition to the *.json job results.
FINDINGS = "findings"
# A rerun receives the result of an interrupted run's command if that finished at most this many seconds ago.
RESULT_SECONDS = 3600
READS_STORE = frozenset({"drill", "upload"})
WRITES_STORE = frozenset({"drill", "events", "logical", "valkey"})


def run_job(context: BackupContext, job: BackupJob, engines: Engines, force: bool = False) -> JobResult:
    """Run a job and write its result.

    engines implements the job kinds that are not built in. force runs the job even if it is assigned to another host.
    Raises OperationError.
    """
    try:
        started = _record_job_start(context, job)
        try:
            reason = "" if force else _find_skip_reason(context, job)
            result = JobResult(reason, {}, skipped=True) if reason else _run_job_with_locks(context, job, engines)
        except BaseException as error:
            message = str(error) if isinstance(error, OperationError) else f"{type(error).__name__}: {error}"
            _record_job_end(context, started, "failed", message=message)
            raise
        state = "skipped" if result.skipped else "done"
        _record_job_end(context, started, state, message=result.message, labels=result.labels, bytes=result.bytes)
        return result
    finally:
        # Update the metrics immediately, even after a failure.
        _refresh_metrics(context, job)


def _find_skip_reason(context: BackupContext, job: BackupJob) -> str:
    if job.where == "here":
        return ""
    if job.where == "first":
        address = contexts.find_first_running_member(context)
        return address and f"the job runs on {address}"
    member = context.require_config_section("patroni").get("member")
    if not member:
        raise OperationError(
            f"Job {job.name} has `where: {job.where}`, but this host does not run PostgreSQL. Use `where: here`"
        )
    return contexts.find_skip_reason(contexts.query_patroni_cluster(context), member, job.where)


def _run_job_with_locks(context: BackupContext, job: BackupJob, engines: Engines) -> JobResult:
    holder = f"job {job.name}"
    known = {"prune": prune_backups, "upload": offsite.run_upload_job, "metrics": _write_metrics, **engines}
    # The progress file reports the elapsed time for engines that publish no progress.
    with ProgressFile(f"Job {job.name}"), contextlib.ExitStack() as held:
        if job.kind in EXCLUSIVE_LOCKS:
            held.enter_context(contexts.hold_host_lock(EXCLUSIVE_LOCKS[job.kind], job.wait, holder))
        if job.kind in READS_STORE:
            held.enter_context(contexts.hold_host_lock(STORE_LOCK, job.wait, holder, shared=True))
        if job.kind in WRITES_STORE:
            held.enter_context(headroom.protect_databases(context, uses_memory=job.kind == "drill"))
        if job.kind not in known:
            raise OperationError(
                f"Job kind {job.kind} is not supported on this host. Supported kinds: {', '.join(sorted(known))}. Run site.yml"
            )
        remedy = "Check the disks and the repository, or increase the job's timeout"
        held.enter_context(
            fail_if_stalled(job.timeout, f"Job {job.name}", remedy, [context.config.get("backup_dir", "")])
        )
        return known[job.kind](context, job)


def _record_job_start(context: BackupContext, job: BackupJob) -> dict[str, Any]:
    """Mark a job as running in its state file, and return the fields that its outcome will keep."""
    last = collector.select_last_finished_run(collector.read_last_job_result(context, job.name)) or {}
    started: dict[str, Any] = {
        "job": job.name,
        "kind": job.kind,
        "set": context.set,
        "start": clock.format_current_time(),
        "last_success": last.get("end" if last.get("ok") else "last_success"),
        "pid": os.getpid(),
        "process_start": collector.read_process_identity(os.getpid()),
    }
    running = {**started, "state": "running", "ok": False, "message": "in progress"}
    # A failure is reported until a run has succeeded. The metrics job would publish its own just as it succeeds.
    if last and not last.get("ok") and job.kind != "metrics":
        running["previous"] = last
    contexts.write_job_state(context, job.name, running)
    return started


def _record_job_end(context: BackupContext, started: Mapping[str, Any], state: str, **details: object) -> None:
    ended = {"state": state, "ok": state != "failed", "end": clock.format_current_time()}
    contexts.write_job_state(context, started["job"], {**started, **ended, **details})


def choose_on_demand_job_placement(context: BackupContext) -> str:
    """Return the placement of on-demand jobs. Without a backup host, physical backups run only on the primary."""
    return "primary" if "candidates" in context.config else "here"


def build_on_demand_jobs(
    engines: list[str], kind: str, upload: bool, place: str, expire_protected: bool = False
) -> list[BackupJob]:
    """Return an on-demand job for each engine and, optionally, an upload job. Raises OperationError for an unknown engine."""
    kinds: dict[str, tuple[str, dict[str, Any]]] = {
        "postgresql": ("pgbackrest", {"type": kind, "expire_protected": expire_protected}),
        "logical": ("logical", {}),
        "valkey": ("valkey", {}),
    }
    unknown = [name for name in engines if name not in kinds]
    if unknown:
        raise OperationError(f"Unknown engine {unknown[0]!r}. Choose from {', '.join(kinds)}")
    wanted = [kinds[name] for name in engines] + ([("upload", {})] if upload else [])
    return [
        BackupJob(f"now-{name}", name, "daily", where=place if name == "pgbackrest" else "here", options=options)
        for name, options in wanted
    ]


def run_or_attach(path: str, command: Callable[[], Any]) -> Any:
    """Return the result of a command, or that of an identical one whose controller was lost. Raises OperationError, OSError.

    path identifies the command and keeps its result, a dictionary. The controller deletes the file once it has received the result.
    """
    create_directories(os.path.dirname(path))
    descriptor = os.open(f"{path}.lock", os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    try:
        with ProgressFile("Waiting for the job that an earlier run started. To stop it, run cancel.yml"):
            # That job has its own timeout.
            try_lock(descriptor, math.inf)
        saved = json.loads(read_text(path) or "{}")
        if saved and time.time() - saved["finished"] <= RESULT_SECONDS:
            warning = f"This is the result of the job that an interrupted run started at {saved['start']}."
            return {**saved["result"], "task_warnings": [f"{warning} To start a new job, run the playbook again."]}
        start, result = clock.format_current_time(), command()
        replace_file(path, json.dumps({"start": start, "finished": time.time(), "result": result}), mode=0o600)
        return result
    finally:
        os.close(descriptor)


def convert_signals_to_errors() -> None:
    """Convert SIGTERM and SIGINT to exceptions so that cleanup handlers run."""

    def raise_termination_error(number: int, _frame: object) -> None:
        raise OperationError(f"Terminated by signal {signal.Signals(number).name}")

    signal.signal(signal.SIGTERM, raise_termination_error)
    signal.signal(signal.SIGINT, raise_termination_error)


def _refresh_metrics(context: BackupContext, job: BackupJob) -> None:
    """Update the metrics after a job. An error here does not fail the job."""
    # Names are recorded as often as the metrics are written.
    if job.kind in ("metrics", "names") or not context.config.get("metrics_file"):
        return
    try:
        # The repository that has stalled the job would stall this too.
        with fail_if_stalled(job.timeout / 2, "Listing the backups", ""):
            _write_metrics(context, job)
    except (OperationError, OSError) as error:
        sys.stderr.write(f"holdfast-backup: Cannot write the metrics: {error}\n")


def _write_metrics(context: BackupContext, _job: BackupJob) -> JobResult:
    path = service_user.get_metrics_path(context)
    if not path:
        return JobResult("no metrics file is configured", {}, skipped=True)
    snapshot, job_statuses = collector.collect_catalog(context), collector.list_job_statuses(context)
    create_directories(os.path.dirname(path))
    replace_file(path, collector.render_host_metrics(context, snapshot, job_statuses), mode=0o644)
    findings = [finding.__dict__ for finding in collector.check_backup_health(context, snapshot, job_statuses)]
    create_directories(context.state_dir)
    replace_file(os.path.join(context.state_dir, FINDINGS), json.dumps(findings), mode=0o644)
    return JobResult(f"wrote {path}", {})


def prune_backups(context: BackupContext, job: BackupJob) -> JobResult:
    """Delete expired local and off-site backups. Raises OperationError."""
    deleted: dict[str, list[str]] = {}
    size, targets, errors = 0, [], []
    for target in offsite.load_targets(context):
        try:
            offsite.claim_target_ownership(context, target)
            targets.append(target)
        except OperationError as error:
            # Local backups must still expire, or the disk would fill up.
            errors.append(str(error))
    for engine in job.options.get("engines") or list(manifests.ENGINES):
        with (
            contexts.hold_host_lock(engine, job.wait, f"job {job.name}"),
            contexts.hold_host_lock(STORE_LOCK, job.wait, f"job {job.name}"),
        ):
            store.remove_partial_backups(context.backup_dir, engine)
            for label, reason in _find_expired_backups(context, engine).items():
                backup = store.inspect_backup(context.backup_dir, engine, label)
                store.remove_backup(context.backup_dir, engine, label, reason, clock.format_current_time())
                deleted.setdefault(engine, []).append(label)
                size += backup.manifest.bytes if backup.manifest else 0
            for target in targets:
                deleted.setdefault(engine, []).extend(_prune_offsite_target(context, target, engine))
    if errors:
        raise OperationError("; ".join(errors))
    return JobResult(f"{sum(map(len, deleted.values()))} deleted", deleted, size)


def _find_expired_backups(
    context: BackupContext, engine: str, target: offsite.OffsiteTarget | None = None
) -> dict[str, str]:
    """Return the reason for deleting each expired local backup, or each expired copy in a target, by label."""
    if target:
        rule = target.parse_retention_rule(engine)
    else:
        entry = (context.config.get("retention") or {}).get(engine)
        rule = retention.parse_rule(entry, f"backup_retention: {engine}") if entry else None
    if rule is None:
        return {}
    backups = target.list_backups(engine) if target else store.list_backups(context.backup_dir, engine)
    # Another cluster's backups must neither expire nor displace this cluster's.
    own = (backup for backup in backups if not backup.manifest or backup.manifest.cluster == context.cluster)
    entries = [collector.build_catalog_entry(backup, target.name if target else collector.LOCAL) for backup in own]
    verifications, _faults = store.read_verifications(context.backup_dir)
    entries = backup_catalog.attach_drill_results(entries, verifications)
    return retention.find_expired_backups(entries, rule, clock.get_utc_time().timestamp())


def _prune_offsite_target(context: BackupContext, target: offsite.OffsiteTarget, engine: str) -> list[str]:
    labels = []
    for label, reason in _find_expired_backups(context, engine, target).items():
        event = {
            "time": clock.format_current_time(),
            "engine": engine,
            "label": label,
            "repository": target.name,
            "reason": reason,
        }
        store.log_deletion(context.backup_dir, event)
        target.remove_copy(engine, label)
        labels.append(f"{target.name}/{label}")
    target.remove_incomplete_copies(engine, store.list_backup_labels(context.backup_dir, engine))
    return labels


def preview_prune(context: BackupContext, job: BackupJob) -> dict[str, list[dict[str, str]]]:
    """Return the backups that prune would delete, without deleting them."""
    return {
        engine: [
            {"label": label, "repository": target.name if target else collector.LOCAL, "reason": reason}
            for target in (None, *offsite.load_targets(context))
            for label, reason in _find_expired_backups(context, engine, target).items()
        ]
        for engine in job.options.get("engines") or manifests.ENGINES
    }
