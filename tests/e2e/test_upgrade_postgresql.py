# SPDX-License-Identifier: Apache-2.0
"""upgrade_postgresql.yml upgrades PostgreSQL's major version, in place or by logical replication, while applications run.

HOLDFAST_UPGRADE_GIB sets the amount of data.
"""

from __future__ import annotations

import re
import time
from typing import Any

import pytest
from support import backups, upgrades, workload
from support.lab import Lab
from support.ledger import Ledger
from support.playbook import KILLS, PlaybookRun, create_seeded_random
from support.upgrades import GIB, compute_digest, read_server_version

pytestmark = pytest.mark.snapshot(upgrades.UPGRADED_HOSTS)

PLAYBOOK = "upgrade_postgresql"
SURNAMES = "Angelo Arcy Brien Connor Dell Hara Malley Neill Reilly Sullivan angelo brien"


def upgrade(lab: Lab, **options: Any) -> PlaybookRun:
    return lab.play(PLAYBOOK, confirm_upgrade=lab.cluster, **options)


def upgrade_without_client_errors(lab: Lab) -> None:
    # A login can wait for the whole pause, which upgrade_max_pause limits to 110 s. Its length depends on the machine.
    with workload.run_applications(lab, connect_timeout=120):
        started = time.time()
        done = upgrade(lab)
        print(f"upgraded to PostgreSQL {read_server_version(lab)} with {GIB:g} GiB in {time.time() - started:.0f} s")
    print(*re.findall(r"Clients were paused for [\d.]+ s", done.stdout))


def rehearse_and_upgrade(lab: Lab) -> None:
    lab.backup.check_output("holdfast-backup now --engines postgresql")
    print(*re.findall(r"Clients will be paused for about \d+ s", lab.play(PLAYBOOK, upgrade_action="rehearse").stdout))
    catalog = lab.backup.check_output("holdfast-backup catalog")
    assert re.search(r"upgrade to \d+: proved", catalog)  # codespell:ignore
    upgrade_without_client_errors(lab)


def upgrade_with_interruptions(lab: Lab) -> None:
    """Kill the playbook repeatedly. Clients receive errors while no server runs, but lose no write."""
    generator, play = create_seeded_random(), "Upgrade or roll back the cluster"
    with Ledger.pooled(lab, prepared=True, pause=0.1) as ledger:
        # The delay grows, so that the first kill occurs while PostgreSQL is stopped and later ones after it has restarted.
        for kill in range(KILLS):
            seconds = generator.uniform(5, 12) + 10 * kill
            print(lab.interrupt(seconds, PLAYBOOK, after=play, confirm_upgrade=lab.cluster, upgrade_accept="rehearsal"))
        upgrade(lab, upgrade_accept="rehearsal")
    print(f"{len(ledger.acknowledged)} transactions, downtime {ledger.downtime():.0f} s, {len(ledger.errors)} errors")
    assert ledger.lost() == []


@pytest.mark.shared
def test_in_place_upgrade_requires_a_successful_rehearsal(lab: Lab) -> None:
    lab.backup.check_output("holdfast-backup now --engines postgresql")
    before = read_server_version(lab)
    assert "was not rehearsed" in upgrade(lab, expect="failure").failures
    probes = [{"database": "orderdb", "query": "SELECT false"}]
    done = lab.play(PLAYBOOK, expect="failure", upgrade_action="rehearse", upgrade_probes=probes)
    assert "these probes did not return true" in done.failures
    assert "failed: these probes did not return true" in upgrade(lab, expect="failure").failures
    assert read_server_version(lab) == before


@pytest.mark.parametrize("interrupted", [False, True], ids=["uninterrupted", "interrupted"])
def test_in_place_upgrade(lab: Lab, interrupted: bool) -> None:
    workload.load_data(lab)
    upgrades.fill(lab)
    # The new ICU version sorts apostrophes differently. Unless it is rebuilt, the unique index accepts duplicates.
    marks = ("", "'", "\u2019", "-", " ")
    names = [(f"{first}{mark}{last}",) for first in "ADLMOR" for mark in marks for last in SURNAMES.split()]
    with lab.connect() as connection:
        connection.execute('CREATE TABLE names (name text COLLATE "en-x-icu" UNIQUE)')
        connection.cursor().executemany("INSERT INTO names VALUES (%s)", names)
    before, rows = read_server_version(lab), compute_digest(lab)
    if interrupted:
        upgrade_with_interruptions(lab)
    else:
        rehearse_and_upgrade(lab)
    assert read_server_version(lab) > before
    assert compute_digest(lab) == rows
    with lab.connect() as connection:
        duplicates = connection.execute("INSERT INTO names SELECT name || '' FROM names ON CONFLICT DO NOTHING")
        assert duplicates.rowcount == 0
    workload.assert_healthy(lab)

    backups.run(lab, *backups.build_job_arguments("drill", engines=["postgresql"]))
    upgrade(lab, upgrade_action="cleanup")
    for host in lab.hosts.values():
        assert len(host.check_output(f"ls -d /var/lib/postgresql/*/{lab.cluster}").split()) == 1
    workload.assert_unchanged(lab)


