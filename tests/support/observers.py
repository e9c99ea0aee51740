# SPDX-License-Identifier: Apache-2.0
"""Clients that stay connected to the lab during a disruption, and report what they saw.

An observer is a context manager. Entering it starts the client, and yields a function that stops the client and returns its report.
The server delays the clients' statements, because most clients have no rate limit and would take the CPU from the cluster.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from drivers import catalog, failover
from drivers.run import CheckResult

from support.dotnet import Application, Leadership, Writers, build_connection_string, evaluate_leadership, is_active
from support.lab import Lab, eventually
from support.ledger import Ledger

Observer = contextlib.AbstractContextManager[Callable[[], Any]]

# The port of each route, and the suffix of the database's name.
ROUTES = {"port_5000": (5000, ""), "session_pool": (6432, "_session")}
POOL_PORT = 6432
# Longer than any test. The daemons are killed when their block ends.
DAEMON_SECONDS = "3000"
DELAY_SECONDS = 0.25
# Each table gets its own function, in the same schema, so that observers share nothing.
THROTTLE = """
CREATE OR REPLACE FUNCTION {table}_delay() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep({seconds}); RETURN NULL; END $$;
CREATE OR REPLACE TRIGGER delay BEFORE INSERT ON {table} FOR EACH STATEMENT EXECUTE FUNCTION {table}_delay();
"""
# The drivers run a fixed number of statements. Without the row in drivers_delay, they finish the rest at full speed.
DRIVER_SCHEMA = """
DROP TABLE IF EXISTS drivers_delay, drivers_written_0 CASCADE;
CREATE TABLE drivers_delay AS SELECT '{check}' AS statement, {seconds} AS seconds;
CREATE TABLE drivers_written_0 (worker int);
CREATE VIEW drivers_0 AS
  WITH delay AS MATERIALIZED (SELECT pg_sleep((SELECT seconds FROM drivers_delay WHERE statement = 'read')))
  SELECT id, 0 AS worker FROM generate_series(0, 99) AS id, delay;
"""


def observe(disrupt: Callable[[], object], observers: Mapping[str, Observer]) -> dict[str, Future[Any]]:
    """Run a disruption while the observers are attached. Each future holds an observer's report, or the exception that it raised."""
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(len(observers)) as executor:
        attached: dict[str, Future[Callable[[], Any]]] = {}
        # One at a time, because starting a client takes far more CPU time than running it.
        for name, observer in observers.items():
            attached[name] = executor.submit(stack.enter_context, observer)
            wait([attached[name]])
        disrupt()
        return {name: executor.submit(_finish, future) for name, future in attached.items()}


def _finish(attached: Future[Callable[[], Any]]) -> Any:
    return attached.result()()


def _execute(lab: Lab, script: str, database: str = "orderdb") -> list[tuple[Any, ...]]:
    """Run SQL as the application, which then owns what the script creates."""
    with lab.connect(database=database) as session:
        cursor = session.execute(script.encode())
        return cursor.fetchall() if cursor.description else []


@contextlib.contextmanager
def attach_ledger(lab: Lab) -> Iterator[Callable[[], tuple[list[str], list[Any]]]]:
    """Write through the transaction pool. The report is the errors and the lost writes."""
    with contextlib.ExitStack() as writing:
        ledger = writing.enter_context(Ledger.pooled(lab, clients=2, pause=DELAY_SECONDS))

        def finish() -> tuple[list[str], list[Any]]:
            writing.close()
            assert ledger.acknowledged, ledger.errors[:3]
            return ledger.errors, ledger.lost()

        yield finish


@dataclass(frozen=True)
class DriverReport:
    """The result of each driver by name, the names of those on the session pool, and the number of rows that all have written."""

    results: dict[str, CheckResult]
    session_drivers: set[str]
    rows: int


