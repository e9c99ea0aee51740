# SPDX-License-Identifier: Apache-2.0
"""What rehearsals say of an upgrade, and of the backup on which they were made."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import (
    backup_catalog,
    manifest,
    verification,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage.verification import (
    DrillCheck,
    VerificationRecord,
)

NOW = manifest.parse_timestamp("2027-01-10T12:00:00Z")


def rehearsal(day: str, version: int = 17, problem: str = "", label: str = "full") -> VerificationRecord:
    """Return the proof of a rehearsal in January."""
    verdict, checks = "failed" if problem else "proved", (DrillCheck("upgrade", not problem, problem),)
    return VerificationRecord(
        verification.UPGRADE,
        label,
        verification.format_upgrade_drill_name(version),
        f"2027-01-{day}:00:00Z",
        verdict,
        checks=checks,
    )


@pytest.mark.parametrize(
    ("found", "said"),
    [
        ([], "was not rehearsed"),
        ([rehearsal("10T11", version=18)], "was not rehearsed"),
        ([VerificationRecord("postgresql", "full", "drill", "2027-01-10T11:00:00Z", "proved")], "was not rehearsed"),
        ([rehearsal("09T11")], "more than 24 hours ago"),
        ([rehearsal("10T11", problem="disk full", label="next"), rehearsal("10T10")], "backup next failed: disk full"),
    ],
)
def test_missing_rehearsal_is_reported(found: list[VerificationRecord], said: str) -> None:
    assert said in verification.find_upgrade_drill_problem(found, 17, NOW)


def test_latest_rehearsal_wins() -> None:
    assert (
        verification.find_upgrade_drill_problem([rehearsal("09T13"), rehearsal("09T12", problem="disk full")], 17, NOW)
        == ""
    )


def test_failed_rehearsal_appears_in_the_catalog_but_not_as_a_failed_drill() -> None:
    backups = [
        backup_catalog.CatalogEntry(engine, "full", "full", "main", "", 1.0, 2.0, 3)
        for engine in ("postgresql", "valkey")
    ]
    entries = backup_catalog.attach_drill_results(backups, [rehearsal("10T11", problem="disk full")])
    assert [(entry.rehearsal, entry.failed) for entry in entries] == [("upgrade to 17: failed", None), ("", None)]
