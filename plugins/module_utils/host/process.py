# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run external commands on a host."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
from collections.abc import Callable, Sequence
from typing import IO, Any

# Administrative commands are not in every user's PATH.
ADMIN_PATH = "/usr/local/sbin:/usr/sbin:/sbin"


# The type of run(), also with its timeout bound.
CommandRunner = Callable[..., tuple[int, str]]


class ChildProcess(subprocess.Popen):
    """A subprocess that runs as a single user and cannot regain the parent's privileges.

    Agents have no AnsibleModule to run commands with, so module_utils starts all subprocesses through this class.
    `user` is a user name and defaults to the effective user. `options` are passed to subprocess.Popen.
    Raises OSError, subprocess.SubprocessError.
    """

    def __init__(self, command: Sequence[str], user: str = "", **options: Any) -> None:
        if user or os.getuid() != os.geteuid():
            account = pwd.getpwnam(user) if user else pwd.getpwuid(os.geteuid())
            # libpq and rclone fail if the home directory is inaccessible.
            environment = {**options.get("env", os.environ), "HOME": account.pw_dir}
            options.update(user=account.pw_uid, group=account.pw_gid, env=environment)
            if os.geteuid() == 0:
                options["extra_groups"] = []
        super().__init__(command, **options)


def run_to_completion(
    command: Sequence[str], data: str | None = None, seconds: float | None = None, **options: Any
) -> subprocess.CompletedProcess[str]:
    """Run a command to completion and return its exit status and output.

    `data` is stdin, `seconds` is the timeout, and `options` are passed to ChildProcess. Raises OSError, subprocess.SubprocessError.
    """
    options.update(stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace")
    with ChildProcess(command, stdin=subprocess.DEVNULL if data is None else subprocess.PIPE, **options) as process:
        try:
            output, errors = process.communicate(data, seconds)
        except BaseException:
            process.kill()
            raise
    return subprocess.CompletedProcess(command, process.returncode, output, errors)


def run(
    program: str, *arguments: str, data: str | None = None, check: bool = True, seconds: float | None = None
) -> tuple[int, str]:
    """Return a command's exit status and stdout, or stderr if it fails with empty stdout.

    Raises OSError, also for a nonzero exit status if `check` is true, and subprocess.TimeoutExpired after `seconds`.
    """
    path = shutil.which(program, path=f"{os.environ.get('PATH', os.defpath)}:{ADMIN_PATH}")
    done = run_to_completion([path or program, *arguments], data, seconds)
    if check and done.returncode:
        raise OSError(f"{program}: {' '.join(done.stderr.split()) or f'exit status {done.returncode}'}")
    return done.returncode, done.stdout or (done.stderr if done.returncode else "")


def require_pipe(stream: IO[Any] | None) -> IO[Any]:
    """Return a subprocess pipe, asserting that it exists."""
    if stream is None:
        raise AssertionError("the subprocess was started without the required pipe")
    return stream