@pytest.mark.shared
def test_logical_upgrade_rejects_tables_that_it_cannot_replicate(lab: Lab) -> None:
    with lab.connect() as connection:
        connection.execute("CREATE TABLE without_key (value json)")
        connection.execute("CREATE UNLOGGED TABLE not_logged AS SELECT 1 AS id")
    # The playbook may install the new version's packages before it fails, so it can report changes.
    output = upgrade(lab, expect="failure", upgrade_method="logical").stdout
    assert "public.without_key in orderdb has no primary key" in output
    assert "accept: unlogged" in output


def test_logical_upgrade_resumes_switches_over_and_rolls_back(lab: Lab) -> None:
    workload.load_data(lab)
    upgrades.fill(lab)
    generator = create_seeded_random()
    copy: dict[str, Any] = {"confirm_upgrade": lab.cluster, "upgrade_action": "copy"}
    started = str(int(time.time()))
    with workload.run_applications(lab, connect_timeout=120):
        # The first run leaves the pools paused, and the second must resume them instead of failing its checks.
        lab.interrupt(0, PLAYBOOK, after="Restart PostgreSQL", **copy)
        print(
            lab.interrupt(
                generator.uniform(0, 20), PLAYBOOK, after="Stage the Patroni configuration for the new version", **copy
            )
        )
        for host in lab.hosts.values():
            assert " s: timeout" not in host.check_output(
                "journalctl --unit holdfast-pgbouncer-hold --since @%s", started
            )
        upgrade(lab, upgrade_action="copy")

    old, rows = read_server_version(lab), compute_digest(lab)
    upgrade_without_client_errors(lab)
    new = read_server_version(lab)
    assert new > old
    assert compute_digest(lab) == rows
    workload.assert_healthy(lab)

    workload.assert_rejected(
        lab, "-e upgrade_accept=writes", PLAYBOOK, confirm_upgrade=lab.cluster, upgrade_action="rollback"
    )
    back: dict[str, Any] = {"confirm_upgrade": lab.cluster, "upgrade_action": "rollback", "upgrade_accept": "writes"}
    lab.interrupt(0, PLAYBOOK, after="Record the new version on every host", **back)
    workload.assert_rejected(
        lab, "A rollback was interrupted", PLAYBOOK, confirm_upgrade=lab.cluster, upgrade_action="cleanup"
    )
    lab.play(PLAYBOOK, **back)
    assert read_server_version(lab) == old
    workload.assert_healthy(lab)

    with workload.run_applications(lab):
        upgrade(lab, upgrade_method="logical")
    assert read_server_version(lab) == new
    backups.run(lab, *backups.build_job_arguments("drill", engines=["postgresql"]))
    upgrade(lab, upgrade_action="cleanup")
    workload.assert_unchanged(lab)


def test_rollback_with_reverse_replication_loses_no_write(lab: Lab) -> None:
    workload.load_data(lab)
    upgrades.fill(lab)
    old, host, slots = (
        read_server_version(lab),
        lab.leader(),
        "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'",
    )
    with Ledger.pooled(lab, pause=0.05) as ledger:
        upgrade(lab, upgrade_reverse=True)
        assert read_server_version(lab) > old
        assert ledger.errors == []
        lab.play("site")
        lab.play("switchover")
        assert f"switchover_candidate={host}" in upgrade(lab, expect="failure", upgrade_action="rollback").failures
        lab.play("switchover", switchover_candidate=host)
        lab.sql("UPDATE upgrade_rows SET text = 'changed' WHERE id < 100; CREATE DATABASE later", "orderdb")
        assert "later were created" in upgrade(lab, expect="failure", upgrade_action="rollback").failures
        lab.sql("DROP DATABASE later")
        rows, before = compute_digest(lab), len(ledger.acknowledged)
        upgrade(lab, upgrade_action="rollback")
    print(
        f"{before} transactions before the rollback, {len(ledger.acknowledged)} in total, downtime {ledger.downtime():.0f} s"
    )
    assert (read_server_version(lab), compute_digest(lab), ledger.lost()) == (old, rows, [])
    assert [lab.sql(slots, host=name) for name in lab.hosts] == ["0"] * len(lab.hosts)
    workload.assert_healthy(lab)

    upgrade(lab, upgrade_reverse=True)
    upgrade(lab, upgrade_action="cleanup")
    assert [lab.sql(slots, host=name) for name in lab.hosts] == ["0"] * len(lab.hosts)
    assert (
        lab.sql(
            "SELECT count(*) FROM pg_publication UNION ALL SELECT count(*) FROM pg_roles WHERE rolname ~ 'reverse'",
            "orderdb",
        )
        == "0\n0"
    )
    workload.assert_healthy(lab)
