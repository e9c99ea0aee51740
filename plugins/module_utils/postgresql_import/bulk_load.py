# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Load the tables from the snapshot at which the slot starts, before any index exists.

A subscription can copy the tables itself, but it needs their keys first, and from PostgreSQL 15 or earlier it can use only the text
format. It is still used for the tables that an interruption leaves empty, because the snapshot is then gone.
"""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from dataclasses import replace
from typing import Any

from ..errors import OperationError
from ..host.process import ChildProcess, require_pipe
from ..host.progress.estimate import BYTES
from ..host.progress.progress_file import ProgressFile
from ..postgresql.client import Connection, SqlClient
from ..postgresql.sql import quote_literal
from . import queries
from .source import SourceServer

# More would take too much of the source's capacity.
MAX_JOBS = 8
MEASURE_SECONDS = 2.0


@contextlib.contextmanager
def create_slot(source: SourceServer, slot: str) -> Iterator[str]:
    """Create a slot, and yield the name of its snapshot, which is valid within the block. Raises SqlError."""
    client = replace(source.client, parameters={**source.client.parameters, "replication": "database"})
    with client.connect(source.database) as connection:
        with ProgressFile("Waiting for the transactions that are open on the source"):
            [row] = connection.query(f"CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput EXPORT_SNAPSHOT")
        yield row["snapshot_name"]


def load_tables(
    source: SourceServer, snapshot: str, target: SqlClient, database: str, sizes: Mapping[str, int], *, jobs: int
) -> None:
    """Copy tables in parallel, the largest first, each in one transaction. sizes are in bytes. Raises OperationError, OSError."""
    formats, waiting = source.query(queries.COPY_FORMATS), sorted(sizes, key=sizes.__getitem__)

    def load_until_done(connection: Connection) -> None:
        with contextlib.suppress(IndexError):
            while True:
                _load_table(source, snapshot, connection, name := waiting.pop(), formats[name])

    with contextlib.ExitStack() as stack:
        # Connecting changes the effective user of all threads, so it comes first.
        monitor, *loaders = [stack.enter_context(target.connect(database)) for _job in range(1 + min(jobs, MAX_JOBS))]
        progress = stack.enter_context(ProgressFile("Copying the rows", unit=BYTES, total=sum(sizes.values())))
        threads = stack.enter_context(ThreadPoolExecutor(len(loaders)))
        # After an error, the other threads finish only their current tables.
        stack.callback(waiting.clear)
        running: Any = [threads.submit(load_until_done, connection) for connection in loaders]
        while running:
            done, running = wait(running, MEASURE_SECONDS, FIRST_EXCEPTION)
            for thread in done:
                thread.result()
            progress.publish(min(sum(sizes.values()), monitor.fetch_int(queries.COPIED_BYTES)))


def _load_table(source: SourceServer, snapshot: str, target: Connection, name: str, found: Sequence[Any]) -> None:
    columns, is_binary = found
    table, option = f"{name} ({columns})" if columns else name, f"FORMAT {'binary' if is_binary else 'text'}"
    begin = f"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT {quote_literal(snapshot)}"
    command = source.client.build_psql_command(source.bin_dir, source.database)
    command += [f"--command={begin}", f"--command=COPY {table} TO STDOUT ({option})"]
    # FREEZE requires the TRUNCATE. It saves writing every page again when the indexes are built.
    target.execute(f"BEGIN; TRUNCATE ONLY {name}")
    environment = {"PATH": "/usr/bin:/bin", **source.client.environment}
    with ChildProcess(
        command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as reader:
        try:
            target.copy_from(table, require_pipe(reader.stdout).fileno(), f"{option}, FREEZE")
        except BaseException:
            reader.kill()
            raise
        errors = reader.communicate()[1].decode(errors="replace")
    # COPY accepts input that ends early.
    if reader.returncode:
        raise OperationError(f"Cannot read {name} from the source: {' '.join(errors.split())}")
    target.execute("COMMIT")
