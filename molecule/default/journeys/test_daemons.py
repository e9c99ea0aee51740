# SPDX-License-Identifier: Apache-2.0
"""Applications of Marten and Akka.NET while the tier is worked on, and when a host dies (`make daemons`).

Marten's daemons lead by a lock for as long as they live: planned work does not wait for them, and one should lead. Two nodes of an
application use the ways that docs/connecting.md names for them, while others write through the transaction pool.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path

import newer_packages
import pytest
from faults import breakage
from faults.lab import Lab as Victims
from lab_access import Lab, ansible_playbook, failures, patroni_leader
from witness_program import Application, Leadership, Writers, connection, leadership, leads

RUNS = int(os.environ.get("HOLDFAST_SWITCHOVERS", "20"))
WAYS = {"port 5000": (5000, "orderdb"), "session pool": (6432, "orderdb_session")}
POOL = (6432, "orderdb")
# How a daemon leads: by a lock of its session, or by one of a transaction that it holds open.
LOCKS = ("session", "transaction")
UPDATED = ["postgresql-17", "haproxy", "pgbouncer"]
# Longer than any playbook here; daemons are ended with their block.
DAEMON_SECONDS = "3000"
LONGEST_GAP_SECONDS = 30
PACE_SECONDS = 5


class Pair:
    """Two nodes of an application, in a schema of their own, and its writers."""

    def __init__(self, lab: Lab, folder: Path, way: str, lock: str) -> None:
        folder.mkdir()
        schema = f"{way}_{lock}".replace(" ", "_")
        # The tables are made before the nodes start, each of which would make them, too.
        with Application(
            connection(lab, *POOL), folder / "tables", "marten", "load", "--schema", schema, "--seconds", "1"
        ) as first:
            first.result()
        self.writers = Writers(connection(lab, *POOL), schema, folder)
        words = ("marten", "daemon", "--schema", schema, "--lock", lock, "--seconds", DAEMON_SECONDS)
        self.nodes = [Application(connection(lab, *WAYS[way]), folder / f"node{number}", *words) for number in (1, 2)]

    def leadership(self) -> Leadership:
        """Return who led until now."""
        return leadership([node.lines for node in self.nodes])

    def await_leader(self) -> None:
        """Wait until a node leads."""
        deadline = time.monotonic() + 120
        while not any(node.lines and leads(node.lines[-1]) for node in self.nodes):
            assert time.monotonic() < deadline, "no node leads"
            time.sleep(1)

    def judge(self) -> None:
        """Hold it to what is promised."""
        led = self.leadership()
        written = sum(told["acknowledged"] for told in self.writers.rounds)
        longest = max(told["longestSeconds"] for told in self.writers.rounds)
        print(
            f"{written} streams acknowledged, longest wait {longest} s; both led {led.both} s, none {led.none:.1f} s",
            flush=True,
        )
        assert [told["errors"] for told in self.writers.rounds if told["errors"]] == []
        assert led.both == 0
        assert led.none < LONGEST_GAP_SECONDS
        judged = self.writers.verified()
        assert (judged["missing"], judged["projectedWrongly"]) == (0, 0), judged


@contextlib.contextmanager
def application(lab: Lab, folder: Path, way: str, lock: str) -> Iterator[None]:
    """Let an application work; afterwards judge it. One at a time: stores in one database wait for each other (docs/endpoints.md)."""
    pair = Pair(lab, folder / "application", way, lock)
    with pair.nodes[0], pair.nodes[1]:
        with pair.writers:
            pair.await_leader()
            yield
        pair.judge()


@pytest.mark.usefixtures("unalarmed")
@pytest.mark.parametrize("lock", LOCKS)
@pytest.mark.parametrize("way", WAYS)
def test_switchovers_depose_a_daemon_for_seconds(lab: Lab, tmp_path: Path, way: str, lock: str) -> None:
    with application(lab, tmp_path, way, lock):
        for _run in range(max(1, RUNS // 4)):
            before = patroni_leader(lab)
            done = ansible_playbook("playbooks/switchover.yml")
            assert done.returncode == 0, failures(done)
            assert patroni_leader(lab) != before
            time.sleep(PACE_SECONDS)


@pytest.mark.usefixtures("unalarmed")
@pytest.mark.parametrize("lock", LOCKS)
def test_an_update_deposes_daemons_for_seconds(lab: Lab, tmp_path: Path, lock: str) -> None:
    containers = [host.backend.name for host in (*lab.hosts.values(), lab.backup)]
    newer_packages.offer(containers, UPDATED, f"+holdfast{int(time.time())}")
    with application(lab, tmp_path, "port 5000", lock):
        done = ansible_playbook("playbooks/update.yml")
        assert done.returncode == 0, failures(done)


def actors(lab: Lab, folder: Path, seconds: int) -> Application:
    """Start actors that write their events through the pool."""
    words = ("akka", "load", "--mapping", "default", "--clients", "4", "--seconds", str(seconds))
    return Application(connection(lab, *POOL), folder / "actors", *words)


def test_actors_wait_for_a_switchover(lab: Lab, tmp_path: Path) -> None:
    with actors(lab, tmp_path, 50) as load:
        time.sleep(15)
        done = ansible_playbook("playbooks/switchover.yml")
        assert done.returncode == 0, failures(done)
        told = load.result()
    print(told)
    assert told["acknowledged"] > 0
    assert (told["lost"], told["errors"]) == (0, {})


def test_actors_lose_nothing_with_the_primary(lab: Lab, tmp_path: Path) -> None:
    victims = Victims()
    with actors(lab, tmp_path, 120) as load:
        time.sleep(20)
        wound = breakage.host("kill", Victims.primary)(victims)
        try:
            told = load.result()
        finally:
            wound.heal()
            victims.await_health(300)
    print(told)
    assert told["acknowledged"] > 0
    assert told["lost"] == 0
