# SPDX-License-Identifier: Apache-2.0
"""A database for tests of an import, an application that writes to it, and a comparison that shares no code with the import."""

from __future__ import annotations

import contextlib
import os
import random
import shutil
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg

from support import ROOT
from support.servers.ports import free_ports
from support.servers.postgresql import PASSWORD, USER, PostgresqlBinaries, PostgresqlServer, create_certificates
from support.servers.postgresql_releases import create_wrappers

RELEASES = {15: "bookworm", 17: "trixie", 18: "forky"}
# As a hosted service sets them up: `legacy` owns the database and may replicate, but is not a superuser.
SOURCE_ROLES = (
    f"CREATE ROLE legacy LOGIN REPLICATION PASSWORD '{PASSWORD}'",
    'CREATE ROLE "Report Reader"',
    "CREATE DATABASE shop OWNER legacy",
)
SCHEMA = """
CREATE EXTENSION citext;
CREATE TABLE orders (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer citext, note text, details jsonb, price float8, at timestamptz DEFAULT now(),
  twice int GENERATED ALWAYS AS (length(customer) * 2) STORED);
ALTER TABLE orders ALTER note SET STORAGE EXTERNAL;
INSERT INTO orders (customer, note, price) SELECT 'Customer ' || g, repeat('x', CASE WHEN g < 20 THEN 9000 ELSE 9 END), g / 7.0
  FROM generate_series(1, 5000) g;
CREATE INDEX ON orders (customer);
COMMENT ON INDEX orders_customer_idx IS 'For the search';
CREATE STATISTICS orders_prices ON customer, price FROM orders;
CREATE TABLE items (id serial PRIMARY KEY, order_id bigint REFERENCES orders, code text UNIQUE);
CREATE TABLE audit (line text);
CREATE TABLE twins (value int);
ALTER TABLE twins REPLICA IDENTITY FULL;
CREATE FUNCTION record_item() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.audit VALUES (TG_OP); RETURN NEW; END $$;
CREATE TRIGGER record_item AFTER INSERT ON items FOR EACH ROW EXECUTE FUNCTION record_item();
ALTER TABLE items ENABLE ALWAYS TRIGGER record_item;
CREATE TABLE a (id int PRIMARY KEY);
CREATE TABLE b (id int PRIMARY KEY REFERENCES a);
CREATE TABLE days (id int, half int, PRIMARY KEY (id, half)) PARTITION BY LIST (half);
CREATE TABLE days_0 PARTITION OF days FOR VALUES IN (0);
CREATE TABLE days_1 PARTITION OF days FOR VALUES IN (1);
CREATE INDEX ON days (half, id);
CREATE TABLE "Tenant data" (id int PRIMARY KEY, tenant name);
INSERT INTO "Tenant data" VALUES (1, 'first'), (2, 'second');
ALTER TABLE "Tenant data" ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON "Tenant data" FOR SELECT TO "Report Reader", legacy USING (id = 1);
GRANT SELECT ON "Tenant data" TO "Report Reader";
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO "Report Reader";
CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM "Tenant data";
CREATE MATERIALIZED VIEW a_total AS TABLE totals;
CREATE VIEW grouped AS SELECT id, tenant FROM "Tenant data" GROUP BY id;
CREATE MATERIALIZED VIEW of_grouped AS TABLE grouped;
CREATE MATERIALIZED VIEW itself_grouped AS SELECT id, tenant FROM "Tenant data" GROUP BY id;
CREATE UNIQUE INDEX ON itself_grouped (id);
CREATE SEQUENCE numbers;
SELECT setval('numbers', 99, false);
"""
MARTEN = ROOT / "tests/data/events/marten-9.58.0/guid.sql"
# The changes that pgcopydb 0.17 or 0.18 applies wrongly or not at all, and those that it applies correctly.
CHANGES = (
    "INSERT INTO orders (customer, note, details) VALUES ('null', 'null', '{\"name\": \"O''Brien\"}')",
    "UPDATE orders SET price = random() WHERE id = 1 + (random() * 30)::int",
    "INSERT INTO items (order_id, code) VALUES (1, md5(random()::text))",
    "UPDATE audit SET line = 'seen' WHERE ctid = (SELECT ctid FROM audit WHERE line <> 'seen' LIMIT 1)",
    "INSERT INTO twins VALUES (1), (1); DELETE FROM twins WHERE ctid = (SELECT ctid FROM twins LIMIT 1)",
    "UPDATE twins SET value = 2 WHERE ctid = (SELECT ctid FROM twins LIMIT 1)",
    "TRUNCATE a, b; INSERT INTO a VALUES (1), (2); INSERT INTO b VALUES (1)",
    "TRUNCATE days; INSERT INTO days VALUES (1, 0), (2, 1); UPDATE days SET half = 1 - half",
    "SELECT pg_logical_emit_message(true, 'application', 'hello')",
    "UPDATE events.mt_streams SET version = version + 1",
)
Connect = Callable[[], psycopg.Connection[Any]]


