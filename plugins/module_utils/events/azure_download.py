# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Download the Azure events and snapshots that are missing from PostgreSQL into an archive for later import.

Each run extends the previous run's archive, whether complete or interrupted, so no event is read twice. The archive ends with a summary
of every actor in the account, which the importer uses to reconcile the journal.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, astuple, dataclass, field
from typing import Any

from ..backup.storage import clock, store
from ..backup.storage import manifest as manifests
from ..backup.storage.manifest import ManifestFile
from ..errors import OperationError
from ..host.files.content import replace_file
from . import akka, akka_sync, azure_format, compression, export
from . import archive as archives
from .archive import Archive, ArchivePart
from .azure_account import PAGE_SIZE, AccountSettings, JournalRow, StorageAccount
from .azure_format import ChecksumAccumulator, EventChecksum, JournalEvent, PartitionQuery, SnapshotBlob, TableSummary
from .export import STATE_FILE, ArchiveDestination, PartialArchive

PART_EVENTS = 50_000
LEVEL = 3
# Number of concurrent requests.
REQUESTS = 8
# The column order must match the rows written below.
COLUMNS = {
    "default": (*akka.NAMES["default"].required_columns, "writer_uuid"),
    "postgresql": akka.NAMES["postgresql"].required_columns,
}
TAG_COLUMNS = ("ordering_id", "tag", "sequence_nr", "persistence_id")


@dataclass(frozen=True)
class DownloadOptions:
    """Download options.

    name: archive name.
    mapping: table mapping of the target journal.
    blobs: path prefix of the snapshots in the container.
    accept_adapters: whether event adapter manifests may be discarded.
    part: number of events per file.
    """

    name: str
    mapping: str
    account: AccountSettings
    blobs: str = ""
    accept_adapters: bool = False
    part: int = PART_EVENTS

    @property
    def source_settings(self) -> dict[str, str]:
        """The settings that must match for two archives to belong to the same journal."""
        return {
            "mapping": self.mapping,
            "table": self.account.table,
            "container": self.account.container,
            "blobs": self.blobs,
        }


@dataclass(frozen=True)
class ImportedActorProgress:
    """The data already in PostgreSQL: each actor's last sequence number, and its snapshot times in ticks by sequence number."""

    events: Mapping[str, int] = field(default_factory=dict)
    snapshots: Mapping[str, Mapping[str, int]] = field(default_factory=dict)

    def has_snapshot(self, blob: SnapshotBlob) -> bool:
        """Return whether PostgreSQL already has this version of the snapshot."""
        return self.snapshots.get(blob.persistence_id, {}).get(str(blob.number)) == blob.ticks


@dataclass
class _ArchiveWriter:
    """The archive being written."""

    options: DownloadOptions
    path: str
    label: str
    parts: list[ArchivePart] = field(default_factory=list)
    files: list[ManifestFile] = field(default_factory=list)

    def count_rows(self, role: str) -> int:
        """Return the row count for a role."""
        return sum(part.rows for part in self.parts if part.role == role)

    def read_checksums(self) -> list[EventChecksum]:
        """Read the event checksums recorded so far."""
        found = []
        for part in self.parts:
            if part.role != "proofs":
                continue
            path = os.path.join(self.path, part.file)
            with compression.open_decompressed_file(path) as descriptor, open(descriptor, "rb", closefd=False) as file:
                found += [
                    EventChecksum(a, int(b), int(c), int(d), e) for a, b, c, d, e in azure_format.decode_copy_rows(file)
                ]
        return found

    def reopen_as_partial(self) -> None:
        """Mark the archive as partial and delete any incomplete files."""
        if not manifests.is_partial_backup_name(os.path.basename(self.path)):
            os.rename(self.path, self.path + manifests.PARTIAL)
            self.path += manifests.PARTIAL
        self.save_progress()
        complete = {STATE_FILE, *(file.path for file in self.files)}
        for name in [*store.list_backup_files(self.path), manifests.FILE_NAME]:
            if name not in complete:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(os.path.join(self.path, name))

    def write_part(self, role: str, table: str, columns: Sequence[str], rows: Iterable[bytes]) -> None:
        """Write rows to a new part."""
        number = sum(part.role == role for part in self.parts) + 1
        name = f"{role}-{number:06}.copy.zst"
        written, count = compression.write_compressed_file(
            os.path.join(self.path, name), lambda descriptor: _write_rows(rows, descriptor), LEVEL
        )
        self.parts.append(ArchivePart(name, table, role, count, tuple(columns)))
        self.files.append(written)

    def write_sync_part(self, table: str, rows: Iterable[bytes]) -> None:
        """Write rows of one of the akka_sync.TABLES to a new part."""
        self.write_part(table, table, tuple(akka_sync.TABLES[table]), rows)

    def save_progress(self) -> None:
        """Record the completed parts so that an interrupted run can be resumed."""
        state = {
            "asked": self.options.source_settings,
            "parts": [asdict(part) for part in self.parts],
            "files": [asdict(file) for file in self.files],
        }
        replace_file(os.path.join(self.path, STATE_FILE), json.dumps(state), mode=0o600)

    def write_manifest(self, newest: int) -> None:
        """Finalize the archive. `newest` is the time of the latest event or snapshot in Azure, in ticks."""
        schema, snapshot_schema = akka.choose_schema_names(self.options.mapping)
        archive = Archive(
            kind=archives.AKKA,
            name=self.options.name,
            encoding=archives.COPY_TEXT,
            shape={
                "mapping": self.options.mapping,
                "schema": schema,
                "snapshot_schema": snapshot_schema,
            },
            selection={},
            source={
                "asked": self.options.source_settings,
                "database": "",
                "time": clock.format_current_time(),
                "newest": newest,
            },
            parts=tuple(self.parts),
            totals=archives.count_rows_by_role(self.parts),
        )
        partial = PartialArchive(self.path, self.label, clock.get_utc_time())
        self.path = export.write_manifest(ArchiveDestination(""), partial, archive, tuple(self.files))


