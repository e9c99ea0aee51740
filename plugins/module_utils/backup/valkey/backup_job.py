# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The Valkey backup job of holdfast-backup."""

from __future__ import annotations

from ...errors import OperationError
from ...valkey import connection
from ...valkey.connection import Endpoint, ValkeyError
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from . import backup_planning
from .backup_run import BackupRequest, take_backup

MIN_FREE_BYTES = 64 << 20


def run_backup_job(context: BackupContext, job: BackupJob) -> JobResult:
    """Take a backup. Raises OperationError."""
    if connection.library is None:
        raise OperationError("Neither python3-redis nor python3-valkey is installed on this host. Run site.yml")
    config = context.require_config_section("valkey")
    contexts.require_free_space(f"{context.backup_dir}/{backup_planning.ENGINE}", MIN_FREE_BYTES, "a Valkey backup")
    try:
        request = BackupRequest(
            nodes=tuple(Endpoint(node["address"], int(node["port"])) for node in config["nodes"]),
            cluster=context.cluster,
            backup_dir=context.backup_dir,
            set=context.set,
            kind=job.options.get("type", backup_planning.RDB),
            source=job.options.get("source", backup_planning.AUTO),
            rate=float(job.rate) or None,
        )
        backup = take_backup(request, connection.parse_connection_options({**config, "tls": True}))
    except ValkeyError as error:
        raise OperationError(str(error)) from error
    except OSError as error:
        raise OperationError(f"{context.backup_dir}: {error}. The incomplete backup was discarded") from error
    pause_ms = backup.manifest.position["held_ms"]
    message = f"{request.kind} backup {backup.manifest.label}, writes paused for {pause_ms} ms"
    return JobResult(message, {backup_planning.ENGINE: [backup.manifest.label]}, backup.manifest.bytes)
