# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A unified catalog of the backups of all engines and repositories. No I/O."""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from ...health import Finding
from ...pgbackrest.repository import Backup, format_lsn
from .manifest import Manifest, format_timestamp, parse_timestamp
from .verification import UPGRADE, VerificationRecord

POSTGRESQL = "postgresql"
# The kind of a backup whose manifest is missing or unreadable.
UNKNOWN_KIND = "unknown"


@dataclass(frozen=True)
class CatalogEntry:
    """One backup in one repository.

    series identifies the backup type and, for a dump, the database. location is the path within the repository. start and end are Unix
    times. good is true if the backup is complete and usable; otherwise, problem gives the reason. `proved` or `failed` is the time of
    the last restore drill, and drill is its name. needs lists the labels of the backups that this one depends on. rehearsal describes
    the last upgrade rehearsal and its result.
    """

    engine: str
    kind: str
    label: str
    repository: str
    location: str
    start: float
    end: float
    bytes: int
    cluster: str = ""
    series: str = ""
    set: str = ""
    position: Mapping[str, Any] = field(default_factory=dict)
    expiry: float | None = None
    sha256: str = ""
    good: bool = True
    problem: str = ""
    proved: float | None = None
    failed: float | None = None
    drill: str = ""
    rto_seconds: float | None = None
    needs: tuple[str, ...] = ()
    rehearsal: str = ""


@dataclass(frozen=True)
class BackupAgeLimits:
    """Maximum ages in seconds of an engine's last valid backup and last verification. 0 disables a limit."""

    valid: float = 0.0
    verified: float = 0.0


def build_pgbackrest_entries(
    stanza: str, backups: Iterable[Backup], repository: Mapping[str, Any]
) -> Iterator[CatalogEntry]:
    """Yield the entries for those pgBackRest backups that are in a repository, given its section of the host's configuration."""
    own = {item.label: item for item in backups if item.repository == repository["number"]}
    days = repository.get("retention_days")
    for item in own.values():
        # An incremental backup expires with the full backup it is based on.
        full = own.get(item.label.split("_")[0], item)
        yield CatalogEntry(
            engine=POSTGRESQL,
            kind=item.kind,
            label=item.label,
            repository=repository["name"],
            location=f"{repository['path']}/backup/{stanza}/{item.label}",
            start=float(item.start),
            end=float(item.stop),
            bytes=item.stored,
            cluster=stanza,
            set=item.annotations.get("set", ""),
            position={
                "lsn": format_lsn(item.stop_lsn),
                "timeline": item.stop_timeline,
                "system_identifier": str(item.system_identifier),
            },
            expiry=full.stop + days * 86_400.0 if days else None,
            good=not item.faulty,
            problem="pgBackRest found page checksum errors" if item.faulty else "",
            needs=(item.prior,) if item.prior else (),
        )


def build_manifest_entry(
    manifest: Manifest, repository: str, location: str, *, sha256: str, problems: Sequence[str] = (), days: int = 0
) -> CatalogEntry:
    """Return the catalog entry for a file-based backup.

    sha256 is the checksum of the manifest, which lists the checksums of all files. problems lists validation errors. days is the
    retention period if retention is purely time-based.
    """
    end = parse_timestamp(manifest.end)
    return CatalogEntry(
        engine=manifest.engine,
        kind=manifest.kind,
        label=manifest.label,
        repository=repository,
        location=location,
        start=parse_timestamp(manifest.start),
        end=end,
        bytes=manifest.bytes,
        cluster=manifest.cluster,
        series=derive_retention_series(manifest),
        set=manifest.set,
        position=manifest.position,
        expiry=end + days * 86_400.0 if days else None,
        sha256=sha256,
        good=not problems,
        problem="; ".join(problems),
    )


def derive_retention_series(manifest: Manifest) -> str:
    """Return a backup's retention series: its engine, its kind, and its database or archive name, if any."""
    database, archive = manifest.extras.get("database"), manifest.extras.get("archive")
    named = [database, archive.get("name") if isinstance(archive, dict) else None]
    return "/".join([manifest.engine, manifest.kind, *(text for text in named if isinstance(text, str) and text)])


def attach_drill_results(entries: Iterable[CatalogEntry], records: Iterable[VerificationRecord]) -> list[CatalogEntry]:
    """Return the entries with their drill results, newest first. Each copy of a backup has a separate result."""
    ordered = sorted(records, key=lambda verification: parse_timestamp(verification.proved))
    rehearsals = {(POSTGRESQL, one.label): f"{one.drill}: {one.verdict}" for one in ordered if one.engine == UPGRADE}
    result = [
        replace(_attach_latest_drill_result(entry, ordered), rehearsal=rehearsals.get((entry.engine, entry.label), ""))
        for entry in entries
    ]
    return sorted(result, key=lambda entry: (-entry.end, entry.engine, entry.label, entry.repository))


def _attach_latest_drill_result(entry: CatalogEntry, oldest_first: Sequence[VerificationRecord]) -> CatalogEntry:
    """Return the entry updated with its latest drill result."""
    for record in reversed(oldest_first):
        if (record.engine, record.label) == (entry.engine, entry.label) and record.repository in ("", entry.repository):
            moment = parse_timestamp(record.proved)
            proved, failed = (moment, None) if record.ok else (None, moment)
            return replace(entry, drill=record.drill, proved=proved, failed=failed, rto_seconds=record.rto_seconds)
    return entry


