# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plans a restore: chooses the system identifier, timeline and backup for a recovery target. No I/O.

The repositories are authoritative. Data directories only add evidence, so planning works even if all of them are lost.
"""

from __future__ import annotations

import datetime
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ..errors import OperationError
from . import timelines
from .catalog import UNREADABLE, BackupCatalog
from .repository import Backup, compute_segment_end_lsn, format_lsn, parse_lsn
from .timelines import SEGMENT_BYTES, ReplayableWalRange

KINDS = ("latest", "time", "lsn", "xid", "name", "backup")

_LARGEST_XID = 2**32 - 1
_FIRST_XID = 3
_LONGEST_NAME = 63
_LABEL = re.compile(r"^\d{8}-\d{6}F(_\d{8}-\d{6}[DI])?$")
_RESTORED_SEGMENT = re.compile(r'restored log file "([0-9A-F]{24})" from archive')
_RESTORE_COMMAND = re.compile(r"^restore_command = '(.*)'$", re.MULTILINE)
ARCHIVE_SETTING = re.compile(r"^\s*(archive_(?:mode|command|library))\b.*\n?", re.MULTILINE | re.IGNORECASE)
_RECOVERY_SETTING = re.compile(r"^(?:restore_command|recovery_target\w*) =.*\n?", re.MULTILINE)
# Repositories record times in whole seconds.
_RESOLUTION = 1
# A clean shutdown writes its checkpoint to the first page of a segment that it does not archive.
_PAGE_BYTES = 8192


@dataclass(frozen=True)
class RecoveryTarget:
    """A recovery target. moment is the Unix time of a time target, and position is the byte offset of an LSN target."""

    kind: str
    value: str = ""
    moment: float = 0.0
    position: int = 0


@dataclass(frozen=True)
class RecoveryRequest:
    """A restore request. label, timeline and system_identifier narrow the selection. If they are empty or 0, the planner chooses."""

    target: RecoveryTarget
    exclusive: bool = False
    label: str = ""
    timeline: int = 0
    system_identifier: int = 0


@dataclass(frozen=True)
class MemberWalPosition:
    """Evidence from one data directory.

    primary is true for a running primary. position is the end of its WAL. pending is the position up to which it will archive WAL
    before the restore reads any.
    """

    name: str
    system_identifier: int
    timeline: int
    primary: bool = False
    pending: int = 0
    position: int = 0


@dataclass(frozen=True)
class RecoveryPlan:
    """A restore plan.

    arguments are passed to `pgbackrest restore`. end is the position at which recovery will end, or 0 if it is not known in advance.
    last_timeline is the highest timeline that any repository or member has used.
    """

    backup: Backup
    timeline: int
    arguments: tuple[str, ...]
    end: int = 0
    last_timeline: int = 0
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True)
class RecoveryWindow:
    """A point-in-time recovery window, in Unix times."""

    start: float
    end: float


class AmbiguousRecoveryError(OperationError):
    """More than one history fits the request."""


def parse_recovery_request(options: Mapping[str, Any]) -> RecoveryRequest:
    """Parse the operator's restore_* options, whose names are given without that prefix. Raises OperationError."""
    given = {name: options[name] for name in ("exclusive", "label", "timeline", "system_identifier") if name in options}
    return RecoveryRequest(parse_recovery_target(options["type"], options["target"]), **given)


def parse_recovery_target(kind: str, value: str) -> RecoveryTarget:
    """Parse a recovery target.

    kind is one of KINDS. Depending on it, value is an ISO 8601 time with a UTC offset, an LSN, a transaction ID, a restore point name,
    a backup label, or empty for the latest state. Raises OperationError.
    """
    text = value.strip()
    if kind not in KINDS:
        raise OperationError(f"Unknown restore_type {kind!r}", f"Choose from {', '.join(KINDS)}")
    if kind == "latest":
        if text:
            raise OperationError(
                f"restore_target {text!r} cannot be used with restore_type=latest. Omit restore_target"
            )
        return RecoveryTarget(kind)
    if not text:
        raise OperationError(f"restore_type={kind} requires restore_target")
    if kind == "time":
        moment = parse_timestamp(text, "restore_target")
        return RecoveryTarget(kind, moment.strftime("%Y-%m-%d %H:%M:%S.%f+00"), moment=moment.timestamp())
    if kind == "lsn":
        try:
            position = parse_lsn(text)
        except ValueError as error:
            raise OperationError(f"restore_target {error}") from error
        return RecoveryTarget(kind, format_lsn(position), position=position)
    if kind == "xid" and not (text.isascii() and text.isdigit() and _FIRST_XID <= int(text) <= _LARGEST_XID):
        raise OperationError(f"restore_target {text!r} is not a transaction ID between {_FIRST_XID} and {_LARGEST_XID}")
    if kind == "name" and (len(text.encode()) > _LONGEST_NAME or not text.isprintable()):
        raise OperationError(
            f"restore_target {text!r} is not a valid restore point name. Use at most {_LONGEST_NAME} printable characters"
        )
    if kind == "backup" and not _LABEL.match(text):
        raise OperationError(
            f"restore_target {text!r} is not a valid backup label. Expected a label such as 20260131-120000F"
        )
    return RecoveryTarget(kind, text)


