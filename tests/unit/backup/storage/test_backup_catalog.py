# SPDX-License-Identifier: Apache-2.0
"""One list over engines, repositories and proofs, and what is said of it."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting import collector
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting.metrics import render_metrics
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import (
    backup_catalog,
    manifest,
    retention,
    store,
    verification,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import repository

NOW = 1_800_000_000.0
DAY = 86_400.0
STANZA = json.dumps(
    [
        {
            "name": "lab",
            "archive": [],
            "backup": [
                {
                    "label": label,
                    "type": kind,
                    "error": faulty,
                    "prior": prior,
                    "archive": {"start": "000000020000000000000004", "stop": "000000020000000000000004"},
                    "database": {"id": 1, "repo-key": 1},
                    "info": {"size": 1000, "repository": {"delta": 100}},
                    "lsn": {"start": "0/4000028", "stop": "0/4000100"},
                    "timestamp": {"start": int(NOW - age * DAY) - 10, "stop": int(NOW - age * DAY)},
                }
                for label, kind, prior, faulty, age in [
                    ("20270110-000000F", "full", None, False, 3),
                    ("20270110-000000F_20270111-000000D", "diff", "20270110-000000F", False, 2),
                    ("20270112-000000F", "full", None, True, 1),
                ]
            ],
            "db": [{"id": 1, "repo-key": 1, "system-id": 7450000000000000001, "version": "17"}],
            "repo": [{"cipher": "none", "key": 1, "status": {"code": 0, "message": "ok"}}],
        }
    ]
)
DUMP = manifest.Manifest(
    engine="logical",
    kind="full",
    cluster="lab",
    label="20270114T000000Z",
    start="2027-01-14T00:00:00Z",
    end="2027-01-14T00:01:00Z",
    files=(manifest.ManifestFile("a", 7, "0" * 64),),
    extras={"database": "orders"},
)


def entries(*found):
    backups = repository.parse_pgbackrest_info(STANZA, "lab").backups
    main = {"number": 1, "name": "main", "path": "/var/lib/pgbackrest", "retention_days": 30}
    listed = list(backup_catalog.build_pgbackrest_entries("lab", backups, main))
    listed.append(
        backup_catalog.build_manifest_entry(DUMP, "local", "/backup/logical/20270114T000000Z", sha256="f" * 64)
    )
    return backup_catalog.attach_drill_results(listed, found)


def build_verification(label, verdict="proved", engine="postgresql", moment="2027-01-14T12:00:00Z", repo=""):
    return verification.VerificationRecord(engine, label, "weekly", moment, verdict, repository=repo)


def rules(limits, *found):
    return {finding.rule for finding in backup_catalog.check_backups_per_engine(entries(*found), limits, NOW)}


def test_catalog_lists_all_engines_newest_first():
    assert [(entry.engine, entry.kind, entry.good) for entry in entries()] == [
        ("postgresql", "full", False),
        ("logical", "full", True),
        ("postgresql", "diff", True),
        ("postgresql", "full", True),
    ]


def test_differential_backup_expires_with_its_full_backup():
    *_others, diff, full = entries()
    assert full.expiry == diff.expiry == full.end + 30 * DAY
    assert diff.needs == (full.label,)


def test_backup_is_unverified_until_a_drill_restores_it():
    limits = {"postgresql": backup_catalog.BackupAgeLimits(valid=3 * DAY, verified=7 * DAY)}
    assert rules(limits) == {"backup_unverified", "backup_broken"}
    assert rules(limits, build_verification("20270110-000000F")) == {"backup_broken"}


def test_remedy_promises_pruning_only_if_the_manifest_is_readable(tmp_path):
    def list_remedies(listed):
        limits = {"logical": backup_catalog.BackupAgeLimits()}
        return [finding.remedy for finding in backup_catalog.check_backups_per_engine(listed, limits, NOW)]

    directory = tmp_path / "logical/20270101T000000Z-full"
    directory.mkdir(parents=True)
    (directory / "manifest.json").write_text("{")
    [unreadable] = [collector.build_catalog_entry(one, "local") for one in store.list_backups(str(tmp_path), "logical")]
    [valid] = [entry for entry in entries() if entry.engine == "logical"]
    damaged = replace(valid, label="20270113T000000Z", end=valid.end - DAY, good=False)
    listed = [valid, damaged, unreadable]

    assert list(retention.find_expired_backups(listed, retention.RetentionRule(count=1), NOW)) == [damaged.label]
    [remedy] = list_remedies(listed)
    assert "never pruned" in remedy
    assert str(directory) in remedy
    [remedy] = list_remedies([valid, damaged])
    assert "pruned automatically" in remedy


def test_verification_in_another_repository_is_ignored():
    assert all(entry.proved is None for entry in entries(build_verification("20270110-000000F", repo="offsite")))


def test_failed_drill_is_reported_until_a_newer_backup_is_verified():
    limits = {"postgresql": backup_catalog.BackupAgeLimits(verified=7 * DAY)}
    failed = build_verification("20270110-000000F", "failed")
    assert "backup_drill_failed" in rules(limits, failed)
    assert "backup_drill_failed" not in rules(limits, failed, build_verification("20270110-000000F_20270111-000000D"))


@pytest.mark.parametrize(
    ("engine", "other"), [("postgresql", {"repository": "second"}), ("events", {"series": "events/marten/second"})]
)
def test_failed_drill_is_not_hidden_by_another_repository_or_archive(engine, other):
    failed = replace(entries()[-1], engine=engine, failed=NOW - 60)
    verified = replace(failed, end=failed.end + 60, failed=None, proved=NOW, **other)
    limits = {engine: backup_catalog.BackupAgeLimits()}
    assert [one.rule for one in backup_catalog.check_backups_per_engine([verified, failed], limits, NOW)] == [
        "backup_drill_failed"
    ]
    assert f'holdfast_backup_drill_failed{{engine="{engine}"}} 1' in render_metrics(
        [verified, failed], limits, NOW, {}, []
    )


def test_failed_valkey_drill_is_cleared_by_a_newer_backup_of_another_type():
    failed = replace(entries()[-1], engine="valkey", series="valkey/rdb", failed=NOW - 60)
    verified = replace(failed, series="valkey/aof", end=failed.end + 60, failed=None, proved=NOW)
    assert not backup_catalog.check_backups_per_engine(
        [verified, failed], {"valkey": backup_catalog.BackupAgeLimits()}, NOW
    )


def test_latest_drill_result_wins():
    older = build_verification("20270110-000000F", "failed", moment="2027-01-13T00:00:00Z")
    assert [entry.proved for entry in entries(older, build_verification("20270110-000000F")) if entry.drill] != [None]


def test_overdue_or_missing_backup_is_reported():
    limits = {
        "postgresql": backup_catalog.BackupAgeLimits(valid=DAY),
        "valkey": backup_catalog.BackupAgeLimits(valid=DAY),
    }
    found = backup_catalog.check_backups_per_engine(entries(), limits, NOW)
    assert [finding.where for finding in found if finding.rule == "backup_overdue"] == ["postgresql", "valkey"]
    assert {finding.found for finding in found if finding.where == "valkey"} == {"no valid backup"}


def test_stale_repository_is_not_hidden_by_another():
    stale = entries()[-1]
    fresh = replace(stale, repository="second", end=NOW - 60)
    limits = {"postgresql": backup_catalog.BackupAgeLimits(valid=DAY)}
    (finding,) = backup_catalog.check_backups_per_engine([fresh, stale], limits, NOW)
    assert (finding.rule, finding.severity) == ("backup_overdue", "critical")
    assert f"{stale.label} in main" in finding.found
    assert not backup_catalog.check_backups_per_engine([fresh, replace(fresh, repository="main"), stale], limits, NOW)


def test_last_dump_of_a_dropped_database_is_not_overdue():
    dropped = replace(entries()[1], end=NOW - 9 * DAY)
    fresh = replace(dropped, series="logical/full/bills", end=NOW - 60)
    assert not backup_catalog.check_backups_per_engine(
        [fresh, dropped], {"logical": backup_catalog.BackupAgeLimits(valid=DAY)}, NOW
    )


def test_metrics_export_timestamps_instead_of_ages():
    limits = {engine: backup_catalog.BackupAgeLimits(valid=DAY) for engine in ("logical", "postgresql", "valkey")}
    text = render_metrics(
        entries(build_verification("20270110-000000F")),
        limits,
        NOW,
        {'ma"in': True},
        [{"name": "a", "ok": 0, "end": 7}],
    )
    assert f'holdfast_backup_last_good_timestamp_seconds{{engine="postgresql"}} {NOW - 2 * DAY:.0f}' in text
    # An engine without a backup is older than any limit.
    assert 'holdfast_backup_last_good_timestamp_seconds{engine="valkey"} 0\n' in text
    assert f'holdfast_backup_limit_seconds{{engine="valkey",what="good"}} {DAY:.0f}' in text
    assert 'holdfast_backup_repository_up{repository="ma\\"in"} 1' in text
    # `job` is Prometheus' own label.
    assert 'holdfast_backup_task_ok{task="a"} 0' in text
    assert "job=" not in text


def test_entry_serializes_to_plain_data():
    assert (
        json.loads(json.dumps(backup_catalog.serialize_catalog_entry(entries()[1])))["end"]
        == "2027-01-14T00:01:00.000Z"
    )
