# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What pictures are made of: SVG elements as data, sizes of text, and times as people write them. No I/O."""

from __future__ import annotations

import datetime
from collections.abc import Mapping
from dataclasses import dataclass, field

from ...module_utils.figures import DAY, HOUR, MINUTE

# Width of a character by the size of the text. Common sans serif fonts have 0.5 to 0.56 on average.
CHARACTER = 0.56
SIZE = 12.0
# How far ticks may be apart, in seconds, and how their times are written.
STEPS = (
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
class Shape:
    """One SVG element. attributes by name; text is its content, title what a pointer that rests on it shows."""

    tag: str
    attributes: Mapping[str, object]
    text: str = ""
    title: str = ""


@dataclass(frozen=True)
class Drawing:
    """A picture. Sizes are pixels; label tells in a sentence what it shows, for those who don't see it."""

    width: float
    height: float
    label: str
    shapes: tuple[Shape, ...] = field(default=())


def box(x: float, y: float, width: float, height: float, inspect: str, *, title: str = "", corner: float = 0) -> Shape:
    """Return a rectangle. look: its class in the style sheet."""
    place = {"x": _short(x), "y": _short(y), "width": _short(max(0.0, width)), "height": _short(max(0.0, height))}
    return Shape("rect", {**place, **({"rx": corner} if corner else {}), "class": inspect}, title=title)


def dot(x: float, y: float, radius: float, inspect: str, *, title: str = "") -> Shape:
    """Return a circle around a point."""
    return Shape("circle", {"cx": _short(x), "cy": _short(y), "r": radius, "class": inspect}, title=title)


def path(points: list[tuple[float, float]], inspect: str, *, title: str = "") -> Shape:
    """Return straight lines from point to point."""
    steps = " L".join(f"{_short(x)} {_short(y)}" for x, y in points)
    return Shape("path", {"d": f"M{steps}", "class": inspect}, title=title)


def cross(x: float, y: float, radius: float, inspect: str, *, title: str = "") -> Shape:
    """Return an X around a point."""
    left, right, top, bottom = (_short(value) for value in (x - radius, x + radius, y - radius, y + radius))
    return Shape(
        "path", {"d": f"M{left} {top} L{right} {bottom} M{right} {top} L{left} {bottom}", "class": inspect}, title=title
    )


def words(
    x: float, y: float, text: str, inspect: str = "text", *, room: float = 0, anchor: str = "start", size: float = SIZE
) -> Shape:
    """Return text whose baseline begins (or ends, or has its middle) at a point.

    room: width that it may take, 0 for any. What is longer is cut, and told whole as its title.
    """
    shown = fit(text, room, size) if room else text
    attributes = {
        "x": _short(x),
        "y": _short(y),
        "class": inspect,
        **({"text-anchor": anchor} if anchor != "start" else {}),
    }
    return Shape("text", attributes, shown, text if shown != text else "")


def text_width(text: str, size: float = SIZE) -> float:
    """Return about how wide a text is."""
    return len(text) * size * CHARACTER


def fit(text: str, room: float, size: float = SIZE) -> str:
    """Return a text, cut where it is wider than there is room."""
    most = int(room / (size * CHARACTER))
    return text if len(text) <= most else f"{text[: max(0, most - 1)]}…"


def _short(value: float) -> float:
    """Return a coordinate to a tenth of a pixel, whole ones without a fraction."""
    rounded = round(value, 1)
    return int(rounded) if rounded == int(rounded) else rounded


def moment(text: str) -> float | None:
    """Return a time in ISO 8601, or as `2026-11-23 00:20:00 UTC`, in seconds since 1970; None where it is not one."""
    try:
        found = datetime.datetime.fromisoformat(text.replace(" UTC", "+00:00").replace("Z", "+00:00"))
    except ValueError:
        return None
    return (found if found.tzinfo else found.replace(tzinfo=datetime.UTC)).timestamp()


def clock(seconds: float, form: str = "%Y-%m-%d %H:%M") -> str:
    """Return a time in UTC."""
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime(form)


def ticks(begin: float, end: float, most: int) -> list[tuple[float, str]]:
    """Return round times between two, as few as `most`, with how they are written. Times are UTC, as in the servers' logs."""
    fitting = [step for step in STEPS if (end - begin) / step[0] <= most]
    step, form = fitting[0] if fitting else STEPS[-1]
    first = -(-begin // step) * step
    times = [first + index * step for index in range(int((end - first) // step) + 1)] if first <= end else []
    return [(time, clock(time, form)) for time in times[:: max(1, -(-len(times) // max(1, most)))]]
