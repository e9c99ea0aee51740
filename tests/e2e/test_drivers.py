# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL drivers through PgBouncer, on local servers: the guarantees that docs/drivers.md documents.

test_disruptions.py has the switchovers and the failover.
These tests write no files in the checkout. To regenerate the page and tests/drivers/results.json, set HOLDFAST_DOTNET_CLIENT and run:

    PYTHONPATH=.link:tests python -m drivers.report
    PYTHONPATH=.link:tests python -m drivers.failover
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from drivers import catalog, psycopg_suite, report
from drivers.deployment import Deployment

# For each kind of statement, on each of eight connections. Drivers that prepare a statement only after repeated use do so after five.
STATEMENTS = int(os.environ.get("HOLDFAST_DRIVER_STATEMENTS", "200"))
PSYCOPG_SOURCE = os.environ.get("HOLDFAST_PSYCOPG", "")


@pytest.fixture
def tier() -> Iterator[Deployment]:
    with Deployment() as running:
        yield running


@pytest.fixture
def all_drivers(tier: Deployment) -> list[catalog.Driver]:
    catalog.install()
    return catalog.list_drivers(catalog.convert_key_to_der(tier.certificates.pem))


@pytest.mark.parametrize("processes", [1, 4])
def test_no_wrong_rows_on_any_pool_and_no_errors_on_the_documented_pool(
    tier: Deployment, all_drivers: list[catalog.Driver], processes: int
) -> None:
    # All of a driver's sessions may reach the same process, so each process gets a session pool of the default size.
    sessions = dict.fromkeys(("pgbouncer_session_pool_size", "pgbouncer_session_max_connections"), 10 * processes)
    bouncer = tier.start_pgbouncer(report.SUITE, {"pgbouncer_processes": processes, **sessions})
    results = {driver.name: report.measure_driver(tier, bouncer, driver, STATEMENTS) for driver in all_drivers}
    assert report.find_problems({"drivers": results}) == []
    assert [name for name, entry in results.items() if not entry[entry["pool"]]["checks"]["read"]["right"]] == []


@pytest.mark.dotnet
def test_npgsql_options_behave_as_documented(tier: Deployment) -> None:
    documented = json.loads(report.RESULTS.read_text())["npgsql"]
    observed = report.measure_npgsql_options(tier, tier.start_pgbouncer(report.SUITE, {}))
    # A reset returns to the server's time zone, which depends on the machine.
    ((zone,),) = tier.execute("SHOW timezone")
    assert observed == json.loads(json.dumps(documented).replace("Etc/UTC", zone))


@pytest.mark.skipif(
    not PSYCOPG_SOURCE, reason=f"not run: set HOLDFAST_PSYCOPG to a checkout of psycopg {psycopg_suite.VERSION}"
)
def test_psycopg_test_suite_has_only_known_failures_through_a_pool(tier: Deployment) -> None:
    source = Path(PSYCOPG_SOURCE)
    assert (source / "tests/fix_db.py").exists(), f"HOLDFAST_PSYCOPG={source} is not a checkout of psycopg"
    psycopg_suite.install()
    bouncer = tier.start_pgbouncer(report.SUITE, {})
    _count, direct = psycopg_suite.run_suite(source, tier, tier.primary.port)
    count, pooled = psycopg_suite.run_suite(source, tier, bouncer.port)
    print(f"{count - len(pooled)} of {count} tests pass through the pool")
    assert count > len(pooled)
    assert [name for name in sorted(pooled - direct) if not psycopg_suite.find_known_reason(name)] == []
