# SPDX-License-Identifier: Apache-2.0
"""Retention: what every rule leaves, whatever it says."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import retention
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage.backup_catalog import CatalogEntry
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from hypothesis import given
from hypothesis import strategies as st

NOW = 1_800_000_000.0
DAY = 86_400.0
RULES = st.builds(
    retention.RetentionRule, *(st.integers(0, 5) for _name in ("count", "days", "daily", "weekly", "monthly", "yearly"))
)


def build_entry(label, series, age, *, is_valid=True, is_verified=False):
    end, drill_time = NOW - age * DAY, NOW if is_verified else None
    return CatalogEntry(
        "logical", "full", label, "local", "", end, end, 1, series=series, good=is_valid, proved=drill_time
    )


@st.composite
def histories(draw):
    """Backups of two series."""
    return [
        build_entry(
            f"label{number}",
            draw(st.sampled_from(["logical/full/a", "logical/full/b"])),
            (20 - number) * draw(st.sampled_from([0.1, 1.0, 1.0, 1.0])),
            is_valid=draw(st.sampled_from([True, True, True, False])),
            is_verified=draw(st.booleans()),
        )
        for number in range(draw(st.integers(0, 20)))
    ]


def list_kept_labels(items, rule):
    return {item.label for item in items} - retention.find_expired_backups(items, rule, NOW).keys()


@given(histories(), RULES)
def test_essential_backups_are_kept_under_any_rule(items, rule):
    expired, keep = retention.find_expired_backups(items, rule, NOW), list_kept_labels(items, rule)
    assert expired.keys() <= {item.label for item in items}
    assert all(expired.values())
    for series in {item.series for item in items}:
        own = [item for item in items if item.series == series]
        good = [item for item in own if item.good]
        newest = max(good, key=lambda item: (item.end, item.label), default=None)
        if newest:
            assert newest.label in keep, "the last good one is never deleted"
        verified = [item for item in good if item.proved]
        if verified:
            assert max(verified, key=lambda item: (item.end, item.label)).label in keep, (
                "the last verified backup is kept"
            )
        for item in own:
            if item.label not in keep:
                assert newest and newest.end >= item.end, "what goes is superseded by a newer good one"


@given(histories(), RULES)
def test_second_run_deletes_nothing(items, rule):
    keep = list_kept_labels(items, rule)
    assert list_kept_labels([item for item in items if item.label in keep], rule) == keep


@given(histories(), RULES, st.data())
def test_order_and_interruption_change_nothing(items, rule, data):
    gone = retention.find_expired_backups(items, rule, NOW)
    partly = data.draw(st.sets(st.sampled_from(sorted(gone)))) if gone else set()
    rest = data.draw(st.permutations([item for item in items if item.label not in partly]))
    assert list_kept_labels(rest, rule) == list_kept_labels(items, rule)


def build_daily_item(number, **more):
    return build_entry(f"day{number}", "s", number, **more)


def test_retention_by_count():
    assert list_kept_labels([build_daily_item(number) for number in range(5)], retention.RetentionRule(count=2)) == {
        "day0",
        "day1",
    }


def test_retention_by_days():
    assert list_kept_labels([build_daily_item(number) for number in range(40)], retention.RetentionRule(days=30)) == {
        f"day{n}" for n in range(31)
    }


def test_old_backups_are_kept_until_a_newer_one_is_valid():
    items = [build_daily_item(90), build_daily_item(91), build_daily_item(1, is_valid=False)]
    assert list_kept_labels(items, retention.RetentionRule(days=30)) == {"day90", "day1"}


def test_grandfather_father_son_retention():
    keep = list_kept_labels(
        [build_daily_item(number) for number in range(400)],
        retention.RetentionRule(daily=7, weekly=4, monthly=12, yearly=2),
    )
    assert {f"day{number}" for number in range(7)} <= keep
    assert 7 + 12 <= len(keep) <= 7 + 4 + 12 + 2


@pytest.mark.parametrize(
    ("entry", "word"),
    [
        ("30 days", "not a valid rule"),
        ({"keep": 3}, "unknown key keep"),
        ({"count": -1}, "count is -1"),
        ({"days": "30"}, "days is '30'"),
        ({"days": True}, "days is True"),
        ({"count": 0}, "would retain no backups"),
        ({}, "would retain no backups"),
    ],
)
def test_invalid_rule_is_rejected(entry, word):
    with pytest.raises(OperationError, match=word):
        retention.parse_rule(entry)
