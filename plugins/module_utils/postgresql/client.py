# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run SQL on PostgreSQL and on PgBouncer's admin console. This is the only code that uses a database driver."""

from __future__ import annotations

import contextlib
import functools
import math
import os
import pwd
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from ..errors import OperationError
from .major_versions import Behavior
from .sql import KEEPALIVES, build_conninfo, build_session_options

SOCKET_DIR = "/var/run/postgresql"
_COPY_BLOCK_BYTES = 1 << 18
# libpq's environment variables, by connection parameter.
_VARIABLES = {
    "application_name": "PGAPPNAME",
    "sslmode": "PGSSLMODE",
    "sslrootcert": "PGSSLROOTCERT",
    "sslcert": "PGSSLCERT",
    "sslkey": "PGSSLKEY",
}
_user_lock = threading.Lock()
# SQLSTATE codes (PostgreSQL manual, appendix A). lock_timeout and NOWAIT both raise the first.
# Compare these rather than messages, which follow lc_messages.
LOCK_NOT_AVAILABLE, UNIQUE_VIOLATION, INSUFFICIENT_PRIVILEGE, OBJECT_IN_USE = "55P03", "23505", "42501", "55006"


class SqlError(OperationError):
    """A connection or a statement failed. `reason` is the message of the server or libpq, and `state` is the SQLSTATE, if any."""

    def __init__(self, reason: str, state: str = "", location: str = "") -> None:
        super().__init__(f"{location}: {reason}" if location else reason)
        self.reason, self.state = reason, state


class QueryTimeoutError(SqlError):
    """The server did not respond in time. The connection can no longer be used."""


@functools.cache
def load_driver() -> Any:
    """Import psycopg2, which the roles install, or else psycopg 3. Raises OperationError.

    The import takes at least 30 ms, and most code that imports this file does not connect in every run.
    """
    with contextlib.suppress(ImportError):
        import psycopg2

        return psycopg2
    with contextlib.suppress(ImportError):
        import psycopg

        return psycopg
    raise OperationError(
        "Neither psycopg nor psycopg2 is installed for this Python interpreter. On Debian, install python3-psycopg2"
    )


def build_tls_parameters(options: Mapping[str, Any], mode: str = "verify-full") -> dict[str, Any]:
    """Return libpq's parameters for the options ca_cert and client_cert. The latter file includes the key."""
    pem = options["client_cert"]
    return {"sslmode": mode, "sslrootcert": options["ca_cert"], "sslcert": pem, "sslkey": pem}


