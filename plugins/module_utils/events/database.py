# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Connect to the database of an event store, and stream COPY data out of it without parsing it in Python."""

# pylint cannot follow the relative import of the exceptions' base class.
# pylint: disable=bad-exception-cause
from __future__ import annotations

import contextlib
import functools
import os
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from ..errors import OperationError
from ..host.process import ChildProcess, require_pipe
from ..postgresql import unprivileged
from ..postgresql.client import Connection, SqlClient, SqlError
from ..postgresql.sql import quote_literal
from ..reserved_users import LIMITED, RESTORER
from .compression import start_low_priority_process

_LONGEST_ERROR = 1500
_SETTINGS = {"timezone": "UTC", "intervalstyle": "iso_8601", "jit": "off"}
# COPY options for a single column as unescaped lines. Values must not contain control characters.
AS_LINES = "FORMAT csv, QUOTE E'\\x01', DELIMITER E'\\x02'"


@dataclass(frozen=True)
class EventStoreDatabase:
    """A database and the means to log in. `bin_dir` contains psql, and `role` is an optional session role."""

    client: SqlClient
    name: str
    bin_dir: str
    role: str = ""

    def connect(self, application: str = "holdfast-events") -> Connection:
        """Open a connection. Raises OperationError."""
        return self._configure_client(application).connect(self.name)

    @contextlib.contextmanager
    def open_copy_session(
        self, snapshot: str, application: str, options: str = ""
    ) -> Iterator[Callable[[str, int], int]]:
        """Yield a function that writes a query's rows to a file descriptor as COPY text, and returns their number. Raises SqlError.

        All queries see the exported `snapshot`. They share one psql process, which terminates if this process is killed.
        """
        client = self._configure_client(application)
        # An unread pipe would fill up.
        with tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as errors:
            process = start_low_priority_process(
                client.build_psql_command(self.bin_dir, self.name),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                bufsize=0,
                env={**os.environ, "LC_ALL": "C.UTF-8", **client.environment},
            )

            def run(command: str) -> int:
                with contextlib.suppress(BrokenPipeError):
                    require_pipe(process.stdin).write(f"{command}\n\\echo :ROW_COUNT\n".encode())
                if count := require_pipe(process.stdout).readline():
                    return int(count)
                status = process.wait()
                errors.seek(0)
                reason = " ".join(errors.read().split())[-_LONGEST_ERROR:] or f"psql exited with status {status}"
                raise SqlError(reason, location=f"{client.host}:{client.port}/{self.name}")

            with process:
                try:
                    run(
                        f"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT {quote_literal(snapshot)};"
                    )
                    yield functools.partial(_copy_to_descriptor, run, options)
                finally:
                    process.kill()

    @contextlib.contextmanager
    def use_application_login(self, schemas: Sequence[str], *, writes: bool) -> Iterator[EventStoreDatabase]:
        """Yield the database with the login for the tables in `schemas`. Raises OperationError.

        On a primary, a superuser is replaced by a temporary login with the privileges of `role`, or else of the tables' owner.
        """
        names = ", ".join(map(quote_literal, schemas))
        privileges = () if self.role else unprivileged.WRITE if writes else unprivileged.READ
        scope = unprivileged.TemporaryRoleScope(
            f"nspname IN ({names})", privileges, self.role, may_disable_triggers=writes
        )
        # None if the user is not a superuser.
        needs_login = self.client.fetch_value(
            f"SELECT NOT pg_is_in_recovery() AND EXISTS ({scope.app_role_query}) FROM pg_user WHERE usename = session_user AND usesuper",
            self.name,
        )
        if needs_login is False:
            yield self
            return
        with contextlib.ExitStack() as stack:
            used = self
            if needs_login:
                # pg_hba.conf admits only the plain name from a backup host, where the run lock allows one import at a time.
                user = LIMITED if self.client.user == RESTORER else unprivileged.generate_role_name()
                login = unprivileged.create_temporary_login(self.client, self.name, scope, user)
                used = replace(self, client=stack.enter_context(login), role="")
            # The application's triggers may use unqualified names. Schemas that others own stay off the path.
            with used.connect() as connection:
                path = connection.fetch_value(
                    "SELECT string_agg(quote_ident(nspname), ',' ORDER BY nspname = 'public') FROM pg_namespace "
                    f"WHERE nspname IN ({names}, 'public') AND pg_has_role(nspowner, 'USAGE')"
                )
            yield replace(used, client=replace(used.client, settings={"search_path": path})) if path else used

    def _configure_client(self, application: str) -> SqlClient:
        parameters = {**self.client.parameters, "application_name": application}
        settings = {**_SETTINGS, **(self.client.settings or {}), "role": self.role or "none"}
        return replace(self.client, parameters=parameters, settings=settings, connect_timeout=10, timeout=None)


@contextlib.contextmanager
def translate_sql_error(state: str, problem: str, consequence: str = "") -> Iterator[None]:
    """Convert an SqlError with this SQLSTATE to an OperationError. With a `consequence`, the message also quotes the error."""
    try:
        yield
    except SqlError as error:
        if error.state != state:
            raise
        raise OperationError(f"{problem} ({error}). {consequence}" if consequence else problem) from error


def _copy_to_descriptor(run: Callable[[str], int], options: str, query: str, descriptor: int) -> int:
    with _open_descriptor_path(descriptor) as path:
        return run(f"\\copy ({_collapse_to_one_line(query)}) TO '{path}' {options and f'WITH ({options})'}")


@contextlib.contextmanager
def _open_descriptor_path(descriptor: int) -> Iterator[str]:
    """Yield a path through which psql can open one of this process's file descriptors."""
    if os.getuid() == os.geteuid():
        yield f"/proc/{os.getpid()}/fd/{descriptor}"
        return
    # /proc/PID/fd is inaccessible if the real and effective UIDs differ (proc(5)), so a helper running as psql's user holds a copy.
    with ChildProcess(
        ["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, pass_fds=[descriptor]
    ) as holder:
        # The helper's descriptors are also inaccessible until it has started.
        require_pipe(holder.stdin).write(b"?")
        require_pipe(holder.stdout).read(1)
        yield f"/proc/{holder.pid}/fd/{descriptor}"


def _collapse_to_one_line(query: str) -> str:
    """Collapse a query to one line for \\copy. Literals must not contain line breaks, which would be lost."""
    lines = [line.strip() for line in query.strip().splitlines()]
    if query.count("'") % 2 or any(line.count("'") % 2 for line in lines):
        raise OperationError("Tenant, event type and table names must not contain a line break.")
    return " ".join(lines)
