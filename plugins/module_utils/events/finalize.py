# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Finalize an import by loading documents and advancing the sequences and HighWaterMark."""

from __future__ import annotations

from . import marten
from .import_target import APPEND, PRESERVE, MartenImportResult, MartenImportSession
from .marten_schema import DEAD_LETTERS, find_missing_columns


def compute_sequence_values(target: MartenImportSession) -> dict[str, int]:
    """Return the minimum value for each sequence, including numbers that the source allocated after its last event."""
    is_complete = not any(target.archive.selection.get(name) for name in ("since", "until", "types"))
    highest = target.last_seq_ids
    return {
        partition.tenant: max(
            highest.get(partition.tenant, 0),
            int(target.archive.sequences.get(partition.tenant, 0)) if is_complete else 0,
        )
        for partition in target.layout.event_partitions
    }


def find_lagging_sequences(target: MartenImportSession) -> list[str]:
    """Return the names of the sequences and high-water marks that are behind the archive."""
    session, layout = target.session, target.layout
    wanted, highest = compute_sequence_values(target), target.last_seq_ids
    found = [
        partition.sequence
        for partition in layout.event_partitions
        if session.fetch_int(marten.build_sequence_value_query(layout, partition)) < wanted[partition.tenant]
    ]
    if not target.has_progression_table:
        return found
    return found + [
        partition.high_water_mark_name
        for partition in layout.event_partitions
        if session.fetch_int(marten.build_high_water_query(layout, partition)) < highest.get(partition.tenant, 0)
    ]


def finalize_import(target: MartenImportSession, result: MartenImportResult) -> None:
    """Load documents and set the sequences and HighWaterMark. This runs last, so that daemons never see a partly loaded store."""
    session, layout = target.session, target.layout
    if target.desired.mode == PRESERVE:
        result.sequences = compute_sequence_values(target)
    session.execute("BEGIN")
    if result.documents == "carried":
        for part in target.archive.get_parts("documents", "daemon"):
            table = target.find_projection_table(part.table)
            if part.rows and table is not None:
                if part.role == "daemon":
                    session.execute(f"DELETE FROM {layout.qualify_table(part.table)}")
                target.copy_archive_part(session, part)
    for partition in layout.event_partitions:
        if number := result.sequences.get(partition.tenant, 0):
            session.execute(marten.build_sequence_update(layout, partition, number))
            highest = target.last_seq_ids.get(partition.tenant, 0)
            if highest and target.has_progression_table:
                session.execute(marten.build_high_water_update(layout, partition, highest))
    session.execute("COMMIT")


def decide_document_import(target: MartenImportSession, result: MartenImportResult) -> str:
    """Return `carried` if documents and daemon progress will be imported, or the reason for skipping them. Call before writing."""
    if not target.archive.get_parts("documents", "daemon"):
        return "none in the archive"
    if not target.desired.documents or target.desired.mode == APPEND:
        return "skipped: the daemon will rebuild the projections"
    if reason := _explain_unusable_documents(target):
        return f"skipped: {reason}; the daemon will rebuild the projections"
    if reason := _explain_document_mismatch(target, result):
        return f"skipped: {reason}"
    return "carried"


def _explain_unusable_documents(target: MartenImportSession) -> str:
    """Return why the documents cannot be imported. Importing progress without them would stop the daemon from rebuilding them."""
    if not any(part.rows and part.table != DEAD_LETTERS for part in target.archive.get_parts("documents")):
        return "the archive has no projection documents"
    for part in target.archive.get_parts("documents", "daemon"):
        table = target.find_projection_table(part.table)
        if part.rows and table is None:
            return f"the store has no {part.table}"
        if part.rows and table is not None and (missing := find_missing_columns(part.columns, table)):
            return missing[0]
    return ""


def _explain_document_mismatch(target: MartenImportSession, result: MartenImportResult) -> str:
    """Return why the archived documents and progress would not match the store's events, or an empty string."""
    session, layout = target.session, target.layout
    for table in layout.documents:
        if session.fetch_value(f"SELECT EXISTS (SELECT 1 FROM {layout.qualify_table(table.name)})"):
            return f"the store already has documents ({table.name})"
    if progress := target.describe_projection_progress():
        return f"the store has already recorded projection progress ({progress})"
    if result.conflicts:
        return "streams were skipped"
    if session.fetch_int(f"SELECT count(*) FROM {layout.qualified_events}") > result.present:
        return "the store has events that are not in the archive"
    return ""
