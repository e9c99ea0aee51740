# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compare the local PostgreSQL server with the inventory, and detect tables at risk."""

from __future__ import annotations

import contextlib
import glob
import json
import os
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ... import reserved_users
from ...errors import OperationError
from ...formatting import format_size
from ...health import Finding
from ...host.files.content import read_text
from ...postgresql import logical_slots
from ...postgresql.admin_session import DATABASES, LOGIN_OPTIONS, build_local_client, connect_local
from ...postgresql.client import Connection, SqlError
from ...postgresql.schema_privileges import NO_REPLICA_IDENTITY
from ...postgresql.settings import SettingDefinition, normalize_value
from ...postgresql_import.status import check_import, read_import_status
from ...postgresql_upgrade import stages
from ...postgresql_upgrade.queries import COLLATED_OBJECTS

ARGUMENTS: dict[str, Any] = {
    "name": {"type": "str", "required": True},
    "parameters": {"type": "dict", "default": {}},
    "users": {"type": "list", "elements": "str", "default": []},
    "slots": {"type": "list", "elements": "str", "default": []},
    # The values of the variables that the rules list.
    "variables": {"type": "dict", "default": {}},
    **LOGIN_OPTIONS,
}
# `setting` is not always the configured value: on a Unix socket, for example, the TCP settings read 0.
SETTINGS = """
SELECT lower(name) AS name, vartype, coalesce(unit, '') AS unit, context, reset_val, boot_val, source, sourcefile, altered, configured
FROM pg_settings LEFT JOIN (
  SELECT lower(name) AS key,
         (array_agg(setting ORDER BY seqno DESC) FILTER (WHERE sourcefile ~ '/postgresql.auto.conf$'))[1] AS altered,
         (array_agg(setting ORDER BY seqno DESC) FILTER (WHERE sourcefile !~ '/postgresql.auto.conf$'))[1] AS configured
  FROM pg_file_settings GROUP BY 1) AS files ON key = lower(name) ORDER BY 1"""
# Patroni manages recovery, and archiving has its own rule.
IGNORED = ("recovery_target", "restore_command", "primary_", "archive_command", "archive_library", "archive_mode")
UNLOGGED_TABLES = (
    "SELECT oid::regclass::text AS name FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 1"
)
KEYLESS_TABLES = f"""
SELECT DISTINCT c.oid::regclass::text AS name FROM pg_publication p, pg_get_publication_tables(pubname::text) t, pg_class c
WHERE (pubupdate OR pubdelete) AND c.oid = t.relid AND {NO_REPLICA_IDENTITY} ORDER BY 1"""
# COLLATED_OBJECTS reads index sizes and can block on locks, so it runs only if a collation version differs.
HAS_OUTDATED = """
SELECT 1 FROM pg_database WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid)
UNION ALL
SELECT 1 FROM pg_collation WHERE CASE WHEN oid IN (
    SELECT unnest(indcollation::oid[]) FROM pg_index UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table)
  THEN collversion <> pg_collation_actual_version(oid) END"""
# In bytes. A slot limit of -1 means that there is none.
WAL_LIMITS = """
SELECT current_setting('data_directory') || '/pg_wal', pg_size_bytes(current_setting('max_wal_size')),
       pg_size_bytes(current_setting('max_slot_wal_keep_size')), (SELECT sum(size)::bigint FROM pg_ls_waldir())"""
# A password that has already expired is left out, because that is a common way to lock a user.
LOGINS = """
SELECT rolname, coalesce(rolvaliduntil BETWEEN now() AND now() + interval '30 days', false) AS is_expiring
FROM pg_roles WHERE rolcanlogin"""
UPGRADE_RECORD = "/var/lib/holdfast/upgrade/state.json"
RETAINED_DAYS = 30
MAX_LISTED = 20
TUNING_FILE = "/etc/holdfast/tuning.json"
TUNED_PARAMETERS = """
SELECT name, current_setting(name) AS value, CASE
  WHEN pending_restart THEN 'a new value is waiting for a restart'
  WHEN sourcefile ~ '/postgresql.auto.conf$' THEN 'set with ALTER SYSTEM' END AS reason
FROM pg_settings WHERE name = ANY (%s) ORDER BY 1"""


