# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Record the names of all databases and relations in backup_dir. The upload job copies the file off site."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass

from ...errors import OperationError
from ...formatting import DAY, format_count
from ...host.files.content import create_directories, replace_file
from ...postgresql.client import SqlClient
from ...postgresql.sql import FIRST_USER_OID, TABLE_NAME
from ..logical import logical_backup
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from ..storage import clock, offsite, store
from . import names
from .names import NameRecord, Relation

# The WAL can be older than its retention by the interval between full backups.
SPARE_DAYS = 90
_DATABASES = "SELECT oid::bigint, datname, datallowconn FROM pg_database"
# Only some catalogs lack a relfilenode. pg_relation_filenode would cache every relation that it is called for.
_RELATIONS = f"""
SELECT c.oid::bigint, (CASE relfilenode WHEN 0 THEN pg_relation_filenode(c.oid) ELSE relfilenode END)::bigint,
  CASE WHEN nspname = 'pg_toast' THEN '{names.TOAST}' WHEN relkind = 'i' THEN '{names.INDEX}'
    WHEN relkind = 'r' AND c.oid >= {FIRST_USER_OID} AND nspname <> 'repack' THEN '{names.TABLE}' ELSE '{names.OTHER}' END,
  CASE relkind WHEN 'r' THEN {TABLE_NAME} ELSE '' END,
  coalesce((SELECT {TABLE_NAME} FROM pg_class r JOIN pg_namespace s ON s.oid = r.relnamespace
            WHERE c.relispartition AND c.relkind = 'r' AND r.oid = pg_partition_root(c.oid)), '')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'i', 'S', 't', 'm') AND relpersistence <> 't' AND NOT relisshared"""


@dataclass(frozen=True)
class NameHistory:
    """The records, and the Unix times of the recordings in ascending order."""

    records: Sequence[NameRecord] = ()
    times: Sequence[float] = ()


def run_recording_job(context: BackupContext, _job: BackupJob) -> JobResult:
    """Record the current names. Raises OperationError, OSError."""
    history, warnings = record_names(context)
    tables = sum(record.relation.kind == names.TABLE and not record.until for record in history.records)
    return JobResult(" ".join([f"recorded the names of {format_count(tables, 'table')}.", *warnings]).rstrip("."), {})


def record_names(context: BackupContext) -> tuple[NameHistory, list[str]]:
    """Add a recording, and return the history and any warnings. Raises OperationError if no member responds, and OSError."""
    with contexts.hold_host_lock(store.NAMES, 600, "recording of names"):
        history, warnings = load_history(context)
        seen, unreadable = _read_from_any_member(context)
        now = clock.get_utc_time().timestamp()
        repositories = context.require_config_section("pgbackrest")["repositories"]
        oldest = now - (SPARE_DAYS + max(one.get("retention_days", 0) for one in repositories)) * DAY
        records = names.update_records(history.records, seen, now, skipped=unreadable, oldest=oldest)
        times = [*(moment for moment in history.times if moment >= oldest), now]
        path = os.path.join(context.backup_dir, store.NAMES, store.NAMES_FILE)
        create_directories(os.path.dirname(path), 0o750)
        replace_file(path, json.dumps({"records": records, "times": times}), mode=0o640)
    return NameHistory(records, times), [*warnings, *unreadable.values()]


def load_history(context: BackupContext) -> tuple[NameHistory, list[str]]:
    """Return the history, which a new host fetches from an off-site target, and any warnings. Raises OSError."""
    directory, warnings = os.path.join(context.backup_dir, store.NAMES), []
    path = os.path.join(directory, store.NAMES_FILE)
    for target in offsite.load_targets(context):
        try:
            if not os.path.exists(path):
                target.download_directory(store.NAMES, directory)
        except OperationError as error:
            warnings.append(f"Cannot fetch the recorded names: {error}.")
    try:
        with open(path, encoding="utf-8") as file:
            content = json.load(file)
        records = [NameRecord(Relation(*relation), since, until) for relation, since, until in content["records"]]
        return NameHistory(records, content["times"]), warnings
    except FileNotFoundError:
        return NameHistory(), warnings
    except (ValueError, TypeError, KeyError) as error:
        os.replace(path, f"{path}.damaged")
        return NameHistory(), [f"The recorded names were unreadable ({error}), and were moved to {path}.damaged."]


def _read_from_any_member(context: BackupContext) -> tuple[list[Relation], dict[int, str]]:
    errors = []
    for member in contexts.rank_dump_sources(contexts.query_patroni_cluster(context)):
        try:
            return _read_relations(logical_backup.build_dump_client(context, member.host))
        except OperationError as error:
            errors.append(f"{member.name}: {error}")
    raise OperationError(f"Cannot read the table names on any member: {'; '.join(errors) or 'no member is healthy'}")


def _read_relations(client: SqlClient) -> tuple[list[Relation], dict[int, str]]:
    """Return the relations, and a warning for each database that cannot be read, by OID."""
    with client.connect() as connection:
        databases = connection.fetch_rows(_DATABASES)
    seen, unreadable = [], {}
    for database, name, is_open in databases:
        seen.append(Relation(database, 0, 0, names.DATABASE, name))
        try:
            if is_open:
                with client.connect(name) as connection:
                    seen += [Relation(database, *row) for row in connection.fetch_rows(_RELATIONS)]
        except OperationError as error:
            unreadable[database] = f"Cannot read the table names in database {name}: {error}."
    return seen, unreadable
