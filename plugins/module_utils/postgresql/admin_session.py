# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Superuser connections to the local server, and changes that support check mode."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ..errors import OperationError
from .client import SOCKET_DIR, Connection, SqlClient, SqlError
from .objects import SqlChange
from .settings import QUERY as SETTINGS_QUERY
from .settings import SettingDefinition, parse_setting_definitions

LOGIN_OPTIONS: dict[str, Any] = {
    "login_unix_socket": {"type": "path", "default": SOCKET_DIR},
    "login_port": {"type": "int", "default": 5432},
    "login_user": {"type": "str", "default": "postgres"},
}
# An interrupted DROP DATABASE leaves datconnlimit set to -2.
DATABASES = "SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1"
# Matches the name that an import gives to its database until the cutover, and to its publication and subscription.
IMPORT_NAME = "holdfast_import_[0-9a-f]{8}"


class AdminSession:
    """Applies changes through a connection, and appends their descriptions to a list. Methods raise OperationError."""

    def __init__(self, connection: Connection, check_mode: bool, changes: list[str]) -> None:
        self._check_mode, self._changes = check_mode, changes
        self.query = connection.query

    def apply_changes(self, changes: Iterable[SqlChange]) -> None:
        """Run planned statements, except in check mode."""
        for change in changes:
            if not self._check_mode:
                self._run_sql(change.description, change.sql)
            self._changes.append(change.description)

    def run_and_commit_if_changed(self, description: str, state: str, statements: Sequence[str]) -> None:
        """Run idempotent statements in a transaction, and commit it only if the result of the query `state` has changed."""
        self.query("BEGIN")
        before = self.query(state)
        for statement in statements:
            self._run_sql(description, statement)
        changed = self.query(state) != before
        self.query("COMMIT" if changed and not self._check_mode else "ROLLBACK")
        # A script may have changed the path.
        self.query("RESET search_path")
        self._changes += [description] if changed else []

    def _run_sql(self, description: str, sql: str) -> None:
        try:
            self.query(sql)
        except SqlError as error:
            raise OperationError(f"Cannot {description}: {error.reason}") from None


def build_local_client(params: Mapping[str, Any]) -> SqlClient:
    """Return the client for the module options in LOGIN_OPTIONS."""
    return SqlClient(params["login_unix_socket"], params["login_port"], params["login_user"])


def connect_local(params: Mapping[str, Any], database: str = "postgres", **settings: str | None) -> Connection:
    """Connect with the module options in LOGIN_OPTIONS. Raises OperationError."""
    return build_local_client(params).connect(database, **settings)


@contextlib.contextmanager
def open_admin_session(
    params: Mapping[str, Any], database: str, changes: list[str], check_mode: bool = False
) -> Iterator[AdminSession]:
    """Yield a session on the local server. Raises OperationError."""
    # A slow ALTER ROLE would otherwise be logged with its verifier.
    with connect_local(params, database, log_min_duration_statement="-1") as connection:
        yield AdminSession(connection, check_mode, changes)


def read_setting_definitions(params: Mapping[str, Any]) -> dict[str, SettingDefinition] | None:
    """Return the local server's settings, or None if it is unreachable or the packages are not installed yet. Raises SqlError."""
    try:
        connection = connect_local(params)
    except OperationError:
        return None
    with connection:
        return parse_setting_definitions(connection.fetch_rows(SETTINGS_QUERY))
