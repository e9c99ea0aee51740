# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A temporary local server that loads one shard for a restore or a drill. Only its owner and root can connect."""

from __future__ import annotations

import contextlib
import glob
import hashlib
import math
import os
import re
import shutil
import subprocess
from collections.abc import Iterator

from ...errors import OperationError
from ...host.files.content import create_directories
from ...host.polling import poll
from ...host.process import ChildProcess, run
from ...valkey import connection
from ...valkey.connection import Client, ConnectionOptions, Endpoint, UnreachableError, ValkeyError
from ...valkey.topology import KeyspaceStats, parse_info, parse_keyspace
from ..storage import service_user
from . import backup_planning
from .restore_planning import BackupShard

RUN_DIR = "/run/holdfast"
SERVER = "valkey-server"
START_SECONDS = 20.0
POLL_SECONDS = 0.05
# An abandoned server exits after this time.
LIFETIME_SECONDS = 6 * 3600
# MIGRATE blocks until its slowest value has been transferred.
REPLY_SECONDS = 600.0
DATABASES = 1024


class UnixSocketClient(Client):
    """A client that connects through the server's Unix socket."""

    def __init__(self, path: str) -> None:
        """Connect. Raises UnreachableError."""
        self.endpoint = Endpoint(path, 0)
        self._connection = connection.library.connection.UnixDomainSocketConnection(
            path=path, socket_timeout=REPLY_SECONDS
        )
        try:
            self._connection.connect()
        except (OSError, connection.library.exceptions.ConnectionError) as error:
            raise UnreachableError(self.endpoint, str(error)) from error


def detect_valkey_version(program: str = SERVER) -> tuple[int, ...]:
    """Return the version of the local valkey-server. Raises OperationError."""
    try:
        _status, reported = run(program, "--version")
    except OSError as error:
        raise OperationError(
            f"Cannot run {program} on this host: {error}", "Run site.yml to install valkey-server"
        ) from error
    match = re.search(r"v=(\d+)\.(\d+)\.(\d+)", reported)
    if not match:
        raise OperationError(
            f"Unexpected output from {program} --version: {reported.strip()!r}", "Install valkey-server"
        )
    return tuple(int(part) for part in match.groups())


def _get_run_dir() -> str:
    """Return the current user's runtime directory for temporary servers."""
    return RUN_DIR if os.geteuid() == 0 else service_user.RUN_DIR


def _hash_path(directory: str) -> str:
    """Return a short hash of a backup path for use in directory names, because socket paths are limited in length."""
    return hashlib.sha256(directory.encode()).hexdigest()[:10]


def list_leftover_server_dirs(directory: str) -> list[str]:
    """Return the directories of the temporary servers that exist for a backup path."""
    return sorted(glob.glob(os.path.join(_get_run_dir(), f"valkey-{_hash_path(directory)}-*")))


