# SPDX-License-Identifier: Apache-2.0
"""Test that the results page compares measurements with autobase and omits sections without data."""

from __future__ import annotations

from support.faults import benchmark_page

RUN = {
    "fault": "postmaster killed",
    "date": "2026-11-02",
    "revision": "0123456",
    "start": 4.0,
    "load": 1.0,
    "cores": 2,
    "versions": "postgresql-17 17.1",
    "gaps": {"pool": 3.0, "balancers": 3.8},
    "failed": {},
    "reverted": 5,
    "healthy": 8,
}


def test_page_compares_medians_with_autobase() -> None:
    text = benchmark_page.render_page([RUN], "")
    assert "| postmaster killed | 15.1, 15.2, 15.3 | 15.2 | 3.8 | 4.0 |" in text
    assert "| primary's host killed | 26.1, 35.6, 47.6 | 35.6 | not measured |  |" in text
    assert "Random schedules" not in text


def test_valkey_downtime_is_reported_with_and_without_wait() -> None:
    gaps = {"valkey plain": 9.1, "valkey waited": 44.9}
    paused = RUN | {"fault": "host paused", "start": 10.0, "reverted": 50.0, "gaps": gaps}
    text = benchmark_page.render_valkey_section([RUN | {"gaps": {"valkey plain": 0.4}}, paused])
    assert "| host paused | 40 | 9.1, 9.1 | 44.9, 44.9 |" in text
    assert "postmaster" not in text


def test_a_page_without_results_has_only_the_peers() -> None:
    text = benchmark_page.render_page([], "")
    assert "Recovery, median" not in text and "Comparison with autobase" in text


def test_trials_are_merged_without_duplicates() -> None:
    again = {**RUN, "start": 90.0}
    other = {**RUN, "fault": "clock stepped back"}
    found = benchmark_page.merge_trials([RUN], [RUN | {"target": "node1"}, again, other])
    assert found == [other, RUN, again]


def test_errors_by_sqlstate_are_kept_with_a_trial() -> None:
    counted = RUN | {"start": 90.0, "states": {"25006": 2}}
    assert benchmark_page.merge_trials([RUN], [counted]) == [RUN, counted]


def test_schedule_section_is_kept_without_new_results() -> None:
    old = benchmark_page.render_page([RUN], f"{benchmark_page.CHANCE}\nthe table\n")
    assert benchmark_page.render_page([RUN], benchmark_page.render_random_section([], old)) == old
    assert benchmark_page.render_random_section([], "") == ""


def test_runs_with_and_without_fast_failover_are_not_mixed() -> None:
    text = benchmark_page.render_page([RUN | {"date": "2026-12-01"}, RUN | {"date": "2027-01-05"}], "")
    current, earlier = text.split("## With fast failover")[1].split("## Without fast failover")
    assert f"| {RUN['fault']} | 1 |" in current
    assert f"| {RUN['fault']} | 1 |" in earlier
