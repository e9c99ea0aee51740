# SPDX-License-Identifier: Apache-2.0
"""Stalled projections are found in stores that Marten wrote, without running one application's code as another."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer import pool_inspection, session_leaks
from support.privilege_traps import RECORDER
from support.servers.event_stores import EventStoreServer

EARLIER = "now() - interval '1 hour'"
STALL = f"""
UPDATE events.mt_events SET timestamp = {EARLIER};
UPDATE events.mt_event_progression SET last_seq_id = 10, last_updated = {EARLIER} WHERE name = 'Order:All';
"""
STALLED = ["projection Order:All is stalled at event 10"]
PRIVILEGES = """
ALTER SCHEMA events OWNER TO store_owner;
GRANT USAGE ON SCHEMA events TO store_daemon;
ALTER TABLE events.mt_events OWNER TO store_owner;
ALTER TABLE events.mt_event_progression OWNER TO store_owner;
GRANT SELECT ON ALL TABLES IN SCHEMA events TO store_daemon;
"""


def inspect(server: EventStoreServer, user: str, *declared: str) -> list[str]:
    """Return the findings for the pool of `user`. `declared` names the other users in the inventory."""
    pools = {
        "socket": f"{server.database.directory}/.s.PGSQL.{server.port}",
        "users": dict.fromkeys((user, *declared), ""),
    }
    pool_inspection.read_session_states({**pools, "tracked": []}, "projected", user, 1)
    return [
        one.found.partition(",")[0]
        for one in pool_inspection.find_stalled_marten_projections(pools, "projected", user, "here")
    ]


def record(server: EventStoreServer, *declared: str) -> tuple[list[str], set[str]]:
    """Return the findings for the pool of store_daemon, and the users as which the recording function ran."""
    log = server.database.directory / "log"
    offset = log.stat().st_size
    found = inspect(server, "store_daemon", *declared)
    return found, set(re.findall(r"LOG: +recorded \w+ as (\w+)", log.read_bytes()[offset:].decode()))


@pytest.fixture
def shared(server: EventStoreServer) -> Iterator[EventStoreServer]:
    """A server with a stalled store, which store_owner owns and store_daemon can read."""
    server.make("projected", "marten-9.29.0/guid")
    server.run("projected", f"CREATE ROLE store_owner LOGIN; CREATE ROLE store_daemon LOGIN; {STALL}{PRIVILEGES}")
    server.run("projected", RECORDER)
    yield server
    server.drop("projected")
    server.query("postgres", "DROP ROLE store_owner, store_daemon")


@pytest.mark.parametrize(("store", "name"), [("9.29.0/guid", "Order:All"), ("9.58.0/tenants", "Order:All:north")])
def test_projection_is_reported_only_while_an_event_is_pending(server, store, name):
    server.make("projected", f"marten-{store}")

    def found(change: str) -> list[str]:
        server.query("projected", f"UPDATE events.{change}")
        return inspect(server, "postgres")

    assert found(f"mt_events SET timestamp = {EARLIER}") == []
    assert found(f"mt_event_progression SET last_seq_id = 10, last_updated = now() WHERE name = '{name}'") == []
    assert found(f"mt_event_progression SET last_updated = {EARLIER}") == [f"projection {name} is stalled at event 10"]
    assert found("mt_events SET timestamp = now()") == []


@pytest.mark.parametrize(
    ("change", "declared", "expected", "callers"),
    [
        ("", ["store_owner"], STALLED, {"store_owner"}),
        ("", [], [], set()),
        ("ALTER ROLE store_owner NOLOGIN", ["store_owner"], [], set()),
        ("ALTER TABLE events.mt_event_progression OWNER TO store_daemon", ["store_owner"], [], set()),
        ("ALTER SCHEMA events OWNER TO store_daemon", ["store_owner"], [], set()),
    ],
    ids=["declared", "undeclared", "nologin", "table-owner", "schema-owner"],
)
def test_store_is_read_as_its_owner_or_not_at_all(shared, change, declared, expected, callers):
    shared.run("projected", f"CREATE INDEX ON events.mt_events (seq_id) WHERE record_caller('index'); {change}")
    assert record(shared, *declared) == (expected, callers)


def test_store_of_a_superuser_is_read_as_the_pools_user(shared):
    shared.run("projected", "CREATE INDEX ON events.mt_events (seq_id) WHERE record_caller('index')")
    shared.run("projected", "REASSIGN OWNED BY store_owner TO postgres")
    assert record(shared, "postgres") == (STALLED, {"store_daemon"})


def test_functions_on_the_search_path_are_not_called(shared):
    shadows = """
    CREATE FUNCTION public.lower(text) RETURNS text RETURN CASE WHEN record_caller('shadow') THEN $1 END;
    CREATE FUNCTION public.now() RETURNS timestamptz RETURN CASE WHEN record_caller('shadow') THEN pg_catalog.now() END;
    ALTER DATABASE projected SET search_path = public, pg_catalog;
    """
    shared.run("projected", shadows)
    assert record(shared, "store_owner") == (STALLED, set())


def test_leaked_search_path_and_cursor_are_still_read(shared):
    shared.query("projected", "ALTER DATABASE projected SET jit = off")
    with shared.connect("projected") as connection:
        connection.execute(
            "SET search_path = events; SET TimeZone = 'Asia/Tokyo'; DECLARE held CURSOR WITH HOLD FOR SELECT 1"
        )
        ((state,),) = connection.execute(session_leaks.QUERY, (session_leaks.list_ignored_settings([]),))
    assert state == {"changed": {"search_path": "events"}, "stored": {"jit": "off"}, "cursors": ["held"]}
