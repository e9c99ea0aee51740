# SPDX-License-Identifier: Apache-2.0
"""The timeout without progress, with real processes."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.command import run_program
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.stall import (
    StalledError,
    fail_if_stalled,
)
from ansible_collections.holdfast.persistence.plugins.modules import _pgbackrest_backup
from support import ROOT

TIMEOUT = 2
# Writes 1 MiB twice per second, and uses almost no processor time.
WRITER = "import time\nfor _ in range({count}): open('/dev/null', 'wb').write(bytes(1 << 20)); time.sleep(0.5)"


def test_slow_work_outlasts_the_timeout() -> None:
    with fail_if_stalled(TIMEOUT, "The copy", ""):
        run_program([sys.executable, "-c", WRITER.format(count=20 * TIMEOUT)])


def test_server_counts_although_it_is_not_a_descendant(tmp_path: Path) -> None:
    command = ["setsid", "--fork", sys.executable, "-c", WRITER.format(count=8 * TIMEOUT)]
    subprocess.run(command, cwd=tmp_path, check=True)
    with fail_if_stalled(TIMEOUT, "The recovery", "", [str(tmp_path)]):
        run_program(["sleep", str(2 * TIMEOUT)])
    with pytest.raises(StalledError), fail_if_stalled(TIMEOUT, "The recovery", ""):
        run_program(["sleep", "60"])


@pytest.mark.parametrize(
    "rest",
    ["exec sleep 60", "while head --bytes=1M /dev/zero > /dev/null; do sleep 0.3; done"],
    ids=["hung", "retrying"],
)
def test_stalled_work_says_where_it_stopped(rest: str) -> None:
    message = r"The copy made no progress for 2 s\. It stopped at: Copying, 25 %\. Check the disk"
    with pytest.raises(StalledError, match=message), fail_if_stalled(TIMEOUT, "The copy", "Check the disk"):
        run_program(["sh", "-c", f"echo '1/4 MB (25%)'; {rest}"], progress="Copying")


def test_stalled_cleanup_keeps_the_first_error() -> None:
    with pytest.raises(StalledError, match="It stopped at: Copying"), fail_if_stalled(TIMEOUT, "The copy", ""):
        try:
            run_program(["sleep", "60"], progress="Copying")
        finally:
            time.sleep(60)  # Stands for a shutdown on the same hung disk.


def test_process_that_cannot_be_interrupted_is_killed() -> None:
    script = f"""
import signal, time
from {fail_if_stalled.__module__} import fail_if_stalled
with fail_if_stalled({TIMEOUT}, "", ""):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    time.sleep(60)"""
    assert subprocess.run([sys.executable, "-c", script], cwd=ROOT / ".link", check=False).returncode == -signal.SIGKILL


def test_error_that_replaces_a_stall_still_reports_it() -> None:
    with (
        pytest.raises(StalledError, match=r"no progress for 2 s\. See the log"),
        fail_if_stalled(TIMEOUT, "Recovery", ""),
    ):
        try:
            run_program(["sleep", "60"])
        except OperationError as error:
            raise OperationError("See the log") from error


@pytest.mark.parametrize(
    ("command", "is_waited_for"),
    [
        ("--stanza=own backup:local", True),
        ("--stanza=own archive-push:remote", False),
        ("--stanza=other backup", False),
    ],
)
def test_locked_repository_is_waited_for_only_while_a_backup_works(
    command: str, is_waited_for: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The process takes its name from the link.
    (tmp_path / "pgbackrest").symlink_to(Path(sys.executable).resolve())
    words = [tmp_path / "pgbackrest", "-c", WRITER.format(count=6 * TIMEOUT), *command.split()]
    with subprocess.Popen(words) as holder:

        def back_up(_params: object, _number: int) -> bool:
            if holder.poll() is None:
                raise OperationError("unable to acquire lock on file 'lab-backup-1.lock'")
            return True

        monkeypatch.setattr(_pgbackrest_backup, "back_up_if_needed", back_up)
        monkeypatch.setattr(_pgbackrest_backup, "RETRY_SECONDS", 0.2)
        if is_waited_for:
            assert _pgbackrest_backup.wait_and_back_up({"stanza": "own", "timeout": TIMEOUT}, 1)
        else:
            with pytest.raises(OperationError, match=r"no progress for 2 s: unable to acquire lock"):
                _pgbackrest_backup.wait_and_back_up({"stanza": "own", "timeout": TIMEOUT}, 1)
