# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read-only backup report for a host."""

from __future__ import annotations

from typing import Any

from ...pgbackrest import recovery
from ..scheduling.context import BackupContext
from ..storage import backup_catalog, clock
from . import collector


def build_report(context: BackupContext, deep: bool = False) -> dict[str, Any]:
    """Return this host's backups, repositories, jobs and findings as a dictionary."""
    snapshot = collector.collect_catalog(context, deep)
    job_statuses = collector.list_job_statuses(context)
    return {
        "cluster": context.cluster,
        "time": clock.format_current_time(),
        "backups": [backup_catalog.serialize_catalog_entry(entry) for entry in snapshot.entries],
        "repositories": dict(snapshot.repositories),
        "jobs": job_statuses,
        "findings": [finding.__dict__ for finding in collector.check_backup_health(context, snapshot, job_statuses)],
        "summary": summarize_latest_backups(context, snapshot),
    }


def summarize_latest_backups(context: BackupContext, snapshot: collector.CatalogSnapshot) -> list[dict[str, Any]]:
    """Return the last valid and the last verified backup of each engine."""
    engines = sorted({*collector.parse_backup_age_limits(context), *(entry.engine for entry in snapshot.entries)})
    result: list[dict[str, Any]] = []
    for engine in engines:
        good = backup_catalog.find_last_valid_backup(snapshot.entries, engine)
        verified = backup_catalog.find_last_verified_backup(snapshot.entries, engine)
        result.append(
            {
                "engine": engine,
                "good": backup_catalog.serialize_catalog_entry(good) if good else None,
                "proved": backup_catalog.serialize_catalog_entry(verified) if verified else None,
                "window": _format_recovery_window(snapshot) if engine == backup_catalog.POSTGRESQL else None,
                "count": sum(entry.good for entry in snapshot.entries if entry.engine == engine),
            }
        )
    return result


def _format_recovery_window(snapshot: collector.CatalogSnapshot) -> list[str] | None:
    window = snapshot.window
    return [recovery.format_recovery_time(window.start), recovery.format_recovery_time(window.end)] if window else None
