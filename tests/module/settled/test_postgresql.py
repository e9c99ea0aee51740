# SPDX-License-Identifier: Apache-2.0
"""What a look sees of a real PostgreSQL: every change that a run of site.yml would mend, and nothing that a switchover changes."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.settled import postgresql
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.files import Digester
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.seal import Look, differences
from postgresql.conftest import Cluster, Database, authority, cluster

__all__ = ["authority", "cluster"]
DATABASES = [{"name": "sealed", "schemas": ["plain"], "access": [{"schema": "events", "read": ["reader"]}]}]
PEOPLE = ("owner", "reader", "pgbouncer")


@pytest.fixture(scope="module")
def server(cluster: Cluster) -> Iterator[Database]:
    """A primary with what the role patroni makes."""
    primary = cluster.primary
    primary.query("CREATE DATABASE sealed")
    for name in PEOPLE:
        primary.query(f"CREATE ROLE sealed_{name} LOGIN PASSWORD 'first'")
    for statement in (
        "CREATE SCHEMA plain", "CREATE SCHEMA events", "CREATE TABLE events.one (id int)", "GRANT SELECT ON events.one TO sealed_reader",
        "CREATE SCHEMA pgbouncer", "CREATE FUNCTION pgbouncer.get_auth() RETURNS int LANGUAGE sql AS 'SELECT 1'",
        "CREATE EXTENSION pg_trgm", "GRANT EXECUTE ON FUNCTION pg_catalog.pg_ls_dir(text) TO sealed_pgbouncer",
        "ALTER DATABASE sealed SET work_mem TO '8MB'", "GRANT pg_monitor TO sealed_pgbouncer",
    ):  # fmt: skip
        primary.query(statement, "sealed")
    yield primary
    primary.query("DROP DATABASE sealed WITH (FORCE)")
    for name in PEOPLE:
        primary.query(f"DROP ROLE sealed_{name}")


def see(server: Database) -> Look:
    return postgresql.look(Digester("key"), str(server.folder), server.port, DATABASES)


def function(body: int) -> str:
    return f"CREATE OR REPLACE FUNCTION pgbouncer.get_auth() RETURNS int LANGUAGE sql AS 'SELECT {body}'"


OWNER, DATABASE = "the role sealed_owner", "the database sealed"


# What somebody does, what takes it back, and what a look says in between.
DRIFTS = [
    ("ALTER ROLE sealed_owner CREATEDB", "ALTER ROLE sealed_owner NOCREATEDB", f"{OWNER} has other rights"),
    ("ALTER ROLE sealed_owner CONNECTION LIMIT 1", "ALTER ROLE sealed_owner CONNECTION LIMIT -1", f"{OWNER} has other rights"),
    ("REVOKE pg_monitor FROM sealed_pgbouncer", "GRANT pg_monitor TO sealed_pgbouncer", "the role sealed_pgbouncer has other memberships"),
    ("ALTER DATABASE sealed OWNER TO sealed_owner", "ALTER DATABASE sealed OWNER TO postgres",
     f"{DATABASE} has other owner, rights or limit"),
    ("ALTER DATABASE sealed SET work_mem TO '9MB'", "ALTER DATABASE sealed SET work_mem TO '8MB'", f"{DATABASE} has other settings"),
    ("ALTER ROLE sealed_owner IN DATABASE sealed SET jit TO off", "ALTER ROLE sealed_owner IN DATABASE sealed RESET jit",
     f"{OWNER} in {DATABASE} is new"),
    ("DROP EXTENSION pg_trgm", "CREATE EXTENSION pg_trgm", f"{DATABASE} has other extensions"),
    ("ALTER SCHEMA plain OWNER TO sealed_owner", "ALTER SCHEMA plain OWNER TO postgres", f"{DATABASE} has other schemas"),
    ("REVOKE SELECT ON events.one FROM sealed_reader", "GRANT SELECT ON events.one TO sealed_reader",
     f"{DATABASE} has other rights in schemas"),
    (function(2), function(1), f"{DATABASE} has other functions of holdfast and PgBouncer"),
    ("REVOKE EXECUTE ON FUNCTION pg_ls_dir(text) FROM sealed_pgbouncer", "GRANT EXECUTE ON FUNCTION pg_ls_dir(text) TO sealed_pgbouncer",
     f"{DATABASE} has other rights in the catalogue"),
]  # fmt: skip


@pytest.mark.parametrize(("drift", "back", "found"), DRIFTS, ids=[drift[:40] for drift, _back, _found in DRIFTS])
def test_a_change_is_seen_and_so_is_its_end(server: Database, drift: str, back: str, found: str) -> None:
    before = see(server)
    assert before.open == ()
    server.query(drift, "sealed")
    assert found in list(differences(before.seen, see(server).seen))
    server.query(back, "sealed")
    assert see(server) == before


def test_a_password_is_seen_as_another_one_and_never_told(server: Database) -> None:
    before = see(server)
    server.query("ALTER ROLE sealed_owner PASSWORD 'second'")
    after = see(server)
    assert list(differences(before.seen, after.seen)) == ["the role sealed_owner has other password"]
    assert "SCRAM" not in str(after)


def test_what_migrations_do_by_themselves_is_nobodys_drift(server: Database) -> None:
    before = see(server)
    server.query("ALTER DATABASE sealed SET holdfast.pools_renewed TO 'now'")
    server.query("CREATE TABLE plain.added (id int)", "sealed")
    assert see(server) == before


def test_a_setting_that_waits_for_a_restart_is_named(server: Database) -> None:
    server.query("ALTER SYSTEM SET max_connections TO 77")
    server.query("SELECT pg_reload_conf()")
    server.wait("EXISTS (SELECT FROM pg_settings WHERE pending_restart)")
    assert see(server).open == ("max_connections of PostgreSQL waits for a restart",)
    server.query("ALTER SYSTEM RESET max_connections")
    server.query("SELECT pg_reload_conf()")
    server.wait("NOT EXISTS (SELECT FROM pg_settings WHERE pending_restart)")


def test_a_switchover_changes_nothing(cluster: Cluster, server: Database) -> None:
    replica = cluster.add_replica("promoted")
    replica.catch_up(server)
    before = see(replica)
    replica.query("SELECT pg_promote()")
    replica.wait("NOT pg_is_in_recovery()")
    assert see(replica) == before


def test_a_server_that_is_down_is_told(tmp_path: Path) -> None:
    (told,) = postgresql.look(Digester("key"), str(tmp_path), 5432, []).open
    assert told.startswith("the database postgres does not tell: ")
