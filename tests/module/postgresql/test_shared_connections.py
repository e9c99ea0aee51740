# SPDX-License-Identifier: Apache-2.0
"""Real drivers on a real pool; migrations that renew it; and what a check finds that clients have left on its connections."""

from __future__ import annotations

import json
from types import ModuleType

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.route_probe import RouteProber
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.pooled_sessions import (
    check_pooled_sessions,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_reader import (
    read_server_state,
)
from drivers.catalog import PYTHON, SESSION, TRANSACTION, Driver, install_python
from drivers.deployment import DATABASE, OTHER, OWNER, ROOT, Deployment, PgBouncer
from drivers.failover import find_problems, run_through_failover
from drivers.run import run_driver
from support.servers.postgresql import USER, load_program
from support.servers.run_module import run_module

# Two drivers for the shared pool and one for sessions; tests/e2e/test_drivers.py tests them all.
DRIVERS = {"psycopg3.py": DATABASE, "asyncpg_.py": DATABASE, "pg8000_.py": f"{DATABASE}_session"}
CHECKS = ["read", "write", "freed", "altered_new"]
RENEW = "SELECT holdfast.renew_pools()"


@pytest.fixture(scope="module")
def tier():
    """PostgreSQL and HAProxy, with the function as the role makes it."""
    with Deployment() as found:
        for _time in range(2):
            found.execute((ROOT / "roles/patroni/files/renew-pools.sql").read_text())
        yield found


@pytest.fixture(scope="module")
def bouncer(tier: Deployment) -> PgBouncer:
    """PgBouncer of trixie."""
    return tier.start_pgbouncer("trixie", {})


@pytest.fixture(scope="module")
def program() -> ModuleType:
    """The program pgbouncer-renew."""
    return load_program("pgbouncer", "pgbouncer_renew")


@pytest.fixture
def inspect(tier, bouncer, program, tmp_path):
    """Let a program that was just started look once; it remembers what it did."""
    settings = {
        "port": tier.front, "console": bouncer.socket, "userlist": bouncer.directory / "userlist.txt",
        "ca_cert": str(tier.certificates.ca), "client_cert": str(tier.certificates.pem),
    }  # fmt: skip

    def once() -> None:
        renewer = program.ServerConnectionRecycler(settings, str(tmp_path / "seen.json"))
        connection = program.connect_to_primary(settings)
        renewer.recycle_if_settings_changed(program.read_db_role_settings(connection))
        connection.close()

    return once


def connect(tier: Deployment, bouncer: PgBouncer, user: str = OWNER) -> psycopg.Connection:
    return psycopg.connect(**tier.access(bouncer.port, user=user), autocommit=True)


@pytest.mark.parametrize("name", DRIVERS)
@pytest.mark.e2e_full
def test_driver_works_on_its_pool_before_and_after_a_migration(tier, bouncer, inspect, name):
    install_python()

    def migrated() -> None:
        tier.execute(RENEW)
        inspect()

    found = run_driver(tier, [PYTHON, name], bouncer.port, database=DRIVERS[name], count=40, altered=migrated)
    assert [(check, found.checks[check].wrong, found.checks[check].errors) for check in CHECKS] == [
        (check, 0, 0) for check in CHECKS
    ]


def test_renewal_request_takes_effect_once_when_the_migration_commits(tier, bouncer, inspect, capsys):
    inspect()
    capsys.readouterr()
    with connect(tier, bouncer) as client:
        client.execute("BEGIN")
        client.execute(RENEW)
        inspect()
        assert capsys.readouterr().out == ""
        client.execute("COMMIT")
        inspect()
        assert capsys.readouterr().out == f"settings changed, reconnected {DATABASE}\n"
        inspect()
        assert capsys.readouterr().out == ""


def test_only_the_owner_can_request_a_renewal(tier, bouncer):
    with connect(tier, bouncer, OTHER) as client, pytest.raises(psycopg.errors.InsufficientPrivilege):
        client.execute(RENEW)


def test_leaked_session_state_is_reported(tier):
    # The other modes close cursors.
    bouncer = tier.start_pgbouncer("trixie", {"pgbouncer_isolation": "fast"})
    pools = {"users": {OWNER: OWNER}, "socket": bouncer.socket, "user": USER}

    def left() -> list[str]:
        asked = {"clients": {"candidates": [{}], "options": {"pools": pools}}}
        reported = run_module("_status", {"questions": json.dumps(asked)})["answers"]["clients"]
        assert reported["errors"] == []
        return [finding["found"] for finding in reported["result"]["findings"]]

    def held() -> list[str]:
        servers = run_module("pgbouncer_info", {"socket": bouncer.socket, "user": USER})["servers"]
        server = read_server_state("primary", tier.primary.client)
        return [finding.found for finding in check_pooled_sessions(server.sessions, {"node1": servers})]

    with connect(tier, bouncer) as client:
        client.execute("SELECT 1")
        assert (left(), held()) == ([], [])
        client.execute("SET search_path = pg_catalog")
        client.execute("DECLARE left_here CURSOR WITH HOLD FOR SELECT 1")
        client.execute("SELECT pg_advisory_lock(822875848)")
    assert left() == [
        "a client ran SET search_path = pg_catalog on 1 of 1 connections",
        "a client left the WITH HOLD cursor left_here open",
    ]
    (lock,) = held()
    assert "advisory lock 822875848, acquired " in lock


def test_probe_of_a_pool_without_a_server_times_out(tier, bouncer):
    # PgBouncer knows its own user without asking a server: only the query waits.
    params = {
        "balancers": {"here": "127.0.0.1"}, "ports": {"pools": bouncer.port}, "members": {"node1": "127.0.0.1"}, "settings": [],
        "login_user": "pgbouncer", "login_password": "pgbouncer", "login_db": DATABASE, "timeout": 5,
        "ca_cert": str(tier.certificates.ca), "client_cert": str(tier.certificates.pem),
    }  # fmt: skip
    asker = RouteProber(params)
    assert asker.probe_port(("here", "pools"))[0]["member"] == "node1"
    bouncer.console("PAUSE")
    try:
        answer, _settings = asker.probe_port(("here", "pools"))
    finally:
        bouncer.console("RESUME")
    assert answer["error"] == "no server responded within 5 s"
    # PgBouncer's own limit is 120 s.
    assert answer["seconds"] < 60


@pytest.mark.e2e_full
def test_drivers_survive_a_switchover_and_a_failover():
    install_python()
    chosen = [
        Driver(name, (str(PYTHON), name), TRANSACTION if database == DATABASE else SESSION, "")
        for name, database in DRIVERS.items()
    ]
    # The test replaces the primary, so it cannot use the shared servers.
    with Deployment() as tier:
        found = run_through_failover(tier, tier.start_pgbouncer("trixie", {}), chosen, 400)
    assert find_problems(found) == []
    # The one try that was under way may be lost with the primary, and the next one is right.
    assert {name: entry["lost"] for name, entry in found.items() if entry["lost"]["errors"] > 1} == {}
