# SPDX-License-Identifier: Apache-2.0
"""The order and wording of the brief output."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.ansible_adapter.stage_log import (
    StageLog,
    describe_outcome,
)


def squeeze(lines: list[str]) -> list[str]:
    return [" ".join(line.split()) for line in lines]


def test_quick_stage_precedes_its_changes() -> None:
    stage = StageLog("Deploy", 0, has_run=True)
    for host in ("db2", "db1"):
        stage.record_change("Create the databases", host, ["create database shop"])
    assert stage.report_progress(1) == []
    assert squeeze(stage.finish(2)) == [
        "Deploy 2.0 s",
        "changed db1, db2: Create the databases",
        "create database shop",
    ]


def test_slow_stage_shows_each_change_once_as_it_happens() -> None:
    stage = StageLog("Deploy", 0, is_check_mode=True, has_run=True)
    stage.record_change("Install", "db1")
    assert squeeze(stage.report_progress(9)) == ["Deploy ...", "would change db1: Install"]
    stage.record_change("Start", "db1")
    assert squeeze(stage.finish(75)) == ["would change db1: Start", "Deploy 1 min 15 s"]


def test_skipped_and_trivial_stages_have_no_line() -> None:
    assert StageLog("Skipped", 0).finish(9) == []
    routine = StageLog("Lock", 0, is_routine=True, has_run=True)
    assert (routine.finish(1), squeeze(routine.finish(30))) == ([], ["Lock 30.0 s"])


@pytest.mark.parametrize(
    ("counts", "is_check_mode", "expected"),
    [
        ({}, False, "Finished in 5 s (changed=0 failed=0 unreachable=0). Nothing was changed."),
        ({"changed": 2}, False, "Finished in 5 s (changed=2 failed=0 unreachable=0). Run check.yml."),
        (
            {"changed": 2},
            True,
            "Finished the preview in 5 s (changed=2 failed=0 unreachable=0). Run the playbook without",
        ),
        ({"unreachable": 1}, True, "Failed on db1 after 5 s (changed=0 failed=0 unreachable=1). See the errors above."),
    ],
)
def test_outcome(counts: dict[str, int], is_check_mode: bool, expected: str) -> None:
    totals = {"db1": {"changed": 0, "failures": 0, "unreachable": 0, **counts}}
    assert describe_outcome(totals, 5, "Run check.yml.", is_check_mode=is_check_mode).startswith(expected)
