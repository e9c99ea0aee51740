# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Advisory locks by which applications lead, kept from everybody for a while on the next primary.

A lock ends with its primary, and its holder works on until an attempt to take it again is denied (Marten 9.58.0).
If another node gets the lock first, both work.
A standby grants advisory locks, and its sessions outlive its promotion (PostgreSQL's manual, "Hot Standby"),
so the lock is taken before any client can ask for it.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from ..refusal import Refusal
from . import reader
from .reader import CONNECT_SECONDS, find_driver

# By database: each lock as its one key of 64 bits, or its two of 32.
Locks: TypeAlias = Mapping[str, Sequence[Sequence[int]]]
APPLICATION = "holdfast-lock-delay"
# A transaction that holds a lock for so long is a leader's.
LASTING_SECONDS = 1.0
# Source of the keys: PostgreSQL's manual, "pg_locks".
_HELD = f"""
SELECT datname,
       CASE objsubid WHEN 1 THEN ARRAY[classid::bigint << 32 | objid::bigint] ELSE ARRAY[classid::int, objid::int]::bigint[] END,
       xact_start IS NULL OR xact_start < now() - interval '{LASTING_SECONDS} s' OR application_name = '{APPLICATION}'
FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND granted AND (mode = 'ExclusiveLock' OR application_name = '{APPLICATION}')
"""
# Each COMMIT gives up the snapshot, which would hold up replay and vacuum.
_WAIT = """
DO $$
DECLARE until timestamptz := clock_timestamp() + interval '{patience:f} s';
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


def held(cursor: Any) -> Locks:
    """Return the exclusive locks that outlast ordinary transactions on a server. Raises the driver's errors."""
    cursor.execute(_HELD)
    rows = cursor.fetchall()
    if not all(lasts for _database, _keys, lasts in rows):
        # Only time tells a leader's young transaction from an ordinary one.
        time.sleep(LASTING_SECONDS)
        cursor.execute(_HELD)
        rows += cursor.fetchall()
    found: dict[str, list[list[int]]] = {}
    for database, keys in sorted({(database, tuple(keys)) for database, keys, lasts in rows if lasts}):
        found.setdefault(database, []).append(list(keys))
    return found


def delay(socket_dir: str, port: int, locks: Locks, seconds: float, patience: float) -> None:
    """Let the standby of this host keep locks until some seconds after its promotion. The server does so without this process.

    Parameters: patience, seconds after which it lets go if it was not promoted. Raises Refusal.
    """
    driver = find_driver()

    def connect(database: str) -> Any:
        # The owner of a database chooses its search_path, and this is a superuser.
        options = "-c search_path=pg_catalog -c statement_timeout=0 -c client_connection_check_interval=0"
        return reader.connect(socket_dir, port, database=database, application_name=APPLICATION, options=options)

    for database, keys in locks.items():
        try:
            _keep(connect, database, keys, _WAIT.format(seconds=seconds, patience=patience))
        except driver.Error as error:
            raise Refusal(f"the locks of {database} can't be taken: {' '.join(str(error).split())}") from error


def _keep(connect: Callable[[str], Any], database: str, locks: Sequence[Sequence[int]], wait: str) -> None:
    keeper = connect(database).cursor()
    for keys in locks:
        # Shared, as the session of an attempt that was given up may have the lock still.
        keeper.execute(f"SELECT pg_try_advisory_lock_shared({', '.join(str(int(key)) for key in keys)})")
    pid = keeper.connection.info.backend_pid
    threading.Thread(target=keeper.execute, args=(wait,), daemon=True).start()
    deadline = time.monotonic() + CONNECT_SECONDS
    with contextlib.closing(connect("postgres")) as connection, connection.cursor() as cursor:
        while time.monotonic() < deadline:
            cursor.execute("SELECT 1 FROM pg_stat_activity WHERE pid = %s AND wait_event = 'PgSleep'", (pid,))
            if cursor.fetchone():
                return
            # If this process ended before the server runs the wait, the locks would end with it.
            time.sleep(0.02)
    raise Refusal(f"the session that keeps the locks of {database} did not begin in {CONNECT_SECONDS} s")
