# SPDX-License-Identifier: Apache-2.0
"""The choice of system identifier, timeline and backup from a repository."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import recoverability
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import recovery, timelines
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.catalog import BackupCatalog
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.recovery import (
    AmbiguousRecoveryError,
    MemberWalPosition,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.repository import Backup
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.timelines import (
    SEGMENT_BYTES,
    TimelineFork,
    WalSegmentGap,
)
from hypothesis import given
from hypothesis import strategies as st

SYSTEM = 7
LABEL = "20260101-000000F"
BACKUP = Backup(LABEL, "full", 1, 100, 110, SEGMENT_BYTES + 40, SEGMENT_BYTES + 400, 1, SYSTEM, 0, 0, faulty=False)


def wal(timeline, times):
    return {f"{timelines.format_segment_name(timeline, number)}-{'0' * 40}.zst": time for number, time in times.items()}


def catalog(files, histories=None):
    return BackupCatalog(
        (BACKUP,), {(1, SYSTEM): timelines.build_wal_archive_index(files, histories or {})}, {SYSTEM: "17"}
    )


def branched(first, *, targeted=False, history=True):
    """Timeline 2 forks in segment 3 at time 500."""
    files = wal(1, first) | wal(2, {3: 510, 4: 600})
    if not history:
        return catalog(files)
    return catalog(files | {"00000002.history": 500}, {2: (TimelineFork(1, 3 * SEGMENT_BYTES + 99, targeted),)})


def plan(found, kind="latest", value="", members=(), version="17", **options):
    target = recovery.parse_recovery_target(kind, recovery.format_recovery_time(value) if kind == "time" else value)
    return recovery.plan_recovery(
        found, recovery.RecoveryRequest(target, **options), version=version, now=9999, members=members
    )


FAILOVER = branched({1: 110, 2: 200, 3: 550})
RESTORED = branched({1: 110, 2: 200, 3: 300, 4: 400, 5: 490}, targeted=True)
TWO_WRITERS = branched({1: 110, 2: 200, 3: 520, 4: 700})


def test_latest_follows_a_failover_without_any_data_directory():
    assert plan(FAILOVER).arguments == ("--repo=1", f"--set={LABEL}", "--target-timeline=2", "--type=default")


def test_stale_primary_does_not_decide():
    members = [MemberWalPosition("old", SYSTEM, 1, primary=True), MemberWalPosition("new", SYSTEM, 2)]
    assert plan(FAILOVER, members=members).timeline == 2
    with pytest.raises(AmbiguousRecoveryError, match="restore_timeline"):
        plan(FAILOVER, members=[MemberWalPosition("old", SYSTEM, 1)])


@pytest.mark.parametrize(("found", "moment", "timeline"), [(FAILOVER, 400, 2), (RESTORED, 400, 1), (RESTORED, 550, 2)])
def test_time_follows_the_timeline_that_was_in_use(found, moment, timeline):
    assert plan(found, "time", moment).timeline == timeline


def test_two_writers_require_a_choice_unless_a_primary_runs():
    with pytest.raises(AmbiguousRecoveryError, match=r"1 \(last archived .*; 2 \(last archived"):
        plan(TWO_WRITERS)
    assert plan(TWO_WRITERS, members=[MemberWalPosition("db1", SYSTEM, 1, primary=True)]).timeline == 1
    assert timelines.list_other_server_timelines(TWO_WRITERS.merge_wal_archives(SYSTEM), 1) == [2]
    assert timelines.list_other_server_timelines(RESTORED.merge_wal_archives(SYSTEM), 2) == []


def test_two_system_identifiers_require_a_choice():
    archives = {**FAILOVER.archives, (1, 8): timelines.build_wal_archive_index(wal(1, {1: 900}), {})}
    found = BackupCatalog((BACKUP, replace(BACKUP, system_identifier=8, stop=900)), archives, {SYSTEM: "17", 8: "17"})
    with pytest.raises(AmbiguousRecoveryError, match="restore_system_identifier"):
        plan(found)
    assert plan(found, system_identifier=SYSTEM).backup == plan(found, "time", 400).backup == BACKUP


def test_backup_target_passes_no_timeline():
    assert plan(FAILOVER, "backup", LABEL).arguments[2:] == ("--type=immediate", "--target-action=promote")


@pytest.mark.parametrize(
    ("found", "options", "message"),
    [
        (FAILOVER, {"kind": "time", "value": 700}, "outside the archive"),
        (FAILOVER, {"kind": "time", "value": 50}, "No backup ended before"),
        (FAILOVER, {"kind": "time", "value": 10_000}, "is in the future"),
        (FAILOVER, {"kind": "lsn", "value": "1/0"}, "outside the archive"),
        (FAILOVER, {"version": "18"}, "requires PostgreSQL 17"),
        (
            FAILOVER,
            {"members": [MemberWalPosition("db1", SYSTEM, 3, primary=True)]},
            "timeline 3, which is not in the archive",
        ),
        (branched({1: 110, 2: 200}, history=False), {}, "is missing 00000002.history"),
        (BackupCatalog(errors={1: "unable to load info file"}), {}, "Cannot read repository 1.*passphrase"),
    ],
)
def test_impossible_restore_is_rejected(found, options, message):
    with pytest.raises(OperationError, match=message):
        plan(found, **options)


def test_gap_before_a_fork_is_reported():
    ((_backup, route),) = recovery.list_recoverable_backups(branched({1: 110}), SYSTEM, 2)
    assert route.gaps == (WalSegmentGap(1, 2, 2),)


@pytest.mark.parametrize(
    ("found", "members"),
    [(branched({1: 110}), ()), (FAILOVER, [MemberWalPosition("db1", SYSTEM, 2, position=6 * SEGMENT_BYTES)])],
)
def test_latest_loses_transactions_only_on_request(found, members):
    with pytest.raises(AmbiguousRecoveryError, match="accept the data loss by setting restore_timeline=2"):
        plan(found, members=members)
    assert "cannot be restored" in plan(found, members=members, timeline=2).warnings[0]


@given(st.lists(st.integers(110, 190), min_size=1, unique=True), st.integers(191, 199))
def test_newest_backup_before_the_target_is_chosen(stops, moment):
    backups = tuple(replace(BACKUP, stop=stop) for stop in (*stops, 300))
    assert plan(replace(FAILOVER, backups=backups), "time", moment).backup.stop == max(stops)


def test_exclusive_target_is_passed_on_except_for_a_name():
    assert "--target-exclusive" in plan(FAILOVER, "xid", "700", exclusive=True).arguments
    assert "--target-exclusive" not in plan(FAILOVER, "name", "point", exclusive=True).arguments


def test_history_file_is_parsed():
    text = "1\t0/5000000\tno recovery target specified\n\n2\t0/7000100\tbefore 2026-01-01\n"
    assert timelines.parse_timeline_history(text) == (
        TimelineFork(1, 0x5000000),
        TimelineFork(2, 0x7000100, targeted=True),
    )


@pytest.mark.parametrize(
    ("found", "timeline", "rules"),
    [
        (FAILOVER, 2, []),
        (RESTORED, 2, []),
        (FAILOVER, 3, ["backup_history_missing"]),
        (TWO_WRITERS, 1, ["backup_foreign_timeline"]),
        (branched({1: 110}), 2, ["backup_archive_gap"]),
        (replace(FAILOVER, backups=()), 2, ["backup_missing"]),
        (replace(FAILOVER, backups=(BACKUP, replace(BACKUP, stop=120, faulty=True))), 2, ["backup_checksum_errors"]),
    ],
)
def test_repository_problems_are_critical_findings(found, timeline, rules):
    findings = recoverability.check_repository(replace(found, current={1: SYSTEM}), 1, "main", timeline)
    assert [(finding.rule, finding.severity) for finding in findings] == [(rule, "critical") for rule in rules]


@given(st.sets(st.integers(240, 280), min_size=1))
def test_every_missing_segment_is_found(present):
    archive = timelines.build_wal_archive_index(wal(1, dict.fromkeys(present, 1)), {})
    gaps = timelines.compute_replayable_range(archive, 1, min(present) * SEGMENT_BYTES).gaps
    assert {n for gap in gaps for n in range(gap.first, gap.last + 1)} == set(
        range(min(present), max(present))
    ) - present
