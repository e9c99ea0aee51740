# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage the publications, slots and replica identities that a logical upgrade or an import needs on the old server.

The original replica identities are stored in the publication comment, so cleanup can run on any host.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence

from ...host.polling import iterate_attempts, wait_until
from ...postgresql.client import LOCK_NOT_AVAILABLE, SqlError
from ...postgresql.sql import quote_literal
from .. import queries as common_queries
from ..server import PostgresServer
from ..stages import COPY_NAME

# The session_replication_role that suppresses user-defined event triggers.
NO_TRIGGERS = "replica"
# Keep lock waits short, because clients queue behind a pending lock request.
LOCK_SECONDS = 2
ATTEMPTS = 30
TERMINATE_SECONDS = 5
# Maps `relreplident` to SQL. `i` remains after the identity index is dropped, and then behaves like NOTHING.
_IDENTITIES = {"d": "DEFAULT", "i": "NOTHING", "n": "NOTHING"}


def build_unsubscribe_sql(name: str = COPY_NAME) -> str:
    """Return the statements that drop a subscription. The old server may be down, so the slot is dropped separately."""
    return f"ALTER SUBSCRIPTION {name} DISABLE; ALTER SUBSCRIPTION {name} SET (slot_name = NONE); DROP SUBSCRIPTION {name};"


UNSUBSCRIBE = build_unsubscribe_sql()


class ReplicationObjects:
    """A copy's objects on the old server. Methods can raise OperationError.

    system is the copy's system identifier, used in slot names. name is that of the publication, and the prefix of the slots.
    """

    def __init__(self, old: PostgresServer, system: str, name: str = COPY_NAME) -> None:
        self._old, self._name = old, name
        self._slots = f"pg_replication_slots WHERE (starts_with(slot_name, '{name}_') OR slot_name ~ '^pg_\\d+_sync_\\d+_{system}$')"

    def create_publication(
        self, database: str, tables: Sequence[str], keyless: Mapping[str, str], *, is_active: bool = True
    ) -> None:
        """Create the publication for a database.

        Tables are listed explicitly, because FOR ALL TABLES would break UPDATE and DELETE on new tables without a key.
        keyless maps the tables without a key to their current replica identity. An inactive publication publishes no kind of change.
        """
        before = quote_literal(json.dumps(dict(keyless)))
        options = "" if is_active else " WITH (publish = '')"
        self._run_ddl(
            f"CREATE PUBLICATION {self._name}{options}; COMMENT ON PUBLICATION {self._name} IS {before}", database
        )
        for table in keyless:
            self._run_ddl(f"ALTER TABLE ONLY {table} REPLICA IDENTITY FULL", database)
        self.publish_tables(database, tables)

    def publish_tables(self, database: str, tables: Sequence[str]) -> None:
        """Make the publication contain exactly these tables."""
        query = f"SELECT json_agg(format('%I.%I', schemaname, tablename)) FROM pg_publication_tables WHERE pubname = '{self._name}'"
        # SET TABLE does not accept an empty list.
        verb, names = ("SET", tables) if tables else ("DROP", self._old.query(query, database))
        if names:
            self._run_ddl(
                f"ALTER PUBLICATION {self._name} {verb} TABLE {', '.join(f'ONLY {name}' for name in names)}", database
            )

    def drop_in_database(self, database: str) -> None:
        """Drop a database's upgrade slots and publication, and restore its replica identities."""
        self.drop_slots("database = current_database()", database)
        # The comment becomes part of a statement, and the owner of the database can create a publication with this name.
        own = f"pg_publication p JOIN pg_roles r ON r.oid = pubowner WHERE pubname = '{self._name}' AND rolname = current_user"
        comment = self._old.query(f"SELECT obj_description(p.oid, 'pg_publication') FROM {own}", database)
        if identities := json.loads(comment or "{}"):
            # UPDATE and DELETE fail on a published table that has no replica identity.
            self._run_ddl(f"ALTER PUBLICATION {self._name} SET (publish = '')", database)
        for table, identity in identities.items():
            if self._old.query(f"SELECT to_regclass({quote_literal(table)}) IS NOT NULL", database):
                self._run_ddl(f"ALTER TABLE ONLY {table} REPLICA IDENTITY {_IDENTITIES[identity]}", database)
        self._run_ddl(f"DROP PUBLICATION IF EXISTS {self._name}", database)

    def drop_slots(self, which: str = "true", database: str = "postgres") -> None:
        """Drop the copy's slots on a primary or replica. `which` is an SQL filter evaluated in `database`."""
        own = f"{self._slots} AND {which}"
        # pg_terminate_backend cannot wait for the process before PostgreSQL 14.
        terminate = f"SELECT count(pg_terminate_backend(active_pid)) FROM {own} AND active"
        wait_until(lambda: not self._old.query(terminate, database), TERMINATE_SECONDS, 0.02)
        self._old.query(f"SELECT pg_drop_replication_slot(slot_name) FROM {own}", database)

    def drop_in_all_databases(self) -> None:
        """Remove the upgrade objects from all databases."""
        for database in self._old.query(common_queries.DATABASES):
            self.drop_in_database(database)

    def is_slot_usable(self, slot: str) -> bool:
        """Return whether a slot exists and retains its WAL. A server promoted after the slot was created does not have it."""
        return bool(
            self._old.query(f"SELECT count(*) FROM {self._slots} AND slot_name = '{slot}' AND wal_status <> 'lost'")
        )

    def list_lost_slots(self) -> str:
        """Return the names of the slots that have lost required WAL."""
        return self._old.query(f"SELECT string_agg(slot_name, ', ') FROM {self._slots} AND wal_status = 'lost'") or ""

    def wait_for_subscriber_flush(self, databases: int, seconds: float) -> bool:
        """Wait for the given number of databases to flush up to the old server's current LSN. Return False on timeout."""
        position = self._old.query("SELECT pg_current_wal_insert_lsn()")
        query = f"SELECT count(*) >= {databases} FROM {self._slots} AND active AND confirmed_flush_lsn >= '{position}'"
        return wait_until(lambda: self._old.query(query), seconds, 0.05)

    def _run_ddl(self, statement: str, database: str) -> None:
        settings = {"session_replication_role": NO_TRIGGERS, "lock_timeout": f"{LOCK_SECONDS}s"}
        retry_after_lock_timeout(lambda: self._old.query(statement, database, **settings))


def retry_after_lock_timeout(action: Callable[[], object]) -> None:
    """Repeat an action that sets lock_timeout to LOCK_SECONDS, with pauses in which clients can proceed. Raises OperationError."""
    for is_last in iterate_attempts(ATTEMPTS, LOCK_SECONDS):
        try:
            action()
            return
        except SqlError as error:
            if error.state != LOCK_NOT_AVAILABLE or is_last:
                raise
