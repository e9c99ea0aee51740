# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How far the copies are that new replicas take from a server, in its own figures.

Source: PostgreSQL's manual, versions 13 to 18, "Base Backup Progress Reporting". Patroni lets pg_basebackup estimate the total.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .reader import Target

QUERY = """
SELECT host(client_addr), sum(backup_streamed)::bigint, coalesce(sum(backup_total), 0)::bigint
FROM pg_stat_progress_basebackup JOIN pg_stat_activity USING (pid)
WHERE client_addr IS NOT NULL GROUP BY 1
"""


def read(driver: Any, access: Mapping[str, Any], source: Target) -> dict[str, tuple[int, int]]:
    """Return by address the bytes that a server has sent there, and how many there will be; 0 where it has no estimate.

    Nothing where no copy is under way, or the server does not answer: whoever waits for a copy waits on.
    Parameters: driver, of reader.find_driver; access, libpq's connection parameters without host and port.
    """
    try:
        connection = driver.connect(host=source.host, port=source.port, **access)
        try:
            with connection.cursor() as cursor:
                cursor.execute(QUERY)
                return {address: (sent or 0, total) for address, sent, total in cursor.fetchall()}
        finally:
            connection.close()
    except driver.Error:
        return {}
