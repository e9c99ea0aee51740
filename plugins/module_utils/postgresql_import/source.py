# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The server that a database is imported from. It is reached only through SQL, with an account that need not be a superuser."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from functools import cached_property
from typing import Any

from ..errors import OperationError
from ..host.polling import Deadline, sleep
from ..postgresql.client import Connection, SqlClient, SqlError, parse_conninfo
from ..postgresql.sql import build_conninfo, quote_identifier, quote_literal
from ..postgresql_upgrade.logical.settings import format_conninfo
from ..postgresql_upgrade.server import PostgresServer
from . import queries

PARAMETERS = ("host", "port", "user", "password", "dbname", "sslmode", "sslrootcert", "sslcert", "sslkey")
# PostgreSQL 13 would reject the connection.
SETTINGS = {"idle_session_timeout": None}
TERMINATE_SECONDS = 5
# A login that began before the block appears in pg_stat_activity only when it is complete.
LOGIN_SECONDS = 0.1
READ_ONLY = "default_transaction_read_only"


def parse_source(text: str, ca_file: str = "") -> dict[str, str]:
    """Return the parameters in import_source. With a CA, TLS is verified by default. Raises OperationError, which has no password."""
    try:
        login = parse_conninfo(text)
    except ValueError:
        login = {}
    if not {"host", "user", "dbname"} <= login.keys() <= {*PARAMETERS} or not login.get("port", "0").isdigit():
        raise OperationError(
            "import_source is not a connection string of the form postgresql://USER:PASSWORD@HOST[:PORT]/DATABASE",
            f"Percent-encode the password, and use only the parameters {', '.join(PARAMETERS)}",
        )
    return {"port": "5432", **({"sslmode": "verify-full", "sslrootcert": ca_file} if ca_file else {}), **login}


def build_client(login: Mapping[str, str]) -> SqlClient:
    """Return the client for parsed parameters."""
    tls = {name: value for name, value in login.items() if name.startswith("ssl")}
    address = login["host"], int(login["port"]), login["user"], login.get("password")
    return SqlClient(*address, {**tls, "application_name": "holdfast-import"}, SETTINGS)


