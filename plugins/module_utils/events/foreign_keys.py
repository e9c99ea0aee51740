# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check the foreign key from events to streams in bulk. No I/O.

PostgreSQL runs one lookup per inserted event (RI_FKey_check_ins), which accounts for half the time of a bulk insert. The import disables
these lookups with session_replication_role = replica and runs a single check instead, in the same transaction and under a lock that
prevents streams from being deleted.
"""

from __future__ import annotations

from ..postgresql.sql import quote_literal
from .marten_schema import StoreLayout

DISABLE_ROW_CHECKS = "SET LOCAL session_replication_role = replica"
ENABLE_ROW_CHECKS = "SET LOCAL session_replication_role TO DEFAULT"


def build_can_skip_fk_query(layout: StoreLayout) -> str:
    """Build a query that checks whether this session can safely disable the per-row check.

    This requires the SET privilege and no other insert triggers, such as application triggers or deferrable unique constraints.
    """
    events, streams = (quote_literal(layout.qualify_table(table.name)) for table in (layout.events, layout.streams))
    return (
        "SELECT has_parameter_privilege('session_replication_role', 'SET') AND coalesce("
        f"bool_and(p.proname = 'RI_FKey_check_ins' AND k.confrelid = {streams}::regclass), false) "
        "FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid LEFT JOIN pg_constraint k ON k.oid = t.tgconstraint "
        # The tgtype flag 4 means INSERT (src/include/catalog/pg_trigger.h).
        f"WHERE t.tgtype & 4 = 4 AND (t.tgrelid = {events}::regclass "
        f"OR t.tgrelid IN (SELECT relid FROM pg_partition_tree({events})))"
    )


def build_missing_streams_query(layout: StoreLayout, table: str, condition: str = "true") -> str:
    """Build a query for streams referenced in `table` but missing from the store. `condition` filters the events, aliased as e."""
    existing = f"SELECT 1 FROM {layout.qualified_streams} s WHERE {layout.build_stream_join('s', 'e')}"
    return f"SELECT e.stream_id FROM {table} e WHERE {condition} AND NOT EXISTS ({existing})"


def build_bulk_fk_check_sql(layout: StoreLayout, table: str) -> str:
    """Build SQL that disables the per-row check if all referenced streams exist. Otherwise, PostgreSQL reports the first violation."""
    role = f"CASE WHEN EXISTS ({build_missing_streams_query(layout, table)}) THEN 'origin' ELSE 'replica' END"
    return f"SELECT set_config('session_replication_role', {role}, true)"
