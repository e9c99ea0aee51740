# SPDX-License-Identifier: Apache-2.0
"""An in-place upgrade and its rollback under the real Patroni and etcd."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import stages
from support.servers.patroni_members import STREAMING, PatroniCluster, run_cluster, wait_until

pytestmark = pytest.mark.e2e_full

NAMES = ("n1", "n2", "n3")
DIGEST = "SELECT md5(string_agg(t::text, ',' ORDER BY id)) FROM numbers t"


@pytest.fixture
def cluster() -> Iterator[PatroniCluster]:
    """Three members of version 15."""
    with run_cluster(NAMES, (15, 17)) as found:
        yield found


def test_new_version_becomes_primary_and_any_replica_can_roll_back(cluster: PatroniCluster) -> None:
    cluster.query("n1", "CREATE TABLE numbers AS SELECT g AS id, md5(g::text) FROM generate_series(1, 20000) g")
    before = cluster.query("n1", DIGEST)
    plan = cluster.step("n1", "plan", lead=True)
    assert plan["problems"] == []
    for name in NAMES:
        cluster.step(name, "prepare", lead=name == "n1", plan=plan["plan"] if name == "n1" else {})
        cluster.configure(name, cluster.directory / name / "root/config.yml", 17)
    cluster.pause()
    cluster.stop("n1")
    position = cluster.step("n1", "stop")["state"]["position"]
    assert cluster.step("n1", "upgrade")["problem"] == ""

    def follow(name: str) -> None:
        cluster.stop(name)
        cluster.step(name, "stop", position=position)
        shutil.copy(cluster.directory / "n1/root/catalogs.tar.gz", cluster.directory / name / "root")
        assert cluster.step(name, "link")["state"]["late"] is False

    with ThreadPoolExecutor() as workers:
        list(workers.map(follow, ("n2", "n3")))
    cluster.step("n1", "start", lead=True)
    cluster.start("n1")
    wait_until(lambda: not cluster.query("n1", "SELECT pg_is_in_recovery()"), "n1 leads in the new version")
    cluster.step("n1", "sort")
    with pytest.raises(psycopg.OperationalError, match="replicator"):
        cluster.query("n1", "SELECT 1", host="127.0.0.1", user="replicator")
    cluster.step("n2", "start")
    cluster.start("n2")
    wait_until(lambda: cluster.query("n1", STREAMING) == 1, "n2 follows in the new version")
    assert cluster.query("n2", DIGEST) == before
    # The settings that only the new version has came without a restart.
    assert cluster.query("n1", "SHOW reserved_connections") == "5"
    assert [stages.has_rollback_data(cluster.step(name, "inspect")["state"]) for name in NAMES] == [False, False, True]
    for name in ("n1", "n2"):
        cluster.stop(name)
    for name in NAMES:
        cluster.step(name, "back", lead=name == "n3")
    cluster.start("n3")
    wait_until(lambda: not cluster.query("n3", "SELECT pg_is_in_recovery()"), "n3 leads in the old version")
    for name in ("n1", "n2"):
        cluster.start(name)
    # While it copies data, a replica's server is not there yet.
    wait_until(
        lambda: [cluster.query(name, DIGEST) for name in NAMES] == [before] * 3, "all have the data in the old version"
    )
    assert cluster.query("n3", "SHOW server_version").startswith("15")
