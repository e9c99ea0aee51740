# SPDX-License-Identifier: Apache-2.0
"""Playbooks over SSH while a host is down.

The table in docs/hosts_down.md is tested for every playbook in tests/unit/playbook_spec and tests/unit/playbooks.
"""

from __future__ import annotations

import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from support import TLS
from support.lab import Lab
from support.playbook import PlaybookRun
from support.readiness import retry, valkey_cli
from support.servers import valkey_load
from support.servers.event_stores import DATA, strip_rows
from support.snapshots import wait_until_booted
from support.ssh import enable_ssh

APPLICATIONS = [{"name": "shop", "databases": ["shopdb"]}]
KEYS = [f"key{number}" for number in range(30)]


@dataclass
class Outage:
    """A lab without one host."""

    lab: Lab
    host: str

    def power(self, verb: str) -> None:
        subprocess.run(["docker", verb, f"{self.lab.name}-{self.host}"], check=True, capture_output=True)

    def play(self, name: str, **variables: Any) -> PlaybookRun:
        started = time.monotonic()
        done = self.lab.play(name, cluster_hosts_down=[self.host], applications=APPLICATIONS, **variables)
        print(f"{name}: exit status {done.returncode} after {time.monotonic() - started:.0f} s")
        assert not any(counts["unreachable"] for counts in done.report["stats"].values())
        assert "cluster_hosts_down" in done.stdout + done.stderr
        return done

    def stops(self, name: str, **variables: Any) -> None:
        started = time.monotonic()
        done = self.play(name, expect="failure", **variables)
        assert re.search(
            r"Nothing was changed.*cluster_hosts_down|cluster_hosts_down.*Nothing was changed", done.failures
        )
        assert done.changes == {}
        assert time.monotonic() - started < 30


def start_outage(lab: Lab, host: str) -> Outage:
    """Power a host off, and verify that site.yml shows the remedy if the host is not listed."""
    outage = Outage(enable_ssh(lab), host)
    outage.power("kill")
    for arguments in ([], ["--limit", f"all:!{host}", "--check"]):
        done = outage.lab.play("site", *arguments, expect="failure")
        assert f"cluster_hosts_down: [{host}]" in done.failures
        assert done.changes == {}
    return outage


def wait_for_failover(lab: Lab, host: str) -> None:
    """Wait until Patroni has dropped a host, and its Valkey nodes have failed and own no slots."""

    def check() -> None:
        assert host not in [member["Member"] for member in lab.members()]
        nodes = [line.split() for line in valkey_cli(lab, "node1", 7001, "CLUSTER NODES").splitlines()]
        lost = [("fail" in node[2], node[8:]) for node in nodes if node[1].startswith(f"{lab.addresses[host]}:")]
        assert lost == [(True, [])] * 2

    retry(check)


def switch_over(outage: Outage) -> None:
    leader = outage.lab.leader()
    outage.play("switchover")
    assert outage.lab.leader() != leader


def move_data(outage: Outage) -> None:
    """Run the playbooks that need the backup host."""
    lab = outage.lab
    lab.sql("CREATE TABLE marks AS SELECT 'before' AS name", "orderdb")
    with valkey_load.connect_to_cluster(7001, {**lab.valkey_login, "host": lab.addresses[lab.leader()]}) as client:
        client.mset_nonatomic(dict.fromkeys(KEYS, "before"))
        outage.play("backup")
        client.mset_nonatomic(dict.fromkeys(KEYS, "after"))
        outage.play("restore_valkey", confirm_restore=lab.cluster, restore_existing="flush")
        assert set(client.mget_nonatomic(KEYS)) == {"before"}
    outage.play("restore_logical", restore_database="orderdb", restore_into="copied")
    assert lab.sql("TABLE marks", "copied") == "before"
    script = (DATA / "marten-9.58.0/guid.sql").read_text()
    for name, content in (("events_export", script), ("events_import", strip_rows(script))):
        lab.sql(f"CREATE DATABASE {name}")
        lab.sql(content, name)
        outage.play(name, **{f"{name}_database": name, f"{name}_archive": "events"})


def inspect(outage: Outage, directory: Path) -> None:
    """Run the playbooks that change no host."""
    outage.play("preflight")
    assert outage.lab.leader() in outage.play("status").stdout
    assert "listed in cluster_hosts_down" in outage.play("check", check_fail_on="none").stdout
    outage.play("report", report_file=directory / "report.html")
    outage.play("endpoints")
    outage.play("recover_secrets", confirm_recover_secrets=outage.lab.cluster)
    outage.play("secrets")


def end_outage(outage: Outage, *playbooks: str) -> None:
    """Start the host, and verify that the cluster is healthy after these playbooks."""
    lab = outage.lab
    outage.power("start")
    wait_until_booted(lab)
    for name in playbooks:
        lab.play(name, applications=APPLICATIONS)
    lab.wait_for_replicas()
    retry(lambda: lab.play("check", applications=APPLICATIONS), 120)


def test_playbooks_run_without_a_replica_host_and_update_it_later(lab: Lab, tmp_path: Path) -> None:
    host = max(set(lab.hosts) - {lab.leader()})
    certificate = lab.hosts[host].file(f"{TLS}/pgbackrest.pem").sha256sum
    outage = start_outage(lab, host)
    outage.stops("update")
    wait_for_failover(lab, host)

    outage.play("site")
    password = lab.secret("postgresql_user_shop")
    switch_over(outage)
    outage.play("reconnect_pools", reconnect_pools_database="orderdb")
    outage.play("promote_cluster")
    inspect(outage, tmp_path)
    move_data(outage)
    outage.stops("rotate_certificates", rotate_certificates_ca="begin")
    outage.play("rotate_certificates")
    outage.play("rotate_passwords")
    outage.stops("rotate_passwords", rotate_passwords_finish=True)
    lab.connect(database="shopdb", user="shop", password=password).close()

    end_outage(outage, "site", "rotate_certificates", "rotate_passwords", "backup")
    assert lab.hosts[host].file(f"{TLS}/pgbackrest.pem").sha256sum != certificate
    assert lab.secret("postgresql_user_shop") != password
    for address in lab.addresses.values():
        lab.connect(address, database="shopdb_ro", user="shop", password=lab.secret("postgresql_user_shop")).close()
    assert lab.sql("TABLE marks", "orderdb", host=host) == "before"
    for port in (7001, 7002):
        with lab.valkey_admin(host, port) as client:
            client.readonly()
            assert {client.get(key) for key in client.scan_iter()} == {"before"}

    outage.power("kill")
    outage.stops("destroy", confirm_destroy=lab.cluster, destroy_secrets=True)
    outage.play("destroy", confirm_destroy=lab.cluster)


def test_playbooks_run_without_the_backup_host_and_update_it_later(lab: Lab) -> None:
    outage = start_outage(lab, "backup1")
    outage.stops("backup")
    outage.play("site")
    switch_over(outage)
    assert "listed in cluster_hosts_down" in outage.play("check", check_fail_on="none").stdout
    outage.play("secrets")
    end_outage(outage, "site", "backup")
