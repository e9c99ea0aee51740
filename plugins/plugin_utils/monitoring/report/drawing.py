# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Chart primitives: SVG elements, text measurement and time formatting. No I/O."""

from __future__ import annotations

import datetime
from collections.abc import Mapping
from dataclasses import dataclass, field

from ....module_utils.formatting import DAY, HOUR, MINUTE

# Character width relative to the font size. Common sans-serif fonts average 0.5 to 0.56.
CHARACTER_WIDTH = 0.56
FONT_SIZE = 12.0
# Tick intervals in seconds, with their label formats.
TICK_STEPS = (
    (MINUTE, "%H:%M"),
    (5 * MINUTE, "%H:%M"),
    (15 * MINUTE, "%H:%M"),
    (HOUR, "%H:%M"),
    (3 * HOUR, "%H:%M"),
    (6 * HOUR, "%d %b %H:%M"),
    (12 * HOUR, "%d %b %H:%M"),
    (DAY, "%d %b"),
    (2 * DAY, "%d %b"),
    (7 * DAY, "%d %b"),
    (14 * DAY, "%d %b"),
    (30 * DAY, "%d %b %Y"),
    (90 * DAY, "%d %b %Y"),
    (365 * DAY, "%b %Y"),
)


@dataclass(frozen=True)
class SvgElement:
    """An SVG element. `text` is its content and `title` its tooltip."""

    tag: str
    attributes: Mapping[str, object]
    text: str = ""
    title: str = ""


@dataclass(frozen=True)
class Chart:
    """A chart, with dimensions in pixels. `label` describes it for screen readers."""

    width: float
    height: float
    label: str
    shapes: tuple[SvgElement, ...] = field(default=())


def draw_box(
    x: float, y: float, width: float, height: float, css_class: str, *, title: str = "", corner: float = 0
) -> SvgElement:
    """Return a rectangle with the CSS class `css_class`."""
    geometry = _round_coordinates(x=x, y=y, width=max(0.0, width), height=max(0.0, height))
    return SvgElement("rect", {**geometry, **({"rx": corner} if corner else {}), "class": css_class}, title=title)


def draw_dot(x: float, y: float, radius: float, css_class: str, *, title: str = "") -> SvgElement:
    """Return a circle centered on a point."""
    return SvgElement("circle", {**_round_coordinates(cx=x, cy=y), "r": radius, "class": css_class}, title=title)


def draw_path(points: list[tuple[float, float]], css_class: str, *, title: str = "") -> SvgElement:
    """Return a polyline through the points."""
    steps = " L".join(f"{_round_coordinate(x)} {_round_coordinate(y)}" for x, y in points)
    return SvgElement("path", {"d": f"M{steps}", "class": css_class}, title=title)


def draw_cross(x: float, y: float, radius: float, css_class: str, *, title: str = "") -> SvgElement:
    """Return an X centered on a point."""
    left, right, top, bottom = (_round_coordinate(value) for value in (x - radius, x + radius, y - radius, y + radius))
    strokes = f"M{left} {top} L{right} {bottom} M{right} {top} L{left} {bottom}"
    return SvgElement("path", {"d": strokes, "class": css_class}, title=title)


def draw_text(
    x: float,
    y: float,
    text: str,
    css_class: str = "text",
    *,
    max_width: float = 0,
    anchor: str = "start",
    size: float = FONT_SIZE,
) -> SvgElement:
    """Return a text element with its baseline anchored at a point.

    `max_width` is the maximum width, or 0 for no limit. Longer text is truncated and shown in full in a tooltip.
    """
    shown = truncate_text(text, max_width, size) if max_width else text
    attributes = {
        **_round_coordinates(x=x, y=y),
        "class": css_class,
        **({"text-anchor": anchor} if anchor != "start" else {}),
    }
    return SvgElement("text", attributes, shown, text if shown != text else "")


def estimate_text_width(text: str, size: float = FONT_SIZE) -> float:
    """Estimate the width of text in pixels."""
    return len(text) * size * CHARACTER_WIDTH


def truncate_text(text: str, max_width: float, size: float = FONT_SIZE) -> str:
    """Truncate text to fit the given width."""
    limit = int(max_width / (size * CHARACTER_WIDTH))
    return text if len(text) <= limit else f"{text[: max(0, limit - 1)]}…"


def _round_coordinate(value: float) -> float:
    """Round a coordinate to a tenth of a pixel, returning whole numbers as integers."""
    rounded = round(value, 1)
    return int(rounded) if rounded == int(rounded) else rounded


def _round_coordinates(**values: float) -> dict[str, float]:
    return {name: _round_coordinate(value) for name, value in values.items()}


def parse_time(text: str) -> float | None:
    """Parse ISO 8601 or `2026-11-23 00:20:00 UTC` into a Unix timestamp. Return None if the text is invalid."""
    try:
        found = datetime.datetime.fromisoformat(text.replace(" UTC", "+00:00").replace("Z", "+00:00"))
    except ValueError:
        return None
    return (found if found.tzinfo else found.replace(tzinfo=datetime.UTC)).timestamp()


def format_time(seconds: float, pattern: str = "%Y-%m-%d %H:%M") -> str:
    """Format a Unix timestamp in UTC."""
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime(pattern)


def choose_time_ticks(begin: float, end: float, limit: int) -> list[tuple[float, str]]:
    """Return up to `limit` (timestamp, label) ticks at round times in the range. Labels use UTC to match the server logs."""
    fitting = [step for step in TICK_STEPS if (end - begin) / step[0] <= limit]
    step, pattern = fitting[0] if fitting else TICK_STEPS[-1]
    first = -(-begin // step) * step
    times = [first + index * step for index in range(int((end - first) // step) + 1)] if first <= end else []
    return [(time, format_time(time, pattern)) for time in times[:: max(1, -(-len(times) // max(1, limit)))]]
