#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that takes the first full backup after a restore or an upgrade."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _pgbackrest_backup
short_description: Ensure that the current timeline has a full backup
author: The holdfast.persistence authors (@holdfast)
description:
  - Waits for any backup in progress, and then backs up to the repositories that still need it. The primary must have archived a segment.
options:
  stanza:
    description: Name of the stanza.
    type: str
    required: true
  repositories:
    description: Repository numbers.
    type: list
    elements: int
    required: true
  arguments:
    description: Additional options of C(pgbackrest backup).
    type: list
    elements: str
    default: []
  expire_others:
    description: Whether to delete all earlier backups afterward.
    type: bool
    default: false
  timeout:
    description: Number of seconds without progress after which a backup fails.
    type: int
    default: 3600
"""

EXAMPLES = r"""
# Private module.
"""

from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.formatting import format_duration
from ..module_utils.host.polling import Deadline
from ..module_utils.host.progress.activity import ActivityMonitor, select_commands
from ..module_utils.host.progress.command import run_program
from ..module_utils.host.progress.estimate import PGBACKREST_PROGRESS_OPTION
from ..module_utils.host.progress.progress_file import ProgressFile
from ..module_utils.host.progress.stall import fail_if_stalled
from ..module_utils.pgbackrest.repository import LOCK_ERROR, has_current_full_backup

RETRY_SECONDS = 5


def back_up_if_needed(params: dict[str, Any], number: int) -> bool:
    """Return whether a backup was taken or deleted. Raises OperationError, also if another command holds the lock."""

    def run_pgbackrest(*arguments: str, progress: str = "") -> str:
        command = ["pgbackrest", f"--stanza={params['stanza']}", f"--repo={number}", *arguments]
        return run_program(command, user="postgres", progress=progress)

    remedy = "Check the disks and the repository, then rerun the playbook"
    with fail_if_stalled(params["timeout"], "The backup", remedy):
        before = run_pgbackrest("--log-level-console=off", "--output=json", "info")
        if is_needed := not has_current_full_backup(before):
            options = ["--type=full", PGBACKREST_PROGRESS_OPTION, *params["arguments"]]
            run_pgbackrest(*options, "backup", progress=f"Backing up to repository {number}")
        if params["expire_others"]:
            retention = (f"--repo{number}-retention-full=1", f"--repo{number}-retention-full-type=count")
            return "expire full" in run_pgbackrest(*retention, "--log-level-console=info", "expire") or is_needed
    return is_needed


def wait_and_back_up(params: dict[str, Any], number: int) -> bool:
    """Repeat back_up_if_needed() until it gets the lock. Raises OperationError, also if the command that holds it has stalled."""
    seconds = params["timeout"]
    holders = select_commands("pgbackrest", ("backup", "expire"), f"--stanza={params['stanza']}")
    deadline, monitor = Deadline(seconds), ActivityMonitor(holders, seconds)
    with ProgressFile(f"Waiting for the backup in repository {number}"):
        while True:
            try:
                return back_up_if_needed(params, number)
            except OperationError as error:
                if LOCK_ERROR not in str(error):
                    raise
                if monitor.list_working_programs():
                    deadline.restart()
                if not deadline.wait_to_retry(RETRY_SECONDS):
                    problem = f"The command that has locked repository {number} made no progress for {format_duration(seconds)}"
                    raise OperationError(f"{problem}: {error.problem}", "Stop it, then rerun the playbook") from error


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "stanza": {"type": "str", "required": True},
            "repositories": {"type": "list", "elements": "int", "required": True},
            "arguments": {"type": "list", "elements": "str", "default": []},
            "expire_others": {"type": "bool", "default": False},
            "timeout": {"type": "int", "default": 3600},
        }
    )
    try:
        changes = [wait_and_back_up(module.params, number) for number in module.params["repositories"]]
    except (OperationError, OSError) as error:
        module.fail_json(msg=str(error))
    module.exit_json(changed=any(changes))


if __name__ == "__main__":
    main()
