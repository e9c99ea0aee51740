# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan an import, and build its copy in a database that applications cannot open until the cutover renames it."""

from __future__ import annotations

import contextlib
import hashlib
import shutil
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from ..backup.logical.dump_contents import build_create_database_sql
from ..backup.logical.dump_loader import USER_RELATIONS
from ..backup.logical.logical_backup import read_database_properties
from ..errors import OperationError
from ..host.progress.command import run_program
from ..patroni.rest import PatroniClient
from ..postgresql import unprivileged
from ..postgresql.client import SqlClient
from ..postgresql.sql import quote_identifier, quote_literal
from ..postgresql_upgrade.logical import queries as shared_queries
from ..postgresql_upgrade.logical.replication_objects import ReplicationObjects, build_unsubscribe_sql
from ..postgresql_upgrade.logical.schema import compute_schema_fingerprint
from ..postgresql_upgrade.server import PostgresServer
from . import planning, queries, records
from .records import ImportRecord
from .roles import RoleMapping, list_roles
from .schema import RECOPY, ImportedSchema, dump_schema
from .source import SourceServer


@dataclass(frozen=True)
class ImportOptions:
    """The options of import_postgresql.yml. jobs: parallel processes. timeout: seconds without progress. max_retained: bytes.

    reverse: whether the cutover starts replicating back. reverse_address: libpq's parameters with which the source reaches the primary.
    patroni: the client for the server's Patroni, if it has one.
    """

    database: str
    roles: Mapping[str, str]
    accepted: Collection[str]
    jobs: int
    timeout: float
    max_retained: int
    reverse: bool
    reverse_address: Mapping[str, str]
    patroni: PatroniClient | None


def plan_import(source: SourceServer, target: PostgresServer, options: ImportOptions) -> tuple[ImportRecord, str]:
    """Inspect both sides without changing them. Return the first record and a summary. Raises OperationError, OSError."""
    database = options.database
    if database in ("postgres", "template0", "template1"):
        raise OperationError(
            f"Nothing was changed. The cluster needs its database {database}", "Set import_database to another name"
        )
    if not has_database(target, database):
        raise OperationError(
            f"Nothing was changed. The cluster has no database {database}",
            "Declare it with its owner in patroni_databases and run site.yml, or set import_database",
        )
    found, own = source.query(queries.SOURCE), target.query(queries.TARGET)
    properties = read_database_properties(source.client, source.database, through=source.database)
    # pg_dump would fail with a less helpful message.
    is_readable = not found["not_owned"] and found["version"] <= own["version"]
    dump = ["pg_dump", *source.client.build_cli_arguments(source.database), "--schema-only", "--no-publications"]
    other = source.connect_to_other_database()
    if other:
        other.close()
    declared = read_database_properties(target.client, database)
    facts = planning.ImportFacts(
        source=found,
        contents=planning.omit_extension_tables(source.query(shared_queries.CONTENTS), found),
        properties=properties,
        roles=sorted(
            {*(list_roles(source.run_as_server_user(*dump)) if is_readable else ()), *found["large_object_roles"]}
        ),
        can_unblock=other is not None,
        target=own,
        locales=run_program(["locale", "-a"]).split(),
        is_target_used=bool(target.query(USER_RELATIONS, database)),
        encoding=declared["encoding"],
        free_bytes=shutil.disk_usage(target.data_dir).free,
    )
    mapping = RoleMapping(
        options.roles, own["roles"], declared["owner"], {*found["superusers"], properties["owner"], found["account"]}
    )
    plan = planning.plan_import(facts, mapping, database, options.accepted, reverse=options.reverse)
    record = ImportRecord(
        database,
        name_import(target, database),
        source.address,
        is_offline=plan.is_offline,
        keeps_locale=plan.keeps_locale,
        roles={role: mapping.find_target_role(role) for role in facts.roles},
        bytes=found["bytes"],
        max_retained=options.max_retained,
    )
    return record, plan.summary


def name_import(target: PostgresServer, database: str) -> str:
    """Return the name of the import into a database, which differs between clusters. Raises SqlError."""
    return "holdfast_import_" + hashlib.sha256(f"{query_system_identifier(target)} {database}".encode()).hexdigest()[:8]


