# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Write archives by exporting parts in parallel from a single snapshot. The manifest is written last."""

from __future__ import annotations

import contextlib
import datetime
import json
import os
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from ..backup.storage import clock, store
from ..backup.storage import manifest as manifests
from ..backup.storage.manifest import Manifest, ManifestFile
from ..errors import OperationError
from ..host.files.content import replace_file
from ..host.progress.progress_file import ProgressFile
from ..postgresql.client import Connection
from ..postgresql.sql import quote_identifier
from . import akka, compression, encryption, marten, ranges
from . import archive as archives
from .archive import Archive, ArchivePart
from .database import AS_LINES, EventStoreDatabase
from .marten import ExportTask
from .marten_schema import (
    TENANT_PARTITIONS,
    StoreLayout,
    Table,
    build_catalog_query,
    parse_store_layout,
    require_known_tables,
    serialize_store_layout,
)
from .ranges import EventFilter, SequenceRange
from .workers import run_workers

ENGINE = archives.ENGINE
STATE_FILE = "state.json"
APPLICATION_NAME = "holdfast-export"


@dataclass(frozen=True)
class ExportOptions:
    """Export options.

    name: archive name.
    format: `archive` or `jsonl`.
    documents: whether a full export includes projection and daemon tables.
    extra_tables: unrecognized tables to export in full.
    parallel: number of workers, or 0 to use choose_worker_count().
    rate: write limit in bytes per second, or 0 for no limit.
    level: zstd compression level.
    part: number of events per file.
    recipients: public keys for encryption.
    extra: additional options for other archive kinds.
    """

    name: str
    schema: str
    selection: EventFilter = field(default_factory=EventFilter)
    format: str = "archive"
    documents: bool = True
    extra_tables: tuple[str, ...] = ()
    parallel: int = 0
    rate: int = 0
    # Events are full of random IDs, so level 1 compresses them better than level 3, in half the time (docs/benchmarks/events.md).
    level: int = 1
    part: int = ranges.PART_EVENTS
    recipients: tuple[str, ...] = ()
    extra: Mapping[str, str] = field(default_factory=dict)

    @property
    def file_extension(self) -> str:
        """The extension of the archive's data files."""
        compressed = "jsonl.zst" if self.format == "jsonl" else "copy.zst"
        return compressed + (encryption.SUFFIX if self.recipients else "")


@dataclass(frozen=True)
class ArchiveDestination:
    """An archive destination. `set` is an optional backup set ID. `always_new` creates a new archive even if the name is in use."""

    backup_dir: str
    cluster: str = ""
    set: str = ""
    always_new: bool = False


@dataclass(frozen=True)
class PartialArchive:
    """The directory, label and start time of an archive being written."""

    path: str
    label: str
    start: datetime.datetime


@dataclass(frozen=True)
class ExportResult:
    """An export result. `is_new` is true if this run wrote the archive. `resumed` counts parts reused from an interrupted run."""

    label: str
    path: str
    archive: Archive
    bytes: int
    is_new: bool
    resumed: int = 0


def read_store_layout(session: Connection, schema: str) -> StoreLayout:
    """Read a store's layout from the catalog. Raises OperationError."""
    data = session.fetch_value(build_catalog_query(schema))
    tenants: dict[str, str] = {}
    if any(row["name"] == TENANT_PARTITIONS for row in data["tables"]):
        table = f"{quote_identifier(schema)}.{TENANT_PARTITIONS}"
        query = f"SELECT json_object_agg(partition_value, partition_suffix) FROM {table}"
        tenants = session.fetch_value(query) or {}
    return parse_store_layout(data, schema, tenants)


def find_archive_label(backup_dir: str, name: str) -> str:
    """Resolve a name or label to the label of the latest complete archive, or an empty string if none matches."""
    labels = store.list_backup_labels(backup_dir, ENGINE)
    if name in labels:
        return name
    return next((label for label in reversed(labels) if label.partition("-")[2] == name), "")


def require_archive_label(backup_dir: str, name: str) -> str:
    """Resolve an archive name or label to a label. Raises OperationError if none matches."""
    label = find_archive_label(backup_dir, name)
    if not label:
        known = ", ".join(store.list_backup_labels(backup_dir, ENGINE)[-5:]) or "none"
        raise OperationError(f"Archive {name} was not found in {backup_dir}/{ENGINE}. Most recent archives: {known}.")
    return label


