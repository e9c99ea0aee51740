# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Replicate a database back to the server that it came from, so that a rollback after the cutover loses no writes.

Creating a slot waits for open transactions, so that is done before the cutover. The publication then publishes nothing until the
transaction that completes the copy. Changes are filtered by the publication as it was when they were made, so the slot never sends
the rows that came from the old server.
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from ...errors import OperationError
from ...host.progress.progress_file import ProgressFile
from ...postgresql import scram, unprivileged
from ...postgresql.client import Connection
from ...postgresql.sql import quote_identifier, quote_literal
from ..server import PostgresServer
from . import prerequisites, queries
from .replication_objects import ReplicationObjects, build_unsubscribe_sql
from .row_comparison import Table
from .schema import build_sequence_sync_sql
from .settings import format_conninfo
from .snapshot_comparison import TableComparison, wait_for_catch_up

# The limit for the old server to catch up while clients are blocked.
CATCH_UP_SECONDS = 30.0
# The statements that keep the old server's schema from acting on the replicated rows, and those that undo them. A subscription fires
# these kinds of triggers, and cannot write to a table whose policies apply to its owner (PostgreSQL manual, "Logical Replication").
_SUSPENSIONS = """
SELECT json_build_array(coalesce(string_agg(suspend, ';'), ''), coalesce(string_agg(resume, ';'), '')) FROM (
  SELECT format('ALTER TABLE ONLY %s DISABLE TRIGGER %I', c.oid::regclass, tgname),
    format('ALTER TABLE ONLY %s ENABLE %s TRIGGER %I', c.oid::regclass, CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, tgname)
  FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid WHERE relkind = 'r' AND tgenabled IN ('A', 'R')
  UNION ALL
  SELECT format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', oid::regclass),
    format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', oid::regclass)
  FROM pg_class WHERE relkind = 'r' AND relforcerowsecurity) statements (suspend, resume)"""