def has_database(server: PostgresServer, name: str) -> bool:
    """Return whether a database exists. Raises SqlError."""
    return bool(server.query(f"SELECT 1 FROM pg_database WHERE datname = {quote_literal(name)}"))


def query_system_identifier(server: PostgresServer) -> str:
    """Return the number that identifies a cluster, which is part of the names of its table synchronization slots."""
    return str(server.query("SELECT system_identifier FROM pg_control_system()"))


class DatabaseCopy:
    """The copy of one database on the cluster's primary. Methods raise OperationError and OSError."""

    def __init__(
        self,
        source: SourceServer,
        target: PostgresServer,
        options: ImportOptions,
        record: ImportRecord,
        warn: Callable[[str], None],
    ) -> None:
        self.source, self.target, self.options, self.record = source, target, options, record
        self.name, self.is_source_lost = record.name, "source_lost" in options.accepted
        self.warn = warn
        self.replication = ReplicationObjects(source, query_system_identifier(target), record.name)

    def save(self, **changes: Any) -> None:
        """Update the record."""
        self.record = replace(self.record, **changes)
        with self.target.client.connect() as postgres:
            records.save_record(postgres, self.record)

    @cached_property
    def contents(self) -> dict[str, Any]:
        """The source's tables and views."""
        return planning.omit_extension_tables(
            self.source.query(shared_queries.CONTENTS), self.source.query(queries.SOURCE)
        )

    @property
    def is_subscribed(self) -> bool:
        """Whether the subscription exists."""
        return bool(self.target.query(f"SELECT 1 FROM pg_subscription WHERE subname = '{self.name}'"))

    def require_usable(self) -> None:
        """Raise OperationError if the copy can no longer catch up with the source."""
        if compute_schema_fingerprint(self.source, self.source.database, self.name) != self.record.schema:
            raise OperationError(
                "The source's schema has changed since it was copied, and such changes are not replicated", RECOPY
            )
        if not self.record.is_offline and not self.replication.is_slot_usable(self.record.slot):
            cause = "It has exceeded max_slot_wal_keep_size, was dropped, or did not survive a failover of the source"
            raise OperationError(f"The source has lost the slot {self.record.slot}. {cause}", RECOPY)

    def discard(self) -> None:
        """Drop the copy and whatever the import has created on the source."""
        if self.is_subscribed:
            self.target.query(build_unsubscribe_sql(self.name), self.name)
        if not self.is_source_lost:
            self.replication.drop_in_database(self.source.database)
        self.target.query(f"DROP DATABASE IF EXISTS {self.name} WITH (FORCE)")
        self.target.query(f"DROP ROLE IF EXISTS {self.record.login}")

    def dump_schema(self) -> contextlib.AbstractContextManager[ImportedSchema]:
        """Provide the source's current schema."""
        return dump_schema(self.source, self.target, self.record, self.options.jobs)

    def log_in_as_application(self, *privileges: str) -> contextlib.AbstractContextManager[SqlClient]:
        """Provide a client that has privileges on every table of the copy, and is not a superuser."""
        scope = unprivileged.TemporaryRoleScope(privileges=privileges)
        return unprivileged.create_temporary_login(self.target.client, self.name, scope, self.record.login)

    def create_tables(self) -> None:
        """Discard any earlier copy, and create the database with empty tables."""
        # The record comes first, so that a rollback finds whatever an interruption leaves behind.
        self.save(phase=records.LOADING)
        self.discard()
        self.save(schema=compute_schema_fingerprint(self.source, self.source.database, self.name))
        declared = read_database_properties(self.target.client, self.record.database)
        original = read_database_properties(self.source.client, self.source.database, through=self.source.database)
        properties = {
            **(original if self.record.keeps_locale else declared),
            "owner": declared["owner"],
            "tablespace": "pg_default",
        }
        self.target.query(build_create_database_sql(self.name, properties))
        self.target.query(f"REVOKE ALL ON DATABASE {self.name} FROM PUBLIC, {quote_identifier(declared['owner'])}")
        self.target.query("SELECT pg_import_system_collations('pg_catalog')", self.name)
        with self.dump_schema() as schema:
            schema.create_tables()
