# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Runs other programs of the host."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
from collections.abc import Sequence
from typing import Any, Protocol

# Where programs for administrators are, which not everybody has in PATH.
SYSTEM = "/usr/local/sbin:/usr/sbin:/sbin"


class Process(subprocess.Popen):
    """A program that runs as one user, whichever others this process can become.

    Programs on hosts have no AnsibleModule to run commands with, so every process of module_utils starts here.
    Parameters: user, by name, the effective one of this process if empty; options of subprocess.Popen.
    Raises OSError, subprocess.SubprocessError.
    """

    def __init__(self, command: Sequence[str], user: str = "", **options: Any) -> None:
        if user or os.getuid() != os.geteuid():
            account = pwd.getpwnam(user) if user else pwd.getpwuid(os.geteuid())
            # libpq and rclone fail on a home that they may not look into.
            environment = {**options.get("env", os.environ), "HOME": account.pw_dir}
            options.update(user=account.pw_uid, group=account.pw_gid, env=environment)
            if os.geteuid() == 0:
                options["extra_groups"] = []
        super().__init__(command, **options)


def finished(
    command: Sequence[str], data: str | None = None, seconds: float | None = None, **options: Any
) -> subprocess.CompletedProcess[str]:
    """Run a program to its end; return its status and what it printed.

    Parameters: data, its standard input; seconds that it may take; options of Process. Raises OSError, subprocess.SubprocessError.
    """
    options.update(stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace")
    with Process(command, stdin=subprocess.DEVNULL if data is None else subprocess.PIPE, **options) as process:
        try:
            output, errors = process.communicate(data, seconds)
        except BaseException:
            process.kill()
            raise
    return subprocess.CompletedProcess(command, process.returncode, output, errors)


class Run(Protocol):
    """Runs a program and returns its exit status and output, of a failure without any what it said of that.

    check: whether another status than 0 is an error.
    """

    def __call__(self, program: str, *arguments: str, data: str | None = None, check: bool = True) -> tuple[int, str]:
        """Run it."""


def run(
    program: str, *arguments: str, data: str | None = None, check: bool = True, seconds: float | None = None
) -> tuple[int, str]:
    """Run a program as Run says, for so many seconds at most. Raises OSError, subprocess.TimeoutExpired."""
    path = shutil.which(program, path=f"{os.environ.get('PATH', os.defpath)}:{SYSTEM}")
    done = finished([path or program, *arguments], data, seconds)
    if check and done.returncode:
        raise OSError(f"{program}: {' '.join(done.stderr.split()) or f'exit status {done.returncode}'}")
    return done.returncode, done.stdout or (done.stderr if done.returncode else "")