def load_archive(backup_dir: str, label: str, deep: bool = True) -> tuple[Archive, str]:
    """Return an archive and its directory, verifying every file checksum if `deep` is set. Raises OperationError."""
    found = store.inspect_backup(backup_dir, ENGINE, label, deep=deep)
    if found.manifest is None or found.problems:
        raise OperationError(
            f"Archive {label} is damaged: {'; '.join(found.problems)}. Nothing was written. "
            "Download another copy with holdfast-backup fetch, or use a different archive."
        )
    with open(os.path.join(found.path, manifests.FILE_NAME), encoding="utf-8") as file:
        return archives.parse_archive(found.manifest, file.read()), found.path


def find_verified_archive(backup_dir: str, name: str) -> tuple[str, Archive, str]:
    """Find and verify an archive by name or label. Return its label, contents and directory. Raises OperationError."""
    with translate_os_errors(f"archive {name}"):
        label = require_archive_label(backup_dir, name)
        return label, *load_archive(backup_dir, label)


def serialize_export_options(options: ExportOptions, kind: str) -> dict[str, Any]:
    """Return the options that determine whether two exports are equivalent."""
    return {
        "kind": kind,
        "schema": options.schema,
        "encoding": archives.ENCODINGS[options.format],
        "selection": _serialize_event_filter(options.selection),
        "documents": options.documents,
        "carry": list(options.extra_tables),
        **({"recipients": list(options.recipients)} if options.recipients else {}),
        **options.extra,
    }


def parse_export_options(request: Mapping[str, Any]) -> tuple[str, ExportOptions]:
    """Parse module options or a request to holdfast-backup into an archive kind and export options. Raises OperationError."""
    kind = request.get("kind") or archives.MARTEN
    common = ExportOptions(
        name=archives.validate_archive_name(request.get("archive") or ""),
        schema=request.get("schema") or "events",
        parallel=int(request.get("parallel") or 0),
        rate=int(request.get("rate") or 0),
        level=request.get("level", ExportOptions.level),
        recipients=encryption.parse_age_recipients(request.get("recipients") or ()),
    )
    if kind == archives.AKKA:
        mapping = request.get("mapping") or "default"
        schema, snapshot_schema = akka.choose_schema_names(
            mapping, request.get("schema") or "", request.get("snapshot_schema") or ""
        )
        return kind, replace(common, schema=schema, extra={"mapping": mapping, "snapshot_schema": snapshot_schema})
    if kind != archives.MARTEN:
        raise OperationError(f"Unknown kind {kind!r}. Choose from {archives.MARTEN}, {archives.AKKA}.")
    archive_format = request.get("format") or "archive"
    if archive_format not in archives.ENCODINGS:
        raise OperationError(f"Unknown format {archive_format!r}. Choose from {', '.join(archives.ENCODINGS)}.")
    filters = {name: request[name] for name in ("since", "until", "tenants", "types", "archived") if request.get(name)}
    return kind, replace(
        common,
        selection=ranges.parse_event_filter(**filters),
        format=archive_format,
        documents=request.get("documents", True),
        extra_tables=tuple(request.get("carry") or ()),
    )


def _serialize_event_filter(selection: EventFilter) -> dict[str, Any]:
    return {**asdict(selection), "tenants": list(selection.tenants), "types": list(selection.types)}


def find_existing_archive(
    destination: ArchiveDestination, options: ExportOptions, kind: str, database: str
) -> ExportResult | None:
    """Return the complete archive to reuse, if any. Raises OperationError if the name is invalid or was used with different options."""
    archives.validate_archive_name(options.name)
    label = "" if destination.always_new else find_archive_label(destination.backup_dir, options.name)
    if not label:
        return None
    found, path = load_archive(destination.backup_dir, label, deep=False)
    here = {**serialize_export_options(options, kind), "database": database}
    existing = {**found.source.get("asked", {}), "database": found.source.get("database")}
    if here != existing:
        other = ", ".join(sorted(name for name in {*here, *existing} if here.get(name) != existing.get(name)))
        raise OperationError(
            f"Archive {options.name} already exists ({label}) with different options: {other}. Choose another name, or delete the archive."
        )
    return ExportResult(label, path, found, _measure_archive_size(path), is_new=False)


def _measure_archive_size(path: str) -> int:
    return sum(os.path.getsize(os.path.join(path, name)) for name in store.list_backup_files(path))


