# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Draw a calendar of backups and restore drills. No I/O."""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from ....module_utils.formatting import DAY
from .drawing import Chart, draw_box, draw_cross, draw_dot, draw_text, format_time, parse_time

ROW, HEAD = 26.0, 20.0


@dataclass(frozen=True)
class DailyBackupCounts:
    """Counts of good, verified and failed backups for one engine and day."""

    good: int = 0
    verified: int = 0
    failed: int = 0


def count_backups_by_day(answers: Iterable[Mapping[str, Any]]) -> dict[tuple[str, int], DailyBackupCounts]:
    """Return cells by engine and day (days since the epoch, UTC), deduplicating backups reported by multiple hosts."""
    known = {
        (entry["engine"], entry["label"], entry["repository"]): entry
        for answer in answers
        for entry in answer["backups"]
    }
    found: dict[tuple[str, int], DailyBackupCounts] = {}
    for entry in known.values():
        end = parse_time(entry["end"])
        if end is not None:
            key = (entry["engine"], int(end // DAY))
            cell = found.get(key, DailyBackupCounts())
            failed = not entry["good"] or entry["failed"] is not None
            verified = entry["proved"] is not None
            found[key] = DailyBackupCounts(cell.good + (not failed), cell.verified + verified, cell.failed + failed)
    return found


def draw_chart(model: Mapping[str, Any], width: float) -> Chart | None:
    """Draw one row per engine and one column per day. Return None if no host stores backups."""
    found = count_backups_by_day(model["backup"])
    summarized = [item["engine"] for answer in model["backup"] for item in answer["summary"]]
    engines = list(dict.fromkeys([*summarized, *(engine for engine, _day in found)]))
    if not engines:
        return None
    days = 35 if width > 600 else 14
    today = int((parse_time(model["time"]) or 0) // DAY)
    left = min(110.0, width * 0.26)
    column_width = (width - left) / days
    side = min(column_width - 3, 20.0)
    shapes = []
    for column, day in enumerate(range(today - days + 1, today + 1)):
        x = left + column * column_width
        date = datetime.date.fromordinal(datetime.date(1970, 1, 1).toordinal() + day)
        if day == today:
            shapes.append(draw_text(x + side, 12, "today", "small muted", anchor="end", size=11))
        elif date.weekday() == 0 and today - day >= 3:
            shapes.append(
                draw_text(x, 12, date.strftime("%d %b") if width > 600 else str(date.day), "small muted", size=11)
            )
        for row, engine in enumerate(engines):
            y = HEAD + row * ROW
            cell = found.get((engine, day), DailyBackupCounts())
            tooltip = f"{engine}, {format_time(day * DAY, '%Y-%m-%d')}: {_describe_backup_counts(cell)}"
            shapes.append(draw_box(x, y, side, side, "day made" if cell.good else "day", title=tooltip, corner=4))
            if cell.verified:
                shapes.append(draw_dot(x + side / 2, y + side / 2, side / 5, "proof"))
            if cell.failed:
                shapes.append(draw_cross(x + side / 2, y + side / 2, side / 4, "cross"))
    shapes += [
        draw_text(0, HEAD + row * ROW + 14, engine, "text", max_width=left - 8) for row, engine in enumerate(engines)
    ]
    good = sum(cell.good for cell in found.values())
    verified = sum(cell.verified for cell in found.values())
    return Chart(
        width,
        HEAD + len(engines) * ROW,
        f"Backups in the last {days} days: {good} successful, {verified} verified.",
        tuple(shapes),
    )


def _describe_backup_counts(cell: DailyBackupCounts) -> str:
    if cell == DailyBackupCounts():
        return "no backup"
    failed = f", {cell.failed} damaged or failing verification" if cell.failed else ""
    return f"{cell.good} successful, {cell.verified} verified{failed}"
