# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The record of each import. It is kept in the cluster's postgres database, so that it survives a failover. It holds no password."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field

from ..patroni.config import REVERSE_PREFIX
from ..postgresql.client import Connection
from ..reserved_users import LIMITED

# In order. LOADING: the subscription is not enabled yet. COPYING: tables or indexes are missing.
# BLOCKING: the source may be blocked, and the target may not be open yet. OPEN: the source still has the import's objects.
LOADING, COPYING, REPLICATING, BLOCKING, OPEN, DONE = "loading", "copying", "replicating", "blocking", "open", "done"
BEFORE_CUTOVER = (LOADING, COPYING, REPLICATING)
# The target may be blocked, so that the source can receive its last writes.
RETURNING = "returning"
# The source may still be blocked, and the target may already be closed.
ROLLING_BACK = "rolling_back"
_TABLE = "holdfast_import.imports"


@dataclass(frozen=True)
class ImportRecord:
    """The progress of an import.

    database: the target. name: that of the database until the cutover, the publication and the subscription.
    source: its host, port and database. roles: the target's role for each of the source's. bytes: the size of the source.
    schema: the fingerprint of the source's schema when it was copied. max_retained: the WAL that the source may keep, in bytes.
    connection_limit: that of the source database before it was blocked. kept: the new name of the database that is replaced.
    pause: the seconds for which the cutover blocked writes. reverse_tables: the hash of the copy's tables, if changes are replicated back.
    own_connection_limit: that of the target before a rollback blocked it.
    """

    database: str
    name: str
    source: str
    phase: str = LOADING
    is_offline: bool = False
    keeps_locale: bool = True
    roles: dict[str, str] = field(default_factory=dict)
    bytes: int = 0
    schema: str = ""
    max_retained: int = 0
    connection_limit: int = -1
    kept: str = ""
    pause: float = 0.0
    reverse_tables: str = ""
    own_connection_limit: int = -1

    @property
    def slot(self) -> str:
        """The name of the slot on the source."""
        return f"{self.name}_slot"

    @property
    def tables_hash(self) -> str:
        """The part of the fingerprint that the upgrade's TABLES_HASH returns."""
        return self.schema.split()[1]

    @property
    def reverse_name(self) -> str:
        """The name of the replication back to the source."""
        return f"{REVERSE_PREFIX}{self.name.rpartition('_')[2]}"

    @property
    def login(self) -> str:
        """The name of the temporary role that loads and compares rows on the target."""
        return f"{LIMITED}_{self.name.rpartition('_')[2]}"


def read_records(postgres: Connection) -> list[ImportRecord]:
    """Return the records of all imports. Raises SqlError."""
    if not postgres.fetch_value(f"SELECT to_regclass('{_TABLE}') IS NOT NULL"):
        return []
    return [ImportRecord(**one) for one in postgres.fetch_column(f"SELECT record FROM {_TABLE} ORDER BY database")]


def save_record(postgres: Connection, record: ImportRecord) -> None:
    """Create or replace a record. Raises SqlError."""
    postgres.execute(
        f"CREATE SCHEMA IF NOT EXISTS holdfast_import; CREATE TABLE IF NOT EXISTS {_TABLE} (database text PRIMARY KEY, record json)"
    )
    upsert = f"INSERT INTO {_TABLE} VALUES (%s, %s) ON CONFLICT (database) DO UPDATE SET record = excluded.record"
    postgres.execute(upsert, record.database, json.dumps(asdict(record)))


def delete_record(postgres: Connection, database: str) -> None:
    """Delete a record, and the table with the last one. Raises SqlError."""
    postgres.execute(f"DELETE FROM {_TABLE} WHERE database = %s", database)
    if not read_records(postgres):
        postgres.execute(f"DROP TABLE {_TABLE}; DROP SCHEMA holdfast_import")
