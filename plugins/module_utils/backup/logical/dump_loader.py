# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Load a dump into the cluster: a database, individual tables, table data or roles.

A database is restored under a temporary name and swapped in only when it is complete. The previous database is renamed and kept.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from ...errors import OperationError
from ...host.polling import retry
from ...host.progress.command import run_program
from ...postgresql import scram, unprivileged
from ...postgresql.client import OBJECT_IN_USE, SqlClient, SqlError
from ...postgresql.sql import TABLE_NAME, quote_identifier, quote_literal, quote_table, split_table_name
from ...reserved_users import RESTORER
from ..scheduling.context import BackupContext
from ..storage import clock
from . import logical_backup
from .dump_contents import (
    Dump,
    build_create_database_sql,
    build_database_settings_sql,
    build_role_statements,
    group_by_restore_pass,
    group_data_by_owner,
    list_required_roles,
    parse_toc,
)
from .restore_request import RestoreRequest

SWAP_SECONDS = 60
# PostgreSQL truncates longer identifiers (NAMEDATALEN - 1).
_NAME_BYTES = 63


@dataclass(frozen=True)
class TargetServer:
    """The primary to restore to. Methods raise OperationError."""

    context: BackupContext
    client: SqlClient

    def run_client_program(
        self, program: str, database: str, *options: str, given: str | None = None, **settings: str | None
    ) -> str:
        """Run pg_dump or pg_restore, with changes to the session settings."""
        path = logical_backup.get_program_path(self.context, program)
        arguments = self.client.build_cli_arguments(database, "--dbname", **settings)
        return run_program([path, *arguments, *options], environment=self.client.environment, given=given)

    def has_database(self, name: str) -> bool:
        """Return whether a database exists."""
        return bool(self.client.fetch_value(f"SELECT 1 FROM pg_database WHERE datname = {quote_literal(name)}"))

    def has_user_relations(self, database: str) -> bool:
        """Return whether a database has tables, views or sequences that belong to no extension."""
        return bool(self.client.fetch_value(USER_RELATIONS, database))

    def run_dump_script(self, script: str, database: str) -> None:
        """Run the output of pg_dump in one transaction."""
        command = self.client.build_psql_command(self.context.require_config_section("postgresql")["bin_dir"], database)
        command += ["--single-transaction"]
        run_program(command, environment=self.client.environment, given=script, what=f"Loading tables into {database}")

    @contextlib.contextmanager
    def log_in_as_temporary_role(self, database: str, scope: unprivileged.TemporaryRoleScope) -> Iterator[TargetServer]:
        """Yield this server with a limited login. Loading rows runs the application's checks and generated columns."""
        with unprivileged.create_temporary_login(self.client, database, scope) as client:
            yield replace(self, client=client)


def build_target_server(context: BackupContext, host: str, password: str) -> TargetServer:
    """Return the primary with the restore user's login. Without a password, only unprivileged queries are possible."""
    client = replace(logical_backup.build_dump_client(context, host), timeout=None)
    if password:
        # Create objects as the superuser so that none depends on the temporary restore role.
        # Building a large index can exceed the usual temp_file_limit.
        # Statements that restore roles contain verifiers.
        settings = {"role": "postgres", "temp_file_limit": "-1", "log_min_duration_statement": "-1"}
        client = replace(client, user=RESTORER, password=password, settings=settings)
    return TargetServer(context, client)


