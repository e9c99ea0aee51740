# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Stage an archive in temporary tables and compare it with a live store."""

from __future__ import annotations

from ..errors import OperationError
from . import backfill, marten
from .backfill import TableBackfill
from .import_target import REFUSE, MartenImportResult, MartenImportSession, format_first_items
from .marten_schema import PROGRESSION, Table


def stage_archive(target: MartenImportSession) -> None:
    """Copy the archive into temporary tables."""
    session, layout = target.session, target.layout
    session.execute("SET temp_buffers = '32MB'")
    session.execute("SET work_mem = '64MB'")
    # The statistics only serve key joins, so a tenth of the default sample is enough and reads far fewer wide rows.
    session.execute("SET default_statistics_target = 10")
    for role, table, stage in (
        ("events", layout.events, marten.NEW_EVENTS),
        ("streams", layout.streams, marten.STAGED_STREAMS),
    ):
        columns = target.columns.get(table.name, table.names)
        session.execute(marten.build_staging_table_sql(layout, table.name, stage, columns))
        if role == "events":
            # `place` records archive order, which matches seq_id order.
            session.execute(f"ALTER TABLE {stage} ADD COLUMN place bigint GENERATED ALWAYS AS IDENTITY")
        for part in target.archive.get_parts(role):
            target.copy_archive_part(session, part, stage)
    for part in target.archive.get_parts("cuts"):
        listed = ", ".join(f"s.{name}" for name in layout.stream_key_columns)
        numbers = ", ".join(f"0::bigint AS {name}" for name in marten.CUT_COLUMNS)
        session.execute(
            f"CREATE TEMPORARY TABLE {marten.STAGED_CUTS} AS SELECT {listed}, {numbers} "
            f"FROM {layout.qualified_streams} s WITH NO DATA"
        )
        target.copy_archive_part(session, part, marten.STAGED_CUTS)
    for part in target.archive.get_parts("side", "other"):
        if part.table in target.columns:
            stage = marten.get_staging_table_name(part.table)
            session.execute(marten.build_staging_table_sql(layout, part.table, stage, part.columns))
            target.copy_archive_part(session, part, stage)
            session.execute(f"ANALYZE {stage}")
    for statement in marten.build_staging_index_sql(layout):
        session.execute(statement)
    session.execute(marten.build_stage_empty_streams_sql(layout))


def skip_or_reject_conflicts(target: MartenImportSession, result: MartenImportResult, append: bool) -> None:
    """Skip conflicting streams or raise OperationError, depending on on_conflict."""
    session, layout = target.session, target.layout
    for reason, query in marten.build_conflict_queries(layout, bool(target.archive.get_parts("cuts"))).items():
        found = [" ".join(map(str, row)) for row in session.fetch_rows(f"SELECT * FROM ({query}) q ORDER BY 1")]
        if not found:
            continue
        if target.desired.on_conflict == REFUSE:
            raise OperationError(
                f"Archive {target.archive.name} has conflicts: {reason}. Affected streams: {format_first_items(found)}. "
                "Nothing was written. Set on_conflict=skip to leave these streams unchanged."
            )
        session.execute(marten.build_delete_conflicts_sql(layout, query))
        result.conflicts += [f"{name}: {reason}" for name in found]
    taken = [] if append else session.fetch_rows(marten.build_seq_id_collision_query(layout))
    if taken:
        numbers = ", ".join(str(row[0]) for row in taken)
        raise OperationError(
            f"Sequence numbers in archive {target.archive.name} are already in use ({numbers}). Nothing was written. "
            "Set mode=append to assign new sequence numbers."
        )


def plan_backfills(target: MartenImportSession, result: MartenImportResult, append: bool) -> list[TableBackfill]:
    """Return the backfills needed for extra tables and for the auxiliary rows of existing events. Raises OperationError."""
    layout, columns = target.layout, target.columns
    found = backfill.plan_auxiliary_backfills(layout, columns)
    for table in layout.other:
        if table.name not in columns:
            continue
        if reason := _find_table_conflict(target, table, append):
            result.conflicts.append(f"{table.name}: {reason}")
        else:
            found.append(backfill.plan_unknown_table_backfill(layout, table, columns[table.name]))
    return [each for each in found if _has_rows(target, each.query)]


def _find_table_conflict(target: MartenImportSession, table: Table, append: bool) -> str:
    """Return the reason to skip an extra table, or an empty string. A conflict raises OperationError unless on_conflict is `skip`."""
    queries = backfill.build_conflict_queries(target.layout, table, target.columns[table.name], append)
    reason = next((reason for reason, query in queries.items() if _has_rows(target, query)), "")
    if reason and target.desired.on_conflict == REFUSE:
        raise OperationError(
            f"Archive {target.archive.name} conflicts with table {table.name}: {reason}. Nothing was written",
            "Set on_conflict=skip to leave that table unchanged.",
        )
    return reason


def _has_rows(target: MartenImportSession, query: str) -> bool:
    # The result is usually empty. With EXISTS, the planner would expect an early match and might choose a quadratic nested loop.
    return target.session.fetch_int(f"SELECT count(*) FROM ({query}) q") > 0


def find_projections_to_rebuild(target: MartenImportSession) -> list[str]:
    """Return the projections that have already passed an imported sequence number and would miss those events."""
    if not target.has_progression_table:
        return []
    rows = target.session.fetch_rows(
        f"SELECT name FROM {target.layout.qualify_table(PROGRESSION)} WHERE last_seq_id >= (SELECT min(seq_id) FROM {marten.NEW_EVENTS}) "
        f"AND name NOT LIKE 'HighWater%' ORDER BY 1"
    )
    return [row[0] for row in rows]
