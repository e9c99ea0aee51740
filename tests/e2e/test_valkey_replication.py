# SPDX-License-Identifier: Apache-2.0
"""Valkey's replication mode: installation, switchover, job queues, and day-2 operations."""

from __future__ import annotations

import json
import shutil
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import valkey
from support import TLS, artifacts, backups, clients, queues, workload
from support.faults.prometheus import Prometheus
from support.lab import Lab, eventually
from support.sentinel import (
    PLAIN,
    REPLICATED,
    SENTINEL,
    SENTINEL_UNIT,
    SERVER,
    SERVER_UNIT,
    Ledger,
    call,
    connect,
    find_primary,
    wait_for_group,
)
from support.servers import valkey_load
from support.snapshots import BARE, INSTALLED, create_hosts
from support.upgrades import allow_reboots

pytestmark = pytest.mark.snapshot(REPLICATED)

SWITCHOVERS = 3
KEYS = {f"migrated:{number}": str(number) for number in range(100)}
DJANGO = """
import persistence, valkey
from django.conf import settings
from django.core.cache import cache
settings.configure(CACHES=persistence.CACHES)
cache.set_many({"a": 1, "b": 2})
print(cache.get_many(["a", "b"]), valkey.Valkey(**persistence.valkey).ping())
"""


def with_inventory(lab: Lab, path: Path, content: dict[str, Any]) -> Lab:
    path.write_text(json.dumps(content))
    return lab.including(path)


def through_sentinel(lab: Lab) -> Any:
    options = lab.valkey_options("orderapp", lab.secret("valkey_user_orderapp"))
    sentinels = [(address, SENTINEL) for address in lab.addresses.values()]
    return valkey.Sentinel(sentinels, sentinel_kwargs=options, **options).master_for(lab.cluster)


def switch_over(lab: Lab, **variables: Any) -> None:
    old = find_primary(lab)
    lab.play("switchover", switchover_engine="valkey", **variables)
    assert find_primary(lab) != old


@contextmanager
def planned(lab: Lab, disconnects: int) -> Iterator[Ledger]:
    """Assert that a writer loses nothing during a block, and that its only errors are at most so many closed connections."""
    with Ledger(lab) as ledger:
        yield ledger
    print(
        f"{len(ledger.acknowledged)} writes, {len(ledger.errors)} errors, longest pause {ledger.measure_longest_pause():.1f} s"
    )
    assert ledger.lost() == set()
    assert len(ledger.errors) <= disconnects, ledger.errors
    assert {type(error) for error in ledger.errors} <= {valkey.ConnectionError}


def back_up(lab: Lab) -> str:
    backups.run(lab, "now", "--engines=valkey")
    return str(max(one["label"] for one in backups.run(lab, "catalog")["backups"] if one["engine"] == "valkey"))


