# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Query, start and stop a PostgreSQL server using version-specific binaries."""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ..errors import OperationError
from ..host.files.privileges import run_as_directory_owner
from ..host.polling import wait_until
from ..host.progress.command import run_program
from ..host.progress.stall import UNLIMITED_PG_CTL_WAIT
from ..postgresql.client import SqlClient
from ..postgresql.major_versions import Behavior

POLL_SECONDS = 0.1
# Port for isolated temporary servers.
TEMPORARY_PORT = 50432
CLEAN_SHUTDOWN_STATES = ("shut down", "shut down in recovery")


@contextlib.contextmanager
def create_temporary_directory(path: str) -> Iterator[str]:
    """Recreate a directory and delete it afterward, acting as the user who controls its parent. Raises OperationError, OSError."""
    with run_as_directory_owner(os.path.dirname(path)):
        if os.path.exists(path):
            shutil.rmtree(path)
        os.makedirs(path, mode=0o700)
    try:
        yield path
    finally:
        with run_as_directory_owner(os.path.dirname(path)):
            shutil.rmtree(path)


@dataclass(frozen=True)
class PostgresServer:
    """A local PostgreSQL instance of a specific major version.

    user is both the system user and the superuser name. socket_dir and port locate the running server. config_file is needed
    only if the file is outside the data directory.
    """

    version: int
    data_dir: str
    bin_dir: str
    user: str
    socket_dir: str
    port: int
    config_file: str = ""

    @property
    def has_data_directory(self) -> bool:
        """Whether a complete data directory exists."""
        return os.path.exists(os.path.join(self.data_dir, "global", "pg_control"))

    def run_as_server_user(self, program: str, *arguments: str, **options: Any) -> str:
        """Run a command as the server user and return its output. options are passed to run_program. Raises OperationError."""
        command = [program if "/" in program else os.path.join(self.bin_dir, program), *arguments]
        return run_program(command, user=self.user if os.geteuid() == 0 else "", **options)

    def run_ignoring_sql_errors(self, program: str, *arguments: str, **options: Any) -> str:
        """Run psql or pg_restore, tolerating SQL errors, and return the combined stdout and stderr. Raises OperationError."""
        command = ['"$0" "$@" 2>&1 || [ $? -eq 1 ]', os.path.join(self.bin_dir, program)]
        return self.run_as_server_user("/bin/sh", "-c", *command, *arguments, what=os.path.basename(program), **options)

    def read_control_data(self) -> dict[str, str]:
        """Return the parsed pg_controldata output. Raises OperationError."""
        pairs = (line.partition(":") for line in self.run_as_server_user("pg_controldata", self.data_dir).splitlines())
        return {name.strip(): value.strip() for name, _colon, value in pairs}

    def is_running(self) -> bool:
        """Return whether a server is running on the data directory."""
        try:
            self.run_as_server_user("pg_ctl", "status", f"--pgdata={self.data_dir}")
        except OperationError:
            return False
        return True

    @property
    def client(self) -> SqlClient:
        """The superuser's client."""
        return SqlClient(self.socket_dir, self.port, self.user, system_user=self.user, connect_timeout=60)

    def query(self, sql: str, database: str = "postgres", **settings: str | None) -> Any:
        """Run SQL and return the first value of the first row, or None. Raises OperationError."""
        return self.client.fetch_value(sql, database, **settings)

    def restore_script(self, script: str, database: str, **settings: str | None) -> None:
        """Run a script that contains the output of pg_restore. Raises OperationError."""
        command = self.client.build_psql_command(self.bin_dir, database, **settings)
        self.run_as_server_user(*command, given=script, what=f"a script in {database}")

    def run_psql_ignoring_errors(self, database: str, *arguments: str, **options: Any) -> str:
        """Run the output of pg_dumpall to its end, and return the messages. Raises OperationError."""
        command = self.client.build_psql_command(self.bin_dir, database)
        return self.run_ignoring_sql_errors(*command, "--set=ON_ERROR_STOP=0", *arguments, **options)

    def start(self, settings: Mapping[str, str], log: str) -> None:
        """Start the server, listening only on its Unix socket unless settings override that. Raises OperationError."""
        self.run_as_server_user(*self.build_start_command(settings, log))

    def build_start_command(self, settings: Mapping[str, str], log: str) -> list[str]:
        """Return the start command, to be run as the server user. Raises OperationError."""
        own = {
            "listen_addresses": "",
            "unix_socket_directories": self.socket_dir,
            "port": str(self.port),
            "archive_mode": "off",
            "synchronous_standby_names": "",
            "ssl": "off",
            "logging_collector": "off",
            "cron.launch_active_jobs": "off",
            "timescaledb.max_background_workers": "0",
        }
        options = format_server_options({**own, **settings})
        program = os.path.join(self.bin_dir, "pg_ctl")
        return [
            program,
            f"--pgdata={self.data_dir}",
            f"--log={log}",
            "-o",
            options,
            "--wait",
            UNLIMITED_PG_CTL_WAIT,
            "start",
        ]

    def stop(self) -> None:
        """Shut down the server cleanly if it is running. Raises OperationError."""
        if self.is_running():
            command = ["--mode=fast", "--wait", UNLIMITED_PG_CTL_WAIT, "stop"]
            self.run_as_server_user("pg_ctl", f"--pgdata={self.data_dir}", *command)

    def recover_and_stop(self, work: str) -> None:
        """Recover and cleanly shut down a data directory left behind by a killed process. Raises OperationError."""
        self.stop()
        if self.read_control_data()["Database cluster state"] not in CLEAN_SHUTDOWN_STATES:
            isolated = replace(self, socket_dir=work, port=TEMPORARY_PORT)
            isolated.start({}, os.path.join(work, "settle.log"))
            isolated.stop()

    def wait_for_replay_lsn(self, position: str, seconds: float) -> bool:
        """Wait for a replica to replay past an LSN. Return False on timeout. Raises OperationError."""
        query = f"SELECT pg_last_wal_replay_lsn() > '{position}'"
        return wait_until(lambda: self.query(query), seconds, POLL_SECONDS)


