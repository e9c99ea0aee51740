# SPDX-License-Identifier: Apache-2.0
"""Members are added, removed and replaced under load, and the patroni_member module operates on a single member.

Results are verified with patronictl, etcdctl and HAProxy, independently of the playbooks' output.
"""

from __future__ import annotations

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from support import INVENTORIES, TLS
from support.lab import Lab, eventually
from support.pgbench import Pgbench
from support.snapshots import POSTGRESQL, create_hosts
from support.workload import assert_healthy, assert_rejected, assert_unchanged

NODES = ["node1", "node2", "node3"]
LIST = "patronictl -c /etc/patroni/config.yml list"
# The rule that rejects an even number of etcd members.
EVEN_ETCD = ["etcd_members"]


def patroni_members(lab: Lab) -> list[str]:
    """Return the names of Patroni's members."""
    return sorted(member["Member"] for member in lab.members())


def etcd_voters(lab: Lab) -> list[str]:
    """Return the names of etcd's members, and assert that none is a learner."""
    members = lab.etcd_members()
    assert all(members.values()), members
    return sorted(members)


def backends(lab: Lab, host: str) -> set[str]:
    """Return the servers to which a host's HAProxy can route read-write connections."""
    return {row["svname"] for row in lab.haproxy_statistics(host) if row["pxname"] == "read_write_members"} - {
        "BACKEND"
    }


def assert_streaming(lab: Lab, seconds: float = 0) -> None:
    """Assert that all replicas are streaming and no restart is pending."""
    lab.wait_for_replicas(seconds)
    assert not any(member.get("Pending restart") for member in lab.members())


@contextmanager
def under_load(lab: Lab, operation: str) -> Iterator[None]:
    """Run pgbench with both protocols during a block, and assert that no transaction fails."""
    with Pgbench(lab, "prepared") as prepared, Pgbench(lab, "simple") as simple:
        started = time.monotonic()
        yield
        seconds = time.monotonic() - started
    print(f"{operation} in {seconds:.0f} s; longest {prepared.longest_wait():.2f} s, {simple.longest_wait():.2f} s")
    assert prepared.failed == simple.failed == 0


@pytest.mark.nondestructive
def test_unsafe_removal_or_replacement_is_rejected(lab: Lab) -> None:
    before = (patroni_members(lab), etcd_voters(lab))
    assert_rejected(
        lab, "is still responding", "remove_node", "--tags=patroni", remove_node_host="node3", remove_node_dead=True
    )
    assert_rejected(lab, "is still responding", "replace_node", replace_node_host="node3")
    assert (patroni_members(lab), etcd_voters(lab)) == before


def test_host_joins_every_tier_and_is_removed_while_primary(lab: Lab) -> None:
    Pgbench.initialize(lab)
    grown = lab.including(INVENTORIES / "converged_grown")
    create_hosts(grown)
    with under_load(lab, "added"):
        grown.play("site")
    assert "Entering MASTER STATE" not in grown.hosts["node4"].check_output("journalctl --unit=keepalived")
    assert patroni_members(lab) == [*NODES, "node4"]
    assert_streaming(grown)
    assert etcd_voters(lab) == ["backup1", *NODES, "node4"]
    for name in ("node1", "node4"):
        assert backends(grown, name) == {*NODES, "node4"}
    assert_unchanged(grown)
    assert_healthy(grown)

    grown.play("switchover", switchover_candidate="node4")
    assert lab.leader() == "node4"
    with under_load(lab, "removed"):
        grown.play("remove_node", remove_node_host="node4", preflight_skip_rules=EVEN_ETCD)
    assert patroni_members(lab) == NODES
    assert etcd_voters(lab) == ["backup1", *NODES]
    assert backends(lab, "node1") == set(NODES)
    leftovers = f"ls -d /var/lib/etcd/lab /var/lib/postgresql/*/lab {TLS} 2> /dev/null || true"
    assert grown.hosts["node4"].check_output(leftovers) == ""

    # With node4 gone from the inventory, the backup host is still a member of etcd.
    lab.including(INVENTORIES / "converged_shrinking").play("remove_node", "--tags", "etcd", remove_node_host="backup1")
    assert etcd_voters(lab) == NODES
    # --tags etcd skipped etcd's clients.
    lab.play("site")
    # check.yml reports anything that still refers to the removed members.
    assert lab.play("check").changes == {}