@contextlib.contextmanager
def attach_drivers(lab: Lab, address: str, check: str, seconds: int) -> Iterator[Callable[[], DriverReport]]:
    """Let every driver `read` or `write` for up to that many seconds, with its default settings, on its recommended pool at an address."""
    catalog.install()
    pem = catalog.CACHE / "client.pem"
    pem.write_text("".join(path.read_text() for path in lab.client_certificate))
    drivers = [driver for driver in catalog.list_drivers(catalog.convert_key_to_der(pem)) if driver.usual]
    _execute(lab, DRIVER_SCHEMA.format(check=check, seconds=DELAY_SECONDS))
    delay = "(SELECT seconds FROM drivers_delay WHERE statement = 'write')"
    _execute(lab, THROTTLE.format(table="drivers_written_0", seconds=delay))
    environment = {**os.environ, **lab.environment, "PGHOST": address}
    with contextlib.ExitStack() as running:
        programs = running.enter_context(failover.start_drivers(environment, drivers, round(seconds / DELAY_SECONDS)))
        if check == "write":
            for program in programs:
                program.wait_for_result("read")

        def finish() -> DriverReport:
            early = [program.driver.name for program in programs if not program.is_pending(check)]
            _execute(lab, "DELETE FROM drivers_delay")
            results = {program.driver.name: program.wait_for_result(check) for program in programs}
            running.close()
            assert not early, f"finished before the disruption had ended: {[(name, results[name]) for name in early]}"
            ((rows,),) = _execute(lab, "SELECT count(*) FROM drivers_written_0")
            return DriverReport(results, {driver.name for driver in drivers if driver.pool == catalog.SESSION}, rows)

        yield finish


@dataclass(frozen=True)
class MartenReport:
    """The writers' results for each round, the daemons' leadership, and the verification of all acknowledged streams."""

    rounds: list[dict[str, Any]]
    leadership: Leadership
    verification: dict[str, Any]


@contextlib.contextmanager
def attach_marten(lab: Lab, directory: Path, route: str, lock: str) -> Iterator[Callable[[], MartenReport]]:
    """Run writers on the transaction pool and two projection daemons on a route, in the schema named after a new directory.

    A store with transaction-level locks gets a database of the same name, as docs/endpoints.md requires.
    Its daemon's open transaction would otherwise stop the projections of the other stores at the gap that a promotion leaves.
    """
    directory.mkdir()
    database, (port, suffix) = "orderdb", ROUTES[route]
    if lock == "transaction":
        database = directory.name
        lab.sql(f"CREATE DATABASE {database} OWNER orderuser")
    schema, pool, target = (
        ("--schema", directory.name),
        build_connection_string(lab, POOL_PORT, database),
        build_connection_string(lab, port, database + suffix),
    )
    # Create the tables first, or both daemons would try to.
    with Application(
        pool, directory / "tables", "marten", "load", *schema, "--clients", "1", "--seconds", "1"
    ) as setup:
        setup.result()
    _execute(lab, THROTTLE.format(table=f"{directory.name}.mt_streams", seconds=DELAY_SECONDS), database)
    words = ("marten", "daemon", *schema, "--lock", lock, "--seconds", DAEMON_SECONDS)
    with (
        Application(target, directory / "daemon1", *words) as first,
        Application(target, directory / "daemon2", *words) as second,
        contextlib.ExitStack() as writing,
    ):
        active = eventually(lambda: any(map(is_active, first.lines[-1:] + second.lines[-1:])), bool, 120)
        assert active, "no daemon became active"
        writers = writing.enter_context(Writers(pool, directory.name, directory))

        def finish() -> MartenReport:
            writing.close()
            return MartenReport(
                writers.rounds, evaluate_leadership([first.lines, second.lines]), writers.count_bad_streams()
            )

        yield finish


@dataclass(frozen=True)
class ActorReport:
    """The client's summary, and the lines in which Akka.NET logs the cause of a failure."""

    summary: dict[str, Any]
    causes: list[str]


@contextlib.contextmanager
def attach_actors(lab: Lab, directory: Path, seed: int, seconds: int) -> Iterator[Callable[[], ActorReport]]:
    """Let Akka.NET actors persist events through the transaction pool for that many seconds. The seed is part of their IDs."""
    directory.mkdir()
    pool = build_connection_string(lab, POOL_PORT, "orderdb")
    words = ("akka", "load", "--mapping", "default", "--clients", "2")
    with Application(pool, directory / "tables", *words, "--seed", "0", "--seconds", "1") as setup:
        setup.result()
    _execute(lab, THROTTLE.format(table="journal", seconds=DELAY_SECONDS))
    with Application(pool, directory / "actors", *words, "--seed", str(seed), "--seconds", str(seconds)) as actors:
        events = f"SELECT 1 FROM journal WHERE starts_with(persistence_id, 'load-{seed}-') LIMIT 1"
        assert eventually(lambda: _execute(lab, events), bool, 120), "no actor has persisted an event"
        # On a busy machine, the first recoveries can time out while .NET compiles the client.
        startup = len((directory / "actors").read_text())

        def finish() -> ActorReport:
            summary = actors.result()
            log = (directory / "actors").read_text()[startup:].splitlines()
            return ActorReport(summary, [line for line in log if line.startswith("Cause:")])

        yield finish
