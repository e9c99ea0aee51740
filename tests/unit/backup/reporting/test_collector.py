# SPDX-License-Identifier: Apache-2.0
"""What is not as it should be with jobs and archives, told by what the host found."""

from __future__ import annotations

import contextlib
import datetime
import pathlib
import tracemalloc
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup import runner
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.reporting import collector
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context as contexts
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import jobs
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import backup_catalog, clock, manifest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError

DUE = datetime.datetime(2026, 11, 29, 1, 30, tzinfo=datetime.UTC).timestamp()
ELAPSE = """  Original form: Sun 01:30
Normalized form: Sun *-*-* 01:30:00
    Next elapse: Sun 2026-11-29 01:30:00 UTC
       From now: 1 day ago
"""


def job(**changes: Any) -> dict[str, Any]:
    return {
        "name": "full",
        "since": DUE - 9e4,
        "scheduled": True,
        "next": DUE + 6e5,
        "last": None,
        "due": DUE,
        **changes,
    }


def rules(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch, now: float, **changes: Any) -> list[tuple[str, str]]:
    monkeypatch.setattr(clock, "get_utc_time", lambda: datetime.datetime.fromtimestamp(now, datetime.UTC))
    host = contexts.BackupContext({"cluster": "lab", "backup_dir": str(tmp_path), "state_dir": str(tmp_path)})
    found = collector.check_backup_health(host, collector.CatalogSnapshot([], {}), [job(**changes)])
    return [(finding.rule, finding.severity) for finding in found]


def test_first_run_is_parsed_from_systemd_output() -> None:
    assert collector.parse_next_trigger_time(ELAPSE) == DUE
    assert collector.parse_next_trigger_time("    Next elapse: never\n") is None
    # As the timer itself counts on a host in Pacific/Chatham: 13:45 earlier than the same words in UTC.
    local = "    Next elapse: Sun 2026-12-06 01:30:00 +1345\n       (in UTC): Sat 2026-12-05 11:45:00 UTC\n       From now: 4 days left\n"
    assert (
        collector.parse_next_trigger_time(local)
        == datetime.datetime(2026, 12, 5, 11, 45, tzinfo=datetime.UTC).timestamp()
    )


def test_missed_first_run_is_reported(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    late = DUE + collector.LATE_SECONDS + 1
    assert rules(tmp_path, monkeypatch, late) == [("backup_job_never_ran", "warning")]
    assert rules(tmp_path, monkeypatch, late - 2) == []
    assert rules(tmp_path, monkeypatch, late, due=None) == []
    assert rules(tmp_path, monkeypatch, late, last={"ok": True, "state": "done"}, due=None) == []


@pytest.mark.parametrize(
    ("runs", "hours", "limit", "expected"),
    [
        ([True, False], 29, 30, ["backup_job_failed"]),
        ([True, False], 31, 30, ["backup_job_failed", "backup_overdue"]),
        ([True, False, False], 49, 50, ["backup_job_failed"]),
        ([True, False, True], 49, 30, []),
        ([False], 4, 30, ["backup_job_failed"]),
        ([False], 6, 30, ["backup_job_failed", "backup_overdue"]),
        ([True, False], 31, 0, ["backup_job_failed"]),
    ],
)
def test_failing_dump_is_not_hidden_by_another_database(
    tmp_path: pathlib.Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    runs: list[bool],
    hours: int,
    limit: int,
    expected: list[str],
) -> None:
    """The job runs daily, starting 25 hours after it was scheduled. `hours` counts from the first run."""
    monkeypatch.setattr(contexts, "LOCKS", str(tmp_path / "locks"))
    monkeypatch.setattr(clock, "get_utc_time", lambda: datetime.datetime.fromtimestamp(now, datetime.UTC))
    host = contexts.BackupContext(
        {"cluster": "lab", "state_dir": str(tmp_path), "limits": {"logical": {"good": limit * 3600}}}
    )

    def dump(_context: contexts.BackupContext, _job: jobs.BackupJob) -> contexts.JobResult:
        if not next(results):
            raise OperationError("The full dump of orders failed on every member")
        return contexts.JobResult("done", {})

    results = iter(runs)
    for day in range(len(runs)):
        now = DUE + day * 86_400
        with contextlib.suppress(OperationError):
            runner.run_job(host, jobs.BackupJob("dumps", "logical", "daily"), {"logical": dump})
    now = DUE + hours * 3600 + 1
    fresh = backup_catalog.CatalogEntry("logical", "full", "bills", "local", "", now, now, 1)
    dumps = job(name="dumps", kind="logical", last=collector.read_last_job_result(host, "dumps"))
    assert [
        one.rule for one in collector.check_backup_health(host, collector.CatalogSnapshot([fresh], {}), [dumps])
    ] == expected


def test_catalog_memory_does_not_grow_with_the_files_of_retained_dumps(tmp_path: pathlib.Path) -> None:
    # A dump has one file for each table.
    files = tuple(manifest.ManifestFile(f"dump/{number}.dat", 1, "0" * 64) for number in range(500))
    host, moment = contexts.BackupContext({"cluster": "lab", "backup_dir": str(tmp_path)}), "2026-11-29T00:00:00Z"
    peaks = {}
    for day in range(1, 21):
        dump = manifest.Manifest("logical", "full", "lab", f"202611{day:02}T000000Z", moment, moment, files=files)
        (tmp_path / "logical" / dump.label).mkdir(parents=True)
        (tmp_path / "logical" / dump.label / manifest.FILE_NAME).write_text(manifest.serialize_manifest(dump))
        if day in (2, 20):
            tracemalloc.start()
            assert len(collector.collect_catalog(host).entries) == day
            peaks[day] = tracemalloc.get_traced_memory()[1]
            tracemalloc.stop()
    assert peaks[20] < 1.5 * peaks[2]
