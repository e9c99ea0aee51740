# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Draw Valkey's 16,384 slots as a single bar. No I/O."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ....module_utils.valkey.slot_ranges import SLOT_COUNT, parse_ranges
from .drawing import Chart, draw_box, draw_path, draw_text, estimate_text_width

BAR, AXIS = 44.0, 24.0
# Segments are labeled, so shades only need to distinguish neighbors.
SHADES = 4


@dataclass(frozen=True)
class HashSlotRange:
    """An inclusive slot range. `owners` normally has one entry; it is empty for uncovered slots and has several in a conflict."""

    first: int
    last: int
    owners: tuple[str, ...]

    @property
    def slot_count(self) -> int:
        """Number of slots."""
        return self.last - self.first + 1


def split_slot_ranges(valkey: Mapping[str, Any]) -> list[HashSlotRange]:
    """Partition all slots into ordered segments."""
    owned = [
        (found.first, found.last, f"{node['host']}:{node['port']}")
        for node in valkey["nodes"]
        if node["role"] == "primary"
        for found in parse_ranges(node["slots"] or "")
    ]
    edges = sorted(
        {0, SLOT_COUNT, *(first for first, _last, _name in owned), *(last + 1 for _first, last, _name in owned)}
    )
    return [
        HashSlotRange(begin, end - 1, tuple(name for first, last, name in owned if first <= begin <= last))
        for begin, end in itertools.pairwise(edges)
    ]


def draw_chart(model: Mapping[str, Any], width: float) -> Chart | None:
    """Draw the slot bar labeled with owners. Return None if there is no Valkey cluster."""
    if not model["valkey"] or not model["valkey"]["nodes"] or "sentinels" in model["valkey"]:
        return None
    found = split_slot_ranges(model["valkey"])
    owners = list(dict.fromkeys(name for segment in found for name in segment.owners))
    slot_width = width / SLOT_COUNT
    shapes = []
    for segment in found:
        x, wide = segment.first * slot_width, segment.slot_count * slot_width
        name = " and ".join(segment.owners) or "unassigned"
        css_class = f"shade{owners.index(segment.owners[0]) % SHADES}" if len(segment.owners) == 1 else "hole"
        tooltip = f"{segment.first}-{segment.last} ({segment.slot_count} slots): {name}"
        shapes.append(
            draw_box(
                x,
                0,
                max(0.5, wide - (1.5 if wide > 4 else 0)),
                BAR,
                css_class,
                title=tooltip,
                corner=3 if wide > 12 else 0,
            )
        )
        if estimate_text_width(name) + 12 < wide:
            shapes.append(
                draw_text(x + wide / 2, BAR / 2 + 4, name, "onbar" if css_class != "hole" else "bad", anchor="middle")
            )
    marks = [0, 4096, 8192, 12288, SLOT_COUNT - 1]
    for slot in marks if width > 600 else marks[::2]:
        anchor = "start" if slot == 0 else "end" if slot == SLOT_COUNT - 1 else "middle"
        shapes += [
            draw_path([(slot * slot_width, BAR), (slot * slot_width, BAR + 5)], "grid"),
            draw_text(slot * slot_width, BAR + 18, f"{slot:,}", "small muted", anchor=anchor, size=11),
        ]
    missing = sum(segment.slot_count for segment in found if not segment.owners)
    label = f"Valkey slots: {len(owners)} owners, {missing} slots unassigned."
    return Chart(width, BAR + AXIS, label, tuple(shapes))