def parse_timestamp(text: str, variable: str) -> datetime.datetime:
    """Return an ISO 8601 time with a UTC offset, in UTC. Raises OperationError, which names the variable."""
    try:
        moment = datetime.datetime.fromisoformat(re.sub(r"[zZ]$", "+00:00", text))
    except ValueError as error:
        raise OperationError(
            f"{variable} {text!r} is not a valid timestamp. Expected a value such as 2026-01-31 12:00:00.5+00:00"
        ) from error
    if moment.tzinfo is None:
        raise OperationError(f"{variable} {text!r} has no UTC offset. For UTC, use {text}+00:00")
    return moment.astimezone(datetime.UTC)


def plan_recovery(
    catalog: BackupCatalog,
    request: RecoveryRequest,
    *,
    version: str,
    now: float,
    members: Sequence[MemberWalPosition] = (),
) -> RecoveryPlan:
    """Return the restore that reaches the target with the least WAL to replay.

    version is the installed major version of PostgreSQL. The position of a transaction or restore point is unknown before recovery,
    so those start from the newest backup.
    Raises AmbiguousRecoveryError with the candidate histories, or OperationError with the recoverable range.
    """
    backups = _list_eligible_backups(catalog, request, version)
    if request.target.kind == "time" and request.target.moment > now:
        raise OperationError(
            f"restore_target {request.target.value} is in the future", _describe_recoverable_range(backups)
        )
    plans, errors = [], []
    # Newest first, so that an error describes the cluster that ran last.
    for system in dict.fromkeys(backup.system_identifier for backup in reversed(backups)):
        own = [backup for backup in backups if backup.system_identifier == system]
        try:
            plans.append(
                _plan_recovery_for_system_id(
                    catalog, request, own, [one for one in members if one.system_identifier == system]
                )
            )
        except AmbiguousRecoveryError:
            raise
        except OperationError as error:
            errors.append(error)
    if not plans:
        raise errors[0]
    if len(plans) > 1:
        raise AmbiguousRecoveryError(
            f"The repositories contain backups of {len(plans)} different clusters with this name: "
            + "; ".join(_describe_system_identifier(one.backup, members) for one in plans),
            "Choose one with restore_system_identifier",
        )
    (chosen,) = plans
    warnings = [f"Repository {number} was skipped: {error}" for number, error in catalog.errors.items()]
    others = [one.name for one in members if one.system_identifier != chosen.backup.system_identifier]
    if others:
        warnings.append(f"The data on {', '.join(others)} has a different system identifier than the backup.")
    return replace(chosen, warnings=(*chosen.warnings, *warnings))


def _list_eligible_backups(catalog: BackupCatalog, request: RecoveryRequest, version: str) -> list[Backup]:
    """Return the backups that the request allows, oldest first."""
    if not catalog.backups:
        if catalog.errors:
            reasons = "; ".join(f"Cannot read repository {number}: {text}" for number, text in catalog.errors.items())
            raise OperationError(reasons, f"{UNREADABLE}. The stanza is named after cluster_name")
        raise OperationError(
            "The repositories contain no backup of this cluster", "Check cluster_name and pgbackrest_repositories"
        )
    backups = sorted(catalog.backups, key=lambda backup: (backup.stop, -backup.repository))
    label = request.target.value if request.target.kind == "backup" else request.label
    system = request.system_identifier
    if system and system not in catalog.versions:
        known = ", ".join(map(str, catalog.versions))
        raise OperationError(f"Unknown restore_system_identifier {system}", f"Choose from {known}")
    named = [one for one in backups if label in ("", one.label) and system in (0, one.system_identifier)]
    if not named:
        wanted = " ".join(filter(None, ["backup", label, f"of system identifier {system}" if system else ""]))
        raise OperationError(f"The repositories contain no {wanted}", _describe_recoverable_range(backups))
    matching = [backup for backup in named if catalog.versions[backup.system_identifier] == version]
    if not matching:
        needed = catalog.versions[named[-1].system_identifier]
        raise OperationError(
            f"Backup {named[-1].label} requires PostgreSQL {needed}, but the hosts have PostgreSQL {version}",
            f"Restore it on hosts running PostgreSQL {needed}",
        )
    clean = [backup for backup in matching if label or not backup.faulty]
    if not clean:
        raise OperationError(
            "All backups have page checksum errors",
            f"To restore one anyway, set restore_label={matching[-1].label}",
        )
    return clean


