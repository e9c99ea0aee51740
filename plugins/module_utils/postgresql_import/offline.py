# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copy the rows with pg_dump and pg_restore, for a source that cannot replicate."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ..backup.logical.dump_contents import group_data_by_owner, parse_toc
from ..backup.logical.dump_loader import EXTENSION_TABLES
from ..errors import OperationError
from ..host.progress.progress_file import ProgressFile
from ..postgresql.client import SqlClient
from ..postgresql_upgrade.logical.schema import write_toc_list
from ..postgresql_upgrade.logical.snapshot_comparison import lock_tables
from . import queries
from .database_copy import DatabaseCopy
from .schema import create_work_directory, map_roles

# Entries of `pg_restore --list`, in PostgreSQL 15 to 18.
_LARGE_OBJECT = re.compile(r"\d+; \d+ \d+ (BLOB |(ACL|COMMENT|SECURITY LABEL) - LARGE OBJECTS? )")
_LARGE_OBJECT_DATA = re.compile(r"\d+; \d+ \d+ BLOBS ")


def transfer_rows(copy: DatabaseCopy, tables: Sequence[str]) -> None:
    """Dump a source that is read-only by default, block its logins, and load the dump. Raises OperationError, OSError."""
    with create_work_directory(copy.target, f"{copy.name}.data") as work:
        _dump_and_block(copy, tables, f"{work}/dump")
        with ProgressFile("Restoring the rows"):
            _restore_rows(copy, f"{work}/dump")
    if copy.source.query(queries.LARGE_OBJECT_CHECKSUM) != copy.target.query(queries.LARGE_OBJECT_CHECKSUM, copy.name):
        raise OperationError(
            "A client changed the source's large objects during the dump", "Stop it, then rerun the playbook"
        )


def _dump_and_block(copy: DatabaseCopy, tables: Sequence[str], dump: str) -> None:
    source = copy.source
    # pg_dump must log in, so others can too. They can override the read-only default, but not the locks.
    if tables:
        lock_tables(source.connection, tables)
    copy.require_usable()
    # A request for an exclusive lock would wait for this session, and pg_dump for that request.
    options = [
        "--lock-wait-timeout=60s",
        "--format=directory",
        f"--file={dump}",
        "--compress=1",
        f"--jobs={copy.options.jobs}",
    ]
    with ProgressFile("Dumping the source"):
        source.run_as_server_user(
            "pg_dump", *source.client.build_cli_arguments(source.database, client_encoding=None), *options
        )
    source.change_database("CONNECTION LIMIT 0")
    source.end_other_sessions()
    source.query("ROLLBACK")


def _restore_rows(copy: DatabaseCopy, dump: str) -> None:
    """Loading rows runs the application's checks, so that must not be done as the superuser."""
    target = copy.target

    def load(client: SqlClient, entries: list[str]) -> None:
        options = ["--exit-on-error", f"--jobs={copy.options.jobs}", write_toc_list(dump, entries), dump]
        target.run_as_server_user(
            "pg_restore", *client.build_cli_arguments(copy.name), *options, environment=client.environment
        )

    listing = target.run_as_server_user("pg_restore", "--list", dump)
    toc, lines = parse_toc(listing, copy.record.roles), listing.splitlines()
    # Large objects are first created with their owners and privileges.
    selection = write_toc_list(dump, [*filter(_LARGE_OBJECT.match, lines)])
    target.restore_script(
        map_roles(target.run_as_server_user("pg_restore", selection, "--file=-", dump), copy.record), copy.name
    )
    owned = group_data_by_owner(toc, lines, target.client.fetch_column(EXTENSION_TABLES, copy.name))
    rows = [line for entries in owned.values() for line in entries]
    load(target.client, [*filter(_LARGE_OBJECT_DATA.match, lines), *toc.rows.keys() - {*rows}])
    with copy.log_in_as_application("INSERT") as client:
        load(client, rows)