@dataclass(frozen=True)
class SourceServer(PostgresServer):
    """The source, in a form that the code of the logical upgrade accepts. Methods raise OperationError.

    Programs are those of the target. All queries go to the source's database through one connection, which stays open once the cutover
    has blocked logins.
    """

    login: Mapping[str, str] = field(default_factory=dict, repr=False)

    @classmethod
    def from_target(cls, target: PostgresServer, login: Mapping[str, str]) -> SourceServer:
        """Return the source with the given parameters."""
        return cls(**{one.name: getattr(target, one.name) for one in fields(target)}, login=login)

    @property
    def database(self) -> str:
        """The name of the source's database."""
        return self.login["dbname"]

    @property
    def address(self) -> str:
        """The host, port and database."""
        return f"{self.login['host']}:{self.login['port']}/{self.database}"

    @property
    def client(self) -> SqlClient:
        """The account's client."""
        return build_client(self.login)

    @property
    def subscription_conninfo(self) -> str:
        """The connection string for the subscription. Its settings keep timeouts and policies from affecting the copy."""
        others = {name: value for name, value in self.login.items() if name != "dbname"}
        return f"{format_conninfo(others)} {build_conninfo(self.database, client_encoding=None, **SETTINGS)}"

    @cached_property
    def connection(self) -> Connection:
        """The connection, which is opened on first use."""
        return self.connect()

    def connect(self) -> Connection:
        """Open a connection that may be idle for a long time."""
        try:
            connection = self.client.connect(self.database)
        except SqlError as error:
            remedy = "Check import_source, and that the source accepts connections from every PostgreSQL host"
            raise OperationError(f"Cannot connect to the source {self.address}: {error.reason}", remedy) from error
        connection.execute("SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'idle_session_timeout'")
        return connection

    def disconnect(self) -> None:
        """Close the connection before a long wait, during which the source may restart."""
        if "connection" in vars(self):
            vars(self).pop("connection").close()

    def run_as_server_user(self, program: str, *arguments: str, **options: Any) -> str:
        """Run a client program with the account's password."""
        return super().run_as_server_user(program, *arguments, environment=self.client.environment, **options)

    def query(self, sql: str, database: str = "", **settings: str | None) -> Any:
        """Run SQL and return the first value of the first row. Only lock_timeout is applied, since others need a superuser."""
        timeout = settings.get("lock_timeout")
        return self.connection.fetch_value(
            f"SET LOCAL lock_timeout = {quote_literal(timeout)}; {sql}" if timeout else sql
        )

    def connect_to_other_database(self) -> Connection | None:
        """Return a connection from which logins to the source's database can be allowed again, or None if there is none."""
        for name in ("postgres", "template1"):
            # Hosted services close some of these databases, and the caller reports it if none is left.
            with contextlib.suppress(SqlError):
                if name != self.database:
                    return self.client.connect(name)
        return None

    def block_writes(self, *, allows_logins: bool = False) -> None:
        """Make new sessions read-only, reject the logins of all but superusers, and end the other sessions."""
        alter = f"ALTER DATABASE {quote_identifier(self.database)}"
        self.query(f"{alter} SET {READ_ONLY} = on" + ("" if allows_logins else f"; {alter} CONNECTION LIMIT 0"))
        sleep(LOGIN_SECONDS)
        self.end_other_sessions(once=allows_logins)

    def end_other_sessions(self, *, once: bool = False) -> bool:
        """End the other sessions and return whether there were any. With `once`, leave those that begin in the meantime."""
        deadline = Deadline(TERMINATE_SECONDS)
        first = sessions = dict(self.connection.fetch_rows(queries.OTHER_SESSIONS))
        while sessions:
            remedy = f"Close them, or grant pg_signal_backend to {self.login['user']} if they are not superusers"
            problem = f"The sessions of {', '.join(sorted({*sessions.values()}))} on the source cannot be ended"
            try:
                self.connection.execute("SELECT pg_terminate_backend(pid) FROM unnest(%s::int[]) pid", list(sessions))
            except SqlError as error:
                raise OperationError(f"{problem}: {error.reason}", remedy) from error
            if not deadline.wait_to_retry(0.01):
                raise OperationError(problem, remedy)
            rows = self.connection.fetch_rows(queries.OTHER_SESSIONS)
            sessions = {pid: user for pid, user in rows if pid in first or not once}
        if names := self.query(queries.PREPARED_TRANSACTIONS):
            raise OperationError(f"The source has prepared transactions ({names})", "Commit them or roll them back")
        return bool(first)

    def change_database(self, *clauses: str) -> int:
        """Run ALTER DATABASE with each clause, even if logins are blocked. Return the connection limit before that."""
        if (connection := self.connect_to_other_database()) is None:
            remedy = "If the source no longer exists, add source_lost to import_accept"
            raise OperationError(
                f"Cannot connect to the database postgres or template1 on the source {self.address}", remedy
            )
        with connection:
            limit = connection.fetch_int("SELECT datconnlimit FROM pg_database WHERE datname = %s", self.database)
            for clause in clauses:
                connection.execute(f"ALTER DATABASE {quote_identifier(self.database)} {clause}")
        return limit

    def unblock(self, limit: int) -> None:
        """Undo block_writes. limit is the database's original connection limit."""
        self.change_database(f"RESET {READ_ONLY}", f"CONNECTION LIMIT {int(limit)}")

    def connect_despite_block(self) -> None:
        """Open the connection after an earlier run has blocked logins. A client that gets in at that moment is read-only."""
        # A superuser needs no exception.
        with contextlib.suppress(OperationError):
            self.query("SELECT 1")
            return
        self.change_database("CONNECTION LIMIT -1")
        try:
            self.query("SELECT 1")
        finally:
            self.change_database("CONNECTION LIMIT 0")
        self.block_writes()