def find_last_valid_backup(entries: Iterable[CatalogEntry], engine: str) -> CatalogEntry | None:
    """Return an engine's newest valid backup."""
    return max(
        (item for item in entries if item.engine == engine and item.good), key=lambda item: item.end, default=None
    )


def find_last_verified_backup(entries: Iterable[CatalogEntry], engine: str) -> CatalogEntry | None:
    """Return an engine's newest verified backup."""
    verified = [item for item in entries if item.engine == engine and item.good and item.proved is not None]
    return max(verified, key=lambda item: item.end, default=None)


def find_failed_drill(entries: Sequence[CatalogEntry], engine: str) -> CatalogEntry | None:
    """Return a backup whose drill failed, unless a newer one has been verified in its place.

    A drill restores one backup from each repository, and one event archive of each series. Their results are independent.
    """
    for item in (item for item in entries if item.engine == engine and item.failed is not None):
        peers = (one for one in entries if one.repository == item.repository)
        verified = find_last_verified_backup(
            (one for one in peers if engine != "events" or one.series == item.series), engine
        )
        if verified is None or verified.end <= item.end:
            return item
    return None


def _find_backup_for_age_limit(entries: Sequence[CatalogEntry], engine: str) -> CatalogEntry | None:
    """Return the backup that the age limit applies to: for pgBackRest, the latest one in the repository that is furthest behind."""
    if engine != POSTGRESQL:
        return find_last_valid_backup(entries, engine)
    names = sorted({item.repository for item in entries})
    latest = (find_last_valid_backup((item for item in entries if item.repository == name), engine) for name in names)
    return min(filter(None, latest), key=lambda item: item.end, default=None)


def check_backups_per_engine(
    entries: Sequence[CatalogEntry], limits: Mapping[str, BackupAgeLimits], now: float
) -> list[Finding]:
    """Return the findings for each engine in limits."""
    return [
        finding for engine in sorted(limits) for finding in _check_engine_backups(entries, engine, limits[engine], now)
    ]


def _check_engine_backups(
    entries: Sequence[CatalogEntry], engine: str, limit: BackupAgeLimits, now: float
) -> Iterator[Finding]:
    good, verified = _find_backup_for_age_limit(entries, engine), find_last_verified_backup(entries, engine)
    if limit.valid and (good is None or now - good.end > limit.valid):
        yield Finding(
            "backup_overdue",
            "critical",
            engine,
            f"the last valid backup is {format_age(now - good.end)} old ({good.label} in {good.repository})"
            if good
            else "no valid backup",
            f"a backup within the last {format_age(limit.valid)}",
            "Run status.yml to see why the job failed or did not run, then run backup.yml.",
        )
    if limit.verified and (verified is None or verified.proved is None or now - verified.proved > limit.verified):
        yield Finding(
            "backup_unverified",
            "critical",
            engine,
            f"the last successful restore drill was {format_age(now - (verified.proved or 0))} ago ({verified.label})"
            if verified
            else "no backup has been verified by a restore drill",
            f"a successful restore drill within the last {format_age(limit.verified)}",
            "Run restore_drill.yml and review the result.",
        )
    if failed := find_failed_drill(entries, engine):
        yield Finding(
            "backup_drill_failed",
            "critical",
            engine,
            f"the restore drill failed for backup {failed.label} in {failed.repository}",
            "a successful restore drill",
            "Review the drill result, then take a new backup and verify it.",
        )
    bad = [item for item in entries if item.engine == engine and not item.good]
    if bad:
        yield Finding(
            "backup_broken",
            "warning",
            engine,
            f"{len(bad)} invalid backup(s), including {bad[0].label} in {bad[0].repository}: {bad[0].problem}",
            "no invalid backups",
            _describe_invalid_backup_remedy(bad),
        )


def _describe_invalid_backup_remedy(invalid: Sequence[CatalogEntry]) -> str:
    # Without a manifest, the backup's cluster and series are unknown, so no other backup supersedes it.
    if unknown := next((entry for entry in invalid if entry.kind == UNKNOWN_KIND), None):
        return (
            "Backups without a readable manifest are never pruned. If you cannot repair the manifest, "
            f"delete the directory {unknown.engine}/{unknown.label} from {unknown.repository} ({unknown.location})."
        )
    return "Leave invalid backups in place. They are pruned automatically once a newer valid backup exists."


def format_age(span: float) -> str:
    """Format a duration for display: 40 s, 12 min, 30 h, 9 days."""
    for unit, name, below in ((1, "s", 120), (60, "min", 7_200), (3_600, "h", 172_800)):
        if span < below:
            return f"{span / unit:.0f} {name}"
    return f"{span / 86_400:.0f} days"


def serialize_catalog_entry(entry: CatalogEntry) -> dict[str, Any]:
    """Return an entry as a dictionary. Times are ISO 8601 strings, or None if unset."""
    content = asdict(entry)
    for name in ("start", "end", "expiry", "proved", "failed"):
        moment = content[name]
        content[name] = (
            None if moment is None else format_timestamp(datetime.datetime.fromtimestamp(moment, datetime.UTC))
        )
    return {**content, "needs": list(entry.needs), "position": dict(entry.position)}
