# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run pg_waldump on the WAL of the current timeline and its ancestors, from the archive and else from the members."""

from __future__ import annotations

import collections
import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Generator, Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from ...errors import OperationError
from ...formatting import shorten_error
from ...host.files.privileges import run_as_user
from ...host.process import ChildProcess, require_pipe
from ...pgbackrest import repository, timelines
from ...pgbackrest.catalog import UNREADABLE
from ...pgbackrest.timelines import SEGMENT_BYTES
from ...postgresql.client import SqlClient
from ...postgresql.sql import quote_literal
from ..logical import logical_backup
from ..physical import physical_backup, recoverability
from ..physical.temporary_instance import USER
from ..scheduling import context as contexts
from ..scheduling.context import BackupContext
from ..storage import service_user

PARALLEL_FETCHES = 4
CHUNK_BYTES = 1 << 20
# SizeOfXLogLongPHD. A segment that is no longer than this has no record yet.
_HEADER_BYTES = 40
# archive-get works only with a data directory. Debian's zstd also reads gzip and LZ4, and passes uncompressed files through.
_FETCH = 'set -o pipefail; pgbackrest --stanza="$1" --repo="$2" --log-level-console=off repo-get "$3" | $4 -dcf > "$5"'
_POSITION = """
SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0',
  CASE WHEN NOT pg_is_in_recovery() THEN pg_walfile_name(pg_current_wal_flush_lsn()) END"""
# pg_waldump reads the segment size from any file that is named like a segment.
_PARTIAL = ".download"
_LSN = re.compile(r"lsn: (\w+/\w+),")


class MemberWal(NamedTuple):
    """A running member, the position up to which it has WAL, and its timeline."""

    client: SqlClient
    position: int
    timeline: int


