# SPDX-License-Identifier: Apache-2.0
"""The pytest plugin of `make e2e MINUTES=N`: order the tests by priority, start those that fit, and report the others."""

from __future__ import annotations

import shlex
import time
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest

from support import ROOT, changes, selection
from support.selection import Candidate

LEFT_OUT = "left out"
# Restoring a snapshot, which most lab tests start with.
RESTORE_SECONDS = 30
COMMAND = "HOLDFAST_LAB_LIGHT=1 .venv/bin/python -m pytest --tier=e2e"


def get_marker(item: pytest.Item) -> pytest.Mark:
    """Return a test's `e2e` marker, or one without arguments."""
    return item.get_closest_marker("e2e") or pytest.mark.e2e.mark


def _get_unit(item: pytest.Item) -> str:
    # The other tests of a file share servers, so they stay together.
    return item.nodeid if item.get_closest_marker("lab") else item.nodeid.partition("::")[0]


class TimeLimit:
    """Leaves out the tests that would end after a deadline, except those marked `always`.

    With xdist, the workers decide and the controller prints the summary, so all that it needs travels in the reports.
    """

    def __init__(self, deadline: float, base: str) -> None:
        self._deadline = deadline
        self._changed = changes.list_changes(base)
        self._seconds: dict[str, float] = {}
        self._finished: list[tuple[float, float]] = []

    def _find_changes(self, paths: Iterable[Path]) -> frozenset[str]:
        known = (path for path in paths if path.is_relative_to(ROOT) and path.exists())
        return self._changed & frozenset().union(*map(changes.list_dependencies, known))

    def _describe(self, item: pytest.Item) -> Candidate:
        marker = get_marker(item)
        playbooks = [ROOT / f"playbooks/{name}.yml" for name in marker.args]
        found = self._find_changes([item.path, item.path.with_name("conftest.py"), *playbooks])
        return Candidate(_get_unit(item), marker.kwargs.get("always", False), found)

    def sort(self, items: list[pytest.Item]) -> None:
        """Put the tests in the order of their priority."""
        candidates = {_get_unit(item): self._describe(item) for item in items}
        ordered = selection.prioritize(list(candidates.values()), changes.count_commits())
        positions = {candidate.name: position for position, candidate in enumerate(ordered)}
        items.sort(key=lambda item: positions[_get_unit(item)])

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        marker = get_marker(item)
        seconds = self._seconds[item.nodeid] = marker.kwargs.get("seconds", 0)
        needed = selection.estimate(seconds + RESTORE_SECONDS if seconds else 0, self._finished)
        if marker.kwargs.get("always") or time.time() + needed <= self._deadline:
            return
        playbooks = [f"{name}.yml" for name in marker.args if self._find_changes([ROOT / f"playbooks/{name}.yml"])]
        details = {"unit": _get_unit(item), "changed": bool(self._describe(item).changes), "playbooks": playbooks}
        item.user_properties.append((LEFT_OUT, details))
        pytest.skip("does not fit in the time limit")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        # Setup does not count, because it may have built a snapshot.
        if report.when == "call" and report.passed and self._seconds.get(report.nodeid):
            self._finished.append((self._seconds[report.nodeid], report.duration))

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        is_left_out = report.skipped and LEFT_OUT in dict(getattr(report, "user_properties", ()))
        return (LEFT_OUT, "-", LEFT_OUT.upper()) if is_left_out else None

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        write = terminalreporter.write_line
        if self._finished:
            write(f"Tests took {selection.estimate(1, self._finished):.2f} times the seconds in their markers.")
        tests = [dict(report.user_properties)[LEFT_OUT] for report in terminalreporter.getreports(LEFT_OUT)]
        for changed, title in ((False, "unchanged tests"), (True, "tests whose files have changed")):
            if units := Counter(test["unit"] for test in tests if test["changed"] == changed):
                terminalreporter.section(f"Left out for lack of time: {title}", yellow=True, bold=changed)
                for unit, count in units.items():
                    write(unit if "::" in unit else f"{unit} ({count} of its tests)")
                write(f"To run them: {COMMAND} {shlex.join(units)}")
        if playbooks := dict.fromkeys(name for test in tests for name in test["playbooks"]):
            terminalreporter.section("CHANGED PLAYBOOKS WHOSE TESTS WERE LEFT OUT", sep="!", red=True, bold=True)
            write(", ".join(playbooks), red=True, bold=True)
            write(f"To run them: {COMMAND} {shlex.join(test['unit'] for test in tests if test['playbooks'])}")