def test_destroyed_primary_host_is_replaced(lab: Lab) -> None:
    """The host also runs etcd, Valkey and a balancer."""
    Pgbench.initialize(lab)
    lost = lab.leader()
    survivor = lab.hosts[min(set(lab.hosts) - {lost})]
    subprocess.run(["docker", "rm", "--force", f"{lab.name}-{lost}"], check=True, capture_output=True)
    create_hosts(lab)

    def failed_over() -> bool:
        members = json.loads(survivor.check_output(f"{LIST} --format json"))
        return any(m["Role"] == "Leader" and m["State"] == "running" and m["Member"] != lost for m in members)

    assert eventually(failed_over, bool)
    with under_load(lab, "replaced"):
        lab.play("replace_node", replace_node_host=lost)
    assert patroni_members(lab) == NODES
    assert_streaming(lab)
    assert etcd_voters(lab) == NODES
    assert_healthy(lab)
    assert_unchanged(lab)


class Member:
    """Runs the patroni_member module on one host."""

    def __init__(self, lab: Lab, name: str, directory: Path) -> None:
        self._lab, self._name, self._playbook = lab, name, directory / "play.json"

    def run(self, *options: str, **arguments: Any) -> dict[str, Any]:
        """Return the module's result, even if it failed."""
        connection = {
            "url": "https://{{ cluster_address }}:8008",
            "ca_cert": f"{TLS}/ca.crt",
            "client_cert": f"{TLS}/postgresql.pem",
        }
        task = {"holdfast.persistence.patroni_member": {**connection, **arguments}}
        play = {"hosts": self._name, "gather_facts": False, "become": True, "tasks": [task]}
        self._playbook.write_text(json.dumps([play]))
        ((_host, _task, result),) = self._lab.play(self._playbook, *options, expect="any").results
        return result


@pytest.fixture
def replica(lab: Lab, tmp_path: Path) -> Member:
    """A member that is not the leader."""
    return Member(lab, min(set(lab.hosts) - {lab.leader()}), tmp_path)


def listing(lab: Lab) -> str:
    """Return the table that `patronictl list` prints."""
    return str(lab.hosts["node1"].check_output(LIST))


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.shared
def test_module_pauses_and_resumes(lab: Lab, replica: Member) -> None:
    assert replica.run("--check", state="paused")["changed"]
    assert "Maintenance mode" not in listing(lab)
    assert replica.run(state="paused")["member"]["paused"]
    assert "Maintenance mode: on" in listing(lab)
    assert not replica.run(state="paused")["changed"]
    assert replica.run(state="resumed")["changed"]
    assert eventually(lambda: "Maintenance mode" not in listing(lab), bool)
    assert not replica.run(state="resumed")["changed"]


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.shared
def test_module_sets_and_removes_tags(lab: Lab, replica: Member) -> None:
    assert replica.run("--check", state="tagged", tags={"nofailover": True})["changed"]
    assert "nofailover" not in listing(lab)
    assert replica.run(state="tagged", tags={"nofailover": True})["member"]["tags"] == {"nofailover": True}
    assert eventually(lambda: "nofailover" in listing(lab), bool)
    assert not replica.run(state="tagged", tags={"nofailover": True})["changed"]
    assert replica.run(state="tagged", tags={})["changed"]
    assert eventually(lambda: "nofailover" not in listing(lab), bool)
    lab.play("site", "--tags", "patroni", "--check")


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.shared
def test_module_restarts_reloads_and_reinitializes(lab: Lab, replica: Member, tmp_path: Path) -> None:
    before = replica.run("--check", state="restarted")
    assert before["changed"]
    assert not replica.run(state="restarted", pending=True)["changed"]
    restarted = replica.run(state="restarted")
    assert restarted["changed"]
    assert restarted["member"]["started"] > before["member"]["started"]
    assert replica.run(state="reloaded")["changed"]
    reinitialized = replica.run(state="reinitialized", wait=180)
    assert reinitialized["changed"]
    assert reinitialized["member"]["started"] > restarted["member"]["started"]
    assert_streaming(lab, 60)
    rejected = Member(lab, lab.leader(), tmp_path).run(state="reinitialized")
    assert rejected["failed"]
    assert "Run switchover.yml first" in rejected["msg"]


def test_progress_of_a_base_backup_is_reported(lab: Lab) -> None:
    """The query needs the rewinder user's own certificate."""
    host, data = lab.hosts[min(set(lab.hosts) - {lab.leader()})], "/var/lib/postgresql/*/lab"
    host.check_output("chmod -x /usr/local/lib/holdfast/pgbackrest-replica")
    host.check_output(f"systemctl stop patroni && rm -r {data} && systemctl start patroni")
    freeze = f"until ls {data}*/base/*/[0-9]*; do sleep 0.01; done; pkill -STOP --exact pg_basebackup"
    host.check_output("timeout 60 sh -c %s", freeze)
    assert re.search(r"creating replica .* copied \d", lab.play("status").stdout)
