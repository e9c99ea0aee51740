# SPDX-License-Identifier: Apache-2.0
"""Retention keeps the last usable backup of every cluster."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import expiry
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.repository import Backup
from hypothesis import given
from hypothesis import strategies as st

DAY = 86_400


def build_full_backups(*entries):
    """Return one full backup a day for each pair of system identifier and checksum errors."""
    return [
        Backup(f"{day}F", "full", 1, day * DAY, day * DAY, 0, 0, 1, system, 0, 0, faulty)
        for day, (system, faulty) in enumerate(entries)
    ]


def test_usual_case_is_left_to_pgbackrest():
    assert expiry.plan_expiry(build_full_backups(*[(1, False)] * 3), 1, count=2, days=0, now=0) == expiry.ExpiryPlan(
        (("--repo=1", "--repo1-retention-full-type=count", "--repo1-retention-full=2"),)
    )


def test_retention_by_time_keeps_an_earlier_cluster():
    backups = build_full_backups((1, False), (1, False), (2, False), (2, False))
    assert expiry.plan_expiry(backups, 1, count=1, days=1, now=9 * DAY).protected == ("1F",)


@given(st.lists(st.tuples(st.integers(1, 3), st.booleans()), min_size=1, max_size=10), st.integers(1, 4))
def test_last_clean_backup_of_each_cluster_survives_and_little_else(entries, count):
    backups = remaining = build_full_backups(*entries)
    # What pgBackRest does with each command.
    for options in expiry.plan_expiry(backups, 1, count=count, days=0, now=0).commands:
        given_options = dict(option.split("=") for option in options)
        remaining = [backup for backup in remaining if backup.label != given_options.get("--set")]
        remaining = remaining[-int(given_options.get("--repo1-retention-full", count)) :]
    last_clean = {backup.system_identifier: backup for backup in backups if not backup.faulty}
    assert all(backup in remaining for backup in (*last_clean.values(), *backups[-count:]))
    assert len(remaining) <= count + len({system for system, _faulty in entries})
