# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a clone, in addition to those of a restore. No I/O."""

from __future__ import annotations

from ..framework import JsonArgument, StepHost, Task, Tasks, Values, step
from ..restore_postgresql.steps import build_recovery_target, build_restore_task, define_module_step

STAGING_DIRECTORY = "/var/lib/postgresql-clone-source"


@step("Download the source repository")
def download_source(host: StepHost, source: Values, time: str) -> Tasks:
    """Return what was `copied`."""
    arguments = {"time": time, "directory": STAGING_DIRECTORY, "timeout": host.options["restore_timeout"]}
    yield Task("_backup_versions", {"source": JsonArgument(source), **arguments})


@step("Delete the download of the source repository")
def delete_download(_host: StepHost) -> Tasks:
    """It has the source's unmasked data."""
    yield Task("_service", {"absent_paths": [STAGING_DIRECTORY]})


@step("Inspect the source repository")
def preview_source_backup(host: StepHost, source: Values) -> Tasks:
    """Return a `summary` of the backup, or the `problem`."""
    arguments = {"sources": JsonArgument([source]), "restore": {"request": build_recovery_target(host.options)}}
    # The source is only read, so it may be in use.
    yield build_restore_task(host, ["preview"], arguments, stanza=source["cluster_name"], addresses=None)


# A clone needs no rollback once it is complete.
finish_clone = define_module_step("Finish the restore and delete the previous clone's data", "finish", "cleanup")
