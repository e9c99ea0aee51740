# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How far work is, at which rate, and how long it still takes. Figures are the servers' own. No I/O."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from ..figures import size, span

BYTES, PERCENT = "bytes", "%"
# With this pgBackRest says how far it is.
SELF_EXPLANATORY = "--log-level-console=detail"
# After so many seconds without a new figure the line says so.
QUIET_SECONDS = 30
# pgBackRest, for each file: `backup file /base/1/2 (8KB, 12.34%) checksum …` (log level detail; backupJobResult and
# restoreJobResult in src/command of 2.44 to 2.57).
_OF_FILES = re.compile(r"\(\S+, (?P<percent>\d+(?:\.\d+)?)%\)")
# PostgreSQL's programs with --progress: `12/60 MB (20%) computed`, `123/456 relations (26%)`, `1024/4096 kB (25%)`.
# What else it says at that level: `2026-11-26 04:12:43.511 P00   INFO: backup command begin …`.
_CHATTER = re.compile(r"^\S+ \S+ P\d+ +(INFO|DETAIL): ")
_OF_PARTS = re.compile(r"\d+/\d+ .*\(\s*(?P<percent>\d+)%\)")


@dataclass(frozen=True)
class Work:
    """Work on a host.

    operation: what is done, as a sentence begins it. seconds since its begin; quiet: since the last figure. done of total, in unit;
    total is 0 where nobody can know it. first: what an earlier run had done. note: what else a reader wants to know.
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
    def rate(self) -> float:
        """What was done in a second of this run, on average."""
        moving = self.seconds - self.quiet
        return max(0.0, self.done - self.first) / moving if moving > 0 else 0.0

    @property
    def seconds_left(self) -> float | None:
        """Estimate for the rest at the rate so far; None where there is no total or no rate to speak of."""
        left = max(0.0, (self.total - self.done) / self.rate - self.quiet) if self.total and self.rate else math.inf
        return left if math.isfinite(left) else None

    @property
    def text(self) -> str:
        """All of it in one line: `Moving slots: 1,204 of 5,461 slots (22 %), 43 slots/s, 1 min 39 s left`."""
        parts = [self._how_far()] if self.done or self.total else []
        if self.rate and self.unit != PERCENT:
            parts.append(f"{self._count(self.rate)}/s" if self.unit == BYTES else f"{self.rate:,.0f} {self.unit}/s")
        left = self.seconds_left
        parts.append(f"{span(left)} left" if left is not None else f"for {span(self.seconds)}")
        if self.note:
            parts.append(self.note)
        if self.quiet >= QUIET_SECONDS:
            parts.append(f"nothing new for {span(self.quiet)}")
        return f"{self.operation}: {', '.join(parts)}"

    def _how_far(self) -> str:
        if self.unit == PERCENT:
            return f"{self.done:.0f} %"
        if not self.total:
            return self._count(self.done) + ("" if self.unit == BYTES else f" {self.unit}")
        share = int(min(100, 100 * self.done / self.total))
        unit = "" if self.unit == BYTES else f" {self.unit}"
        return f"{self._count(self.done)} of {self._count(self.total)}{unit} ({share} %)"

    def _count(self, value: float) -> str:
        return size(value) if self.unit == BYTES else f"{value:,.0f}"


def to_dict(work: Work) -> dict[str, Any]:
    """Return the work as plain data, with its line as `text`."""
    return {**asdict(work), "seconds_left": work.seconds_left, "text": work.text}


def from_dict(data: Mapping[str, Any]) -> Work:
    """Return the work of to_dict, or of a note. What it has beyond that is left out. Raises KeyError, TypeError, ValueError."""
    return Work(
        operation=str(data["operation"]),
        seconds=float(data.get("seconds", 0)),
        quiet=float(data.get("quiet", 0)),
        done=float(data.get("done", 0)),
        total=float(data.get("total", 0)),
        unit=str(data.get("unit", "")),
        first=float(data.get("first", 0)),
        note=str(data.get("note", "")),
    )


def percent(line: str) -> float | None:
    """Return how far a program says it is, None where a line does not tell."""
    found = _OF_FILES.search(line) or _OF_PARTS.search(line)
    return float(found["percent"]) if found else None


def matters(line: str) -> bool:
    """Return whether somebody wants to read a line when its program has failed."""
    return not _CHATTER.match(line)
