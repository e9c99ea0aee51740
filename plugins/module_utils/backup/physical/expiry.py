# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plans the expiry of pgBackRest's backups so that the last usable backup of every cluster survives. No I/O.

pgBackRest 2.55.1 and 2.60.0 count full backups regardless of their system identifier and of page checksum errors. Two backups of a new,
empty cluster, or two corrupt ones, would expire everything that is worth restoring.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from ...pgbackrest.repository import Backup

# The default of release 0.3, which an upgrade must not shorten.
MINIMUM_FULL_BACKUPS = 2
# The largest retention that pgBackRest accepts.
_UNLIMITED = 9_999_999


@dataclass(frozen=True)
class ExpiryPlan:
    """The options of each `pgbackrest expire` to run, in order, and the labels of the backups that are kept beyond their retention."""

    commands: tuple[tuple[str, ...], ...]
    protected: tuple[str, ...] = ()


def count_default_retention(backups: Sequence[Backup], *, days: int, now: float, missing_cycles: int) -> int:
    """Return the number of full backups that the default retention keeps.

    These are enough to restore the last `days` days, less those for which the disk has no space, and at least MINIMUM_FULL_BACKUPS.
    """
    fulls = [backup for backup in backups if backup.kind == "full"]
    wanted = 1 + sum(backup.stop >= now - days * 86_400 for backup in fulls)
    return max(MINIMUM_FULL_BACKUPS, min(wanted, len(fulls) - missing_cycles))


def plan_expiry(backups: Sequence[Backup], number: int, *, count: int, days: int, now: float) -> ExpiryPlan:
    """Plan the expiry for one repository. Full backups are retained for `days` days, or by count if days is 0."""
    ordered = sorted(backups, key=lambda backup: (backup.stop, backup.label))
    fulls = [backup for backup in ordered if backup.kind == "full"]
    # Retention by time keeps one backup from before the period, so that all of the period can be restored.
    due = [backup for backup in fulls if backup.stop < now - days * 86_400][:-1] if days else fulls[:-count]
    last = {backup.system_identifier: backup for backup in sorted(ordered, key=lambda backup: not backup.faulty)}
    needed = {backup.label.partition("_")[0] for backup in last.values()}
    protected = tuple(backup.label for backup in due if backup.label in needed)
    repo = f"--repo{number}-retention"
    options: tuple[str, ...] = (f"--repo={number}",)
    if any(backup.kind != "full" and backup is not ordered[-1] for backup in last.values()):
        options += (f"{repo}-diff={_UNLIMITED}",)
    if not protected:
        by_count = () if days else (f"{repo}-full-type=count", f"{repo}-full={count}")
        return ExpiryPlan(((*options, *by_count),))
    options += (f"{repo}-full-type=count",)
    expired = [backup.label for backup in due if backup.label not in needed]
    singly = tuple((*options, f"{repo}-full={_UNLIMITED}", f"--set={label}") for label in expired)
    # WAL expires only when the number of full backups has reached the retention.
    return ExpiryPlan((*singly, (*options, f"{repo}-full={len(fulls) - len(expired)}")), protected)
