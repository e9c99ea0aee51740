# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A temporary PostgreSQL instance, restored from a physical backup into a private directory with a private socket.

It neither archives WAL nor listens on the network, so it cannot be mistaken for a cluster member.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ...errors import OperationError
from ...formatting import shorten_error
from ...host.files.content import read_text, replace_file
from ...host.files.privileges import run_as_user
from ...host.progress.command import run_program
from ...host.progress.estimate import PGBACKREST_PROGRESS_OPTION
from ...host.progress.progress_file import ProgressFile
from ...host.progress.stall import UNLIMITED_PG_CTL_WAIT, StalledError
from ...pgbackrest import recovery
from ...postgresql import postmaster, unprivileged
from ...postgresql.client import SqlClient
from ...postgresql.libraries import format_required_preload_libraries
from ...reserved_users import LIMITED
from ..scheduling.context import BackupContext
from ..storage import service_user
from ..storage.verification import DrillCheck

USER = "postgres"
PGBACKREST_CONFIG = "/etc/pgbackrest.conf"
STOP_SECONDS = 60
# Options that relate to the host's role in the cluster rather than to the repositories.
_HOST_OPTIONS = re.compile(
    r"^(tls-server-|pg\d|lock-path|log-path|log-level-file|spool-path|archive-async|backup-standby)"
)
# Recovery fails if these settings are lower than on the server that wrote the WAL. The values are their names in pg_controldata.
_RECORDED_LIMITS = {
    "max_connections": "max_connections",
    "max_worker_processes": "max_worker_processes",
    "max_wal_senders": "max_wal_senders",
    "max_prepared_transactions": "max_prepared_xacts",
    "max_locks_per_transaction": "max_locks_per_xact",
}
_SETTINGS = """
listen_addresses = ''
unix_socket_directories = '{directory}'
port = {port}
hba_file = '{directory}/pg_hba.conf'
ident_file = '{directory}/pg_ident.conf'
ssl = off
archive_mode = off
shared_buffers = 128MB
# Statistics grow with the number of tables, and must not fill the /dev/shm of a server on the same host.
dynamic_shared_memory_type = mmap
{limits}
logging_collector = off
log_destination = stderr
shared_preload_libraries = '{libraries}'
"""


@dataclass(frozen=True)
class TemporaryInstance:
    """An instance whose `directory` contains its socket, data and log. restore_seconds is how long its restore and recovery took."""

    directory: str
    port: int
    bin_dir: str
    restore_seconds: float = 0.0

    @property
    def data_dir(self) -> str:
        """The data directory."""
        return os.path.join(self.directory, "data")

    @property
    def client(self) -> SqlClient:
        """The superuser's client. The directory's permissions decide who may connect."""
        return SqlClient(self.directory, self.port, USER, connect_timeout=60)

    def run_program(self, name: str, *arguments: str, **options: Any) -> str:
        """Run a PostgreSQL program as postgres and return its output. options are passed to run_program. Raises OperationError."""
        return run_program([f"{self.bin_dir}/{name}", *arguments], user=USER, **options)


def render_pgbackrest_config(text: str, stanza: str, data_dir: str, directory: str) -> str:
    """Derive the pgBackRest configuration for a temporary instance from the host's configuration."""
    kept: list[str] = []
    section = ""
    for line in text.splitlines():
        if line.startswith("["):
            section = line.strip()
        elif section == "[global]" and line.strip() and not line.startswith("#") and not _HOST_OPTIONS.match(line):
            kept.append(line)
    return "\n".join(
        [
            "[global]",
            *kept,
            f"lock-path={directory}/lock",
            f"log-path={directory}",
            "log-level-file=off",
            f"[{stanza}]",
            f"pg1-path={data_dir}",
            "",
        ]
    )


@contextlib.contextmanager
def restore_instance(
    context: BackupContext,
    arguments: Sequence[str],
    *,
    parent: str,
    port: int = 5433,
) -> Iterator[TemporaryInstance]:
    """Yield a running server restored from a physical backup, and delete it afterward.

    arguments select the backup and the target for `pgbackrest restore`. The instance is created under parent, which needs enough free
    space. The caller provides the timeout with fail_if_stalled.
    Raises OperationError.
    """
    directory = os.path.join(parent, f"holdfast-instance-{port}")
    bin_dir = context.require_config_section("postgresql")["bin_dir"]
    instance = TemporaryInstance(directory, port, bin_dir)
    # Clean up any instance left behind by an interrupted run.
    remove_instance(directory, bin_dir)
    service_user.create_temp_server_dir(directory, USER)
    with run_as_user(USER):
        os.mkdir(instance.data_dir, 0o700)
    try:
        begun = time.monotonic()
        _restore_files(context, arguments, directory, instance.data_dir)
        _write_server_config(instance)
        with ProgressFile("Replaying WAL in a temporary instance"):
            postmaster.run_recovery(instance.data_dir, lambda: _start_and_recover(instance))
        yield replace(instance, restore_seconds=time.monotonic() - begun)
    finally:
        remove_instance(directory, bin_dir)


