# SPDX-License-Identifier: Apache-2.0
"""Which faults a drill injects, where it writes, when it fails, and what its fault script does."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path
from typing import Any

import jinja2
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support import ROOT
from support.simulations.failover_drill import FAULTS, Hosts


def list_arguments(hosts: Hosts, module: str) -> list[Any]:
    return [task.arguments for _stage, _step, _host, task in hosts.calls if task and task.module == module]


def test_drill_requires_the_cluster_name() -> None:
    hosts = Hosts()
    with pytest.raises(
        OperationError, match=r"Nothing was changed.*add -e confirm_drill=\w+ \(confirm_drill is 'yes'\)"
    ):
        hosts.run(confirm_drill="yes")
    assert hosts.calls == []


def test_check_mode_lists_the_faults_without_confirmation() -> None:
    hosts = Hosts()
    hosts.run(check_mode=True, confirm_drill="", failover_drill_faults=[])
    targets = dict(zip(FAULTS[:4], ["db1", "db1", "db2", "cache1"], strict=True))
    assert hosts.messages == [{name: f"planned, currently for {host}" for name, host in targets.items()}]


def test_each_fault_hits_its_current_target_and_a_hard_reset_is_not_a_default() -> None:
    hosts = Hosts()
    hosts.run(failover_drill_faults=[])
    assert hosts.injected == list(zip(FAULTS[:4], ["db1", "db2", "db2", "cache1"], strict=True))
    assert hosts.messages[-1]["isolated_primary"] == {
        "host": "db2",
        "downtime_seconds": {"pool": 2.0, "read_write": 2.0, "valkey": 2.0},
        "lost_writes": {"pool": 0, "read_write": 0, "valkey": 0},
        "exceeded_limits": [],
    }


@pytest.mark.parametrize(
    ("changes", "skipped", "reason"),
    [
        ({"valkey": ()}, ["killed_valkey_primary"], "the valkey group has too few"),
        ({"valkey_replicas": 0}, ["isolated_primary", "killed_valkey_primary"], "the valkey group has too few"),
        ({"etcd": ("db1",)}, ["isolated_primary"], "the etcd group has too few"),
        ({"balancer": ("db2",)}, ["isolated_primary", "lost_load_balancer"], "the balancer group has too few"),
        ({"postgresql": ("db1",)}, FAULTS[:2], "the postgresql group has too few"),
        ({"has_nft": False}, FAULTS[1:3], "nftables is not installed on cache1, db1, db2"),
        ({"inventory": {"patroni_standby_cluster": {"host": "192.0.2.50"}}}, FAULTS[:3], "is a standby cluster"),
    ],
    ids=str,
)
def test_inapplicable_fault_is_skipped_unless_requested(
    changes: dict[str, Any], skipped: list[str], reason: str
) -> None:
    hosts = Hosts()
    for name, value in changes.items():
        (hosts.groups if name in hosts.groups else vars(hosts))[name] = value
    with pytest.raises(OperationError, match=f"No fault was injected: {skipped[0]} cannot run because .*{reason}"):
        hosts.run()
    assert (hosts.injected, hosts.data) == ([], set())
    hosts.run(failover_drill_faults=[])
    assert [name for name, result in hosts.messages[-1].items() if reason in result] == skipped
    assert [name for name, _host in hosts.injected] == [name for name in FAULTS[:4] if name not in skipped]


def test_drill_without_an_applicable_fault_fails() -> None:
    hosts = Hosts()
    hosts.groups = dict.fromkeys(("all", "etcd", "postgresql", "balancer", "valkey"), ("db1",))
    with pytest.raises(OperationError, match="No fault was injected"):
        hosts.run(failover_drill_faults=[])


def test_hard_reset_is_rejected_if_fencing_would_power_the_host_off() -> None:
    hosts = Hosts()
    hosts.inventory = {**hosts.inventory, "patroni_fencing_command": ["/usr/local/sbin/power-off"]}
    with pytest.raises(OperationError, match="hard_reset cannot run because patroni_fencing_command"):
        hosts.run()


@pytest.mark.parametrize(
    ("downtime", "lost", "message"),
    [
        (60.1, {}, "pool was down for 60.1 s, but failover_drill_max_downtime is 60"),
        (2, {"postgresql": 1}, "2 acknowledged writes were lost, but failover_drill_max_lost_commits is 0"),
        (2, {"valkey": 11}, "11 acknowledged writes were lost, but failover_drill_max_lost_valkey_writes is 10"),
    ],
)
def test_exceeded_limit_ends_the_drill_with_a_report(downtime: float, lost: dict[str, int], message: str) -> None:
    hosts = Hosts()
    hosts.downtime, hosts.lost = downtime, hosts.lost | lost
    with pytest.raises(OperationError, match=f"The drill failed at killed_postgresql: {message}"):
        hosts.run()
    assert hosts.messages[-1]["killed_postgresql"]["exceeded_limits"][0] == message
    assert hosts.messages[-1]["isolated_primary"] == "not run"
    assert (hosts.writers, hosts.data) == (set(), set())


def test_results_at_the_limits_pass() -> None:
    hosts = Hosts()
    hosts.downtime, hosts.lost["valkey"] = 60, 10
    hosts.run()


@pytest.mark.parametrize("vip", ["192.0.2.100", ""])
def test_writers_start_on_the_load_balancer_that_is_lost(vip: str) -> None:
    hosts = Hosts()
    hosts.inventory = {"cluster_vip": vip, "valkey_mode": "replication"}
    hosts.run(failover_drill_faults=["lost_load_balancer"])
    starts = [one["routes"] for one in list_arguments(hosts, "_failover_drill") if one["step"] == "start"]
    first = {name: addresses[0] for routes in starts for name, addresses in routes.items()}
    target = hosts.load_plan(hosts.injected[0][1])["address"]
    assert not first.pop("valkey").startswith(f"{target}:")
    entry = vip or target
    assert first == {"pool": f"{entry}:6432", "read_write": f"{target}:5000", "valkey_haproxy": f"{entry}:6379"}


def run_script(directory: Path, fault: str, *arguments: str, failing: str = "") -> list[str]:
    """Run a fault's script with programs that only log their arguments and input, and return that log."""
    hosts = Hosts()
    hosts.run(failover_drill_faults=[fault])
    (variables,) = (one["files"][0]["vars"] for one in list_arguments(hosts, "_service") if "files" in one)
    environment = jinja2.Environment(trim_blocks=True, undefined=jinja2.StrictUndefined)
    environment.filters["quote"] = shlex.quote
    template = environment.from_string((ROOT / "playbooks/_failover_drill/templates/fault.j2").read_text())
    (directory / "script").write_text(template.render(cluster_plan=hosts.load_plan("db1"), **variables))
    for name in ("nft", "setpriv", "systemctl", "systemd-run"):
        (directory / name).write_text(f'#!/bin/sh\necho {name} "$@"; /bin/cat; exit {int(name == failing)}\n')
        (directory / name).chmod(0o755)
    (directory / "rm").symlink_to("/bin/rm")
    command = ["/bin/sh", str(directory / "script"), *arguments]
    done = subprocess.run(command, env={"PATH": str(directory)}, input="", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (bool(failing), "")
    return done.stdout.splitlines()


@pytest.mark.parametrize("fault", FAULTS)
def test_no_fault_is_injected_without_its_timer(tmp_path: Path, fault: str) -> None:
    (line,) = run_script(tmp_path, fault, failing="systemd-run")
    assert re.fullmatch(r"systemd-run .* --on-active=90 .*/script undo", line)


@pytest.mark.parametrize(
    ("fault", "dropped", "kept"),
    [
        ("isolated_primary", {2379, 2380, 5000, 5432, 6432, 7001, 8008, 17001, 26379}, {22, 53}),
        ("lost_load_balancer", {5000, 5008, 6379, 6432}, {22, 2379, 5432, 7001, 8008}),
    ],
)
def test_network_fault_drops_only_the_ports_of_its_services(
    tmp_path: Path, fault: str, dropped: set[int], kept: set[int]
) -> None:
    lines = run_script(tmp_path, fault)
    rules = [{int(port) for port in re.findall(r"\b\d+\b", line)} for line in lines if line.endswith("} drop")]
    assert len(rules) == 4
    assert all(dropped <= ports and not kept & ports for ports in rules)
    assert lines[-1] == "systemctl stop keepalived.service"


def test_undo_restores_the_network_before_it_cancels_the_timer(tmp_path: Path) -> None:
    rules, start, *_query, stop = run_script(tmp_path, "isolated_primary", "undo")
    assert rules.endswith("delete table inet holdfast_drill")
    assert (start, stop) == (
        "systemctl start --no-block keepalived.service",
        "systemctl stop holdfast-drill-undo.timer",
    )
    assert not (tmp_path / "script").exists()