def load_dump(
    server: TargetServer, desired: RestoreRequest, directory: str, properties: Mapping[str, Any], check: bool
) -> dict[str, Any]:
    """Load a directory-format dump and return a summary. With check, only validate the request.

    properties are the database-level properties. Raises OperationError, leaving the existing data unchanged.
    """
    into = desired.target_database
    exists = server.has_database(into)
    # Dumps of earlier releases lack some properties, which are then taken from the database that is replaced.
    current = logical_backup.read_database_properties(server.client, into) if exists else {}
    listing = logical_backup.read_dump_listing(server.context, directory)
    roles = set(server.client.fetch_column("SELECT rolname FROM pg_roles"))
    # A data-only dump does not list its schemas.
    is_data_only = exists and desired.kind == "data"
    schemas = server.client.fetch_column("SELECT nspname FROM pg_namespace", into) if is_data_only else []
    dump = Dump(directory, {**current, **properties}, parse_toc(listing, roles, schemas), listing)
    _require_roles_exist(roles, dump)
    if desired.kind == "data":
        return _load_data_only(server, dump, into, exists, check)
    if desired.tables:
        return _load_tables(server, desired, dump, exists, check)
    used = exists and server.has_user_relations(into)
    if used and not desired.replace:
        raise OperationError(
            f"Database {into} exists and is not empty. Nothing was changed. Restore into another database (restore_into), or "
            "set restore_replace: true to replace it and keep the original under another name"
        )
    if slots := server.client.fetch_value(
        f"SELECT string_agg(slot_name, ', ') FROM pg_replication_slots WHERE database = {quote_literal(into)}"
    ):
        raise OperationError(
            f"The logical slots {slots} would remain attached to the replaced database {into}. Nothing was changed",
            "Set restore_into, or drop the slots with `state: absent` in patroni_logical_slots",
        )
    if check:
        return {"database": into, "replaces": used}
    with _restore_to_temporary_database(server, desired, dump, into) as name:
        kept = name_replaced_database(into) if exists else ""
        swap_databases(server.client, name, into, kept)
    warnings = _start_job_schedulers(server, dump, into)
    return {"database": into, "replaces": used, "kept": kept, "tables": len(dump.toc.tables), "warnings": warnings}


USER_RELATIONS = """
SELECT 1 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname NOT LIKE 'pg\\_%' AND n.nspname <> 'information_schema' AND c.relkind IN ('r', 'p', 'v', 'm', 'S', 'f')
AND NOT EXISTS (SELECT 1 FROM pg_depend d WHERE d.objid = c.oid AND d.deptype = 'e') LIMIT 1
"""


def _require_roles_exist(known: set[str], dump: Dump) -> None:
    missing = sorted(list_required_roles(dump) - known)
    if missing:
        raise OperationError(
            f"The dump refers to roles that do not exist: {', '.join(missing)}. Nothing was changed. Restore the roles first "
            "(restore_kind: globals), or declare them in patroni_users"
        )


def append_database_name_suffix(name: str, suffix: str) -> str:
    """Return a database name that ends with `suffix`. If PostgreSQL truncated it, it could name the original database."""
    if len((name + suffix).encode()) > _NAME_BYTES:
        suffix = f"_{hashlib.sha256(name.encode()).hexdigest()[:8]}{suffix}"
    return name.encode()[: _NAME_BYTES - len(suffix)].decode(errors="ignore") + suffix


@contextlib.contextmanager
def _restore_to_temporary_database(
    server: TargetServer, desired: RestoreRequest, dump: Dump, into: str
) -> Iterator[str]:
    """Restore the dump into a temporary database and yield its name. The database is dropped unless the block renames it."""
    name = append_database_name_suffix(into, "_restoring")
    # A database with this name can only be left over from an interrupted run.
    server.client.execute(f"DROP DATABASE IF EXISTS {quote_identifier(name)} WITH (FORCE)")
    server.client.execute(build_create_database_sql(name, dump.properties))
    try:
        _restore_database(server, dump, name, desired.parallel)
        restored = len(server.client.fetch_column(_TABLE_NAMES, name))
        if restored < len(dump.toc.tables):
            raise OperationError(
                f"The dump contains {len(dump.toc.tables)} tables, but only {restored} were restored. {into} was not changed"
            )
        unprivileged.analyze_tables(server.client, name)
        for statement in build_database_settings_sql(name, dump.properties):
            server.client.execute(statement)
        yield name
    finally:
        server.client.execute(f"DROP DATABASE IF EXISTS {quote_identifier(name)} WITH (FORCE)")


_TIMESCALEDB = "SELECT extnamespace::regnamespace FROM pg_catalog.pg_extension WHERE extname = 'timescaledb'"


EXTENSION_TABLES = f"""
SELECT {TABLE_NAME} FROM pg_depend JOIN pg_class c ON c.oid = objid JOIN pg_namespace n ON n.oid = relnamespace
WHERE classid = c.tableoid AND deptype = 'e'
"""


def _restore_toc_entries(
    server: TargetServer, dump: Dump, database: str, entries: Sequence[str], *options: str, **settings: str
) -> None:
    if entries:
        arguments = ["--exit-on-error", "--use-list=/dev/stdin", *options, dump.directory]
        server.run_client_program("pg_restore", database, *arguments, given="\n".join(entries) + "\n", **settings)


