# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import an Akka.NET archive by staging it, comparing it with the journal, and inserting the new rows in batches."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from ..errors import OperationError
from ..postgresql.client import LOCK_NOT_AVAILABLE, UNIQUE_VIOLATION, Connection
from ..postgresql.sql import quote_identifier, quote_literal
from . import akka, akka_sync, encryption
from . import archive as archives
from .akka import JournalLayout
from .akka_export import build_last_ordering_query, read_journal_layout
from .archive import Archive, ArchivePart
from .database import EventStoreDatabase, translate_sql_error
from .import_target import (
    APPLICATION_NAME,
    BATCH,
    LOCK_SECONDS,
    MAX_LISTED,
    REFUSE,
    acquire_import_lock,
    copy_part_file,
    format_first_items,
)
from .marten_schema import find_missing_columns, format_columns


@dataclass(frozen=True)
class AkkaImportOptions:
    """Import options.

    ordering: `dense` renumbers events without gaps, and `keep` preserves the archived values.
    on_conflict: `refuse` or `skip` conflicting persistence IDs.
    batch: number of events per transaction.
    offsets: stored tag query offsets in ticks, keyed by reader name.
    identity: private key for an encrypted archive.
    """

    mapping: str
    schema: str = ""
    snapshot_schema: str = ""
    ordering: str = akka.DENSE
    on_conflict: str = REFUSE
    batch: int = BATCH
    offsets: Mapping[str, int] = field(default_factory=dict)
    identity: str = field(default="", repr=False)


@dataclass
class AkkaImportResult:
    """The result of an import or dry run.

    moved: whether tag query offsets differ from the source.
    holes: number of unused `ordering` values, which delay tag queries.
    lost: IDs whose snapshot is ahead of the journal.
    deleted: number of events and snapshots removed because they were deleted from the migration source.
    ahead: IDs left unchanged because they are ahead of the migration source.
    offsets: the `ordering` value after which each reader resumes.
    """

    inserted: int = 0
    present: int = 0
    snapshots: int = 0
    metadata: int = 0
    conflicts: list[str] = field(default_factory=list)
    moved: bool = False
    holes: int = 0
    lost: list[str] = field(default_factory=list)
    deleted: int = 0
    ahead: list[str] = field(default_factory=list)
    offsets: dict[str, int] = field(default_factory=dict)

    @property
    def changed(self) -> bool:
        """Whether the import changes the journal."""
        return bool(self.inserted or self.snapshots or self.metadata or self.deleted)


def import_archive(
    database: EventStoreDatabase, archive: Archive, directory: str, desired: AkkaImportOptions, *, check: bool = False
) -> AkkaImportResult:
    """Import an archive whose checksums have been verified, or do a dry run if `check` is set. Raises OperationError."""
    archives.require_importable_archive(archive, archives.AKKA)
    encryption.require_decryption_key(archive, directory, desired.identity)
    schemas = akka.choose_schema_names(desired.mapping, desired.schema, desired.snapshot_schema)
    with database.use_application_login(schemas, writes=True) as owner, owner.connect(APPLICATION_NAME) as session:
        journal = read_journal_layout(session, desired.mapping, desired.schema, desired.snapshot_schema)
        acquire_import_lock(session, journal.schema)
        _require_compatible_journal(journal, archive)
        return _merge_into_journal(_StagedArchive(session, journal, archive, directory, desired), check)


def _require_compatible_journal(journal: JournalLayout, archive: Archive) -> None:
    if archive.shape["mapping"] != journal.mapping:
        raise OperationError(
            f"Archive {archive.name} uses the {archive.shape['mapping']} mapping, but the journal uses {journal.mapping}. "
            "Nothing was written",
            "Use the same mapping as the archive. To create the tables, start an application with that mapping.",
        )
    missing = []
    for part in archive.parts:
        table = journal.tables.get(part.role)
        if part.role in akka_sync.TABLES:
            continue
        if table is None:
            missing += [f"table {part.table} is missing"] if part.rows else []
            continue
        missing += find_missing_columns(part.columns, table)
    if missing:
        raise OperationError(
            f"Schema {journal.schema} is incompatible with archive {archive.name}: {'; '.join(missing)}. Nothing was written",
            "Create the tables by starting an application with the same settings, then retry the import.",
        )


