# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Who works on backups: root gives a user the places that jobs write to, and becomes that user.

That happens at every start, so backups of an earlier release, of a kept disk, or copied in by hand are the user's, too.
backup_dir itself stays root's, and nothing in it is touched but the names here.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import sys
from collections.abc import Iterator

from ..files.content import give, make_folders
from ..files.rights import hand_over, leave_root, rights_of_user
from ..refusal import Refusal
from . import context as contexts
from . import manifest, proofs, store
from .context import Context

# pgBackRest and restored servers run what database hosts sent, so they get neither dumps nor the keys of copies off site.
POSTGRES = "postgres"
RUN_DIR = "/run/holdfast/backup"
FOLDERS = (*manifest.ENGINES, proofs.FOLDER, "restore", "scratch")
SERVERS = "drill"
LOCKS = (*manifest.ENGINES, "postgresql", "drill", "store", "restore")
METRICS = "metrics.prom"


def become(context: Context) -> None:
    """Continue as the host's user of backups for good, if the settings name one. Raises Refusal, OSError."""
    if context.user:
        _prepare(context)
        os.chdir("/")
        leave_root(context.user, POSTGRES if context.config.get("postgresql") else context.user)


@contextlib.contextmanager
def working_in(backup_dir: str, check: bool = False) -> Iterator[None]:
    """Let a module work as the user of backups in the block, if the folder is that of this host's jobs.

    Parameters: check, the module only reads, and nothing is given away. Raises Refusal, OSError.
    """
    context = contexts.load() if not check and os.geteuid() == 0 and os.path.exists(contexts.CONFIG) else Context({})
    with contextlib.ExitStack() as rights:
        if context.user and context.backup_dir and os.path.realpath(backup_dir) == os.path.realpath(context.backup_dir):
            _prepare(context)
            rights.enter_context(rights_of_user(context.user))
        yield


def metrics_path(context: Context) -> str:
    """Return the file that jobs write metrics to, empty for none. The user can't write to the exporter's folder, which gets a link."""
    declared = context.config.get("metrics_file", "")
    return os.path.join(context.state_dir, METRICS) if declared and context.user else declared


def make_server_folder(folder: str, user: str) -> None:
    """Make the folder of a temporary server. Its parent admits that server's user and the user of backups alone. Raises OSError."""
    if os.geteuid() == 0:
        make_folders(os.path.dirname(folder))
        give(os.path.realpath(os.path.dirname(folder)), mode=0o750, uid=pwd.getpwnam(user).pw_uid)
    with rights_of_user(user):
        make_folders(os.path.dirname(folder), 0o750)
        make_folders(folder)


def _account(name: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(name)
    except KeyError:
        raise Refusal(f"this host has no user {name}", "Run site.yml") from None


def _prepare(context: Context) -> None:
    user = _account(context.user)
    make_folders(contexts.LOCKS)
    # Whoever came first since the boot made that folder, with root's umask.
    give(os.path.dirname(RUN_DIR), mode=0o755)
    for name in LOCKS:
        _file(os.path.join(contexts.LOCKS, f"{name}.lock"), user)
    _folder(RUN_DIR, user.pw_uid, user.pw_gid)
    make_folders(context.state_dir)
    hand_over(context.state_dir, user.pw_uid, user.pw_gid)
    # A full or lost disk stops only the jobs that need it, and those record why.
    for step in (_link_metrics, _give_store):
        try:
            step(context, user)
        except OSError as error:
            sys.stderr.write(f"holdfast-backup: {context.user} can't be given a place to work in: {error}\n")


def _give_store(context: Context, user: pwd.struct_passwd) -> None:
    if not context.backup_dir:
        return
    for name in FOLDERS:
        hand_over(_folder(os.path.join(context.backup_dir, name), user.pw_uid, user.pw_gid), user.pw_uid, user.pw_gid)
    _file(os.path.join(context.backup_dir, store.DELETIONS), user)
    if context.config.get("postgresql"):
        _folder(os.path.join(context.backup_dir, SERVERS), _account(POSTGRES).pw_uid, user.pw_gid)


def _link_metrics(context: Context, user: pwd.struct_passwd) -> None:
    link, path = context.config.get("metrics_file", ""), metrics_path(context)
    if not link or os.path.realpath(link) == os.path.realpath(path):
        return
    # The exporter reports a link that leads nowhere as an error.
    with rights_of_user(user.pw_name):
        _file(path, user, 0o644)
    make_folders(os.path.dirname(link))
    beside = f"{link}.{os.getpid()}"
    os.symlink(path, beside)
    os.replace(beside, link)


def _folder(path: str, uid: int, gid: int) -> str:
    """Give away a folder whose parent is root's, where a link is the operator's way to another disk. Returns the real path."""
    with contextlib.suppress(FileExistsError):
        os.mkdir(path, 0o700)
    real = os.path.realpath(path)
    give(real, mode=0o750, uid=uid, gid=gid)
    return real


def _file(path: str, user: pwd.struct_passwd, mode: int = 0o600) -> None:
    os.close(os.open(path, os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, mode))
    give(path, mode=mode, uid=user.pw_uid, gid=user.pw_gid)
