# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Temporarily hold applications' leader election advisory locks on the next primary.

Advisory locks are lost with the primary, but the holder keeps working until it fails to reacquire its lock (Marten 9.58.0).
If another node acquires the lock first, both are active at the same time.
A standby grants advisory locks and its sessions survive promotion (PostgreSQL manual, "Hot Standby"),
so the lock can be acquired before any client requests it.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from typing import TypeAlias

from ..errors import OperationError
from ..host.polling import poll, sleep
from .client import Connection, SqlClient, SqlError

# Locks by database. Each lock is one 64-bit key or two 32-bit keys.
Locks: TypeAlias = Mapping[str, Sequence[Sequence[int]]]
APPLICATION = "holdfast-lock-delay"
START_SECONDS = 5
# A lock held this long by a transaction is assumed to be a leader election lock.
LEADER_LOCK_SECONDS = 1.0
# For the key encoding, see "pg_locks" in the PostgreSQL manual.
_LOCKS_QUERY = f"""
SELECT datname,
       CASE objsubid WHEN 1 THEN ARRAY[classid::bigint << 32 | objid::bigint] ELSE ARRAY[classid::int, objid::int]::bigint[] END,
       xact_start IS NULL OR xact_start < now() - interval '{LEADER_LOCK_SECONDS} s' OR application_name = '{APPLICATION}'
FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND granted AND (mode = 'ExclusiveLock' OR application_name = '{APPLICATION}')
"""
# Each COMMIT releases the snapshot, which would otherwise block replay and vacuum.
_WAIT = """
DO $$
DECLARE until timestamptz := clock_timestamp() + interval '{promotion_timeout:f} s';
BEGIN
  WHILE pg_is_in_recovery() LOOP
    IF clock_timestamp() > until THEN RETURN; END IF;
    PERFORM pg_sleep(0.1);
    COMMIT;
  END LOOP;
  until := clock_timestamp() + interval '{seconds:f} s';
  WHILE clock_timestamp() < until LOOP
    PERFORM pg_sleep(0.1);
    COMMIT;
  END LOOP;
END $$
"""


def read_long_held_advisory_locks(connection: Connection) -> Locks:
    """Return the exclusive locks that outlast ordinary transactions on a server. Raises SqlError."""
    rows = connection.fetch_rows(_LOCKS_QUERY)
    if not all(lasts for _database, _keys, lasts in rows):
        # A leader's transaction initially looks like any other, so wait and check again.
        sleep(LEADER_LOCK_SECONDS)
        rows += connection.fetch_rows(_LOCKS_QUERY)
    found: dict[str, list[list[int]]] = {}
    for database, keys in sorted({(database, tuple(keys)) for database, keys, lasts in rows if lasts}):
        found.setdefault(database, []).append(list(keys))
    return found


def hold_locks_on_standby(socket_dir: str, port: int, locks: Locks, seconds: float, promotion_timeout: float) -> None:
    """Hold locks on the local standby until `seconds` after promotion. The sessions outlive this process.

    The locks are released after `promotion_timeout` seconds if the standby is not promoted. Raises OperationError.
    """
    settings = {"client_connection_check_interval": "0"}
    client = SqlClient(socket_dir, port, parameters={"application_name": APPLICATION}, settings=settings)

    for database, keys in locks.items():
        try:
            _hold_database_locks(
                client, database, keys, _WAIT.format(seconds=seconds, promotion_timeout=promotion_timeout)
            )
        except SqlError as error:
            raise OperationError(f"Cannot acquire the advisory locks in {database}: {error.reason}") from None


def _hold_database_locks(client: SqlClient, database: str, locks: Sequence[Sequence[int]], wait: str) -> None:
    keeper = client.connect(database)
    for keys in locks:
        # Use a shared lock, because a session from an aborted attempt may still hold it.
        keeper.execute(f"SELECT pg_try_advisory_lock_shared({', '.join(str(int(key)) for key in keys)})")
    pid = keeper.fetch_value("SELECT pg_backend_pid()")
    threading.Thread(target=keeper.execute, args=(wait,), daemon=True).start()
    with client.connect() as connection:
        # Exiting before the server starts the wait loop would release the locks.
        for _attempt in poll(START_SECONDS, 0.02):
            if connection.fetch_value("SELECT 1 FROM pg_stat_activity WHERE pid = %s AND wait_event = 'PgSleep'", pid):
                return
    raise OperationError(
        f"Timed out after {START_SECONDS} s waiting for a session to hold the advisory locks in {database}."
    )
