# SPDX-License-Identifier: Apache-2.0
"""check.yml reports unfinished operations from the progress records of the hosts."""

from __future__ import annotations

import json
from pathlib import Path
from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting import overview
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import cluster_checks, queries

from .test_cluster_status import build, build_results


def restore(phase: str, **request: str) -> dict[str, str]:
    state = {
        "serial": 1,
        "id": "one",
        "host": "node1",
        "phase": phase,
        "request": {"type": "latest", "target": "", **request},
    }
    return {"restore_postgresql": json.dumps(state)}


def upgrade(reached: str, **more: bool) -> dict[str, str]:
    return {"upgrade_postgresql": json.dumps({"reached": reached, **more})}


def evaluate(*records: dict[str, str]) -> list[str]:
    reported = build_results()
    for host, found in zip(reported["host"], records, strict=False):
        host["result"]["records"] = found
    return [str(finding) for finding in cluster_checks.check_cluster(build(reported), {})]


@pytest.mark.parametrize(
    ("records", "remedy"),
    [
        (restore("serving"), "restore_postgresql.yml with the same target and restore_unfinished=resume"),
        (restore("rolling back"), "restore_action=rollback"),
        (restore("serving", source="orders"), "clone.yml"),
        (restore("serving") | {"disaster_recovery": "{}"}, "disaster_recovery.yml"),
        (upgrade("open"), "upgrade_postgresql.yml with the same options"),
        (upgrade("done", rolling_back=True), "upgrade_action=rollback"),
        ({"upgrade_release": ""}, "upgrade_release.yml"),
        ({"restore_postgresql": "{"}, "unreadable"),
    ],
)
def test_unfinished_operation_is_one_critical_finding(records: dict[str, str], remedy: str) -> None:
    (finding,) = evaluate(records, records)
    assert finding.startswith("critical: operation_unfinished: node1, node2")
    assert remedy in finding


def test_finished_operations_and_a_waiting_logical_copy_are_not_reported() -> None:
    # The second host was down when the restore ended.
    assert evaluate(restore("done") | upgrade("done"), restore("planned") | upgrade("prepared")) == []


@pytest.mark.parametrize(("phase", "expected"), [("ready", ["operation_unfinished"]), ("done", [])])
def test_unfinished_valkey_restore_is_reported(tmp_path: Path, phase: str, expected: list[str]) -> None:
    (tmp_path / "restore").mkdir()
    state = {"label": "one", "cluster": [], "existing": "flush", "reached": phase, "parts": {}}
    (tmp_path / "restore/valkey.json").write_text(json.dumps(state))
    (tmp_path / "config.json").write_text(json.dumps({"backup_dir": str(tmp_path)}))
    with mock.patch.object(overview, "build_report", return_value={"findings": []}):
        answer = queries.QUERIES["backup"]().execute({"config": str(tmp_path / "config.json")})
    assert [finding["rule"] for finding in answer["findings"]] == expected