def export_store(
    database: EventStoreDatabase, destination: ArchiveDestination, options: ExportOptions, *, check: bool = False
) -> ExportResult | dict[str, Any]:
    """Export an event store, or return a preview if `check` is set. Raises OperationError."""
    if existing := find_existing_archive(destination, options, archives.MARTEN, database.name):
        return existing
    with (
        database.use_application_login([options.schema], writes=False) as owner,
        owner.connect(APPLICATION_NAME) as session,
    ):
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        layout = read_store_layout(session, options.schema)
        carried = require_known_tables(layout, options.extra_tables)
        _require_tenants_exist(session, layout, options.selection)
        planned, counted = _plan_sequence_ranges(session, layout, options)
        tasks = marten.plan_export_tasks(
            layout, options.selection, planned, documents=options.documents, extra_tables=carried
        )
        if options.format == "jsonl":
            tasks = [marten.convert_to_json_lines(task) for task in tasks]
        if check:
            return {"layout": serialize_store_layout(layout), "events": counted, "parts": [task.file for task in tasks]}
        partitions = {partition.tenant: partition for partition in marten.select_partitions(layout, options.selection)}
        metadata = {
            "kind": archives.MARTEN,
            "shape": serialize_store_layout(layout),
            "tables": serialize_table_schemas(layout.tables, tasks),
            "sequences": {
                tenant: session.fetch_int(marten.build_sequence_value_query(layout, partition))
                for tenant, partition in partitions.items()
            },
        }

        def is_unchanged(task: ExportTask, rows: int, oldest: int) -> bool:
            if task.role != "events":
                return False
            where = marten.build_range_conditions(options.selection, task.tenant, task.first, task.last)
            return has_same_rows(session, layout.qualify_table(partitions[task.tenant].table), where, rows, oldest)

        return ArchiveWriter(owner, destination, options, session, metadata, is_unchanged).write_archive(tasks)


def has_same_rows(session: Connection, table: str, where: Sequence[str], rows: int, oldest: int) -> bool:
    """Return whether exactly `rows` rows match, and all of them predate transaction `oldest`."""
    number, are_older = session.fetch_rows(ranges.build_rows_unchanged_query(table, where, oldest))[0]
    return int(number) == rows and are_older


def serialize_table_schemas(tables: Iterable[Table], tasks: Sequence[ExportTask]) -> dict[str, Any]:
    """Return the column types and primary key of each exported table, for the manifest."""
    taken = {task.table for task in tasks}
    return {
        table.name: {"columns": {column.name: column.type for column in table.columns}, "key": list(table.key)}
        for table in tables
        if table.name in taken
    }


def _require_tenants_exist(session: Connection, layout: StoreLayout, selection: EventFilter) -> None:
    if not selection.tenants:
        return
    if "tenant_id" not in layout.events.names or layout.tenancy != "conjoined":
        raise OperationError(f"The store in schema {layout.schema} is single-tenant. Remove the tenants option.")
    if layout.partitions == "tenants":
        known = [partition.tenant for partition in layout.event_partitions]
    else:
        table = layout.qualified_streams
        known = session.fetch_value(f"SELECT coalesce(json_agg(DISTINCT tenant_id), '[]') FROM {table}")
    absent = [name for name in selection.tenants if name not in known]
    if absent:
        raise OperationError(
            f"Unknown tenant {', '.join(absent)}. Available tenants: {', '.join(sorted(known)[:20]) or 'none'}."
        )


def _plan_sequence_ranges(
    session: Connection, layout: StoreLayout, options: ExportOptions
) -> tuple[list[SequenceRange], int]:
    bounds: list[tuple[int, int] | None] = []
    counts = []
    for partition in marten.select_partitions(layout, options.selection):
        query = marten.build_seq_id_range_query(layout, partition, options.selection)
        first, last, number = session.fetch_rows(query)[0]
        bounds.append(None if first is None else (first, last))
        counts.append(int(number) if number != -1 else int(last or 0) - int(first or 1) + 1)
    size = ranges.choose_events_per_file(sum(counts), options.part, options.parallel)
    return ranges.split_sequence_ranges(bounds, counts, size), sum(counts)


