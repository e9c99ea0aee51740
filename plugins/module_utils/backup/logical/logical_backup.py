# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Logical backups of PostgreSQL databases and roles, taken with pg_dump and pg_dumpall."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from typing import Any

from ...errors import OperationError
from ...host.progress.command import run_program
from ...patroni.cluster import PatroniMember
from ...postgresql.admin_session import IMPORT_NAME
from ...postgresql.client import SqlClient, build_tls_parameters
from ...postgresql.major_versions import Behavior
from ...postgresql.sql import TABLE_NAME, quote_literal
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from ..storage import clock, store
from ..storage import manifest as manifests
from ..storage.manifest import Manifest

ENGINE = "logical"
DUMP = "dump"
GLOBALS = "globals.sql"
SECTION_OPTIONS: dict[str, list[str]] = {"full": [], "schema": ["--schema-only"], "data": ["--data-only"]}
QUERY_SECONDS = 60
# Minimum free space for a first dump. Later dumps are estimated from the size of the previous one.
_MIN_FREE_BYTES = 64 << 20
_POSITION = """
SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END,
  current_setting('server_version_num'), pg_is_in_recovery()
"""


def run_dump_job(context: BackupContext, job: BackupJob) -> JobResult:
    """Create one backup per section and database, from the most suitable member. Raises OperationError."""
    sections, parallel = job.options.get("sections") or ["full", "globals"], job.options.get("parallel", 2)
    removed = store.remove_partial_backups(context.backup_dir, ENGINE)
    known = (backup.manifest for backup in store.list_backups(context.backup_dir, ENGINE) if backup.manifest)
    last_sizes = {(manifest.kind, manifest.extras.get("database", "")): manifest.bytes for manifest in known}
    candidates = contexts.rank_dump_sources(contexts.wait_for_leader(context, 60), job.options.get("source", "replica"))
    names = _list_databases(context, candidates, job.options.get("databases") or [])
    wanted = [(section, "") for section in sections if section == "globals"]
    wanted += [(section, name) for name in names for section in sections if section != "globals"]
    labels, size, errors = [], 0, []
    for section, name in wanted:
        needed = last_sizes.get((section, name), 0) * 6 // 5 + _MIN_FREE_BYTES
        try:
            contexts.require_free_space(
                os.path.join(context.backup_dir, ENGINE), needed, f"the {section} dump of {name or 'roles'}"
            )
            manifest = _dump_from_any_member(context, candidates, section, name, parallel)
        except OperationError as error:
            errors.append(str(error))
            continue
        labels.append(manifest.label)
        size += manifest.bytes
    if errors:
        raise OperationError("; ".join(errors) + (f" (created: {', '.join(labels)})" if labels else ""))
    swept = f"; removed {len(removed)} unfinished dump(s)" if removed else ""
    return JobResult(f"{len(labels)} dumps of {len(names)} databases{swept}", {ENGINE: labels}, size)


def _list_databases(context: BackupContext, candidates: Sequence[PatroniMember], wanted: Sequence[str]) -> list[str]:
    errors = []
    for member in candidates:
        try:
            existing = build_dump_client(context, member.host).fetch_column(
                # The database of an unfinished import is closed to everyone.
                f"SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname !~ '^{IMPORT_NAME}$' ORDER BY 1",
            )
        except OperationError as error:
            errors.append(str(error))
            continue
        missing = [name for name in wanted if name not in existing]
        if missing:
            raise OperationError(f"Unknown database {', '.join(missing)}. Choose from {', '.join(existing)}")
        return list(wanted) or existing
    raise OperationError(f"Cannot list the databases on any member: {'; '.join(errors) or 'no member is healthy'}")


def _dump_from_any_member(
    context: BackupContext, candidates: Sequence[PatroniMember], section: str, name: str, parallel: int
) -> Manifest:
    """Try each member in turn, because a replica may cancel a long dump or crash."""
    errors = []
    for member in candidates:
        try:
            return _create_dump(context, member, section, name, parallel)
        except OperationError as error:
            errors.append(f"{member.name}: {error}")
            if shutil.disk_usage(context.backup_dir).free < _MIN_FREE_BYTES // 2:
                break
    free = shutil.disk_usage(context.backup_dir).free >> 20
    raise OperationError(
        f"The {section} dump of {name or 'roles'} failed on every member ({free} MiB free in {context.backup_dir}): "
        f"{'; '.join(errors)}"
    )


