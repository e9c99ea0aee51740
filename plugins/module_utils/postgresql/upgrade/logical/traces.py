# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What a copy needs of the old server: a publication in each database, slots, and rows that are known again by all of their columns.

The publication's comment says what the server went by before. So whoever takes the traces away finds all of them, on whichever host.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence

from ....refusal import Refusal
from ...sql import literal
from .. import queries as of_server
from ..server import Server
from ..steps import COPY

# Leaves the slot to whoever removes it: the old server may be gone.
UNSUBSCRIBE = (
    f"ALTER SUBSCRIPTION {COPY} DISABLE; ALTER SUBSCRIPTION {COPY} SET (slot_name = NONE); DROP SUBSCRIPTION {COPY};"
)
# Event triggers of others are not for this.
QUIET = {"PGOPTIONS": "-c session_replication_role=replica"}
# Clients queue up behind a lock that somebody waits for.
LOCK_SECONDS = 2
ATTEMPTS = 30
_SHORT = {"PGOPTIONS": f"{QUIET['PGOPTIONS']} -c lock_timeout={LOCK_SECONDS}s"}
# `relreplident` in words. An index that was named once and is gone leaves `i`, which is nothing.
_IDENTITIES = {"d": "DEFAULT", "i": "NOTHING", "n": "NOTHING"}


class Traces:
    """Those on the old server. system: the copy's identifier, which is part of the names of slots. Every method raises Refusal."""

    def __init__(self, old: Server, system: str) -> None:
        self._old = old
        self._slots = f"pg_replication_slots WHERE (starts_with(slot_name, '{COPY}_') OR slot_name ~ '^pg_\\d+_sync_\\d+_{system}$')"

    def publish(self, database: str, tables: Sequence[str], keyless: Mapping[str, str]) -> None:
        """Let a database send its changes.

        Each table is named. FOR ALL TABLES would take new ones as well, and clients could change no row of one without a key.
        Parameters: keyless, tables without one, with what the server goes by now.
        """
        before = literal(json.dumps(dict(keyless)))
        self._change(f"CREATE PUBLICATION {COPY}; COMMENT ON PUBLICATION {COPY} IS {before}", database)
        for table in keyless:
            self._change(f"ALTER TABLE ONLY {table} REPLICA IDENTITY FULL", database)
        self._change(f"ALTER PUBLICATION {COPY} SET TABLE {', '.join(f'ONLY {table}' for table in tables)}", database)

    def remove(self, database: str) -> None:
        """Take away what a database had for the copy."""
        self.drop_slots("database = current_database()", database)
        said = self._old.ask(
            f"SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = '{COPY}'", database
        )
        for table, identity in json.loads(said or "{}").items():
            if self._old.ask(f"SELECT to_regclass({literal(table)}) IS NOT NULL", database) == "t":
                self._change(f"ALTER TABLE ONLY {table} REPLICA IDENTITY {_IDENTITIES[identity]}", database)
        self._change(f"DROP PUBLICATION IF EXISTS {COPY}", database)

    def drop_slots(self, which: str = "true", database: str = "postgres") -> None:
        """Drop the copy's slots, on a replica too. which: a condition for them, as `database` sees it."""
        own = f"{self._slots} AND {which}"
        leave = f"SELECT pg_terminate_backend(active_pid, 5000) FROM {own} AND active"
        self._old.ask(f"{leave}; SELECT pg_drop_replication_slot(slot_name) FROM {own}", database)

    def remove_all(self) -> None:
        """Take away what every database had for the copy."""
        for database in self._old.read(of_server.DATABASES):
            self.remove(database)

    def keeps(self, slot: str) -> bool:
        """Return whether a slot is there and has its WAL. A server that led only later has none."""
        return (
            self._old.ask(f"SELECT count(*) FROM {self._slots} AND slot_name = '{slot}' AND wal_status <> 'lost'")
            == "1"
        )

    def lost(self) -> str:
        """Return the slots whose WAL is gone."""
        return self._old.ask(f"SELECT string_agg(slot_name, ', ') FROM {self._slots} AND wal_status = 'lost'")

    def wait_received(self, databases: int, seconds: float) -> bool:
        """Wait until the copy has on disk what the old server has now; return whether it has in time. databases: that follow."""
        position = self._old.ask("SELECT pg_current_wal_insert_lsn()")
        question = (
            f"SELECT count(*) >= {databases} FROM {self._slots} AND active AND confirmed_flush_lsn >= '{position}'"
        )
        deadline = time.monotonic() + seconds
        while self._old.ask(question) != "t":
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.05)
        return True

    def _change(self, statement: str, database: str) -> None:
        """Change a table or publication without keeping clients waiting for long."""
        for attempt in range(ATTEMPTS):
            try:
                self._old.ask(statement, database, environment=_SHORT)
                return
            except Refusal as error:
                if "lock timeout" not in str(error) or attempt == ATTEMPTS - 1:
                    raise
            time.sleep(LOCK_SECONDS)
