# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Drop a store's keys and indexes for a bulk load, and rebuild them in the same transaction.

If the import fails for any reason, the rollback restores them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..errors import OperationError
from ..postgresql.client import INSUFFICIENT_PRIVILEGE, Connection
from ..postgresql.sql import quote_literal
from .database import translate_sql_error
from .marten_schema import StoreLayout


def _build_ddl_query(layout: StoreLayout) -> str:
    """Build a query for the DDL that creates and drops the event, stream and tag constraints and indexes, in creation order."""
    names = ", ".join(quote_literal(table.name) for table in (layout.events, layout.streams, *layout.tags))
    return f"""
SELECT json_agg(d ORDER BY d.turn, d.name) FROM (
  SELECT CASE contype WHEN 'f' THEN 3 ELSE 1 END AS turn, k.conname AS name, k.conrelid::regclass::text AS tab,
    'ALTER TABLE ' || k.conrelid::regclass || ' ADD CONSTRAINT ' || quote_ident(k.conname) || ' ' || pg_get_constraintdef(k.oid) AS make,
    'ALTER TABLE ' || k.conrelid::regclass || ' DROP CONSTRAINT ' || quote_ident(k.conname) AS undo
  FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE n.nspname = {quote_literal(layout.schema)} AND c.relname IN ({names}) AND k.contype IN ('p', 'u', 'f') AND k.conparentid = 0
  UNION ALL
  SELECT 2, i.relname, x.indrelid::regclass::text, pg_get_indexdef(i.oid), 'DROP INDEX ' || i.oid::regclass
  FROM pg_index x JOIN pg_class i ON i.oid = x.indexrelid JOIN pg_class c ON c.oid = x.indrelid
  JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE n.nspname = {quote_literal(layout.schema)} AND c.relname IN ({names}) AND NOT EXISTS (
    SELECT 1 FROM pg_constraint k WHERE k.conindid = i.oid AND k.contype IN ('p', 'u', 'x'))) d"""


@contextlib.contextmanager
def drop_and_rebuild_indexes(session: Connection, layout: StoreLayout) -> Iterator[None]:
    """Run the block in a transaction with the store's keys dropped, and rebuild them before committing. Raises OperationError."""
    if layout.partitions != "none":
        raise OperationError(
            f"Cannot rebuild keys on partitioned tables (partitions: {layout.partitions}). Disable rebuild_keys."
        )
    session.execute("BEGIN")
    session.execute("SET LOCAL lock_timeout = '30s'")
    before = session.fetch_value(_build_ddl_query(layout)) or []
    not_owner = (
        f"rebuild_keys requires the importing user to own the tables in schema {layout.schema}. "
        "Nothing was written. Disable rebuild_keys, or set session_role to the table owner."
    )
    with translate_sql_error(INSUFFICIENT_PRIVILEGE, not_owner):
        for item in reversed(before):
            session.execute(item["undo"])
    yield
    session.execute("SET LOCAL maintenance_work_mem = '256MB'")
    for item in before:
        session.execute(item["make"])
    if (session.fetch_value(_build_ddl_query(layout)) or []) != before:
        raise OperationError(
            f"The rebuilt keys in schema {layout.schema} differ from the originals. The import was rolled back."
        )
    session.execute("COMMIT")
