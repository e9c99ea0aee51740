# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run a program that ends with this process, with a time limit and with progress reports."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from ..refusal import Refusal
from ..running import finished
from .program import follow

# Errors of programs are shown from their end: there stands what went wrong.
_LONGEST_ERROR = 1500


class TooLong(Refusal):
    """A program was stopped, as its time was over."""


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
    """Run a program to its end; return what it printed. Raises Refusal with the program's own words, TooLong after `seconds`.

    It ends with this process, also where that is killed: the next run finds nobody at work.
    Parameters: user it runs as, that of this process if empty; environment in addition; seconds it may take; given, its standard input;
    what, words for the error instead of the command's name; progress, what a program does that says how far it is.
    """
    name = what or os.path.basename(command[0])
    options: dict[str, Any] = {"user": user, "env": {**os.environ, "LC_ALL": "C.UTF-8", **(environment or {})}}
    if shutil.which(command[0]) is None:
        raise Refusal(f"{name}: {command[0]} is not installed here")
    whole = ["setpriv", "--pdeathsig=KILL", "--", *command]
    try:
        if progress:
            status, reported = follow(whole, progress, seconds=seconds, stdin=subprocess.DEVNULL, **options)
        else:
            done = finished(whole, given, seconds, cwd="/", **options)
            status = done.returncode
            reported = done.stderr if status and done.stderr.strip() else done.stdout
    except subprocess.TimeoutExpired as error:
        raise TooLong(f"{name} was stopped after {seconds:.0f} s") from error
    except (OSError, subprocess.SubprocessError) as error:
        raise Refusal(f"{name} can't be started: {error}") from error
    if status:
        raise Refusal(f"{name} failed (status {status}): {reported.strip()[-_LONGEST_ERROR:] or 'without a message'}")
    return reported
