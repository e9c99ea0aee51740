# SPDX-License-Identifier: Apache-2.0
"""The results page of `make e2e-full`: the commit, date, verdict and duration of each test's last run. No I/O."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

PASSED, FAILED, NOT_RUN = "passed", "failed", "not run"
HEADER = """# Results of the full test suite

`make e2e-full` updates this page after each test and skips the tests that have passed. Commit it to share the progress.
A commit marked with `+` had uncommitted changes. See [Testing](../docs/testing.md#the-full-suite).

{totals}

| test | verdict | commit | date | seconds |
|---|---|---|---|---|
"""
ROW = re.compile(rf"^\| `(.+)` \| ({PASSED}|{FAILED}|{NOT_RUN}) \| (\S*) \| (\S*) \| (\d*) \|$", re.MULTILINE)


@dataclass(frozen=True)
class Result:
    """The last run of one test. date is ISO 8601, in UTC."""

    verdict: str = NOT_RUN
    commit: str = ""
    date: str = ""
    seconds: int | None = None


def parse(page: str) -> dict[str, Result]:
    """Return the results on a page, by pytest node ID."""
    return {
        test.replace("\\|", "|"): Result(verdict, commit, date, int(seconds) if seconds else None)
        for test, verdict, commit, date, seconds in ROW.findall(page)
    }


def render(results: Mapping[str, Result]) -> str:
    """Return the page as Markdown."""
    counts = Counter(result.verdict for result in results.values())
    totals = ", ".join(f"{counts[verdict]} {verdict}" for verdict in (PASSED, FAILED, NOT_RUN))
    hours = sum(result.seconds or 0 for result in results.values()) / 3600
    rows = [
        (f"`{test}`".replace("|", "\\|"), r.verdict, r.commit, r.date, "" if r.seconds is None else str(r.seconds))
        for test, r in sorted(results.items())
    ]
    return HEADER.format(totals=f"{len(results)} tests: {totals}. Those that ran took {hours:.1f} hours.") + "".join(
        f"| {' | '.join(row)} |\n" for row in rows
    )
