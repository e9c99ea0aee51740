# SPDX-License-Identifier: Apache-2.0
"""Point-in-time recovery of the whole PostgreSQL cluster with restore_postgresql.yml, also when the playbook is killed."""

from __future__ import annotations

import os
from random import Random
from typing import Any

import pytest
from harness import backups
from harness.lab import Lab
from harness.ledger import Ledger
from harness.playbook import seeded_random

KILLS = int(os.environ.get("HOLDFAST_KILLS", "10"))
STATE = "/var/lib/postgresql/holdfast-restore.json"
# The complete command line of a running module.
MODULE = "^/usr/bin/python3$"
# Each script commits the row 'before' and prints a recovery target that includes it.
TARGETS = {
    "time": "{insert}; SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US') || '+00:00'",
    "lsn": "{insert}; SELECT pg_current_wal_insert_lsn()",
    "xid": "BEGIN; {insert}; SELECT pg_current_xact_id(); COMMIT",
    "name": "{insert}; SELECT 'point' FROM pg_create_restore_point('point')",
}


def create_target(lab: Lab, kind: str) -> dict[str, Any]:
    """Take a backup, commit two rows, and return the variables of a restore to a point between them."""
    lab.sql("DROP TABLE IF EXISTS marks; CREATE TABLE marks (name text)", "orderdb")
    backups.run(lab, "now", "--engines", "postgresql", "--type", "diff")
    # A time target must be in a later second than the end of the backup.
    lab.sql("SELECT pg_sleep(1)")
    target = lab.sql(TARGETS[kind].format(insert="INSERT INTO marks VALUES ('before')"), "orderdb")
    lab.sql("SELECT pg_sleep(1); INSERT INTO marks VALUES ('after'); SELECT pg_switch_wal()", "orderdb")
    return {"confirm_restore": lab.cluster, "restore_type": kind, "restore_target": target}


def assert_rows(lab: Lab, *expected: str) -> None:
    """Assert that all replicas stream, and that every member has exactly these rows."""
    lab.wait_for_replicas()
    for host in lab.hosts:
        assert tuple(lab.sql("SELECT name FROM marks ORDER BY 1 DESC", "orderdb", host=host).split()) == expected, host


def assert_converged(lab: Lab) -> None:
    """Assert that site.yml changes nothing, then remove the data that the restore kept."""
    assert lab.play("site").changes == {}
    lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_action="cleanup")


@pytest.mark.ci
def test_point_in_time_recovery(lab: Lab) -> None:
    timeline = lab.wait_for_replicas()
    with Ledger.pooled(lab, clients=1) as ledger:
        variables = create_target(lab, "time")
        lab.play("restore_postgresql", "--check", **variables)
        assert_rows(lab, "before", "after")
        lab.play("restore_postgresql", **variables)
    assert_rows(lab, "before")
    assert lab.wait_for_replicas() > timeline
    # The application writes again, and of its earlier writes it has lost only those after the target.
    with lab.connect() as connection:
        connection.execute("INSERT INTO ledger VALUES (-1, -1)")
    lost = ledger.lost()
    assert lost
    assert min(write.started for write in lost) > ledger.acknowledged[0].ended
    lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_action="cleanup")


@pytest.mark.parametrize("kind", TARGETS)
def test_consecutive_restores_reach_their_targets(lab: Lab, kind: str) -> None:
    for _restore in range(2):
        with Ledger.pooled(lab, clients=1):
            lab.play("restore_postgresql", **create_target(lab, kind))
        assert_rows(lab, "before")
    assert_converged(lab)


def kill(lab: Lab, random: Random, longest: float, variables: dict[str, Any]) -> bool:
    """Kill the playbook, and half of the time its running modules too. Returns False if it had already finished."""
    interrupted = lab.interrupt(random.uniform(4, longest), "restore_postgresql", **variables)
    print(interrupted)
    if not interrupted.finished and random.random() < 0.5:
        for host in lab.hosts.values():
            host.run("pkill --signal KILL --full %s", MODULE)
    return not interrupted.finished


def test_killed_restore_resumes(lab: Lab) -> None:
    random, kills = seeded_random(), 0
    while kills < KILLS:
        variables = create_target(lab, "time")
        while kills < KILLS and kill(lab, random, 70, variables):
            kills += 1
        lab.play("restore_postgresql", **variables)
        assert_rows(lab, "before")
    assert_converged(lab)


def test_killed_restore_is_rolled_back(lab: Lab) -> None:
    random, variables = seeded_random(), create_target(lab, "time")
    states = [host.file(STATE) for host in lab.hosts.values()]
    while not any(state.exists and "done" not in state.content_string for state in states):
        assert kill(lab, random, 45, variables)
    lab.play("restore_postgresql", confirm_restore=lab.cluster, restore_action="back")
    assert_rows(lab, "before", "after")
    assert_converged(lab)