def check_local_server(options: Mapping[str, Any]) -> list[Finding]:
    """Return the findings for the local server. See ARGUMENTS for the options. Raises OperationError."""
    options = {**{name: option.get("default") for name, option in ARGUMENTS.items()}, **options}
    with connect_local(options) as connection:
        findings = list(check_setting_drift(options["name"], options["parameters"], connection.query(SETTINGS)))
        ((directory, *sizes),) = connection.fetch_rows(WAL_LIMITS)
        # The sandbox of holdfast-metrics hides a data directory in /home.
        with contextlib.suppress(FileNotFoundError, PermissionError):
            findings += check_wal_retention_space(options["name"], shutil.disk_usage(directory).free, *sizes)
            findings += check_retained_data(options["name"], os.path.dirname(directory), UPGRADE_RECORD, time.time())
        if connection.fetch_value("SELECT pg_is_in_recovery()"):
            return findings
        if options["slots"]:
            findings += logical_slots.check_recreated_slots(connection, options["name"], options["slots"])
        logins = dict(connection.fetch_rows(LOGINS))
        databases = connection.fetch_column(DATABASES)
    findings += check_password_expiry(logins)
    findings += (finding for one in read_import_status(build_local_client(options)) for finding in check_import(one))
    if undeclared := sorted(logins.keys() - {*options["users"], *reserved_users.POSTGRESQL}):
        remedy = "Add the users to patroni_users, or declare them with `state: absent` to remove them."
        found = f"{_join_first_names(undeclared)} can log in"
        findings.append(Finding("undeclared_logins", "info", "PostgreSQL", found, "declared users", remedy))
    # A connection to the template would delay CREATE DATABASE.
    for database in (name for name in databases if name != "template1"):
        where = f"database {database}"
        try:
            with connect_local(options, database, statement_timeout="5s") as connection:
                findings += _check_table_health(connection, where)
        except SqlError as error:
            found = f"tables could not be inspected: {error.reason}"
            findings.append(
                Finding("unlogged_tables", "warning", where, found, "a successful query", "Rerun check.yml.")
            )
    return findings


