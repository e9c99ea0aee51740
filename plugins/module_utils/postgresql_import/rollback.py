# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""End an import, by returning to the source or by deleting what a return would need."""

from __future__ import annotations

from ..backup.logical.dump_loader import USER_RELATIONS, name_replaced_database, swap_databases
from ..postgresql.sql import quote_identifier
from . import records, reverse
from .database_copy import DatabaseCopy, has_database
from .source import SourceServer


def return_writes(copy: DatabaseCopy) -> None:
    """Close the cluster's database, and wait until the source has all of its writes. Raises OperationError.

    The subscription on the source is dropped last. As long as it exists, a failure opens the database again.
    """
    target, replication = copy.target, reverse.build_replication(copy)
    login = {"host": target.socket_dir, "port": str(target.port), "user": target.user, "dbname": copy.record.database}
    own = SourceServer.from_target(target, login)
    copy.source.connect_despite_block()

    def reopen_unless_drained() -> None:
        if copy.record.phase == records.RETURNING and replication.is_subscribed:
            own.unblock(copy.record.own_connection_limit)
            copy.save(phase=records.DONE)

    reopen_unless_drained()
    if copy.record.phase == records.RETURNING:
        return
    replication.require_same_tables(copy.record.reverse_tables)
    replication.compare(copy.source.connection, copy.options.timeout)
    copy.save(phase=records.RETURNING, own_connection_limit=own.change_database())
    try:
        own.block_writes()
        replication.drain(copy.record.reverse_tables)
        replication.unsubscribe()
    except BaseException:
        reopen_unless_drained()
        raise


def roll_back(copy: DatabaseCopy) -> str:
    """Return to the source and end the import. Return the name under which an opened copy is kept. Raises OperationError."""
    record, kept = copy.record, ""
    if record.phase in records.BEFORE_CUTOVER:
        reverse.stop(copy)
    else:
        if not copy.is_source_lost:
            # If the source is unreachable, applications must keep the copy.
            copy.source.change_database()
        copy.save(phase=records.ROLLING_BACK)
        reverse.stop(copy, is_source_blocked=True)
        # The copy is closed first, so that applications can never write to both.
        if record.kept and has_database(copy.target, record.kept):
            kept = name_replaced_database(f"{record.database}_imported")
            swap_databases(copy.target.client, record.kept, record.database, kept)
        if not copy.is_source_lost:
            copy.source.unblock(record.connection_limit)
    copy.discard()
    _delete_record(copy)
    return kept


def clean_up(copy: DatabaseCopy) -> str:
    """End a finished import. The database that it replaced is dropped if it is empty, and otherwise named. Raises OperationError."""
    reverse.stop(copy, is_source_blocked=True)
    kept = copy.record.kept
    is_used = has_database(copy.target, kept) and bool(copy.target.query(USER_RELATIONS, kept))
    if not is_used:
        copy.target.query(f"DROP DATABASE IF EXISTS {quote_identifier(kept)} WITH (FORCE)")
    _delete_record(copy)
    return kept if is_used else ""


def _delete_record(copy: DatabaseCopy) -> None:
    with copy.target.client.connect() as postgres:
        records.delete_record(postgres, copy.record.database)
