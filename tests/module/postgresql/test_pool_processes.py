# SPDX-License-Identifier: Apache-2.0
"""Four real PgBouncer processes under the role's supervisor behave like one."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from drivers.deployment import DATABASE, OTHER, OWNER, Deployment, PgBouncer, wait_for
from support.cancellation import count_canceled_queries
from support.ledger import Ledger
from support.servers.postgresql import USER, load_program
from support.servers.run_module import run_module

PROCESSES = 4
SESSION = f"{DATABASE}_session"
# Two server connections for each process.
VARIABLES = {"pgbouncer_processes": PROCESSES, "pgbouncer_max_database_connections": 9}


@pytest.fixture(scope="module")
def tier() -> Iterator[Deployment]:
    with Deployment() as running:
        yield running


@pytest.fixture(scope="module")
def bouncer(tier: Deployment) -> PgBouncer:
    return tier.start_pgbouncer("trixie", VARIABLES)


@pytest.fixture
def clients(tier: Deployment, bouncer: PgBouncer) -> Iterator[list[psycopg.Connection]]:
    """One client in each process, whose pool has one server connection."""
    bouncer.console("RECONNECT")
    with connect_to_each(tier, bouncer) as connections:
        yield connections


@contextlib.contextmanager
def connect_to_each(
    tier: Deployment, bouncer: PgBouncer, database: str = DATABASE, user: str = OWNER
) -> Iterator[list[psycopg.Connection]]:
    """Connect through the socket of each process, and run a query."""
    with contextlib.ExitStack() as stack:
        connections = []
        for directory in bouncer.socket_directories:
            access = {**tier.access(bouncer.port, database, user), "host": str(directory)}
            connections.append(stack.enter_context(psycopg.connect(**access, autocommit=True, prepare_threshold=None)))
        read_backend_pids(connections)
        yield connections


def read_backend_pids(clients: list[psycopg.Connection]) -> set[int]:
    return {client.execute("SELECT pg_backend_pid()").fetchone()[0] for client in clients}


def list_pause_states(bouncer: PgBouncer) -> list[str]:
    return [row["value"] for row in bouncer.console("SHOW STATE") if row["key"] == "paused"]


def build_remote_options(tier: Deployment, bouncer: PgBouncer, **pools: Any) -> dict[str, Any]:
    """Return the options of a module that runs on the primary and connects to the console over TCP."""
    tls = {"ca_cert": str(tier.certificates.ca), "client_cert": str(tier.certificates.pem)}
    return {
        "login_unix_socket": str(tier.primary.directory),
        "login_port": tier.primary.port,
        "pools": {"hosts": {"node1": "127.0.0.1"}, "port": bouncer.port, **tls, **pools},
    }


@pytest.mark.parametrize("suite", ["trixie", "forky"])
def test_every_cancel_request_arrives_and_every_process_can_be_paused(tier, suite):
    bouncer = tier.start_pgbouncer(suite, VARIABLES)
    # The peers must survive a reload.
    bouncer.console("RELOAD")
    assert count_canceled_queries(lambda: psycopg.connect(**tier.access(bouncer.port), autocommit=True), 100) == 100
    remote = tier.open_pools(bouncer)
    remote.pause(20)
    assert list_pause_states(bouncer) == ["yes"] * PROCESSES
    remote.resume()
    assert list_pause_states(bouncer) == ["no"] * PROCESSES
    bouncer.close()


def test_connections_and_cpu_time_are_spread_evenly(tier):
    """With 400 clients, the chance that a process gets less than 15% or more than 35% of them is about 1 in 50,000."""
    bouncer = tier.start_pgbouncer("trixie", {"pgbouncer_processes": PROCESSES})
    script = tier.directory / "select.sql"
    script.write_text("SELECT 1;\n")
    command = [tier.primary.programs.directory / "pgbench", "-n", "-f", script, "-c", "400", "-t", "100"]

    def count_clients() -> list[int]:
        rows = (bouncer.query_process(directory, "SHOW CLIENTS") for directory in bouncer.socket_directories)
        return [sum(row["database"] == DATABASE for row in one) for one in rows]

    def is_connected() -> bool:
        connections[:] = count_clients()
        return sum(connections) == 400

    connections: list[int] = []
    with subprocess.Popen(command, env=tier.environment(bouncer.port), stdout=subprocess.DEVNULL) as pgbench:
        # pgbench logs in one client at a time, which takes minutes on a busy machine.
        wait_for(is_connected, lambda: f"400 clients, but {connections}", 900)
    assert pgbench.returncode == 0
    seconds = [int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9 for pid in bouncer.list_process_ids()]
    print(f"connections: {connections}, CPU seconds: {[round(one, 2) for one in seconds]}")
    for values in (connections, seconds):
        assert all(0.15 <= value / sum(values) <= 0.35 for value in values), values
    bouncer.close()


def test_server_connections_stay_within_the_total(tier, bouncer):
    def read_pid(_number: int) -> int:
        with psycopg.connect(**tier.access(bouncer.port), autocommit=True) as client:
            return client.execute("SELECT pg_backend_pid(), pg_sleep(0.3)").fetchone()[0]

    with ThreadPoolExecutor(60) as workers:
        assert len(set(workers.map(read_pid, range(60)))) == 8


def test_transaction_in_one_process_cancels_the_pause_in_all(tier, bouncer, clients):
    with connect_to_each(tier, bouncer, SESSION) as sessions, clients[2].transaction():
        with pytest.raises(OperationError, match="transactions did not finish within 1 s"):
            tier.open_pools(bouncer).pause(1)
        assert not any(row["paused"] for row in bouncer.console("SHOW DATABASES"))
        assert len(read_backend_pids(sessions + clients)) == 2 * PROCESSES


def test_hold_agent_resumes_the_other_processes_if_one_is_unresponsive(bouncer, clients):
    pools = load_program("pgbouncer", "pgbouncer_hold").LocalPools({"socket": bouncer.socket, "user": USER})
    pools.pause(20)
    assert list_pause_states(bouncer) == ["yes"] * PROCESSES
    first = bouncer.list_process_ids()[0]
    os.kill(first, signal.SIGSTOP)
    try:
        with pytest.raises(OperationError, match="timeout"):
            pools.resume([])
    finally:
        os.kill(first, signal.SIGCONT)
    assert list_pause_states(bouncer) == ["yes", "no", "no", "no"]
    assert pools.resume([])
    assert len(read_backend_pids(clients)) == PROCESSES


def test_pause_of_a_single_process_is_detected_and_resumed(bouncer):
    bouncer.query_process(bouncer.socket_directories[3], "PAUSE")
    done = run_module("pgbouncer_pool", {"socket": bouncer.socket, "state": "resumed"})
    assert (done["changed"], done["before"]) == (True, "paused")
    assert list_pause_states(bouncer) == ["no"] * PROCESSES


def test_reconnect_replaces_the_connections_of_all_processes(bouncer, clients):
    before = read_backend_pids(clients)
    run_module("pgbouncer_pool", {"socket": bouncer.socket, "state": "reconnected"})
    assert not before & read_backend_pids(clients)


def test_new_session_defaults_reach_all_processes(tier, bouncer, clients):
    databases = [{"name": DATABASE, "settings": {"work_mem": "7MB"}}]
    options = build_remote_options(tier, bouncer, password="pgbouncer_console")
    run_module("postgresql_session_defaults", {**options, "databases": databases})
    assert [client.execute("SHOW work_mem").fetchone() for client in clients] == [("7MB",)] * PROCESSES


def test_status_has_the_totals(bouncer, clients):
    status = run_module("pgbouncer_info", {"socket": bouncer.socket})
    (pool,) = (one for one in status["pools"] if (one["database"], one["user"]) == (DATABASE, OWNER))
    assert pool["clients_active"] == PROCESSES
    assert [one["pool_size"] for one in status["databases"] if one["name"] == DATABASE] == [20]
    assert read_backend_pids(clients) <= {server["pid"] for server in status["servers"]}


def test_leaked_setting_is_found_in_any_process(bouncer, clients):
    clients[3].execute("SET lock_timeout = 1234")
    query = {"candidates": [{}], "options": {"pools": {"users": {OWNER: OWNER}, "socket": bouncer.socket}}}
    answer = run_module("_status", {"questions": json.dumps({"clients": query})})["answers"]["clients"]
    assert [finding["found"] for finding in answer["result"]["findings"]] == [
        "a client ran SET lock_timeout = 1234 on 1 of 4 connections"
    ]


def test_connected_clients_of_all_processes_survive_a_password_change(tier, bouncer):
    tier.execute("CREATE ROLE rotated LOGIN PASSWORD 'rotated'")
    options = build_remote_options(tier, bouncer, passwords=["pgbouncer_console"])
    with connect_to_each(tier, bouncer, user="rotated") as clients:
        done = run_module("postgresql_passwords", {**options, "users": [{"name": "rotated", "password": "changed!"}]})
        assert done["refreshed_pools"] == [f"node1 {DATABASE} rotated"]
        bouncer.console("RECONNECT")
        assert len(read_backend_pids(clients)) == PROCESSES


def test_locked_user_is_disconnected_from_all_processes(tier, bouncer, clients):
    options = build_remote_options(tier, bouncer, password="pgbouncer_console")
    with connect_to_each(tier, bouncer, user=OTHER):
        run_module("_postgresql_retire", {**options, "locked": [OTHER]})
        assert OTHER not in {row["user"] for row in bouncer.console("SHOW CLIENTS")}
    assert len(read_backend_pids(clients)) == PROCESSES


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_failed_process_is_restarted_without_affecting_the_others(tier, bouncer, clients, fault):
    before = bouncer.list_process_ids()
    os.kill(before[1], fault)
    if fault == signal.SIGSTOP:
        assert run_module("pgbouncer_info", {"socket": bouncer.socket, "timeout": 2, "fail_on_error": False})["error"]
    wait_for(lambda: not Path(f"/proc/{before[1]}").exists(), lambda: "the process is removed", 30)
    wait_for(bouncer.is_responding, lambda: "the new process responds", 30)
    after = bouncer.list_process_ids()
    assert [old == new for old, new in zip(before, after, strict=True)] == [True, False, True, True]
    assert len(read_backend_pids([clients[0], *clients[2:]])) == PROCESSES - 1
    assert count_canceled_queries(lambda: psycopg.connect(**tier.access(bouncer.port), autocommit=True), 20) == 20


def test_signals_reload_and_drain_all_processes(tier):
    bouncer = tier.start_pgbouncer("trixie", VARIABLES)
    with (bouncer.directory / "pgbouncer.ini").open("a") as stream:
        stream.write("stats_period = 77\n")
    bouncer.process.send_signal(signal.SIGHUP)

    def list_periods() -> list[str]:
        return [row["value"] for row in bouncer.console("SHOW CONFIG") if row["key"] == "stats_period"]

    wait_for(lambda: list_periods() == ["77"] * PROCESSES, lambda: str(list_periods()), 10)
    with connect_to_each(tier, bouncer) as clients:
        clients.pop().close()
        bouncer.process.terminate()
        # The process without clients exits. The supervisor would restart it within a second.
        time.sleep(3)
        with pytest.raises(psycopg.OperationalError, match="refused"):
            psycopg.connect(**tier.access(bouncer.port))
        assert len(read_backend_pids(clients)) == PROCESSES - 1
    assert bouncer.process.wait(20) == 0


@pytest.mark.e2e_full
def test_switchovers_cause_no_error_in_any_process():
    """A standby is promoted 20 times while the pools are paused over TCP. The lab tests switchover.yml itself."""
    with Deployment() as tier:
        bouncer = tier.start_pgbouncer("trixie", {"pgbouncer_processes": PROCESSES})
        directories = itertools.cycle(bouncer.socket_directories)

        def connect() -> psycopg.Connection:
            return psycopg.connect(**{**tier.access(bouncer.port), "host": str(next(directories))}, autocommit=True)

        with Ledger(connect, clients=2 * PROCESSES) as ledger:
            for _switchover in range(20):
                tier.switch_over(tier.add_standby(), bouncer)
                # The promoted server has no standby to acknowledge its commits.
                tier.primary.query("ALTER SYSTEM RESET synchronous_standby_names")
                tier.primary.query("SELECT pg_reload_conf()")
        print(f"{len(ledger.acknowledged)} writes, longest wait {ledger.longest_wait():.1f} s")
        assert (ledger.errors, ledger.lost()) == ([], [])
        assert len({write.client for write in ledger.acknowledged}) == 2 * PROCESSES


def test_idle_clients_of_all_processes_continue_after_a_failover():
    with Deployment() as tier:
        bouncer = tier.start_pgbouncer("trixie", {"pgbouncer_processes": PROCESSES})
        standby = tier.add_standby()
        with connect_to_each(tier, bouncer) as clients:
            tier.fail_over(standby, bouncer)
            ports = [client.execute("SELECT inet_server_port()").fetchone()[0] for client in clients]
        assert ports == [standby.port] * PROCESSES


def test_supervisor_fails_if_a_process_cannot_start(tier):
    with pytest.raises(AssertionError, match="PgBouncer did not start"):
        tier.start_pgbouncer("trixie", VARIABLES, {"pool_mode": "unknown"})
