# SPDX-License-Identifier: Apache-2.0
"""Clients that write to PostgreSQL while a test runs, and the ledger of the writes that were acknowledged."""

from __future__ import annotations

import functools
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

import psycopg

from support.lab import Lab

TABLE = "ledger"
READ_WRITE_PORT = 5000
Connect = Callable[[], psycopg.Connection[Any]]


@dataclass(frozen=True)
class Write:
    """One transaction. started and ended are Unix times; error is empty if the commit was acknowledged."""

    client: int
    number: int
    started: float
    ended: float
    error: str


class Ledger:
    """A context manager whose clients write until the block ends.

    connect opens a connection in autocommit mode. pause is the number of seconds between a client's transactions. With reconnect,
    every transaction uses a new connection. Most tests use one of the constructors `pooled` and `reconnecting`.
    """

    def __init__(
        self, connect: Connect, *, clients: int = 1, pause: float = 0.05, reconnect: bool = False, table: str = TABLE
    ) -> None:
        self._connect, self._pause, self._reconnect, self._table = connect, pause, reconnect, table
        self._stop = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(client,)) for client in range(clients)]
        self.writes: list[Write] = []

    @classmethod
    def pooled(cls, lab: Lab, *, prepared: bool = False, clients: int = 8, pause: float = 0.01) -> Ledger:
        """Return clients that stay connected to PgBouncer at the virtual IP, optionally with prepared statements."""
        # Without keepalives, a client whose virtual IP has moved to another balancer would wait for hours.
        connect = functools.partial(
            lab.connect, prepare_threshold=0 if prepared else None, connect_timeout=30, keepalives_idle=60
        )
        return cls(connect, clients=clients, pause=pause)

    @classmethod
    def reconnecting(cls, lab: Lab, port: int = READ_WRITE_PORT) -> Ledger:
        """Return one client that connects to the virtual IP for every write and gives up quickly, which measures downtime."""
        # A client that waits for a response sends nothing, so only keepalives detect that the virtual IP has moved.
        connect = functools.partial(
            lab.connect, port=port, connect_timeout=2, tcp_user_timeout=3000, keepalives_idle=2, keepalives_interval=1
        )
        return cls(connect, reconnect=True, table=f"{TABLE}_{port}")

    def __enter__(self) -> Ledger:
        with self._connect() as connection:
            connection.execute(f"DROP TABLE IF EXISTS {self._table}")
            connection.execute(f"CREATE TABLE {self._table} (client int, number int, PRIMARY KEY (client, number))")
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _write(self, client: int) -> None:
        connection: psycopg.Connection[Any] | None = None
        number = 0
        while not self._stop.is_set():
            started, error, key = time.time(), "", (client, number)
            try:
                connection = connection or self._connect()
                with connection.transaction():
                    connection.execute(f"INSERT INTO {self._table} VALUES (%s, %s)", key)
                    connection.execute(f"SELECT 1 FROM {self._table} WHERE client = %s AND number = %s", key)
            except psycopg.Error as problem:
                error = f"{type(problem).__name__}: {' '.join(str(problem).split())}"
            self.writes.append(Write(client, number, started, time.time(), error))
            if connection is not None and (error or self._reconnect):
                connection.close()
                connection = None
            number += 1
            self._stop.wait(self._pause)
        if connection is not None:
            connection.close()

    @property
    def acknowledged(self) -> list[Write]:
        """The writes whose commit was acknowledged."""
        return [write for write in list(self.writes) if not write.error]

    @property
    def errors(self) -> list[str]:
        """Every error that a client received."""
        return [f"client {w.client} at {w.started:.1f}: {w.error}" for w in list(self.writes) if w.error]

    def longest_wait(self, since: float = 0, until: float = float("inf")) -> float:
        """Return the duration in seconds of the longest transaction that started between two Unix times."""
        return max((w.ended - w.started for w in list(self.writes) if since <= w.started <= until), default=0.0)

    def downtime(self, since: float = 0) -> float:
        """Return the longest period in seconds without an acknowledged write, of those that end after a Unix time."""
        times = sorted(write.ended for write in self.acknowledged)
        end = max(write.ended for write in self.writes) if self._stop.is_set() else time.time()
        return max(later - earlier for earlier, later in pairwise([*(times or [since]), end]) if later >= since)

    def wait_for_recovery(self, since: float, seconds: float) -> float:
        """Wait until writes succeed again after an outage that began at a Unix time, and return its length in seconds.

        Raises AssertionError if that takes longer than the given number of seconds.
        """
        while time.time() < since + seconds:
            latest = max((write.ended for write in self.acknowledged), default=0.0)
            if latest > max(since + 1, time.time() - 1) and self.downtime(since) > 1:
                # One acknowledged write can be followed by a second gap.
                time.sleep(2)
                return self.downtime(since)
            time.sleep(0.2)
        raise AssertionError(f"no write succeeded within {seconds:.0f} s: {self.errors[-1:]}")

    def lost(self) -> list[Write]:
        """Return the acknowledged writes that the database does not have."""
        acknowledged = self.acknowledged
        with self._connect() as connection:
            present = set(connection.execute(f"SELECT client, number FROM {self._table}").fetchall())
        return [write for write in acknowledged if (write.client, write.number) not in present]
