# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The record of playbook runs in the journals of the hosts that held the run lock. No I/O.

A run logs one JSON object when it starts, with the result `unfinished`, and one when it ends. Both have the same FIELDS and `id`.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Mapping

IDENTIFIER = "holdfast-run"
FIELDS = ("time", "operator", "controller", "playbook", "commit", "result")
UNFINISHED, UNCHANGED = "unfinished", "unchanged"
SHOWN = 5
# Only root's entries count, because any user can log under this identifier.
COMMAND = ("journalctl", "--quiet", "--output=cat", "--lines=2000", f"SYSLOG_IDENTIFIER={IDENTIFIER}", "_UID=0")


def parse_journal(text: str) -> list[dict[str, str]]:
    """Return the latest record of each recent run in the output of COMMAND, for select_recent_changes."""
    runs = {}
    for line in text.splitlines():
        with contextlib.suppress(ValueError, LookupError, TypeError):
            record = json.loads(line)
            runs[record["id"]] = {name: str(record[name]) for name in ("id", *FIELDS)}
    # Another host may know only the start of a run that changed nothing.
    return [*select_recent_changes(runs.values()), *list(runs.values())[-10 * SHOWN :]]


def select_recent_changes(records: Iterable[Mapping[str, str]]) -> list[dict[str, str]]:
    """Return the last runs that may have changed the cluster, oldest first. A host that was down can lack the end of a run."""
    runs = {one["id"]: dict(one) for one in sorted(records, key=lambda one: one["result"] != UNFINISHED)}
    return sorted((run for run in runs.values() if run["result"] != UNCHANGED), key=lambda run: run["time"])[-SHOWN:]
