# SPDX-License-Identifier: Apache-2.0
"""The order in which hosts go to the next release, and what stands in the way."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.upgrade_release.planner import (
    HostUpgradeState,
    find_upgrade_blockers,
    plan_host_order,
)
from hypothesis import given
from hypothesis import strategies as st

RELEASES = ["bookworm", "trixie", "forky"]
ALL = frozenset({"etcd", "postgresql", "balancer", "valkey"})
HOSTS = [HostUpgradeState(f"node{number}", ALL, "bookworm") for number in (1, 2, 3)] + [
    HostUpgradeState("backup1", frozenset({"backup"}), "bookworm")
]


def changed(name: str, **fields: object) -> list[HostUpgradeState]:
    return [replace(host, **fields) if host.name == name else host for host in HOSTS]  # type: ignore[arg-type]


def list_order(hosts: list[HostUpgradeState], target: str, leader: str) -> list[str]:
    return [host.name for host in plan_host_order(hosts, target, leader)]


def test_what_serves_nobody_goes_first_and_the_leader_last() -> None:
    assert list_order(HOSTS, "trixie", leader="node1") == ["backup1", "node2", "node3", "node1"]


def test_virtual_ip_moves_to_an_upgraded_host() -> None:
    holder = changed("node2", has_vip=True)
    assert list_order(holder, "trixie", leader="node1") == ["backup1", "node3", "node2", "node1"]
    assert list_order(holder, "trixie", leader="node2") == ["backup1", "node1", "node3", "node2"]


def test_an_interrupted_host_goes_first_though_its_release_says_it_is_through() -> None:
    found = changed("node3", release="trixie", is_interrupted=True, has_vip=True)
    assert list_order(found, "trixie", leader="node1")[0] == "node3"
    assert list_order(changed("node3", release="trixie"), "trixie", leader="node1") == ["backup1", "node2", "node1"]


@pytest.mark.parametrize(
    ("hosts", "target", "text"),
    [
        (
            HOSTS,
            "",
            "upgrade_to is missing. Rerun the playbook with -e upgrade_to=RELEASE, where RELEASE is one of trixie, forky",
        ),
        (
            HOSTS,
            "bookworm",
            "upgrade_to is 'bookworm'. Rerun the playbook with -e upgrade_to=RELEASE, where RELEASE is one of trixie, forky",
        ),
        (HOSTS, "forky", "node1 runs Debian bookworm, but upgrading to forky requires trixie"),
        (
            changed("node2", third_party_sources=("vendor.list: bookworm-vendor",)),
            "trixie",
            "vendor.list: bookworm-vendor",
        ),
        (changed("backup1", free_mib=100), "trixie", "backup1 has 100 MiB free for packages"),
        (
            changed("backup1", running_jobs=("Backing up PostgreSQL",)),
            "trixie",
            "backup1 is busy (Backing up PostgreSQL)",
        ),
        (HOSTS[1:], "trixie", "The etcd group contains only node2, node3"),
    ],
)
def test_each_thing_in_the_way_is_named(hosts: list[HostUpgradeState], target: str, text: str) -> None:
    assert any(text in problem for problem in find_upgrade_blockers(hosts, target, RELEASES))


def test_nothing_is_in_the_way_of_a_sound_cluster() -> None:
    assert find_upgrade_blockers(HOSTS, "trixie", RELEASES) == []
    # Hosts that are already upgraded need neither free disk space nor peers.
    done = [replace(host, release="trixie", free_mib=1) for host in HOSTS[2:]]
    assert find_upgrade_blockers(done, "trixie", RELEASES) == []


@given(
    st.lists(st.tuples(st.booleans(), st.booleans(), st.booleans()), min_size=1, max_size=9),
    st.integers(min_value=0, max_value=8),
)
def test_every_host_that_waits_goes_once(states: list[tuple[bool, bool, bool]], leading: int) -> None:
    hosts = [
        HostUpgradeState(f"node{number}", ALL, "trixie" if through else "bookworm", is_interrupted=begun, has_vip=holds)
        for number, (through, begun, holds) in enumerate(states)
    ]
    leader = f"node{leading}"
    order = list_order(hosts, "trixie", leader)
    assert sorted(order) == sorted(host.name for host in hosts if host.release != "trixie" or host.is_interrupted)
    assert leader not in order[:-1]
