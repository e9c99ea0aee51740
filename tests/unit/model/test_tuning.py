# SPDX-License-Identifier: Apache-2.0
"""Tuning from 2 GiB and 2 cores to 1 TiB and 128 cores, and which clusters get it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import postgresql_checks
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import tuning
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import Filesystem, HostFacts
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.tuning import HostResources
from ansible_collections.holdfast.persistence.plugins.plugin_utils.outdated import OldReleaseError
from hypothesis import given
from hypothesis import strategies as st
from support.plans import plan

MACHINES = st.builds(
    HostResources, st.integers(2048, 1 << 20), st.integers(2, 128), st.integers(20, 2000), st.integers(2048, 1 << 26)
)
WORKLOADS = st.sampled_from(["oltp", "mixed", "olap"])
DISKS = [Filesystem("/var/lib/postgresql", "/", 0, 1 << 20, False), Filesystem("/wal", "/wal", 0, 20000, False)]
BARE = HostFacts("trixie", memory_mib=65536, cpus=32, filesystems=DISKS)
LEGACY = replace(BARE, tuning={"workload": "legacy", "workers": 8})
TUNED = replace(BARE, tuning={"workload": "olap", "workers": 70})


def numbers(machine: HostResources, workload: str) -> dict[str, float]:
    found = tuning.compute_parameters(machine, workload)
    return {name: float(str(one.value).removesuffix("MB")) for name, one in found.items() if name != "jit"}


def member(*facts: HostFacts, **variables: Any) -> dict[str, Any]:
    return plan(facts=dict(zip(("db1", "db2"), facts, strict=False)), **variables)["patroni"]


@given(MACHINES, WORKLOADS)
def test_parameters_fit_the_machine(machine: HostResources, workload: str) -> None:
    found = numbers(machine, workload)
    vacuums = found["autovacuum_max_workers"] * found["autovacuum_work_mem"]
    assert found["shared_buffers"] + vacuums + found["maintenance_work_mem"] <= machine.memory * 0.55
    assert found["work_mem"] == 4 or found["work_mem"] * machine.connections <= machine.memory * 1.2
    assert found["max_wal_size"] + found["max_slot_wal_keep_size"] <= machine.disk * 0.4
    assert found["max_parallel_workers_per_gather"] <= found["max_parallel_workers"] == machine.cpus
    assert tuning.compute_worker_processes(machine.cpus) > machine.cpus + 4


@given(MACHINES, WORKLOADS, st.sampled_from(["memory", "disk"]))
def test_larger_machine_never_gets_less(machine: HostResources, workload: str, part: str) -> None:
    larger = numbers(replace(machine, **{part: getattr(machine, part) * 2}), workload)
    assert all(value <= larger[name] for name, value in numbers(machine, workload).items())


@pytest.mark.parametrize(
    ("machine", "workload", "expected"),
    [
        (HostResources(2048, 2, 200, 10000), "oltp", [512, 4, 1, 512, 512, 1.1]),
        (HostResources(65536, 16, 200, 500000, "hdd"), "mixed", [16384, 163, 8, 16384, 16384, None]),
        (HostResources(1 << 20, 128, 200, 1 << 23, has_wal_disk=True), "olap", [262144, 2048, 16, 65536, 262144, 1.1]),
    ],
)
def test_examples(machine: HostResources, workload: str, expected: list[float | None]) -> None:
    names = (
        "shared_buffers work_mem max_parallel_workers_per_gather max_wal_size max_slot_wal_keep_size random_page_cost"
    )
    assert [numbers(machine, workload).get(name) for name in names.split()] == expected


@pytest.mark.parametrize(
    ("facts", "requested", "workload", "workers"),
    [
        pytest.param((BARE, BARE), "auto", "oltp", 38, id="new cluster"),
        pytest.param((BARE, replace(BARE, cpus=64)), "auto", "oltp", 70, id="highest core count"),
        pytest.param((BARE,), "auto", "oltp", 38, id="other members unknown"),
        pytest.param((LEGACY, LEGACY), "mixed", "mixed", 38, id="on request"),
        pytest.param((LEGACY, TUNED), "auto", "olap", 70, id="member that 0.3 added with --limit"),
        pytest.param((BARE, TUNED), "auto", "olap", 70, id="new member of a tuned cluster"),
        pytest.param((TUNED,), "auto", "olap", 70, id="limited run"),
    ],
)
def test_cluster_changes_only_on_request(
    facts: tuple[HostFacts, ...], requested: str, workload: str, workers: int
) -> None:
    found = member(*facts, patroni_workload=requested)
    assert (found["tuning"]["workload"], found["all_parameters"]["max_worker_processes"]) == (workload, workers)


@pytest.mark.parametrize("facts", [(LEGACY, LEGACY), (BARE, LEGACY), (LEGACY,)])
def test_cluster_with_the_legacy_profile_is_rejected(facts: tuple[HostFacts, ...]) -> None:
    with pytest.raises(OldReleaseError, match=r"legacy tuning profile.*1dde22a7.*set patroni_workload"):
        member(*facts)


def test_wal_is_sized_for_its_own_disk_unless_the_inventory_decides() -> None:
    found = member(BARE, BARE, patroni_wal_dir="/wal", patroni_parameters={"max_wal_size": "3GB"})
    assert [found["all_parameters"][name] for name in ("max_wal_size", "max_slot_wal_keep_size")] == ["3GB", "4096MB"]
    assert found["tuning"]["reasons"]["max_wal_size"] == "set in the inventory"


@given(st.integers(2048, 1 << 22), st.lists(st.integers(-20, 20), max_size=5))
def test_kernel_updates_do_not_change_the_memory_size(measured: int, changes: list[int]) -> None:
    first = tuning.select_memory_size(measured)
    assert measured * 31 / 32 <= first <= measured
    assert {tuning.select_memory_size(measured + change, first) for change in changes} <= {first}
    assert tuning.select_memory_size(measured * 2, first) == tuning.select_memory_size(measured * 2)


def test_member_is_tuned_again_only_if_its_memory_really_changes() -> None:
    first = member(BARE)
    later = replace(BARE, tuning=first["tuning"])
    assert member(replace(later, memory_mib=65531))["all_parameters"] == first["all_parameters"]
    assert member(replace(later, memory_mib=32768))["all_parameters"]["shared_buffers"] == "8192MB"


def test_upgrade_from_release_0_3_keeps_the_unrounded_size() -> None:
    assert member(replace(TUNED, memory_mib=64300))["all_parameters"]["shared_buffers"] == "16075MB"
    assert member(replace(BARE, memory_mib=64300))["all_parameters"]["shared_buffers"] == "15872MB"


@pytest.mark.parametrize(
    ("facts", "variables", "pages"),
    [
        (BARE, {}, 8647),
        (BARE, {"patroni_parameters": {"shared_buffers": "8GB"}}, 4387),
        (replace(BARE, memory_mib=16384), {}, None),
        (replace(BARE, container="lxc"), {}, None),
        (BARE, {"patroni_parameters": {"huge_pages": False}}, None),
        (BARE, {"host_sysctl_extra": {"vm.nr_hugepages": 20}}, None),
        (BARE, {"host_reserve_huge_pages": False}, None),
    ],
)
def test_huge_pages_are_reserved_only_at_boot(facts: HostFacts, variables: dict[str, Any], pages: int | None) -> None:
    host, pool = plan(facts={"db1": facts}, **variables)["host"], "/sys/kernel/mm/hugepages/hugepages-2048kB"
    assert host["boot_hugepages"].get(f"{pool}/nr_hugepages") == pages
    assert host["hugepages"].get(f"{pool}/nr_overcommit_hugepages") == pages
    assert f"{pool}/nr_hugepages" not in host["hugepages"]


@pytest.mark.parametrize(
    ("cpus", "given", "expected"), [(1, 0, [2, 2]), (16, 0, [4, 16]), (128, 0, [8, 32]), (16, 3, [3, 3])]
)
def test_pgbackrest_processes_follow_the_cores(cpus: int, given: int, expected: list[int]) -> None:
    section = plan(facts={"db1": replace(BARE, cpus=cpus)}, pgbackrest_process_max=given)["pgbackrest"]
    assert [section["process_max"], section["restore_process_max"]] == expected


@pytest.mark.parametrize(("free", "slot_limit", "is_reported"), [(70, 64, False), (69, 64, True), (9999, -1, True)])
def test_wal_limits_are_compared_with_the_free_space(free: int, slot_limit: int, is_reported: bool) -> None:
    findings = postgresql_checks.check_wal_retention_space("db1", free, 16, slot_limit, 10)
    assert bool(list(findings)) == is_reported