def read_tuned_parameters(options: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the name, running value and reason of each tuned parameter. Raises OperationError."""
    try:
        record = json.loads(Path(TUNING_FILE).read_text(encoding="utf-8"))
    except FileNotFoundError as error:
        raise OperationError(f"{TUNING_FILE} is missing", "Run site.yml.") from error
    with connect_local(options) as connection:
        rows = connection.query(TUNED_PARAMETERS, list(record["reasons"]))
    profile = {
        "name": "patroni_workload",
        "value": record["workload"],
        "reason": "the tuning profile applied by site.yml",
    }
    return [profile, *({**row, "reason": row["reason"] or record["reasons"][row["name"]]} for row in rows)]


def check_setting_drift(
    member: str, parameters: Mapping[str, Any], rows: Sequence[Mapping[str, Any]]
) -> Iterator[Finding]:
    """Yield settings that differ from the declared value now or after a reload. `rows` is the result of SETTINGS."""
    declared = {name.lower(): value for name, value in parameters.items() if value is not None}
    for row in rows:
        name, setting = row["name"], SettingDefinition(row["name"], row["vartype"], row["unit"])
        in_file = row["boot_val"] if row["configured"] is None else row["configured"]
        expected, values = declared.get(name, in_file), []
        reset = f"Run ALTER SYSTEM RESET {name}; SELECT pg_reload_conf(); on {member}, or declare the value in patroni_parameters."
        if row["altered"] is not None:
            values.append((row["altered"], "ALTER SYSTEM", reset))
        elif str(row["sourcefile"]).endswith("/postgresql.auto.conf"):
            values.append((row["reset_val"], "ALTER SYSTEM, since reset", f"Reload or restart PostgreSQL on {member}."))
        elif name in declared:
            source = "the default" if row["configured"] is None else "Patroni's configuration"
            values.append((in_file, source, "Run site.yml to apply the value from the inventory."))
            # The server normalizes some string and enum values, and pending restarts have a separate rule.
            reloadable = row["context"] != "postmaster" and row["source"] in ("configuration file", "default")
            if reloadable and setting.kind not in ("string", "enum"):
                values.append(
                    (row["reset_val"], "an earlier configuration", f"Reload PostgreSQL on {member} and check its log.")
                )
        for value, source, remedy in values:
            if not name.startswith(IGNORED) and normalize_value(setting, value) != normalize_value(setting, expected):
                yield Finding(
                    "setting_drift", "warning", f"{member}, {name}", f"{value}, from {source}", str(expected), remedy
                )
                break


def check_wal_retention_space(member: str, free: int, wal_limit: int, slot_limit: int, used: int) -> Iterator[Finding]:
    """Yield a finding if a stalled slot would fill the WAL file system before it is invalidated. All sizes are in bytes.

    Only a checkpoint invalidates a slot, so up to max_wal_size can accumulate beyond max_slot_wal_keep_size.
    """
    if slot_limit < 0 or wal_limit + slot_limit - used > free:
        growth = "without limit" if slot_limit < 0 else f"by {format_size(wal_limit + slot_limit - used)}"
        found = f"a stalled replication slot lets pg_wal grow {growth}"
        remedy = "Expand the disk, or lower max_slot_wal_keep_size and max_wal_size in patroni_parameters."
        yield Finding("wal_retention_space", "warning", member, found, f"{format_size(free)}, the free space", remedy)


def check_retained_data(member: str, data_dir: str, upgrade_record: str, now: float) -> Iterator[Finding]:
    """Yield a finding for each kind of old data that has been kept for a rollback for too long. Raises OSError.

    The age is that of the inode change, because a restore renames the directory and leaves its modification time unchanged.
    """
    kept = {
        "restore_postgresql.yml with restore_action=cleanup": glob.glob(f"{glob.escape(data_dir)}.before-*"),
        "upgrade_postgresql.yml with upgrade_action=cleanup": [upgrade_record] if _is_upgraded(upgrade_record) else [],
    }
    for command, paths in kept.items():
        if ages := [age for path in paths if (age := (now - os.stat(path).st_ctime) // 86_400) >= RETAINED_DAYS]:
            found = f"old data has been kept for {max(ages):.0f} days"
            remedy = f"If you no longer need to roll back, run {command}."
            yield Finding("data_retained", "warning", member, found, f"less than {RETAINED_DAYS} days", remedy)


def _is_upgraded(record: str) -> bool:
    """Return whether an upgrade has finished. Its cleanup deletes the record, and operation_unfinished reports a damaged one."""
    try:
        return stages.has_reached_stage(json.loads(read_text(record) or "{}"), stages.DONE)
    except (ValueError, TypeError, KeyError):
        return False


def check_password_expiry(logins: Mapping[str, bool]) -> Iterator[Finding]:
    """Yield a finding if passwords expire soon. `logins` is the result of LOGINS."""
    # Operations create internal users with short-lived passwords.
    if names := sorted(name for name in logins.keys() - reserved_users.POSTGRESQL if logins[name]):
        found = f"passwords that expire within 30 days: {_join_first_names(names)}"
        remedy = "Set a later `expires` in patroni_users and run site.yml, or run ALTER ROLE ... VALID UNTIL for an undeclared user."
        yield Finding("password_expiry", "warning", "PostgreSQL", found, "a later expiration time", remedy)


def _check_table_health(connection: Connection, where: str) -> Iterator[Finding]:
    if names := [row["name"] for row in connection.query(UNLOGGED_TABLES)]:
        found = f"unlogged tables, which are emptied on every switchover or failover: {_join_first_names(names)}"
        remedy = "Run ALTER TABLE ... SET LOGGED if the data must survive a failover."
        yield Finding("unlogged_tables", "warning", where, found, "logged tables", remedy)
    if names := [row["name"] for row in connection.query(KEYLESS_TABLES)]:
        found = f"published tables on which UPDATE and DELETE fail: {_join_first_names(names)}"
        remedy = "Add a primary key, or set REPLICA IDENTITY FULL."
        yield Finding(
            "replica_identity", "warning", where, found, "a replica identity for every published table", remedy
        )
    sorted_objects = connection.query(COLLATED_OBJECTS)[0]["sorted"] if connection.query(HAS_OUTDATED) else []
    if names := [item["name"] for item in sorted_objects if item["outdated"]]:
        found = f"objects built with an earlier collation version: {_join_first_names(names)}"
        remedy = "REINDEX the affected objects, then refresh the collation version. See docs/runbooks/drift.md."
        yield Finding("collation_version", "warning", where, found, "the version of the installed library", remedy)


def _join_first_names(names: Sequence[str]) -> str:
    return ", ".join(names[:MAX_LISTED]) + (f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else "")
