# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""In which order hosts go to the next release of Debian, and what stands in the way. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from .run import Run

PREFIX = "__release_"
# How many hosts a tier needs to serve on while one of them is away.
_SERVES_ON = {"etcd": 3, "postgresql": 2, "balancer": 2, "valkey": 2}
# Both releases' packages lie in apt's cache for a while, and obsolete libraries stay installed.
_ROOM_MIB = 3072


@dataclass(frozen=True)
class Host:
    """A host as it was found.

    release is its code name; begun tells that an earlier run was interrupted there; foreign are package sources that are not Debian's
    and name the former release; work is what runs there for long, such as a backup.
    """

    name: str
    groups: frozenset[str]
    release: str
    begun: bool = False
    has_address: bool = False
    free_mib: int = _ROOM_MIB
    foreign: tuple[str, ...] = ()
    work: tuple[str, ...] = ()


def waiting(hosts: Sequence[Host], target: str) -> list[Host]:
    """Return the hosts that still have to go to the release `target`, or that were interrupted on their way."""
    return [host for host in hosts if host.release != target or host.begun]


def order(hosts: Sequence[Host], target: str, leader: str) -> tuple[list[str], list[str]]:
    """Return the hosts that wait, by name: those that go before another member leads PostgreSQL, and the one that goes afterwards.

    What was interrupted comes first, as its tiers lack a member. Hosts that only keep or watch go before those that serve: what goes wrong
    there costs no client anything. The holder of the virtual address goes after the other balancers, so that the address comes to one that
    is through. All members but the leader are through when it hands over: a synchronous standby alone can take over, and Patroni chose it.
    """

    def rank(host: Host) -> tuple[bool, bool, bool]:
        return (not host.begun, bool(host.groups & _SERVES_ON.keys()), host.has_address)

    waits = [host.name for host in sorted(waiting(hosts, target), key=rank)]
    return [name for name in waits if name != leader], [name for name in waits if name == leader]


def problems(hosts: Sequence[Host], target: str, releases: Sequence[str]) -> list[str]:
    """Return everything that stands in the way of the release `target`, a sentence each.

    releases: the code names that the collection knows, the oldest first.
    """
    if target not in releases[1:]:
        found = f"upgrade_to is '{target}'" if target else "upgrade_to is missing"
        return [f"{found}; allowed are {', '.join(releases[1:])}: run the playbook again with -e upgrade_to=RELEASE"]
    if others := [host.name for host in hosts if host.release not in releases]:
        return [
            f"only Debian can be upgraded in place: reinstall {', '.join(others)} one at a time and run replace_node.yml"
        ]
    former = releases[releases.index(target) - 1]
    waits = waiting(hosts, target)
    return [*_steps(hosts, former, target), *(_tiers(hosts) if waits else ()), *_hosts(waits)]


def _steps(hosts: Sequence[Host], former: str, target: str) -> Iterator[str]:
    for host in hosts:
        if host.release not in (former, target):
            yield (
                f"{host.name} has Debian {host.release}, and {target} is reached from {former} alone: "
                f"go one release at a time, every host"
            )


def _tiers(hosts: Sequence[Host]) -> Iterator[str]:
    for tier, needed in _SERVES_ON.items():
        members = [host.name for host in hosts if tier in host.groups]
        if 0 < len(members) < needed:
            yield (
                f"the group {tier} has {', '.join(members)} alone, and would not serve while a host is away: "
                f"add hosts until there are {needed} (site.yml)"
            )


def _hosts(waits: Sequence[Host]) -> Iterator[str]:
    for host in waits:
        if host.foreign:
            yield (
                f"{host.name} has package sources that are not Debian's and name the former release ({', '.join(host.foreign)}): "
                "disable them there until all hosts are through"
            )
        if host.free_mib < _ROOM_MIB:
            yield f"{host.name} has {host.free_mib} MiB free for packages, {_ROOM_MIB} are needed: make room on its root file system"
        if host.work:
            yield f"{host.name} is at work ({'; '.join(host.work)}): wait until that is done"


def decide(run: Run, host: str) -> dict[str, Any]:
    """Return the order of the hosts, what prevents the upgrade, and a host's own state before it."""
    hosts = {name: _observed(run, name) for name in run.managed if run.of(name, "sources")}
    plan, target = run.of(host, "cluster_plan"), run.options["upgrade_to"]
    leader = run.first("__asked_patroni", "result").get("result", {}).get("leader", "")
    first, last = order(list(hosts.values()), target, leader)
    return {
        "first": first,
        "last": last,
        "problems": problems(list(hosts.values()), target, list(plan["releases"])),
        "announcement": (
            f"Upgrading to Debian {target} in this order: {', '.join(first + last)}. Until the last host is done, Patroni has members"
            f" of two releases. PostgreSQL stays at version {plan['platform']['postgresql']['version']}."
            if first or last
            else f"All hosts already have Debian {target}."
        ),
        "release": hosts[host].release,
        "begun": hosts[host].begun,
        # In stop order. The helper programs can start or stop Patroni, so they stop before it.
        "units": sorted(plan["units"], key=lambda unit: (not unit.startswith("patroni-"), unit != "patroni.service")),
    }


def _observed(run: Run, name: str) -> Host:
    plan, status = run.of(name, "cluster_plan"), run.of(name, "status")
    return Host(
        name=name,
        groups=frozenset(group for group, members in run.groups.items() if name in members),
        release=plan["release"],
        begun=run.of(name, "marker")["stat"]["exists"],
        has_address=plan["vip"] in status["addresses"],
        free_mib=run.of(name, "space")["filesystems"][0]["free_mib"],
        foreign=tuple(run.of(name, "sources")["foreign"]),
        work=tuple(work["text"] for work in status["work"]),
    )
