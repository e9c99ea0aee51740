# SPDX-License-Identifier: Apache-2.0
"""A database with more tables than one transaction can lock. tests/bench/many_tables.py measures larger clusters."""

from __future__ import annotations

from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import (
    extension_checks,
    temporary_instance,
)
from support.servers.postgresql import PostgresqlServer
from support.servers.run_module import run_module

TABLES = 2000
CREATE_TABLES = f"""DO $$ BEGIN SET ROLE app; FOR number IN 1..{TABLES} LOOP
  EXECUTE format('CREATE TABLE t%1$s (id int PRIMARY KEY, name citext); INSERT INTO t%1$s VALUES (1, ''a'')', number);
  COMMIT;
END LOOP; END $$"""


@pytest.fixture(scope="module")
def server(cluster) -> PostgresqlServer:
    """A server with a small lock table, and the tables in its database `postgres`."""
    primary = cluster.primary
    primary.query("ALTER SYSTEM SET max_locks_per_transaction = 10")
    primary.query("ALTER SYSTEM SET max_connections = 20")
    primary.stop()
    primary.start()
    primary.query("CREATE ROLE app; CREATE ROLE reports; ALTER SCHEMA public OWNER TO app; CREATE EXTENSION citext")
    primary.query(CREATE_TABLES)
    with pytest.raises(psycopg.errors.OutOfMemory, match="max_locks_per_transaction"):
        primary.query(";".join(f"SELECT FROM t{number}" for number in range(1, TABLES + 1)))
    return primary


def test_drill_reads_the_extension_columns_of_all_tables(server: PostgresqlServer) -> None:
    instance = temporary_instance.TemporaryInstance(str(server.directory), server.port, str(server.programs.directory))
    scans = "SELECT count(*) FROM pg_stat_user_tables WHERE seq_tup_read > 0"
    (check,) = extension_checks.check_extensions(instance, "postgres")
    assert (check.ok, check.detail) == (True, f"read {TABLES} columns and tables")
    server.wait(f"({scans}) = {TABLES}")


def test_convergence_updates_only_the_tables_that_lack_a_privilege(server: PostgresqlServer) -> None:
    options: dict[str, Any] = {"login_unix_socket": str(server.directory), "login_port": server.port}
    options["databases"] = [
        {"name": "postgres", "access": [{"schema": "public", "owner": "app", "write": ["reports"]}]}
    ]
    # A row that was updated keeps the transaction's ID in xmax, even after a rollback.
    updated = "SELECT count(*) FROM pg_class WHERE relname ~ '^t[0-9]+$' AND xmax::text <> '0'"
    assert run_module("postgresql_objects", options)["changed"]
    server.query("VACUUM FULL pg_class")
    assert not run_module("postgresql_objects", options)["changed"]
    assert server.query(updated) == 0
    server.query("REVOKE UPDATE ON t7 FROM reports")
    assert run_module("postgresql_objects", options)["changed"]
    assert server.query("SELECT has_table_privilege('reports', 't7', 'UPDATE')")