@dataclass(frozen=True)
class ArchiveWriter:
    """An export in progress.

    snapshot_session: the session that holds the snapshot.
    metadata: the archive's kind, shape, tables and sequences.
    is_unchanged: checks whether a task's rows are unchanged, given the row count and snapshot xmin of an earlier run.
    """

    database: EventStoreDatabase
    destination: ArchiveDestination
    options: ExportOptions
    snapshot_session: Connection
    metadata: Mapping[str, Any]
    is_unchanged: Callable[[ExportTask, int, int], bool]

    def write_archive(self, tasks: Sequence[ExportTask]) -> ExportResult:
        """Write the data files and then the manifest, resuming an interrupted run with the same options. Raises OperationError."""
        encryption.require_valid_recipients(self.options.recipients)
        source = _query_source_metadata(self.snapshot_session, self.database, self.options, self.metadata["kind"])
        partial = _open_partial_archive(self.destination.backup_dir, self.options, source)
        tasks_by_file = {f"{task.file}.{self.options.file_extension}": task for task in tasks}
        done = _delete_outdated_parts(partial.path, source, tasks_by_file, self.is_unchanged)
        kept = len(done)
        with ProgressFile("Exporting", unit="files", total=len(tasks), first=kept) as note:
            self._write_parts([task for task in tasks if task.file not in done], partial, source, done, note)
        parts, files = [], []
        for file, task in tasks_by_file.items():
            entry = done[task.file]
            parts.append(
                ArchivePart(
                    file, task.table, task.role, entry["rows"], task.columns, task.tenant, task.first, task.last
                )
            )
            files.append(ManifestFile(file, entry["bytes"], entry["sha256"]))
        totals = archives.count_rows_by_role(parts)
        archive = Archive(
            **self.metadata,
            name=self.options.name,
            encoding=archives.ENCODINGS[self.options.format],
            selection=_serialize_event_filter(self.options.selection),
            source=source,
            parts=tuple(parts),
            totals=totals,
            cut=totals.get("cuts", 0),
        )
        path = write_manifest(self.destination, partial, archive, tuple(files))
        return ExportResult(partial.label, path, archive, sum(file.bytes for file in files), is_new=True, resumed=kept)

    def _write_parts(
        self,
        tasks: Sequence[ExportTask],
        partial: PartialArchive,
        source: Mapping[str, Any],
        done: dict[str, dict[str, Any]],
        note: ProgressFile,
    ) -> None:
        """Write files in parallel, saving progress after each one. Reraises the first error once all workers have stopped."""
        snapshot = self.snapshot_session.fetch_value("SELECT pg_export_snapshot()")
        oldest = self.snapshot_session.fetch_int("SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint")
        state = {name: source[name] for name in ("asked", "system_identifier", "database")}
        lock = threading.Lock()
        workers = max(1, min(self.options.parallel or choose_worker_count(self.snapshot_session), len(tasks)))

        def write_assigned(assigned: Iterator[ExportTask]) -> None:
            copy_options = AS_LINES if self.options.format == "jsonl" else ""
            with self.database.open_copy_session(snapshot, APPLICATION_NAME, copy_options) as copy:
                for task in assigned:
                    entry = {**self._write_part(copy, task, partial.path, workers), "oldest": oldest}
                    with lock:
                        done[task.file] = entry
                        note.publish(len(done))
                        text = json.dumps({**state, "done": done})
                        replace_file(os.path.join(partial.path, STATE_FILE), text, mode=0o640)

        run_workers(tasks, workers, write_assigned)

    def _write_part(
        self, copy: Callable[[str, int], int], task: ExportTask, directory: str, workers: int
    ) -> dict[str, Any]:
        written, rows = compression.write_compressed_file(
            os.path.join(directory, f"{task.file}.{self.options.file_extension}"),
            lambda descriptor: copy(task.query, descriptor),
            self.options.level,
            self.options.rate / workers,
            self.options.recipients,
        )
        return {"rows": rows, "bytes": written.bytes, "sha256": written.sha256, "query": task.query}


def choose_worker_count(session: Connection) -> int:
    """Return the default worker count. A primary with other clients in the database gets one worker, to leave a CPU free."""
    in_use = session.fetch_value(
        "SELECT NOT pg_is_in_recovery() AND EXISTS (SELECT 1 FROM pg_stat_activity WHERE datname = current_database() "
        "AND usesysid IS NOT NULL AND application_name NOT LIKE 'holdfast%')"
    )
    return 1 if in_use else ranges.WORKERS


def _query_source_metadata(
    session: Connection, database: EventStoreDatabase, options: ExportOptions, kind: str
) -> dict[str, Any]:
    server = session.fetch_value(
        "SELECT json_build_object('server_version', current_setting('server_version_num')::int, "
        "'system_identifier', (SELECT system_identifier::text FROM pg_control_system()), "
        "'encoding', current_setting('server_encoding'), "
        "'lsn', (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END)::text, "
        "'snapshot', pg_current_snapshot()::text, 'time', now())"
    )
    return {
        **server,
        "database": database.name,
        "host": database.client.host,
        "asked": serialize_export_options(options, kind),
    }


