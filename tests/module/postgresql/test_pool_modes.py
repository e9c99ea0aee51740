# SPDX-License-Identifier: Apache-2.0
"""Real PgBouncers with the role's configuration: whom a connection reaches next, and how a pause treats sessions."""

from __future__ import annotations

import importlib.util
import pathlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.balancer import build_session_reset_settings
from drivers.deployment import DATABASE, ROOT, Deployment, PgBouncer
from support.servers.postgresql import USER
from support.servers.postgresql_releases import SUITES

SESSION = f"{DATABASE}_session"


@pytest.fixture(scope="module")
def tier():
    """PostgreSQL and HAProxy."""
    with Deployment() as found:
        yield found


@pytest.fixture(scope="module", params=SUITES)
def checked(tier: Deployment, request: pytest.FixtureRequest) -> PgBouncer:
    """PgBouncer of a release in the default mode, one connection to PostgreSQL for each pool that clients share."""
    return tier.start_pgbouncer(request.param, {"pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0})


@pytest.fixture(scope="module")
def clean(tier: Deployment) -> PgBouncer:
    """PgBouncer in the mode clean."""
    variables = {"pgbouncer_isolation": "clean", "pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0}
    return tier.start_pgbouncer("trixie", variables)


@pytest.fixture(scope="module")
def fast(tier: Deployment) -> PgBouncer:
    """PgBouncer in the mode fast."""
    variables = {"pgbouncer_isolation": "fast", "pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0}
    return tier.start_pgbouncer("trixie", variables)


def connect(tier: Deployment, bouncer: PgBouncer, database: str = DATABASE) -> psycopg.Connection:
    return psycopg.connect(**tier.access(bouncer.port, database), autocommit=True, prepare_threshold=None)


def unnamed(connection: psycopg.Connection, statement: bytes | None) -> psycopg.pq.abc.PGresult:
    """Prepare the unnamed statement (statement), or execute the one that is there (None), each in a round of its own."""
    if statement is not None:
        return connection.pgconn.prepare(b"", statement)
    return connection.pgconn.exec_prepared(b"", None)


def two_rounds(tier: Deployment, bouncer: PgBouncer) -> psycopg.pq.abc.PGresult:
    """What lib/pq and pg8000 do, while another client does the same in between, on the one connection of the pool."""
    with connect(tier, bouncer) as one, connect(tier, bouncer) as two:
        assert unnamed(one, b"SELECT 'one'").status == psycopg.pq.ExecStatus.COMMAND_OK
        assert unnamed(two, b"SELECT 'two'").status == psycopg.pq.ExecStatus.COMMAND_OK
        return unnamed(one, None)


def test_unnamed_statement_from_another_client_fails_without_returning_rows(tier, checked):
    result = two_rounds(tier, checked)
    assert result.status == psycopg.pq.ExecStatus.FATAL_ERROR
    assert result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) == b"26000"


def test_fast_mode_returns_rows_from_the_statement_of_another_client(tier, fast):
    # The control: why fast is no default.
    assert two_rounds(tier, fast).get_value(0, 0) == b"two"


def fetch_from_another_client(tier: Deployment, bouncer: PgBouncer) -> object:
    """Fetch from a cursor that another client has declared, as Django's workers can (findings/django_iterators_share_cursor_names.sh)."""
    with connect(tier, bouncer) as one, connect(tier, bouncer) as two:
        one.execute("DECLARE same_name CURSOR WITH HOLD FOR SELECT 'one'")
        return two.execute("FETCH same_name").fetchone()


def test_cursor_of_another_client_fails_without_returning_rows(tier, checked):
    with pytest.raises(psycopg.errors.InvalidCursorName):
        fetch_from_another_client(tier, checked)


def test_fast_mode_returns_rows_from_the_cursor_of_another_client(tier, fast):
    assert fetch_from_another_client(tier, fast) == ("one",)


@pytest.mark.parametrize("isolation", ["checked", "clean"])
def test_settings_of_the_kubernetes_poolers_isolate_clients(tier, isolation):
    variables = {"pgbouncer_isolation": "fast", "pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0}
    bouncer = tier.start_pgbouncer("trixie", variables, build_session_reset_settings("transaction", isolation))
    assert two_rounds(tier, bouncer).status == psycopg.pq.ExecStatus.FATAL_ERROR
    with pytest.raises(psycopg.errors.InvalidCursorName):
        fetch_from_another_client(tier, bouncer)


def test_cursors_last_for_a_transaction_and_on_the_session_pool(tier, checked):
    with connect(tier, checked) as client, client.transaction():
        client.execute("DECLARE own CURSOR WITH HOLD FOR SELECT 1")
        assert client.execute("FETCH own").fetchone() == (1,)
    with connect(tier, checked, SESSION) as client:
        client.execute("DECLARE own CURSOR WITH HOLD FOR SELECT 2")
        assert client.execute("FETCH own").fetchone() == (2,)


def test_session_pool_keeps_state_and_resets_it_for_the_next_client(tier, checked):
    with connect(tier, checked, SESSION) as one:
        one.execute("SET search_path = pg_catalog")
        one.execute("SELECT pg_advisory_lock(18)")
        one.execute("CREATE TEMP TABLE mine ()")
        one.execute("LISTEN here")
        assert one.execute("SHOW search_path").fetchone() == ("pg_catalog",)
        with connect(tier, checked) as other:
            other.execute("NOTIFY here")
        assert len(list(one.notifies(timeout=60, stop_after=1))) == 1
    with connect(tier, checked, SESSION) as two:
        assert two.execute("SHOW search_path").fetchone() == ('"$user", public',)
        assert two.execute("SELECT to_regclass('mine')").fetchone() == (None,)
        tier.primary.wait("NOT exists (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 18)")


def test_clean_mode_leaks_no_setting_or_lock(tier, clean, fast):
    def leaks(bouncer: PgBouncer) -> tuple[str, int]:
        with connect(tier, bouncer) as one, connect(tier, bouncer) as two:
            one.execute("SET search_path = pg_catalog")
            one.execute("SELECT pg_advisory_lock(19)")
            path = two.execute("SHOW search_path").fetchone()[0]
            locks = two.execute("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 19").fetchone()[
                0
            ]
            two.execute("RESET search_path")
            two.execute("SELECT pg_advisory_unlock_all()")
            return path, locks

    assert leaks(clean) == ('"$user", public', 0)
    assert leaks(fast) == ("pg_catalog", 1)


@pytest.mark.parametrize("suite", ["trixie", pytest.param("forky", marks=pytest.mark.e2e_full)])
def test_tracked_parameters_stay_private(tier, suite):
    bouncer = tier.start_pgbouncer(suite, {"pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0})
    access = tier.access(bouncer.port)
    with (
        psycopg.connect(**access, autocommit=True, options="-c default_transaction_read_only=on") as one,
        psycopg.connect(**access, autocommit=True) as two,
    ):
        two.execute("SET IntervalStyle = iso_8601")
        for _turn in range(3):
            assert one.execute(
                "SELECT current_setting('default_transaction_read_only'), interval '1 day'::text"
            ).fetchone() == (
                "on",
                "1 day",
            )
            assert two.execute(
                "SELECT current_setting('default_transaction_read_only'), interval '1 day'::text"
            ).fetchone() == (
                "off",
                "P1D",
            )


def test_untracked_startup_parameter_is_rejected(tier, checked):
    with pytest.raises(psycopg.OperationalError, match="unsupported startup parameter"):
        psycopg.connect(**tier.access(checked.port), options="-c statement_timeout=1000")


@pytest.mark.e2e_full
def test_on_debian_14_the_search_path_belongs_to_the_client():
    with Deployment(("forky", 18)) as tier:
        bouncer = tier.start_pgbouncer("forky", {"pgbouncer_default_pool_size": 1, "pgbouncer_reserve_pool_size": 0})
        with (
            psycopg.connect(**tier.access(bouncer.port), autocommit=True, options="-c search_path=sales") as one,
            connect(tier, bouncer) as two,
            connect(tier, bouncer) as three,
        ):
            two.execute("SET search_path = stock, public")
            for _turn in range(3):
                paths = [client.execute("SHOW search_path").fetchone()[0] for client in (one, two, three)]
                assert paths == ["sales", "stock, public", '"$user", public']


def test_pause_disconnects_sessions_after_transactions_finish(tier, checked):
    with connect(tier, checked, SESSION) as session, connect(tier, checked) as shared:
        session.execute("SELECT 1")
        shared.execute("BEGIN")
        remote = tier.open_pools(checked)
        failures: list[Exception] = []

        def pause() -> None:
            try:
                remote.pause(30)
            except OperationError as error:
                failures.append(error)

        thread = threading.Thread(target=pause)
        thread.start()
        deadline = time.monotonic() + 20
        while not any(row["name"] == DATABASE and row["paused"] for row in checked.console("SHOW DATABASES")):
            assert time.monotonic() < deadline
        # It waits for the transaction, and the session continues meanwhile.
        assert session.execute("SELECT 2").fetchone() == (2,)
        shared.execute("COMMIT")
        thread.join()
        assert not failures
        assert remote.killed_databases["here"] == (SESSION,)
        with pytest.raises(psycopg.OperationalError):
            session.execute("SELECT 3")
        # Who comes while it is paused waits, and is let in when it is over.
        answers: list[tuple] = []

        def again() -> None:
            with connect(tier, checked, SESSION) as late:
                answers.append(late.execute("SELECT 4").fetchone())

        late = threading.Thread(target=again)
        late.start()
        waiting = threading.Thread(target=lambda: answers.append(shared.execute("SELECT 4").fetchone()))
        waiting.start()
        late.join(1)
        assert answers == []
        remote.resume()
        late.join(60)
        waiting.join(60)
        assert answers == [(4,), (4,)]
        assert not any(row["paused"] for row in checked.console("SHOW DATABASES"))


@pytest.mark.parametrize("suite", SUITES)
def test_logins_at_a_fresh_process_do_not_count_as_failed_in_a_pause(tier, suite):
    """They would, were its databases paused one by one; then everybody waits for server_login_retry."""
    fresh = tier.start_pgbouncer(suite, {"pgbouncer_server_login_retry": 600})
    remote = tier.open_pools(fresh)

    def ask(database: str) -> tuple | None:
        with psycopg.connect(**{**tier.access(fresh.port, database), "connect_timeout": 30}) as late:
            return late.execute("SELECT 1").fetchone()

    remote.pause(20)
    with ThreadPoolExecutor() as clients:
        answers = [clients.submit(ask, database) for database in (DATABASE, SESSION)]
        assert not wait(answers, timeout=1).done
        remote.resume()
        assert [answer.result() for answer in answers] == [(1,), (1,)]


def test_canceled_pause_keeps_session_clients(tier, checked):
    with connect(tier, checked, SESSION) as session, connect(tier, checked) as shared:
        session.execute("SELECT 1")
        shared.execute("BEGIN")
        remote = tier.open_pools(checked)
        with pytest.raises(OperationError, match="transactions did not finish within 1 s"):
            remote.pause(1)
        assert session.execute("SELECT 2").fetchone() == (2,)
        assert shared.execute("SELECT 3").fetchone() == (3,)
        shared.execute("COMMIT")
        assert not any(row["paused"] for row in checked.console("SHOW DATABASES"))


def hold_pools(bouncer: PgBouncer):
    """The pools as the program on a balancer sees them."""
    path = pathlib.Path(ROOT / "roles/pgbouncer/files/pgbouncer_hold.py")
    found = importlib.util.spec_from_file_location("pgbouncer_hold", path)
    program = importlib.util.module_from_spec(found)
    found.loader.exec_module(program)
    return program.LocalPools({"socket": bouncer.socket, "user": USER})


def test_hold_agent_pauses_in_order_and_resumes_an_abandoned_pause(tier, checked):
    held = hold_pools(checked)
    with connect(tier, checked, SESSION) as session, connect(tier, checked) as shared:
        assert session.execute("SELECT 1").fetchone() == shared.execute("SELECT 1").fetchone() == (1,)
        before = held.list_paused_databases()
        held.pause(20)
        # 1.18 can't tell.
        assert held.is_paused() in {True, None}
        assert held.wait_until_paused(Deadline(5))
        with pytest.raises(psycopg.OperationalError):
            session.execute("SELECT 2")
        assert held.resume(before)
        assert shared.execute("SELECT 3").fetchone() == (3,)
        # A process that was killed between its first step and its last.
        checked.console(f'PAUSE "{DATABASE}"')
        checked.console(f'KILL "{SESSION}"')
        assert held.resume(before)
        assert not held.resume(before)
        assert shared.execute("SELECT 4").fetchone() == (4,)


def test_manual_pause_is_kept(tier, checked):
    checked.console(f'PAUSE "{DATABASE}_ro"')
    remote = tier.open_pools(checked)
    remote.pause(20)
    remote.resume()
    assert [row["name"] for row in checked.console("SHOW DATABASES") if row["paused"]] == [f"{DATABASE}_ro"]
    checked.console(f'RESUME "{DATABASE}_ro"')


def test_wildcard_database_resumes_after_a_pause(tier, checked):
    # It is not among SHOW DATABASES while it is paused and has no client.
    with connect(tier, checked, "postgres") as client:
        client.execute("SELECT 1")
    remote = tier.open_pools(checked)
    remote.pause(20)
    remote.resume()
    with connect(tier, checked, "postgres") as client:
        assert client.execute("SELECT 1").fetchone() == (1,)
