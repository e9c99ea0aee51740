# SPDX-License-Identifier: Apache-2.0
"""What the inventory declares is what runs: removed declarations, harmful changes, drift, and reads on replicas."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import psycopg
import pytest
from support import INVENTORIES
from support.lab import Lab, eventually
from support.playbook import PlaybookRun
from support.workload import assert_rejected, read_findings

OWNER = {"name": "orderuser"}
PASSWORD = "a-long-password-of-a-guest"
RULES = "nft --stateless list table inet holdfast"


def declare(lab: Lab, **variables: Any) -> PlaybookRun:
    return lab.play("site", "--tags", "patroni", **variables)


def replicas(lab: Lab) -> list[str]:
    return sorted(set(lab.hosts) - {lab.leader()})


def routed(lab: Lab, port: int) -> set[str]:
    """Return the members that answer on one of HAProxy's ports."""
    addresses = set()
    # HAProxy chooses the member with the fewest connections, including PgBouncer's idle ones, so each connection must stay open.
    with ExitStack() as connections:
        for _attempt in range(6):
            connection = connections.enter_context(lab.connect(port=port))
            addresses |= {address for (address,) in connection.execute("SELECT host(inet_server_addr())")}
    return {name for name, address in lab.addresses.items() if address in addresses}


@contextmanager
def suspended(lab: Lab, host: str, backend_type: str) -> Iterator[None]:
    pid = lab.sql(f"SELECT pid FROM pg_stat_activity WHERE backend_type = '{backend_type}'", host=host)
    lab.hosts[host].check_output(f"kill -STOP {pid}")
    try:
        yield
    finally:
        lab.hosts[host].check_output(f"kill -CONT {pid}")


@pytest.mark.nondestructive
def test_hosts_of_another_cluster_are_not_destroyed(lab: Lab) -> None:
    assert_rejected(
        lab, "belongs to the cluster 'lab'", "destroy", "--check", cluster_name="staging", confirm_destroy="staging"
    )


@pytest.mark.nondestructive
def test_certificates_rotate_with_application_hosts(lab: Lab) -> None:
    only_hosts: dict[str, Any] = {"applications": [], "patroni_event_stores": [], "patroni_akka": []}
    assert lab.play("rotate_certificates", f"--inventory={INVENTORIES / 'applications'}", **only_hosts).changes


@pytest.mark.nondestructive
def test_new_user_needs_the_primary(lab: Lab) -> None:
    limit, users = ("--limit", replicas(lab)[0], "--tags", "patroni"), [OWNER, {"name": "late", "password": PASSWORD}]
    assert "create role late" in lab.play("site", *limit, expect="failure", patroni_users=users).failures
    assert lab.play("site", *limit).changes == {}


@pytest.mark.nondestructive
def test_removed_attributes_are_revoked(lab: Lab) -> None:
    state = "SELECT rolcreatedb, pg_has_role(oid, 'pg_write_all_data', 'MEMBER'), isfinite(rolvaliduntil)"
    state += " FROM pg_roles WHERE rolname = 'orderuser'"
    more = {"flags": ["LOGIN", "CREATEDB"], "member_of": ["pg_write_all_data"], "expires": "2040-01-01"}
    declare(lab, patroni_users=[{**OWNER, **more}])
    assert lab.sql(state) == "t|t|t"
    declare(lab, patroni_users=[{**OWNER, "flags": ["LOGIN"]}])
    assert lab.sql(state) == "f|f|f"


def test_locked_and_absent_users_lose_their_sessions(lab: Lab) -> None:
    for user in ("locked", "gone"):
        lab.sql(f"CREATE USER {user} PASSWORD '{PASSWORD}' IN ROLE orderuser")
    for user, change in (("locked", {"flags": ["NOLOGIN"], "password": PASSWORD}), ("gone", {"state": "absent"})):
        places: list[dict[str, Any]] = [{"database": f"orderdb{suffix}"} for suffix in ("", "_ro", "_session")]
        clients = [lab.connect(user=user, password=PASSWORD, **place) for place in (*places, {"port": 5001})]
        for client in clients:
            client.execute("SELECT 1")
        declare(lab, patroni_users=[OWNER, {"name": user, **change}])
        for client in clients:
            with pytest.raises(psycopg.OperationalError):
                client.execute("SELECT 1")
    assert lab.sql("SELECT rolname FROM pg_roles WHERE rolname IN ('locked', 'gone')") == "locked"


@pytest.mark.nondestructive
def test_alter_system_on_a_replica_is_reported(lab: Lab) -> None:
    host = replicas(lab)[0]
    lab.sql("ALTER SYSTEM SET work_mem = '77MB'; SELECT pg_reload_conf()", host=host)
    assert read_findings(lab, "setting_drift") == {f"{host}, work_mem": "77MB, from ALTER SYSTEM"}
    lab.sql("ALTER SYSTEM RESET work_mem; SELECT pg_reload_conf()", host=host)


@pytest.mark.nondestructive
def test_unlogged_tables_are_named(lab: Lab) -> None:
    lab.sql("CREATE UNLOGGED TABLE carts ()", "orderdb")
    assert "public.carts" in read_findings(lab, "unlogged_tables").get("database orderdb", "")
    for done in (
        lab.play("switchover", "--check"),
        lab.play("update", "--check", "--tags", "patroni", update_packages=False),
    ):
        assert "public.carts" in done.stdout + done.stderr
    lab.sql("DROP TABLE carts", "orderdb")


