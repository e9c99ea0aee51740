# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Transfer the backup directories to the backup user and drop root privileges.

This runs at every start, so it also covers backups from an earlier release, a reused disk or a manual copy.
backup_dir itself remains owned by root, and only the entries listed here are modified.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import sys
from collections.abc import Iterator

from ...errors import OperationError
from ...host.files.content import create_directories, set_permissions
from ...host.files.privileges import chown_tree, drop_root_privileges, run_as_user
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext
from . import manifest, store, verification

# pgBackRest and restored servers process input from the database hosts, so they must not have access to dumps or off-site keys.
POSTGRES = "postgres"
RUN_DIR = "/run/holdfast/backup"
DIRECTORIES = (*manifest.ENGINES, verification.DIRECTORY, store.NAMES, "restore", "scratch")
SERVERS_DIRECTORY = "drill"
LOCKS = (*manifest.ENGINES, "postgresql", "drill", "store", "restore", "search", store.NAMES)
METRICS = "metrics.prom"


def switch_to_backup_user(context: BackupContext) -> None:
    """Switch permanently to the backup user, if one is configured. Raises OperationError, OSError."""
    if context.user:
        _prepare_directories(context)
        os.chdir("/")
        drop_root_privileges(context.user, POSTGRES if context.config.get("postgresql") else context.user)


@contextlib.contextmanager
def run_as_backup_user(backup_dir: str, check: bool = False) -> Iterator[None]:
    """Run the block as the backup user if backup_dir is this host's configured backup directory.

    With check, neither the user nor file ownership changes. Raises OperationError, OSError.
    """
    context = (
        contexts.load_backup_context()
        if not check and os.geteuid() == 0 and os.path.exists(contexts.CONFIG)
        else BackupContext({})
    )
    with contextlib.ExitStack() as rights:
        if context.user and context.backup_dir and os.path.realpath(backup_dir) == os.path.realpath(context.backup_dir):
            _prepare_directories(context)
            rights.enter_context(run_as_user(context.user))
        yield


def get_metrics_path(context: BackupContext) -> str:
    """Return the metrics file path, or "". The backup user cannot write to the exporter's directory, so a symlink is placed there."""
    declared = context.config.get("metrics_file", "")
    return os.path.join(context.state_dir, METRICS) if declared and context.user else declared


def create_temp_server_dir(directory: str, user: str) -> None:
    """Create a temporary server's directory. Only the server user and the backup user can access its parent. Raises OSError."""
    if os.geteuid() == 0:
        create_directories(os.path.dirname(directory))
        set_permissions(os.path.realpath(os.path.dirname(directory)), mode=0o750, uid=pwd.getpwnam(user).pw_uid)
    with run_as_user(user):
        create_directories(os.path.dirname(directory), 0o750)
        create_directories(directory)


def _look_up_user(name: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(name)
    except KeyError:
        raise OperationError(f"User {name} does not exist on this host", "Run site.yml") from None


def _prepare_directories(context: BackupContext) -> None:
    user = _look_up_user(context.user)
    create_directories(contexts.LOCKS)
    # The first process to use this directory after boot created it with root's umask.
    set_permissions(os.path.dirname(RUN_DIR), mode=0o755)
    for name in LOCKS:
        _create_owned_file(os.path.join(contexts.LOCKS, f"{name}.lock"), user)
    _create_owned_directory(RUN_DIR, user.pw_uid, user.pw_gid)
    create_directories(context.state_dir)
    chown_tree(context.state_dir, user.pw_uid, user.pw_gid)
    # A full or missing disk should fail only the jobs that need it. Those jobs record their own errors.
    for step in (_symlink_metrics_file, _chown_backup_store):
        try:
            step(context, user)
        except OSError as error:
            sys.stderr.write(f"holdfast-backup: Cannot prepare the directories for user {context.user}: {error}\n")


def _chown_backup_store(context: BackupContext, user: pwd.struct_passwd) -> None:
    if not context.backup_dir:
        return
    for name in DIRECTORIES:
        chown_tree(
            _create_owned_directory(os.path.join(context.backup_dir, name), user.pw_uid, user.pw_gid),
            user.pw_uid,
            user.pw_gid,
        )
    _create_owned_file(os.path.join(context.backup_dir, store.DELETIONS), user)
    if context.config.get("postgresql"):
        _create_owned_directory(
            os.path.join(context.backup_dir, SERVERS_DIRECTORY), _look_up_user(POSTGRES).pw_uid, user.pw_gid
        )


def _symlink_metrics_file(context: BackupContext, user: pwd.struct_passwd) -> None:
    link, path = context.config.get("metrics_file", ""), get_metrics_path(context)
    if not link or os.path.realpath(link) == os.path.realpath(path):
        return
    # The exporter reports a dangling symlink as an error.
    with run_as_user(user.pw_name):
        _create_owned_file(path, user, 0o644)
    create_directories(os.path.dirname(link))
    temporary = f"{link}.{os.getpid()}"
    os.symlink(path, temporary)
    os.replace(temporary, link)


def _create_owned_directory(path: str, uid: int, gid: int) -> str:
    """Set a directory's owner and return its real path. Root owns the parent, so a symlink to another disk is safe to follow."""
    with contextlib.suppress(FileExistsError):
        os.mkdir(path, 0o700)
    real = os.path.realpath(path)
    set_permissions(real, mode=0o750, uid=uid, gid=gid)
    return real


def _create_owned_file(path: str, user: pwd.struct_passwd, mode: int = 0o600) -> None:
    os.close(os.open(path, os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, mode))
    set_permissions(path, mode=mode, uid=user.pw_uid, gid=user.pw_gid)