def _plan_recovery_for_system_id(
    catalog: BackupCatalog, request: RecoveryRequest, backups: Sequence[Backup], members: Sequence[MemberWalPosition]
) -> RecoveryPlan:
    """Plan within one system identifier."""
    target, system = request.target, backups[0].system_identifier
    before = [backup for backup in backups if _is_backup_before_target(backup, target)]
    if not before:
        subject = f"Backup {request.label} did not end" if request.label else "No backup ended"
        raise OperationError(f"{subject} before restore_target {target.value}", _describe_recoverable_range(backups))
    archive = catalog.merge_wal_archives(system)
    number = (
        before[-1].stop_timeline if target.kind == "backup" else _choose_timeline(archive, request, before[-1], members)
    )
    pending = max((member.pending for member in members if member.timeline == number), default=0)
    usable = [(backup, route) for backup in before if (route := _find_replayable_wal_range(catalog, backup, number))]
    if not usable:
        raise OperationError(*_explain_unreachable_timeline(archive, number, before))
    reaching = [(backup, route) for backup, route in usable if _can_reach_target(route, target, pending)]
    if not reaching:
        route = max((route for _backup, route in usable), key=lambda route: route.end)
        cause = f"segment {route.gaps[0]} is missing" if route.gaps else "the archive ends"
        raise OperationError(
            f"restore_target {target.value} is outside the archive: on timeline {number}, {cause} "
            f"at LSN {format_lsn(route.end)} (archived at {format_recovery_time(route.time)})",
            "Choose an earlier target, or set restore_type=latest",
        )

    def rank_backup(pair: tuple[Backup, ReplayableWalRange]) -> tuple[float, int, int]:
        # Prefer the repository with the most WAL, so that a lagging one does not cause data loss.
        complete = target.kind in ("time", "lsn", "backup") or (pending and not pair[1].gaps)
        return math.inf if complete else pair[1].end, pair[0].stop, -pair[0].repository

    backup, route = max(reaching, key=rank_backup)
    warnings = []
    loss = _describe_data_loss(route, [one for one in members if one.timeline == number and not pending])
    if loss and target.kind == "latest" and not request.timeline:
        raise AmbiguousRecoveryError(
            loss, f"Repair archiving first, or accept the data loss by setting restore_timeline={number}"
        )
    if loss and target.kind in ("latest", "xid", "name"):
        warnings.append(f"{loss}.")
    if backup.faulty:
        warnings.append(f"Backup {backup.label} has page checksum errors.")
    ends = {"latest": route.end, "lsn": target.position, "backup": backup.stop_lsn}
    return RecoveryPlan(
        backup,
        number,
        _build_restore_arguments(request, backup, catalog.archives[backup.repository, system][number]),
        end=ends.get(target.kind, 0),
        last_timeline=max([*archive, *(member.timeline for member in members)]),
        warnings=tuple(warnings),
    )


def _describe_data_loss(route: ReplayableWalRange, members: Sequence[MemberWalPosition]) -> str:
    """Return why recovery to the end of the archive would miss transactions, or an empty string."""
    ahead = ", ".join(member.name for member in members if member.position > route.end + _PAGE_BYTES)
    if not route.gaps and not ahead:
        return ""
    missing = "; ".join(map(str, route.gaps)) or f"the latest WAL of {ahead}"
    return f"The archive is missing {missing}, so transactions committed after {format_recovery_time(route.time)} cannot be restored"


def _is_backup_before_target(backup: Backup, target: RecoveryTarget) -> bool:
    if target.kind == "time":
        return backup.stop + _RESOLUTION <= target.moment
    return target.kind != "lsn" or backup.stop_lsn <= target.position


