# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Create and list physical PostgreSQL backups with pgBackRest."""

from __future__ import annotations

import functools
import os
from collections.abc import Mapping, Sequence
from typing import Any

from ...errors import OperationError
from ...host.files.privileges import run_as_user
from ...host.polling import poll, sleep
from ...host.progress.command import run_program
from ...host.progress.estimate import PGBACKREST_PROGRESS_OPTION
from ...patroni.cluster import PatroniMember
from ...pgbackrest import catalog, recovery
from ...pgbackrest.reachable_hosts import exclude_unreachable_hosts
from ...pgbackrest.repository import Backup, Stanza
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from ..storage import clock
from . import disk_space, expiry

INFO_SECONDS = 120
# Time allowed for a failover to complete, and the maximum number of attempts for a backup interrupted by failovers.
FAILOVER_SECONDS = 120
ATTEMPTS = 3


def list_host_repositories(context: BackupContext) -> list[Mapping[str, Any]]:
    """Return the repositories whose backups this host takes."""
    return [item for item in context.require_config_section("pgbackrest")["repositories"] if item["own"]]


def run_backup_job(context: BackupContext, job: BackupJob) -> JobResult:
    """Take a backup in each repository, and expire old ones. Raises OperationError after it has tried all repositories."""
    repositories = {item["name"]: item for item in list_host_repositories(context)}
    wanted = job.options.get("repositories") or list(repositories)
    if unknown := set(wanted) - set(repositories):
        raise OperationError(f"This host is not configured to back up to repository {', '.join(sorted(unknown))}")
    if not wanted:
        return JobResult("this host does not take the backups of any repository", {}, skipped=True)
    labels, stored, errors = [], 0, []
    protected: list[str] = []
    for name in wanted:
        try:
            backup = _take_backup(context, repositories[name], job.options["type"])
            labels.append(backup.label)
            stored += backup.stored
            protected += _expire_backups(context, repositories[name], bool(job.options.get("expire_protected")))
            if backup.faulty:
                raise OperationError(f"backup {backup.label} has page checksum errors")
        except OperationError as error:
            errors.append(f"repository {name}: {error}")
    if errors:
        raise OperationError("; ".join(errors) + (f" (created: {', '.join(labels)})" if labels else ""))
    note = f"; set confirm_expire to delete these expired backups: {', '.join(protected)}" if protected else ""
    return JobResult(f"{job.options['type']} backup {', '.join(labels)}{note}", {"postgresql": labels}, stored)


def _expire_backups(context: BackupContext, repository: Mapping[str, Any], confirmed: bool) -> Sequence[str]:
    number = repository["number"]
    count, days = int(repository.get("retention_full", 2)), int(repository.get("retention_days", 0))
    backups, now = inspect_repository(context, number).backups, clock.get_utc_time().timestamp()
    if repository.get("has_default_retention"):
        missing = disk_space.measure_repository(repository, backups).missing_cycles if repository["local"] else 0
        count, days = expiry.count_default_retention(backups, days=days, now=now, missing_cycles=missing), 0
    # Without any backups to consider, the plan protects none.
    plan = expiry.plan_expiry([] if confirmed else backups, number, count=count, days=days, now=now)
    for options in plan.commands:
        run_pgbackrest(context, [*options, "expire"])
    return plan.protected