def _split_toc_by_owner(
    server: TargetServer, dump: Dump, database: str, entries: Sequence[str]
) -> tuple[dict[str, list[str]], list[str]]:
    """Return the entries that load an application's tables, by owner, and those that are left to the superuser."""
    rows = group_data_by_owner(dump.toc, entries, set(server.client.fetch_column(EXTENSION_TABLES, database)))
    taken = {line for lines in rows.values() for line in lines}
    return rows, [line for line in entries if line not in taken]


def _restore_database(server: TargetServer, dump: Dump, database: str, jobs: int) -> None:
    """Restore everything but pg_cron into an empty database."""
    entries, restore = group_by_restore_pass(dump.listing), partial(_restore_toc_entries, server, dump, database)
    restore(entries.extensions)
    if schema := server.client.fetch_value(_TIMESCALEDB, database):
        server.client.execute(f"SELECT {schema}.timescaledb_pre_restore()", database)
    rows, others = _split_toc_by_owner(server, dump, database, entries.main)
    restore(others, "--section=pre-data")
    restore(entries.catalog)
    restore(others, "--section=data", f"--jobs={jobs}")
    for owner, lines in rows.items():
        scope = unprivileged.TemporaryRoleScope(f"pg_get_userbyid(relowner) = {quote_literal(owner)}", ["INSERT"])
        with server.log_in_as_temporary_role(database, scope) as application:
            _restore_toc_entries(application, dump, database, lines, f"--jobs={jobs}")
    restore(others, "--section=post-data", f"--jobs={jobs}")
    if schema:
        server.client.execute(f"SELECT {schema}.timescaledb_post_restore()", database)


def _start_job_schedulers(server: TargetServer, dump: Dump, database: str) -> list[str]:
    """Start the job schedulers of a database that has just been renamed. Returns warnings."""
    if server.client.fetch_value(_TIMESCALEDB, database):
        server.client.execute("SELECT _timescaledb_functions.start_background_workers()", database)
    entries = group_by_restore_pass(dump.listing).cron
    if entries and server.client.fetch_value("SELECT current_setting('cron.database_name', true)") != database:
        return [f"pg_cron and its jobs were not restored because cron.database_name is not set to {database}."]
    try:
        _restore_toc_entries(server, dump, database, entries, "--single-transaction")
    except OperationError as error:
        raise OperationError(
            f"{database} was restored, but pg_cron and its jobs were not: {error}",
            "Fix the error and rerun the restore",
        ) from error
    return []


def name_replaced_database(name: str) -> str:
    """Return the name under which a database that is replaced now is kept."""
    return append_database_name_suffix(name, f"_before_{clock.get_utc_time():%Y%m%dT%H%M%S}")


def swap_databases(client: SqlClient, name: str, into: str, kept: str) -> None:
    """Atomically rename the database `name` to `into`, and the previous one to `kept` unless that is empty. Raises SqlError."""
    renames = [f"ALTER DATABASE {quote_identifier(into)} RENAME TO {quote_identifier(kept)}"] if kept else []
    renames.append(f"ALTER DATABASE {quote_identifier(name)} RENAME TO {quote_identifier(into)}")
    names = f"({quote_literal(name)}, {quote_literal(into)})"
    end = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN {names} AND pid <> pg_backend_pid()"
    swap = f"BEGIN;\n{end};\n{';'.join(renames)};\nCOMMIT;"
    # A client can reconnect before the rename. No database lock prevents that, so terminate it on the next attempt.
    retry(
        lambda: client.execute(swap),
        SqlError,
        SWAP_SECONDS,
        0.2,
        lambda error: error.state == OBJECT_IN_USE,
    )