def read_database(connect: Connect) -> dict[str, Any]:
    """Return every row and sequence value, and the definition of every index, constraint and trigger."""
    with connect() as connection:
        connection.execute("SET timezone = 'UTC'; SET search_path = pg_catalog")
        found = {}
        relations = (
            "SELECT oid::regclass::text, relkind FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm', 'S')"
        )
        for name, kind in connection.execute(relations).fetchall():
            columns = "last_value, is_called" if kind == "S" else "t::text"
            found[name] = sorted(connection.execute(f"SELECT {columns} FROM {name} t".encode()).fetchall())
        for definition in (
            "pg_get_indexdef(indexrelid) || indisvalid FROM pg_index WHERE indrelid >= 16384 AND indrelid::regclass::text !~ '^pg_toast'",
            "pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid >= 16384 AND contype <> 'n'",
            "pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger WHERE NOT tgisinternal",
            "concat(relname, relrowsecurity, relreplident) FROM pg_class WHERE oid >= 16384 AND relkind = 'r'",
            "stxname FROM pg_statistic_ext",
        ):
            found[definition] = sorted(connection.execute(f"SELECT {definition}".encode()).fetchall())
        return found


def list_differences(one: Connect, other: Connect) -> list[str]:
    """Return the parts of read_database that differ."""
    first, second = read_database(one), read_database(other)
    assert first["events.mt_events"], "the source lacks the event store"
    return sorted(name for name in {*first, *second} if first.get(name) != second.get(name))


class Application(threading.Thread):
    """Applies CHANGES at random while the block runs, and reconnects after any error. `orders` has the acknowledged IDs."""

    def __init__(self, connect: Connect) -> None:
        super().__init__()
        self._connect, self._stop_event = connect, threading.Event()
        self.orders: set[int] = set()
        self.errors: list[psycopg.Error] = []
        self.last_write = 0.0

    def __enter__(self) -> Application:
        self.start()
        return self

    def __exit__(self, *_details: object) -> None:
        self._stop_event.set()
        self.join()

    def run(self) -> None:
        choose = random.Random(1).choice
        while not self._stop_event.wait(0.02):
            try:
                with self._connect() as connection:
                    while not self._stop_event.wait(0.01):
                        connection.execute(choose(CHANGES).encode())
                        [(number,)] = connection.execute("INSERT INTO orders DEFAULT VALUES RETURNING id")
                        self.orders.add(number)
                        self.last_write = time.monotonic()
            except psycopg.OperationalError:
                continue
            except psycopg.Error as error:
                self.errors.append(error)


@contextlib.contextmanager
def run_server(version: int, address: str = "127.0.0.1", *settings: str) -> Iterator[PostgresqlServer]:
    """Run a server with TLS, which trusts its socket and asks other clients for a password. Its CA is in `directory.parent`."""
    with tempfile.TemporaryDirectory(prefix="holdfast-import-") as name:
        home = Path(name)
        programs = PostgresqlBinaries(
            create_wrappers(RELEASES[version], version, home / "programs"),
            {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"},
        )
        pem = create_certificates(home).pem
        for path in (home, pem):
            shutil.chown(path, USER)
        home.chmod(0o755)
        server = PostgresqlServer("server", home / "data", free_ports(1)[0], programs)
        programs.run(
            "initdb", "-D", server.directory, "-U", "postgres", "--no-sync", "--auth-local=trust", "--auth-host=reject"
        )
        (server.directory / "pg_hba.conf").write_text(
            "local all all trust\nlocal replication all trust\nhostssl all all all scram-sha-256\n"
        )
        own = [
            f"port = {server.port}",
            f"listen_addresses = '{address}'",
            f"unix_socket_directories = '{server.directory}'",
        ]
        own += ["ssl = on", f"ssl_cert_file = '{pem}'", f"ssl_key_file = '{pem}'", "jit = off"]
        with (server.directory / "postgresql.conf").open("a") as stream:
            stream.write("\n".join([*own, *settings, ""]))
        server.start()
        try:
            yield server
        finally:
            if (server.directory / "postmaster.pid").exists():
                server.stop()


def connect(server: PostgresqlServer, database: str = "shop", user: str = "postgres") -> psycopg.Connection[Any]:
    """Connect through the server's socket."""
    return psycopg.connect(host=str(server.directory), port=server.port, user=user, dbname=database, autocommit=True)


def create_source(server: PostgresqlServer, has_reader: bool = True) -> None:
    """Create the database `shop`. has_reader: whether the target has a user of its own for "Report Reader"."""
    for statement in SOURCE_ROLES:
        server.query(statement)
    with connect(server, user="legacy") as connection:
        connection.execute(SCHEMA)
    # Its owner sees only one of the rows.
    secured = 'ALTER MATERIALIZED VIEW visible OWNER TO "Report Reader"; REFRESH MATERIALIZED VIEW visible'
    if has_reader:
        server.query(f'CREATE MATERIALIZED VIEW visible AS TABLE "Tenant data"; {secured}', "shop")
    with tempfile.NamedTemporaryFile("w") as script:
        script.write(MARTEN.read_text())
        script.flush()
        Path(script.name).chmod(0o644)
        address = ["-h", server.directory, "-p", server.port, "-U", "legacy", "shop"]
        server.programs.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", script.name, *address)