def _create_dump(context: BackupContext, member: PatroniMember, section: str, name: str, parallel: int) -> Manifest:
    started = clock.get_utc_time()
    label = manifests.generate_backup_label(started, section, store.list_backup_directories(context.backup_dir, ENGINE))
    client = build_dump_client(context, member.host)
    with client.connect() as connection:
        ((lsn, version, replica),) = connection.fetch_rows(_POSITION)
    properties = read_database_properties(client, name) if name else {}
    # pg_dump silently skips the rows of unlogged tables on a replica.
    lacks_rows = name and section != "schema" and replica
    unlogged = client.fetch_column(UNLOGGED, name) if lacks_rows else []
    with store.stage_backup(context.backup_dir, ENGINE, label) as directory:
        if section == "globals":
            _dump_globals(context, client, directory)
        else:
            compress = "--compress=zstd:3" if Behavior.ZSTD_DUMPS.applies_to(int(version) // 10000) else "--compress=3"
            options = [*SECTION_OPTIONS[section], f"--jobs={parallel}", compress]
            dump_database(context, client, name, f"{directory}/{DUMP}", options)
            read_dump_listing(context, f"{directory}/{DUMP}")
        manifest = Manifest(
            engine=ENGINE,
            kind=section,
            cluster=context.cluster,
            label=label,
            set=context.set,
            start=manifests.format_timestamp(started),
            end=clock.format_current_time(),
            position={
                "lsn": lsn,
                "timeline": member.timeline,
                "replica": replica,
                "member": member.name,
            },
            versions={"postgresql": f"{int(version) // 10000}.{int(version) % 10000}"},
            files=store.build_manifest_files(directory),
            extras={"database": name, "properties": properties, "unlogged": unlogged} if name else {},
        )
        store.finish_backup(directory, manifest)
    return manifest


UNLOGGED = f"""
SELECT {TABLE_NAME} FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 1
"""
_PROPERTIES = """
SELECT json_build_object(
  'owner', pg_get_userbyid(datdba), 'encoding', pg_encoding_to_char(encoding), 'collate', datcollate, 'ctype', datctype,
  'provider', to_jsonb(d) ->> 'datlocprovider', 'locale', coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale'),
  'settings', (SELECT coalesce(json_agg(s), '[]') FROM pg_db_role_setting r, unnest(setconfig) s
               WHERE r.setdatabase = d.oid AND r.setrole = 0),
  'role_settings', (SELECT coalesce(json_agg(json_build_array(pg_get_userbyid(setrole), s)), '[]')
                    FROM pg_db_role_setting r, unnest(setconfig) s WHERE r.setdatabase = d.oid AND r.setrole <> 0),
  'connection_limit', datconnlimit, 'comment', shobj_description(d.oid, 'pg_database'),
  'tablespace', (SELECT spcname FROM pg_tablespace t WHERE t.oid = dattablespace),
  'grants', CASE WHEN datacl IS NOT NULL THEN (
    SELECT json_agg(json_build_object('to', CASE WHEN grantee <> 0 THEN pg_get_userbyid(grantee) ELSE '' END,
                                      'right', privilege_type, 'option', is_grantable))
    FROM aclexplode(datacl)) END)
FROM pg_database d WHERE datname = {name}
"""


def read_database_properties(client: SqlClient, name: str, through: str = "postgres") -> dict[str, Any]:
    """Return a database's owner, locale, settings and privileges, connecting to the database `through`. Raises OperationError."""
    return dict(client.fetch_value(_PROPERTIES.format(name=quote_literal(name)), through))


def _dump_globals(context: BackupContext, client: SqlClient, directory: str) -> None:
    run_program(
        [
            get_program_path(context, "pg_dumpall"),
            "--globals-only",
            f"--file={directory}/{GLOBALS}",
            *client.build_cli_arguments(),
        ],
        environment=client.environment,
        what="pg_dumpall",
    )


def dump_database(
    context: BackupContext, client: SqlClient, name: str, path: str, options: Sequence[str], *, what: str = "pg_dump"
) -> None:
    """Write a directory-format dump to path. `what` names the command in errors. Raises OperationError."""
    run_program(
        [
            get_program_path(context, "pg_dump"),
            "--format=directory",
            f"--file={path}",
            *options,
            *client.build_cli_arguments(name, client_encoding=None),
        ],
        environment=client.environment,
        what=what,
    )


def read_dump_listing(context: BackupContext, path: str) -> str:
    """Return the output of `pg_restore --list`. Raises OperationError if the dump is unreadable."""
    return run_program([get_program_path(context, "pg_restore"), "--list", path], what="pg_restore --list")


def get_program_path(context: BackupContext, name: str) -> str:
    """Return the path of a PostgreSQL executable."""
    return os.path.join(context.require_config_section("postgresql")["bin_dir"], name)


def build_dump_client(context: BackupContext, host: str) -> SqlClient:
    """Return a client that logs in to a member as the dump user."""
    postgresql = context.require_config_section("postgresql")
    parameters = {**build_tls_parameters(postgresql), "application_name": "holdfast-backup"}
    login = (postgresql["user"], postgresql["password"], parameters)
    return SqlClient(host, int(postgresql["port"]), *login, connect_timeout=10, timeout=QUERY_SECONDS)
