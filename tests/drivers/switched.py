# SPDX-License-Identifier: Apache-2.0
"""Drivers at work while the primary changes: planned, as switchover.yml does it, and lost with its host.

    python -m drivers.switched [NAME ...]

All drivers in their defaults work at once, each on the pool that the documents give it. They read, and the primary is switched while the
pools are paused; they write, and the primary is cut off and another one promoted.
What came of it goes into results.json and docs/drivers.md.
"""

from __future__ import annotations

import datetime
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from typing import Any

import psycopg
from drivers.catalogue import PROGRAMS, TRANSACTION, Driver, drivers, install, key_for
from drivers.report import PAGE, RESULTS, SUITE, page
from drivers.run import Result
from drivers.tier import DATABASE, OWNER, Bouncer, Tier

# Each statement rests in the server, so that all have their turn on a small machine.
REST_SECONDS = 0.02
COUNT = 1500
LIMIT = 300
# One connection each: a balancer has ten sessions for a database by default.
WORKERS = 1
SCHEMA = f"""
DROP SCHEMA IF EXISTS {OWNER} CASCADE;
CREATE SCHEMA {OWNER} AUTHORIZATION {OWNER};
SET ROLE {OWNER};
CREATE VIEW {OWNER}.drivers_0 AS
  WITH rest AS MATERIALIZED (SELECT pg_sleep({REST_SECONDS})) SELECT id, 0 AS worker FROM generate_series(0, 99) AS id, rest;
CREATE TABLE {OWNER}.drivers_written_0 (worker int);
CREATE FUNCTION {OWNER}.rest() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep({REST_SECONDS}); RETURN NEW; END $$;
CREATE TRIGGER rest BEFORE INSERT ON {OWNER}.drivers_written_0 FOR EACH ROW EXECUTE FUNCTION {OWNER}.rest();
"""


class Program:
    """A driver at work; it reads first, then writes."""

    def __init__(self, driver: Driver, tier: Tier, port: int, count: int) -> None:
        self.driver = driver
        self._reported: dict[str, Result] = {}
        self._news = threading.Condition()
        self._begun = False
        database = DATABASE if driver.pool == TRANSACTION else f"{DATABASE}_session"
        self.process = subprocess.Popen(
            [*driver.command, str(WORKERS), str(count)], env={**tier.environment(port, database), **driver.variables},
            cwd=PROGRAMS, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0,
        )  # fmt: skip
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            with self._news:
                self._begun = True
                if line.startswith("{"):
                    result = Result(**json.loads(line))
                    self._reported[result.check] = result
                self._news.notify_all()

    def begin(self) -> None:
        """Wait until it is at work."""
        with self._news:
            assert self._news.wait_for(lambda: self._begun, LIMIT), f"{self.driver.name} does not begin"

    def result(self, check: str) -> Result:
        """Wait for what came of a check."""
        with self._news:
            assert self._news.wait_for(lambda: check in self._reported, LIMIT), (
                f"{self.driver.name} does not end: {check}"
            )
            return self._reported[check]

    def still(self, check: str) -> bool:
        """Whether it is still at it."""
        return check not in self._reported


@contextmanager
def at_work(tier: Tier, port: int, chosen: Iterable[Driver], count: int) -> Iterator[list[Program]]:
    """Start the drivers; end them at the end."""
    programs = [Program(driver, tier, port, count) for driver in chosen]
    try:
        for program in programs:
            program.begin()
        yield programs
    finally:
        for program in programs:
            # Programs in PHP, Perl and Ruby have a process for each worker.
            os.killpg(program.process.pid, signal.SIGKILL)
            program.process.wait()


@contextmanager
def held(tier: Tier, name: str) -> Iterator[None]:
    """Keep a table or view from all drivers meanwhile, so that none is done with its work before the change that it is to live through."""
    with psycopg.connect(
        host=str(tier.primary.folder), port=tier.primary.port, user="postgres", dbname=DATABASE
    ) as connection:
        connection.execute(f"LOCK TABLE {OWNER}.{name}")
        yield


def through(tier: Tier, bouncer: Bouncer, chosen: Iterable[Driver], count: int = COUNT) -> dict[str, dict[str, Any]]:
    """Let drivers work while the primary changes twice; return for each its pool, and what came of it when planned and when lost."""
    tier.execute(SCHEMA)
    standby = tier.standby()
    with ExitStack() as stack:
        with held(tier, "drivers_0"):
            programs = stack.enter_context(at_work(tier, bouncer.port, chosen, count))
        tier.switch(standby, bouncer)
        early = [program.driver.name for program in programs if not program.still("read")]
        assert not early, f"had read everything before the switchover was over: {', '.join(early)}"
        with held(tier, "drivers_written_0"):
            standby = tier.standby()
            planned = {program.driver.name: program.result("read") for program in programs}
            tier.primary.wait(f"count(*) = {len(programs)} FROM pg_locks WHERE NOT granted")
        tier.lose(standby, bouncer)
        early = [program.driver.name for program in programs if not program.still("write")]
        assert not early, f"had written everything before the primary was lost: {', '.join(early)}"
        lost = {program.driver.name: program.result("write") for program in programs}
        pools = {program.driver.name: program.driver.pool for program in programs}
    # What was acknowledged is there; an error leaves open whether its row is.
    ((rows,),) = tier.execute(f"SELECT count(*) FROM {OWNER}.drivers_written_0")
    acknowledged = sum(result.right for result in lost.values())
    assert rows >= acknowledged, f"{acknowledged} rows were acknowledged, {rows} are there"
    return {
        name: {"pool": pools[name], "planned": asdict(planned[name]), "lost": asdict(lost[name])} for name in planned
    }


def problems(switched: dict[str, dict[str, Any]]) -> list[str]:
    """Return what no change of the primary may cost: a wrong row, or an error of a planned one but for the end of a session."""
    found = []
    for name, entry in switched.items():
        if entry["planned"]["wrong"] or entry["lost"]["wrong"]:
            found.append(f"{name}: wrong rows: {entry}")
        if entry["planned"]["errors"] > (0 if entry["pool"] == TRANSACTION else WORKERS):
            found.append(
                f"{name}: a planned switchover cost {entry['planned']['errors']} errors: {entry['planned']['error']}"
            )
    return found


def main() -> int:
    """Run; return the exit status."""
    install()
    with Tier() as tier:
        # Those with a setting have rows on the pools.
        chosen = [driver for driver in drivers(key_for(tier.authority.pem)) if driver.usual]
        if sys.argv[1:]:
            chosen = [driver for driver in chosen if driver.name in sys.argv[1:]]
        found = through(tier, tier.bouncer(SUITE, {}), chosen)
    results = json.loads(RESULTS.read_text())
    results["switched"] = {"day": str(datetime.datetime.now(datetime.UTC).date()), "drivers": found}
    RESULTS.write_text(json.dumps(results, indent=1) + "\n")
    PAGE.write_text(page(results))
    for problem in problems(found):
        print(problem, file=sys.stderr)
    return 1 if problems(found) else 0


if __name__ == "__main__":
    sys.exit(main())