def _take_backup(context: BackupContext, repository: Mapping[str, Any], kind: str) -> Backup:
    number = repository["number"]
    if repository.get("local"):
        with run_as_user("postgres"):
            contexts.require_free_space(
                os.path.join(repository["path"], "backup"), 16 << 20, f"repository {repository['name']}"
            )
    before = {item.label for item in inspect_repository(context, number).backups if item.repository == number}
    options = [f"--repo={number}", f"--type={kind}"]
    if context.set:
        options.append(f"--annotation=set={context.set}")
    for attempt in range(1, ATTEMPTS + 1):
        leader = contexts.find_healthy_leader(contexts.wait_for_leader(context, FAILOVER_SECONDS))
        with run_as_user("postgres"):
            members = exclude_unreachable_hosts()
        try:
            run_pgbackrest(
                context,
                [*options, *members, PGBACKREST_PROGRESS_OPTION, "backup"],
                progress=f"Backing up to {repository['name']}",
            )
            break
        except OperationError:
            # A failover aborts the backup, so retry if the leader has changed.
            sleep(1)
            if attempt == ATTEMPTS or not _has_leader_changed(context, leader):
                raise
    created = [
        item
        for item in inspect_repository(context, number).backups
        if item.repository == number and item.label not in before
    ]
    if not created:
        raise OperationError("pgBackRest reported success, but no new backup was found")
    return created[-1]


def _has_leader_changed(context: BackupContext, earlier: PatroniMember | None) -> bool:
    """Return whether the leader or the timeline has changed, waiting briefly for a failover in progress."""
    for _attempt in poll(FAILOVER_SECONDS / 2, 1):
        if leader := contexts.find_healthy_leader(contexts.query_patroni_cluster(context)):
            return not earlier or (leader.name, leader.timeline) != (earlier.name, earlier.timeline)
    return True


def run_pgbackrest(
    context: BackupContext, arguments: Sequence[str], seconds: float | None = None, progress: str = ""
) -> str:
    """Run pgBackRest as postgres and return its output. progress is passed to run_program. Raises OperationError."""
    stanza = context.require_config_section("pgbackrest")["stanza"]
    command = ["pgbackrest", f"--stanza={stanza}", *arguments]
    return run_program(command, user="postgres", seconds=seconds, progress=progress)


def inspect_repository(context: BackupContext, number: int) -> Stanza:
    """Return the backups in one repository. Raises OperationError."""
    return catalog.read_repository_info(
        _build_pgbackrest_runner(context), context.require_config_section("pgbackrest")["stanza"], number
    )


def read_catalog(context: BackupContext) -> catalog.BackupCatalog:
    """Return the backups and archives in this host's repositories."""
    numbers = [item["number"] for item in list_host_repositories(context)]
    return catalog.read_catalog(
        _build_pgbackrest_runner(context), context.require_config_section("pgbackrest")["stanza"], numbers
    )


def measure_databases(context: BackupContext, backup: Backup) -> dict[int, tuple[str, int]]:
    """Return the name and the size in bytes of each database in a backup, by OID. Raises OperationError."""
    stanza = context.require_config_section("pgbackrest")["stanza"]
    return catalog.measure_databases(_build_pgbackrest_runner(context), stanza, backup)


def _build_pgbackrest_runner(context: BackupContext) -> catalog.CommandRunner:
    return functools.partial(run_pgbackrest, context, seconds=INFO_SECONDS)


def query_primary_timeline(context: BackupContext) -> int:
    """Return the timeline of the running primary, or 0 if there is none or Patroni is unreachable."""
    try:
        leader = contexts.find_healthy_leader(contexts.query_patroni_cluster(context))
    except OperationError:
        return 0
    return (leader.timeline or 0) if leader else 0


def plan_restore(
    context: BackupContext, contents: catalog.BackupCatalog, request: recovery.RecoveryRequest, pending: int = 0
) -> recovery.RecoveryPlan:
    """Plan a restore on this host, with the running primary as evidence. pending is as in MemberWalPosition. Raises OperationError."""
    timeline, system = query_primary_timeline(context), next(iter(contents.current.values()), 0)
    members = (
        [recovery.MemberWalPosition("the primary", system, timeline, primary=True, pending=pending)] if timeline else []
    )
    # Debian installs the executables in /usr/lib/postgresql/VERSION/bin.
    version = os.path.basename(os.path.dirname(context.require_config_section("postgresql")["bin_dir"]))
    return recovery.plan_recovery(
        contents, request, version=version, now=clock.get_utc_time().timestamp(), members=members
    )