def _restore_files(context: BackupContext, arguments: Sequence[str], directory: str, data_dir: str) -> None:
    stanza = context.require_config_section("pgbackrest")["stanza"]
    with run_as_user(USER), open(PGBACKREST_CONFIG, encoding="utf-8") as file:
        text = render_pgbackrest_config(file.read(), stanza, data_dir, directory)
    config = os.path.join(directory, "pgbackrest.conf")
    _write_file_as_postgres(config, text)
    run_program(
        [
            "pgbackrest",
            f"--config={config}",
            f"--stanza={stanza}",
            PGBACKREST_PROGRESS_OPTION,
            "--archive-mode=off",
            f"--tablespace-map-all={directory}/tablespaces",
            *arguments,
            "restore",
        ],
        user=USER,
        what="pgbackrest restore",
        progress="Restoring a backup to a temporary instance",
    )
    path = f"{data_dir}/postgresql.auto.conf"
    with run_as_user(USER):
        replace_file(path, recovery.add_fetch_retries(read_text(path)), mode=0o600)


def _write_file_as_postgres(path: str, text: str) -> None:
    with run_as_user(USER):
        replace_file(path, text, mode=0o600)


def _write_server_config(instance: TemporaryInstance) -> None:
    directory, reported = instance.directory, instance.run_program("pg_controldata", instance.data_dir)
    control = dict(line.split(":", 1) for line in reported.splitlines() if ":" in line)
    limits = "\n".join(f"{name} = {control[f'{key} setting'].strip()}" for name, key in _RECORDED_LIMITS.items())
    libraries = format_required_preload_libraries(instance.bin_dir)
    text = _SETTINGS.format(directory=directory, port=instance.port, limits=limits, libraries=libraries)
    _write_file_as_postgres(f"{directory}/postgresql.conf", text)
    _write_file_as_postgres(f"{directory}/pg_hba.conf", f"local all {USER},{LIMITED} trust\n")
    _write_file_as_postgres(f"{directory}/pg_ident.conf", "")


def _start_and_recover(instance: TemporaryInstance) -> None:
    """Start the server and wait until it has finished recovery. Raises OperationError with the end of its log."""
    directory, data_dir = instance.directory, instance.data_dir
    options = f"-c config_file={directory}/postgresql.conf -c data_directory={data_dir}"
    # Only the command line overrides the backup's postgresql.auto.conf. A subscription would consume the cluster's changes.
    options += " -c listen_addresses= -c max_logical_replication_workers=0 -c synchronous_standby_names="
    options += " -c hot_standby=off -c cron.launch_active_jobs=off -c timescaledb.max_background_workers=0"
    arguments = [f"--pgdata={data_dir}", f"--log={directory}/log", "-o", options, "--wait"]
    try:
        instance.run_program("pg_ctl", *arguments, UNLIMITED_PG_CTL_WAIT, "start")
    except StalledError:
        raise
    except OperationError as error:
        raise OperationError(f"The restored server did not start: {_read_log_tail(directory)}") from error
    for _attempt in postmaster.poll_recovery(data_dir):
        pass
    if not postmaster.read_postmaster_status(data_dir):
        raise OperationError(f"The restored server exited: {_read_log_tail(directory)}")


def _read_log_tail(directory: str) -> str:
    try:
        with run_as_user(USER), open(f"{directory}/log", encoding="utf-8", errors="replace") as file:
            return " ".join(file.read().splitlines()[-8:])
    except FileNotFoundError:
        return "no log was written"


def remove_instance(directory: str, bin_dir: str, user: str = USER) -> None:
    """Stop the temporary server if it is running, and delete its directory. Raises OSError."""
    if not os.path.exists(directory):
        return
    # pg_ctl fails if no server is running.
    with contextlib.suppress(OperationError):
        stop = [f"{bin_dir}/pg_ctl", f"--pgdata={directory}/data", "--mode=immediate", "--wait", "stop"]
        run_program(stop, user=user, seconds=STOP_SECONDS)
    with contextlib.nullcontext() if os.geteuid() == 0 else run_as_user(user):
        shutil.rmtree(directory)


def run_probe_query(instance: TemporaryInstance, probe: Mapping[str, str]) -> DrillCheck:
    """Run a query that must return true."""
    name = f"probe {probe.get('name', probe['query'])}"
    try:
        answer = unprivileged.query_read_only(instance.client, probe["query"], probe.get("database", "postgres"))
    except OperationError as error:
        return DrillCheck(name, False, shorten_error(error))
    return DrillCheck(name, answer == "t", answer[:200])
