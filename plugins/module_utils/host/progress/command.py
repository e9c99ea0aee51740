# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run a child process with a timeout and progress reporting."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from ...errors import OperationError
from ..process import run_to_completion
from .output_tracker import run_with_progress

# Keep the end of the output, where the error is reported.
_MAX_ERROR_LENGTH = 1500
# After the cause of an error, pg_dump quotes the statement, which can name thousands of tables.
_LONG_LINE = re.compile(r"^(.{400}).{200,}(.{400})$", re.MULTILINE)


class CommandTimeoutError(OperationError):
    """A command was killed because it timed out."""


def run_program(
    command: Sequence[str],
    *,
    user: str = "",
    environment: Mapping[str, str] | None = None,
    seconds: float | None = None,
    given: str | None = None,
    what: str = "",
    progress: str = "",
) -> str:
    """Run a command and return its output. Raises OperationError with the error output, or CommandTimeoutError after `seconds`.

    The command is killed if this process dies, so the next run never encounters an orphan.
    `user` defaults to the current user, `environment` adds variables, and `given` is the standard input.
    `what` replaces the command name in errors. `progress` is the operation label for a command that prints its progress.
    Such a command has no `seconds`, because its duration depends on the data (see stall.py).
    """
    name = what or os.path.basename(command[0])
    options: dict[str, Any] = {"user": user, "env": {**os.environ, "LC_ALL": "C.UTF-8", **(environment or {})}}
    if shutil.which(command[0]) is None:
        raise OperationError(f"{name}: {command[0]} is not installed on this host")
    supervised = ["setpriv", "--pdeathsig=KILL", "--", *command]
    try:
        if progress:
            status, output = run_with_progress(supervised, progress, stdin=subprocess.DEVNULL, **options)
        else:
            done = run_to_completion(supervised, given, seconds, cwd="/", **options)
            status = done.returncode
            output = done.stderr if status and done.stderr.strip() else done.stdout
    except subprocess.TimeoutExpired as error:
        raise CommandTimeoutError(f"{name} timed out after {seconds:.0f} s") from error
    except (OSError, subprocess.SubprocessError) as error:
        raise OperationError(f"{name} could not be started: {error}") from error
    if status:
        reason = _LONG_LINE.sub(r"\1 ... \2", output.strip())[-_MAX_ERROR_LENGTH:]
        raise OperationError(f"{name} failed (status {status}): {reason or 'no output'}")
    return output
