# SPDX-License-Identifier: Apache-2.0
"""One short run of each playbook that no other test of `make e2e` runs. Other files test each of them in depth."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from support import INVENTORIES, TLS
from support.lab import Lab, eventually
from support.servers.event_stores import DATA, strip_rows
from support.snapshots import create_hosts, wait_until_healthy
from support.ssh import enable_ssh
from support.upgrades import allow_reboots
from support.workload import assert_rejected, load_data, lose_passphrase, read_start_markers

APPLICATIONS = f"--inventory={INVENTORIES / 'applications'}"


@pytest.mark.e2e("preflight", "kubernetes", seconds=15)
@pytest.mark.nondestructive
def test_exports_describe_the_cluster(lab: Lab, tmp_path: Path) -> None:
    assert lab.play("preflight").changes == {}
    bucket = {
        "name": "s3",
        "type": "s3",
        "bucket": "b",
        "endpoint": "s3.example.net",
        "region": "r",
        "key": "k",
        "key_secret": "s",
    }
    lab.play(
        "kubernetes",
        kubernetes_dir=tmp_path / "manifests",
        kubernetes_image="holdfast:1",
        pgbackrest_repositories=[bucket],
    )
    documents = [
        one for path in (tmp_path / "manifests").glob("*.y*ml") for one in yaml.safe_load_all(path.read_text())
    ]
    assert "Cluster" in {document["kind"] for document in documents}
    poolers = [document["spec"]["pgbouncer"] for document in documents if document["kind"] == "Pooler"]
    assert {pooler["parameters"]["server_reset_query"] for pooler in poolers} == {"CLOSE ALL"}


@pytest.mark.parametrize(
    ("kind", "dump", "rows"),
    [
        pytest.param(
            "events",
            "marten-9.58.0/guid.sql",
            "SELECT count(*), md5(string_agg(e::text, '' ORDER BY seq_id)) FROM events.mt_events e",
            marks=pytest.mark.e2e("events_export", "events_import", seconds=15),
        ),
        pytest.param(
            "akka",
            "akka-sql-1.5.73/default-plain.sql",
            "SELECT count(*), sum(length(message)) FROM journal",
            marks=pytest.mark.e2e("akka_export", "akka_import", seconds=15),
        ),
    ],
    ids=["marten", "akka"],
)
@pytest.mark.nondestructive
def test_event_store_is_exported_and_imported(lab: Lab, kind: str, dump: str, rows: str) -> None:
    script = (DATA / dump).read_text()
    for database, content in (("exported", script), ("imported", strip_rows(script))):
        lab.sql(f"CREATE DATABASE {database}")
        lab.sql(content, database)
    exported = lab.play(f"{kind}_export", "-e", f"{kind}_export_database=exported {kind}_export_archive={kind}")
    lab.play(f"{kind}_import", "-e", f"{kind}_import_database=imported {kind}_import_archive={kind}")
    assert lab.sql(rows, "imported") == lab.sql(rows, "exported")
    lab.sql("DROP DATABASE exported WITH (FORCE); DROP DATABASE imported WITH (FORCE)")
    lab.backup.check_output("rm -r %s", exported.summary["path"])


@pytest.mark.e2e("update", "reboot", seconds=55)
def test_update_and_reboot_touch_only_the_hosts_that_need_it(lab: Lab) -> None:
    processes = read_start_markers(lab)
    assert lab.play("update").changes == {}
    allow_reboots(lab)
    lab.backup.check_output("touch /run/reboot-required")
    lab.play("reboot")
    assert not lab.backup.file("/run/reboot-required").exists
    assert read_start_markers(lab) == processes
    wait_until_healthy(lab)


@pytest.mark.e2e("cancel", "defragment_etcd", "reconnect_pools", seconds=25)
@pytest.mark.nondestructive
def test_etcd_and_pool_maintenance_restarts_nothing(lab: Lab) -> None:
    processes = read_start_markers(lab)
    assert lab.play("cancel").changes == {}
    lab.play("defragment_etcd")
    with lab.connect() as connection:
        connection.execute("SELECT 1")
        assert lab.play("reconnect_pools", reconnect_pools_database="orderdb").changes
    assert read_start_markers(lab) == processes
    wait_until_healthy(lab)


@pytest.mark.e2e("rotate_certificates", "rotate_passwords", "recover_secrets", seconds=90)
def test_secrets_are_rotated_without_a_restart_and_recovered(lab: Lab) -> None:
    processes, password = read_start_markers(lab), lab.secret("postgresql_user_orderuser")
    certificate = lab.hosts["node1"].file(f"{TLS}/postgresql.pem").sha256sum
    lab.play("rotate_certificates")
    assert lab.hosts["node1"].file(f"{TLS}/postgresql.pem").sha256sum != certificate
    lab.play("rotate_passwords")
    lab.play("rotate_passwords", rotate_passwords_finish=True)
    assert lab.secret("postgresql_user_orderuser") != password
    lab.connect(password=lab.secret("postgresql_user_orderuser")).close()
    assert read_start_markers(lab) == processes
    lab.wait_for_replicas()

    known = {name: lab.secret(name) for name in ("postgresql_superuser", "etcd_root", "valkey_admin")}
    lose_passphrase(lab)
    lab.play("recover_secrets", confirm_recover_secrets=lab.cluster)
    assert {name: lab.secret(name) for name in known} == known


@pytest.mark.e2e("site", "endpoints", seconds=55)
def test_new_applications_get_connection_settings(lab: Lab) -> None:
    lab.play("site", APPLICATIONS)
    lab.play("endpoints", APPLICATIONS)
    assert list((lab.secrets / "endpoints").iterdir())


@pytest.mark.e2e("switchover", "replace_node", seconds=150)
def test_lost_host_is_left_out_of_a_switchover_and_replaced(lab: Lab) -> None:
    load_data(lab)
    host = max(set(lab.hosts) - {lab.leader()})
    container = f"{lab.name}-{host}"
    remote, (candidate,) = enable_ssh(lab), set(lab.hosts) - {lab.leader(), host}
    subprocess.run(["docker", "rm", "--force", container], check=True, capture_output=True)
    assert_rejected(remote, f"cluster_hosts_down: [{host}]", "switchover")
    assert (
        remote.play("switchover", switchover_candidate=candidate, cluster_hosts_down=[host]).summary["leader"]
        == candidate
    )
    assert lab.leader() == candidate

    create_hosts(lab)
    lab.play("replace_node", replace_node_host=host)
    lab.wait_for_replicas()
    assert lab.etcd_members() == dict.fromkeys(lab.hosts, True)


@pytest.mark.e2e("renumber", seconds=90)
def test_host_gets_a_new_address(lab: Lab) -> None:
    load_data(lab)
    host = max(set(lab.hosts) - {lab.leader()})
    container = f"{lab.name}-{host}"
    octets = {"node1": 11, "node2": 12, "node3": 13, "backup1": 14, host: 33}
    address = f"{lab.vip.rpartition('.')[0]}.33"
    subprocess.run(["docker", "network", "disconnect", "--force", lab.name, container], check=True)
    subprocess.run(["docker", "network", "connect", "--ip", address, lab.name, container], check=True)
    lab.play("renumber", lab_last_octet=octets)
    assert address in eventually(lambda: [member["Host"] for member in lab.members()], lambda found: address in found)
    lab.wait_for_replicas()
    with lab.connect() as connection:
        connection.execute("CREATE TABLE renumbered ()")
    with lab.valkey_admin(min(set(lab.hosts) - {host}), 7001) as client:
        nodes: Any = client.cluster("NODES")
    assert {f"{address}:7001", f"{address}:7002"} <= set(nodes)


@pytest.mark.e2e("remove_node", "destroy", seconds=70)
def test_host_is_removed_and_the_cluster_destroyed(lab: Lab) -> None:
    host = max(set(lab.hosts) - {lab.leader()})
    # etcd and Valkey have no host to spare.
    lab.play("remove_node", "--tags", "patroni", remove_node_host=host)
    assert host not in [member["Member"] for member in lab.members()]

    assert_rejected(lab, "belongs to the cluster 'lab'", "destroy", cluster_name="staging", confirm_destroy="staging")
    lab.play("destroy", confirm_destroy=lab.cluster)
    for one in lab.hosts.values():
        assert not one.service("patroni").is_running
        assert one.check_output(f"ls -d /var/lib/etcd/lab /var/lib/postgresql/*/lab {TLS} 2> /dev/null || true") == ""
