# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Stream data to and from zstd files, optionally encrypted, without parsing it in Python."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import IO, Any

from ..backup.storage.manifest import ManifestFile
from ..errors import OperationError
from ..host.polling import sleep
from ..host.process import ChildProcess, require_pipe
from . import encryption

_BLOCK_BYTES = 1 << 18
# The default maximum pipe size for unprivileged processes on Linux (pipe(7)).
_PIPE_BYTES = 1 << 20
_NICE = 10


def write_compressed_file(
    path: str, produce: Callable[[int], int], level: int, rate: float = 0.0, recipients: Sequence[str] = ()
) -> tuple[ManifestFile, int]:
    """Write a file as one checksummed zstd frame, and return its manifest entry and row count. Raises OperationError.

    `produce` writes the data to the given file descriptor and returns the row count. `rate` limits writes in bytes per second (0 for
    no limit). The frame is encrypted if there are `recipients`.
    The file is not durable until the archive is finalized, so a resumed run verifies the checksums first.
    """
    reading, writing = os.pipe()
    _enlarge_pipe_buffer(writing)
    with (
        open(path, "wb") as file,
        _start_zstd([f"-{level}", "--single-thread", "--check", "--quiet", "--stdout"], reading) as process,
        encryption.encrypt_stream(require_pipe(process.stdout), recipients) as content,
    ):
        os.close(reading)
        written: list[ManifestFile] = []
        drain = threading.Thread(target=lambda: written.append(_copy_to_file(content, file, rate)))
        drain.start()
        try:
            rows = produce(writing)
        finally:
            os.close(writing)
            drain.join()
        if process.wait() != 0 or not written:
            raise OperationError(f"zstd exited with status {process.returncode} while writing {path}.")
    return written[0], rows


def _copy_to_file(source: IO[Any], file: IO[bytes], rate: float) -> ManifestFile:
    """Copy a pipe to a file at no more than `rate` bytes per second."""
    digest, size, begun = hashlib.sha256(), 0, time.monotonic()
    while block := os.read(source.fileno(), _BLOCK_BYTES):
        digest.update(block)
        file.write(block)
        file.flush()
        # Trigger writeback in small steps, because flushing a whole file would stall commits on the same disk.
        os.posix_fadvise(file.fileno(), size, len(block), os.POSIX_FADV_DONTNEED)
        size += len(block)
        if rate:
            sleep(size / rate - (time.monotonic() - begun))
    return ManifestFile(os.path.basename(file.name), size, digest.hexdigest())


@contextlib.contextmanager
def open_decompressed_file(path: str, identity: str = "") -> Iterator[int]:
    """Yield a file descriptor for a zstd file's decompressed contents. Raises OSError, or OperationError if the read is incomplete.

    `identity` is required if the file is encrypted.
    """
    with contextlib.ExitStack() as stack:
        content = stack.enter_context(encryption.open_decrypted_file(path, identity))
        process = stack.enter_context(_start_zstd(["-dc", "--quiet"], content.fileno()))
        try:
            _enlarge_pipe_buffer(require_pipe(process.stdout).fileno())
            yield require_pipe(process.stdout).fileno()
        except BaseException:
            process.kill()
            raise
        require_pipe(process.stdout).close()
        if process.wait() != 0:
            raise OperationError(
                f"zstd failed to decompress {path} (exit status {process.returncode}). Use another copy of the archive."
            )


def _start_zstd(options: Sequence[str], stdin: int) -> ChildProcess:
    try:
        return start_low_priority_process(["zstd", *options], stdin=stdin, stdout=subprocess.PIPE)
    except OSError as error:
        raise OperationError(f"Cannot start zstd: {error.strerror}.") from error


def start_low_priority_process(command: Sequence[str], **options: Any) -> ChildProcess:
    """Start a low-priority process that does not preempt others on wakeup and is killed when this thread exits. Raises OSError."""
    process = ChildProcess(["setpriv", "--pdeathsig=KILL", "--", *command], cwd="/", **options)
    # A sandbox may block these calls, which only affects performance.
    with contextlib.suppress(OSError):
        os.sched_setscheduler(process.pid, os.SCHED_BATCH, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, process.pid, max(_NICE, os.getpriority(os.PRIO_PROCESS, 0)))
    return process


def _enlarge_pipe_buffer(pipe: int) -> None:
    """Enlarge a pipe buffer to reduce blocking, unless the user's pipe quota is exhausted."""
    with contextlib.suppress(PermissionError):
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
