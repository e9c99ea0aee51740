# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import a Marten archive, using a bulk load for an empty store and batches for a live one.

Existing events are matched by tenant, stream, version and ID, so a repeated or resumed import adds only the missing ones.
"""

from __future__ import annotations

from ..errors import OperationError
from . import archive as archives
from . import bulk_load, encryption, foreign_keys, merge
from .archive import Archive
from .database import EventStoreDatabase
from .export import read_store_layout
from .import_target import (
    APPLICATION_NAME,
    PRESERVE,
    MartenImportOptions,
    MartenImportResult,
    MartenImportSession,
    acquire_import_lock,
    require_idle_store,
    require_no_seq_id_overflow,
    select_import_columns,
)


def import_archive(
    database: EventStoreDatabase, archive: Archive, directory: str, desired: MartenImportOptions, *, check: bool = False
) -> MartenImportResult:
    """Import an archive whose checksums have been verified, or do a dry run if `check` is set. Raises OperationError."""
    archives.require_importable_archive(archive, archives.MARTEN)
    encryption.require_decryption_key(archive, directory, desired.identity)
    with (
        database.use_application_login([desired.schema], writes=True) as owner,
        owner.connect(APPLICATION_NAME) as session,
    ):
        acquire_import_lock(session, desired.schema)
        layout = read_store_layout(session, desired.schema)
        columns = select_import_columns(layout, archive)
        require_no_seq_id_overflow(session, layout, archive, desired)
        require_idle_store(session, layout, desired)
        checks_in_bulk = session.fetch_value(foreign_keys.build_can_skip_fk_query(layout))
        target = MartenImportSession(owner, session, layout, archive, directory, desired, columns, checks_in_bulk)
        events, streams = layout.qualified_events, layout.qualified_streams
        empty = session.fetch_value(
            f"SELECT NOT EXISTS (SELECT 1 FROM {events}) AND NOT EXISTS (SELECT 1 FROM {streams})"
        )
        if desired.rebuild_keys and not empty:
            raise OperationError(
                f"rebuild_keys requires an empty store, but {desired.schema}.mt_events or mt_streams contains rows. Disable rebuild_keys."
            )
        if empty and desired.mode == PRESERVE:
            return bulk_load.load_into_empty_store(target, check)
        return merge.merge_archive_into_store(target, check)