@dataclass(frozen=True)
class _StagedArchive:
    """An import in progress, with the archive staged in temporary tables for comparison."""

    session: Connection
    journal: JournalLayout
    archive: Archive
    directory: str
    desired: AkkaImportOptions

    @property
    def is_migration(self) -> bool:
        """Whether this is a migration archive, which summarizes every actor in the source."""
        return bool(self.archive.get_parts(akka_sync.ACTORS))

    def load_staging_tables(self) -> None:
        for part in self.archive.parts:
            table = self.journal.tables.get(part.role)
            if table is None and part.role not in akka_sync.TABLES:
                continue
            stage = _get_staging_table(part)
            listed = format_columns(part.columns)
            if self.session.fetch_value(f"SELECT to_regclass('pg_temp.{stage}') IS NULL"):
                self.session.execute(
                    f"CREATE TEMPORARY TABLE {stage} AS SELECT {listed} FROM {self.journal.qualify_table(table.name)} WITH NO DATA"
                    if table
                    else akka_sync.build_staging_table_sql(part.role)
                )
            if part.rows:
                copy_part_file(self.session, part, stage, self.directory, self.desired.identity)
        if self.session.fetch_value(f"SELECT to_regclass('pg_temp.{akka.STAGED_EVENTS}') IS NULL"):
            journal = self.journal.qualified_events
            self.session.execute(f"CREATE TEMPORARY TABLE {akka.STAGED_EVENTS} AS SELECT * FROM {journal} WITH NO DATA")
        self.session.execute(f"ANALYZE {akka.STAGED_EVENTS}")

    def skip_or_reject_conflicts(self, result: AkkaImportResult) -> None:
        for reason, query in akka.build_conflict_queries(self.journal).items():
            found = self.session.fetch_column(f"SELECT * FROM ({query}) q ORDER BY 1")
            if not found:
                continue
            if self.desired.on_conflict == REFUSE:
                raise OperationError(
                    f"Archive {self.archive.name} has conflicts: {reason}. Affected IDs: {format_first_items(found)}. "
                    "Nothing was written",
                    "Set on_conflict=skip to leave these IDs unchanged.",
                )
            staged = {
                _get_staging_table(part) for part in self.archive.get_parts("metadata", "snapshots", *akka_sync.TABLES)
            }
            for name in (akka.NEW_EVENTS, *sorted(staged)):
                self.session.execute(
                    f"DELETE FROM {name} WHERE persistence_id IN ({', '.join(map(quote_literal, found))})"
                )
            result.conflicts += [f"{name}: {reason}" for name in found]

    def count_missing_rows(self, role: str) -> int:
        return sum(
            self.session.fetch_int(f"SELECT count(*) FROM ({self.build_missing_rows_query(part)}) q")
            for part in self.archive.get_parts(role)
        )

    def build_missing_rows_query(self, part: ArchivePart) -> str:
        """Build a query for staged snapshot or metadata rows whose key is not in the target table."""
        table = self.journal.tables[part.role]
        same = " AND ".join(f"t.{quote_identifier(name)} = s.{quote_identifier(name)}" for name in table.key)
        listed = format_columns(part.columns, "s.")
        existing = f"SELECT 1 FROM {self.journal.qualify_table(table.name)} t WHERE {same}"
        return f"SELECT {listed} FROM {_get_staging_table(part)} s WHERE NOT EXISTS ({existing})"

    def assign_row_positions(self) -> bool:
        """Assign positions to the new rows, and return whether any `ordering` value will differ from the archive."""
        # A new table keeps each batch physically contiguous, whereas an UPDATE would scatter the rows.
        query = (
            akka_sync.build_row_numbering_query(self.journal) if self.is_migration else akka.build_row_numbering_query()
        )
        self.session.execute(f"CREATE TEMPORARY TABLE placed AS {query}")
        self.session.execute(f"DROP TABLE {akka.NEW_EVENTS}")
        self.session.execute(f"ALTER TABLE placed RENAME TO {akka.NEW_EVENTS}")
        self.session.execute(f"CREATE INDEX ON {akka.NEW_EVENTS} (place)")
        if self.desired.ordering == akka.KEEP:
            return False
        if self.is_migration:
            return self.session.fetch_value(f"SELECT EXISTS (SELECT 1 FROM {akka.NEW_EVENTS})")
        base = self.session.fetch_int(build_last_ordering_query(self.journal))
        return self.session.fetch_value(
            f"SELECT EXISTS (SELECT 1 FROM {akka.NEW_EVENTS} WHERE ordering <> place + {base})"
        )


