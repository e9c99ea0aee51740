# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0
"""Create, restore and inspect backups on this host without an Ansible controller. Run by systemd timers or manually."""

from __future__ import annotations

import argparse
import contextlib
import functools
import json
import os
import sys
from collections.abc import Callable
from dataclasses import replace

from ansible_collections.holdfast.persistence.plugins.module_utils.backup import runner
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes import recording, search, undo
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.drills import (
    drill_job,
    postgresql_drill,
    valkey_drill,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical import logical_backup, restore
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical.restore_request import parse_request
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import physical_backup, snapshots
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting import collector, overview
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context, headroom, jobs
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import (
    BackupContext,
    JobResult,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.jobs import BackupJob
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import (
    clock,
    object_lock,
    offsite,
    service_user,
    store,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.valkey import backup_job
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.events import backup_job as events
from ansible_collections.holdfast.persistence.plugins.module_utils.events import drill as events_drill
from ansible_collections.holdfast.persistence.plugins.module_utils.events.export import (
    ExportResult,
    serialize_export_result,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.progress_file import ProgressFile

DRILLS = {
    "postgresql": postgresql_drill.run_drill,
    "valkey": valkey_drill.run_drill,
    "events": events_drill.verify_latest_archives,
}
ENGINES = {
    "pgbackrest": physical_backup.run_backup_job,
    "logical": logical_backup.run_dump_job,
    "valkey": backup_job.run_backup_job,
    "events": events.run_export_job,
    "names": recording.run_recording_job,
    "lock": object_lock.run_lock_job,
    "drill": functools.partial(drill_job.run_drills, DRILLS),
}


def find_or_define_job(options: argparse.Namespace) -> BackupJob:
    """Return the named job, or an ad hoc job defined on the command line. Raises OperationError."""
    if options.kind:
        given = json.loads(options.options)
        return jobs.parse_job(
            {
                "name": options.name,
                "kind": options.kind,
                "calendar": "daily",
                "options": given,
                "timeout": options.timeout,
            }
        )
    entry = collector.read_declared_jobs().get(options.name)
    if entry is None:
        names = ", ".join(sorted(collector.read_declared_jobs())) or "none"
        raise OperationError(f"Unknown job {options.name}. Jobs on this host: {names}")
    return jobs.parse_job({key: value for key, value in entry.items() if key != "since"})


def run_job(host: BackupContext, options: argparse.Namespace) -> object:
    """Run a job now."""
    runner.convert_signals_to_errors()
    return serialize_job_result(
        runner.run_job(
            BackupContext(host.config, options.set), find_or_define_job(options), ENGINES, force=options.force
        )
    )


def take_snapshots_as_root(host: BackupContext) -> Callable[[BackupContext, BackupJob], JobResult]:
    """Do the work of a snapshot job before the privileges are dropped, and return an engine that reports the outcome."""
    outcome: JobResult | Exception
    try:
        outcome = snapshots.take_snapshots(host)
    except (OperationError, OSError) as error:
        outcome = error

    def report_outcome(_host: BackupContext, _job: BackupJob) -> JobResult:
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    return report_outcome


def create_backup_set(host: BackupContext, options: argparse.Namespace) -> object:
    """Back up several engines now as one backup set, continuing if one of them fails."""
    runner.convert_signals_to_errors()
    shared = BackupContext(host.config, options.set or clock.get_utc_time().strftime("%Y%m%dT%H%M%SZ"))
    made: dict[str, dict] = {}
    errors = []
    engines = options.engines.split(",")
    for job in runner.build_on_demand_jobs(
        engines, options.type, options.upload, runner.choose_on_demand_job_placement(host), options.expire_protected
    ):
        try:
            made[job.kind] = serialize_job_result(
                runner.run_job(shared, replace(job, timeout=options.timeout), ENGINES)
            )
        except OperationError as error:
            errors.append(f"{job.kind}: {error}".rstrip("."))
    if errors:
        raise OperationError(
            f"Backup set {shared.set} is incomplete. {'; '.join(errors)}. Completed: {json.dumps(made)}"
        )
    return {"set": shared.set, "made": made, "skipped": all(entry["skipped"] for entry in made.values())}


def serialize_job_result(result: JobResult) -> dict:
    """Return a result as plain data."""
    return {
        "message": result.message,
        "labels": {engine: list(labels) for engine, labels in result.labels.items()},
        "bytes": result.bytes,
        "skipped": result.skipped,
    }


def show_job_status(host: BackupContext, _options: argparse.Namespace) -> object:
    """Show the last result and the next run of each job."""
    return collector.list_job_statuses(host)


def show_catalog(host: BackupContext, options: argparse.Namespace) -> object:
    """List the backups of all engines in all repositories."""
    return overview.build_report(host, deep=options.deep)


def prune_backups(host: BackupContext, options: argparse.Namespace) -> object:
    """Delete expired backups according to the retention rules."""
    job = jobs.parse_job({"name": "prune-by-hand", "kind": "prune", "calendar": "daily", "options": {}})
    if options.dry_run:
        return runner.preview_prune(host, job)
    return run_job(
        host, argparse.Namespace(name=job.name, kind="prune", options="{}", set="", force=True, timeout=None)
    )


def verify_backups(host: BackupContext, options: argparse.Namespace) -> object:
    """Verify the checksums of all local backups."""
    report = overview.build_report(host, deep=True)
    invalid = [entry for entry in report["backups"] if not entry["good"]]
    if invalid:
        raise OperationError("; ".join(f"{entry['location']}: {entry['problem']}" for entry in invalid))
    return {"good": len(report["backups"])}


def fetch_backup(host: BackupContext, options: argparse.Namespace) -> object:
    """Download a backup from an off-site target."""
    (target,) = offsite.load_targets(host, [options.target])
    with context.hold_host_lock(options.engine, 600, "fetch"):
        return {"path": target.download_backup(options.engine, options.label, host.backup_dir, trust=options.trust)}


def fetch_valkey_backup(host: BackupContext, _options: argparse.Namespace) -> object:
    """Find the newest intact Valkey backup, and fetch it if it is off site."""
    with context.hold_host_lock("valkey", 600, "fetch"), ProgressFile("Fetching the Valkey backup"):
        backup, fetched, problems = offsite.fetch_newest_backup(host, "valkey")
    if not (backup and backup.manifest):
        raise OperationError(
            "; ".join([f"No usable Valkey backup was found in {host.backup_dir} or backup_offsite", *problems]),
            "Check backup_offsite and its passphrase, or pass -e recovery_valkey=false to start Valkey without data",
        )
    return {
        "changed": fetched,
        "label": backup.label,
        "moment": backup.manifest.position["moment"],
        "warnings": problems,
    }


def claim_offsite_targets(host: BackupContext, options: argparse.Namespace) -> object:
    """Record this cluster as the owner of its off-site targets. An unreachable target is claimed by the next upload."""
    changed, unclaimed = False, []
    for target in offsite.load_targets(host):
        try:
            changed |= offsite.claim_target_ownership(host, target, take_over=options.take_over)
        except OperationError as error:
            # rclone's own errors have no remedy. An outage must not block a deployment, and nothing must block a recovery.
            if error.remedy and not options.take_over:
                raise
            unclaimed.append(f"Nothing can be uploaded to {target.name} yet: {error}")
    return {"changed": changed, "task_warnings": unclaimed}


def restore_logical_backup(host: BackupContext, options: argparse.Namespace) -> object:
    """Restore a dump, or a single database or table from a physical backup."""
    runner.convert_signals_to_errors()
    desired = parse_request(json.loads(sys.stdin.read()))
    with (
        context.hold_host_lock(runner.STORE_LOCK, 600, "restore", shared=True),
        context.hold_host_lock("restore", 5, "restore"),
        ProgressFile("Restoring"),
        headroom.protect_databases(host, uses_memory=False)
        if desired.source == "physical"
        else contextlib.nullcontext(),
    ):
        run = undo.restore_transaction if desired.transaction else restore.run_restore
        return run(host, desired, check=options.check)


def find_changes(host: BackupContext, _options: argparse.Namespace) -> object:
    """List the drops, truncations and mass changes in the WAL."""
    runner.convert_signals_to_errors()
    return search.find_changes(host, json.loads(sys.stdin.read()))


def export_events(host: BackupContext, options: argparse.Namespace) -> object:
    """Export all or part of an event store or journal to an archive."""
    runner.convert_signals_to_errors()
    desired = json.loads(sys.stdin.read())
    with context.hold_host_lock(events.ENGINE, 600, "export"), headroom.protect_databases(host, uses_memory=False):
        made = events.export_archive(BackupContext(host.config, options.set), desired, check=options.check)
    if not isinstance(made, ExportResult):
        return {**made, "changed": True}
    return {**serialize_export_result(made), "changed": made.is_new}


def import_events(host: BackupContext, options: argparse.Namespace) -> object:
    """Import an archive into an event store or journal on the primary."""
    runner.convert_signals_to_errors()
    desired = json.loads(sys.stdin.read())
    with (
        context.hold_host_lock(runner.STORE_LOCK, 600, "import", shared=True),
        context.hold_host_lock("restore", 5, "import"),
        ProgressFile("Importing"),
    ):
        return events.import_archive(host, desired, check=options.check)


def summarize_akka_journal(host: BackupContext, _options: argparse.Namespace) -> object:
    """Summarize the contents of an Akka.NET journal by actor."""
    return events.read_actor_progress(host, json.loads(sys.stdin.read()))


def list_deleted_backups(host: BackupContext, _options: argparse.Namespace) -> object:
    """List deleted backups with the time and reason for each deletion."""
    try:
        with open(os.path.join(host.backup_dir, store.DELETIONS), encoding="utf-8") as file:
            return [json.loads(line) for line in file if line.endswith("\n")]
    except FileNotFoundError:
        return []


def build_parser() -> argparse.ArgumentParser:
    """Return the command-line parser."""
    parser = argparse.ArgumentParser(prog="holdfast-backup", description=__doc__)
    parser.add_argument("--config", default=context.CONFIG)
    parser.add_argument(
        "--result-file", help="keep the result here, and return one that an interrupted caller has left"
    )
    commands = parser.add_subparsers(required=True, dest="command")

    def add_subcommand(name, function):
        command = commands.add_parser(name, help=function.__doc__, description=function.__doc__)
        command.set_defaults(function=function)
        return command

    job = add_subcommand("run", run_job)
    job.add_argument("name")
    job.add_argument("--set", default="", help="backup set ID shared across engines")
    job.add_argument("--kind", default="", help="type of ad hoc job to run")
    job.add_argument("--options", default="{}", help="options for the ad hoc job, as JSON")
    job.add_argument("--force", action="store_true", help="run even if the job is currently assigned to another host")
    everything = add_subcommand("now", create_backup_set)
    everything.add_argument("--set", default="", help="backup set ID (default: the current time)")
    everything.add_argument("--type", choices=["full", "diff", "incr"], default="full", help="physical backup type")
    everything.add_argument("--engines", default="postgresql,logical,valkey")
    everything.add_argument("--upload", action="store_true", help="also upload the backups to the off-site targets")
    everything.add_argument(
        "--expire-protected", action="store_true", help="also expire the last usable backup of a previous cluster"
    )
    for command in (job, everything):
        command.add_argument(
            "--timeout",
            type=int,
            default=BackupJob.timeout,
            help="seconds without progress after which an ad hoc job fails",
        )
    add_subcommand("status", show_job_status)
    add_subcommand("catalog", show_catalog).add_argument("--deep", action="store_true", help="verify file checksums")
    add_subcommand("prune", prune_backups).add_argument(
        "--dry-run", action="store_true", help="show what would be deleted"
    )
    add_subcommand("verify", verify_backups)
    add_subcommand("deletions", list_deleted_backups)
    add_subcommand("fetch-valkey", fetch_valkey_backup)
    add_subcommand("claim", claim_offsite_targets).add_argument(
        "--take-over", action="store_true", help="replace a lost cluster of the same name"
    )
    copy = add_subcommand("fetch", fetch_backup)
    for name in ("target", "engine", "label"):
        copy.add_argument(name)
    copy.add_argument(
        "--trust", action="store_true", help="accept an unencrypted backup with a missing or invalid HMAC"
    )
    export = add_subcommand("events-export", export_events)
    export.add_argument("--set", default="", help="backup set ID shared across engines")
    for command in (export, add_subcommand("events-import", import_events)):
        command.add_argument("--check", action="store_true", help="show what would be done")
    add_subcommand("find-changes", find_changes)
    add_subcommand("events-known", summarize_akka_journal)
    add_subcommand("restore", restore_logical_backup).add_argument(
        "--check", action="store_true", help="show what would be done"
    )
    return parser


def main() -> int:
    """Run the command and return its exit status."""
    options = build_parser().parse_args()
    try:
        host = context.load_backup_context(options.config)
        if options.function is run_job and find_or_define_job(options).kind == "snapshot":
            ENGINES["snapshot"] = take_snapshots_as_root(host)
        service_user.switch_to_backup_user(host)
        command = functools.partial(options.function, host, options)
        print(
            json.dumps(
                runner.run_or_attach(options.result_file, command) if options.result_file else command(), indent=1
            )
        )
    except (OperationError, OSError) as error:
        print(f"holdfast-backup: {str(error).rstrip('.')}.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
