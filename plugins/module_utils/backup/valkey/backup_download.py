# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Download the files of a backup in parallel, with one thread per shard."""

from __future__ import annotations

import os
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

from ...errors import OperationError
from ...host.files.content import create_directories, replace_file
from ...host.progress.estimate import BYTES
from ...host.progress.progress_file import ProgressFile
from ...valkey.resharding.throttle import RateLimiter
from ..storage import store
from . import backup_planning
from .replica_stream import ReceivedFile, ReplicaStream

SPARE_BYTES = 64 << 20


class DiskSpaceReservation:
    """Tracks disk space reservations for concurrent downloads and reports progress to note."""

    def __init__(self, directory: str, note: ProgressFile) -> None:
        self._directory = directory
        self._note = note
        self._lock = threading.Lock()
        self._left = self._total = 0

    def reserve_bytes(self, size: int) -> None:
        """Reserve disk space for a file. Raises OperationError if there is not enough."""
        with self._lock:
            state = os.statvfs(self._directory)
            free = state.f_bavail * state.f_frsize
            if free - self._left - size < SPARE_BYTES:
                raise OperationError(
                    f"{os.path.dirname(self._directory)} has {free >> 20} MiB free, but this file needs {size >> 10} KiB,"
                    " the other files need"
                    f" {self._left >> 10} KiB, and {SPARE_BYTES >> 20} MiB must remain free",
                    "The incomplete backup was discarded. Free up disk space, or change backup_dir",
                )
            self._left += size
            self._total += size

    def deduct_written_bytes(self, size: int) -> None:
        """Deduct the written bytes from the reservation."""
        with self._lock:
            self._left -= size
            self._note.publish(self._total - self._left, self._total)


class ShardDownloader:
    """A group of download threads. An error in one stops all of them.

    streams maps file names to streams on which PSYNC has been sent. With follow, writes after the snapshot are also recorded.
    """

    def __init__(
        self, streams: Mapping[str, ReplicaStream], directory: str, rate: float | None, *, follow: bool
    ) -> None:
        self._streams = streams
        self._directory = directory
        self._follow = follow
        self._rate_limiter = RateLimiter(rate)
        self._note = ProgressFile("Copying Valkey data", unit=BYTES)
        self._space = DiskSpaceReservation(directory, self._note)
        self._end_offsets: dict[str, int] = {}
        self._copied = {name: threading.Event() for name in streams}
        self._errors: list[BaseException] = []
        self._pool = ThreadPoolExecutor(len(streams))
        self._jobs = {name: self._pool.submit(self._download_shard, name) for name in streams}

    def __enter__(self) -> ShardDownloader:
        self._note.__enter__()
        return self

    def __exit__(self, *_details: object) -> None:
        self._close_streams()
        self._pool.shutdown()
        self._note.__exit__()

    def wait_for_snapshots(self) -> None:
        """Wait until all snapshots have been received. Later writes keep streaming. Raises the first error."""
        for event in self._copied.values():
            event.wait()
        if self._errors:
            raise self._errors[0]

    def set_stream_end_offsets(self, ends: Mapping[str, int]) -> None:
        """Set the replication offset at which each stream ends."""
        self._end_offsets.update(ends)

    def wait_for_files(self) -> dict[str, list[ReceivedFile]]:
        """Wait for all downloads and return each shard's files, RDB file first. Raises the first error."""
        files = {}
        for name, job in self._jobs.items():
            try:
                files[name] = job.result()
            except BaseException as error:
                raise self._errors[0] from error
        return files

    def _close_streams(self) -> None:
        for stream in self._streams.values():
            stream.close()

    def _download_shard(self, name: str) -> list[ReceivedFile]:
        try:
            return self._receive_files(name, self._streams[name])
        except BaseException as error:
            self._errors.append(error)
            self._close_streams()
            raise
        finally:
            self._copied[name].set()

    def _receive_files(self, name: str, stream: ReplicaStream) -> list[ReceivedFile]:
        size = stream.wait_for_snapshot_size()
        self._space.reserve_bytes(size)
        if not self._follow:
            return [
                stream.receive_snapshot(
                    os.path.join(self._directory, f"{name}.rdb"), size, self._count_and_throttle_bytes
                )
            ]
        directory = os.path.join(self._directory, name, backup_planning.AOF_DIRECTORY)
        create_directories(directory, 0o750)
        base = stream.receive_snapshot(
            os.path.join(directory, backup_planning.AOF_BASE), size, self._count_and_throttle_bytes
        )
        self._copied[name].set()
        increment = stream.receive_writes(
            os.path.join(directory, backup_planning.AOF_INCREMENT), lambda: self._end_offsets.get(name)
        )
        path = os.path.join(directory, backup_planning.AOF_MANIFEST)
        replace_file(path, backup_planning.render_aof_manifest(), mode=0o600)
        return [base, increment, ReceivedFile(path, os.path.getsize(path), store.hash_file(path), 0)]

    def _count_and_throttle_bytes(self, size: int) -> None:
        self._space.deduct_written_bytes(size)
        self._rate_limiter.acquire(size)
