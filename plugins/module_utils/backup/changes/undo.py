# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore what a transaction changed, as it was just before, while the cluster stays online. No existing row is changed."""

from __future__ import annotations

import collections
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from ...errors import OperationError
from ...formatting import format_count
from ...host.process import ChildProcess, require_pipe
from ...host.progress.progress_file import ProgressFile
from ...pgbackrest.repository import format_lsn
from ...postgresql import unprivileged
from ...postgresql.client import SqlClient
from ...postgresql.sql import TABLE_NAME, quote_identifier, quote_literal, quote_table, split_table_name
from ..logical.dump_loader import TargetServer, append_database_name_suffix
from ..logical.restore import PhysicalRestore, connect_to_primary, prepare_restored_database
from ..logical.restore_request import RestoreRequest
from ..physical.temporary_instance import TemporaryInstance
from ..scheduling.context import BackupContext
from . import analysis, search, undo_sql
from .analysis import Transaction
from .undo_sql import RestoredTable, TableDefinition

_COLUMNS = "pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped"
_TABLES = f"""
SELECT json_build_object('oid', c.oid::bigint, 'name', {TABLE_NAME}, 'owner', pg_get_userbyid(relowner), 'is_logged', relpersistence = 'p',
  'columns', (SELECT coalesce(json_object_agg(attname, format_type(atttypid, atttypmod) ORDER BY attnum), '{{{{}}}}') FROM {_COLUMNS}),
  'key', ARRAY(SELECT attname FROM pg_constraint k, {_COLUMNS} AND conrelid = c.oid AND contype = 'p' AND attnum = ANY (conkey)),
  'generated', ARRAY(SELECT attname FROM {_COLUMNS} AND attgenerated <> ''),
  'identity', ARRAY(SELECT attname FROM {_COLUMNS} AND attidentity = 'a'),
  'sequences', (SELECT coalesce(json_object_agg(attname, value), '{{{{}}}}') FROM (
    SELECT attname, pg_sequence_last_value(pg_get_serial_sequence(c.oid::regclass::text, attname)) AS value FROM {_COLUMNS}) owned
    WHERE value IS NOT NULL),
  'ancestors', ARRAY(SELECT {TABLE_NAME} FROM pg_partition_ancestors(c.oid) JOIN pg_class p ON p.oid = relid AND p.oid <> c.oid
    JOIN pg_namespace s ON s.oid = p.relnamespace))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND (c.oid = ANY ({{oids}}::oid[]) OR {TABLE_NAME} = ANY ({{names}}::text[])) ORDER BY c.oid"""
# DROP DATABASE marks the database as invalid first (DATCONNLIMIT_INVALID_DB), which can precede the assignment of its transaction ID.
_MARK_VALID = "UPDATE pg_database SET datconnlimit = -1 WHERE datconnlimit = -2"


def restore_transaction(context: BackupContext, request: RestoreRequest, check: bool = False) -> dict[str, Any]:
    """Restore the state before request.transaction, and return a summary with a `report`. With check, only plan. Raises OperationError."""
    _leader, server = connect_to_primary(context, request)
    transaction, warnings = search.locate_transaction(context, request.transaction, request.since, request.timeout)
    first = transaction.changes[0]
    oid, into = first.relation.database, request.into
    if first.action == analysis.DROP_DATABASE:
        into = into or append_database_name_suffix(
            first.relation.name or f"database_{oid}", f"_before_{transaction.xid}"
        )
    request = replace(request, into=into, type="lsn", target=format_lsn(transaction.before), exclusive=True)
    copier = None if into else TableCopier(server, transaction, request.tables)
    if into and server.has_database(into) and server.has_user_relations(into):
        raise OperationError(f"Database {into} already exists. Nothing was changed", "Drop it, or set restore_into")
    restore = PhysicalRestore(context, request, server, check, oid)
    place = f"schema {copier.schema} of database {copier.database}" if copier else f"database {into}"
    result = {
        "report": f"{'Would restore' if check else 'Restored'} the state before transaction {transaction.xid} to {place}."
    }
    prepare = partial(_prepare_database, oid=oid)
    if check:
        return {**restore.summary, **result, "task_warnings": warnings}
    if copier:
        with restore.start_instance(prepare) as (instance, name):
            copied = copier.copy_tables(instance, name)
        result = {**copied, "report": "\n".join([result["report"], *_format_instructions(copied)])}
        restore.warnings += copier.warnings
    else:
        result = {**restore.load_database(prepare), **result}
    return {**restore.summary, **result, "task_warnings": [*warnings, *restore.warnings]}


def _prepare_database(instance: TemporaryInstance, oid: int) -> str:
    instance.client.execute(_MARK_VALID)
    return prepare_restored_database(instance, _find_database(instance.client, oid))


def _find_database(client: SqlClient, oid: int) -> str:
    return client.fetch_value(f"SELECT datname FROM pg_database WHERE oid = {oid}") or ""


