# SPDX-License-Identifier: Apache-2.0
"""The coverage table, and the minimum for the planners."""

from __future__ import annotations

from support.unit_coverage import MINIMUM, PACKAGE_MINIMUM, PAGE, FileCoverage, find_shortfalls, render_table


def test_table_lists_planners_separately_and_rounds_down() -> None:
    files = [FileCoverage("b", False, 1000, 0), FileCoverage("a", True, 3, 2), FileCoverage("a", False, 1, 0)]
    assert render_table(files)[2:] == [
        "| `a` | 4 | 50.0% | 3 | 66.6% |",
        "| `b` | 1,000 | 0.0% | 0 | n/a |",
        "| Total | 1,004 | 0.1% | 3 | 66.6% |",
    ]


def test_minimum_applies_only_to_planners() -> None:
    other = FileCoverage("a", False, 100, 0)
    assert find_shortfalls([other, FileCoverage("a", True, 100, MINIMUM)]) == []
    (message,) = find_shortfalls([other, FileCoverage("a", True, 100, MINIMUM - 1)])
    assert "in all packages" in message


def test_large_package_does_not_hide_a_small_one() -> None:
    files = [FileCoverage("large", True, 10_000, 10_000), FileCoverage("small", True, 100, PACKAGE_MINIMUM - 1)]
    (message,) = find_shortfalls(files)
    assert "in small" in message


def test_documentation_states_the_minimum() -> None:
    assert f"less than {MINIMUM}% of the planners' statements, or less than {PACKAGE_MINIMUM}% of" in PAGE.read_text()
