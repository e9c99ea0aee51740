# SPDX-License-Identifier: Apache-2.0
"""Planned switchovers while applications write: they wait, and see no error."""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import killed_playbook
import pytest
from lab_access import (
    Lab,
    ansible_playbook,
    eventually,
    failures,
    last_message,
    outcome,
    patroni_leader,
    patroni_members,
)
from pgbench import Pgbench
from sql_load import Load

RUNS = int(os.environ.get("HOLDFAST_SWITCHOVERS", "20"))
KILLS = int(os.environ.get("HOLDFAST_SWITCHOVER_KILLS", "10"))
HOLD_SECONDS = 15
SPARE_SECONDS = 10
CONFIG = "/etc/patroni/config.yml"
PLAYBOOK = "playbooks/switchover.yml"


def pools(lab: Lab) -> dict[str, str]:
    """Return the state of every PgBouncer, as its console has it."""
    command = "runuser -u pgbouncer -- psql -XAt -h /run/postgresql -p 6432 -U pgbouncer -c 'SHOW STATE' pgbouncer"
    return {name: host.check_output(command) for name, host in lab.hosts.items()}


def all_serve(states: dict[str, str]) -> bool:
    """Return whether no PgBouncer is paused."""
    return all("paused|no" in state for state in states.values())


@pytest.mark.parametrize("prepared", [True, False], ids=["prepared", "simple"])
def test_switchovers_cost_clients_a_wait_and_nothing_else(lab: Lab, prepared: bool) -> None:
    stalls, benched = [], []
    # On a host of the lab, through the network: this machine has no PostgreSQL.
    bench = Pgbench(lab, next(iter(lab.hosts.values())), "prepared" if prepared else "simple")
    with bench, Load(lab, prepared=prepared) as load:
        for _run in range(RUNS):
            before, begun = patroni_leader(lab), time.time()
            done = ansible_playbook(PLAYBOOK)
            assert done.returncode == 0, failures(done)
            told = last_message(done)
            time.sleep(1)
            stalls.append(load.longest(begun, time.time()))
            benched.append(bench.longest(begun))
            print(
                f"{before} -> {told['leader']}: stall {stalls[-1]:.2f} s, pgbench {benched[-1]:.2f} s, pauses {told['pause_seconds']}, "
                f"Patroni {told['switchover_seconds']} s, load {os.getloadavg()[0]:.0f}, by {set(told['resumed_by'].values())}",  # type: ignore[attr-defined]
                flush=True,
            )
            assert told["previous_leader"] == before
            assert told["leader"] == patroni_leader(lab) != before
            assert load.errors == []
    print(
        f"{RUNS} switchovers, {load.transactions} transactions, stall median {statistics.median(stalls):.2f} s, "
        f"worst {max(stalls):.2f} s; pgbench: {bench.report}, stall median {statistics.median(benched):.2f} s"
    )
    assert load.lost() == 0
    assert load.transactions > 0
    assert max(stalls) < HOLD_SECONDS
    assert bench.report is not None
    assert (bench.report.failed, bench.report.errors) == (0, "")
    assert bench.report.recorded >= bench.report.transactions > 0


@contextmanager
def without_a_say(lab: Lab, name: str) -> Iterator[None]:
    """A replica confirms no commits, as if the cluster had one member less. Of two equal keys Patroni reads the last."""
    host, kept = lab.hosts[name], f"{CONFIG}.kept"
    host.check_output(f"cp -p {CONFIG} {kept} && echo 'tags: {{nosync: true}}' >> {CONFIG} && systemctl reload patroni")

    def is_out() -> bool:
        member = next(each for each in patroni_members(lab) if each["Member"] == name)
        return member["Role"] == "Replica" and bool(member.get("Tags"))

    try:
        assert eventually(is_out, bool)
        yield
    finally:
        host.check_output(f"mv {kept} {CONFIG} && systemctl reload patroni")


@pytest.mark.parametrize("members", [3, 2])
def test_a_light_load_waits_for_patroni_and_for_a_replica(lab: Lab, members: int) -> None:
    """Processors are free here. Of two members only the old primary can confirm a commit of the new one."""
    replica = next(name for name in lab.hosts if name != patroni_leader(lab))
    found: dict[str, list[float]] = {"stall": [], "pause": [], "Patroni": []}
    with without_a_say(lab, replica) if members == 2 else nullcontext(), Load(lab, prepared=True, pause=0.1) as load:
        for _run in range(RUNS):
            begun = time.time()
            done = ansible_playbook(PLAYBOOK)
            assert done.returncode == 0, failures(done)
            told = last_message(done)
            found["stall"].append(load.longest(begun, time.time()))
            found["pause"].append(max(told["pause_seconds"].values()))
            found["Patroni"].append(told["switchover_seconds"])
    for what, seconds in found.items():
        print(
            f"{members} members, {what}: {statistics.median(seconds):.2f} s ({min(seconds):.2f} to {max(seconds):.2f})"
        )
    assert load.errors == []
    assert load.lost() == 0
    assert max(found["stall"]) < HOLD_SECONDS


def test_a_killed_playbook_leaves_pools_that_serve(lab: Lab) -> None:
    chance = killed_playbook.chance()
    with Load(lab, prepared=True) as load:
        for _kill in range(KILLS):
            print(killed_playbook.kill(chance.uniform(2, 12), PLAYBOOK))
            killed = time.time()
            states = eventually(lambda: pools(lab), all_serve, HOLD_SECONDS + SPARE_SECONDS)
            print(f"pools serve {time.time() - killed:.1f} s later")
            assert all_serve(states), states
            for host in lab.hosts.values():
                left = eventually(
                    lambda host=host: host.run("systemctl is-active holdfast-pgbouncer-hold.service").stdout.strip(),
                    lambda state: state == "inactive",
                    60,
                )
                assert left == "inactive"
    assert load.errors == []
    assert load.lost() == 0


def test_check_mode_names_the_next_leader_and_changes_nothing(lab: Lab) -> None:
    before = patroni_leader(lab)
    done = ansible_playbook(PLAYBOOK, "--check")
    assert done.returncode == 0, failures(done)
    assert f"{before} leads" in done.stdout
    assert all(stats["changed"] == 0 for stats in outcome(done)["stats"].values())
    assert patroni_leader(lab) == before


def test_a_candidate_that_is_no_member_is_refused_before_anything_is_paused(lab: Lab) -> None:
    done = ansible_playbook(PLAYBOOK, "--extra-vars", "switchover_candidate=node9")
    assert done.returncode != 0
    assert "node9 is not a member, replicas are: " in done.stdout
    assert all_serve(pools(lab))


def test_a_transaction_that_does_not_end_stops_the_switchover_and_names_the_balancer(lab: Lab) -> None:
    before = patroni_leader(lab)
    with lab.sql(lab.vip, 6432, "orderdb", autocommit=False) as connection:
        connection.execute("SELECT 1")
        done = ansible_playbook(PLAYBOOK, "--extra-vars", "switchover_pause_timeout=2")
        assert done.returncode != 0
        assert "transactions last longer than 2 s" in done.stdout
        assert connection.execute("SELECT 2").fetchone() == (2,)
    assert all_serve(pools(lab))
    assert patroni_leader(lab) == before