def format_server_options(settings: Mapping[str, str]) -> str:
    """Format settings as server options, which pg_ctl passes to a shell in double quotes. Raises OperationError."""
    invalid = [name for name, value in settings.items() if set(value) & set("'\"\\$`")]
    if invalid:
        raise OperationError(
            f"{', '.join(invalid)} cannot be passed to pg_upgrade",
            "Remove quotes, backslashes and dollar signs from the value",
        )
    return " ".join(f"-c {name}='{value}'" for name, value in settings.items())


def initialize_cluster(old: Mapping[str, str], new: PostgresServer, base: Mapping[str, str], *others: str) -> None:
    """Initialize an empty cluster compatible with the old one. Raises OperationError.

    old is the old cluster's control data, base is appended to postgresql.conf, and others are overriding initdb options.
    pg_upgrade carries over the locale and encoding, but not the checksum setting or WAL segment size.
    """
    sums = "--data-checksums" if old["Data page checksum version"] != "0" else ""
    options = [
        f"--username={new.user}",
        "--encoding=UTF8",
        "--no-locale",
        "--auth-local=peer",
        "--auth-host=reject",
        f"--wal-segsize={int(old['Bytes per WAL segment']) >> 20}",
        # PostgreSQL 18 enables checksums by default.
        sums or ("--no-data-checksums" if Behavior.CHECKSUMS_BY_DEFAULT.applies_to(new.version) else ""),
    ]
    new.run_as_server_user("initdb", f"--pgdata={new.data_dir}", "--no-sync", *filter(None, options), *others)
    with (
        run_as_directory_owner(new.data_dir),
        open(os.path.join(new.data_dir, "postgresql.conf"), "a", encoding="utf-8") as stream,
    ):
        stream.writelines(f"{name} = '{value.replace(chr(39), chr(39) * 2)}'\n" for name, value in sorted(base.items()))


def build_pg_upgrade_arguments(
    old: PostgresServer, new: PostgresServer, settings: Mapping[str, str], work: str, jobs: int
) -> Sequence[str]:
    """Return the arguments for running pg_upgrade in the work directory. Raises OperationError."""
    own = {"config_file": old.config_file} if old.config_file else {}
    quiet = format_server_options({"archive_mode": "off", "synchronous_standby_names": "", "ssl": "off", **own})
    return (
        f"--old-bindir={old.bin_dir}",
        f"--new-bindir={new.bin_dir}",
        f"--old-datadir={old.data_dir}",
        f"--new-datadir={new.data_dir}",
        f"--username={new.user}",
        f"--socketdir={work}",
        f"--jobs={jobs}",
        f"--old-options={quiet}",
        f"--new-options={format_server_options(settings)}",
        "--link",
        # The file system is synced once afterward instead of once per file.
        "--no-sync",
    )