def _choose_timeline(
    archive: timelines.Archive, request: RecoveryRequest, newest: Backup, members: Sequence[MemberWalPosition]
) -> int:
    """Return the timeline to follow. newest is the last backup before the target."""
    if request.timeline:
        if request.timeline not in archive:
            raise OperationError(
                f"The archive has no timeline {request.timeline}",
                f"Choose from {_describe_timelines(archive, archive)}",
            )
        return request.timeline
    current = max((member.timeline for member in members), default=0)
    if request.target.kind == "time":
        candidates = timelines.list_active_timelines(archive, request.target.moment)
        # Copying a repository resets its file modification times, but the backup metadata keeps its timestamps.
        if newest.stop_timeline in archive and max(candidates, default=0) < newest.stop_timeline:
            candidates = [timelines.find_latest_failover_timeline(archive, newest.stop_timeline)]
    else:
        candidates = timelines.list_active_timelines(archive)
        if current and current not in archive:
            raise AmbiguousRecoveryError(
                f"The cluster is on timeline {current}, which is not in the archive, so its latest transactions cannot be restored",
                f"Repair archiving first, or accept the data loss by setting restore_timeline to one of"
                f" {_describe_timelines(archive, candidates)}",
            )
        candidates = sorted({*candidates, current} - {0})
    if current in candidates and any(member.primary and member.timeline == current for member in members):
        return current
    if not candidates:
        raise OperationError(
            "The archive has no WAL for this cluster",
            "Check that the repository's archive directory contains WAL files",
        )
    if len(candidates) > 1:
        raise AmbiguousRecoveryError(
            f"Recovery could follow more than one timeline: {_describe_timelines(archive, candidates, members)}",
            "Choose one with restore_timeline",
        )
    return candidates[0]


def _find_replayable_wal_range(catalog: BackupCatalog, backup: Backup, number: int) -> ReplayableWalRange | None:
    """Return how far a backup can be recovered along a timeline in its own repository, or None if it never becomes consistent."""
    archive = catalog.archives.get((backup.repository, backup.system_identifier), {})
    if number not in archive or not timelines.can_reach_timeline(backup, archive[number]):
        return None
    route = timelines.compute_replayable_range(archive, number, backup.start_lsn)
    return route if route.end >= backup.stop_lsn else None


def _can_reach_target(route: ReplayableWalRange, target: RecoveryTarget, pending: int) -> bool:
    growing = bool(pending) and not route.gaps
    if target.kind == "time":
        # PostgreSQL recognizes a time target only by a later commit.
        return growing or target.moment <= route.time + _RESOLUTION
    return target.kind != "lsn" or target.position < route.end or (growing and target.position <= pending)


def _explain_unreachable_timeline(
    archive: timelines.Archive, number: int, backups: Sequence[Backup]
) -> tuple[str, str]:
    others = ", ".join(str(one) for one in sorted({backup.stop_timeline for backup in backups} - {number}))
    remedy = (
        f"Backups exist on timeline {others}; choose one with restore_timeline"
        if others
        else _describe_recoverable_range(backups)
    )
    if number in archive and not archive[number].history_archived:
        name = timelines.format_history_file_name(number)
        return (
            f"The archive is missing {name}, so no backup can be rolled forward to timeline {number}",
            f"If a member still has pg_wal/{name}, add it with `pgbackrest archive-push`. {remedy}",
        )
    return f"No backup has the WAL required to reach timeline {number}", remedy


def _build_restore_arguments(request: RecoveryRequest, backup: Backup, timeline: timelines.Timeline) -> tuple[str, ...]:
    target = request.target
    options = [f"--repo={backup.repository}", f"--set={backup.label}"]
    if target.kind == "backup":
        # pgBackRest rejects --target-timeline here (error 031) and stays on the backup's timeline anyway.
        return (*options, "--type=immediate", "--target-action=promote")
    # PostgreSQL accepts a number only if it finds the history file.
    options.append(f"--target-timeline={timeline.number if timeline.history_archived else 'current'}")
    if target.kind == "latest":
        return (*options, "--type=default")
    options += [f"--type={target.kind}", f"--target={target.value}", "--target-action=promote"]
    # recovery_target_inclusive does not apply to a restore point.
    return (*options, "--target-exclusive") if request.exclusive and target.kind != "name" else tuple(options)