class Connection:
    """A connection in autocommit mode. Methods raise SqlError, or QueryTimeoutError after `timeout` seconds.

    `parameters` replace the %s placeholders. Without them, `sql` may be several statements, which form one transaction, are logged
    together, and return the rows of the last. Closing the connection rolls back an open transaction.
    """

    def __init__(self, handle: Any, location: str, timeout: float | None = None) -> None:
        self._handle, self._location, self.timeout = handle, location, timeout

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    @property
    def backend_pid(self) -> int:
        """The process ID that the server reported at login."""
        return int(self._handle.info.backend_pid)

    def close(self) -> None:
        """Close the connection."""
        self._handle.close()

    def execute(self, sql: str, *parameters: Any) -> tuple[list[str], list[tuple[Any, ...]]]:
        """Run SQL, and return the column names and the rows."""

        def fetch(cursor: Any) -> tuple[list[str], list[tuple[Any, ...]]]:
            cursor.execute(sql, parameters or None)
            # psycopg2 keeps only the last result, whereas psycopg 3 starts at the first.
            while hasattr(cursor, "pgresult") and cursor.nextset():
                pass
            if cursor.description is None:
                return [], []
            return [column[0] for column in cursor.description], cursor.fetchall()

        columns, rows = self._run_with_timeout(fetch)
        return columns, rows

    def query(self, sql: str, *parameters: Any) -> list[dict[str, Any]]:
        """Return the rows as dicts."""
        columns, rows = self.execute(sql, *parameters)
        return [dict(zip(columns, row, strict=True)) for row in rows]

    def fetch_rows(self, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Return the rows as tuples."""
        return self.execute(sql, *parameters)[1]

    def fetch_column(self, sql: str, *parameters: Any) -> list[Any]:
        """Return the first value of each row."""
        return [row[0] for row in self.fetch_rows(sql, *parameters)]

    def fetch_value(self, sql: str, *parameters: Any) -> Any:
        """Return the first value of the first row, or None if there is no row. JSON is decoded."""
        return next(iter(self.fetch_column(sql, *parameters)), None)

    def fetch_int(self, sql: str, *parameters: Any) -> int:
        """Return the first value of the first row as an integer, or 0 if there is none."""
        return int(self.fetch_value(sql, *parameters) or 0)

    def copy_from(self, target: str, descriptor: int, options: str = "") -> int:
        """Load COPY data from a file descriptor into `table (columns)`, and return the row count."""
        sql = f"COPY {target} FROM STDIN" + (options and f" ({options})")

        def copy(cursor: Any) -> int:
            with open(descriptor, "rb", buffering=0, closefd=False) as source:
                if hasattr(cursor, "copy_expert"):
                    cursor.copy_expert(sql, source, _COPY_BLOCK_BYTES)
                else:
                    with cursor.copy(sql) as stream:
                        while block := source.read(_COPY_BLOCK_BYTES):
                            stream.write(block)
            return int(cursor.rowcount)

        return int(self._run_with_timeout(copy))

    def _run_with_timeout(self, action: Callable[[Any], Any]) -> Any:
        """Call `action` with a cursor. libpq has no response timeout and delays signal handlers, so it blocks another thread."""
        outcome: dict[str, Any] = {}
        done = threading.Event()

        def run_in_thread() -> None:
            try:
                outcome["result"] = action(self._handle.cursor())
            except Exception as error:
                outcome["error"] = error
            finally:
                done.set()

        if self.timeout is None and threading.current_thread() is not threading.main_thread():
            run_in_thread()
        else:
            threading.Thread(target=run_in_thread, daemon=True).start()
        try:
            if not done.wait(self.timeout):
                raise QueryTimeoutError(f"no response within {self.timeout:.3g} s", location=self._location)
        finally:
            if not done.is_set():
                self._abort()
                done.wait()
        if error := outcome.get("error"):
            raise _convert_driver_error(error, self._location) if isinstance(error, load_driver().Error) else error
        return outcome["result"]

    def _abort(self) -> None:
        # The statement may have just lost the connection.
        with (
            contextlib.suppress(OSError, load_driver().Error),
            socket.socket(fileno=os.dup(self._handle.fileno())) as link,
        ):
            link.shutdown(socket.SHUT_RDWR)


@dataclass(frozen=True)
class SqlClient:
    """The address of a server and the means to log in. Methods raise SqlError, or OperationError if there is no driver.

    host: an address or a socket directory.
    parameters: further libpq parameters, or a connection string as `dsn`. None values are omitted.
    settings: changes to sql.SESSION_SETTINGS. None sends no settings, which PgBouncer would reject.
    system_user: for peer authentication, the user that a root process becomes while it connects. This affects all threads, so no
        other thread may need root's privileges at that time.
    timeout: the seconds to wait for each statement.
    """

    host: str = SOCKET_DIR
    port: int = 5432
    user: str = "postgres"
    password: str | None = field(default=None, repr=False)
    parameters: Mapping[str, Any] = field(default_factory=dict, repr=False)
    settings: Mapping[str, str | None] | None = field(default_factory=dict)
    system_user: str = ""
    connect_timeout: float = 5
    timeout: float | None = None

    def connect(self, database: str = "postgres", **settings: str | None) -> Connection:
        """Open a connection, with further changes to the session settings."""
        driver = load_driver()
        settings = {**(self.settings or {}), **settings}
        parameters = {
            "host": self.host,
            "port": self.port,
            "user": self.user,
            "password": self.password,
            "dbname": database,
            "connect_timeout": math.ceil(self.connect_timeout),
            "options": None if self.settings is None else build_session_options(**settings),
            **KEEPALIVES,
            **self.parameters,
        }
        if os.getuid() != os.geteuid() and not parameters.get("sslcert") and not self.host.startswith("/"):
            # libpq fails if its default, which is based on HOME, is inaccessible.
            parameters["sslcert"] = f"{pwd.getpwuid(os.geteuid()).pw_dir}/.postgresql/postgresql.crt"
        parameters = {name: value for name, value in parameters.items() if value is not None}
        try:
            with _switch_effective_user(self.system_user) if self.system_user else contextlib.nullcontext():
                handle = driver.connect(parameters.pop("dsn", ""), **parameters)
        except driver.Error as error:
            raise _convert_driver_error(error) from None
        handle.autocommit = True
        # psycopg 3 would prepare a repeated statement, but PgBouncer's console supports only simple queries.
        if hasattr(handle, "prepare_threshold"):
            handle.prepare_threshold = None
        connection = Connection(handle, f"{self.host}:{self.port}/{database}", self.timeout)
        is_overridden = self.settings is not None and "transaction_timeout" not in settings
        if is_overridden and Behavior.TRANSACTION_TIMEOUT.applies_to(handle.info.server_version // 10000):
            # Unlike a query, SET does not load TimescaleDB, which would prevent its update.
            connection.execute("SET transaction_timeout = 0")
        return connection

    def execute(self, sql: str, database: str = "postgres", **settings: str | None) -> None:
        """Run SQL on a new connection."""
        self.fetch_column(sql, database, **settings)

    def fetch_column(self, sql: str, database: str = "postgres", **settings: str | None) -> list[Any]:
        """Run SQL on a new connection, and return the first value of each row."""
        with self.connect(database, **settings) as connection:
            return connection.fetch_column(sql)

    def fetch_value(self, sql: str, database: str = "postgres", **settings: str | None) -> Any:
        """Run SQL on a new connection, and return the first value of the first row, or None."""
        return next(iter(self.fetch_column(sql, database, **settings)), None)

    def build_cli_arguments(
        self, database: str = "postgres", option: str = "--dbname", **settings: str | None
    ) -> list[str]:
        """Return the connection options for a client program such as pg_dump, which also needs `environment`."""
        conninfo = build_conninfo(database, **{**(self.settings or {}), **settings})
        address = [f"--host={self.host}", f"--port={self.port}"]
        return [*address, f"--username={self.user}", "--no-password", f"{option}={conninfo}"]

    @property
    def environment(self) -> dict[str, str]:
        """The variables for a client program. Unlike arguments, they do not reveal the password to other users."""
        variables = {variable: self.parameters.get(name) for name, variable in _VARIABLES.items()}
        variables |= {"PGPASSWORD": self.password, "PGCONNECT_TIMEOUT": str(math.ceil(self.connect_timeout))}
        return {name: value for name, value in variables.items() if value}

    def build_psql_command(self, bin_dir: str, database: str = "postgres", **settings: str | None) -> list[str]:
        """Return a psql command that runs the script on its standard input, prints bare values, and stops at the first error.

        This is only for what the driver cannot do: scripts from pg_dump or the operator, which may contain meta-commands and COPY data;
        COPY TO, for which Python needs 70% more CPU time because it handles each row; and hosts that have no driver.
        """
        options = ["--no-psqlrc", "--no-align", "--tuples-only", "--quiet", "--set=ON_ERROR_STOP=1"]
        return [os.path.join(bin_dir, "psql"), *options, *self.build_cli_arguments(database, "--dbname", **settings)]


@contextlib.contextmanager
def _switch_effective_user(name: str) -> Iterator[None]:
    """If running as root, change the effective user, from which the peer credentials are taken (SO_PEERCRED in unix(7))."""
    with _user_lock, contextlib.ExitStack() as restore:
        if os.geteuid() == 0:
            try:
                os.seteuid(pwd.getpwnam(name).pw_uid)
            except KeyError:
                raise SqlError(f"user {name} does not exist on this host") from None
            restore.callback(os.seteuid, 0)
        yield


def _convert_driver_error(error: Any, location: str = "") -> SqlError:
    # The driver's full message can quote the statement, which may contain a verifier.
    fields = error.diag
    parts = (fields.message_primary or str(error), fields.message_detail, fields.message_hint)
    reason = ". ".join(" ".join(part.split()).removesuffix(".") for part in parts if part)
    return SqlError(reason or type(error).__name__, fields.sqlstate or "", location)


def parse_conninfo(text: str) -> dict[str, str]:
    """Return the parameters of a libpq connection string or URI. Raises ValueError, which does not quote it, or OperationError."""
    driver = load_driver()
    parse = driver.extensions.parse_dsn if driver.__name__ == "psycopg2" else driver.conninfo.conninfo_to_dict
    try:
        return dict(parse(text))
    except driver.Error:
        raise ValueError("invalid connection string") from None
