# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Drop root privileges in service-owned directories to prevent symlink attacks."""

from __future__ import annotations

import contextlib
import os
import pwd
import stat
from collections.abc import Iterator

from ...errors import OperationError


def find_first_nonroot_owner(directory: str) -> int:
    """Return the UID that controls a directory: the first non-root owner along its path, or 0 if there is none.

    Raises OSError.
    """
    path = "/"
    for name in os.path.abspath(directory).split("/"):
        path = os.path.join(path, name)
        # Check the owners of both the symlink and its target.
        for status in (os.lstat(path), os.stat(path)):
            if status.st_uid != 0:
                return status.st_uid
    return 0


@contextlib.contextmanager
def run_as_directory_owner(directory: str) -> Iterator[None]:
    """If running as root, temporarily switch to the user that controls a directory.

    A service user can replace any entry in its directories with a symlink, tricking root into opening, truncating or changing the owner
    of the target. Dropping privileges limits access to files the user can already reach.
    This affects all threads of the process. Raises OperationError or OSError.
    """
    user = find_first_nonroot_owner(directory) if os.geteuid() == 0 else 0
    if user == 0:
        yield
        return
    try:
        account = pwd.getpwuid(user)
    except KeyError:
        raise OperationError(
            f"{directory} is owned by unknown user {user}", "Change its owner to the service user."
        ) from None
    with run_as_user(account.pw_name):
        yield


@contextlib.contextmanager
def run_as_user(name: str) -> Iterator[None]:
    """Temporarily switch the effective user. After drop_root_privileges(), only its two users are available. Raises OSError."""
    account = pwd.getpwnam(name)
    with contextlib.ExitStack() as cleanup:
        if os.geteuid() == 0:
            cleanup.callback(os.setgroups, os.getgroups())
            os.initgroups(name, account.pw_gid)
        cleanup.callback(os.setegid, os.getegid())
        os.setegid(account.pw_gid)
        cleanup.callback(os.seteuid, os.geteuid())
        os.seteuid(account.pw_uid)
        yield


def drop_root_privileges(user: str, second: str) -> None:
    """Permanently drop root privileges and all capabilities. Raises OSError.

    `second` becomes the real user. A process can switch between its real and saved UIDs, and start or signal children as either
    (credentials(7)). ChildProcess restricts each child to one of the two.
    """
    first, other = pwd.getpwnam(user), pwd.getpwnam(second)
    os.setgroups([])
    os.setresgid(other.pw_gid, first.pw_gid, first.pw_gid)
    os.setresuid(other.pw_uid, first.pw_uid, first.pw_uid)


def chown_tree(directory: str, uid: int, gid: int) -> None:
    """Change the ownership of a directory recursively, without following symlinks. Raises OSError."""
    for _path, _directories, names, parent in os.fwalk(directory, topdown=False):
        for name in (*names, "."):
            # A running job may delete a file after it has been listed.
            with contextlib.suppress(FileNotFoundError), contextlib.ExitStack() as cleanup:
                # Dumps can have millions of files, nearly all of which already have the right owner.
                if os.lstat(name, dir_fd=parent).st_uid == uid:
                    continue
                descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=parent)
                cleanup.callback(os.close, descriptor)
                found = os.fstat(descriptor)
                # Skip hard links, which could refer to any file on this file system.
                is_safe = stat.S_ISDIR(found.st_mode) or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)
                if is_safe:
                    os.chown(f"/proc/self/fd/{descriptor}", uid, gid)