def _get_staging_table(part: ArchivePart) -> str:
    return {"journal": akka.STAGED_EVENTS, "tags": akka.STAGED_TAGS}.get(part.role, f"stage_{part.role}")


def _merge_into_journal(staged: _StagedArchive, check: bool) -> AkkaImportResult:
    session, journal = staged.session, staged.journal
    staged.load_staging_tables()
    if staged.is_migration:
        _verify_staged_events(staged)
    session.execute(akka.build_new_events_table_sql(journal))
    result = AkkaImportResult()
    staged.skip_or_reject_conflicts(result)
    result.inserted = session.fetch_int(f"SELECT count(*) FROM {akka.NEW_EVENTS}")
    result.present = session.fetch_int(f"SELECT count(*) FROM {akka.STAGED_EVENTS}") - result.inserted
    result.snapshots = staged.count_missing_rows("snapshots")
    result.metadata = staged.count_missing_rows("metadata")
    result.moved = staged.assign_row_positions()
    if staged.desired.ordering == akka.KEEP:
        _require_free_ordering_ids(staged)
    if check:
        return result
    for first in range(1, result.inserted + 1, staged.desired.batch):
        _insert_batch(staged, first)
    session.execute("BEGIN")
    if staged.is_migration:
        _apply_source_deletions(staged, result)
    for role in ("metadata", "snapshots"):
        _insert_missing_rows(staged, role)
    _advance_sequence(staged)
    session.execute("COMMIT")
    result.holes = session.fetch_int(akka.build_gap_count_query(journal))
    result.lost = session.fetch_column(akka.build_snapshot_ahead_query(journal))
    offsets = staged.desired.offsets.items()
    result.offsets = {
        name: session.fetch_int(akka.build_time_to_offset_query(journal, int(ticks))) for name, ticks in offsets
    }
    return result


def _require_free_ordering_ids(staged: _StagedArchive) -> None:
    if staged.is_migration:
        raise OperationError(
            f"Archive {staged.archive.name} has no ordering values to preserve", "Retry the import with ordering=dense."
        )
    table = staged.journal.qualified_events
    taken = staged.session.fetch_rows(
        f"SELECT f.ordering FROM {akka.NEW_EVENTS} f JOIN {table} t USING (ordering) ORDER BY 1 LIMIT {MAX_LISTED}"
    )
    if taken:
        raise OperationError(
            f"The journal already uses ordering values from archive {staged.archive.name} ({', '.join(str(row[0]) for row in taken)}). "
            "Nothing was written",
            "Set ordering=dense to assign new values.",
        )


def _insert_batch(staged: _StagedArchive, first: int) -> None:
    session, journal = staged.session, staged.journal
    table = journal.qualified_events
    session.execute("BEGIN")
    session.execute(f"SET LOCAL lock_timeout = '{LOCK_SECONDS}s'")
    locked = (
        f"The import stopped between batches because another transaction held a lock on {table} for over {LOCK_SECONDS} s. "
        "The data imported so far is consistent. End that transaction, then retry the import."
    )
    written = f"An actor wrote to the journal while that actor's events were being imported from {staged.archive.name}"
    remedy = (
        "The current batch was rolled back, and earlier batches are intact. Stop the actors, then retry the import."
    )
    with translate_sql_error(LOCK_NOT_AVAILABLE, locked), translate_sql_error(UNIQUE_VIOLATION, written, remedy):
        session.execute(f"LOCK TABLE {table} IN SHARE ROW EXCLUSIVE MODE")
        if staged.desired.ordering == akka.DENSE:
            # A sequence that is behind the table would generate duplicate values.
            session.execute(
                f"SELECT setval({quote_literal(journal.sequence)}, m.n) FROM (SELECT max(ordering) AS n FROM {table}) m, "
                f"{journal.sequence} s WHERE m.n > s.last_value"
            )
        last = first + staged.desired.batch - 1
        session.execute(akka.build_batch_table_sql(journal, staged.desired.ordering, first, last))
        columns, tag_columns = _get_archived_columns(staged, "journal"), _get_archived_columns(staged, "tags")
        for statement in akka.build_batch_inserts(journal, columns, tag_columns):
            session.execute(statement)
    session.execute("COMMIT")


