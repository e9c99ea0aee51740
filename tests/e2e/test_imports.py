# SPDX-License-Identifier: Apache-2.0
"""Servers on the controller are imported into the lab, which reaches them only through their ports."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator
from functools import partial
from typing import Any

import psycopg
import pytest
import valkey
from support import sentinel
from support.lab import Lab, eventually
from support.playbook import PlaybookRun
from support.servers import postgresql_import, valkey_import
from support.servers.postgresql import PASSWORD, PostgresqlServer
from support.servers.valkey_servers import ValkeyServers

SECRET = "only-for-the-import"


def get_controller_address(lab: Lab) -> str:
    return f"{lab.addresses['node1'].rpartition('.')[0]}.1"


def get_report(run: PlaybookRun) -> str:
    """Return the summary of a run, after checking that the run shows no password."""
    assert not [secret for secret in (SECRET, PASSWORD) if secret in run.stdout + run.stderr]
    return "".join(result.get("msg", "") for _host, task, result in run.results if task == "Report the result")


def fail_over(lab: Lab) -> None:
    """Kill the primary, and let it return as a replica."""
    old = lab.leader()
    lab.hosts[old].run("systemctl kill --signal=KILL patroni; systemctl stop patroni")
    others = [name for name in lab.hosts if name != old]
    assert "f" in eventually(
        lambda: [lab.sql("SELECT pg_is_in_recovery()", host=one) for one in others], lambda found: "f" in found
    )
    lab.hosts[old].check_output("systemctl start patroni")
    lab.wait_for_replicas()


@dataclasses.dataclass
class DatabaseImport:
    """The import of `shop` into the lab's `orderdb`."""

    lab: Lab
    source: PostgresqlServer

    @property
    def options(self) -> dict[str, Any]:
        return {
            # The certificate is for the loopback address.
            "import_source": f"postgresql://legacy:{PASSWORD}@{get_controller_address(self.lab)}:{self.source.port}/shop?sslmode=verify-ca",
            "import_source_ca": (self.source.directory.parent / "ca.crt").read_text(),
            "import_database": "orderdb",
            "import_roles": {"Report Reader": "orderuser"},
            "import_accept": ["keyless", "existing", "space"],
            "confirm_import": self.lab.cluster,
        }

    def play(self, action: str, *arguments: str, **variables: Any) -> str:
        variables = {**self.options, "import_action": action, **variables}
        return get_report(self.lab.play("import_postgresql", "-vvv", *arguments, **variables))

    def start_application(self) -> postgresql_import.Application:
        return postgresql_import.Application(partial(postgresql_import.connect, self.source, user="legacy"))

    def assert_imported(self, application: postgresql_import.Application) -> None:
        assert (
            postgresql_import.list_differences(
                partial(postgresql_import.connect, self.source), partial(self.lab.connect, port=5000)
            )
            == []
        )
        with self.lab.connect() as pooled:
            assert {number for (number,) in pooled.execute("SELECT id FROM orders")} >= application.orders != set()
            pooled.execute("INSERT INTO items (order_id) VALUES (1)")


@pytest.fixture
def database(lab: Lab) -> Iterator[DatabaseImport]:
    with postgresql_import.run_server(15, get_controller_address(lab), "wal_level = logical") as source:
        postgresql_import.create_source(source, has_reader=False)
        yield DatabaseImport(lab, source)


@pytest.mark.e2e("import_postgresql", seconds=50)
@pytest.mark.nondestructive
def test_database_is_imported_and_rolled_back(lab: Lab, database: DatabaseImport) -> None:
    identity = "SELECT oid FROM pg_database WHERE datname = 'orderdb'"
    original = lab.sql(identity)
    with database.start_application() as application:
        assert "Imported and verified orderdb" in database.play("cutover")
    database.assert_imported(application)
    kept = database.play("rollback", import_accept=["writes"]).rpartition(" ")[2].removesuffix(".")
    lab.sql(f'DROP DATABASE "{kept}" WITH (FORCE)')
    assert lab.sql(identity) == original
    postgresql_import.connect(database.source, user="legacy").close()


def test_import_survives_a_killed_playbook_and_a_failover(lab: Lab, database: DatabaseImport) -> None:
    with postgresql_import.connect(database.source, user="legacy") as connection:
        connection.execute("CREATE TABLE large (id int PRIMARY KEY, data text)")
        connection.execute("INSERT INTO large SELECT g, md5(g::text) FROM generate_series(1, 500000) g")
    assert (
        "confirm_import"
        in lab.play(
            "import_postgresql",
            expect="failure",
            **{**database.options, "import_action": "cutover", "confirm_import": ""},
        ).failures
    )
    with database.start_application() as application:
        assert "legacy becomes orderuser" in database.play("copy", "--check")
        # The copy cannot start while a transaction is open on the source.
        with postgresql_import.connect(database.source, user="legacy") as blocker, blocker.transaction():
            blocker.execute("SELECT txid_current()")
            assert not lab.interrupt(
                10, "import_postgresql", after="Perform the import action", **database.options
            ).finished
        assert eventually(lambda: lab.sql("SELECT count(*) FROM pg_subscription"), lambda count: count == "1") == "1"
        fail_over(lab)
        assert "ready for the cutover" in database.play("copy")
        assert "Import of orderdb from" in lab.play("status").stdout
        lab.play("site")
        lab.play("backup")
        print(database.play("cutover"))
    database.assert_imported(application)
    database.play("cleanup")
    with pytest.raises(psycopg.OperationalError, match="too many connections"):
        postgresql_import.connect(database.source, user="legacy")
    lab.play("site")
    lab.play("check")
    for host in lab.hosts.values():
        assert PASSWORD not in host.check_output("journalctl --no-pager")


