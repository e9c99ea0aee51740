# SPDX-License-Identifier: Apache-2.0
"""Test that the report's diagrams include every element and stay within the canvas."""

from __future__ import annotations

import datetime
import itertools
import re
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.slot_ranges import SLOT_COUNT
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.report import (
    backup_chart,
    certificate_chart,
    drawing,
    leader_chart,
    slot_chart,
    topology_chart,
)
from hypothesis import given
from hypothesis import strategies as st

WIDTHS = st.sampled_from([340.0, 928.0])
NOW = "2026-11-23 09:20:00 UTC"


def assert_inside(picture: drawing.Chart) -> bool:
    """Whether all shapes lie on the picture. Text may stand out by a letter."""
    for shape in picture.shapes:
        place = shape.attributes
        if shape.tag == "rect":
            spots = [(place["x"], place["y"]), (place["x"] + place["width"], place["y"] + place["height"])]
        elif shape.tag == "path":
            spots = [tuple(map(float, pair)) for pair in re.findall(r"(-?[\d.]+) (-?[\d.]+)", place["d"])]
        else:
            spots = [(place.get("x", place.get("cx")), place.get("y", place.get("cy")))]
        if not all(-1 <= x <= picture.width + 1 and -1 <= y <= picture.height + 1 for x, y in spots):
            return False
    return True


def build_node(number: int, owned: str) -> dict[str, Any]:
    return {"id": str(number), "host": f"node{number}", "port": 7001, "role": "primary", "slots": owned}


@given(st.lists(st.tuples(st.integers(0, SLOT_COUNT - 1), st.integers(0, 9000)), max_size=12), WIDTHS)
def test_the_bar_has_every_slot_once(found: list[tuple[int, int]], width: float) -> None:
    nodes = [
        build_node(number, f"{first}-{min(SLOT_COUNT - 1, first + more)}") for number, (first, more) in enumerate(found)
    ]
    reported = slot_chart.split_slot_ranges({"nodes": nodes})
    assert [slot for segment in reported for slot in (segment.first, segment.last)][:1] == [0]
    assert sum(segment.slot_count for segment in reported) == SLOT_COUNT
    assert all(before.last + 1 == after.first for before, after in itertools.pairwise(reported))
    for segment in reported:
        owners = {f"node{n}:7001" for n, (first, more) in enumerate(found) if first <= segment.first <= first + more}
        assert set(segment.owners) == owners
    picture = slot_chart.draw_chart({"valkey": {"nodes": nodes}}, width)
    assert (picture is None) == (not nodes)
    assert picture is None or assert_inside(picture)


MEMBERS = ("node1", "node2", "node3")
TIMES = st.lists(st.datetimes(datetime.datetime(2020, 1, 1), datetime.datetime(2026, 11, 23)), max_size=30)


@given(TIMES, WIDTHS)
def test_leader_terms_are_contiguous(times: list[Any], width: float) -> None:
    history = [
        {"timeline": number + 1, "timestamp": f"{time.isoformat()}+00:00", "new_leader": MEMBERS[number % 3]}
        for number, time in enumerate(sorted(times))
    ]
    patroni = {"history": history, "leader": "node1", "members": [{"name": name} for name in MEMBERS]}
    found = leader_chart.list_leader_terms(patroni)
    assert [reign.timeline for reign in found] == [line["timeline"] + 1 for line in history]
    assert all(before.end == after.begin for before, after in itertools.pairwise(found))
    assert [reign.end for reign in found[-1:]] == [None] * bool(history)
    picture = leader_chart.draw_chart({"time": NOW, "patroni": patroni}, width)
    assert picture is None or assert_inside(picture)


def test_leader_changes_are_described() -> None:
    history = [
        {"timeline": 1, "timestamp": "2026-11-20T04:00:00.5+00:00", "new_leader": "node2"},
        {"timeline": 2, "timestamp": "2026-11-22T05:00:00.5+00:00", "new_leader": "node1"},
    ]
    assert leader_chart.describe_leader_changes(
        leader_chart.list_leader_terms({"history": history, "leader": "node1"})
    ) == [
        "2026-11-22 05:00 node1 took over from node2 after 2 d 1 h, timeline 3",
        "2026-11-20 04:00 node2 took over, timeline 2",
    ]


def build_card(name: str, zone: str, lines: int, stream: str, leads: bool) -> topology_chart.HostCard:
    reported = tuple(topology_chart.ServiceStatusLine(topology_chart.RUNNING, "Valkey") for _number in range(lines))
    return topology_chart.HostCard(
        name, "198.18.0.1", zone, reported, lag_label="" if leads else stream, is_leader=leads
    )


MACHINES = st.lists(
    st.builds(
        build_card,
        st.text("abc-", min_size=1, max_size=40),
        st.sampled_from(["", "rack-a", "rack-b", "rack-c"]),
        st.integers(0, 6),
        st.sampled_from(["", "0 B", "1.5 KiB"]),
        st.booleans(),
    ),
    min_size=1,
    max_size=30,
)


@given(MACHINES, st.integers(1, 4))
def test_every_host_has_its_own_grid_cell(found: list[topology_chart.HostCard], columns: int) -> None:
    found.sort(key=lambda one: one.zone)
    grid = topology_chart.lay_out_grid(found, columns)
    assert [place.card for place in grid] == found
    assert len({(place.band, place.column) for place in grid}) == len(found)
    assert all(place.column < columns for place in grid)
    order = [(place.band, place.column) for place in grid]
    assert order == sorted(order)


@given(MACHINES, WIDTHS)
def test_any_cluster_can_be_drawn(found: list[topology_chart.HostCard], width: float) -> None:
    found.sort(key=lambda one: one.zone)
    assert assert_inside(topology_chart.draw_host_cards(found, width))


@given(st.floats(0, 4e9), st.floats(0, 4e9), st.integers(1, 12))
def test_ticks_are_round_and_few(one: float, other: float, most: int) -> None:
    begin, end = sorted((one, other))
    found = drawing.choose_time_ticks(begin, end, most)
    assert len(found) <= most + 1
    assert all(begin <= time <= end and time % 60 == 0 for time, _text in found)


def test_backup_reported_by_two_hosts_counts_once() -> None:
    entry = {
        "engine": "postgresql", "label": "20261122F", "repository": "main", "end": "2026-11-22T01:34:00.000Z", "good": True,
        "proved": "2026-11-23T02:00:00.000Z", "failed": None,
    }  # fmt: skip
    broken = {**entry, "label": "20261122I", "good": False, "proved": None}
    cells = backup_chart.count_backups_by_day([{"backups": [entry, broken]}, {"backups": [entry]}])
    assert cells == {("postgresql", 20779): backup_chart.DailyBackupCounts(good=1, verified=1, failed=1)}


@given(st.lists(st.integers(-5000, 5000), min_size=1, max_size=5), WIDTHS)
def test_earlier_expirations_are_further_left(days: list[int], width: float) -> None:
    hosts = [{"name": "node1", "certificates": [{"file": "a.pem", "days_left": day} for day in days]}]
    picture = certificate_chart.draw_chart({"hosts": hosts}, width)
    assert picture is not None
    assert assert_inside(picture)
    places = [certificate_chart.days_to_log_scale(day) for day in sorted(days)]
    assert places == sorted(places)
    assert all(0 <= place <= 1 for place in places)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("2026-11-23 00:20:00 UTC", 1795393200), ("2026-11-23T00:20:00.000Z", 1795393200), ("soon", None), ("", None)],
)
def test_times_are_parsed(text: str, seconds: float | None) -> None:
    assert drawing.parse_time(text) == seconds
