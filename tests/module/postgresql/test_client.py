# SPDX-License-Identifier: Apache-2.0
"""SqlClient and Connection against a real server."""

from __future__ import annotations

import os
import signal
import threading
import time
from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import QueryTimeoutError, SqlError
from support.servers.postgresql import load_program


def test_values_are_typed_and_parameters_are_quoted(cluster):
    with cluster.primary.client.connect() as connection:
        rows = connection.query("SELECT %s::text AS text, true AS flag, '[1]'::json AS list", "it's")
        assert rows == [{"text": "it's", "flag": True, "list": [1]}]
        assert connection.fetch_value("SELECT 1; SELECT '100%'") == "100%"
        assert connection.fetch_value("SELECT 1 WHERE false") is None


def test_error_has_the_state_but_not_the_statement(cluster):
    with pytest.raises(SqlError, match="postgres: syntax error") as caught:
        cluster.primary.client.execute("ALTER ROLE postgres PASSWORD 'secret' VALID NEVER")
    assert caught.value.state == "42601"
    assert "secret" not in str(caught.value)


def test_slow_statement_times_out(cluster):
    begun = time.monotonic()
    with pytest.raises(QueryTimeoutError, match=r"no response within 0\.2 s"):
        replace(cluster.primary.client, timeout=0.2).execute("SELECT pg_sleep(20)")
    assert time.monotonic() - begun < 10


def test_signal_handler_interrupts_a_statement(cluster):
    def terminate(_number, _frame):
        raise OperationError("Terminated")

    previous, begun = signal.signal(signal.SIGUSR1, terminate), time.monotonic()
    try:
        with cluster.primary.client.connect() as connection, pytest.raises(OperationError, match="Terminated"):
            threading.Timer(0.5, os.kill, (os.getpid(), signal.SIGUSR1)).start()
            connection.execute("SELECT pg_sleep(20)")
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert time.monotonic() - begun < 10


def test_copy_returns_the_row_count(cluster, tmp_path):
    (tmp_path / "rows").write_text("1\n2\n")
    with cluster.primary.client.connect() as connection, open(tmp_path / "rows", "rb") as rows:
        connection.execute("CREATE TEMPORARY TABLE numbers (id int)")
        assert connection.copy_from("numbers (id)", rows.fileno()) == 2
        assert connection.fetch_column("TABLE numbers") == [1, 2]


def test_new_replica_identifies_the_primary_from_patronis_connection_string(cluster):
    primary = cluster.primary
    connstring = f"dbname=postgres user=postgres host={primary.directory} port={primary.port}"
    identity = load_program("pgbackrest", "pgbackrest_replica").query_primary_identity(connstring)
    assert identity == (primary.query("SELECT system_identifier FROM pg_control_system()"), 1)
