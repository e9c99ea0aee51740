# SPDX-License-Identifier: Apache-2.0
"""Every playbook over SSH while a host is down. The results must be those of the table in docs/hosts_down.md."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from support import ROOT, TLS
from support.lab import Lab, eventually
from support.playbook import Run
from support.servers import azurite, valkey_load
from support.servers.event_stores import DATA, without_rows
from support.snapshots import wait_until_booted
from support.ssh import over_ssh

ROWS = re.findall(r"^\| `(\w+)\.yml` \| (\w+) \| (\w+) \|", (ROOT / "docs/hosts_down.md").read_text(), re.MULTILINE)
APPLICATIONS = [{"name": "shop", "databases": ["shopdb"]}]
KEYS = [f"key{number}" for number in range(30)]
BUCKET = {
    "name": "s3",
    "type": "s3",
    "bucket": "b",
    "endpoint": "s3.example.net",
    "region": "r",
    "key": "k",
    "key_secret": "s",
}


@dataclass
class Outage:
    """A lab without one host, and the playbooks that have run on it."""

    lab: Lab
    host: str
    ran: set[str] = field(default_factory=set)

    def power(self, verb: str) -> None:
        subprocess.run(["docker", verb, f"{self.lab.name}-{self.host}"], check=True, capture_output=True)

    def play(self, name: str, **variables: Any) -> Run:
        started = time.monotonic()
        done = self.lab.play(name, cluster_hosts_down=[self.host], applications=APPLICATIONS, **variables)
        print(f"{name}: exit status {done.returncode} after {time.monotonic() - started:.0f} s")
        assert not any(counts["unreachable"] for counts in done.report["stats"].values())
        assert "cluster_hosts_down" in done.stdout + done.stderr
        self.ran.add(name)
        return done

    def stops(self, name: str, **variables: Any) -> None:
        started = time.monotonic()
        done = self.play(name, expect="failure", **variables)
        assert re.search(
            r"Nothing was changed.*cluster_hosts_down|cluster_hosts_down.*Nothing was changed", done.failures
        )
        assert done.changes == {}
        assert time.monotonic() - started < 30


@pytest.fixture(params=["converged", "backup"])
def outage(lab: Lab, request: pytest.FixtureRequest) -> Iterator[Outage]:
    """The lab after a replica's host or the backup host has lost power."""
    found = Outage(over_ssh(lab), "backup1" if request.param == "backup" else max(set(lab.hosts) - {lab.leader()}))
    found.power("kill")
    yield found


def assert_remedy_is_shown(outage: Outage) -> None:
    """Run playbooks without listing the host."""
    remedy, commands = (
        f"cluster_hosts_down: [{outage.host}]",
        ("switchover", "site", f"site --limit all:!{outage.host} --check"),
    )
    # A switchover does not use the backup host.
    runs = {
        command: outage.lab.play(*command.split(), expect="any") for command in commands[outage.host == "backup1" :]
    }
    assert {
        command: done.failures for command, done in runs.items() if remedy not in done.failures or done.changes
    } == {}


def move_data(outage: Outage, directory: Path) -> None:
    """Run the playbooks that need the backup host."""
    lab = outage.lab
    lab.sql("CREATE TABLE marks AS SELECT 'before' AS name", "orderdb")
    with valkey_load.cluster_client(7001, {**lab.valkey_login, "host": lab.addresses[lab.leader()]}) as client:
        client.mset_nonatomic(dict.fromkeys(KEYS, "before"))
        outage.play("backup")
        client.mset_nonatomic(dict.fromkeys(KEYS, "after"))
        outage.play("restore_valkey", confirm_restore=lab.cluster, restore_existing="flush")
        assert set(client.mget_nonatomic(KEYS)) == {"before"}
    outage.play("restore_drill", restore_drill_engines="postgresql")
    outage.play("restore_logical", restore_database="orderdb", restore_into="copied")
    assert lab.sql("TABLE marks", "copied") == "before"
    for kind, dump in (("events", "marten-9.58.0/guid.sql"), ("akka", "akka-sql-1.5.73/default-plain.sql")):
        script = (DATA / dump).read_text()
        for verb, content in (("export", script), ("import", without_rows(script))):
            name = f"{kind}_{verb}"
            lab.sql(f"CREATE DATABASE {name}")
            lab.sql(content, name)
            outage.play(name, **{f"{name}_database": name, f"{name}_archive": kind})
    lab.sql(without_rows(script), "copied")
    with azurite.running(directory) as emulator:
        source = emulator.put("plain", "plain")
        outage.play(
            "akka_azure_migrate",
            environment={"AZURE_STORAGE_CONNECTION_STRING": source["connection_string"]},
            akka_azure_migrate_database="copied",
            akka_azure_migrate_table=source["table"],
            akka_azure_migrate_container=source["container"],
        )
    lab.sql("SELECT pg_create_restore_point('point'); INSERT INTO marks VALUES ('after')", "orderdb")
    outage.play("restore_postgresql", confirm_restore=lab.cluster, restore_type="name", restore_target="point")
    assert lab.sql("TABLE marks", "orderdb") == "before"