class WalHistory:
    """The WAL that leads to the primary's current position, or without a primary to the end of the archive.

    first and last are segment numbers, and first_archived is the Unix time of the first. warnings grows with the segments that
    could not be read. Raises OperationError.
    """

    def __init__(self, context: BackupContext) -> None:
        self._context, self.warnings = context, list[str]()
        self._members = self._find_members()
        catalog = physical_backup.read_catalog(context)
        problems = [f"Cannot read repository {number}: {text}" for number, text in catalog.errors.items()]
        if not catalog.current:
            raise OperationError("; ".join(problems) or "This host has no repository", UNREADABLE)
        self.warnings += [f"{problem}." for problem in problems]
        system = next(iter(catalog.current.values()))
        self._archive = catalog.merge_wal_archives(system)
        self._paths = {key[0]: paths for key, paths in catalog.segment_paths.items() if key[1] == system}
        reported = self._members[-1].timeline if self._members else 0
        self._timeline = recoverability.choose_current_timeline(catalog, system, reported)
        self._forks = self._read_forks()
        self._archived = {
            segment: moment
            for timeline in self._archive.values()
            for segment, moment in timeline.segments.items()
            if self._find_timeline(segment) == timeline.number
        }
        self._end = (
            self._members[-1].position if self._members else (max(self._archived, default=0) + 1) * SEGMENT_BYTES
        )
        self.last = (self._end - _HEADER_BYTES - 1) // SEGMENT_BYTES
        self.first = min(self._archived, default=self.last)
        self.first_archived = self._archived.get(self.first, 0.0)
        self._unarchived: dict[int, bool] = {}

    def find_segment(self, moment: float) -> int:
        """Return the first segment that can contain a commit after a Unix time."""
        earlier = (segment + 1 for segment, archived in self._archived.items() if archived < moment)
        return min(max(earlier, default=self.first), self.last)

    def list_gaps(self) -> list[tuple[timelines.WalSegmentGap, bool]]:
        """Return the segments read so far that the archive lacks although it has later ones, or that no member has either."""
        gaps: list[tuple[timelines.WalSegmentGap, bool]] = []
        newest = max(self._archived, default=0)
        for segment, is_on_member in sorted(self._unarchived.items()):
            if segment > newest and is_on_member:
                continue
            timeline = self._find_timeline(segment)
            is_adjacent = gaps and (gaps[-1][0].timeline, gaps[-1][0].last + 1, gaps[-1][1]) == (
                timeline,
                segment,
                is_on_member,
            )
            first = gaps.pop()[0].first if is_adjacent else segment
            gaps.append((timelines.WalSegmentGap(timeline, first, segment), is_on_member))
        return gaps

    def _find_members(self) -> list[MemberWal]:
        """Return the members that respond, with the leader last, or none if the leader does not."""
        members: list[MemberWal] = []
        try:
            ranked = contexts.rank_dump_sources(contexts.query_patroni_cluster(self._context))
            if not (ranked and ranked[-1].is_leader):
                raise OperationError("The cluster has no healthy leader")
            for member in reversed(ranked):
                client = logical_backup.build_dump_client(self._context, member.host)
                with (
                    contextlib.suppress(OperationError) if members else contextlib.nullcontext(),
                    client.connect() as session,
                ):
                    ((position, file),) = session.fetch_rows(_POSITION)
                    timeline = repository.parse_timeline(file) if file else member.timeline or 0
                    members.append(MemberWal(client, int(position), timeline))
        except OperationError as error:
            self.warnings.append(f"Only the archive was searched. {error}.")
        return members[::-1]

    def _read_forks(self) -> tuple[timelines.TimelineFork, ...]:
        known = self._archive.get(self._timeline)
        if self._timeline == 1 or (known and known.forks):
            return known.forks if known else ()
        name = timelines.format_history_file_name(self._timeline)
        if not (content := self._read_member_file(name, SEGMENT_BYTES, 0)):
            raise OperationError(f"Neither the archive nor a member has {name}", "Repair WAL archiving")
        return timelines.parse_timeline_history(content.decode(errors="replace"))

    def _find_timeline(self, segment: int) -> int:
        # The segment that contains a fork is complete only on the new timeline.
        return next((one.timeline for one in self._forks if segment < one.position // SEGMENT_BYTES), self._timeline)

    def _read_member_file(self, name: str, size: int, position: int) -> bytes:
        """Return the beginning of a file in pg_wal from the first member that has reached a position, or nothing."""
        for member in (member for member in self._members if member.position >= position):
            try:
                sql = f"SELECT pg_read_binary_file({quote_literal(f'pg_wal/{name}')}, 0, {size}, true)"
                if content := member.client.fetch_value(sql):
                    return bytes(content)
            except OperationError as error:
                self.warnings.append(f"Cannot read {name} on a member: {error}. Run site.yml.")
        return b""


class WalReader(WalHistory):
    """Fetches the segments into a temporary directory, and runs pg_waldump on them."""

    def __init__(self, context: BackupContext) -> None:
        super().__init__(context)
        self._directory = os.path.join(context.backup_dir, service_user.SERVERS_DIRECTORY, "holdfast-wal")

    def read_records(
        self, first: int, last: int, resource_managers: Sequence[str]
    ) -> Generator[tuple[int, str], None, None]:
        """Yield segment numbers with chunks of pg_waldump's lines. The caller must close the iterator. Raises OSError."""
        resume, previous = 0, -1
        with contextlib.closing(self.fetch_segments(range(first, last + 1))) as segments:
            for segment in segments:
                # A record can continue in the next segment, so each run begins after the last record that was printed.
                start = max(resume, (previous if previous == segment - 1 else segment) * SEGMENT_BYTES)
                for text in self._run_waldump(segment, start, resource_managers):
                    if match := _LSN.search(text, text.rfind("\n", 0, -1) + 1):
                        # This must stay on the record's page. From the next one, pg_waldump would miss a segment switch.
                        resume = repository.parse_lsn(match[1]) + 1
                    yield segment, text
                previous = segment

    def fetch_segments(self, segments: Iterable[int]) -> Generator[int, None, None]:
        """Yield each segment that exists while it and its predecessor are on disk. Later ones are fetched meanwhile."""
        self._remove_directory()
        service_user.create_temp_server_dir(self._directory, USER)
        pending: collections.deque[tuple[int, ChildProcess | None]] = collections.deque()
        remaining = iter(segments)
        try:
            while True:
                while len(pending) < PARALLEL_FETCHES and (segment := next(remaining, None)) is not None:
                    pending.append((segment, next(self._start_fetches(segment), None)))
                if not pending:
                    return
                segment, process = pending[0]
                if self._finish_fetch(segment, process):
                    yield segment
                pending.popleft()
                with run_as_user(USER):
                    Path(self.get_path(segment - 1)).unlink(missing_ok=True)
        finally:
            for _segment, process in pending:
                if process and process.returncode is None:
                    os.killpg(process.pid, signal.SIGKILL)
                    process.communicate()
            self._remove_directory()

    def get_path(self, segment: int) -> str:
        """Return the file of a fetched segment. pg_waldump reads only one timeline, so all are named as if they were on the first."""
        return os.path.join(self._directory, timelines.format_segment_name(1, segment))

    def _start_fetches(self, segment: int) -> Iterator[ChildProcess]:
        """Start a download from one repository after the other."""
        name = timelines.format_segment_name(self._find_timeline(segment), segment)
        stanza = self._context.require_config_section("pgbackrest")["stanza"]
        for number, paths in self._paths.items():
            if path := paths.get(name):
                arguments = [stanza, str(number), path, "bzip2" if path.endswith(".bz2") else "zstd"]
                command = ["bash", "-c", _FETCH, "fetch", *arguments, self.get_path(segment) + _PARTIAL]
                yield ChildProcess(
                    command, USER, cwd="/", start_new_session=True, stderr=subprocess.PIPE, text=True, errors="replace"
                )

    def _finish_fetch(self, segment: int, process: ChildProcess | None) -> bool:
        """Wait for a download, fall back to the other sources, and return whether the segment is on disk."""
        others, error = self._start_fetches(segment), ""
        while process:
            error = process.communicate()[1]
            if not process.returncode:
                with run_as_user(USER):
                    os.rename(self.get_path(segment) + _PARTIAL, self.get_path(segment))
                return True
            process = next(others, None)
        name = timelines.format_segment_name(self._find_timeline(segment), segment)
        if error:
            self.warnings.append(f"Cannot fetch {name} from the archive: {shorten_error(error)}.")
        size = min(SEGMENT_BYTES, self._end - segment * SEGMENT_BYTES)
        content = self._read_member_file(name, size, segment * SEGMENT_BYTES + size)
        self._unarchived[segment] = bool(content)
        if content:
            with run_as_user(USER):
                Path(self.get_path(segment)).write_bytes(content.ljust(SEGMENT_BYTES, b"\0"))
        return bool(content)

    def _run_waldump(self, segment: int, start: int, resource_managers: Sequence[str]) -> Iterator[str]:
        end = min(self._end, (segment + 1) * SEGMENT_BYTES)
        command = [logical_backup.get_program_path(self._context, "pg_waldump"), f"--path={self._directory}"]
        command += [f"--start={repository.format_lsn(start)}", f"--end={repository.format_lsn(end)}"]
        command += [f"--rmgr={name}" for name in resource_managers]
        options = {"env": {**os.environ, "LC_ALL": "C", "TZ": "UTC"}, "cwd": "/", "pipesize": CHUNK_BYTES}
        with (
            tempfile.TemporaryFile() as errors,
            ChildProcess(command, USER, stdout=subprocess.PIPE, stderr=errors, **options) as process,
        ):
            output = require_pipe(process.stdout)
            while chunk := output.read(CHUNK_BYTES):
                yield (chunk + output.readline()).decode("latin-1")
            if process.wait():
                errors.seek(0)
                name = timelines.format_segment_name(self._find_timeline(segment), segment)
                reason = " ".join(errors.read().decode(errors="replace").split())[-300:]
                self.warnings.append(f"Part of segment {name} was not searched: {reason}.")

    def _remove_directory(self) -> None:
        with run_as_user(USER), contextlib.suppress(FileNotFoundError):
            shutil.rmtree(self._directory)
