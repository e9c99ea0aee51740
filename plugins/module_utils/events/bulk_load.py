# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Bulk-load an archive into an empty store, either in parallel or with the keys dropped."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ..errors import OperationError
from ..postgresql.client import UNIQUE_VIOLATION, Connection
from . import finalize, foreign_keys, indexes
from .archive import ArchivePart
from .database import translate_sql_error
from .import_target import APPLICATION_NAME, MartenImportResult, MartenImportSession
from .marten_schema import IDENTITY, PROGRESSION
from .workers import run_workers


def load_into_empty_store(target: MartenImportSession, check: bool) -> MartenImportResult:
    """Copy everything into an empty store."""
    if target.archive.cut:
        raise OperationError(
            f"Archive {target.archive.name} is missing the first events of {target.archive.cut} streams, "
            "and those events are not in the store either. Nothing was written. "
            "Import the preceding archive first, or export complete streams."
        )
    _reject_projection_progress(target)
    result = MartenImportResult(
        inserted=target.count_archived_rows("events"), streams=target.count_archived_rows("streams")
    )
    result.documents = finalize.decide_document_import(target, result)
    if check:
        result.sequences = finalize.compute_sequence_values(target)
        return result
    problem = f"An application wrote to schema {target.layout.schema} during the import"
    remedy = "Stop the application, then retry the import to add the remaining rows."
    with translate_sql_error(UNIQUE_VIOLATION, problem, remedy):
        if target.desired.rebuild_keys:
            with indexes.drop_and_rebuild_indexes(target.session, target.layout):
                _copy_all_tables(target, parallel=False)
        else:
            _copy_all_tables(target, parallel=True)
    finalize.finalize_import(target, result)
    return result


def _reject_projection_progress(target: MartenImportSession) -> None:
    """Raise OperationError if the empty store has recorded projection progress."""
    if progress := target.describe_projection_progress():
        raise OperationError(
            f"Schema {target.layout.schema} has no events but has recorded projection progress ({progress}), "
            f"so the projections would skip imported events. Nothing was written. "
            f"Delete these rows from {PROGRESSION}, delete the projected documents, then retry the import."
        )


def _copy_all_tables(target: MartenImportSession, parallel: bool) -> None:
    identities = [part for part in target.archive.get_parts("side") if part.table == IDENTITY]
    # Load referenced rows first: streams, then events, then tags.
    for part in [*target.archive.get_parts("streams"), *identities]:
        target.copy_archive_part(target.session, part)
    events = target.archive.get_parts("events")
    if parallel:
        _copy_parts_in_parallel(target, events)
    else:
        for part in events:
            target.copy_archive_part(target.session, part)
    for part in target.archive.get_parts("side", "other"):
        if part.table != IDENTITY:
            target.copy_archive_part(target.session, part)


def _copy_events(target: MartenImportSession, session: Connection, part: ArchivePart) -> None:
    """Copy events, checking their stream references in bulk if possible."""
    if not target.checks_in_bulk:
        target.copy_archive_part(session, part)
        return
    layout = target.layout
    target.lock_tables(session, "SHARE", layout.streams)
    session.execute(foreign_keys.DISABLE_ROW_CHECKS)
    target.copy_archive_part(session, part)
    written = f"e.seq_id BETWEEN {part.first} AND {part.last}"
    orphans = foreign_keys.build_missing_streams_query(layout, layout.qualified_events, written)
    if found := session.fetch_value(f"{orphans} LIMIT 1"):
        raise OperationError(
            f"{part.file} contains events for stream {found}, which is in neither the archive nor the store."
        )


def _copy_parts_in_parallel(target: MartenImportSession, parts: Sequence[ArchivePart]) -> None:
    """Copy parts in parallel, with one transaction per part."""

    def copy_parts(assigned: Iterator[ArchivePart]) -> None:
        with target.database.connect(APPLICATION_NAME) as session:
            for part in assigned:
                session.execute("BEGIN")
                _copy_events(target, session, part)
                session.execute("COMMIT")

    run_workers(parts, max(1, min(target.desired.parallel, len(parts))), copy_parts)
