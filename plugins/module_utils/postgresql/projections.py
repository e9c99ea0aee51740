# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Which projections of Marten stand still while events wait for them. No I/O.

A daemon whose agent has stopped keeps its lock, so no other node takes over, and the application looks well (seen with Marten 9.58.0).
Source of the tables: stores that Marten 9.29 and 9.58 wrote, in tests/data/events.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..figures import span
from ..findings import Finding

PATIENCE_SECONDS = 300
# Schemas with a store that the user may read.
STORES = """
SELECT nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
WHERE relname IN ('mt_events', 'mt_event_progression') AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
GROUP BY 1 HAVING count(*) = 2 ORDER BY 1
"""
# Seconds since a projection moved or its next event came, whichever is later: one that catches up moves, and one of a store at rest has
# no next event. If each tenant has its own numbers, the name ends with the tenant.
WAITING = """
SELECT name, last_seq_id, extract(epoch FROM now() - greatest(last_updated, next.timestamp))::float
FROM {schema}.mt_event_progression, substring(name, ':All:(.*)$') tenant, LATERAL (
  SELECT timestamp FROM {schema}.mt_events WHERE seq_id > last_seq_id AND (tenant IS NULL OR tenant_id = tenant) ORDER BY seq_id LIMIT 1
) next
WHERE name !~ '^HighWater' ORDER BY name
"""


def findings(where: str, rows: Iterable[tuple[str, int, float]]) -> Iterator[Finding]:
    """Yield a finding for each projection that stands still. Parameters: rows, of WAITING."""
    for name, number, seconds in rows:
        if seconds > PATIENCE_SECONDS:
            yield Finding(
                "projection_moves",
                "warning",
                where,
                f"the projection {name} stands at event {number}, and the next one has waited for {span(seconds)}",
                f"{span(PATIENCE_SECONDS)} at most",
                "Read the log of Marten's daemon: restart its nodes if an agent has stopped, or end the old transaction that "
                "it waits for (docs/endpoints.md). If the projection is retired, delete its row in mt_event_progression.",
            )