def _write_rows(rows: Iterable[bytes], descriptor: int) -> int:
    count = 0
    with open(descriptor, "wb", buffering=1 << 18, closefd=False) as file:
        for row in rows:
            file.write(row)
            count += 1
    return count


def find_previous_archive(directory: str, options: DownloadOptions) -> _ArchiveWriter | None:
    """Return the previous run's archive, if any, keeping only its event parts. Raises OperationError."""
    found = None
    for path, label in export.list_named_archives(directory, options.name):
        found = _load_previous_archive(path, label, options) or found
    return found


def _load_previous_archive(path: str, label: str, options: DownloadOptions) -> _ArchiveWriter | None:
    state = _load_download_state(path)
    if not state:
        return None
    if state["asked"] != options.source_settings:
        raise OperationError(
            f"{path} already contains unimported events from a different table or mapping",
            "Import or delete the existing archive, or choose another archive name.",
        )
    parts = [ArchivePart(**{**part, "columns": tuple(part["columns"])}) for part in state["parts"]]
    parts = [part for part in parts if part.role in ("journal", "tags", "proofs")]
    files = {file["path"]: ManifestFile(**file) for file in state["files"]}
    for part in parts:
        if store.hash_file(os.path.join(path, part.file)) != files[part.file].sha256:
            return None
    return _ArchiveWriter(options, path, label, parts, [files[part.file] for part in parts])


def _load_download_state(path: str) -> dict[str, Any]:
    """Load the state file of an interrupted run, or derive the state from a completed run's manifest."""
    if state := export.load_resume_state(path):
        return state
    with contextlib.suppress(OSError, ValueError, KeyError):
        with open(os.path.join(path, manifests.FILE_NAME), encoding="utf-8") as file:
            manifest = json.load(file)
        return {
            "asked": manifest["archive"]["source"]["asked"],
            "parts": manifest["archive"]["parts"],
            "files": manifest["files"],
        }
    return {}


def _open_archive(directory: str, options: DownloadOptions) -> _ArchiveWriter:
    """Reopen the existing archive or start a new one. Raises OperationError."""
    writer = find_previous_archive(directory, options)
    for path, _label in export.list_named_archives(directory, options.name):
        if writer is None or path != writer.path:
            shutil.rmtree(path)
    if writer is None:
        partial = export.create_partial_archive(directory, options.name)
        writer = _ArchiveWriter(options, partial.path, partial.label)
    writer.reopen_as_partial()
    return writer


def preview_download(
    account: StorageAccount, directory: str, options: DownloadOptions, imported: ImportedActorProgress
) -> dict[str, Any]:
    """Preview a download by reading keys only. Raises OperationError."""
    writer = find_previous_archive(directory, options)
    checksums = writer.read_checksums() if writer else []
    blobs = _list_snapshots(account, options)
    summary = _scan_row_keys(account, imported)
    reached = azure_format.compute_resume_seq_numbers(imported.events, checksums, summary)
    return {
        "events": (writer.count_rows("journal") if writer else 0)
        + sum(
            actor.last - max(reached.get(name, 0), actor.first - 1)
            for name, actor in summary.actors.items()
            if actor.last > reached.get(name, 0)
        ),
        "snapshots": sum(not imported.has_snapshot(blob) for blob in blobs),
        **_summarize_azure_journal(summary, blobs, _PersistenceIdMap(imported, blobs, checksums)),
    }


