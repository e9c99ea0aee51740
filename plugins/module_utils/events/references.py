# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The foreign key from events to their streams, checked for many events by one query. No I/O.

PostgreSQL asks for the stream of each event by a query of its own (RI_FKey_check_ins), which takes half of the time that an insert of
many events needs. Under session_replication_role = replica it does not ask, so an import asks itself: in the same transaction, and
under a lock that lets nobody take a stream away.
"""

from __future__ import annotations

from ..postgresql.sql import literal
from .shape import Shape

UNASKED = "SET LOCAL session_replication_role = replica"
ASKED = "SET LOCAL session_replication_role TO DEFAULT"


def possible_query(shape: Shape) -> str:
    """Return the SQL that tells whether this session may leave the check of each row out, and nothing else is left out with it.

    Only a superuser may. Any other trigger of an insert (an application's own, a deferrable unique key's) has to run.
    """
    events, streams = (literal(shape.qualified(table.name)) for table in (shape.events, shape.streams))
    return (
        "SELECT current_setting('is_superuser') = 'on' AND coalesce("
        f"bool_and(p.proname = 'RI_FKey_check_ins' AND k.confrelid = {streams}::regclass), false) "
        "FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid LEFT JOIN pg_constraint k ON k.oid = t.tgconstraint "
        # Of tgtype, 4 is INSERT (src/include/catalog/pg_trigger.h).
        f"WHERE t.tgtype & 4 = 4 AND (t.tgrelid = {events}::regclass "
        f"OR t.tgrelid IN (SELECT relid FROM pg_partition_tree({events})))"
    )


def orphans(shape: Shape, table: str, condition: str = "true") -> str:
    """Return the SQL for streams that the store lacks of events in a table. condition: which events, called e, are meant."""
    same = " AND ".join(f"s.{key} = e.{name}" for name, key in zip(shape.event_key, shape.stream_key, strict=True))
    there = f"SELECT 1 FROM {shape.qualified(shape.streams.name)} s WHERE {same}"
    return f"SELECT e.stream_id FROM {table} e WHERE {condition} AND NOT EXISTS ({there})"


def evaluate(shape: Shape, table: str) -> str:
    """Return the SQL that leaves out the check of each row if all events of a table have their streams; else PostgreSQL names the first."""
    role = f"CASE WHEN EXISTS ({orphans(shape, table)}) THEN 'origin' ELSE 'replica' END"
    return f"SELECT set_config('session_replication_role', {role}, true)"
