# SPDX-License-Identifier: Apache-2.0
"""Find mistakes in a real WAL archive, and undo them."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.changes import recording, search, undo
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.logical.restore_request import parse_request
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context as contexts
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.planted_mistakes import MIN_ROWS, Mistake, MistakeWorkload
from support.playbook import create_seeded_random
from support.servers.archived_cluster import ArchivedCluster, run_archived_cluster

DEFAULTS = {
    "since": "24h",
    "until": "",
    "database": "",
    "table": "",
    "min_rows": MIN_ROWS,
    "limit": 1000,
    "timeout": 600,
}
SHOP = """
CREATE SCHEMA "Sales";
CREATE TYPE "Sales".state AS ENUM ('open', 'paid');
CREATE TABLE "Sales".orders (id serial PRIMARY KEY, state "Sales".state DEFAULT 'paid', "Odd name" text CHECK ("Odd name" <> ''));
CREATE TABLE lines (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "order" int REFERENCES "Sales".orders ON DELETE CASCADE);
CREATE TABLE events (day int, body json) PARTITION BY RANGE (day);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (0) TO (100);
CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM (100) TO (200);
CREATE INDEX ON events (day);
CREATE TABLE audit (at timestamptz);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (now()); RETURN NULL; END';
CREATE TRIGGER audit AFTER INSERT ON events_2 EXECUTE FUNCTION audit();
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE parts_1 PARTITION OF parts DEFAULT;
INSERT INTO parts VALUES (1);
INSERT INTO "Sales".orders ("Odd name") SELECT g FROM generate_series(1, 200) g;
INSERT INTO lines ("order") SELECT g FROM generate_series(1, 10) g;
INSERT INTO events SELECT g / 3, '{}' FROM generate_series(0, 599) g;
ALTER TABLE lines ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY everyone ON lines USING (true);
"""
CONTENT = """SELECT ARRAY(SELECT t::text FROM "Sales".orders t UNION ALL SELECT t::text FROM lines t
UNION ALL SELECT t::text FROM events t UNION ALL SELECT t::text FROM parts t ORDER BY 1)"""


@pytest.fixture(scope="module")
def shared_cluster() -> Iterator[ArchivedCluster]:
    with run_archived_cluster() as cluster:
        cluster.primary.query("CREATE DATABASE large")
        cluster.primary.query("CREATE TABLE filler AS SELECT repeat('x', 1000) FROM generate_series(1, 30000)", "large")
        cluster.run_pgbackrest("backup", "--type=full")
        yield cluster


@pytest.fixture
def cluster(shared_cluster: ArchivedCluster) -> Iterator[ArchivedCluster]:
    """A cluster with the database `shop`, which is newer than the backup."""
    shared_cluster.primary.query("CREATE DATABASE shop OWNER app")
    shared_cluster.run_script(SHOP, "shop")
    recording.record_names(shared_cluster.context)
    yield shared_cluster
    shared_cluster.primary.query("DROP DATABASE IF EXISTS shop")


def find(cluster: ArchivedCluster, **options: Any) -> dict[str, Any]:
    return search.find_changes(cluster.context, DEFAULTS | options)


def now() -> str:
    return datetime.datetime.now(datetime.UTC).isoformat()


def make_mistake(cluster: ArchivedCluster, sql: str) -> dict[str, Any]:
    """Run SQL, and return the only transaction that is found."""
    since = now()
    cluster.run_script(sql, "shop")
    (transaction,) = find(cluster, since=since)["transactions"]
    return dict(transaction)


def restore(
    cluster: ArchivedCluster, transaction: dict[str, Any], check: bool = False, **options: Any
) -> dict[str, Any]:
    """Use the variables of the printed command."""
    given = dict(word.removeprefix("restore_").split("=") for word in transaction["undo"].split() if "=" in word)
    request = {
        "source": "logical",
        "password": "unused",
        "since": given["since"],
        "transaction": int(given["transaction"]),
    }
    return undo.restore_transaction(cluster.context, parse_request(request | options), check)


def assert_listed(mistake: Mistake, transaction: dict[str, Any]) -> None:
    listed = [(one["action"], one["rows"], one["table"]) for one in transaction["changes"]]
    assert sorted(one[:2] for one in listed) == sorted((action, rows) for action, _oid, rows in mistake.changes)
    for action, oid, rows in mistake.changes:
        assert not mistake.names[oid] or (action, rows, f"public.{mistake.names[oid]}") in listed


@pytest.mark.parametrize(
    ("version", "steps", "undone"),
    [(17, 40, 2), *(pytest.param(version, 300, 12, marks=pytest.mark.e2e_full) for version in (15, 17, 18))],
)
def test_every_mistake_and_no_decoy_is_listed_and_undone(version: int, steps: int, undone: int) -> None:
    generator = create_seeded_random()
    with run_archived_cluster(version) as cluster:
        cluster.add_replica()
        workload = MistakeWorkload(cluster, "shop", generator)
        cluster.run_pgbackrest("backup", "--type=full")
        workload.run(steps // 2)
        cluster.fail_over()
        workload.run(steps // 2)
        result = find(cluster)
        assert result["task_warnings"] == [] and "The oldest WAL was archived at" in result["report"]
        found = {transaction["xid"]: transaction for transaction in result["transactions"]}
        assert list(found) == [mistake.xid for mistake in workload.mistakes], result["report"]
        for mistake in workload.mistakes:
            assert_listed(mistake, found[mistake.xid])
        for mistake in generator.sample(workload.mistakes, undone):
            restored = restore(cluster, found[mistake.xid])
            copies = [workload.read_rows(table["copy"]) for table in restored["tables"]]
            assert copies == [rows for _oid, rows in sorted(mistake.rows.items())]
            # Two undos could otherwise recreate one dropped table under two names, and the second would clash with the first.
            script = f"{restored['insert_sql']}\n{restored['update_sql']}".replace("\nCOMMIT;", "\nROLLBACK;")
            cluster.run_script(script, "shop")


@pytest.mark.parametrize("version", [17, *(pytest.param(version, marks=pytest.mark.e2e_full) for version in (15, 18))])
def test_two_phase_commit_in_the_segment_of_a_failover_is_undone(version: int) -> None:
    """PostgreSQL 17.12 replays that segment from the new timeline's file, but looks for the PREPARE record in the old one's."""
    with run_archived_cluster(version) as cluster:
        cluster.add_replica()
        cluster.primary.query("CREATE DATABASE shop OWNER app")
        cluster.run_script("CREATE TABLE orders AS SELECT generate_series(1, 100)", "shop")
        cluster.run_pgbackrest("backup", "--type=full")
        sql = "BEGIN; DELETE FROM orders; PREPARE TRANSACTION 'one'; COMMIT PREPARED 'one'"
        transaction = make_mistake(cluster, sql)
        cluster.fail_over()
        assert [table["rows_then"] for table in restore(cluster, transaction)["tables"]] == [100]


def test_search_continues_after_a_segment_switch_that_spans_two_pages(cluster: ArchivedCluster) -> None:
    since, offset = now(), "(pg_current_wal_insert_lsn() - '0/0') % 8192"
    with cluster.connect("shop", "postgres") as connection:
        # The switch record has 24 bytes, of which 16 follow the next page's header of 24 bytes.
        while connection.execute("SELECT (pg_switch_wal() - '0/0') % 8192").fetchone() != (40,):
            connection.execute(
                f"DO $$BEGIN WHILE {offset} <> 8184 LOOP"
                " PERFORM pg_logical_emit_message(false, '', repeat('x', (random() * 64)::int)); END LOOP; END$$"
            )
    cluster.run_script("DROP TABLE lines", "shop")
    result = find(cluster, since=since)
    assert (result["task_warnings"], len(result["transactions"])) == ([], 1)


@pytest.mark.parametrize(
    ("sql", "first"),
    [
        ("TRUNCATE one; TRUNCATE two; TRUNCATE three; ALTER TABLE one ALTER id TYPE bigint", "TRUNCATE"),
        ("TRUNCATE one; TRUNCATE two; TRUNCATE three; ALTER TABLE one DROP CONSTRAINT one_pkey", "TRUNCATE"),
        ("TRUNCATE one, two, three; ALTER TABLE two ALTER id TYPE bigint", "TRUNCATE"),
        ("TRUNCATE one; TRUNCATE two; TRUNCATE three; DROP TABLE one", "DROP TABLE"),
        ("DROP TABLE one; TRUNCATE two; TRUNCATE three; ALTER TABLE two ALTER id TYPE bigint", "DROP TABLE"),
        ("TRUNCATE two; DROP TABLE one; TRUNCATE three; ALTER TABLE three ALTER id TYPE bigint", "DROP TABLE"),
    ],
)
def test_truncations_are_found_if_the_transaction_deletes_their_new_files(
    cluster: ArchivedCluster, sql: str, first: str
) -> None:
    for name in ("one", "two", "three"):
        cluster.run_script(f"CREATE TABLE {name} (id int PRIMARY KEY, note text UNIQUE)", "shop")
    recording.record_names(cluster.context)
    found = {one["table"]: one["action"] for one in make_mistake(cluster, f"BEGIN; {sql}; COMMIT")["changes"]}
    assert found == {"public.one": first, "public.two": "TRUNCATE", "public.three": "TRUNCATE"}


@pytest.mark.parametrize(
    ("sql", "changes"),
    [
        ('DELETE FROM "Sales".orders', ["DELETE Sales.orders 200", "DELETE public.lines 10"]),
        ("""UPDATE "Sales".orders SET state = 'open'""", ["UPDATE Sales.orders 200"]),
        ("DELETE FROM events WHERE ctid::text LIKE '%1)' OR day > 150", None),
        ('TRUNCATE "Sales".orders RESTART IDENTITY CASCADE', ["TRUNCATE Sales.orders 0", "TRUNCATE public.lines 0"]),
        ("DROP TABLE parts_1", ["DROP TABLE public.parts_1 0"]),
        ("TRUNCATE events_2; DROP TABLE lines", None),
        ('DROP TABLE events, lines, "Sales".orders', None),
    ],
)
def test_printed_sql_puts_back_the_rows(cluster: ArchivedCluster, sql: str, changes: list[str] | None) -> None:
    before = cluster.primary.query(CONTENT, "shop")
    transaction = make_mistake(cluster, f"BEGIN; {sql}; COMMIT")
    assert changes in (None, [f"{one['action']} {one['table']} {one['rows']}" for one in transaction["changes"]])
    restored = restore(cluster, transaction)
    print(restored["report"])
    assert "before_transaction" in restored["report"] and restored["task_warnings"] == []
    cluster.run_script(f"{restored['insert_sql']}\n{restored['update_sql']}", "shop")
    assert cluster.primary.query(CONTENT, "shop") == before
    cluster.run_script('INSERT INTO "Sales".orders DEFAULT VALUES; INSERT INTO lines DEFAULT VALUES', "shop")
    with pytest.raises(OperationError, match="already exists"):
        restore(cluster, transaction)


@pytest.mark.parametrize(
    ("sql", "warning"),
    [
        ("UPDATE events_1 SET body = '[]'", "has no primary key"),
        ('UPDATE "Sales".orders SET id = -id WHERE id > 10', "no longer has the keys of 190 rows"),
        ("TRUNCATE lines RESTART IDENTITY; INSERT INTO lines DEFAULT VALUES", "has reused the keys of 1 row"),
    ],
)
def test_rows_that_cannot_be_matched_are_reported(cluster: ArchivedCluster, sql: str, warning: str) -> None:
    restored = restore(cluster, make_mistake(cluster, sql))
    assert warning in restored["task_warnings"][0]
    assert bool(restored["insert_sql"]) == sql.startswith("TRUNCATE")


@pytest.mark.parametrize("strategy", ["WAL_LOG", "FILE_COPY"])
def test_table_of_a_copied_database_is_restored(cluster: ArchivedCluster, strategy: str) -> None:
    since = now()
    cluster.primary.query(f"CREATE DATABASE copied TEMPLATE large STRATEGY {strategy}")
    cluster.primary.query("DROP TABLE filler", "copied")
    (transaction,) = find(cluster, since=since)["transactions"]
    assert restore(cluster, transaction)["tables"][0]["rows_then"] == 30000
    cluster.primary.query("DROP DATABASE copied")


def test_rewritten_shared_catalog_is_not_listed(cluster: ArchivedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "MARGIN_SECONDS", 0)
    cluster.primary.query("VACUUM FULL pg_shdepend")
    for _segment in range(4):
        cluster.primary.query("CHECKPOINT")
        cluster.run_pgbackrest("check")
    cluster.primary.query("SELECT pg_sleep(1)")
    recording.record_names(cluster.context)
    assert [one["table"] for one in make_mistake(cluster, "DROP TABLE lines")["changes"]] == ["public.lines"]


def test_dropped_database_is_restored_under_a_new_name(
    cluster: ArchivedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    before, since, needed = cluster.primary.query(CONTENT, "shop"), now(), []
    cluster.primary.query("ALTER DATABASE shop OWNER TO postgres")
    cluster.primary.query("DROP DATABASE shop")
    result = find(cluster, since=since, database="shop")
    (transaction,) = result["transactions"]
    assert f"xid {transaction['xid']}  DROP DATABASE  shop\n    ansible-playbook" in result["report"]
    with monkeypatch.context() as patch:
        patch.setattr(contexts, "require_free_space", lambda _path, size, _purpose: needed.append(size))
        assert "Would restore" in restore(cluster, transaction, check=True)["report"]
    assert 15e6 < needed[0] < cluster.primary.query("SELECT pg_database_size('large')")
    name = restore(cluster, transaction)["database"]
    assert name == f"shop_before_{transaction['xid']}"
    assert cluster.primary.query(CONTENT, name) == before


def test_transaction_that_began_before_the_period_is_counted_in_full(
    cluster: ArchivedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search, "MARGIN_SECONDS", 0)
    with cluster.connect("shop") as connection, connection.transaction():
        connection.execute("DELETE FROM events_1")
        for _segment in range(3):
            cluster.primary.query("CHECKPOINT")
            cluster.run_pgbackrest("check")
        cluster.primary.query("SELECT pg_sleep(1)")
        recording.record_names(cluster.context)
        since = now()
    (transaction,) = find(cluster, since=since, table="public.events")["transactions"]
    assert transaction["changes"][0]["rows"] == 300
    assert find(cluster, since=since, table="public.lines")["transactions"] == []


def test_names_that_have_changed_or_were_never_recorded(cluster: ArchivedCluster) -> None:
    (change,) = make_mistake(cluster, "VACUUM FULL lines; TRUNCATE lines; ALTER TABLE lines RENAME TO items")["changes"]
    assert (change["table"], change["table_renamed_to"]) == ("public.lines", "public.items")
    (change,) = make_mistake(cluster, "CREATE TABLE brief (id serial PRIMARY KEY, note text); DROP TABLE brief")[
        "changes"
    ]
    assert change["table"].startswith("(unknown relation with OID")
    with pytest.raises(OperationError, match=r"No table named public\.line has"):
        find(cluster, table="public.line")


def test_unarchived_wal_is_searched_and_a_gap_is_reported() -> None:
    with run_archived_cluster() as cluster:
        cluster.add_replica()
        cluster.primary.query("CREATE DATABASE shop OWNER app")
        cluster.run_script(SHOP, "shop")
        recording.record_names(cluster.context)
        cluster.run_pgbackrest("check")
        cluster.run_script("TRUNCATE lines", "shop")
        lost = cluster.primary.query("SELECT pg_walfile_name(pg_switch_wal())")
        cluster.run_script("DELETE FROM events_1", "shop")
        cluster.run_pgbackrest("check")
        (path,) = cluster.directory.glob(f"repository/archive/**/{lost}-*")
        path.unlink()
        (cluster.directory / "outage").touch()
        cluster.run_script("DELETE FROM events_2", "shop")
        cluster.primary.query("SELECT pg_switch_wal()")
        # Tables that move to another tablespace are not truncated.
        cluster.primary.query("CREATE TABLESPACE other OWNER app LOCATION ''")
        cluster.run_script(
            "ALTER TABLE ALL IN TABLESPACE pg_default OWNED BY app SET TABLESPACE other; DROP TABLE lines", "shop"
        )
        cluster.replicas[0].catch_up(cluster.primary)

        result = find(cluster)
        actions = [one["changes"][0]["action"] for one in result["transactions"]]
        assert actions == ["TRUNCATE", "DELETE", "DELETE", "DROP TABLE"]
        (warning,) = result["task_warnings"]
        assert f"gap at {lost}. It was read from a member" in warning

        cluster.patroni["/cluster"] = {"members": []}
        result = find(cluster)
        assert [one["changes"][0]["table"] for one in result["transactions"]] == ["public.events_1"]
        assert f"gap at {lost}. Its changes are missing" in result["task_warnings"][-1]
        assert "may be incomplete" in result["report"]