@pytest.mark.nondestructive
def test_flushed_firewall_is_restored_or_reported(lab: Lab) -> None:
    host = lab.hosts["node2"]
    rules = host.run_expect([0], RULES).stdout
    host.check_output("nft delete table inet holdfast")
    assert eventually(lambda: host.run(RULES).stdout, rules.__eq__, 15) == rules
    host.check_output("systemctl stop holdfast-firewall-watch && nft flush table inet holdfast")
    assert set(read_findings(lab, "firewall_loaded")) == {"node2"}
    host.check_output("systemctl start holdfast-firewall-watch")
    assert eventually(lambda: host.run(RULES).stdout, rules.__eq__, 15) == rules


@pytest.mark.nondestructive
@pytest.mark.usefixtures("replica_routes")
def test_vacuum_does_not_cancel_a_report(lab: Lab) -> None:
    with lab.connect() as writer, lab.connect(database="orderdb_ro") as reader:
        writer.execute("CREATE TABLE sales WITH (vacuum_truncate = off) AS SELECT generate_series(1, 1000) AS id")
        # The replicas must have the table before the report starts.
        time.sleep(1)
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM sales")
        # The replica sends its feedback every wal_receiver_status_interval.
        time.sleep(11)
        writer.execute("DELETE FROM sales WHERE id % 2 = 0")
        writer.execute("VACUUM sales")
        writer.execute("INSERT INTO sales VALUES (0)")
        # Long enough for replay, and shorter than the delay that a conflict would cause.
        time.sleep(2)
        assert [lab.sql("SELECT count(*) FROM sales", "orderdb", host=host) for host in replicas(lab)] == ["501", "501"]
        assert reader.execute("SELECT count(*), pg_sleep(12)::text FROM sales").fetchone() == (1000, "")
        reader.execute("COMMIT")
        writer.execute("DROP TABLE sales")


@pytest.mark.nondestructive
@pytest.mark.usefixtures("replica_routes")
def test_truncation_by_vacuum_cancels_a_report(lab: Lab) -> None:
    with lab.connect() as writer, lab.connect(database="orderdb_ro") as reader:
        # A bulk load leaves empty pages at the end (findings/postgresql_vacuum_after_load_cancels_standby.sh).
        writer.execute("CREATE TABLE loaded AS SELECT generate_series(1, 1000) AS id")
        # The replicas must have the table before the report starts.
        time.sleep(1)
        reader.execute("BEGIN; SELECT FROM loaded")
        writer.execute("VACUUM loaded")
        # Replay must resume within haproxy_read_only_max_delay, or every client of the replica is disconnected.
        with pytest.raises(psycopg.errors.SerializationFailure, match="relation lock"):
            reader.execute("SELECT pg_sleep(15)")
        reader.execute("ROLLBACK")
        writer.execute("DROP TABLE loaded")


@pytest.mark.nondestructive
@pytest.mark.usefixtures("replica_routes")
def test_delayed_replica_gets_no_reads(lab: Lab) -> None:
    late, other = replicas(lab)
    with suspended(lab, late, "startup"):
        lab.sql("SELECT pg_logical_emit_message(true, 'test', '')")
        assert routed(lab, 5001) == {late, other}
        # haproxy_read_only_max_delay, and a few health checks.
        time.sleep(23)
        assert routed(lab, 5001) == {other}
    assert eventually(lambda: routed(lab, 5001), {late, other}.__eq__) == {late, other}


def test_remote_apply_shows_every_commit_on_port_5002(lab: Lab) -> None:
    lab.play("site", "--tags", "patroni,haproxy", patroni_synchronous_mode="remote_apply")
    query = "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'async'"
    late = eventually(lambda: lab.sql(query), replicas(lab).__contains__)
    assert late not in eventually(lambda: routed(lab, 5002), lambda hosts: late not in hosts)
    with lab.connect() as writer, suspended(lab, late, "walreceiver"):
        writer.execute("CREATE TABLE commits (id int)")
        for number in range(20):
            with lab.connect(port=5002) as reader:
                writer.execute("INSERT INTO commits VALUES (%s)", (number,))
                assert reader.execute("SELECT max(id) FROM commits").fetchone() == (number,)
        (synchronous,) = set(replicas(lab)) - {late}
        with suspended(lab, synchronous, "startup"):
            writer.pgconn.send_query(b"INSERT INTO commits VALUES (20)")
            # A commit that did not wait for replay would have finished by then.
            time.sleep(1)
            assert lab.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1"
        while writer.pgconn.get_result():
            pass


def test_reporting_replica_is_not_promoted_counted_or_routed_to(lab: Lab) -> None:
    reporting, other = replicas(lab)
    declare(
        lab, patroni_reporting=f"{{{{ inventory_hostname == '{reporting}' }}}}", patroni_parameters={"work_mem": "9MB"}
    )
    assert eventually(lambda: routed(lab, 5001), {other}.__eq__) == {other}
    assert reporting not in eventually(
        lambda: lab.sql("SHOW synchronous_standby_names"), lambda names: reporting not in names
    )
    assert lab.sql("SHOW max_standby_streaming_delay; SHOW work_mem", host=reporting).split() == ["1h", "9MB"]
    assert_rejected(lab, "nofailover", "switchover", switchover_candidate=reporting)
