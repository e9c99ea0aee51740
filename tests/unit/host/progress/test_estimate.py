# SPDX-License-Identifier: Apache-2.0
"""Progress summaries, and progress files that end with their process."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress import progress_file
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.estimate import (
    BYTES,
    PERCENT,
    OperationProgress,
    is_diagnostic_line,
    parse_percent,
    progress_from_dict,
    progress_to_dict,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.output_tracker import run_with_progress
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.progress_file import ProgressFile
from hypothesis import example, given
from hypothesis import strategies as st

GIB = 2**30


@pytest.mark.parametrize(
    ("work", "text"),
    [
        (
            OperationProgress("Moving", 28, 0, 1204, 5461, "slots"),
            "Moving: 1,204 of 5,461 slots (22 %), 43 slots/s, 1 min 39 s left",
        ),
        (
            OperationProgress("Moving", 28, 0, 1204, 5461, "slots", 1204),
            "Moving: 1,204 of 5,461 slots (22 %), 28 s elapsed",
        ),
        (
            OperationProgress("Copying", 60, 0, 3 * GIB, 12 * GIB, BYTES),
            "Copying: 3 GiB of 12 GiB (25 %), 51 MiB/s, 3 min left",
        ),
        (OperationProgress("Copying", 60, 0, 3 * GIB, 0, BYTES), "Copying: 3 GiB, 51 MiB/s, 1 min elapsed"),
        (OperationProgress("Restoring", 50, 0, 20, 100, PERCENT), "Restoring: 20 %, 3 min 20 s left"),
        (
            OperationProgress("Waiting", 130, 40, note="node2 starts"),
            "Waiting: 2 min 10 s elapsed, node2 starts, no progress for 40 s",
        ),
        (OperationProgress("Job full", 130, 130), "Job full: 2 min 10 s elapsed"),
    ],
)
def test_progress_is_summarized_in_one_line(work: OperationProgress, text: str) -> None:
    assert work.summary_line == text


NUMBERS = st.floats(0, 1e15)
WORKS = st.builds(
    OperationProgress,
    st.just("Work"),
    *[NUMBERS] * 4,
    st.sampled_from(["slots", BYTES, PERCENT, ""]),
    NUMBERS,
)


@given(WORKS)
@example(OperationProgress("Work", done=1.0, total=1e-309, unit="slots"))
@example(OperationProgress("Work", seconds=1e15, done=1e-300, total=1e15, unit="slots"))
def test_any_numbers_can_be_summarized(work: OperationProgress) -> None:
    assert "\n" not in work.summary_line
    assert work.average_rate >= 0
    assert work.seconds_left is None or work.seconds_left >= 0
    assert progress_from_dict(progress_to_dict(work)) == work


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("2026-12-18 19:00:00.123 P01 DETAIL: backup file node1:/data/base/5/1249 (440KB, 6.94%) checksum 0a1b", 6.94),
        ("2026-12-18 19:00:00.123 P01 DETAIL: restore file /data/base/5/1249 (440KB, 100.00%) checksum 0a1b", 100.0),
        (
            "2027-01-05 19:52:52.401 P01 DETAIL: backup file /base/5/1 (bundle 79/215824, 8KB, 54.89%) checksum d2ec",
            54.89,
        ),
        (" 12/60 MB (20%) computed", 20.0),
        ("  23/292 relations (  7%),   92/1336 pages (  6%)", 6.0),
        ("2026-12-18 19:00:00.123 P00   INFO: backup command end: completed successfully (2302ms)", None),
        ("ERROR: [056]: unable to find primary cluster", None),
    ],
)
def test_percentages_are_parsed_from_command_output(line: str, found: float | None) -> None:
    assert parse_percent(line) == found


def test_routine_output_is_omitted_from_errors() -> None:
    assert is_diagnostic_line(
        "2026-12-18 19:00:00.123 P00  ERROR: [056]: unable to find primary cluster - cannot proceed"
    )
    assert not is_diagnostic_line(
        "2026-12-18 19:00:00.123 P00   INFO: backup command end: aborted with exception [056]"
    )


@pytest.fixture(autouse=True)
def _directory(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(progress_file, "DIRECTORIES", (str(tmp_path),))
    monkeypatch.setattr(progress_file, "WRITE_SECONDS", 0)


def test_progress_is_readable_inside_the_context() -> None:
    with ProgressFile("Moving slots", unit="slots", total=100) as reported:
        reported.publish(1000, 2000, "a long note")
        reported.publish(40, 200)
        # Its own process holds the lock, which counts for each opening of the file.
        [work] = progress_file.list_running_operations()
        assert (work.operation, work.done, work.total, work.unit, work.note) == ("Moving slots", 40, 200, "slots", "")
    assert progress_file.list_running_operations() == []


WORKER = """
import sys, time
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress import progress_file
progress_file.DIRECTORIES = (sys.argv[1],)
with progress_file.ProgressFile("Working"):
    print("begun", flush=True)
    time.sleep(60)
"""


def test_killed_run_is_not_reported(tmp_path) -> None:
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(
        [sys.executable, "-c", WORKER, str(tmp_path)], stdout=subprocess.PIPE, text=True, env=environment
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "begun\n"
        assert [work.operation for work in progress_file.list_running_operations()] == ["Working"]
        process.send_signal(signal.SIGKILL)
        process.wait()
        assert os.listdir(tmp_path) != []
        assert progress_file.list_running_operations() == []


def test_malformed_progress_file_is_ignored(tmp_path) -> None:
    (tmp_path / f"{progress_file.PREFIX}1").write_text("nonsense")
    (tmp_path / f"{progress_file.PREFIX}2").symlink_to("/etc/passwd")
    assert progress_file.list_running_operations() == []


def test_operation_continues_if_progress_cannot_be_written(monkeypatch) -> None:
    monkeypatch.setattr(progress_file, "DIRECTORIES", ("/proc/nowhere",))
    with ProgressFile("Working") as reported:
        reported.publish(1)


PROGRAM = r"""
import sys
print("1/4 MB (25%) computed", end="\r")
print("4/4 MB (100%) computed")
print("Blocks scanned: 512")
sys.exit(int(sys.argv[1]))
"""


@pytest.mark.parametrize("status", [0, 3])
def test_command_progress_is_tracked_until_it_exits(status: int) -> None:
    assert run_with_progress([sys.executable, "-c", PROGRAM, str(status)], "Comparing") == (
        status,
        "Blocks scanned: 512\n",
    )
