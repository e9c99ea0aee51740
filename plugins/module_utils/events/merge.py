# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Merge an archive into a live store in batches, so that an interrupted import leaves consistent data."""

from __future__ import annotations

from ..postgresql.client import UNIQUE_VIOLATION
from . import finalize, marten, staging
from .database import translate_sql_error
from .import_target import APPEND, MartenImportResult, MartenImportSession
from .marten_schema import TAG_VERSIONS, find_stream_column


def merge_archive_into_store(target: MartenImportSession, check: bool) -> MartenImportResult:
    """Insert the archived data that is missing from the store."""
    session, layout = target.session, target.layout
    append = target.desired.mode == APPEND
    staging.stage_archive(target)
    for statement in marten.build_dedupe_events_sql(layout, append):
        session.execute(statement)
    result = MartenImportResult()
    staging.skip_or_reject_conflicts(target, result, append)
    session.execute(marten.build_new_streams_table_sql(layout))
    found = session.fetch_rows(
        f"SELECT count(*), coalesce(min(place), 0), coalesce(max(place), 0) FROM {marten.NEW_EVENTS}"
    )
    result.inserted, first, last = map(int, found[0])
    result.present = target.count_archived_rows("events") - result.inserted
    empty = session.fetch_int(marten.build_count_empty_streams_sql(layout))
    result.streams = session.fetch_int(marten.build_count_new_streams_sql(layout)) + empty
    result.rebuild = [] if append else staging.find_projections_to_rebuild(target)
    result.documents = finalize.decide_document_import(target, result)
    backfills = staging.plan_backfills(target, result, append)
    result.completed = [each.table for each in backfills] + ([] if append else finalize.find_lagging_sequences(target))
    if check:
        result.sequences = finalize.compute_sequence_values(target) if not append else {}
        return result
    if result.inserted:
        _insert_events(target, append, range(first, last + 1, target.desired.batch))
    if empty:
        session.execute("BEGIN")
        for statement in marten.build_empty_stream_inserts(layout, target.columns):
            session.execute(statement)
        session.execute("COMMIT")
    for each in backfills:
        session.execute(each.statement)
    finalize.finalize_import(target, result)
    return result


def _insert_events(target: MartenImportSession, append: bool, positions: range) -> None:
    """Insert new events in sequence order, with one transaction per batch. `positions` gives each batch's starting position."""
    session, layout = target.session, target.layout
    for table in layout.auxiliary:
        if table.name in target.columns and table.name != TAG_VERSIONS:
            key = "seq_id" if table in layout.tags else find_stream_column(table.name, table.names)
            session.execute(f"CREATE INDEX ON {marten.get_staging_table_name(table.name)} ({key})")
    _advance_sequences(target, append)
    for first in positions:
        last = first + positions.step - 1
        session.execute("BEGIN")
        target.lock_tables(session, "SHARE ROW EXCLUSIVE", layout.streams, layout.events)
        with translate_sql_error(
            UNIQUE_VIOLATION,
            f"An application wrote to a stream in archive {target.archive.name} during the import",
            "The current batch was rolled back, and earlier batches are intact. "
            "Retry the import, which will either append to the stream or report a conflict.",
        ):
            for statement in marten.build_batch_inserts(
                layout, first, last, append, target.columns, checks_in_bulk=target.checks_in_bulk
            ):
                session.execute(statement)
        session.execute("COMMIT")
    if TAG_VERSIONS in target.columns:
        session.execute(marten.build_tag_version_upsert(layout))


def _advance_sequences(target: MartenImportSession, append: bool) -> None:
    """Advance the sequences before the first batch, so that concurrent appends cannot collide with imported or existing events.

    A sequence can be behind the existing events, because Marten 8 recreates it when archived stream partitioning is enabled.
    """
    for partition in target.layout.event_partitions:
        existing = target.session.fetch_int(
            f"SELECT coalesce(max(seq_id), 0) FROM {target.layout.qualify_table(partition.table)}"
        )
        highest = max(existing, 0 if append else target.last_seq_ids.get(partition.tenant, 0))
        if highest:
            target.session.execute(marten.build_sequence_update(target.layout, partition, highest))
