# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Runs pgBackRest to read repositories from a host on which nothing has been deployed."""

from __future__ import annotations

import contextlib
import glob
import os
import pwd
import shutil
import tempfile
from collections.abc import Iterator, Sequence

from ..errors import OperationError
from ..host.apt import probe
from ..host.files.content import replace_file
from ..host.process import run_to_completion
from . import catalog, command_options


@contextlib.contextmanager
def open_pgbackrest_runner(
    stanza: str, entries: Sequence[command_options.RepositoryEntry]
) -> Iterator[catalog.CommandRunner]:
    """Yield a function that runs pgBackRest, from a temporary copy of its package if it is not installed. Raises OSError."""
    # /tmp is often mounted noexec.
    with tempfile.TemporaryDirectory(prefix="holdfast-pgbackrest-", dir="/var/cache") as root:
        os.chmod(root, 0o755)
        entries = [{**entry, "key_directory": root} for entry in entries]
        # An unreachable store would otherwise be retried for minutes.
        environment = {**os.environ, **command_options.build_repository_env_vars(entries, io_timeout=10)}
        if installed := shutil.which("pgbackrest"):
            program, account = installed, pwd.getpwnam("postgres")
        else:
            probe.unpack_package("pgbackrest", root)
            environment["LD_LIBRARY_PATH"] = ":".join(glob.glob(f"{root}/usr/lib/*-linux-*"))
            program, account = f"{root}/usr/bin/pgbackrest", pwd.getpwnam("nobody")
        uid, gid, groups = account.pw_uid, account.pw_gid, "--init-groups"
        # pgBackRest 2.60 does not run as root, and the user that will read a mounted repository does not exist yet.
        for entry in entries:
            if not installed and not command_options.build_storage_options(entry) and os.path.exists(entry["path"]):
                owner = os.stat(entry["path"])
                uid, gid, groups = owner.st_uid or account.pw_uid, owner.st_gid, "--clear-groups"
        for path, content in (item for entry in entries for item in command_options.build_sftp_files(entry).items()):
            replace_file(path, content, mode=0o600, uid=uid)
        user = [f"--reuid={uid}", f"--regid={gid}", groups]

        def run(arguments: Sequence[str]) -> str:
            done = run_to_completion(
                ["setpriv", *user, program, f"--stanza={stanza}", *arguments], env=environment, cwd="/"
            )
            if done.returncode:
                raise OperationError(f"pgbackrest failed: {(done.stderr.strip() or done.stdout.strip())[-1000:]}")
            return done.stdout

        yield run
