# SPDX-License-Identifier: Apache-2.0
"""A database is imported from PostgreSQL 15 into 17 with an account that is not a superuser, while an application writes to it."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_import import status
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical.row_comparison import (
    Table,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical.snapshot_comparison import (
    TableComparison,
)
from support.servers import run_module as modules
from support.servers.postgresql import PASSWORD, USER, PostgresqlServer
from support.servers.postgresql_import import (
    Application,
    connect,
    create_source,
    list_differences,
    read_database,
    run_server,
)

MODULE = "_postgresql_import"
FAST = ("fsync = off", "wal_retrieve_retry_interval = 200ms")
LEFTOVERS = """
SELECT (SELECT count(*) FROM pg_replication_slots) + (SELECT count(*) FROM pg_publication) + (SELECT count(*) FROM pg_subscription)"""
STAGING = "SELECT datname FROM pg_database WHERE datname ~ '^holdfast_import'"


@dataclass
class Import:
    """A source with the database `shop`, a target that declares it, and the module that connects them."""

    source: PostgresqlServer
    target: PostgresqlServer

    def build_arguments(self, action: str, *accept: str, **more: Any) -> dict[str, Any]:
        return {
            "action": action,
            "source": f"postgresql://legacy:{PASSWORD}@127.0.0.1:{self.source.port}/shop",
            "source_ca": (self.source.directory.parent / "ca.crt").read_text(),
            "ca_dir": str(self.target.directory.parent),
            "roles": {"Report Reader": "reader"},
            "accept": list(accept or ["keyless"]),
            "data_dir": str(self.target.directory),
            "socket_dir": str(self.target.directory),
            "bin_dir": str(self.target.programs.directory),
            "port": self.target.port,
            "user": USER,
            "stall_timeout": 30,
            "reverse_hosts": ["127.0.0.1"],
            "reverse_port": self.target.port,
            **more,
        }

    def run(self, action: str, *accept: str, check: bool = False, **more: Any) -> dict[str, Any]:
        return modules.run_module(MODULE, self.build_arguments(action, *accept, **more), check=check)

    def fail(self, action: str, *accept: str, check: bool = False, **more: Any) -> str:
        return modules.fail_module(MODULE, self.build_arguments(action, *accept, **more), check=check)

    def start_application(self) -> Application:
        return Application(partial(connect, self.source, user="legacy"))

    def list_differences(self) -> list[str]:
        return list_differences(partial(connect, self.source), partial(connect, self.target))

    def list_findings(self) -> list[tuple[str, str]]:
        found = status.read_import_status(self.target.client)
        return [(finding.rule, finding.found) for one in found for finding in status.check_import(one)]

    def assert_source_is_open(self) -> None:
        with connect(self.source, user="legacy") as connection:
            connection.execute("INSERT INTO orders DEFAULT VALUES")

    def assert_nothing_is_left(self) -> None:
        assert (self.source.query(LEFTOVERS, "shop"), self.target.query(LEFTOVERS)) == (0, 0)
        assert self.source.query("SELECT relreplident FROM pg_class WHERE relname = 'audit'", "shop") == "d"
        assert self.target.query(STAGING) is None
        assert self.target.query("SELECT to_regnamespace('holdfast_import')") is None
        assert self.target.query("SELECT rolname FROM pg_roles WHERE rolname ~ '^holdfast'") is None


@pytest.fixture(scope="module")
def servers() -> Iterator[Import]:
    with (
        run_server(15, "127.0.0.1", "wal_level = logical", *FAST) as source,
        run_server(17, "127.0.0.1", "wal_level = logical", *FAST) as target,
    ):
        for statement in (f"CREATE ROLE {USER} SUPERUSER LOGIN", "CREATE ROLE app LOGIN", "CREATE ROLE reader"):
            target.query(statement)
        yield Import(source, target)


@pytest.fixture
def case(servers: Import) -> Iterator[Import]:
    create_source(servers.source)
    for statement in (
        "CREATE DATABASE shop OWNER app",
        "REVOKE ALL ON DATABASE shop FROM PUBLIC",
        "ALTER DATABASE shop SET work_mem = '7MB'",
    ):
        servers.target.query(statement)
    yield servers
    if servers.target.query("SELECT to_regnamespace('holdfast_import')"):
        servers.run("rollback", "writes")
    for server in (servers.source, servers.target):
        while name := server.query("SELECT datname FROM pg_database WHERE datname ~ '^shop'"):
            server.query(f'DROP DATABASE "{name}" WITH (FORCE)')
    servers.source.query('DROP ROLE legacy, "Report Reader"')


def test_database_in_use_is_imported_without_a_difference(case: Import) -> None:
    before = read_database(partial(connect, case.source))
    plan = case.run("copy", check=True)["summary"]
    assert re.search(r"PostgreSQL 15 and has .* takes about .* Report Reader becomes reader, legacy becomes app", plan)
    assert read_database(partial(connect, case.source)) == before
    case.assert_nothing_is_left()

    case.source.query("ALTER ROLE legacy SET idle_session_timeout = '500ms'")
    with case.start_application() as application:
        assert "ready for the cutover" in case.run("copy")["summary"]
        assert not case.run("copy")["changed"]
        with pytest.raises(psycopg.OperationalError, match="permission denied"):
            connect(case.target, case.target.query(STAGING), "app")
        for server in (case.source, case.target):
            server.stop()
            server.start()
        assert "not finished" in case.fail("cleanup")
        assert "Writes were blocked for" in case.run("cutover")["summary"]
        finished = time.monotonic()
        # The application keeps trying to reconnect during this time.
        time.sleep(0.3)
    assert application.last_write < finished
    assert [error for error in application.errors if not isinstance(error, psycopg.errors.ReadOnlySqlTransaction)] == []
    assert case.list_differences() == []
    with connect(case.target, user="app") as connection:
        assert {number for (number,) in connection.execute("SELECT id FROM orders")} >= application.orders != set()
        connection.execute("INSERT INTO items (order_id) VALUES (1); CREATE TABLE later ()")
        assert connection.execute("SHOW work_mem").fetchone() == ("7MB",)
    readable = 'SET ROLE reader; SELECT (SELECT count(*) FROM "Tenant data") + (SELECT count(*) FROM later)'
    assert case.target.client.fetch_value(readable, "shop", search_path="public", row_security="on") == 1
    with pytest.raises(psycopg.OperationalError, match="too many connections"):
        case.assert_source_is_open()

    assert not case.run("cutover")["changed"]
    assert "add writes to import_accept" in case.fail("rollback")
    assert case.run("cleanup")["changed"]
    assert not case.run("cleanup")["changed"]
    case.assert_nothing_is_left()
    assert case.target.query("SELECT string_agg(datname, ' ') FROM pg_database WHERE datname ~ '^shop'") == "shop"
    assert PASSWORD not in (case.target.directory / "log").read_text()


def test_truncation_cannot_empty_the_snapshots_of_a_comparison(case: Import, monkeypatch: pytest.MonkeyPatch) -> None:
    """TRUNCATE also hides the rows from earlier snapshots, unless their transactions have locked the table."""
    servers = (case.source, case.target)
    for server in servers:
        server.query("CREATE TABLE staged AS SELECT 1 AS id", "shop")
    sum_chunks = TableComparison._sum_chunks

    def truncate_first(self: TableComparison, side: Any, *arguments: Any) -> tuple[int, int]:
        with connect(servers[side is target]) as connection, pytest.raises(psycopg.errors.LockNotAvailable):
            connection.execute("SET lock_timeout = 50; TRUNCATE staged")
        return sum_chunks(self, side, *arguments)

    monkeypatch.setattr(TableComparison, "_sum_chunks", truncate_first)
    with (
        case.source.client.connect("shop") as source,
        case.source.client.connect("shop") as locker,
        case.target.client.connect("shop") as target,
    ):
        large = (Table("shop", "public.staged", ("id",)), 1 << 30)
        TableComparison(source, target, "", 30, "").compare_all([large], locker)


def test_check_lists_every_obstacle(case: Import) -> None:
    with connect(case.source) as connection:
        connection.execute(
            """CREATE UNLOGGED TABLE cache (id int); ALTER TABLE cache OWNER TO legacy; CREATE PUBLICATION feed;
            ALTER TABLE "Tenant data" FORCE ROW LEVEL SECURITY; SELECT lo_create(0);
            CREATE TABLE documents (body json); ALTER TABLE documents REPLICA IDENTITY FULL, OWNER TO legacy;
            REVOKE UPDATE, DELETE, TRUNCATE ON a FROM legacy; ALTER ROLE legacy NOREPLICATION"""
        )
    case.target.query("CREATE TABLE old ()", "shop")
    case.source.query('ALTER ROLE "Report Reader" LOGIN')
    with connect(case.source, user="Report Reader"):
        message = case.fail("copy", "writes", check=True, roles={})
    assert re.search(
        "cannot read or lock public.a.*cannot end the sessions of Report Reader.*body cannot be compared", message
    )
    assert re.findall(r"add (\w+) to import_accept", message) == [
        "omitted",
        "existing",
        "offline",
        "keyless",
        "unlogged",
    ]
    for part in (
        "BYPASSRLS",
        "Report Reader have no counterpart",
        "lacks the REPLICATION",
        "1 large object",
        "public.audit",
    ):
        assert part in message
    case.source.query("CREATE TABLE foreign_owned (); ALTER DATABASE shop OWNER TO postgres", "shop")
    assert re.search("cannot block logins.*does not own public.foreign_owned", case.fail("cutover"))
    assert "has no database missing" in case.fail("copy", database="missing")
    assert "Set import_database" in case.fail("copy", database="postgres")
    assert "password authentication failed" in case.fail(
        "copy", source=f"host=127.0.0.1 port={case.source.port} user=legacy password=x dbname=shop"
    )
    assert "SSL error" in case.fail("copy", source_ca=(case.target.directory.parent / "ca.crt").read_text())
    case.source.query("DROP PUBLICATION feed", "shop")
    case.assert_nothing_is_left()


@pytest.mark.parametrize(
    "change", ["DELETE FROM orders WHERE id = 4000", "UPDATE orders SET price = price + 1e-9 WHERE id = 4000"]
)
def test_difference_in_a_busy_table_stops_the_cutover(case: Import, change: str) -> None:
    with case.start_application():
        case.run("copy")
        case.target.query(change, case.target.query(STAGING))
        assert "public.orders differs" in case.fail("cutover")
    case.assert_source_is_open()
    case.run("rollback")
    case.assert_nothing_is_left()


def test_session_that_cannot_be_ended_stops_the_cutover(case: Import) -> None:
    case.run("copy")
    with connect(case.source):
        assert re.search("sessions of .*postgres.* cannot be ended", case.fail("cutover"))
    case.assert_source_is_open()
    case.run("cutover")
    assert case.list_differences() == []
    case.target.query("INSERT INTO a VALUES (77)", "shop")
    case.source.stop()
    assert "add source_lost" in case.fail("rollback", "writes")
    assert case.target.query("SELECT max(id) FROM a", "shop") == 77
    case.source.start()
    kept = re.findall(r"kept as (\w+)", case.run("rollback", "writes")["summary"])[0]
    case.assert_source_is_open()
    assert (case.target.query("SELECT max(id) FROM a", kept), case.target.query("SELECT to_regclass('a')", "shop")) == (
        77,
        None,
    )
    case.assert_nothing_is_left()


def test_schema_change_and_lost_slot_are_reported(case: Import) -> None:
    case.run("copy")
    assert case.list_findings() == []
    case.source.query("ALTER TABLE orders ADD discount int; UPDATE orders SET discount = 1", "shop")
    case.source.query("CREATE TABLE filler AS SELECT generate_series(1, 30000); DROP TABLE filler")
    assert all("schema has changed" in case.fail(action) for action in ("copy", "cutover"))
    assert case.list_findings() == [("import_replicating", "the source's tables have changed")]
    case.run("copy", "keyless", "recopy", max_retained_wal=1)
    staging = case.target.query(STAGING)
    case.target.query(f"ALTER SUBSCRIPTION {staging} DISABLE", staging)
    case.source.wait("NOT EXISTS (SELECT FROM pg_replication_slots WHERE active)")
    case.source.query("CREATE TABLE filler AS SELECT generate_series(1, 30000); DROP TABLE filler")
    assert [rule for rule, _found in case.list_findings()] == ["import_replicating", "import_retained_wal"]
    assert "is not connected to the source" in case.fail("cutover", stall_timeout=1)
    case.source.query("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots", "shop")
    assert "has lost the slot" in case.fail("cutover")
    assert case.list_findings() == [("import_replicating", "the source has lost the slot")]
    case.assert_source_is_open()


@pytest.mark.parametrize(
    ("side", "moment"),
    [
        ("source", "EXISTS (SELECT FROM pg_replication_slots)"),
        ("target", "EXISTS (SELECT FROM pg_stat_activity WHERE query ~ '^COPY ')"),
        ("source", "(SELECT datconnlimit FROM pg_database WHERE datname = 'shop') = 0"),
        ("target", "EXISTS (SELECT FROM pg_shdescription WHERE description = 'Imported completely')"),
        ("target", "EXISTS (SELECT FROM pg_database WHERE datname ~ '^shop_before')"),
    ],
    ids=["starting", "loading", "blocked", "complete", "renamed"],
)
def test_killed_run_is_resumed(case: Import, side: str, moment: str) -> None:
    with case.start_application() as application, connect(getattr(case, side), "postgres") as watcher:
        module = modules.start(MODULE, case.build_arguments("cutover"))
        while watcher.execute(f"SELECT {moment}".encode()).fetchone() != (True,):
            assert module.poll() is None, module.communicate()
            time.sleep(0.001)
        module.kill()
        module.communicate()
        assert case.run("cutover")["changed"]
    assert case.list_differences() == []
    assert {*case.target.query("SELECT array_agg(id) FROM orders", "shop")} >= application.orders != set()
    case.run("cleanup")
    case.assert_nothing_is_left()


def test_source_without_replication_is_dumped(case: Import) -> None:
    case.source.query("ALTER ROLE legacy NOREPLICATION")
    with connect(case.source, user="legacy") as connection:
        connection.execute("""SELECT lo_from_bytea(4711, 'picture'); GRANT SELECT ON LARGE OBJECT 4711 TO "Report Reader";
            CREATE UNLOGGED TABLE cache AS SELECT 1 AS id""")
    assert re.search("Logical replication is not available.*add offline", case.fail("cutover"))
    assert not case.run("copy", "offline")["changed"]
    with case.start_application() as application:
        while not application.orders:
            time.sleep(0.01)
        case.run("cutover", "offline")
    assert case.list_differences() == []
    assert (
        case.target.client.fetch_value("SET ROLE reader; SELECT convert_from(lo_get(4711), 'UTF8')", "shop")
        == "picture"
    )
    assert case.target.query("SELECT lomowner::regrole::text FROM pg_largeobject_metadata", "shop") == "app"
    case.run("cleanup")
    case.assert_nothing_is_left()


def test_large_object_that_is_written_during_the_dump_stops_the_cutover(case: Import) -> None:
    case.source.query("ALTER ROLE legacy NOREPLICATION")
    module = modules.start(MODULE, case.build_arguments("cutover", "offline"))
    while module.poll() is None:
        with contextlib.suppress(psycopg.OperationalError), connect(case.source, user="legacy") as connection:
            while module.poll() is None:
                connection.execute(
                    "BEGIN READ WRITE; SELECT lo_from_bytea(0, 'picture'); COMMIT; SELECT pg_sleep(0.01)"
                )
    with pytest.raises(modules.ModuleFailedError, match="changed the source's large objects"):
        modules.finish(module)
    case.assert_source_is_open()


def test_new_password_reaches_the_subscription(case: Import) -> None:
    case.run("copy")
    case.source.query("ALTER ROLE legacy PASSWORD 'changed'; SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    source = case.build_arguments("")["source"].replace(PASSWORD, "changed")
    assert case.run("copy", source=source)["changed"]
    case.run("cutover", source=source)
    case.run("cleanup", source=source)


def test_rollback_that_waits_for_a_lock_does_not_break_updates(case: Import) -> None:
    with connect(case.source, user="legacy") as application, connect(case.source) as reader:
        application.execute("CREATE TABLE zones (name text)")
        case.run("copy")
        with reader.transaction():
            reader.execute("TABLE zones")
            module = modules.start(MODULE, case.build_arguments("rollback"))
            case.source.wait("EXISTS (SELECT FROM pg_locks WHERE NOT granted)")
            application.execute("UPDATE audit SET line = 'seen'")
    modules.finish(module)
    case.assert_nothing_is_left()


@pytest.mark.e2e_full
def test_generated_column_without_a_key_is_an_obstacle_on_18(case: Import) -> None:
    with run_server(18, "127.0.0.1", "wal_level = logical") as source:
        create_source(source)
        source.query("ALTER TABLE audit ADD size int GENERATED ALWAYS AS (length(line)) STORED", "shop")
        assert "public.audit in the source has a generated column" in Import(source, case.target).fail("copy")


def test_source_that_restarts_during_the_load_is_copied_by_the_subscription(case: Import) -> None:
    with connect(case.source, user="legacy") as connection:
        connection.execute(
            "CREATE TABLE large (id int PRIMARY KEY); INSERT INTO large SELECT generate_series(1, 400000)"
        )
    with case.start_application(), connect(case.source, "postgres") as watcher:
        module = modules.start(MODULE, case.build_arguments("copy", jobs=1))
        while not watcher.execute("SELECT FROM pg_stat_activity WHERE query ~ '^COPY public.large '").rowcount:
            assert module.poll() is None, module.communicate()
        case.source.stop()
        case.source.start()
        assert "The subscription copies the remaining tables" in str(modules.finish(module)["warnings"])
        case.run("cutover")
    assert case.list_differences() == []


def write_to_target_and_roll_back(case: Import) -> None:
    """Cut over, let the application write to the target, and return to the source with all of its writes."""
    assert case.run("cutover", reverse=True)["slots"][0]["state"] == "present"
    # Triggers and replica identities differ until the rollback.
    assert [name for name in case.list_differences() if " FROM pg_" not in name] == []
    case.target.query("GRANT SELECT (id) ON orders TO reader; CREATE SEQUENCE later", "shop")
    with Application(partial(connect, case.target, user="app")) as application:
        case.source.wait("(SELECT count(pid) FROM pg_stat_subscription) = 1")
        assert case.list_findings() == []
        with pytest.raises(psycopg.Error, match=r"too many connections|read-only"):
            case.assert_source_is_open()
        result = case.run("rollback")
    assert ("It has every write" in result["summary"], result["slots"][0]["state"]) == (True, "absent")
    kept = re.findall(r"kept as (\w+)", result["summary"])[0]
    assert list_differences(partial(connect, case.source), partial(connect, case.target, kept)) == ["public.later"]
    assert {*case.source.query("SELECT array_agg(id) FROM orders", "shop")} >= application.orders != set()
    case.assert_source_is_open()
    case.assert_nothing_is_left()


def test_rollback_returns_every_write_to_the_source(case: Import) -> None:
    assert "cannot subscribe to this cluster. Use a superuser" in case.fail("copy", check=True, reverse=True)
    case.source.query("ALTER ROLE legacy SUPERUSER")
    assert "restarted one at a time" in case.run("copy", check=True, reverse=True)["summary"]
    assert "The source cannot subscribe" in case.fail("cutover", reverse=True, reverse_port=1)
    assert case.target.query("SELECT count(*) FROM pg_replication_slots") == 0
    case.assert_source_is_open()
    write_to_target_and_roll_back(case)


def test_source_that_is_not_a_superuser_subscribes_from_16_on(case: Import) -> None:
    with run_server(17, "127.0.0.1", "wal_level = logical", *FAST) as source:
        create_source(source)
        source.query('GRANT pg_create_subscription TO legacy; GRANT "Report Reader" TO legacy')
        write_to_target_and_roll_back(Import(source, case.target))


@pytest.mark.parametrize(
    ("side", "change", "message"),
    [
        ("target", "CREATE TABLE later (id int)", "tables of shop have changed"),
        ("target", "SELECT lo_create(0)", "it has a large object"),
        ("source", "BEGIN READ WRITE; DELETE FROM orders WHERE id = 4000; COMMIT", "public.orders differs"),
    ],
)
def test_rollback_that_would_lose_data_leaves_the_target_open(
    case: Import, side: str, change: str, message: str
) -> None:
    case.source.query("ALTER ROLE legacy SUPERUSER")
    case.run("cutover", reverse=True)
    getattr(case, side).query(change, "shop")
    assert message in case.fail("rollback")
    with connect(case.target, user="app") as connection:
        connection.execute("UPDATE audit SET line = 'seen'")
    case.run("cleanup")
    case.assert_nothing_is_left()
    assert case.source.query("SELECT tgenabled FROM pg_trigger WHERE tgname = 'record_item'", "shop") == "A"


@pytest.mark.parametrize(
    "moment", ["datname = 'shop' AND datconnlimit = 0", "datname ~ '^shop_imported'"], ids=["blocked", "renamed"]
)
def test_killed_rollback_loses_nothing(case: Import, moment: str) -> None:
    case.source.query("ALTER ROLE legacy SUPERUSER")
    case.run("cutover", reverse=True)
    with (
        Application(partial(connect, case.target, user="app")) as application,
        connect(case.target, "postgres") as watcher,
    ):
        module = modules.start(MODULE, case.build_arguments("rollback"))
        while not watcher.execute(f"SELECT FROM pg_database WHERE {moment}".encode()).rowcount:
            assert module.poll() is None, module.communicate()
        module.kill()
        module.communicate()
        assert "A rollback is unfinished" in case.fail("cleanup")
        case.run("rollback")
    assert {*case.source.query("SELECT array_agg(id) FROM orders", "shop")} >= application.orders != set()
    case.assert_nothing_is_left()


def test_rollback_that_accepts_a_loss_does_not_repeat_ids(case: Import) -> None:
    case.source.query("ALTER ROLE legacy SUPERUSER")
    case.run("cutover", reverse=True)
    case.target.query("INSERT INTO orders DEFAULT VALUES", "shop")
    while case.source.query("SELECT count(*) FROM orders", "shop") == 5000:
        time.sleep(0.05)
    case.run("rollback", "writes")
    case.assert_source_is_open()
    case.assert_nothing_is_left()