def test_rollback_after_a_failover_returns_every_write(lab: Lab, database: DatabaseImport) -> None:
    # Up to PostgreSQL 15, only a superuser can subscribe.
    database.source.query(f"CREATE ROLE mover SUPERUSER LOGIN PASSWORD '{PASSWORD}'")
    options = {"import_source": database.options["import_source"].replace("legacy", "mover"), "import_reverse": True}
    failures = lab.play("import_postgresql", "--check", expect="failure", **database.options | options).failures
    assert "which restarts every member" in failures
    parameters: dict[str, Any] = {
        "patroni_parameters": {"max_wal_size": "1GB", "max_slot_wal_keep_size": "1GB", "wal_level": "logical"},
        "patroni_hba": re.findall(r'Add "(.*?)" to patroni_hba', failures)[:1],
    }
    for playbook in ("site", "update"):
        lab.play(playbook, **parameters)
    with database.start_application():
        database.play("cutover", **options)
    with postgresql_import.Application(lab.connect) as application:
        lab.play("site", **parameters)
        lab.play("check", **parameters)
        fail_over(lab)
        before = len(application.orders)
        assert eventually(lambda: len(application.orders), lambda count: count > before) > before
        kept = database.play("rollback", **options).rpartition(" ")[2].removesuffix(".")
    assert {*database.source.query("SELECT array_agg(id) FROM orders", "shop")} >= application.orders
    lab.sql(f'ALTER DATABASE "{kept}" CONNECTION LIMIT -1')
    source = partial(postgresql_import.connect, database.source, user="legacy")
    assert postgresql_import.list_differences(source, partial(lab.connect, port=5000, database=kept)) == []
    slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"
    assert [lab.sql(slots, host=name) for name in lab.hosts] == ["0"] * len(lab.hosts)
    assert lab.sql("SELECT count(*) FROM pg_roles WHERE rolname ~ '^holdfast_reverse'") == "0"
    assert "holdfast_reverse_" not in lab.hosts["node1"].check_output(
        "patronictl -c /etc/patroni/config.yml show-config"
    )


def import_keys(lab: Lab, version: str, ports: tuple[int, ...]) -> None:
    """Import a Redis that is in use, compare it with the lab, and roll the import back."""
    address = get_controller_address(lab)
    settings = {"cluster-enabled": "no", "maxmemory": "0", "bind": f"127.0.0.1 {address}", "protected-mode": "no"}
    options = {**lab.valkey_options("admin", lab.secret("valkey_admin")), "decode_responses": False}
    clients: list[Any] = [valkey.Valkey(host, port, **options) for host in lab.addresses.values() for port in ports]
    target = valkey_import.Keyspace([client for client in clients if client.role()[0] == b"master"])
    before = target.read_all()
    with ValkeyServers(version, 1, settings=settings) as servers:
        source = valkey_import.Keyspace.connect(servers)
        source("ACL", "SETUSER", "importer", "on", f">{SECRET}", "~*", "&*", "+@all", "-@write", "-config")
        valkey_import.fill(source)
        play = partial(
            lab.play, "import_valkey", "-vvv", import_source=f"redis://importer:{SECRET}@{address}:{servers.ports[0]}"
        )
        with valkey_import.write_randomly(source):
            assert "Changes are copied as they happen" in get_report(play())
        assert "Imported and verified" in get_report(play(import_action="cutover"))
        assert target.read_all() == {**before, **source.read_all()}
    get_report(play(import_action="rollback", import_accept=["writes"], confirm_import=lab.cluster))
    assert target.read_all() == before


@pytest.mark.e2e("import_valkey", seconds=25)
@pytest.mark.nondestructive
def test_keys_are_imported_into_cluster_mode(lab: Lab) -> None:
    import_keys(lab, "redis-8.0", (7001, 7002))


@pytest.mark.snapshot(sentinel.REPLICATED)
@pytest.mark.nondestructive
@pytest.mark.parametrize("version", ["redis-7.0", "redis-8.0"])
def test_keys_are_imported_into_replication_mode(lab: Lab, version: str) -> None:
    import_keys(lab, version, (sentinel.SERVER,))