def inspect(outage: Outage, directory: Path) -> None:
    """Run the playbooks that change no host."""
    outage.play("preflight")
    assert outage.lab.leader() in outage.play("status").stdout
    assert "listed in cluster_hosts_down" in outage.play("check", check_fail_on="none").stdout
    outage.play("report", report_file=directory / "report.html")
    outage.play("endpoints")
    outage.play("recover_secrets", confirm_recover_secrets=outage.lab.cluster)
    outage.play(
        "recovery_kit",
        recovery_kit=directory / "kit.yml",
        environment={"HOLDFAST_KIT_PASSPHRASE": "the passphrase of a test kit"},
    )
    outage.play(
        "kubernetes",
        kubernetes_dir=directory / "manifests",
        kubernetes_image="holdfast:1",
        pgbackrest_repositories=[BUCKET],
    )


def complete_after_the_return(outage: Outage, password: str) -> None:
    """Start the host, and verify that the next runs bring it up to date and complete both rotations."""
    lab, host = outage.lab, outage.lab.all_hosts[outage.host]
    outage.power("start")
    wait_until_booted(lab)
    certificate = host.file(f"{TLS}/pgbackrest.pem").sha256sum
    for name in ("site", "rotate_certificates", "rotate_passwords"):
        lab.play(name, applications=APPLICATIONS)
    lab.play("backup", applications=APPLICATIONS)
    assert host.file(f"{TLS}/pgbackrest.pem").sha256sum != certificate
    assert lab.secret("postgresql_user_shop") != password
    lab.wait_for_replicas()
    for address in lab.addresses.values():
        lab.connect(address, database="shopdb_ro", user="shop", password=lab.secret("postgresql_user_shop")).close()
    last = eventually(
        lambda: lab.play("check", expect="any", applications=APPLICATIONS), lambda done: not done.returncode, 120
    )
    assert last.returncode == 0, last.stdout[:5000]


def test_every_playbook_finishes_or_stops_at_once(outage: Outage, tmp_path: Path) -> None:
    lab, has_backups = outage.lab, outage.host != "backup1"
    assert_remedy_is_shown(outage)
    for name, converged, backup in ROWS:
        if (converged if has_backups else backup) == "stops":
            outage.stops(name, **({f"{name}_host": "node1"} if name.endswith("_node") else {}))

    outage.play("site")
    password, leader = lab.secret("postgresql_user_shop"), lab.leader()
    outage.play("switchover")
    assert lab.leader() != leader
    outage.play("renew_pools", renew_pools_database="orderdb")
    outage.play("promote_cluster")
    inspect(outage, tmp_path)
    if has_backups:
        move_data(outage, tmp_path)
    else:
        outage.play("reclaim_etcd")
        # This cluster has no other site, which is the only objection.
        assert "patroni_standby_cluster" in outage.play("demote_cluster", expect="failure").failures
        outage.stops("restore_postgresql", confirm_restore=lab.cluster)
    outage.stops("rotate_certificates", rotate_certificates_ca="begin")
    outage.play("rotate_certificates")
    outage.play("rotate_passwords")
    outage.stops("rotate_passwords", rotate_passwords_finish=True)
    lab.connect(database="shopdb", user="shop", password=password).close()

    complete_after_the_return(outage, password)
    if has_backups:
        assert lab.sql("TABLE marks", "orderdb", host=outage.host) == "before"
        for port in (7001, 7002):
            with lab.valkey_admin(outage.host, port) as client:
                client.readonly()
                assert {client.get(key) for key in client.scan_iter()} == {"before"}
    outage.power("kill")
    outage.stops("destroy", confirm_destroy=lab.cluster, destroy_secrets=True)
    outage.play("destroy", confirm_destroy=lab.cluster)
    assert outage.ran == {path.stem for path in ROOT.glob("playbooks/*.yml")}
