# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copy of a backup that an empty replica restores while the primary restores the same one.

The copy runs as a transient unit, in the directory and under the lock of Patroni's create-replica script. Once the restore can no
longer be rolled back, it approves the copy with a file next to that directory. Without the approval, create-replica deletes the copy.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterable, Mapping
from typing import Any

from ..errors import OperationError
from ..host.files.content import read_text, replace_file
from ..host.files.privileges import run_as_user
from ..host.process import run_to_completion
from ..patroni.member_progress import REPLICA_COPY_UNIT
from . import data_directories

PROGRAM = "/usr/local/lib/holdfast/pgbackrest-replica"
# An exit status of systemctl(1).
UNIT_NOT_FOUND = 5


def build_restore_options(repository: int | str, label: str) -> list[str]:
    """Return the options of `pgbackrest restore` that start or resume the copy."""
    # The latest timeline in the archive can still be one that the restore abandons.
    return [f"--repo={repository}", f"--set={label}", "--target-timeline=current", "--delta"]


def start_copy(stanza: str, directory: str, plan: Mapping[str, Any]) -> None:
    """Start copying the backup of a restore plan, and return at once. Raises OperationError."""
    unit = ["systemd-run", f"--unit={REPLICA_COPY_UNIT}", "--uid=postgres", "--collect", "--quiet"]
    copy = [PROGRAM, f"--scope={stanza}", f"--datadir={directory}", "--backup", str(plan["repository"]), plan["backup"]]
    done = run_to_completion([*unit, "flock", os.path.dirname(directory), *copy])
    if done.returncode:
        raise OperationError(f"Cannot start {REPLICA_COPY_UNIT}: {done.stderr.strip()}")


def cancel_copy(directory: str) -> None:
    """Stop the copy and withdraw its approval, if there is one. Raises OperationError."""
    # Without systemd, no copy can have been started (sd_booted(3)).
    if os.path.isdir("/run/systemd/system"):
        done = run_to_completion(["systemctl", "stop", REPLICA_COPY_UNIT])
        if done.returncode not in (0, UNIT_NOT_FOUND):
            raise OperationError(f"Cannot stop {REPLICA_COPY_UNIT}: {done.stderr.strip()}", "Rerun the playbook")
    with run_as_user("postgres"), contextlib.suppress(FileNotFoundError):
        os.unlink(f"{directory}.json")


def approve_copy(directory: str, plan: Mapping[str, Any]) -> None:
    """Allow Patroni to use the copy, even if it is still running."""
    approval = {
        "backup": [plan["repository"], plan["backup"]],
        "timelines": [plan["first_timeline"] + 1, plan["last_timeline"] + 1],
    }
    with run_as_user("postgres"):
        replace_file(f"{directory}.json", json.dumps(approval), mode=0o600)


def read_approval(directory: str) -> dict[str, Any]:
    """Return the `backup` as a repository number and a label, and the range of the `timelines` after it, or nothing."""
    return json.loads(read_text(f"{directory}.json") or "{}")


def prepare_for_replay(directory: str, numbers: Iterable[int]) -> None:
    """Make a complete copy follow the restored primary. numbers are the timelines between the backup's and the primary's."""
    # PostgreSQL looks for the latest timeline only up to the first missing history file. It prefers the archive's files to these.
    data_directories.create_history_placeholders(directory, numbers)
    data_directories.remove_restored_settings(directory)