def _verify_staged_events(staged: _StagedArchive) -> None:
    """Verify the staged events against their checksums, and discard any since deleted from the source. Raises OperationError."""
    session, journal = staged.session, staged.journal
    session.execute(f"CREATE INDEX ON {akka.STAGED_EVENTS} (persistence_id, {journal.names.number})")
    session.execute(akka_sync.build_dedupe_events_sql(journal))
    if staged.archive.get_parts(akka_sync.CHECKSUMS):
        _reject_mismatched_actors(
            staged, akka_sync.build_checksum_mismatch_query(journal), "have archived events that differ from the source"
        )
    session.execute(akka_sync.build_discard_deleted_events_sql(journal))


def _apply_source_deletions(staged: _StagedArchive, result: AkkaImportResult) -> None:
    """Apply the source's deletions, and verify that every actor matches the source. Raises OperationError."""
    session, journal = staged.session, staged.journal
    newest = int(staged.archive.source["newest"])
    result.ahead = session.fetch_column(akka_sync.build_ahead_of_source_query(journal))
    session.execute(
        f"DELETE FROM stage_{akka_sync.ACTORS} a USING ({akka_sync.build_ahead_of_source_query(journal)}) m "
        "WHERE m.persistence_id = a.persistence_id"
    )
    if journal.tags is not None:
        session.execute(akka_sync.build_delete_tags_sql(journal, journal.tags, newest))
    for statement in (
        akka_sync.build_delete_events_sql(journal, newest),
        akka_sync.build_delete_snapshots_sql(journal, newest),
    ):
        result.deleted += _count_affected_rows(session, statement)
    for statement in akka_sync.build_placeholder_inserts(journal, newest):
        result.metadata += _count_affected_rows(session, statement)
    _reject_mismatched_actors(
        staged, akka_sync.build_event_mismatch_query(journal), "have journal events that differ from the source"
    )
    _reject_mismatched_actors(
        staged,
        akka_sync.build_count_mismatch_query(journal),
        "have different event counts in the source and the target",
    )


def _count_affected_rows(session: Connection, statement: str) -> int:
    """Run a statement and return the number of affected rows."""
    return session.fetch_int(f"WITH touched AS ({statement} RETURNING 1) SELECT count(*) FROM touched")


def _reject_mismatched_actors(staged: _StagedArchive, query: str, problem: str) -> None:
    found = staged.session.fetch_column(query)
    if found:
        raise OperationError(
            f"{len(found)} actors {problem}: {', '.join(found[:MAX_LISTED])}. The data imported so far is consistent",
            "If actors are still writing to the source, rerun the migration. Otherwise, compare these IDs in both journals.",
        )


def _insert_missing_rows(staged: _StagedArchive, role: str) -> None:
    for part in staged.archive.get_parts(role):
        table = staged.journal.tables[part.role]
        listed = format_columns(part.columns)
        staged.session.execute(
            f"INSERT INTO {staged.journal.qualify_table(table.name)} ({listed}) "
            f"{staged.build_missing_rows_query(part)} ON CONFLICT DO NOTHING"
        )


def _get_archived_columns(staged: _StagedArchive, role: str) -> Sequence[str]:
    return next((part.columns for part in staged.archive.get_parts(role)), ())


def _advance_sequence(staged: _StagedArchive) -> None:
    if staged.desired.ordering == akka.KEEP:
        highest = int(staged.archive.sequences.get("", 0))
        table = staged.journal.qualified_events
        staged.session.execute(
            f"SELECT setval({quote_literal(staged.journal.sequence)}, greatest({highest}, m.n, s.last_value)) "
            f"FROM (SELECT coalesce(max(ordering), 1) AS n FROM {table}) m, {staged.journal.sequence} s"
        )