def _load_data_only(server: TargetServer, dump: Dump, into: str, exists: bool, check: bool) -> dict[str, Any]:
    if not exists:
        raise OperationError(
            f"Cannot load the data because database {into} does not exist. Nothing was changed. Restore the schema first"
        )
    listed = [table for table, _owner in dump.toc.rows.values()]
    present = set(server.client.fetch_column(_TABLE_NAMES, into))
    missing = [table for table in listed if table not in present]
    if missing:
        raise OperationError(
            f"The dump contains data for table {missing[0]}, which does not exist in {into}. Restore the schema first"
        )
    used = [table for table in listed if _has_rows(server, into, table)]
    if used:
        raise OperationError(f"Table {used[0]} in {into} is not empty. Nothing was changed. Restore into empty tables")
    relations = f"{TABLE_NAME} = ANY (ARRAY[{', '.join(map(quote_literal, listed))}]::text[])"
    if triggers := server.client.fetch_value(_REPLICA_TRIGGERS.format(relations=relations), into):
        raise OperationError(
            f"These triggers in {into} would fire for the restored rows: {triggers}. Nothing was changed",
            "Disable them during the restore",
        )
    if not check:
        entries = group_by_restore_pass(dump.listing)
        rows, others = _split_toc_by_owner(
            server, dump, into, [*entries.extensions, *entries.catalog, *entries.main, *entries.cron]
        )
        options = ["--data-only", "--single-transaction"]
        with server.log_in_as_temporary_role(
            into, unprivileged.TemporaryRoleScope(relations, ["INSERT"], may_disable_triggers=True)
        ) as application:
            lines = [line for lines in rows.values() for line in lines]
            _restore_toc_entries(application, dump, into, lines, *options, session_replication_role="replica")
        _restore_toc_entries(server, dump, into, others, *options, "--disable-triggers")
    return {"database": into, "replaces": False, "kept": "", "tables": len(listed)}


def _has_rows(server: TargetServer, database: str, table: str) -> bool:
    sql = f"SELECT 1 FROM {quote_table(table)} LIMIT 1"
    # A dry run connects as the dump user, which cannot create roles.
    if server.client.user == RESTORER:
        relations = f"c.oid = {quote_literal(quote_table(table))}::regclass"
        return bool(unprivileged.query_read_only(server.client, sql, database, relations))
    return bool(server.client.fetch_value(sql, database))


# session_replication_role = replica disables all triggers but these.
_REPLICA_TRIGGERS = """
SELECT string_agg(tgname || ' on ' || tgrelid::regclass, ', ') FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
JOIN pg_namespace n ON n.oid = relnamespace WHERE tgenabled IN ('A', 'R') AND tgtype & 4 = 4 AND {relations}
"""
_TABLE_NAMES = f"""
SELECT {TABLE_NAME} FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND n.nspname NOT LIKE 'pg\\_%' AND n.nspname <> 'information_schema'
"""


def _load_tables(
    server: TargetServer, desired: RestoreRequest, dump: Dump, exists: bool, check: bool
) -> dict[str, Any]:
    into = desired.target_database
    missing = [table for table in desired.tables if table not in dump.toc.tables]
    if missing:
        raise OperationError(
            f"The dump does not contain table {missing[0]}. Available tables include {', '.join(dump.toc.tables[:20])}"
        )
    if not exists:
        raise OperationError(
            f"Database {into} does not exist. Nothing was changed. Create the database first, or restore it in full"
        )
    present = set(server.client.fetch_column(_TABLE_NAMES, into))
    existing = [table for table in desired.tables if table in present]
    if existing and not desired.replace:
        raise OperationError(
            f"Table {existing[0]} already exists in {into}. Nothing was changed. Restore into another database (restore_into), or set "
            "restore_replace: true to move the existing table to a separate schema"
        )
    _reject_dependent_objects(server, into, existing)
    if check:
        return {"database": into, "replaces": bool(existing), "tables": len(desired.tables)}
    kept = f"before_{clock.get_utc_time():%Y%m%dt%H%M%S}" if existing else ""
    with _restore_to_temporary_database(server, desired, dump, f"{into}_tables") as name:
        _reject_omitted_partitions(server, name, desired.tables)
        selected = [f"--table={quote_table(table)}" for table in desired.tables]
        text = server.run_client_program("pg_dump", name, *selected)
        owner = _query_table_owner(server, name, desired.tables)
        for schema in sorted({split_table_name(table)[0] for table in desired.tables}):
            authorization = quote_identifier(_query_schema_owner(server, name, schema))
            server.client.execute(
                f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(schema)} AUTHORIZATION {authorization}", into
            )
        if kept:
            server.client.execute(
                f"CREATE SCHEMA {quote_identifier(kept)} AUTHORIZATION {quote_identifier(owner)}", into
            )
        moves = "".join(
            f"ALTER TABLE {quote_table(table)} SET SCHEMA {quote_identifier(kept)};\n" for table in existing
        )
        try:
            with server.log_in_as_temporary_role(
                into, unprivileged.TemporaryRoleScope(privileges=(), role=owner)
            ) as application:
                application.run_dump_script(moves + text, into)
        except OperationError:
            if kept:
                # This fails if the tables were moved, or if the server is down. The first error explains both.
                with contextlib.suppress(OperationError):
                    server.client.execute(f"DROP SCHEMA {quote_identifier(kept)}", into)
            raise
    return {"database": into, "replaces": bool(existing), "kept": kept, "tables": len(desired.tables)}