def _format_instructions(copied: dict[str, Any]) -> Iterator[str]:
    for table in copied["tables"]:
        now = "the table no longer exists" if table["rows_now"] is None else f"{table['rows_now']:,} now"
        yield f"  {table['table']}: {format_count(table['rows_then'], 'row')} then, {now}. Copy: {table['copy']}"
    yield "No live row was changed. Review the SQL below, and run it with psql as the tables' owner."
    if copied["insert_sql"]:
        yield f"-- Put back the missing rows.\n{copied['insert_sql']}"
    if copied["update_sql"]:
        yield f"-- Revert the updated rows, including any later change to them.\n{copied['update_sql']}"
    yield f"When you are done, run DROP SCHEMA {copied['schema']} CASCADE."


class TableCopier:
    """Copies the tables that a transaction changed, or those of them that are `selected`, into a new schema of their database.

    The copies have no constraints, triggers or indexes, so they cannot affect the application. Raises OperationError.
    """

    def __init__(self, server: TargetServer, transaction: Transaction, selected: Sequence[str]) -> None:
        self._server, self._transaction, self._selected = server, transaction, selected
        self.schema, self.warnings = f"before_transaction_{transaction.xid}", list[str]()
        self.database = _find_database(server.client, transaction.changes[0].relation.database)
        if not self.database:
            raise OperationError(
                f"The database of transaction {transaction.xid} no longer exists",
                "Set restore_into to restore all of it",
            )
        if server.client.fetch_value(f"SELECT to_regnamespace('{self.schema}')", self.database):
            raise OperationError(
                f"Schema {self.schema} already exists in {self.database}, with the restored tables. Nothing was changed",
                "To restore them again, drop that schema",
            )

    def copy_tables(self, instance: TemporaryInstance, name: str) -> dict[str, Any]:
        """Copy the tables from database `name` of a temporary server, and return the row counts and the SQL that puts the rows back."""
        tables = self._match_tables(instance.client, name)
        # A schema with this name can only be left over from an interrupted run.
        staging, client = f"{self.schema}_restoring", self._server.client
        client.execute(f"DROP SCHEMA IF EXISTS {staging} CASCADE; CREATE SCHEMA {staging}", self.database)
        counts = []
        with ProgressFile("Copying tables", total=len(tables)) as progress:
            for table in tables:
                then = self._copy_table(instance, name, table, staging)
                counts.append(
                    {
                        "table": table.old.name,
                        "copy": table.copy,
                        "rows_then": then,
                        "rows_now": self._count_rows(table),
                    }
                )
                progress.publish(len(counts))
        before, after = self._dump_dropped_tables(instance, name, [one.old for one in tables if not one.live])
        client.execute(f"ALTER SCHEMA {staging} RENAME TO {self.schema}", self.database)
        self.warnings += [warning for table in tables for warning in _list_unmatched_rows(client, self.database, table)]
        return {
            "database": self.database,
            "schema": self.schema,
            "tables": counts,
            "insert_sql": undo_sql.build_insert_sql(tables, before=before, after=after),
            "update_sql": undo_sql.build_update_sql(tables),
        }

    def _match_tables(self, restored: SqlClient, name: str) -> list[RestoredTable]:
        oids = [change.relation.oid for change in self._transaction.changes]
        tables = _read_tables(restored, name, oids, [])
        if unknown := set(self._selected) - {one for table in tables for one in (table.name, *table.ancestors)}:
            raise OperationError(
                f"Transaction {self._transaction.xid} did not change {', '.join(sorted(unknown))}",
                f"Choose restore_tables from {', '.join(table.name for table in tables)}",
            )
        tables = [one for one in tables if not self._selected or {one.name, *one.ancestors} & set(self._selected)]
        if not tables:
            raise OperationError(f"Transaction {self._transaction.xid} changed no table that existed before it")
        # A table may have been renamed since, or replaced by another of the same name.
        live = _read_tables(self._server.client, self.database, oids, [table.name for table in tables])
        by_oid, by_name = {one.oid: one for one in live}, {one.name: one for one in live if one.oid not in oids}
        short_names = collections.Counter(split_table_name(table.name)[1] for table in tables)
        matched = []
        for table in tables:
            short = split_table_name(table.name)[1]
            copy = short if short_names[short] == 1 else append_database_name_suffix(short, f"_{table.oid}")
            now = by_oid.get(table.oid) or by_name.get(table.name)
            actions = frozenset(one.action for one in self._transaction.changes if one.relation.oid == table.oid)
            matched.append(RestoredTable(table, now, f"{self.schema}.{quote_identifier(copy)}", actions))
            if not table.is_logged:
                self.warnings.append(f"{table.name} is unlogged, so no backup has its rows.")
        return matched

    def _copy_table(self, instance: TemporaryInstance, name: str, table: RestoredTable, staging: str) -> int:
        """Return the number of rows. Both ends can run the application's code, so neither uses a superuser."""
        copy = self._create_table(table, staging)
        readable = unprivileged.TemporaryRoleScope(f"c.oid = {table.old.oid}")
        writable = unprivileged.TemporaryRoleScope(f"c.oid = {quote_literal(copy)}::regclass", ["INSERT"])
        query = f"--command=COPY (SELECT * FROM ONLY {quote_table(table.old.name)}) TO STDOUT"
        with (
            unprivileged.create_temporary_login(instance.client, name, readable) as reader,
            self._server.log_in_as_temporary_role(self.database, writable) as writer,
            writer.client.connect(self.database) as connection,
            ChildProcess(
                [*reader.build_psql_command(instance.bin_dir, name), query],
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            ) as process,
        ):
            rows = connection.copy_from(copy, require_pipe(process.stdout).fileno())
            error = require_pipe(process.stderr).read().decode(errors="replace").strip()
            if process.wait():
                raise OperationError(f"Cannot read {table.old.name} in the backup: {error}")
        return rows

    def _create_table(self, table: RestoredTable, staging: str) -> str:
        copy = staging + table.copy.removeprefix(self.schema)
        with self._server.client.connect(self.database) as connection:
            columns = [
                f"{quote_identifier(column)} {kind if connection.fetch_value('SELECT to_regtype(%s)', kind) else 'text'}"
                for column, kind in table.old.columns.items()
            ]
            # A subscriber stops at the first row of a table that it lacks.
            if is_published := connection.fetch_value("SELECT bool_or(puballtables) FROM pg_publication"):
                self.warnings.append(
                    f"{table.copy} is unlogged, because a publication includes all tables. A crash or a failover empties it."
                )
            connection.execute(f"CREATE {'UNLOGGED ' if is_published else ''}TABLE {copy} ({', '.join(columns)})")
            if connection.fetch_value("SELECT 1 FROM pg_roles WHERE rolname = %s", table.target.owner):
                owner = quote_identifier(table.target.owner)
                connection.execute(f"GRANT USAGE ON SCHEMA {staging} TO {owner}; ALTER TABLE {copy} OWNER TO {owner}")
        return copy

    def _count_rows(self, table: RestoredTable) -> int | None:
        if not table.live:
            return None
        sql = f"SELECT count(*) FROM ONLY {quote_table(table.live.name)}"
        return int(unprivileged.query_read_only(self._server.client, sql, self.database, f"c.oid = {table.live.oid}"))

    def _dump_dropped_tables(
        self, instance: TemporaryInstance, name: str, dropped: Sequence[TableDefinition]
    ) -> tuple[str, str]:
        """Return the scripts that create the tables and their missing ancestors, and that add their indexes and constraints."""
        ancestors = {ancestor for table in dropped for ancestor in table.ancestors}
        ancestors -= {one.name for one in _read_tables(self._server.client, self.database, [], sorted(ancestors))}
        if not (tables := sorted({*ancestors, *(table.name for table in dropped)})):
            return "", ""
        existing = self._server.client.fetch_column("SELECT nspname FROM pg_namespace", self.database)
        schemas = sorted({split_table_name(table)[0] for table in tables}.difference(existing))
        arguments = [*instance.client.build_cli_arguments(name), *(f"--table={quote_table(one)}" for one in tables)]
        before, after = (
            instance.run_program("pg_dump", *arguments, f"--section={one}") for one in ("pre-data", "post-data")
        )
        return "".join(f"CREATE SCHEMA {quote_identifier(schema)};\n" for schema in schemas) + before, after


