# SPDX-License-Identifier: Apache-2.0
"""find_changes.yml lists a mistake, and the command that it prints undoes it. The backup host keeps a protected copy."""

from __future__ import annotations

import re
from typing import Any

import pytest
from support import ROOT, backups
from support.backups import REPOSITORY
from support.lab import Lab
from support.snapshots import POSTGRESQL

SNAPSHOTS = f"{REPOSITORY}-snapshots"


@pytest.mark.e2e("find_changes", "restore_logical", seconds=35)
def test_dropped_table_is_found_and_put_back(lab: Lab) -> None:
    lab.sql("SET ROLE orderuser; CREATE TABLE invoices AS SELECT generate_series(1, 500) AS id", "orderdb")
    lab.wait_for_replicas()
    lab.backup.check_output("systemctl start holdfast-backup-names.service")
    lab.sql("DROP TABLE invoices", "orderdb")
    readable = {"ANSIBLE_STDOUT_CALLBACK": "holdfast.persistence.readable"}
    found = lab.play("find_changes", find_changes_table="public.invoices", environment=readable)
    print(found.stdout)
    assert "DROP TABLE  orderdb  public.invoices" in found.stdout and "WARNING" not in found.stderr
    (command,) = re.findall(r"holdfast\.persistence\.restore_logical (.*)", found.stdout)
    restored: dict[str, Any] = lab.play("restore_logical", *command.split()).summary
    assert [(table["rows_then"], table["rows_now"]) for table in restored["tables"]] == [(500, None)]
    lab.sql(restored["insert_sql"], "orderdb")
    with lab.connect() as connection:
        assert connection.execute("SELECT count(*) FROM invoices").fetchone() == (500,)


@pytest.mark.snapshot(POSTGRESQL)
def test_repository_that_a_database_host_has_deleted_is_put_back(lab: Lab) -> None:
    take_snapshot = "systemctl start holdfast-backup-snapshot.service"
    lab.backup.check_output(take_snapshot)
    (snapshot,) = lab.backup.check_output(f"ls {SNAPSHOTS}").split()
    as_postgres = f"runuser -u postgres -- pgbackrest --stanza={lab.cluster}"
    lab.hosts[lab.leader()].check_output(
        f"{as_postgres} stop && {as_postgres} --force stanza-delete; {as_postgres} start"
    )
    lab.backup.check_output(f"runuser -u postgres -- find {REPOSITORY} -mindepth 1 -delete; sleep 1; {take_snapshot}")
    assert lab.backup.run(f"runuser -u postgres -- ls {SNAPSHOTS}").rc != 0
    assert backups.run(lab, "catalog")["repositories"]["main"]

    (commands,) = re.findall(r"```sh\n(mkdir .*?)```", (ROOT / "docs/immutable_backups.md").read_text(), re.DOTALL)
    lab.backup.check_output("bash -ec %s", commands.replace("20270131T120000Z", snapshot))
    lab.play("restore_drill")
    lab.play("backup", backup_engines=["postgresql"])
