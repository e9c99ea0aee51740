# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Fill the copy, and keep it current with a subscription. Functions raise OperationError and OSError.

Once the subscription is enabled, the servers continue by themselves through a failover or a restart of the source.
"""

from __future__ import annotations

from ..errors import OperationError
from ..formatting import format_count, format_duration
from ..host.polling import Deadline, ProgressDeadline, retry
from ..host.progress.estimate import BYTES
from ..host.progress.progress_file import ProgressFile
from ..postgresql.sql import quote_literal
from ..postgresql_upgrade.logical import prerequisites as restrictions
from ..postgresql_upgrade.logical import queries as shared_queries
from ..postgresql_upgrade.logical.replication_objects import build_unsubscribe_sql
from . import bulk_load, queries, records
from .database_copy import DatabaseCopy

POLL_SECONDS = 0.1
RECONNECT_SECONDS = 2.0


def replicate(copy: DatabaseCopy) -> bool:
    """Start or resume the copy, and return once all rows and indexes are there. Return whether anything changed."""
    changed, is_loaded = copy.record.phase != records.REPLICATING, False
    if copy.is_subscribed:
        copy.require_usable()
        changed |= _update_connection(copy)
    else:
        copy.create_tables()
        changed, is_loaded = True, _load_rows(copy)
    if copy.record.phase == records.LOADING:
        _enable_subscription(copy, is_loaded=is_loaded)
        copy.save(phase=records.COPYING)
    if copy.record.phase == records.COPYING:
        _wait_for_rows(copy)
        with copy.dump_schema() as schema:
            schema.build_indexes(copy.contents["keys"])
        copy.save(phase=records.REPLICATING)
    return changed


def _get_table_sizes(copy: DatabaseCopy) -> dict[str, int]:
    return {table["name"]: table["bytes"] for table in copy.contents["tables"] if table["logged"]}


def _build_subscribe_sql(copy: DatabaseCopy) -> str:
    # Without synchronous_commit, the source discards changes that no replica has yet, and a failover loses them silently.
    options = f"slot_name = {copy.record.slot}, synchronous_commit = on, streaming = on"
    options += ", create_slot = false, copy_data = false, enabled = false"
    connection = quote_literal(copy.source.subscription_conninfo)
    return f"CREATE SUBSCRIPTION {copy.name} CONNECTION {connection} PUBLICATION {copy.name} WITH ({options})"


def _load_rows(copy: DatabaseCopy) -> bool:
    """Create the slot and a disabled subscription, and load the tables. Return whether all of them were loaded."""
    source, sizes = copy.source, _get_table_sizes(copy)
    copy.replication.create_publication(source.database, list(sizes), restrictions.find_keyless_tables(copy.contents))
    with (
        bulk_load.create_slot(source, copy.record.slot) as snapshot,
        copy.log_in_as_application("INSERT", "TRUNCATE") as client,
    ):
        copy.target.query(_build_subscribe_sql(copy), copy.name, **shared_queries.UNLOGGED_SESSION)
        try:
            bulk_load.load_tables(source, snapshot, client, copy.name, sizes, jobs=copy.options.jobs)
        except OperationError as error:
            # The source may have restarted. An error that persists also stops the subscription, which reports it.
            copy.warn(f"The subscription copies the remaining tables after this error: {error}")
            source.disconnect()
            retry(lambda: source.query("SELECT 1"), OperationError, copy.options.timeout, RECONNECT_SECONDS)
            return False
    return True


def _enable_subscription(copy: DatabaseCopy, *, is_loaded: bool) -> None:
    """Build the keys and start applying changes. Unless all tables are loaded, the subscription copies the empty ones."""
    target, name, tables = copy.target, copy.name, list(_get_table_sizes(copy))
    if not target.query(f"SELECT subenabled FROM pg_subscription WHERE subname = '{name}'"):
        with copy.dump_schema() as schema:
            schema.build_keys(copy.contents["keys"])
        script = f"ALTER SUBSCRIPTION {name} ENABLE"
        if not is_loaded:
            with copy.log_in_as_application("SELECT") as client, client.connect(name) as reader:
                loaded = [table for table in tables if reader.fetch_value(f"SELECT 1 FROM ONLY {table} LIMIT 1")]
            # A subscription knows the tables that were published when it was created, and ignores the changes to others.
            copy.replication.publish_tables(copy.source.database, loaded)
            script = f"{build_unsubscribe_sql(name)} {_build_subscribe_sql(copy)}; {script}"
        target.query(script, name, **shared_queries.UNLOGGED_SESSION)
    if not is_loaded:
        copy.replication.publish_tables(copy.source.database, tables)
        target.query(f"ALTER SUBSCRIPTION {name} REFRESH PUBLICATION", name)


def _update_connection(copy: DatabaseCopy) -> bool:
    """Apply a new password or CA, and return whether there was one."""
    wanted = copy.source.subscription_conninfo
    if is_new := copy.target.query(f"SELECT subconninfo FROM pg_subscription WHERE subname = '{copy.name}'") != wanted:
        alter = f"ALTER SUBSCRIPTION {copy.name} CONNECTION {quote_literal(wanted)}"
        copy.target.query(alter, copy.name, **shared_queries.UNLOGGED_SESSION)
    return bool(is_new)


def _wait_for_rows(copy: DatabaseCopy) -> None:
    """Wait until the subscription has copied its tables, for as long as it makes progress."""
    total, timeout = sum(_get_table_sizes(copy).values()), copy.options.timeout
    copy.source.disconnect()
    deadline, measurement = ProgressDeadline(timeout), Deadline(0)
    with (
        copy.target.client.connect(copy.name) as local,
        ProgressFile("Copying the rows", unit=BYTES, total=total) as progress,
    ):
        while (found := local.fetch_value(shared_queries.SYNC_PROGRESS))["left"]:
            if measurement.is_expired:
                copied, measurement = local.fetch_int(queries.COPIED_BYTES), Deadline(bulk_load.MEASURE_SECONDS)
                # A table that fails starts over, but its aborted rows still take up space.
                deadline.record({"bytes": min(copied, 2 * copy.record.bytes), "tables": -found["left"]})
                errors = f", {format_count(found['failures'], 'error')} so far" if found["failures"] else ""
                progress.publish(min(copied, total), note=f"{format_count(found['left'], 'table')} left{errors}")
            if not deadline.wait_to_retry(POLL_SECONDS):
                raise OperationError(
                    f"The copy made no progress for {format_duration(timeout)}. It stopped at: {progress.position}",
                    "Look for errors of the logical replication workers in Patroni's journal on the primary, then rerun the playbook",
                )
