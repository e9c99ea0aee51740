# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Human-readable counts, sizes and durations. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable

MINUTE, HOUR, DAY = 60, 3600, 86_400


def format_count(count: int, singular: str, plural: str = "") -> str:
    """Format a count with its noun, such as 1 key or 2,000 keys. `plural` is needed only if it is not formed by adding an s."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"


def format_size(count: float | None) -> str:
    """Format a byte count, such as 0 B, 1.5 KiB or 20 MiB. Return `-` for None."""
    if count is None:
        return "-"
    value, units = float(count), ["B", "KiB", "MiB", "GiB", "TiB"]
    while value >= 1024 and len(units) > 1:
        value /= 1024
        units.pop(0)
    return f"{value:.0f} {units[0]}" if value >= 10 or value == int(value) else f"{value:.1f} {units[0]}"


def format_duration(seconds: float) -> str:
    """Return a duration in its two largest units: 3 d 4 h, 12 min, 40 s."""
    left = max(0, int(seconds))
    parts: list[tuple[int, str]] = []
    for name, length in (("d", DAY), ("h", HOUR), ("min", MINUTE), ("s", 1)):
        count, left = divmod(left, length)
        if count or parts:
            parts.append((count, name))
    return " ".join(f"{count} {name}" for count, name in parts[:2] if count) or "0 s"


def list_unaccepted_obstacles(obstacles: Iterable[tuple[str, str]], accepted: Collection[str]) -> list[str]:
    """Return a sentence for each obstacle to an import that import_accept does not list.

    An obstacle is the value that overrides it, or an empty string if none does, and a message that ends with the remedy.
    """
    unaccepted = ((name, message) for name, message in obstacles if name not in accepted)
    return [f"{message}, or add {name} to import_accept." if name else f"{message}." for name, message in unaccepted]


def shorten_error(error: object) -> str:
    """Return an error as one line of at most 600 characters. The middle is omitted, because a quoted log ends with the cause."""
    text = " ".join(str(error).split())
    return text if len(text) <= 600 else f"{text[:200]} ... {text[-395:]}"