_CHILDREN = f"""
SELECT {TABLE_NAME} FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid JOIN pg_namespace n ON n.oid = relnamespace
WHERE inhparent = {{table}}::regclass ORDER BY 1
"""


def _reject_omitted_partitions(server: TargetServer, database: str, tables: Sequence[str]) -> None:
    """pg_dump --table silently omits the rows in a table's partitions or chunks."""
    for table in tables:
        children = server.client.fetch_column(_CHILDREN.format(table=quote_literal(quote_table(table))), database)
        if missing := [child for child in children if child not in tables or child.startswith("_timescaledb_")]:
            raise OperationError(
                f"The rows of {table} are stored in child tables, such as {missing[0]}. Nothing was changed",
                "Restore the whole database under another name (restore_into), and copy the rows from there",
            )


def _query_table_owner(server: TargetServer, database: str, tables: Sequence[str]) -> str:
    """Return the role that owns the tables, as which they are loaded. Raises OperationError if there are several."""
    listed = ", ".join(f"{quote_literal(quote_table(table))}::regclass" for table in tables)
    sql = f"SELECT DISTINCT pg_get_userbyid(relowner) FROM pg_class WHERE oid IN ({listed}) ORDER BY 1"
    owners: list[str] = server.client.fetch_column(sql, database)
    if len(owners) > 1:
        raise OperationError(
            f"The tables have different owners ({', '.join(owners)}). Nothing was changed",
            "Restore the tables of each owner separately",
        )
    return owners[0]


def _query_schema_owner(server: TargetServer, database: str, schema: str) -> str:
    return server.client.fetch_value(
        f"SELECT pg_get_userbyid(nspowner) FROM pg_namespace WHERE nspname = {quote_literal(schema)}", database
    )


def _reject_dependent_objects(server: TargetServer, into: str, tables: Sequence[str]) -> None:
    """Reject tables with dependent views or foreign keys, which would silently keep referencing the old table."""
    for table in tables:
        dependents = server.client.fetch_column(_DEPENDENTS.format(table=quote_literal(quote_table(table))), into)
        if dependents:
            raise OperationError(
                f"Cannot replace {table} in {into}: {', '.join(dependents)} would still reference the old table. "
                "Nothing was changed. Restore into another database (restore_into) and copy the rows, or drop the dependent objects first"
            )


_DEPENDENTS = """
SELECT DISTINCT 'the foreign key ' || conname FROM pg_constraint
WHERE contype = 'f' AND confrelid = {table}::regclass AND conrelid <> confrelid
UNION ALL
SELECT DISTINCT 'the view ' || r.ev_class::regclass FROM pg_depend d JOIN pg_rewrite r ON r.oid = d.objid
WHERE d.refobjid = {table}::regclass AND d.classid = 'pg_rewrite'::regclass AND r.ev_class <> {table}::regclass
"""


def load_roles(server: TargetServer, desired: RestoreRequest, path: str, check: bool) -> dict[str, Any]:
    """Restore the roles in a globals dump in one transaction, and return those that were missing. Raises OperationError.

    The inventory wins over the dump. Its existing users are not changed, its missing users get their current passwords, and the users that
    it removes are not created. Other existing roles may have been locked or given a new password, and are overwritten only on request.
    """
    with open(path, encoding="utf-8") as file:
        text = file.read()
    known = set(server.client.fetch_column("SELECT rolname FROM pg_roles"))
    passwords = desired.declared_passwords
    skipped = {*(known & passwords.keys() if desired.replace else known), *desired.absent_users}
    statements, created = build_role_statements(text, known, skipped)
    statements += [
        f"ALTER ROLE {quote_identifier(name)} PASSWORD {quote_literal(scram.generate_verifier(passwords[name]))};"
        for name in created
        if name in passwords
    ]
    kept = [
        name for name in build_role_statements(text, set())[1] if name in skipped - {*passwords, *desired.absent_users}
    ]
    warning = f"These roles already exist and were not overwritten: {', '.join(kept)}. To overwrite them, set restore_replace=true."
    if not check and statements:
        with server.client.connect() as connection:
            # If they were sent together, one error would log all verifiers.
            for statement in ("BEGIN", *statements, "COMMIT"):
                connection.execute(statement)
    return {"roles": created, "warnings": [warning] if kept else []}