def list_recoverable_backups(
    catalog: BackupCatalog, system_identifier: int, timeline: int
) -> list[tuple[Backup, ReplayableWalRange]]:
    """Return the backups without checksum errors that lead to a timeline, oldest first, and how far each can be recovered."""
    own = [one for one in catalog.backups if one.system_identifier == system_identifier and not one.faulty]
    ordered = sorted(own, key=lambda backup: backup.stop)
    return [(backup, route) for backup in ordered if (route := _find_replayable_wal_range(catalog, backup, timeline))]


def compute_recovery_window(catalog: BackupCatalog, system_identifier: int, timeline: int) -> RecoveryWindow | None:
    """Return the most recent period that can be restored along a timeline, or None if no backup leads to it."""
    found = list_recoverable_backups(catalog, system_identifier, timeline)
    if not found:
        return None
    end = max(route.end for _backup, route in found) - SEGMENT_BYTES
    reaching = [(backup, route) for backup, route in found if route.end >= end]
    start = min(backup.stop for backup, _route in reaching) + _RESOLUTION
    return RecoveryWindow(start, max(start, *(route.time for _backup, route in reaching)))


def add_fetch_retries(configuration: str) -> str:
    """Return the postgresql.auto.conf that pgBackRest has written, with a restore_command that tries three times.

    PostgreSQL takes any failure for the end of the archive. pgBackRest exits with 1 only if the file is not in the archive.
    """
    loop = r"for pause in 1 4 0; do \1; status=$?; [ $status -le 1 ] && break; sleep $pause; done; exit $status"
    return _RESTORE_COMMAND.sub(f"restore_command = '{loop}'", configuration)


def remove_archive_settings(configuration: str) -> str:
    """Return a restored postgresql.auto.conf without the archiving and recovery settings, which would override Patroni's."""
    return _RECOVERY_SETTING.sub("", ARCHIVE_SETTING.sub("", configuration))


def parse_replay_position(log: str) -> int:
    """Return the position that recovery has reached according to the server log, or 0 before the first segment."""
    return max(map(compute_segment_end_lsn, _RESTORED_SEGMENT.findall(log)), default=0)


def explain_recovery_failure(log: str, path: str) -> tuple[str, str]:
    """Return the problem and the remedy for a server that exited during recovery, from the end of its log."""
    remedy = "Retry with a different recovery target, or revert with restore_action=rollback"
    if "before configured recovery target was reached" in log:
        remedy = f"If the target precedes the backup, choose an older backup with restore_label. {remedy}"
    errors = [line for line in log.splitlines() if re.search("(FATAL|PANIC|ERROR):", line) and "accepting" not in line]
    return f"PostgreSQL stopped during recovery: {' / '.join((errors or log.splitlines())[-3:])} (see {path})", remedy


def format_recovery_time(moment: float) -> str:
    """Return a Unix time in the form that restore_target accepts."""
    return datetime.datetime.fromtimestamp(moment, datetime.UTC).strftime("%Y-%m-%d %H:%M:%S+00:00")


def _describe_recoverable_range(backups: Sequence[Backup]) -> str:
    first = backups[0]
    labels = ", ".join(dict.fromkeys(backup.label for backup in backups[-5:]))
    return (
        f"The earliest possible recovery target is {format_recovery_time(first.stop + _RESOLUTION)} or LSN {format_lsn(first.stop_lsn)}, "
        f"the end of backup {first.label}. The newest backups are {labels}"
    )


def _describe_system_identifier(backup: Backup, members: Sequence[MemberWalPosition]) -> str:
    hosts = ", ".join(member.name for member in members if member.system_identifier == backup.system_identifier)
    details = f"backup {backup.label}, {backup.size >> 20} MiB" + (f", now on {hosts}" if hosts else "")
    return f"{backup.system_identifier} ({details})"


def _describe_timelines(
    archive: timelines.Archive, numbers: Sequence[int] | timelines.Archive, members: Sequence[MemberWalPosition] = ()
) -> str:
    described = []
    for number in sorted(numbers):
        timeline = archive[number]
        details = [f"last archived {format_recovery_time(max([timeline.created, *timeline.segments.values()]))}"]
        if timeline.parent_fork:
            details.append(
                f"forked from {timeline.parent_fork.timeline} at {format_lsn(timeline.parent_fork.position)}"
            )
        details += [f"on {member.name}" for member in members if member.timeline == number]
        described.append(f"{number} ({', '.join(details)})")
    return "; ".join(described)
