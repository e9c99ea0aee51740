# SPDX-License-Identifier: Apache-2.0
"""Runs all drivers on the pools and writes what came of it: tests/drivers/results.json, and docs/drivers.md out of it.

    python -m drivers.report [--only NAME ...] [--count 1300] [--page]

--page writes the page out of the results that are there. Each driver does COUNT statements of each kind on each of eight connections,
beside other clients, on the transaction pool and on the session pool.
"""

from __future__ import annotations

import argparse
import datetime
import json
import pathlib
import sys
from dataclasses import asdict
from typing import Any

from drivers.catalogue import SESSION, TRANSACTION, Driver, drivers, install, key_for
from drivers.run import Run, run
from drivers.tier import DATABASE, Bouncer, Tier
from endpoints.clients import witness

ROOT = pathlib.Path(__file__).parents[2]
RESULTS = pathlib.Path(__file__).with_name("results.json")
PAGE = ROOT / "docs/drivers.md"
SUITE = "trixie"
# Statements on the pool that a driver is not sent to, where each error costs a login.
FEW = 20
# What each check is to an application.
CHECKS = {
    "read": "statements with arguments",
    "write": "inserts with arguments",
    "freed": "transaction in which a statement is freed",
    "stream": "many rows in parts",
    "iterators": "many rows in parts, side by side",
    "copy": "COPY",
    "listen": "LISTEN",
    "cancel": "cancel",
    "altered": "after ALTER TABLE, standing connections",
    "altered_new": "after ALTER TABLE, new connections",
}
# Kinds of wishes that a transaction pool cannot fulfil for anybody, told once on the page.
GENERAL = ("listen", "altered", "altered_new")
INTRODUCTION = """# Drivers

What PostgreSQL's drivers do on the pools, each in its defaults. Written by `make drivers`, which runs each driver of the table
beside other clients: {count} statements of each kind or more on each of eight connections to the pool that it is sent to,
and fewer on the other.
PgBouncer is that of Debian 13 in its default mode (`pgbouncer_isolation: checked`), {day}.
A driver that is not in the table has not been run by it.

**Which pool?** A row that says *transaction* is right on `NAME`.
One that says *session* needs `NAME_session`, or the setting in its last column on `NAME`.
If a driver does what a transaction pool cannot carry, it gets an error, and never another client's rows.
**One case stays silent:** after a migration, [drivers that remember columns](renew_pools.md#drivers-that-remember-columns)
can give a row's values under the old names. Their setting in the last column prevents that.

What no driver can have on a transaction pool, and `NAME_session` gives: `LISTEN` (accepted, and silent), session advisory locks,
`SET` (kept by whoever gets the connection next; `pgbouncer_isolation: clean` takes it back), `WITH HOLD` cursors, temporary tables.
After an `ALTER TABLE` that changes what `SELECT *` gives, drivers that prepare get `cached plan must not change result type`
until the pools' connections are renewed: [`renew_pools.yml`](renew_pools.md).

"""
POOLS = """## On the pools

| driver | version | pool | on `NAME` (transaction) | on `NAME_session` | setting for `NAME` |
|---|---|---|---|---|---|
"""
ALTERED = """
## After ALTER TABLE

A column is added while each driver has read the table with `SELECT *`. The pool is renewed then, a session is not.

| driver | on `NAME`, renewed | on `NAME_session` |
|---|---|---|
"""
SWITCHED = """
## Through a switchover

Drivers at work on their pools, each in its defaults, while another server took the primary's place ({day}): planned, with the pools paused
as [`switchover.yml`](switchover.md) does it, and after the primary was cut off. A planned switchover ends each session once.

| driver | pool | planned switchover | primary's host lost |
|---|---|---|---|
"""
NPGSQL = """
## Npgsql

What an option of the connection string does on `NAME`, at four uses of one pooled connection.
Add `No Reset On Close=true`, as [`endpoints.yml`](endpoints.md) does: Npgsql's own reset takes settings and prepared statements away.

| option | in Npgsql's defaults | with `No Reset On Close=true` |
|---|---|---|
"""
CERTIFICATES = """
## Certificates

What each driver takes for TLS with a client certificate, password and user as usual.

| driver | words |
|---|---|
"""


def summary(run_: dict[str, Any], general: bool = False) -> str:
    """Say in a cell what came of a run."""
    told = []
    for check, result in run_["checks"].items():
        if check not in CHECKS or (check in GENERAL) != general:
            continue
        if result["wrong"] and not (general and check == "listen"):
            told.append(f"**{result['wrong']} of {sum_of(result)} wrong: {CHECKS[check]}**")
        if result["errors"]:
            told.append(f"{CHECKS[check]}: {result['errors']} of {sum_of(result)} errors, `{short(result['error'])}`")
    return "; ".join(told) or "all right"


def sum_of(result: dict[str, Any]) -> int:
    """Return how often something was done."""
    return int(result["right"] + result["wrong"] + result["errors"])


def short(error: str) -> str:
    """Return an error's text for a cell."""
    text = " ".join(error.replace("|", "/").replace("`", "'").split())
    return text if len(text) <= 90 else text[:87] + "..."


