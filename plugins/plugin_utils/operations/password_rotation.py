# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the PostgreSQL and Valkey password rotations share. secrets/rotation.py describes the files on the controller. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ...module_utils.errors import OperationError
from .framework import Context, OperatorMessage, Step, Task
from .shared_steps import apply_roles


def change_secret_files(name: str, hosts: Sequence[str], engine: str, phase: str) -> Step:
    """Return the step that runs a phase (begin, switch or finish) in the secret store, with the first host's plan."""
    return Step(name, hosts[:1], lambda _host: [Task("_password_rotation", {"engine": engine, "step": phase})])


def update_backup_credentials(context: Context) -> Step:
    """Return the step that follows each engine's rotation, because the backup jobs read all passwords from one file."""
    hosts = context.list_play_hosts("backup", "postgresql") if context.plan["backup"]["has_file_backups"] else []
    return apply_roles("Configure the backup jobs with the new passwords", hosts, "backup")


def require_all_hosts_to_finish(context: Context) -> None:
    """Raise OperationError if the old passwords would be revoked while a host is down."""
    if context.options["rotate_passwords_finish"] and context.groups.get("__left_out"):
        raise OperationError(
            f"Nothing was changed. The hosts listed in cluster_hosts_down ({', '.join(context.plan['hosts_down'])}) may still use"
            " the old passwords",
            "Before you finish the rotation, start or replace these hosts and rerun the playbook without rotate_passwords_finish",
        )


def warn_of_postponed_rotation(context: Context, services: str) -> OperatorMessage:
    """Return the message for a rotation that stops early because a host is down."""
    return OperatorMessage(
        f"WARNING: New passwords have been generated for {services}, but the old ones are still in use. To complete the rotation,"
        f" rerun the playbook when {', '.join(context.plan['hosts_down'])} is back online."
    )
