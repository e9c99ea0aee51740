# SPDX-License-Identifier: Apache-2.0
"""clone.yml builds and refreshes an independent cluster from the lab's backups."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import psycopg
import pytest
from support import backups, workload
from support.lab import Lab
from support.servers import object_stores
from support.sites import MOUNT, create_staging_host
from support.snapshots import POSTGRESQL, create_hosts

DIGEST = f"tar --create --numeric-owner --sort=name --directory={MOUNT} . | sha256sum"
IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"
SOURCE = """
CREATE ROLE analyst LOGIN PASSWORD 'not in the inventory';
CREATE SUBSCRIPTION upstream CONNECTION 'host=127.0.0.1 port=1' PUBLICATION everything WITH (connect = false);
ALTER SUBSCRIPTION upstream ENABLE;
SET ROLE orderuser;
CREATE TABLE customers AS SELECT 1 AS id, 'private@example.net' AS email FROM generate_series(1, 10);
ANALYZE customers;
"""
# Running this twice would show in the IDs.
MASK = [{"database": "orderdb", "query": "UPDATE customers SET email = 'masked', id = id + 100"}]


def add_customers(lab: Lab) -> dict[str, Any]:
    """Commit and archive customers 1 and 2, and return a recovery target between them."""
    lab.sql(SOURCE, "orderdb")
    target = lab.sql("SELECT pg_current_wal_lsn()")
    lab.sql("INSERT INTO customers VALUES (2, 'private@example.net')", "orderdb")
    backups.run_pgbackrest(lab, "check")
    return {"restore_type": "lsn", "restore_target": target}


def assert_clone(clone: Lab, source_password: str, customers: list[int]) -> None:
    """Assert that the clone has these masked customers, and nothing that connects it to its source."""
    address = next(iter(clone.addresses.values()))
    with clone.connect(address, password=clone.secret("postgresql_user_orderuser")) as connection:
        rows = connection.execute("SELECT DISTINCT id, email FROM customers ORDER BY id").fetchall()
        assert rows == [(number + 100, "masked") for number in customers]
        assert "private" not in str(connection.execute("SELECT most_common_vals::text FROM pg_stats").fetchall())
    for user, password in (("orderuser", source_password), ("analyst", "not in the inventory")):
        # To PgBouncer, a role without a password does not exist.
        with pytest.raises(psycopg.OperationalError, match=r"authentication failed|no such user"):
            clone.connect(address, user=user, password=password)
    assert clone.sql("SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'analyst'") == "t"
    assert clone.sql("SELECT subname, subenabled, subslotname FROM pg_subscription") == "upstream|f|"
    for host in clone.hosts.values():
        assert "before" not in host.check_output("ls /var/lib/postgresql/*")


def single_host(lab: Lab) -> tuple[Lab, dict[str, Any]]:
    clone, options = create_staging_host(lab)
    return clone, {**options, "clone_sql": MASK}


@pytest.mark.e2e("clone", seconds=70)
def test_clone_leaves_the_source_unchanged(lab: Lab) -> None:
    target, identifier = add_customers(lab), lab.sql(IDENTIFIER)
    clone, options = single_host(lab)
    before = clone.hosts["node4"].check_output(DIGEST)
    done = clone.play("clone", **options, **target)
    assert done.summary["postgresql"].startswith("lab as of LSN")
    assert lab.secret("pgbackrest_main") not in done.stdout
    assert_clone(clone, lab.secret("postgresql_user_orderuser"), [1])
    assert clone.sql(IDENTIFIER) != identifier
    assert clone.hosts["node4"].check_output(DIGEST) == before


@pytest.mark.snapshot(POSTGRESQL)
def test_bad_requests_failed_sql_and_refresh(lab: Lab) -> None:
    target, password = add_customers(lab), lab.secret("postgresql_user_orderuser")
    backwards = {"cluster_name": "staging", "type": "disk", "path": MOUNT, "passphrase": "never used"}
    workload.assert_rejected(
        lab, "another cluster's data on node1", "clone", confirm_restore="lab", clone_source=backwards
    )
    clone, options = single_host(lab)
    host, source = clone.hosts["node4"], options["clone_source"]
    before = host.check_output(DIGEST)
    for wrong, message in (
        ({"cluster_name": "staging"}, "has the same name as its source"),
        ({"cluster_name": "other"}, "it has no stanza 'other'"),
        ({"passphrase": "another passphrase"}, "verify its passphrase"),
    ):
        workload.assert_rejected(clone, message, "clone", **options | {"clone_source": source | wrong})
    workload.assert_rejected(clone, "belongs to the cluster 'lab'", "clone", cluster_secrets_dir=lab.secrets, **options)
    assert "Found backup" in clone.play("clone", "--check", **options).stdout
    assert not host.exists("pgbackrest")

    # A clone needs no repository of its own.
    plain = options | {"pgbackrest_repositories": []}
    failing = plain | {"clone_sql": [*MASK, {"database": "orderdb", "query": "SELECT 1 / 0"}]}
    assert "clone_sql[1] failed" in clone.play("clone", expect="failure", **failing).failures
    assert "Rerun clone.yml" in clone.play("site", expect="failure", pgbackrest_repositories=[]).failures
    assert not host.socket("tcp://5432").is_listening
    clone.play("clone", **plain, **target)
    assert_clone(clone, password, [1])
    clone.play("clone", expect="failure", **failing)
    clone.play("restore_postgresql", confirm_restore="staging", restore_action="rollback", pgbackrest_repositories=[])
    assert_clone(clone, password, [1])

    clone.play("clone", **options)
    assert_clone(clone, password, [1, 2])
    assert host.check_output(DIGEST) == before
    assert "UPDATE customers" not in host.check_output("journalctl --no-pager")
    workload.assert_check_passes(clone, "critical")
    workload.assert_unchanged(clone)


def test_three_members_from_an_object_store_with_a_read_only_key(lab: Lab, tmp_path: Path) -> None:
    packages, parameters = ["postgresql-17-cron", "pgagent"], {"shared_preload_libraries": "pg_cron"}
    lab.play("site", "--tags=host,patroni", host_packages_extra=packages, patroni_parameters=parameters)
    lab.hosts["node1"].check_output("patronictl -c /etc/patroni/config.yml restart --force lab")
    lab.sql("CREATE EXTENSION pg_cron; SELECT cron.schedule('0 0 1 1 *', 'SELECT 1')")
    lab.sql("CREATE EXTENSION pgagent; INSERT INTO pgagent.pga_job (jobjclid, jobname) VALUES (1, 'job')", "orderdb")
    address, password = object_stores.find_own_address(lab.addresses["node1"]), lab.secret("postgresql_user_orderuser")
    with object_stores.run_locked_store(address, tmp_path, ["s3:GetObject", "s3:HeadObject", "s3:ListBucket"]) as store:
        lab = backups.add_store(lab, store, tmp_path / "store.json", "owner")
        target = add_customers(lab)
        source = {"cluster_name": "lab", "passphrase": lab.secret("pgbackrest_s3"), **backups.build_s3_entry(store)}
        subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
        before = store.run_command("versions", "owner")

        variables = {"cluster_name": "staging", "cluster_secrets_dir": str(tmp_path / "secrets")}
        settings = {"host_packages_extra": packages, "patroni_parameters": parameters}
        own = {**variables, **settings, "clone_source": source, "clone_sql": MASK}
        # Host variables take precedence over the lab's group_vars.
        (tmp_path / "store.json").write_text(json.dumps({"all": {"hosts": dict.fromkeys(lab.all_hosts, own)}}))
        clone = Lab.load(lab.inventories)
        create_hosts(clone)
        backups.install_store_ca(clone, store)
        clone.play("clone", confirm_restore="staging", **target)
        assert_clone(clone, password, [1])
        clone.play("clone", confirm_restore="staging", restore_delta=True, confirm_no_rollback="staging")
        assert_clone(clone, password, [1, 2])
        assert store.run_command("versions", "owner") == before
    assert clone.sql("SELECT active FROM cron.job") == "f"
    assert clone.sql("SELECT jobenabled FROM pgagent.pga_job", "orderdb") == "f"
    (stanza,) = json.loads(backups.run_pgbackrest(clone, "--output=json info"))
    assert (stanza["name"], len(stanza["backup"])) == ("staging", 1)
    clone.wait_for_replicas()
    clone.play("restore_drill", restore_drill_engines=["postgresql"])
    workload.assert_check_passes(clone, "critical")
    workload.assert_unchanged(clone)
