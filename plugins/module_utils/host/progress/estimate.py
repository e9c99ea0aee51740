# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Calculate progress, rate and remaining time from server-reported counters. No I/O."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from ...formatting import format_duration, format_size

BYTES, PERCENT = "bytes", "%"
# Enables pgBackRest's progress output.
PGBACKREST_PROGRESS_OPTION = "--log-level-console=detail"
# Report a stall after this many seconds without an update.
STALL_SECONDS = 30
# pgBackRest, for each file: `backup file /base/1/2 (8KB, 12.34%) checksum …` (log level detail; backupJobResult and
# restoreJobResult in src/command of 2.44 to 2.57). For a small file, the size follows `bundle 79/215824, `.
_PGBACKREST_PROGRESS = re.compile(r", (?P<percent>\d+(?:\.\d+)?)%\)")
# Routine pgBackRest output at that level: `2026-11-26 04:12:43.511 P00   INFO: backup command begin …`.
_PGBACKREST_ROUTINE_LINE = re.compile(r"^\S+ \S+ P\d+ +(INFO|DETAIL): ")
# PostgreSQL tools with --progress: `12/60 MB (20%) computed`, `123/456 relations (26%)`, `1024/4096 kB (25%)`.
_POSTGRESQL_PROGRESS = re.compile(r"\d+/\d+ .*\(\s*(?P<percent>\d+)%\)")


@dataclass(frozen=True)
class OperationProgress:
    """The progress of an operation on a host.

    `operation` is a capitalized label. `seconds` is the elapsed time and `quiet` the time since the last update. `done` and `total`
    are measured in `unit`; `total` is 0 if unknown. `first` is the amount completed by earlier runs. `note` adds optional detail.
    """

    operation: str
    seconds: float = 0.0
    quiet: float = 0.0
    done: float = 0.0
    total: float = 0.0
    unit: str = ""
    first: float = 0.0
    note: str = ""

    @property
    def average_rate(self) -> float:
        """Average units completed per second in this run."""
        moving = self.seconds - self.quiet
        return max(0.0, self.done - self.first) / moving if moving > 0 else 0.0

    @property
    def seconds_left(self) -> float | None:
        """Estimated seconds remaining at the average rate, or None if the total or rate is unknown."""
        left = (
            max(0.0, (self.total - self.done) / self.average_rate - self.quiet)
            if self.total and self.average_rate
            else math.inf
        )
        return left if math.isfinite(left) else None

    @property
    def summary_line(self) -> str:
        """A one-line summary, such as `Moving slots: 1,204 of 5,461 slots (22 %), 43 slots/s, 1 min 39 s left`."""
        parts = [self._format_done_of_total()] if self.done or self.total else []
        if self.average_rate and self.unit != PERCENT:
            parts.append(
                f"{self._format_amount(self.average_rate)}/s"
                if self.unit == BYTES
                else f"{self.average_rate:,.0f} {self.unit}/s"
            )
        left = self.seconds_left
        parts.append(
            f"{format_duration(left)} left" if left is not None else f"{format_duration(self.seconds)} elapsed"
        )
        if self.note:
            parts.append(self.note)
        # An operation that publishes nothing may be waiting for another that advances.
        if self.quiet >= STALL_SECONDS and (self.done or self.total or self.note):
            parts.append(f"no progress for {format_duration(self.quiet)}")
        return f"{self.operation}: {', '.join(parts)}"

    @property
    def position(self) -> str:
        """The label and the amount completed, without any times."""
        return f"{self.operation}, {self._format_done_of_total()}" if self.done or self.total else self.operation

    def _format_done_of_total(self) -> str:
        if self.unit == PERCENT:
            return f"{self.done:.0f} %"
        if not self.total:
            return self._format_amount(self.done) + ("" if self.unit == BYTES else f" {self.unit}")
        share = int(min(100, 100 * self.done / self.total))
        unit = "" if self.unit == BYTES else f" {self.unit}"
        return f"{self._format_amount(self.done)} of {self._format_amount(self.total)}{unit} ({share} %)"

    def _format_amount(self, value: float) -> str:
        return format_size(value) if self.unit == BYTES else f"{value:,.0f}"


def progress_to_dict(work: OperationProgress) -> dict[str, Any]:
    """Serialize the progress, including its summary as `text`."""
    return {**asdict(work), "seconds_left": work.seconds_left, "text": work.summary_line}


def progress_from_dict(data: Mapping[str, Any]) -> OperationProgress:
    """Deserialize a to_dict result or a progress file, ignoring unknown keys. Raises KeyError, TypeError, ValueError."""
    numbers: dict[str, Any] = {key: float(data.get(key, 0)) for key in ("seconds", "quiet", "done", "total", "first")}
    return OperationProgress(
        str(data["operation"]), unit=str(data.get("unit", "")), note=str(data.get("note", "")), **numbers
    )


def parse_percent(line: str) -> float | None:
    """Return the percentage reported in an output line, or None."""
    found = _PGBACKREST_PROGRESS.search(line) or _POSTGRESQL_PROGRESS.search(line)
    return float(found["percent"]) if found else None


def is_diagnostic_line(line: str) -> bool:
    """Return whether an output line is worth including in an error message."""
    return not _PGBACKREST_ROUTINE_LINE.match(line)