class TemporaryServer:
    """The temporary server for one shard. It outlives this process so that the next run does not have to reload the data.

    `directory` is the backup directory. options provides the certificates for connecting to the cluster.
    """

    def __init__(
        self, directory: str, shard: BackupShard, kind: str, options: ConnectionOptions, program: str = SERVER
    ) -> None:
        self.shard = shard
        self._program = program
        self._directory = directory
        self._kind = kind
        self._options = options
        self._home = os.path.join(_get_run_dir(), f"valkey-{_hash_path(directory)}-{shard.name.removeprefix('shard-')}")
        self._socket = os.path.join(self._home, "s")

    def connect(self) -> UnixSocketClient:
        """Connect to the server, starting it if necessary. It may still be loading. Raises OperationError."""
        with contextlib.suppress(ValkeyError):
            return UnixSocketClient(self._socket)
        self._link_backup_files()
        process = self._start_process()
        for _attempt in poll(START_SECONDS, POLL_SECONDS):
            with contextlib.suppress(ValkeyError):
                return UnixSocketClient(self._socket)
            if process.poll() is not None:
                break
        # timeout(1) forwards the signal.
        process.terminate()
        process.wait()
        raise OperationError(
            f"The temporary server used to load {self.shard.file} did not start: {self.read_log_tail()}",
            "Fix the reported error and retry",
        )

    @contextlib.contextmanager
    def stop_on_error(self) -> Iterator[None]:
        """Stop the server if the block raises OperationError, because no later run can use its data."""
        try:
            yield
        except OperationError:
            self.stop()
            raise

    def read_log_tail(self) -> str:
        """Return the end of the server's log."""
        try:
            with open(os.path.join(self._home, "log"), encoding="utf-8", errors="replace") as file:
                return " ".join(file.read().splitlines()[-6:])
        except FileNotFoundError:
            return "no log was written"

    def wait_until_data_loaded(self, client: Client, seconds: float | None) -> bool:
        """Wait up to `seconds` for the file to load, and return whether it has loaded. Raises OperationError."""
        for _attempt in poll(math.inf if seconds is None else seconds, POLL_SECONDS):
            try:
                info = parse_info(client.run_command("INFO", "persistence"))
            except ValkeyError as error:
                raise OperationError(
                    f"{self.shard.file} could not be loaded: {self.read_log_tail()}", "Restore another backup"
                ) from error
            if info["loading"] == "0":
                return True
        return False

    def count_loaded_keys(self, client: Client) -> tuple[int, int, dict[int, KeyspaceStats]]:
        """Return the numbers of loaded and expired keys, and the non-empty databases."""
        text = client.run_command("INFO", "all")
        info = parse_info(text)
        keyspace = parse_keyspace(info)
        if self._kind == backup_planning.RDB:
            return int(info["rdb_last_load_keys_loaded"]), int(info["rdb_last_load_keys_expired"]), keyspace
        return sum(space.keys for space in keyspace.values()), 0, keyspace

    def stop(self) -> None:
        """Stop the server and delete its working directory."""
        with contextlib.suppress(ValkeyError), contextlib.closing(UnixSocketClient(self._socket)) as client:
            client.send([("SHUTDOWN", "NOSAVE", "NOW", "FORCE")])
            client.receive_raw()
        shutil.rmtree(self._home, ignore_errors=True)

    def _link_backup_files(self) -> None:
        """Link the backup into the server's directory. Files that the server may modify are copied instead."""
        shutil.rmtree(self._home, ignore_errors=True)
        create_directories(_get_run_dir())
        os.mkdir(self._home, 0o700)
        file = os.path.join(self._directory, self.shard.file)
        if self._kind == backup_planning.RDB:
            os.symlink(file, os.path.join(self._home, "dump.rdb"))
            return
        target = os.path.join(self._home, backup_planning.AOF_DIRECTORY)
        os.mkdir(target, 0o700)
        os.symlink(file, os.path.join(target, backup_planning.AOF_BASE))
        for name in (backup_planning.AOF_INCREMENT, backup_planning.AOF_MANIFEST):
            shutil.copyfile(os.path.join(os.path.dirname(file), name), os.path.join(target, name))

    def _start_process(self) -> ChildProcess:
        settings: dict[str, str] = {
            "port": "0",
            "unixsocket": self._socket,
            "unixsocketperm": "700",
            "dir": self._home,
            "dbfilename": "dump.rdb",
            "save": "",
            "appendonly": "no" if self._kind == backup_planning.RDB else "yes",
            "appendfilename": "appendonly.aof",
            "appenddirname": backup_planning.AOF_DIRECTORY,
            "auto-aof-rewrite-percentage": "0",
            "databases": str(max(DATABASES, *(number + 1 for number in self.shard.databases or (0,)))),
            "maxmemory": "0",
            **_build_tls_settings(self._options),
        }
        path = os.path.join(self._home, "valkey.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write("".join(f'{name} "{value}"\n' for name, value in settings.items()))
        with open(os.path.join(self._home, "log"), "ab") as log:
            return ChildProcess(
                ["timeout", "--kill-after=10", str(LIFETIME_SECONDS), self._program, path],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                cwd="/",
            )


def _build_tls_settings(options: ConnectionOptions) -> dict[str, str]:
    if not options.tls:
        return {}
    certificate = options.client_cert or ""
    return {
        "tls-cluster": "yes",
        "tls-ca-cert-file": options.ca_cert or "",
        "tls-cert-file": certificate,
        "tls-key-file": options.client_key or certificate,
    }