def page(results: dict[str, Any]) -> str:
    """Return docs/drivers.md."""
    text = INTRODUCTION.format(
        count=f"{min(entry['count'] for entry in results['drivers'].values()):,}", day=results["day"]
    )
    text += POOLS
    for name, entry in results["drivers"].items():
        cells = (
            name,
            entry["version"],
            entry["pool"],
            summary(entry[TRANSACTION]),
            summary(entry[SESSION]),
            entry["remedy"],
        )
        text += f"| {' | '.join(cells)} |\n"
    text += ALTERED
    for name, entry in results["drivers"].items():
        if "altered" in entry[TRANSACTION]["checks"]:
            text += f"| {name} | {after_alter(entry[TRANSACTION])} | {after_alter(entry[SESSION])} |\n"
    if "switched" in results:
        text += SWITCHED.format(day=results["switched"]["day"])
        for name, entry in results["switched"]["drivers"].items():
            text += f"| {name} | {entry['pool']} | {through(entry['planned'])} | {through(entry['lost'])} |\n"
    if "npgsql" in results:
        text += NPGSQL
        for option, cells in results["npgsql"].items():
            text += f"| {option} | {' | '.join(cells)} |\n"
    text += CERTIFICATES
    for name, entry in results["drivers"].items():
        text += f"| {name} | `{entry['options']}` |\n"
    return text


def through(result: dict[str, Any]) -> str:
    """Say what came of statements while the primary changed."""
    wrong = f", **{result['wrong']} wrong**" if result["wrong"] else ""
    told = f", `{short(result['error'])}`" if result["errors"] else ""
    return f"{result['errors']} of {sum_of(result):,} failed{wrong}{told}"


def after_alter(run_: dict[str, Any]) -> str:
    """Say how many reads failed after a column was added."""
    found = [run_["checks"][check] for check in ("altered", "altered_new")]
    return ", ".join(
        f"{words} {result['errors']} of {sum_of(result)} errors"
        for words, result in zip(("standing connections", "new ones"), found, strict=True)
    )


def problems(results: dict[str, Any]) -> list[str]:
    """Return what no run may have: wrong rows on any pool, errors on the pool that the page gives the driver."""
    found = []
    for name, entry in results["drivers"].items():
        for pool in (TRANSACTION, SESSION):
            for check, result in entry[pool]["checks"].items():
                if result["wrong"] and not (pool == TRANSACTION and check == "listen"):
                    found.append(f"{name}: {check} on the {pool} pool: {result['wrong']} wrong")
                if result["errors"] and pool == entry["pool"] and (check == "altered_new" or check not in GENERAL):
                    found.append(f"{name}: {check} on the {pool} pool: {result['errors']} errors, {result['error']}")
    return found


def measured(tier: Tier, bouncer: Bouncer, driver: Driver, count: int) -> dict[str, Any]:
    """Run one driver on both pools, with fewer statements on the one that it is not sent to."""

    def renew() -> None:
        bouncer.console("RECONNECT")

    entry: dict[str, Any] = {"pool": driver.pool, "count": count, "version": ""}
    for pool, database in ((TRANSACTION, DATABASE), (SESSION, f"{DATABASE}_session")):
        found: Run = run(
            tier, driver.command, bouncer.port, database=database,
            count=count if pool == driver.pool or driver.thorough else min(count, FEW),
            variables=driver.variables, altered=renew if pool == TRANSACTION else None,
        )  # fmt: skip
        entry["version"] = found.version
        entry[pool] = {"checks": {check: asdict(result) for check, result in found.checks.items()}}
        print(f"{driver.name} on the {pool} pool: {summary(entry[pool])}", flush=True)
    return entry


def npgsql(tier: Tier, bouncer: Bouncer) -> dict[str, list[str]]:
    """Return for each option of Npgsql what was in force at its uses, or the error: with Npgsql's reset, and without."""
    words = (
        "Host={host};Port={port};Database={dbname};Username={user};Password={password};SSL Mode=VerifyFull;"
        "Root Certificate={sslrootcert};SSL Certificate={sslcert};SSL Key={sslkey}"
    ).format(**tier.access(bouncer.port))
    found: dict[str, list[str]] = {}
    for more in ("", ";No Reset On Close=true"):
        for told in map(json.loads, witness("npgsql", "options", WITNESS_CONNECTION=words + more).splitlines()):
            if "No Reset" not in told["option"]:
                seen = ", then ".join(f"`{value or ' '}`" for value in dict.fromkeys(told.get("seen", ())))
                found.setdefault(told["option"], []).append(
                    f"its query saw {seen}" if told["taken"] else f"`{short(told['error'])}`"
                )
    return found


def main() -> int:
    """Run; return the exit status."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--only", nargs="*", default=[])
    parser.add_argument("--count", type=int, default=1300)
    parser.add_argument("--page", action="store_true")
    options = parser.parse_args()
    results = json.loads(RESULTS.read_text()) if RESULTS.exists() else {"drivers": {}}
    if not options.page:
        install()
        with Tier() as tier:
            bouncer = tier.bouncer(SUITE, {})
            if not options.only or "Npgsql" in options.only:
                results["npgsql"] = npgsql(tier, bouncer)
            for driver in drivers(key_for(tier.authority.pem)):
                if not options.only or any(word in driver.name for word in options.only):
                    results["drivers"][driver.name] = measured(tier, bouncer, driver, options.count)
                    results.update(day=str(datetime.datetime.now(datetime.UTC).date()))
                if driver.name in results["drivers"]:
                    # Order and advice are the catalogue's, for those of an earlier run too.
                    advice = {"options": driver.options, "remedy": driver.remedy}
                    results["drivers"][driver.name] = results["drivers"].pop(driver.name) | advice
                    RESULTS.write_text(json.dumps(results, indent=1) + "\n")
    PAGE.write_text(page(results))
    for problem in problems(results):
        print(problem, file=sys.stderr)
    return 1 if problems(results) else 0


if __name__ == "__main__":
    sys.exit(main())
