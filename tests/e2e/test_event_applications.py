# SPDX-License-Identifier: Apache-2.0
"""Marten and Akka.NET applications during planned maintenance and host failure.

Marten's projection daemons elect a leader with an advisory lock that they hold indefinitely, so maintenance cannot wait for them.
Two daemons connect as docs/connecting.md recommends, while other clients write through the transaction pool.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import newer_packages
from support.dotnet import Application, Writers, connection, is_active, leadership
from support.faults import breakage
from support.faults.targets import FaultTargets
from support.lab import Lab, eventually

pytestmark = pytest.mark.dotnet

# Each of the four combinations of route and lock type sees a quarter of these.
SWITCHOVERS = int(os.environ.get("HOLDFAST_SWITCHOVERS", "20"))
ROUTES = {"port_5000": (5000, "orderdb"), "session_pool": (6432, "orderdb_session")}
POOL = (6432, "orderdb")
LOCKS = ("session", "transaction")
# Longer than any test. The daemons are killed when their block ends.
DAEMON_SECONDS = "3000"
LONGEST_GAP_SECONDS = 30


@contextlib.contextmanager
def daemons(lab: Lab, directory: Path, route: str, lock: str) -> Iterator[tuple[Application, Application]]:
    """Run two daemons in the schema named after the directory, and wait until one is active."""
    directory.mkdir()
    schema, target = ("--schema", directory.name), connection(lab, *ROUTES[route])
    # Create the tables first, or both daemons would try to.
    with Application(
        connection(lab, *POOL), directory / "tables", "marten", "load", *schema, "--seconds", "1"
    ) as setup:
        setup.result()
    words = ("marten", "daemon", *schema, "--lock", lock, "--seconds", DAEMON_SECONDS)
    with (
        Application(target, directory / "daemon1", *words) as first,
        Application(target, directory / "daemon2", *words) as second,
    ):
        active = eventually(lambda: any(map(is_active, first.lines[-1:] + second.lines[-1:])), bool, 120)
        assert active, "no daemon became active"
        yield first, second


@contextlib.contextmanager
def marten(lab: Lab, directory: Path, route: str, locks: Sequence[str] = LOCKS) -> Iterator[None]:
    """Run writers and daemons for each lock type. Assert that at most one daemon of a pair is active and that no event is lost."""
    directories = {lock: directory / f"{route}_{lock}" for lock in locks}
    writers = [Writers(connection(lab, *POOL), path.name, path) for path in directories.values()]
    with contextlib.ExitStack() as stack:
        pairs = [stack.enter_context(daemons(lab, path, route, lock)) for lock, path in directories.items()]
        with contextlib.ExitStack() as writing:
            for writer in writers:
                writing.enter_context(writer)
            yield
            for writer in writers:
                writer.stop()
        for lock, pair, writer in zip(directories, pairs, writers, strict=True):
            observed = leadership([daemon.lines for daemon in pair])
            print(
                f"{lock} lock: {sum(result['acknowledged'] for result in writer.rounds)} streams acknowledged, "
                f"longest wait {max(result['longestSeconds'] for result in writer.rounds)} s; "
                f"two active daemons for {observed.both} s, none for {observed.none:.1f} s"
            )
            assert [result["errors"] for result in writer.rounds if result["errors"]] == []
            assert observed.both == 0
            assert observed.none < LONGEST_GAP_SECONDS
        with ThreadPoolExecutor() as executor:
            for verified in executor.map(Writers.verified, writers):
                assert (verified["missing"], verified["projectedWrongly"]) == (0, 0), verified


def actors(lab: Lab, directory: Path, seconds: int) -> Application:
    """Start actors that write their events through the transaction pool."""
    words = ("akka", "load", "--mapping", "default", "--clients", "4", "--seconds", str(seconds))
    return Application(connection(lab, *POOL), directory / "actors", *words)


@pytest.mark.parametrize(
    ("route", "locks"),
    [
        pytest.param("port_5000", LOCKS, id="port_5000"),
        # Four daemons keep up to 14 connections open, and the session pool has 10.
        *(pytest.param("session_pool", [lock], id=f"session_pool-{lock}") for lock in LOCKS),
    ],
)
@pytest.mark.shared
def test_projections_resume_after_switchovers(lab: Lab, tmp_path: Path, route: str, locks: Sequence[str]) -> None:
    with marten(lab, tmp_path, route, locks):
        for _switchover in range(max(1, SWITCHOVERS // 4)):
            before = lab.leader()
            lab.play("switchover")
            assert lab.leader() != before
            time.sleep(5)


def test_projections_resume_after_a_rolling_update(lab: Lab, tmp_path: Path) -> None:
    containers = [host.backend.name for host in (*lab.hosts.values(), lab.backup)]
    newer_packages.offer(containers, ["postgresql-17", "haproxy", "pgbouncer"], f"+holdfast{int(time.time())}")
    with marten(lab, tmp_path, "port_5000"):
        lab.play("update")


@pytest.mark.shared
def test_actors_see_no_error_during_a_switchover(lab: Lab, tmp_path: Path) -> None:
    with actors(lab, tmp_path, 50) as load:
        time.sleep(15)
        lab.play("switchover")
        result = load.result()
    print(result)
    assert result["acknowledged"] > 0
    assert (result["lost"], result["errors"]) == (0, {})


def test_actors_lose_no_event_when_the_primary_fails(lab: Lab, tmp_path: Path) -> None:
    targets = lab.fault_targets()
    with actors(lab, tmp_path, 120) as load:
        time.sleep(20)
        fault = breakage.host("kill", FaultTargets.primary)(targets)
        result = load.result()
    print(result)
    assert result["acknowledged"] > 0
    assert result["lost"] == 0
    fault.heal()
    targets.await_health(300)
