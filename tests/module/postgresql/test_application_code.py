# SPDX-License-Identifier: Apache-2.0
"""Nothing that the owner of a database sets or defines runs as the superuser, or stops the superuser's work."""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, cast

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical import dump_loader, logical_backup
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical.restore_request import RestoreRequest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import (
    extension_checks,
    temporary_instance,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import restore_host
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.clone import CloneOptions
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import client
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import post_upgrade, queries
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import (
    initial_sync,
    row_comparison,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical.replication_objects import (
    ReplicationObjects,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical.schema import (
    refresh_views,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.server import PostgresServer
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.stages import COPY_NAME
from support.privilege_traps import RECORDER, SHADOWS, TABLE, parse_callers
from support.servers.postgresql import PASSWORD, USER, CertificateFiles, PostgresqlServer
from support.servers.run_module import fail_module, run_module

LIMITED = {"limited"}
SETTINGS = {
    "search_path": "public, pg_catalog",
    "role": "app",
    "default_transaction_read_only": "on",
    "standard_conforming_strings": "off",
    "client_encoding": "LATIN1",
    "quote_all_identifiers": "on",
}


@dataclass
class Shop:
    """The database `shop`, which belongs to `app`."""

    server: PostgresqlServer
    certificates: CertificateFiles
    offset: int = 0

    def define(self, sql: str, database: str = "shop") -> None:
        """Run SQL as the application, and forget the calls so far."""
        login: dict[str, Any] = {"host": str(self.server.directory), "port": self.server.port, "dbname": database}
        with psycopg.connect(**login, user="app", options="-c default_transaction_read_only=off") as connection:
            connection.execute(sql)
        self.offset = (self.server.directory / "log").stat().st_size

    def callers(self) -> dict[str, set[str]]:
        """Return the calls of the recording function since the last definition."""
        return parse_callers((self.server.directory / "log").read_bytes()[self.offset :].decode())

    def declare(self, check: bool = False, runner: Any = run_module, sql: str = "", **entry: Any) -> Any:
        """Run postgresql_objects for the database."""
        login = {"login_unix_socket": str(self.server.directory), "login_port": self.server.port}
        options = {"databases": [{"name": "shop", "owner": "app", **entry}], "sql_files": {"file": sql}}
        return runner("postgresql_objects", {**login, **options}, check=check)

    @property
    def bin_dir(self) -> str:
        """The directory of the client programs."""
        return str(self.server.programs.directory)


@pytest.fixture
def shop(cluster, monkeypatch) -> Iterator[Shop]:
    """A database whose owner has changed its settings and attached the recording function to a table."""
    server = cluster.primary
    for name, value in {**server.programs.environment, "PGUSER": "postgres"}.items():
        monkeypatch.setenv(name, value)
    # The servers trust local connections, so no client has to switch to the postgres account.
    monkeypatch.setattr(restore_host, "_AS_USER", ())
    monkeypatch.setattr(client, "_switch_effective_user", contextlib.nullcontext)
    server.query(f"CREATE ROLE app LOGIN CREATEDB; CREATE ROLE restorer LOGIN SUPERUSER PASSWORD '{PASSWORD}'")
    server.query("CREATE DATABASE shop OWNER app")
    found = Shop(server, cluster.certificates)
    found.define(RECORDER + SHADOWS + TABLE)
    found.define("".join(f"ALTER DATABASE shop SET {name} = {value};" for name, value in SETTINGS.items()))
    yield found
    leftovers = server.query("SELECT count(*) FROM pg_roles WHERE rolname ~ '^holdfast_limited'")
    for name in server.query("SELECT array_agg(quote_ident(datname)) FROM pg_database WHERE oid > 16383"):
        server.query(f"DROP DATABASE {name} WITH (FORCE)")
    server.query("DROP OWNED BY app; DROP ROLE app, restorer")
    assert leftovers == 0


def test_convergence_ignores_the_owners_functions_and_settings(shop: Shop) -> None:
    for check in (True, False):
        assert shop.declare(check, schemas=["sales"], extensions=["citext"])["changed"]
    assert shop.callers() == {}
    assert (
        shop.server.query("SELECT extnamespace::regnamespace::text FROM pg_extension ORDER BY oid DESC", "shop")
        == '"public"'
    )


@pytest.mark.parametrize("check", [True, False])
def test_schema_file_cannot_return_to_the_superuser(shop: Shop, check: bool) -> None:
    sql = "CREATE TABLE items AS SELECT public.record_caller('file') AS done"
    shop.declare(check, sql=sql, access=[{"schema": "sales", "sql": "file"}])
    assert shop.callers() == {"file": LIMITED}
    owner = shop.server.query("SELECT tableowner FROM pg_tables WHERE schemaname = 'sales'", "shop")
    assert owner == (None if check else "app")


def test_extension_is_not_created_next_to_an_overload(shop: Shop) -> None:
    assert "could run an application's public.current_database()" in shop.declare(
        runner=fail_module, extensions=["dblink"]
    )
    shop.define("DROP FUNCTION public.current_database, public.pg_get_userbyid")
    assert "create extension dblink in shop" in shop.declare(extensions=["dblink"])["changes"]


def restore(shop: Shop, *dump_options: str, **options: Any) -> None:
    directory = shop.server.directory.parent / "dump"
    shutil.rmtree(directory, ignore_errors=True)
    target = f"host={shop.server.directory} port={shop.server.port} user=postgres dbname=shop"
    shop.server.programs.run("pg_dump", "--format=directory", f"--file={directory}", *dump_options, target)
    files = {"ca_cert": str(shop.certificates.ca), "client_cert": str(shop.certificates.pem)}
    postgresql = {"bin_dir": shop.bin_dir, "port": shop.server.port, "user": "dumper", "password": "", **files}
    server = dump_loader.build_target_server(BackupContext({"postgresql": postgresql}), "127.0.0.1", PASSWORD)
    properties = logical_backup.read_database_properties(server.client, "shop")
    dump_loader.load_dump(server, RestoreRequest("logical", "shop", **options), str(directory), properties, check=False)


def test_restored_rows_are_checked_as_their_owner(shop: Shop) -> None:
    restore(shop, into="copy")
    assert shop.callers() == {"check": LIMITED, "index": LIMITED}
    assert shop.server.query("SELECT email FROM customers", "copy") == "private@example.net"


def test_restored_table_is_checked_as_its_owner(shop: Shop) -> None:
    restore(shop, tables=("public.customers",), replace=True)
    assert shop.callers() == {"check": LIMITED, "index": LIMITED}
    assert (
        shop.server.query("SELECT count(*) FROM pg_tables WHERE tablename = 'customers' AND tableowner = 'app'", "shop")
        == 2
    )


def test_data_only_restore_runs_as_the_owner_without_triggers(shop: Shop) -> None:
    shop.define("CREATE TABLE a (id serial PRIMARY KEY, b int REFERENCES a); INSERT INTO a (b) VALUES (2), (1)")
    restore(shop, "--schema-only", into="copy", kind="schema")
    shop.define("CREATE TRIGGER added BEFORE INSERT ON customers FOR EACH ROW EXECUTE FUNCTION record_row()", "copy")
    restore(shop, "--data-only", into="copy", kind="data")
    assert shop.callers() == {"check": LIMITED, "index": LIMITED}
    assert shop.server.query("SELECT count(*) + max(last_value) FROM a, a_id_seq", "copy") == 4
    shop.define("TRUNCATE a, customers; ALTER TABLE customers ENABLE ALWAYS TRIGGER added", "copy")
    with pytest.raises(OperationError, match=r"would fire for the restored rows: added on public\.customers"):
        restore(shop, "--data-only", into="copy", kind="data")


def test_stored_search_path_is_restored_as_a_value(shop: Shop) -> None:
    shop.define(
        "SELECT set_config('search_path', 'public,a;b', true); ALTER DATABASE shop SET search_path FROM CURRENT"
    )
    restore(shop, into="copy")
    assert shop.server.query("SHOW search_path", "copy") == 'public, "a;b"'


def test_drill_probes_find_unqualified_tables_without_privileges(shop: Shop) -> None:
    options = "SET default_transaction_read_only = off; SET ROLE postgres"
    shop.server.query(f"{options}; COMMIT; CREATE EXTENSION citext; CREATE TABLE others AS SELECT 1 AS id", "shop")
    shop.define("ALTER TABLE customers ADD name citext")
    server = temporary_instance.TemporaryInstance(str(shop.server.directory), shop.server.port, shop.bin_dir)
    texts = [
        "SELECT count(*) = 1 FROM customers, others;",
        "SELECT false",
        "VALUES (true), (true)",
        "SELECT true, false",
        "SELECT FROM customers, others",
    ]
    results = [temporary_instance.run_probe_query(server, {"database": "shop", "query": text}) for text in texts]
    assert [check.ok for check in results] == [True, False, False, False, False], results
    assert [check.ok for check in extension_checks.check_extensions(server, "shop")] == [True]
    assert shop.callers() == {"index": LIMITED}


def clone(shop: Shop, query: str, **more: str) -> None:
    settings = restore_host.RestoreSettings("", "", "", shop.bin_dir, "", port=shop.server.port)
    options = CloneOptions("source", [{"database": "shop", "query": query, **more}], "")
    restore_host._detach_clone_from_source(
        restore_host.LocalPostgresServer(settings, str(shop.server.directory)), options
    )


def test_clone_sql_finds_unqualified_tables_without_privileges(shop: Shop) -> None:
    shop.server.query(
        "SET default_transaction_read_only = off; SET ROLE postgres; COMMIT; CREATE TABLE others ()", "shop"
    )
    clone(shop, "UPDATE customers SET email = 'masked'; DELETE FROM others; VACUUM FULL; CREATE TABLE added ()")
    assert shop.callers() == {"check": LIMITED, "index": LIMITED, "trigger": LIMITED}
    assert shop.server.query("SELECT email FROM customers", "shop") == "masked"
    assert shop.server.query("SELECT tableowner FROM pg_tables WHERE tablename = 'added'", "shop") == "app"


def test_clone_sql_has_the_privileges_of_its_role(shop: Shop) -> None:
    with pytest.raises(OperationError, match="permission denied"):
        clone(shop, "SELECT FROM pg_authid")
    clone(shop, "SELECT FROM pg_authid", role="postgres")
    with pytest.raises(OperationError, match=r'clone_sql\[0\] (?s:.*)"customers"'):
        clone(shop, "VACUUM FULL customers", role="pg_monitor")


@pytest.fixture
def old(shop: Shop) -> PostgresServer:
    """The server as an upgrade sees it, where the system user is also the superuser."""
    name = USER if os.geteuid() == 0 else "postgres"
    shop.server.query(
        f"DO $$ BEGIN IF to_regrole('{name}') IS NULL THEN CREATE ROLE {name} LOGIN SUPERUSER; END IF; END $$"
    )
    return PostgresServer(15, "", shop.bin_dir, name, str(shop.server.directory), shop.server.port)


def test_upgrade_inspects_and_compares_without_running_code_as_the_superuser(shop: Shop, old: PostgresServer) -> None:
    old.query(queries.STALE_COLLATIONS, "shop")
    assert row_comparison.compare_tables(old, old, row_comparison.list_tables(old, ["shop"]), 30, lambda: None) == []
    post_upgrade.collect_statistics(old, 1)
    assert shop.callers() == {"index": LIMITED}


def test_database_name_is_not_a_connection_string(shop: Shop, old: PostgresServer) -> None:
    shop.server.query('CREATE DATABASE "dbname=postgres" OWNER app')
    assert old.query("SELECT current_database()", "dbname=postgres") == "dbname=postgres"


# The function finds record_caller only through the search_path. The server logs each call as `unqualified`.
UNQUALIFIED = """
CREATE FUNCTION public.normalized(text) RETURNS text LANGUAGE plpgsql IMMUTABLE
  AS $$ BEGIN PERFORM record_caller('unqualified'); RETURN lower($1); END $$;
CREATE TABLE public.names AS SELECT 'Ada' AS name;
"""
INDEXED = f"{UNQUALIFIED} CREATE INDEX names_index ON public.names (public.normalized(name));"
HAS_STATISTICS = "SELECT EXISTS (SELECT FROM pg_stats WHERE tablename = 'names_index')"


@pytest.fixture
def before_17(shop: Shop) -> None:
    if int(shop.server.query("SHOW server_version_num")) >= 170000:
        pytest.skip("PostgreSQL 17 restricts the search_path of maintenance commands")


@pytest.mark.usefixtures("before_17")
@pytest.mark.parametrize("has_role_setting", [False, True])
def test_clone_analyzes_an_index_with_unqualified_calls(shop: Shop, has_role_setting: bool) -> None:
    moved = "ALTER DATABASE shop SET search_path = ''; ALTER ROLE app SET search_path = public"
    shop.define(INDEXED + (moved if has_role_setting else ""))
    clone(shop, "SELECT")
    assert shop.callers() == {"index": LIMITED, "unqualified": LIMITED}
    assert shop.server.query(HAS_STATISTICS, "shop")


@pytest.mark.parametrize("is_partition", [False, True], ids=["table", "partition"])
def test_clone_analyzes_a_superusers_table_without_the_applications_functions(
    shop: Shop, old: PostgresServer, is_partition: bool
) -> None:
    old.query(
        """CREATE FUNCTION public.tagged(int) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN current_database(); END';
        CREATE TABLE public.others AS SELECT 1 AS id; CREATE INDEX ON public.others (public.tagged(id))""",
        "shop",
    )
    if is_partition:
        shop.define("CREATE TABLE public.parent (id int) PARTITION BY LIST (id)")
        old.query("ALTER TABLE public.parent ATTACH PARTITION public.others DEFAULT", "shop")
    clone(shop, "SELECT")
    assert shop.callers() == {"index": LIMITED}


@pytest.mark.usefixtures("before_17")
def test_restore_analyzes_an_expression_with_unqualified_calls(shop: Shop) -> None:
    shop.define(f"{UNQUALIFIED} CREATE STATISTICS public.lowered ON public.normalized(name) FROM public.names")
    restore(shop, into="copy")
    assert shop.callers()["unqualified"] == LIMITED


@pytest.mark.usefixtures("before_17")
@pytest.mark.parametrize("step", ["reindex", "statistics"])
def test_upgrade_maintains_an_index_with_unqualified_calls(shop: Shop, old: PostgresServer, step: str) -> None:
    shop.define(INDEXED)
    if step == "reindex":
        post_upgrade.rebuild_collated_indexes(old, [{"name": "public.names_index", "database": "shop"}], 1)
    else:
        post_upgrade.collect_statistics(old, 1)
        assert shop.server.query(HAS_STATISTICS, "shop")
    assert shop.callers()["unqualified"] == LIMITED


def test_failed_initial_statistics_do_not_extend_the_downtime(shop: Shop, old: PostgresServer) -> None:
    shop.define(INDEXED)
    assert not post_upgrade.collect_minimal_statistics(old, 1, 60)


@pytest.mark.usefixtures("before_17")
def test_collation_change_rebuilds_an_index_with_unqualified_calls(shop: Shop, old: PostgresServer) -> None:
    collation = "CREATE COLLATION public.outdated (provider = icu, locale = 'und', version = '1');"
    shop.define(f"{UNQUALIFIED} {collation} CREATE INDEX ON public.names (public.normalized(name) COLLATE outdated)")
    login = {"login_unix_socket": str(shop.server.directory), "login_port": shop.server.port}
    assert "rebuild public.names_normalized_idx in shop" in run_module("_postgresql_collations", login)["changes"]
    assert shop.callers() == {"unqualified": LIMITED}


SECURED = """
CREATE TABLE secured (id int); CREATE POLICY positive ON secured USING (id > 0);
ALTER TABLE secured ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; INSERT INTO secured VALUES (1);
"""


@pytest.mark.usefixtures("before_17")
@pytest.mark.parametrize("query", ["SELECT normalized(name) FROM names", "TABLE secured"])
def test_upgrade_refreshes_a_view_as_its_owner_would(shop: Shop, old: PostgresServer, query: str) -> None:
    shop.define(f"{UNQUALIFIED} {SECURED} CREATE MATERIALIZED VIEW summary AS {query} WITH NO DATA")
    refresh_views(old, "shop", ["public.summary"])
    assert shop.server.query("SELECT count(*) FROM summary", "shop") == 1
    assert "superuser" not in shop.callers().get("unqualified", ())


def test_schema_file_can_fill_a_table_with_row_security(shop: Shop) -> None:
    shop.declare(sql=SECURED, access=[{"schema": "sales", "sql": "file"}])
    assert shop.server.query("SELECT count(*) FROM sales.secured", "shop") == 1


@pytest.mark.parametrize("tables", [(), ("public.customers",)], ids=["database", "table"])
def test_restore_keeps_a_database_with_the_longest_name(shop: Shop, tables: tuple[str, ...]) -> None:
    name = "ä" * 31 + "a"
    shop.server.query(f'CREATE DATABASE "{name}" TEMPLATE shop OWNER app')
    shop.define("UPDATE public.customers SET email = 'newer'", name)
    restore(shop, into=name, replace=True, tables=tables)
    assert shop.server.query("SELECT email FROM public.customers", name) == "private@example.net"
    kept = shop.server.query("SELECT max(datname::text) FROM pg_database WHERE datname ~ '_before_[0-9T]{15}$'")
    assert bool(kept) != bool(tables)


def test_restore_accepts_spaces_in_owners_and_schemas(shop: Shop, old: PostgresServer) -> None:
    old.query(
        """CREATE ROLE "shop owner" ROLE app; CREATE SCHEMA "EU sales" AUTHORIZATION "shop owner";
        ALTER TABLE public.customers SET SCHEMA "EU sales"; ALTER TABLE "EU sales".customers OWNER TO "shop owner";""",
        "shop",
    )
    shop.define("SELECT")
    restore(shop, into="copy")
    assert shop.callers()["check"] == LIMITED
    old.query('TRUNCATE "EU sales".customers', "copy")
    restore(shop, "--data-only", into="copy", kind="data")
    assert old.query('SELECT count(*) FROM "EU sales".customers', "copy") == 1


def test_table_named_like_timescaledbs_catalog_is_restored_as_its_owner(shop: Shop) -> None:
    shop.define("CREATE SCHEMA _timescaledb_catalog; ALTER TABLE customers SET SCHEMA _timescaledb_catalog")
    restore(shop, into="copy")
    assert shop.callers() == {"check": LIMITED, "index": LIMITED}


def test_upgrade_ignores_an_applications_publication_of_the_same_name(shop: Shop, old: PostgresServer) -> None:
    old.query("CREATE TABLE public.others (); ALTER TABLE public.others REPLICA IDENTITY FULL", "shop")
    shop.define(f"""CREATE PUBLICATION {COPY_NAME}; COMMENT ON PUBLICATION {COPY_NAME} IS '{{"public.others": "n"}}'""")
    ReplicationObjects(old, "1").drop_in_database("shop")
    assert old.query("SELECT relreplident FROM pg_class WHERE relname = 'others'", "shop") == "f"


def test_upgrade_restores_the_replica_identities_that_it_changed(shop: Shop, old: PostgresServer) -> None:
    traces, identity = ReplicationObjects(old, "1"), "SELECT relreplident FROM pg_class WHERE relname = 'customers'"
    traces.create_publication("shop", ["public.customers"], {"public.customers": "d"})
    assert old.query(identity, "shop") == "f"
    traces.drop_in_database("shop")
    assert old.query(identity, "shop") == "d"


def test_upgrade_copies_rows_regardless_of_the_databases_role(shop: Shop, old: PostgresServer) -> None:
    shop.define(f"{SECURED} ALTER POLICY positive ON secured USING (false)")
    shop.server.query("CREATE DATABASE copy")
    old.query("CREATE TABLE public.secured (id int)", "copy")
    ReplicationObjects(old, "1").create_publication("shop", ["public.secured"], {})
    # A subscription cannot create its slot on its own server.
    old.query("SELECT pg_create_logical_replication_slot('copy', 'pgoutput')", "shop")
    new = SimpleNamespace(query=lambda sql, _: old.query(sql.replace("WITH (", "WITH (create_slot = false, "), "copy"))
    initial_sync.InitialSync._create_subscription(cast("Any", SimpleNamespace(_old=old, _new=new)), "shop", "copy")
    try:
        wait_for_copy = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate IN ('s', 'r')"
        deadline = time.monotonic() + 30
        while not shop.server.query(wait_for_copy, "copy") and time.monotonic() < deadline:
            time.sleep(0.05)
        assert shop.server.query("SELECT count(*) FROM secured", "copy") == 1
    finally:
        old.query(f"DROP SUBSCRIPTION {COPY_NAME}", "copy")


@pytest.mark.e2e_full
def test_restore_accepts_dots_in_schemas_and_tables(shop: Shop, old: PostgresServer) -> None:
    shop.define(
        """CREATE SCHEMA "a.b"; CREATE TABLE "a.b".c AS SELECT 1 AS id; CREATE TABLE "a.b".d ();
        CREATE SCHEMA a; CREATE TABLE a."b.c" AS SELECT 2 AS id"""
    )
    both = """SELECT ARRAY[(SELECT id FROM "a.b".c), (SELECT id FROM a."b.c")]"""
    restore(shop, "--schema-only", into="copy", kind="schema")
    restore(shop, "--data-only", into="copy", kind="data")
    assert old.query(both, "copy") == [1, 2]
    old.query("""DROP SCHEMA "a.b" CASCADE; UPDATE a."b.c" SET id = 3""", "copy")
    restore(shop, into="copy", tables=('"a.b".c',))
    assert old.query(both, "copy") == [1, 3]
    restore(shop, into="copy", tables=('a."b.c"',), replace=True)
    assert old.query(both, "copy") == [1, 2]