def _open_partial_archive(backup_dir: str, options: ExportOptions, source: Mapping[str, Any]) -> PartialArchive:
    """Return the partial archive of an interrupted run with the same options, or start a new one."""
    for path, label in list_named_archives(backup_dir, options.name):
        if path.endswith(manifests.PARTIAL):
            if load_resume_state(path).get("asked") == source["asked"]:
                return PartialArchive(path, label, clock.get_utc_time())
            shutil.rmtree(path)
    return create_partial_archive(backup_dir, options.name)


def list_named_archives(backup_dir: str, name: str) -> list[tuple[str, str]]:
    """Return the path and label of each complete or partial archive with this name."""
    return [
        (os.path.join(backup_dir, ENGINE, directory), label)
        for directory in store.list_backup_directories(backup_dir, ENGINE)
        if (label := directory.removesuffix(manifests.PARTIAL)).partition("-")[2] == name
    ]


def create_partial_archive(backup_dir: str, name: str) -> PartialArchive:
    """Create the directory of a new archive."""
    now = clock.get_utc_time()
    label = manifests.generate_backup_label(now, name, store.list_backup_directories(backup_dir, ENGINE))
    return PartialArchive(store.create_partial_backup_dir(backup_dir, ENGINE, label), label, now)


def load_resume_state(partial: str) -> dict[str, Any]:
    """Return the progress that an interrupted run saved, or an empty dict."""
    try:
        with open(os.path.join(partial, STATE_FILE), encoding="utf-8") as file:
            return json.load(file)
    except (OSError, ValueError):
        return {}


def _delete_outdated_parts(
    partial: str,
    source: Mapping[str, Any],
    known: Mapping[str, ExportTask],
    is_unchanged: Callable[[ExportTask, int, int], bool],
) -> dict[str, dict[str, Any]]:
    """Return the files from an interrupted run that are intact and up to date, and delete the rest."""
    state = load_resume_state(partial)
    same = all(state.get(name) == source[name] for name in ("asked", "system_identifier", "database"))
    done: dict[str, dict[str, Any]] = {}
    for name in list(store.list_backup_files(partial)):
        path = os.path.join(partial, name)
        task = known.get(name)
        entry = state.get("done", {}).get(task.file) if task and same else None
        if (
            task
            and entry
            and entry["query"] == task.query
            and _is_file_intact(path, entry)
            and is_unchanged(task, entry["rows"], entry["oldest"])
        ):
            done[task.file] = entry
        else:
            os.unlink(path)
    return done


def _is_file_intact(path: str, entry: Mapping[str, Any]) -> bool:
    return os.path.getsize(path) == entry["bytes"] and store.hash_file(path) == entry["sha256"]


def write_manifest(
    destination: ArchiveDestination, partial: PartialArchive, archive: Archive, files: tuple[ManifestFile, ...]
) -> str:
    """Write the manifest once all data files are complete, and return the archive's final path."""
    server = archive.source.get("server_version")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(os.path.join(partial.path, STATE_FILE))
    plain = Manifest(
        engine=ENGINE,
        kind=archive.kind if archive.encoding == archives.COPY_TEXT else "jsonl",
        cluster=destination.cluster,
        label=partial.label,
        set=destination.set,
        start=manifests.format_timestamp(partial.start),
        end=clock.format_current_time(),
        position={name: archive.source[name] for name in ("lsn", "snapshot") if name in archive.source},
        versions={"postgresql": f"{server // 10000}.{server % 10000}"} if server else {},
        files=files,
        extras={**archives.to_manifest_section(archive), "database": archive.source["database"]},
    )
    text = manifests.serialize_manifest(plain)
    extras = {**plain.extras, **archives.add_checksum(text)}
    return store.finish_backup(partial.path, replace(plain, extras=extras))


def serialize_export_result(result: ExportResult) -> dict[str, Any]:
    """Convert an export result to a dict."""
    archive = result.archive
    return {
        "archive": archive.name,
        "label": result.label,
        "path": result.path,
        "bytes": result.bytes,
        "totals": dict(archive.totals),
        "partial_streams": archive.cut,
        "resumed_parts": result.resumed,
        "layout": dict(archive.shape),
    }


@contextlib.contextmanager
def translate_os_errors(prefix: str) -> Iterator[None]:
    """Convert an OSError to an OperationError prefixed with `prefix`."""
    try:
        yield
    except OSError as error:
        raise OperationError(f"{prefix}: {error}") from error
