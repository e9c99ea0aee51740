# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What an error shows of a unit's journal. No I/O."""

from __future__ import annotations

import re

LAST_LINES = 20
CAUSES = 3
# Patroni writes dozens of lines after each start of PostgreSQL that fails.
_SEARCHED_LINES = 500
# PostgreSQL's gravest levels (manual, "Message Severity Levels"), but for its answers to those who knock while it starts or stops.
_CAUSE = re.compile(r"\b(?:FATAL|PANIC):  (?!the database system is|terminating )(.+)")


def command(unit: str) -> list[str]:
    """Return the arguments of journalctl whose output `excerpt` takes."""
    return ["--unit", unit, "--lines", str(_SEARCHED_LINES), "--no-pager", "--output", "cat"]


def excerpt(journal: str) -> str:
    """Return the last lines of a journal, after the last different FATAL and PANIC messages that those lines would hide."""
    lines = journal.strip().splitlines()
    last = "\n".join(lines[-LAST_LINES:])
    hidden: dict[str, str] = {}
    for line in reversed(lines[:-LAST_LINES]):
        if (found := _CAUSE.search(line)) and found[1] not in last:
            hidden.setdefault(found[1], line)
    causes = list(hidden.values())[:CAUSES]
    return "\n".join([*reversed(causes), "[...]", last]) if causes else last
