# SPDX-License-Identifier: Apache-2.0
"""The record of playbook runs."""

from __future__ import annotations

import json

from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import run_history


def log(number, result):
    return json.dumps(
        {**dict.fromkeys(run_history.FIELDS, ""), "id": str(number), "time": f"{number:03}", "result": result}
    )


def select(*journals):
    records = [record for lines in journals for record in run_history.parse_journal("\n".join(lines))]
    return [(int(run["id"]), run["result"]) for run in run_history.select_recent_changes(records)]


def test_runs_without_changes_do_not_displace_the_last_five_changes():
    lines = [
        log(run, result) for run in range(200) for result in ("unfinished", "succeeded" if run < 7 else "unchanged")
    ]
    assert select([*lines, "not JSON", "[]"]) == [(run, "succeeded") for run in range(2, 7)]


def test_host_that_missed_the_end_of_a_run_is_overruled():
    starts = [log(run, "unfinished") for run in range(3)]
    ends = [*starts, log(0, "failed"), log(1, "unchanged")]
    assert select(starts, ends) == select(ends, starts) == [(0, "failed"), (2, "unfinished")]