def _list_unmatched_rows(client: SqlClient, database: str, table: RestoredTable) -> Iterator[str]:
    """Yield a warning if the printed SQL cannot put back some rows."""
    is_updated, keep = analysis.UPDATE in table.actions, f"Keep {table.copy}, and put them back by hand."
    is_emptied = table.actions & {analysis.TRUNCATE, analysis.DROP_TABLE}
    if table.live and is_updated and not table.key:
        yield f"{table.old.name} has no primary key, so its updated rows cannot be matched with the copy. {keep}"
    if not (table.live and table.key and (is_updated or is_emptied)):
        return
    relations = f"c.oid IN ({table.live.oid}, {quote_literal(table.copy)}::regclass)"
    try:
        counts = unprivileged.query_read_only(client, undo_sql.build_comparison_sql(table), database, relations)
    except OperationError as error:
        yield f"Cannot compare {table.old.name} with its copy: {error}."
        return
    missing, different = map(int, counts.split("|"))
    if missing and table.actions == {analysis.UPDATE}:
        yield f"{table.old.name} no longer has the keys of {format_count(missing, 'row')}, which the SQL skips. {keep}"
    if different and is_emptied:
        yield f"{table.old.name} has reused the keys of {format_count(different, 'row')}, which the SQL skips. {keep}"


def _read_tables(client: SqlClient, database: str, oids: Sequence[int], names: Sequence[str]) -> list[TableDefinition]:
    """Return the tables that have one of the OIDs or names."""
    arrays = {"oids": f"ARRAY[{', '.join(map(str, oids))}]", "names": f"ARRAY[{', '.join(map(quote_literal, names))}]"}
    return [TableDefinition(**row) for row in client.fetch_column(_TABLES.format(**arrays), database)]