def download_journal(
    account: StorageAccount, directory: str, options: DownloadOptions, imported: ImportedActorProgress
) -> dict[str, Any]:
    """Download the missing data into an archive, and return its label, path and a summary. Raises OperationError."""
    writer = _open_archive(directory, options)
    checksums = writer.read_checksums()
    # List snapshots before reading events, so that no snapshot is ahead of the events.
    blobs = _list_snapshots(account, options)
    summary, reached = TableSummary(), {}
    if imported.events or checksums:
        summary = _scan_row_keys(account, imported)
        reached = azure_format.compute_resume_seq_numbers(imported.events, checksums, summary)
        rows = _read_rows(account, azure_format.plan_partition_queries(summary, reached))
    else:
        rows = account.read_rows(azure_format.build_key_range_filters())
    names = _PersistenceIdMap(imported, blobs, checksums)
    _EventConverter(options, summary, reached, names).write_event_parts(writer, rows)
    blobs = _download_snapshots(account, writer, blobs, imported)
    actors = (
        azure_format.encode_copy_row([names[key], one.first, one.last, one.events, one.highest])
        for key, one in summary.actors.items()
    )
    kept = (azure_format.encode_copy_row([blob.persistence_id, blob.number, blob.ticks]) for blob in blobs)
    writer.write_sync_part(akka_sync.ACTORS, actors)
    writer.write_sync_part(akka_sync.RETAINED, kept)
    writer.write_manifest(max([summary.newest, *(blob.ticks for blob in blobs)]))
    return {
        "label": writer.label,
        "path": writer.path,
        "events": writer.count_rows("journal"),
        "snapshots": writer.count_rows("snapshots"),
        **_summarize_azure_journal(summary, blobs, names),
    }


def _scan_row_keys(account: StorageAccount, imported: ImportedActorProgress) -> TableSummary:
    """Scan all keys, querying several ranges in parallel."""

    def scan(text: str) -> TableSummary:
        seen = TableSummary()
        for row in account.read_row_keys([text]):
            seen.add_row(row.partition, row.key, row.highest, row.ticks, row.tags)
        return seen

    summary = TableSummary()
    with ThreadPoolExecutor(REQUESTS) as pool:
        for seen in pool.map(
            scan, azure_format.build_key_range_filters(map(azure_format.to_partition_key, imported.events), REQUESTS)
        ):
            summary.merge(seen)
    return summary


def _read_rows(account: StorageAccount, reads: Sequence[PartitionQuery]) -> Iterator[JournalRow]:
    """Yield rows in order, fetching small reads in parallel and streaming large ones."""
    with ThreadPoolExecutor(REQUESTS) as pool:
        for is_small, group in itertools.groupby(reads, lambda one: one.events <= PAGE_SIZE):
            if not is_small:
                yield from account.read_rows(one.odata_filter for one in group)
            while batch := list(itertools.islice(group, REQUESTS)):
                for rows in pool.map(lambda one: list(account.read_rows([one.odata_filter])), batch):
                    yield from rows


def _list_snapshots(account: StorageAccount, options: DownloadOptions) -> list[SnapshotBlob]:
    prefix = f"{options.blobs.strip('/')}/snapshot-".lstrip("/")
    found = (
        azure_format.parse_snapshot_blob(name, options.blobs, metadata) for name, metadata in account.list_blobs(prefix)
    )
    return [blob for blob in found if blob is not None]


class _PersistenceIdMap(dict[str, str]):
    """Persistence IDs by partition, taken from envelopes or blob names. The ID of any other partition is guessed."""

    def __init__(
        self, imported: ImportedActorProgress, blobs: Iterable[SnapshotBlob], checksums: Iterable[EventChecksum]
    ) -> None:
        ids = [*imported.events, *(blob.persistence_id for blob in blobs), *(one.persistence_id for one in checksums)]
        super().__init__((azure_format.to_partition_key(name), name) for name in ids)

    def __missing__(self, partition: str) -> str:
        return azure_format.guess_persistence_id(partition)


def _summarize_azure_journal(
    summary: TableSummary, blobs: Sequence[SnapshotBlob], names: _PersistenceIdMap
) -> dict[str, Any]:
    ids = [names[partition] for partition in summary.actors]
    return {
        "actors": len(ids),
        "foreign_snapshots": azure_format.find_snapshot_id_collisions(ids, blobs),
        "half_written": sorted(names[partition] for partition in summary.half_written),
        "left_behind": summary.unrecognized,
    }


