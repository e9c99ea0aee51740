# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Migrate roles and schemas to the new version.

Roles are dumped with the new pg_dumpall, which accounts for PostgreSQL 16 and later rejecting grants whose grantor has lost the
privilege. Schemas are dumped with the old pg_dump, because only it handles its minor release's catalog contents (such as pg_attver
in 17.12, which 18.6 rejects). Its output is designed to load into newer servers (PostgreSQL manual, pg_dump, "Notes").
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Sequence

from ...errors import OperationError
from ...host.files.privileges import run_as_directory_owner
from ...postgresql.client import Connection
from ...postgresql.sql import quote_literal
from ...postgresql.unprivileged import build_owner_search_path_sql
from .. import prerequisites, stages
from ..server import PostgresServer
from . import queries, schema_dump

# Errors reported for objects that already exist.
_ALREADY_EXISTS = re.compile(r"already exists|multiple primary keys")
SEQUENCES_PER_QUERY = 100


def copy_roles(old: PostgresServer, new: PostgresServer) -> None:
    """Copy roles and their passwords from the old server to the new one. Raises OperationError."""
    text = new.run_as_server_user("pg_dumpall", *old.client.build_cli_arguments(), "--globals-only")
    output = new.run_psql_ignoring_errors("template1", given=text)
    # Existing roles are updated by the ALTER ROLE statements that follow.
    if errors := [text for text in prerequisites.parse_restore_errors(output) if not _ALREADY_EXISTS.search(text)]:
        raise OperationError(f"Some roles could not be restored on PostgreSQL {new.version}: {'; '.join(errors[:5])}")


def compute_schema_fingerprint(old: PostgresServer, database: str, publication: str = "") -> str:
    """Return a fingerprint that changes if the schema is modified or a table is recreated. Raises OperationError.

    publication is that of an import, which does not copy the properties of the database either.
    """
    text = old.run_as_server_user(
        "pg_dump",
        *old.client.build_cli_arguments(database),
        "--schema-only",
        "--no-subscriptions" if publication else "--create",
    )
    return f"{schema_dump.hash_schema_dump(text, publication or stages.COPY_NAME)} {old.query(queries.TABLES_HASH, database)}"


class SchemaDump:
    """A database's schema dump, stored in a directory accessible to the server user. Raises OperationError.

    into: a database with another name to restore it to, on a server that may lack the tablespaces.
    """

    def __init__(self, old: PostgresServer, new: PostgresServer, database: str, work: str, into: str = "") -> None:
        self._new, self._database, self._work = new, into or database, work
        self._options = ["--no-tablespaces"] if into else []
        self._file = os.path.join(work, "schema.dump")
        old.run_as_server_user(
            "pg_dump",
            *old.client.build_cli_arguments(database),
            "--schema-only",
            "--create",
            "--format=custom",
            f"--file={self._file}",
        )

    def create_database(self) -> None:
        """Create the database and its tables, without indexes. Raises OperationError."""
        # Connections to other databases are short-lived at this point.
        connection = self._new.client.build_cli_arguments("template1" if self._database != "template1" else "postgres")
        self._new.run_as_server_user(
            "pg_restore", *connection, "--exit-on-error", "--create", "--section=pre-data", self._file
        )

    def find_restore_errors(self) -> list[str]:
        """Restore the full schema to a disposable server and return the errors. Raises OperationError."""
        template = self._database in ("postgres", "template1")
        connection = self._new.client.build_cli_arguments(self._database if template else "postgres")
        return prerequisites.parse_restore_errors(
            self._new.run_ignoring_sql_errors(
                "pg_restore", *connection, *([] if template else ["--create"]), self._file
            )
        )

    def list_restore_phases(self, keys: Sequence[str]) -> schema_dump.RestorePhases:
        """Return the restore order of the post-data objects. See schema_dump.group_by_restore_phase() for keys. Raises OperationError."""
        listed = self._new.run_as_server_user("pg_restore", "--list", "--section=post-data", self._file)
        return schema_dump.group_by_restore_phase(listed, keys, stages.COPY_NAME)

    def restore_toc_entries(self, lines: Sequence[str], jobs: int) -> None:
        """Restore the given entries, ignoring objects created by an interrupted run. Raises OperationError on other errors."""
        if not lines:
            return
        output = self._new.run_ignoring_sql_errors(
            "pg_restore",
            *self._new.client.build_cli_arguments(self._database),
            *self._options,
            write_toc_list(self._work, lines),
            f"--jobs={jobs}",
            self._file,
        )
        if errors := [text for text in prerequisites.parse_restore_errors(output) if not _ALREADY_EXISTS.search(text)]:
            raise OperationError(
                f"Cannot restore the schema of {self._database} on PostgreSQL {self._new.version}: {'; '.join(errors[:5])}"
            )

    def render_sql(self, lines: Sequence[str]) -> str:
        """Return the SQL for the given entries. Raises OperationError."""
        if not lines:
            return ""
        return self._render(write_toc_list(self._work, lines))

    def render_pre_data_sql(self) -> str:
        """Return the SQL that creates everything but indexes, constraints, triggers and policies. Raises OperationError."""
        return self._render("--section=pre-data")

    def _render(self, selection: str) -> str:
        return self._new.run_as_server_user("pg_restore", *self._options, selection, "--file=-", self._file)


def write_toc_list(directory: str, lines: Sequence[str]) -> str:
    """Write entries of `pg_restore --list` to a file in the server user's directory. Return the option that selects them."""
    path = os.path.join(directory, "list")
    with run_as_directory_owner(directory), open(path, "w", encoding="utf-8") as stream:
        stream.writelines(f"{line}\n" for line in lines)
    return f"--use-list={path}"


def refresh_views(
    new: PostgresServer, database: str, names: Collection[str], around: tuple[str, str] = ("", "")
) -> None:
    """Populate those of the materialized views that are empty, retrying those that depend on others. Raises OperationError.

    around has statements to run before and after each refresh, in its transaction.
    """
    while left := sorted(set(names) & set(new.query(queries.EMPTY_VIEWS, database))):
        errors = []
        for name in left:
            try:
                # The query runs as the view's owner, and must return the rows that the owner's policies allow.
                refresh = (
                    f"{around[0]}{build_owner_search_path_sql(name)}; REFRESH MATERIALIZED VIEW {name};{around[1]}"
                )
                new.query(refresh, database, row_security="on")
            except OperationError as error:
                errors.append(str(error))
        if len(errors) == len(left):
            raise OperationError(f"Cannot refresh the materialized views in {database}: {errors[0]}")


def build_sequence_sync_sql(old: Connection) -> str:
    """Return the statements that give a database's sequences the values that they have on the old server. Raises SqlError."""
    selects = [
        queries.SETVAL.format(literal=quote_literal(name), name=name) for name in old.fetch_column(queries.SEQUENCES)
    ]
    # Clients are waiting, and the server can be far away.
    batches = (selects[start : start + SEQUENCES_PER_QUERY] for start in range(0, len(selects), SEQUENCES_PER_QUERY))
    return "\n".join(statement for batch in batches for statement in old.fetch_column(" UNION ALL ".join(batch)))
