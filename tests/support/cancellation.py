# SPDX-License-Identifier: Apache-2.0
"""Test whether cancel requests reach the queries that they are meant for."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import psycopg

# The notice shows that the query is running, so a single request must be enough.
QUERY = "DO $$ BEGIN RAISE NOTICE 'running'; PERFORM pg_sleep(5); END $$"


def count_canceled_queries(connect: Callable[[], psycopg.Connection[Any]], attempts: int) -> int:
    """Send one cancel request for each of that many queries, each on a new connection, and return how many were canceled."""
    return sum(_is_query_canceled(connect()) for _attempt in range(attempts))


def _is_query_canceled(connection: psycopg.Connection[Any]) -> bool:
    with connection:
        request = connection.pgconn.get_cancel()
        connection.add_notice_handler(lambda _notice: request.cancel())
        try:
            connection.execute(QUERY)
        except psycopg.errors.QueryCanceled:
            return True
        return False