@dataclass(frozen=True)
class ReverseReplication:
    """The replication of one database from the new server to the old. Methods raise OperationError.

    name: that of the publication, the subscription, and the role that the old server logs in as.
    database, old_database: the names on each server. remedy: what the operator can do if a rollback would lose writes.
    """

    name: str
    new: PostgresServer
    database: str
    old: PostgresServer
    old_database: str
    remedy: str

    @property
    def slot(self) -> str:
        """The name of the slot on the new server."""
        return f"{self.name}_slot"

    @property
    def activation_sql(self) -> str:
        """The statement that starts publishing. It belongs at the end of the transaction that completes the copy."""
        return f"ALTER PUBLICATION {self.name} SET (publish = 'insert, update, delete, truncate');"

    @property
    def is_subscribed(self) -> bool:
        """Whether the old server has the subscription."""
        return bool(self.old.query(f"SELECT 1 FROM pg_subscription WHERE subname = '{self.name}'", self.old_database))

    @property
    def _objects(self) -> ReplicationObjects:
        return ReplicationObjects(self.new, "0", self.name)

    def publish(self, omitted: Collection[str] = ()) -> None:
        """Create the role, the slot and the inactive publication of all tables but the omitted ones."""
        self.unpublish()
        found = self.new.query(queries.CONTENTS, self.database)["tables"]
        contents = {"tables": [table for table in found if table["logged"] and table["name"] not in omitted]}
        for table in contents["tables"]:
            for _accept, problem in prerequisites.check_replica_identity("the copy", table):
                raise OperationError(f"Changes cannot be replicated back, because {problem}")
        tables, keyless = prerequisites.list_replicated_tables(contents), prerequisites.find_keyless_tables(contents)
        self._objects.create_publication(self.database, tables, keyless, is_active=False)
        self.new.query(f"CREATE ROLE {self.name} LOGIN REPLICATION", self.database)
        with ProgressFile("Waiting for the transactions that are open in the cluster"):
            self.new.query(
                f"SELECT 1 FROM pg_create_logical_replication_slot('{self.slot}', 'pgoutput')", self.database
            )

    def unpublish(self) -> None:
        """Remove everything from the new server."""
        self._objects.drop_in_database(self.database)
        if self.new.query(f"SELECT to_regrole('{self.name}')", self.database):
            self.new.query(f"DROP OWNED BY {self.name}; DROP ROLE {self.name}", self.database)

    def subscribe(self, address: Mapping[str, str]) -> None:
        """Create the subscription, disabled, or give it a new password and libpq's parameters in `address`."""
        password = secrets.token_urlsafe(30)
        admit = f"ALTER ROLE {self.name} PASSWORD {quote_literal(scram.generate_verifier(password))}"
        grant = f"GRANT CONNECT ON DATABASE {quote_identifier(self.database)} TO {self.name}"
        self.new.query(f"{admit}; {grant}", self.database, log_min_duration_statement="-1")
        login = {"dbname": self.database, "user": self.name, "password": password, "connect_timeout": "10"}
        connection = quote_literal(format_conninfo({**address, **login, "target_session_attrs": "read-write"}))
        options = (
            f"slot_name = {self.slot}, create_slot = false, copy_data = false, enabled = false, synchronous_commit = on"
        )
        create = f"CREATE SUBSCRIPTION {self.name} CONNECTION {connection} PUBLICATION {self.name} WITH ({options})"
        statement = f"ALTER SUBSCRIPTION {self.name} CONNECTION {connection}" if self.is_subscribed else create
        self.old.query(statement, self.old_database, **queries.UNLOGGED_SESSION)

    def start(self) -> None:
        """Enable the subscription. Its comment records how to restore the old server's triggers and policies."""
        suspend, resume = self.old.query(_SUSPENSIONS, self.old_database)
        record = f"COMMENT ON SUBSCRIPTION {self.name} IS {quote_literal(resume)}" if suspend else ""
        self.old.query(f"{suspend}; {record}; ALTER SUBSCRIPTION {self.name} ENABLE", self.old_database)

    def unsubscribe(self) -> None:
        """Remove everything from the old server, in one transaction."""
        if self.is_subscribed:
            comment = (
                f"SELECT obj_description(oid, 'pg_subscription') FROM pg_subscription WHERE subname = '{self.name}'"
            )
            resume = self.old.query(comment, self.old_database) or ""
            self.old.query(f"{build_unsubscribe_sql(self.name)} {resume}", self.old_database)

    def require_same_tables(self, tables_hash: str) -> None:
        """Raise OperationError if the new server has data that is not replicated. tables_hash is from before the cutover."""
        unreplicated = f"""SELECT ({queries.COLUMNS_HASH}) <> {quote_literal(tables_hash)} OR EXISTS (SELECT FROM pg_largeobject_metadata)
          OR EXISTS (SELECT FROM pg_prepared_xacts WHERE database = current_database())"""
        if self.new.query(unreplicated, self.database):
            problem = f"The tables of {self.database} have changed since the cutover, or it has a large object or a prepared transaction"
            raise OperationError(f"{problem}. That is not replicated back", self.remedy)

    def compare(self, old: Connection, timeout: float) -> None:
        """Compare every published table while the new server is in use. `old` reads the old server's tables."""
        if not (self.is_subscribed and self._objects.is_slot_usable(self.slot)):
            raise OperationError(f"Changes to {self.database} are no longer replicated back", self.remedy)
        published = (
            f"SELECT format('%I.%I', schemaname, tablename) FROM pg_publication_tables WHERE pubname = '{self.name}'"
        )
        names, columns = (
            self.new.client.fetch_column(published, self.database),
            self.new.query(queries.COLUMNS, self.database),
        )
        sizes = {one["name"]: one["bytes"] for one in self.new.query(queries.CONTENTS, self.database)["tables"]}
        tables = [(Table(self.database, name, tuple(columns[name])), sizes[name]) for name in sorted(names)]
        with open_reader(self.new, self.database) as reader, self.new.client.connect(self.database) as locker:
            TableComparison(reader, old, self.name, timeout, self.remedy).compare_all(tables, locker)

    def drain(self, tables_hash: str, *, has_tables: bool = True) -> None:
        """Once clients are blocked, wait for the last change and set the old server's sequences."""
        self.require_same_tables(tables_hash)
        if has_tables:
            with self.new.client.connect(self.database) as new:
                wait_for_catch_up(
                    new, lambda sql: self.old.query(sql, self.old_database), self.name, CATCH_UP_SECONDS, is_total=True
                )
        self.copy_sequences()

    def copy_sequences(self) -> None:
        """Set the old server's sequences, which would otherwise repeat the IDs of the rows that it has received."""
        with self.new.client.connect(self.database) as new:
            self.old.query(f"{build_sequence_sync_sql(new)} SELECT 1", self.old_database)


@contextlib.contextmanager
def open_reader(server: PostgresServer, database: str) -> Iterator[Connection]:
    """Yield a connection that can read every table of a local server, and is not a superuser's. Raises SqlError."""
    scope, name = unprivileged.TemporaryRoleScope(), unprivileged.generate_role_name()
    with (
        unprivileged.create_temporary_login(server.client, database, scope, name) as client,
        client.connect(database) as connection,
    ):
        yield connection
