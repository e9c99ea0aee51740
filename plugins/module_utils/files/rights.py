# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Root's work in folders of services, done with the rights of who decides where the names there lead."""

from __future__ import annotations

import contextlib
import os
import pwd
import stat
from collections.abc import Iterator

from ..refusal import Refusal


def decider(folder: str) -> int:
    """Return the user who can change where names below a folder lead: the first on the way to it who is not root, else root.

    Raises OSError.
    """
    way = "/"
    for name in os.path.abspath(folder).split("/"):
        way = os.path.join(way, name)
        # A link is its maker's word, and what it leads to has an owner, too.
        for status in (os.lstat(way), os.stat(way)):
            if status.st_uid != 0:
                return status.st_uid
    return 0


@contextlib.contextmanager
def rights_of(folder: str) -> Iterator[None]:
    """Work on files with the rights of who decides about a folder, where this process is root's.

    A service's user can put a link in the place of every name below its folders. Root would open, truncate or give away what the link
    leads to; with the user's own rights nothing is reached that the user could not reach alone.
    The whole process has these rights, all of its threads. Raises Refusal, OSError.
    """
    user = decider(folder) if os.geteuid() == 0 else 0
    if user == 0:
        yield
        return
    try:
        account = pwd.getpwuid(user)
    except KeyError:
        raise Refusal(f"{folder} belongs to the user {user}, who is unknown here", "Give it to its service") from None
    with rights_of_user(account.pw_name):
        yield


@contextlib.contextmanager
def rights_of_user(name: str) -> Iterator[None]:
    """Work with the rights of a user: any if this process is root's, else one that leave_root kept. Raises OSError."""
    account = pwd.getpwnam(name)
    with contextlib.ExitStack() as back:
        if os.geteuid() == 0:
            back.callback(os.setgroups, os.getgroups())
            os.initgroups(name, account.pw_gid)
        back.callback(os.setegid, os.getegid())
        os.setegid(account.pw_gid)
        back.callback(os.seteuid, os.geteuid())
        os.seteuid(account.pw_uid)
        yield


def leave_root(user: str, second: str) -> None:
    """Become a user for good, without any capability. Raises OSError.

    second stays the real user: a process may change between its real and its saved user, start programs as either, and end them
    (credentials(7)). running.Process gives a program only one of the two.
    """
    first, other = pwd.getpwnam(user), pwd.getpwnam(second)
    os.setgroups([])
    os.setresgid(other.pw_gid, first.pw_gid, first.pw_gid)
    os.setresuid(other.pw_uid, first.pw_uid, first.pw_uid)


def hand_over(folder: str, uid: int, gid: int) -> None:
    """Give a user a folder with its files and folders. No link is followed. Raises OSError."""
    for _path, _folders, names, parent in os.fwalk(folder, topdown=False):
        for name in (*names, "."):
            # A job may delete what was listed a moment ago.
            with contextlib.suppress(FileNotFoundError), contextlib.ExitStack() as opened:
                descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=parent)
                opened.callback(os.close, descriptor)
                found = os.fstat(descriptor)
                # A file with a second name may be any file of this disk.
                alone = stat.S_ISDIR(found.st_mode) or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)
                if found.st_uid != uid and alone:
                    os.chown(f"/proc/self/fd/{descriptor}", uid, gid)
