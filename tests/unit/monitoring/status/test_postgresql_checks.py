# SPDX-License-Identifier: Apache-2.0
"""The checks for old data and expiring passwords."""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import (
    postgresql_checks,
    unfinished_operations,
)


def list_remedies(directory: Path, days: int) -> list[str]:
    now = time.time() + days * 86_400 + 60
    findings = postgresql_checks.check_retained_data("db1", f"{directory}/main", f"{directory}/state.json", now)
    return [finding.remedy.rpartition(" ")[2] for finding in findings]


@pytest.mark.parametrize(("days", "expected"), [(29, []), (30, ["restore_action=cleanup."])])
def test_age_of_retained_data_counts_from_the_restore(tmp_path: Path, days: int, expected: list[str]) -> None:
    (tmp_path / "main").mkdir()
    os.utime(tmp_path / "main", (0, 0))
    assert list_remedies(tmp_path, days) == []
    (tmp_path / "main").rename(tmp_path / "main.before-1")
    assert list_remedies(tmp_path, days) == expected


@pytest.mark.parametrize(
    ("record", "expected"),
    [('{"reached": "done"}', ["upgrade_action=cleanup."]), ('{"reached": "prepared"}', []), ("{", []), ("", [])],
)
def test_only_a_finished_upgrade_needs_a_cleanup(tmp_path: Path, record: str, expected: list[str]) -> None:
    (tmp_path / "state.json").write_text(record)
    assert list_remedies(tmp_path, 29) == []
    assert list_remedies(tmp_path, 30) == expected


def test_both_checks_read_the_same_upgrade_record() -> None:
    assert unfinished_operations.RECORDS["upgrade_postgresql"] == postgresql_checks.UPGRADE_RECORD


def test_expiring_passwords_of_internal_users_are_ignored() -> None:
    assert not list(postgresql_checks.check_password_expiry({"restorer": True, "orders": False}))
    (finding,) = postgresql_checks.check_password_expiry({"restorer": True, "orders": True})
    assert finding.found.endswith(": orders")
