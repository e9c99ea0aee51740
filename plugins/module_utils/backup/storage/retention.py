# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Retention of file-based backups, none of which depends on another. No I/O.

Rules select the backups to keep, and a backup is deleted only if no rule selects it. Regardless of the rules, each series (for example,
one kind of dump of one database) keeps its newest valid backup and its newest verified backup.
A backup is also kept until a newer valid one supersedes it.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, fields
from typing import TYPE_CHECKING

from ...errors import OperationError

if TYPE_CHECKING:
    from .backup_catalog import CatalogEntry

_MAX_RULE_VALUE = 100_000
_DAY = 86_400.0


@dataclass(frozen=True)
class RetentionRule:
    """A retention rule. A backup is kept if it matches any field.

    count keeps the newest N backups, and days keeps those completed in the last N days. daily, weekly, monthly and yearly keep the
    newest backup from each of the last N days, ISO weeks, months or years (UTC) that have one.
    """

    count: int = 0
    days: int = 0
    daily: int = 0
    weekly: int = 0
    monthly: int = 0
    yearly: int = 0

    @property
    def longest_days(self) -> int:
        """The age in days of the oldest backup that the rule keeps, if one is taken every day."""
        return max(self.count, self.days, self.daily, self.weekly * 7, self.monthly * 31, self.yearly * 366)


_PERIODS: dict[str, Callable[[datetime.datetime], tuple[int, ...]]] = {
    "daily": lambda moment: (moment.year, moment.month, moment.day),
    "weekly": lambda moment: tuple(moment.isocalendar())[:2],
    "monthly": lambda moment: (moment.year, moment.month),
    "yearly": lambda moment: (moment.year,),
}


def parse_rule(entry: object, where: str = "retention") -> RetentionRule:
    """Parse a retention rule from a dictionary. Raises OperationError."""
    names = [field.name for field in fields(RetentionRule)]
    if not isinstance(entry, Mapping):
        raise OperationError(
            f"{where}: {entry!r} is not a valid rule; expected a dictionary with any of {', '.join(names)}"
        )
    unknown = [str(name) for name in entry if name not in names]
    if unknown:
        raise OperationError(f"{where}: unknown key {', '.join(sorted(unknown))}; choose from {', '.join(names)}")
    for name, value in entry.items():
        if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= _MAX_RULE_VALUE:
            raise OperationError(f"{where}: {name} is {value!r}; expected an integer from 0 to {_MAX_RULE_VALUE}")
    rule = RetentionRule(**entry)
    if not any(entry.values()):
        raise OperationError(
            f"{where}: the rule would retain no backups; at least one of {', '.join(names)} must be greater than 0"
        )
    return rule


def find_expired_backups(entries: Iterable[CatalogEntry], rule: RetentionRule, now: float) -> dict[str, str]:
    """Return the reason for deleting each expired backup of one engine in one repository, by label. now is a Unix time."""
    series: dict[str, list[CatalogEntry]] = {}
    for entry in sorted(entries, key=lambda entry: (entry.end, entry.label), reverse=True):
        series.setdefault(entry.series, []).append(entry)
    return {
        entry.label: "superseded and not retained by any rule"
        if entry.good
        else "invalid and superseded by a valid backup"
        for name in sorted(series)
        for entry in _find_expired_in_series(series[name], rule, now)
    }


def _find_expired_in_series(newest_first: list[CatalogEntry], rule: RetentionRule, now: float) -> list[CatalogEntry]:
    # Invalid backups do not count, so that they cannot displace valid ones.
    valid = [entry for entry in newest_first if entry.good]
    if not valid:
        return []
    kept = valid[: max(1, rule.count)]
    kept += [entry for entry in valid if entry.proved is not None][:1]
    kept += [entry for entry in valid if rule.days and entry.end >= now - rule.days * _DAY]
    for name, get_period in _PERIODS.items():
        newest_by_period: dict[tuple[int, ...], CatalogEntry] = {}
        for entry in valid:
            newest_by_period.setdefault(get_period(datetime.datetime.fromtimestamp(entry.end, datetime.UTC)), entry)
        kept += list(newest_by_period.values())[: getattr(rule, name)]
    labels = {entry.label for entry in kept}
    return [entry for entry in newest_first if entry.label not in labels and entry.end <= valid[0].end]
