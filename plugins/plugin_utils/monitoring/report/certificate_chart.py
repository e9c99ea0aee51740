# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Draw certificate expiration dates on a logarithmic scale. No I/O."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from .drawing import Chart, draw_box, draw_cross, draw_dot, draw_path, draw_text

LANE, AXIS = 24.0, 26.0
MAX_DAYS = 3660
MARKS = ((0, "expired"), (7, "7 days"), (30, "30 days"), (90, "90 days"), (365, "1 year"), (3650, "10 years"))


def days_to_log_scale(days: float) -> float:
    """Map days to a logarithmic scale from 0 to 1, on which the first month covers about half the range."""
    return math.log1p(min(max(days, 0), MAX_DAYS)) / math.log1p(MAX_DAYS)


def draw_chart(model: Mapping[str, Any], width: float, warning: int = 30) -> Chart | None:
    """Draw one lane per host with a marker at each expiration. Return None if no certificates were reported."""
    hosts = [host for host in model["hosts"] if host["certificates"]]
    if not hosts:
        return None
    left = min(110.0, width * 0.24)
    plot_width = width - left - 40

    def days_to_x(days: float) -> float:
        return left + 12 + days_to_log_scale(days) * plot_width

    bottom = len(hosts) * LANE
    shapes = [
        draw_box(
            days_to_x(0) - 12,
            0,
            days_to_x(warning) - days_to_x(0) + 12,
            bottom,
            "soon",
            title=f"{warning} days or less",
        )
    ]
    for days, text in MARKS if width > 600 else MARKS[::2] + MARKS[-1:]:
        shapes.append(draw_path([(days_to_x(days), 0), (days_to_x(days), bottom)], "grid"))
        shapes.append(draw_text(days_to_x(days), bottom + 18, text, "small muted", anchor="middle", size=11))
    for row, host in enumerate(hosts):
        y = row * LANE + LANE / 2
        shapes.append(draw_text(0, y + 4, host["name"], "text", max_width=left - 8))
        ends: dict[int, list[str]] = {}
        for certificate in host["certificates"]:
            ends.setdefault(certificate["days_left"], []).append(certificate["file"])
        for days, files in sorted(ends.items()):
            tooltip = (
                f"{', '.join(files)}: {days} days left"
                if days >= 0
                else f"{', '.join(files)}: expired {-days} days ago"
            )
            x = days_to_x(days)
            shapes.append(
                draw_dot(x, y, 5, "disc", title=tooltip)
                if days > warning
                else draw_cross(x, y, 5, "cross", title=tooltip)
            )
    days, name, file = min(
        (certificate["days_left"], host["name"], certificate["file"])
        for host in hosts
        for certificate in host["certificates"]
    )
    label = f"The earliest certificate expiration is in {days} days ({file} on {name})."
    return Chart(width, bottom + AXIS, label, tuple(shapes))
