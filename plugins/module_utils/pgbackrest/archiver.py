# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Force a running primary to archive its current WAL segment."""

from __future__ import annotations

from ..host.polling import ProgressDeadline
from ..postgresql.client import SqlClient

WAIT_SECONDS = 60
# Recovery recognizes a time target only by a later commit, which an idle cluster would not have.
_COMMIT = "DO 'BEGIN PERFORM pg_current_xact_id(); END'"
_WAITING = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%%.ready' AND name <= %s"


def archive_current_segment(superuser: SqlClient) -> int:
    """Commit a transaction, switch to a new segment, and wait for the archiver. Returns the LSN of the switch in bytes.

    The wait times out if the archiver makes no progress, so check the repository to confirm that the segment was archived.
    """
    with superuser.connect(synchronous_commit="local") as connection:
        connection.execute(_COMMIT)
        ((segment, position),) = connection.fetch_rows(
            "SELECT pg_walfile_name(lsn), lsn - '0/0' FROM pg_switch_wal() lsn"
        )
        deadline = ProgressDeadline(WAIT_SECONDS)
        while (waiting := connection.fetch_value(_WAITING, f"{segment}.ready")) and deadline.wait_to_retry(0.05):
            deadline.record({"archived": -waiting})
    return int(position)