@pytest.mark.e2e("destroy", "site", "restore_valkey", "switchover", seconds=130)
@pytest.mark.snapshot(INSTALLED)
def test_migration_from_cluster_mode_and_switchover(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    with valkey_load.connect_to_cluster(SERVER, lab.valkey_login) as client:
        client.mset_nonatomic(KEYS)
    label = back_up(lab)
    lab.play("destroy", destroy_scope="valkey", confirm_destroy=lab.cluster)
    monkeypatch.setenv("HOLDFAST_VALKEY_MODE", "replication")
    lab.play("site")
    lab.play("restore_valkey", restore_label=label, confirm_restore=lab.cluster)
    with planned(lab, disconnects=1):
        switch_over(lab)
    with through_sentinel(lab) as client:
        assert client.mget(list(KEYS)) == list(KEYS.values())
    promoted = find_primary(lab)
    assert lab.play("site", "--tags=valkey,haproxy").changes == {}
    assert find_primary(lab) == promoted


@pytest.mark.snapshot(BARE)
def test_check_mode_on_bare_hosts(lab: Lab) -> None:
    assert "sentinel-holdfast.conf" in lab.play("site", "--check", "--diff", valkey_mode="replication").stdout
    assert not lab.hosts["node1"].file("/etc/valkey").exists


@pytest.mark.shared
def test_switchover_is_canceled_if_a_replica_does_not_catch_up(lab: Lab) -> None:
    old = find_primary(lab)
    replica = min(set(lab.hosts) - {old})
    with planned(lab, disconnects=0):
        call(lab, replica, SERVER, "CLIENT", "PAUSE", 60_000, "WRITE")
        workload.assert_rejected(lab, "writes have resumed", "switchover", switchover_engine="valkey")
        call(lab, replica, SERVER, "CLIENT", "UNPAUSE")
    assert wait_for_group(lab) == old


@pytest.mark.shared
def test_only_administrators_control_sentinel(lab: Lab) -> None:
    for port in (PLAIN, SENTINEL):
        with (
            valkey.Valkey(lab.vip, port, **lab.valkey_options("", "")) as client,
            pytest.raises(valkey.AuthenticationError),
        ):
            client.info()
    with valkey.Valkey(
        lab.vip, SENTINEL, **lab.valkey_options("orderapp", lab.secret("valkey_user_orderapp"))
    ) as client:
        for command in ("FAILOVER", "RESET"):
            with pytest.raises(valkey.exceptions.NoPermissionError):
                client.execute_command("SENTINEL", command, "another")
    with connect(lab) as client:
        assert client.publish("news", "text") == 0
        with pytest.raises(valkey.exceptions.NoPermissionError):
            client.publish("__sentinel__:hello", "text")


@pytest.mark.shared
def test_switchovers_lose_nothing_unlike_sentinel_failover(lab: Lab) -> None:
    pauses = []
    with planned(lab, disconnects=SWITCHOVERS) as ledger, Ledger(lab, lambda: through_sentinel(lab)) as direct:
        for _number in range(SWITCHOVERS):
            started = time.monotonic()
            switch_over(lab)
            assert ledger.is_progressing()
            pauses.append(ledger.measure_longest_pause(started))
    assert direct.lost() == set()
    print(f"pause: median {statistics.median(pauses):.1f} s, longest {max(pauses):.1f} s")

    old = wait_for_group(lab)
    with Ledger(lab) as ledger, Ledger(lab, lambda: through_sentinel(lab)) as direct:
        call(lab, old, SENTINEL, "SENTINEL", "FAILOVER", lab.cluster)
        assert wait_for_group(lab) != old
    for name, one in (("the plain address", ledger), ("Sentinel", direct)):
        print(
            f"SENTINEL FAILOVER through {name}: {len(one.lost())} lost, {len(one.lost() & one.confirmed)} of them confirmed"
        )
    assert direct.lost()
    assert lab.play("site", "--tags=valkey,haproxy").changes == {}


@pytest.mark.shared
def test_job_queues_survive_a_switchover_and_a_failover(lab: Lab, request: pytest.FixtureRequest) -> None:
    lab.play("endpoints")
    with queues.run_workers(lab, artifacts.empty_directory(f"{request.node.nodeid} workers")) as workers:
        settings = {"PYTHONPATH": str(lab.secrets / "endpoints/python_jobs")}
        assert clients.run(queues.PYTHON, "-Bc", DJANGO, environment=settings) == "{'a': 1, 'b': 2} True\n"
        with queues.enqueue_jobs(workers) as counts:
            for _number in range(2):
                switch_over(lab)
        print("switchovers:", counts)
        assert [name for name, one in counts.items() if one["lost"]] == []
        with queues.enqueue_jobs(workers) as counts:
            old = wait_for_group(lab)
            lab.hosts[old].check_output(f"systemctl kill --signal=KILL {SERVER_UNIT}")
            assert wait_for_group(lab) != old
        print("killed primary:", counts)
        assert [name for name, one in counts.items() if one["rejected"] > 1] == []


@pytest.mark.shared
def test_rotations_close_no_connection(lab: Lab) -> None:
    password, host = lab.secret("valkey_sentinel"), lab.hosts["node1"]
    certificate = host.file(f"{TLS}/valkey.pem").sha256sum
    with planned(lab, disconnects=0):
        lab.play("rotate_passwords", "--tags=valkey")
        lab.play("rotate_passwords", "--tags=valkey", rotate_passwords_finish=True)
        lab.play("rotate_certificates")
    assert lab.secret("valkey_sentinel") != password
    assert host.file(f"{TLS}/valkey.pem").sha256sum != certificate
    switch_over(lab)
    wait_for_group(lab)
    workload.assert_check_passes(lab, "critical")


@pytest.mark.shared
def test_update_and_reboot_switch_over_first(lab: Lab) -> None:
    old = wait_for_group(lab)
    before = {
        (host, port): call(lab, host, port, "INFO")["run_id"] for host in lab.hosts for port in (SERVER, SENTINEL)
    }
    for shell in lab.hosts.values():
        # As after a package upgrade, the program has a new inode and different content.
        shell.check_output("p=$(realpath /usr/bin/valkey-server); cp -p $p $p.new; echo >> $p.new; mv $p.new $p")
    with planned(lab, disconnects=1):
        lab.play("update", "--tags=valkey")
    assert [place for place, run_id in before.items() if call(lab, *place, "INFO")["run_id"] == run_id] == []
    assert find_primary(lab) != old

    old = find_primary(lab)
    allow_reboots(lab)
    lab.hosts[old].check_output("touch /run/reboot-required")
    with Ledger(lab, lambda: connect(lab, lab.addresses[min(set(lab.hosts) - {old})])) as ledger:
        lab.play("reboot")
    assert (ledger.lost(), ledger.errors[1:]) == (set(), [])
    assert wait_for_group(lab) != old


def test_operations_with_a_host_down(lab: Lab) -> None:
    down = max(set(lab.hosts) - {find_primary(lab), "node1"})
    subprocess.run(["docker", "stop", f"{lab.name}-{down}"], check=True)
    users = [{"name": "orderapp"}, {"name": "added"}]
    with planned(lab, disconnects=1):
        lab.play("site", "--tags=valkey", cluster_hosts_down=[down], valkey_users=users)
        switch_over(lab, cluster_hosts_down=[down])
        back_up(lab)
    assert "added" in call(lab, "node1", SENTINEL, "ACL", "USERS")


def test_status_and_alerts(lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOLDFAST_MONITORING", "1")
    lab.play("site")
    lab.play("molecule/default/connection.yml")
    assert "VALKEY  ok, 3 of 3 Sentinels, 2 replicas" in lab.play("status").stdout
    lab.play("report", report_file=tmp_path / "report.html")
    assert "primary available" in (tmp_path / "report.html").read_text()
    prometheus = Prometheus(lab.fault_targets())

    def alerts(*states: str) -> set[str]:
        names = {
            one["labels"]["alertname"] for one in prometheus.call_api("alerts")["alerts"] if one["state"] in states
        }
        return {name for name in names if name.startswith("Valkey")}

    assert eventually(lambda: alerts("pending", "firing"), set().__eq__) == set()
    for host in ("node1", "node2"):
        lab.hosts[host].check_output(f"systemctl stop {SENTINEL_UNIT}")
    assert "VALKEY  NO PRIMARY, 1 of 3 Sentinels" in lab.play("status").stdout
    expected = {"ValkeyPrimaryUnavailable", "ValkeySentinelUnhealthy"}
    assert eventually(lambda: alerts("firing"), expected.__eq__, 240) == expected
    lab.play("site", "--tags=valkey")
    wait_for_group(lab)


def test_host_is_added_replaced_and_removed(lab: Lab, tmp_path: Path) -> None:
    fourth = {"node4": {"valkey_settings": {"replica-priority": 1}}}
    grown = with_inventory(lab, tmp_path / "grown.json", {"valkey": {"hosts": fourth}})
    create_hosts(grown)
    with planned(lab, disconnects=1):
        grown.play("site")
        wait_for_group(grown)
        switch_over(grown)
    assert wait_for_group(grown) == "node4"

    with Ledger(lab) as ledger:
        subprocess.run(["docker", "rm", "--force", f"{lab.name}-node4"], check=True)
        create_hosts(grown)
        grown.play("replace_node", replace_node_host="node4")
    assert ledger.lost() & ledger.confirmed == set()
    wait_for_group(grown)

    with planned(lab, disconnects=2):
        switch_over(grown)
        assert find_primary(grown) == "node4"
        grown.play("remove_node", remove_node_host="node4")
    wait_for_group(lab)
    assert grown.hosts["node4"].run("pgrep valkey").stdout == ""
    workload.assert_rejected(
        lab, "2 hosts, without automatic failover", "remove_node", "--tags=valkey", remove_node_host="node3"
    )


def test_disaster_recovery_and_migration_to_cluster_mode(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    with connect(lab) as client:
        client.mset(KEYS)
        one_database = back_up(lab)
        client.copy("migrated:1", "copy", destination_db=3)
    two_databases = back_up(lab)
    lab.play("restore_drill", restore_drill_engines=["valkey"])
    backups.run_pgbackrest(lab, "check")
    subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in lab.hosts)], check=True)
    shutil.rmtree(lab.secrets)
    create_hosts(lab)
    lab.play("disaster_recovery", confirm_restore=lab.cluster)
    wait_for_group(lab)
    with connect(lab) as client:
        assert client.mget(list(KEYS)) == list(KEYS.values())
        assert client.info("keyspace")["db3"]["keys"] == 1

    workload.assert_rejected(lab, "applies only to switchover.yml", "reboot", switchover_engine="valkey")
    workload.assert_rejected(lab, "migrate using backup and restore", "site", valkey_mode="cluster")
    workload.assert_rejected(
        lab, "installed in replication mode", "destroy", valkey_mode="cluster", confirm_destroy=lab.cluster
    )
    lab.play("destroy", destroy_scope="valkey", confirm_destroy=lab.cluster)
    for shell in lab.hosts.values():
        assert shell.run("pgrep valkey; ls -d /var/lib/valkey/* /etc/valkey/*-*").stdout == ""
    monkeypatch.setenv("HOLDFAST_VALKEY_MODE", "cluster")
    lab.play("site")
    workload.assert_rejected(
        lab, "The backup needs 4 databases", "restore_valkey", restore_label=two_databases, confirm_restore=lab.cluster
    )
    lab.play("restore_valkey", restore_label=one_database, confirm_restore=lab.cluster)
    with valkey_load.connect_to_cluster(SERVER, lab.valkey_login) as client:
        assert [int(value) for value in client.mget_nonatomic(list(KEYS))] == list(range(len(KEYS)))


def test_failover_drill_measures_both_routes(lab: Lab) -> None:
    primary, faults = find_primary(lab), ["killed_valkey_primary", "lost_load_balancer"]
    report = lab.play("failover_drill", confirm_drill=lab.cluster, failover_drill_faults=faults).summary
    assert report["killed_valkey_primary"]["host"] == primary
    downtime = report["killed_valkey_primary"]["downtime_seconds"]
    assert min(downtime["valkey"], downtime["valkey_haproxy"]) > 0.3
    assert call(lab, wait_for_group(lab), SERVER, "KEYS", "holdfast_failover_drill:*") == []
