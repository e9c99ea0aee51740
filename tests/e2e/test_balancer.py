# SPDX-License-Identifier: Apache-2.0
"""PgBouncer restarts and HAProxy reloads without disturbing clients or moving the virtual IP."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.playbook import PlaybookRun
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)
# Requires more than the 16384 file descriptors that the default of 1000 clients gets.
CLIENTS = 9000
# Outlasts the playbook on any machine; the test cancels it.
QUERY = "SELECT FROM pg_sleep(3600)"


def configure(lab: Lab, *arguments: str, clients: int = 0) -> PlaybookRun:
    """Configure PgBouncer, optionally with a client limit other than the inventory's."""
    if clients:
        arguments += ("--extra-vars", json.dumps({"pgbouncer_max_client_connections": clients}))
    return lab.play("_site/balancer", "--tags", "pgbouncer", *arguments)


def run_long_query(lab: Lab, address: str) -> None:
    """Run the long query through one balancer's PgBouncer."""
    with lab.connect(address) as connection:
        connection.execute(QUERY)


def long_queries(lab: Lab) -> int:
    """Return the number of long queries that are running."""
    return int(lab.sql(f"SELECT count(*) FROM pg_stat_activity WHERE query = '{QUERY}' AND state = 'active'"))


def vip_holders(lab: Lab) -> list[str]:
    """Return the hosts that have the virtual IP."""
    return [name for name, host in lab.hosts.items() if f" {lab.vip}/" in host.check_output("ip -4 addr show")]


def file_limit(lab: Lab, name: str) -> int:
    """Return the open file limit of a host's current PgBouncer process."""
    pid = lab.hosts[name].check_output("systemctl show pgbouncer.service --property MainPID --value")
    limits = lab.hosts[name].file(f"/proc/{pid}/limits").content_string
    return next(int(line.split()[3]) for line in limits.splitlines() if line.startswith("Max open files"))


def test_pgbouncer_restart_refuses_no_client_and_keeps_the_virtual_ip(lab: Lab) -> None:
    checked = configure(lab, "--check", "--diff", clients=CLIENTS)
    assert set(lab.hosts) <= set(checked.changes)
    # The report lacks the last host's result (findings/ansible_json_callback_loses_result.sh).
    assert "a new process has taken over" in checked.stdout
    assert "active (restarted)" not in checked.stdout
    before = vip_holders(lab)
    assert len(before) == 1
    assert {file_limit(lab, name) for name in lab.hosts} == {16384}

    with ThreadPoolExecutor(len(lab.hosts) + 1) as pool, Ledger.reconnecting(lab, 6432) as ledger:
        queries = [pool.submit(run_long_query, lab, address) for address in lab.addresses.values()]
        try:
            assert eventually(lambda: long_queries(lab), lambda count: count == len(queries), 30) == len(queries)
            started = time.time()
            run = pool.submit(configure, lab, clients=CLIENTS)
            while not run.done():
                assert vip_holders(lab) == before
                time.sleep(0.5)
            print(
                f"the run took {time.time() - started:.0f} s; longest gap between writes {ledger.downtime(started):.1f} s"
            )
            assert set(lab.hosts) <= set(run.result().changes)
            assert long_queries(lab) == len(queries)
        finally:
            lab.sql(f"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = '{QUERY}'")
    assert ledger.errors == []
    assert ledger.lost() == []
    assert [type(query.exception()) for query in queries] == [psycopg.errors.QueryCanceled] * len(queries)
    assert {file_limit(lab, name) for name in lab.hosts} == {CLIENTS * 2 + 1024}

    # Reverting the setting takes a single run.
    configure(lab)
    assert configure(lab).changes == {}


@pytest.mark.usefixtures("replica_routes")
def test_haproxy_reload_keeps_sessions_on_replicas(lab: Lab) -> None:
    """The old process runs no more health checks, so it must not conclude that the replicas have fallen behind."""
    with Ledger.pooled(lab, pause=0.1) as ledger, lab.connect(port=5001) as reader, lab.connect(port=5002) as other:
        for host in lab.hosts.values():
            host.check_output("systemctl reload haproxy")
        # Longer than haproxy_read_only_max_delay.
        reader.execute("SELECT pg_sleep(25)")
        other.execute("SELECT 1")
    assert (ledger.errors, ledger.lost()) == ([], [])