@dataclass(frozen=True)
class _EventConverter:
    """Converts Azure table rows to archive files."""

    options: DownloadOptions
    summary: TableSummary
    reached: Mapping[str, int]
    names: _PersistenceIdMap

    def write_event_parts(self, writer: _ArchiveWriter, rows: Iterator[JournalRow]) -> None:
        """Write the journal, tag and checksum files for each part."""
        mapping = self.options.mapping
        events = self._decode_new_events(rows)
        for first in events:
            accumulator = ChecksumAccumulator()
            tags: list[bytes] = []
            part = itertools.chain([first], itertools.islice(events, self.options.part - 1))
            lines = self._encode_events(part, writer.count_rows("journal"), accumulator, tags)
            writer.write_part("journal", akka.NAMES[mapping].journal, COLUMNS[mapping], lines)
            if mapping == "default":
                writer.write_part("tags", "tags", TAG_COLUMNS, tags)
            checksums = (azure_format.encode_copy_row(astuple(one)) for one in accumulator.get_checksums())
            writer.write_sync_part(akka_sync.CHECKSUMS, checksums)
            writer.save_progress()

    def _decode_new_events(self, rows: Iterator[JournalRow]) -> Iterator[tuple[JournalEvent, JournalRow]]:
        for row in rows:
            self.summary.add_row(row.partition, row.key, row.highest, row.ticks, row.tags)
            number = azure_format.parse_sequence_number(row.key)
            if number <= self.reached.get(row.partition, 0):
                continue
            try:
                event = azure_format.decode_event(row.payload)
            except (OperationError, UnicodeDecodeError) as error:
                raise OperationError(
                    f"Cannot decode row {row.key} of {row.partition}: {error}", "Check the journal table name."
                ) from error
            adapter = event.adapter or row.adapter
            if adapter and not self.options.accept_adapters:
                raise OperationError(
                    f"Event {number} of {event.persistence_id} has the event adapter manifest {adapter}, which a "
                    "PostgreSQL journal cannot store",
                    "If the adapter can read events without a manifest, enable accept_adapters to discard the manifests.",
                )
            self.names[row.partition] = event.persistence_id
            yield event, row

    def _encode_events(
        self,
        events: Iterable[tuple[JournalEvent, JournalRow]],
        before: int,
        accumulator: ChecksumAccumulator,
        tags: list[bytes],
    ) -> Iterator[bytes]:
        for position, (event, row) in enumerate(events, before + 1):
            accumulator.add_event(event)
            event_tags = azure_format.parse_tags(row.tags)
            ticks = row.ticks or event.ticks
            head = (position, ticks, False, event.persistence_id, event.number, event.content.data)
            if self.options.mapping == "default":
                tags += [
                    azure_format.encode_copy_row([position, tag, event.number, event.persistence_id])
                    for tag in event_tags
                ]
                yield azure_format.encode_copy_row(
                    [*head, event.content.manifest, event.content.serializer, event.writer]
                )
            else:
                listed = f";{';'.join(event_tags)};" if event_tags else ""
                yield azure_format.encode_copy_row([*head, listed, event.content.manifest, event.content.serializer])


def _download_snapshots(
    account: StorageAccount, writer: _ArchiveWriter, blobs: Sequence[SnapshotBlob], imported: ImportedActorProgress
) -> list[SnapshotBlob]:
    """Archive the snapshots missing from PostgreSQL, and return the blobs that still exist."""
    gone: set[str] = set()

    def download_rows(pool: ThreadPoolExecutor) -> Iterator[bytes]:
        missing = iter([blob for blob in blobs if not imported.has_snapshot(blob)])
        while batch := list(itertools.islice(missing, REQUESTS)):
            for blob, data in zip(batch, pool.map(lambda one: account.download_blob(one.name), batch), strict=True):
                if data is None:
                    gone.add(blob.name)
                    continue
                content = azure_format.decode_payload(data)
                yield azure_format.encode_copy_row(
                    [blob.persistence_id, blob.number, blob.ticks, content.data, content.manifest, content.serializer]
                )

    names = akka.NAMES[writer.options.mapping]
    with ThreadPoolExecutor(REQUESTS) as pool:
        writer.write_part("snapshots", names.snapshots, names.snapshot_columns, download_rows(pool))
    return [blob for blob in blobs if blob.name not in gone]
