# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a clone, in addition to those of a restore. No I/O."""

from __future__ import annotations

from ..framework import JsonArgument, StepHost, Tasks, Values, step
from ..restore_postgresql.steps import build_recovery_target, build_restore_task, define_module_step


@step("Inspect the source repository")
def preview_source_backup(host: StepHost, source: Values) -> Tasks:
    """Return a `summary` of the backup, or the `problem`."""
    arguments = {"sources": JsonArgument([source]), "restore": {"request": build_recovery_target(host.options)}}
    # The source is only read, so it may be in use.
    yield build_restore_task(host, ["preview"], arguments, stanza=source["cluster_name"], addresses=None)


# A clone needs no rollback once it is complete.
finish_clone = define_module_step("Finish the restore and delete the previous clone's data", "finish", "cleanup")
