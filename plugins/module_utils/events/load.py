# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Brings an archive of Marten's events into a store: an empty one fast, a living one batch by batch.

What exists already is known by tenant, stream, version and id, so that a second run, or one after a killed one, adds what lacks.
"""

from __future__ import annotations

from ..refusal import Refusal
from . import archive as archives
from . import encryption, fill, merge, references
from .archive import Archive
from .export import read_shape
from .psql import Reach, Session
from .target import (
    PRESERVE,
    PROGRAM,
    DesiredState,
    Outcome,
    Target,
    evaluate,
    require_alone,
    require_quiet,
    require_wide,
)


def load(reach: Reach, archive: Archive, folder: str, desired: DesiredState, *, check: bool = False) -> Outcome:
    """Import an archive whose files were compared with their digests; with check only tell what would happen. Raises Refusal."""
    archives.require_importable(archive, archives.MARTEN)
    encryption.require_identity(archive, folder, desired.identity)
    with Session(reach, PROGRAM) as session:
        require_alone(session, desired.schema)
        shape = read_shape(session, desired.schema)
        columns = evaluate(shape, archive)
        require_wide(session, shape, archive, desired)
        require_quiet(session, shape, desired)
        together = session.ask(references.possible_query(shape)) == "t"
        target = Target(reach, session, shape, archive, folder, desired, columns, together)
        events, streams = shape.qualified(shape.events.name), shape.qualified(shape.streams.name)
        empty = session.ask(f"SELECT NOT EXISTS (SELECT 1 FROM {events}) AND NOT EXISTS (SELECT 1 FROM {streams})")
        if desired.rebuild_keys and empty != "t":
            raise Refusal(
                f"keys are rebuilt in empty stores only, but {desired.schema}.mt_events or mt_streams has rows: leave rebuild_keys out"
            )
        if empty == "t" and desired.mode == PRESERVE:
            return fill.fill(target, check)
        return merge.merge(target, check)
