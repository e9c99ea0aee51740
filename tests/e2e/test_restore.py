# SPDX-License-Identifier: Apache-2.0
"""restore_postgresql.yml: every type of target, the rollback, and the losses that backups exist for."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path
from random import Random
from typing import Any, Literal

import psycopg
import pytest
from support import backups, restore_model, workload
from support.backups import REPOSITORY
from support.disks import power_off, power_on
from support.lab import Lab, eventually
from support.ledger import Ledger
from support.playbook import KILLS, PlaybookRun, create_seeded_random
from support.snapshots import POSTGRESQL, wait_until_booted, wait_until_healthy

DATA = "/var/lib/postgresql/17/lab"
# The complete command line of a running module.
MODULE = "^/usr/bin/python3$"
NOW = "SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US') || '+00:00'"
SYSTEM_IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"
# Each script commits the row 'before' and prints a recovery target that includes it.
TARGETS = {
    "time": "{insert}; " + NOW,
    "lsn": "{insert}; SELECT pg_current_wal_insert_lsn()",
    "xid": "BEGIN; {insert}; SELECT pg_current_xact_id(); COMMIT",
    "name": "{insert}; SELECT 'point' FROM pg_create_restore_point('point')",
}
FAILING_PROBE = [{"database": "orderdb", "query": "select false"}]


def restore(lab: Lab, *arguments: str, **options: Any) -> PlaybookRun:
    """Run the playbook with its confirmation."""
    return lab.play("restore_postgresql", *arguments, confirm_restore=lab.cluster, **options)


def back_up(lab: Lab, kind: str = "diff") -> str:
    """Take a physical backup and return its label."""
    (job,) = backups.run(lab, "now", "--engines", "postgresql", "--type", kind)["made"].values()
    return str(job["labels"]["postgresql"][0])


def resume(lab: Lab, **options: Any) -> PlaybookRun:
    """Rerun an interrupted restore, and resume it explicitly if the playbook asks for a choice."""
    done = restore(lab, expect="any", **options)
    if "restore_unfinished=resume" in done.failures:
        return restore(lab, expect="any", restore_unfinished="resume", **options)
    return done


def create_target(lab: Lab, kind: str = "time") -> dict[str, Any]:
    """Take a backup, commit two rows, and return the variables of a restore to a point between them."""
    lab.sql("DROP TABLE IF EXISTS marks; CREATE TABLE marks (name text)", "orderdb")
    back_up(lab)
    # A time target must be in a later second than the end of the backup.
    lab.sql("SELECT pg_sleep(1)")
    target = lab.sql(TARGETS[kind].format(insert="INSERT INTO marks VALUES ('before')"), "orderdb")
    lab.sql("INSERT INTO marks VALUES ('after'); SELECT pg_switch_wal()", "orderdb")
    return {"restore_type": kind, "restore_target": target}


def assert_rows(lab: Lab, *expected: str) -> None:
    """Assert that all replicas stream, and that every member has exactly these rows."""
    lab.wait_for_replicas()
    for host in lab.hosts:
        assert tuple(lab.sql("SELECT name FROM marks ORDER BY 1 DESC", "orderdb", host=host).split()) == expected, host


def assert_recoverable(lab: Lab) -> None:
    """Assert that the backup host has no critical finding."""
    assert [one for one in backups.run(lab, "catalog")["findings"] if one["severity"] == "critical"] == []


def lose_data(lab: Lab) -> None:
    """Stop the cluster and delete every data directory."""
    for name in sorted(lab.hosts, key=lab.leader().__eq__):
        lab.hosts[name].check_output(f"systemctl stop patroni && rm -r {DATA}")


def stop_primary(lab: Lab) -> str:
    """Stop Patroni on the primary, wait for the failover, and return the former primary."""
    old = lab.leader()
    lab.hosts[old].check_output("systemctl stop patroni")
    assert eventually(lambda: any((m["Role"], m["State"]) == ("Leader", "running") for m in lab.members()), bool)
    assert eventually(lambda: lab.sql("SELECT pg_is_in_recovery()"), "f".__eq__) == "f"
    return old


def rotate_passwords(lab: Lab) -> str:
    """Replace all of PostgreSQL's passwords, and return the application's previous one."""
    previous = lab.secret("postgresql_user_orderuser")
    lab.play("rotate_passwords")
    lab.play("rotate_passwords", rotate_passwords_finish=True)
    return previous


def assert_passwords(lab: Lab, *revoked: str) -> None:
    """Assert that the application logs in through the pool with its current password and no other."""
    with lab.connect(password=lab.secret("postgresql_user_orderuser")) as connection:
        connection.execute("SELECT 1")
    for password in revoked:
        with pytest.raises(psycopg.OperationalError, match="authentication failed"):
            lab.connect(password=password)


@pytest.mark.e2e("restore_postgresql", seconds=75, always=True)
@pytest.mark.nondestructive
def test_point_in_time_recovery(lab: Lab) -> None:
    timeline = lab.wait_for_replicas()
    with Ledger.pooled(lab, clients=1) as ledger:
        variables = create_target(lab)
        preview = lab.play("restore_postgresql", "--check", **variables).stdout
        assert "from backup" in preview and "This was a preview" in preview
        assert_rows(lab, "before", "after")
        assert "PostgreSQL was restored to LSN" in restore(lab, **variables).stdout
    assert_rows(lab, "before")
    assert lab.wait_for_replicas() > timeline
    # The application writes again, and of its earlier writes it has lost only those after the target.
    with lab.connect() as connection:
        connection.execute("INSERT INTO ledger VALUES (-1, -1)")
    lost = ledger.lost()
    assert lost
    assert min(write.started for write in lost) > ledger.acknowledged[0].ended
    assert_recoverable(lab)
    assert set(restore(lab, restore_action="cleanup").changes) == set(lab.hosts)
    assert [name for name, host in lab.hosts.items() if host.run(f"ls -d {DATA}.*").rc == 0] == []


@pytest.mark.e2e("restore_postgresql", seconds=45)
@pytest.mark.nondestructive
def test_restore_to_the_end_of_a_backup(lab: Lab) -> None:
    lab.sql("DROP TABLE IF EXISTS marks; CREATE TABLE marks AS SELECT 'before' AS name", "orderdb")
    label = back_up(lab)
    lab.sql("INSERT INTO marks VALUES ('after')", "orderdb")
    restore(lab, restore_type="backup", restore_target=label)
    assert_rows(lab, "before")
    assert_recoverable(lab)
    for host in lab.hosts.values():
        host.check_output(f"rm -r {DATA}.before-*")


@pytest.mark.e2e("restore_postgresql", seconds=40)
@pytest.mark.nondestructive
def test_rollback_after_a_failed_probe(lab: Lab) -> None:
    variables, timeline = create_target(lab), lab.wait_for_replicas()
    assert "select false" in restore(lab, expect="failure", restore_probes=FAILING_PROBE, **variables).failures
    assert lab.backup.check_output(f"find {REPOSITORY}/archive -name '{timeline + 1:08X}*'") == ""
    restore(lab, restore_action="rollback")
    assert_rows(lab, "before", "after")
    backups.run_pgbackrest(lab, "check")
    assert_recoverable(lab)


@pytest.mark.snapshot(POSTGRESQL)
def test_restore_to_an_lsn_on_a_mount_point_with_a_tablespace(lab: Lab) -> None:
    for name in sorted(lab.hosts, key=lab.leader().__eq__):
        lab.hosts[name].check_output(
            f"systemctl stop patroni && mv {DATA} /srv/disk && mkdir {DATA} && mount --bind /srv/disk {DATA}"
            " && install -d -m 700 -o postgres /srv/space"
        )
    for host in lab.hosts.values():
        host.check_output("systemctl start patroni")
    lab.wait_for_replicas()
    lab.sql("CREATE TABLESPACE space LOCATION '/srv/space'; ALTER DATABASE orderdb SET default_tablespace = space")
    variables = create_target(lab, "lsn")
    lab.play("restore_drill", restore_drill_engines=["postgresql"])
    restore(lab, expect="failure", restore_probes=FAILING_PROBE, **variables)
    restore(lab, restore_action="rollback")
    assert_rows(lab, "before", "after")
    restore(lab, **variables)
    assert_rows(lab, "before")
    restore(lab, restore_action="cleanup")
    assert [name for name, host in lab.hosts.items() if host.run("ls -d /srv/space.*").rc == 0] == []


@pytest.mark.snapshot(POSTGRESQL)
def test_delta_restore_to_a_transaction(lab: Lab) -> None:
    variables = {**create_target(lab, "xid"), "restore_delta": True}
    restore(lab, confirm_no_rollback=lab.cluster, **variables)
    assert_rows(lab, "before")
    assert [name for name, host in lab.hosts.items() if host.run(f"ls -d {DATA}.*").rc == 0] == []


@pytest.mark.snapshot(POSTGRESQL)
def test_restore_to_a_name_while_a_host_is_down(lab: Lab) -> None:
    variables = create_target(lab, "name")
    dead = next(name for name in reversed(lab.hosts) if name != lab.leader())
    subprocess.run(["docker", "kill", f"{lab.name}-{dead}"], check=True)
    assert f"{dead} still has the old data" in restore(lab, cluster_hosts_down=[dead], **variables).stdout
    assert lab.sql("SELECT name FROM marks", "orderdb") == "before"
    subprocess.run(["docker", "start", f"{lab.name}-{dead}"], check=True)
    wait_until_booted(lab)
    # The record is in etcd, so a run on this host alone finds it.
    lab.play("site", "--tags", "patroni", "--limit", dead)
    assert_rows(lab, "before")
    assert lab.play("site", "--tags", "patroni").changes == {}


@pytest.mark.snapshot(POSTGRESQL)
def test_restore_to_a_prepared_transaction_just_before_a_failover(lab: Lab) -> None:
    settings: dict[str, Any] = {"patroni_parameters": {"max_prepared_transactions": 1, "archive_timeout": "1h"}}
    lab.play("site", "--tags=patroni", **settings)
    lab.play("update", "--tags=patroni", **settings)
    lab.sql("CREATE TABLE marks (name text)", "orderdb")
    back_up(lab)
    lab.sql(
        TARGETS["name"].format(insert="BEGIN; INSERT INTO marks VALUES ('before'); PREPARE TRANSACTION 'one'"),
        "orderdb",
    )
    lab.sql("ROLLBACK PREPARED 'one'", "orderdb")
    former = lab.leader()
    power_off(lab.name, [former])
    power_on(lab.name, [former])
    wait_until_healthy(lab)
    restore(lab, restore_type="name", restore_target="point", **settings)
    log = lab.hosts[lab.leader()].check_output("cat /var/lib/holdfast/*/trial/postgresql.log")
    assert "has already been removed" in log, "the failover was not in the segment of the target"
    lab.wait_for_replicas()
    lab.play("switchover", **settings)
    lab.sql("COMMIT PREPARED 'one'", "orderdb")
    assert_rows(lab, "before")
    assert_recoverable(lab)


@pytest.mark.snapshot(POSTGRESQL)
def test_lost_data_directories(lab: Lab) -> None:
    create_target(lab)
    lose_data(lab)
    restore(lab)
    assert_rows(lab, "before", "after")
    assert_recoverable(lab)


@pytest.mark.snapshot(POSTGRESQL)
def test_new_hosts_with_an_intact_repository(lab: Lab) -> None:
    create_target(lab)
    backups.run_pgbackrest(lab, "check")
    subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{name}" for name in lab.hosts)], check=True)
    lab.play("molecule/default/create.yml")
    assert "run restore_postgresql.yml" in lab.play("site", expect="failure").failures
    assert [name for name, host in lab.hosts.items() if host.file(f"{DATA}/PG_VERSION").exists] == []
    restore(lab)
    assert_rows(lab, "before", "after")
    lab.play("site")
    assert_passwords(lab)
    workload.assert_healthy(lab)


@pytest.mark.snapshot(POSTGRESQL)
def test_new_cluster_does_not_bury_the_backups_of_the_old_one(lab: Lab, tmp_path: Path) -> None:
    lab = backups.retain_two_full_backups(lab, tmp_path)

    def systems() -> set[str]:
        physical = [one for one in backups.run(lab, "catalog")["backups"] if one["engine"] == "postgresql"]
        return {one["position"]["system_identifier"] for one in physical}

    create_target(lab)
    old = lab.sql(SYSTEM_IDENTIFIER)
    lose_data(lab)
    lab.play("site", "--tags=patroni,pgbackrest", confirm_new_cluster=lab.cluster)
    new = lab.sql(SYSTEM_IDENTIFIER)
    for _backup in range(3):
        back_up(lab, "full")
    assert systems() == {old, new}
    assert "restore_system_identifier" in restore(lab, expect="failure").failures
    restore(lab, restore_system_identifier=old)
    assert_rows(lab, "before", "after")
    back_up(lab, "full")
    assert systems() == {old, new}
    lab.play("backup", backup_engines=["postgresql"], confirm_expire=lab.cluster)
    assert systems() == {old}


@pytest.mark.snapshot(POSTGRESQL)
def test_restore_to_before_a_rotation_of_passwords_and_certificates(lab: Lab) -> None:
    variables = create_target(lab)
    previous = rotate_passwords(lab)
    lab.play("rotate_certificates")
    restore(lab, **variables)
    assert_rows(lab, "before")
    assert_passwords(lab, previous)


@pytest.mark.snapshot(POSTGRESQL)
def test_stopped_former_primary_does_not_decide_the_timeline(lab: Lab) -> None:
    first = next(iter(lab.hosts))
    if lab.leader() != first:
        lab.play("switchover", switchover_candidate=first)
    lab.sql("CREATE TABLE marks AS SELECT 'before' AS name", "orderdb")
    back_up(lab)
    stop_primary(lab)
    lab.sql("INSERT INTO marks VALUES ('after'); SELECT pg_switch_wal()", "orderdb")
    restore(lab)
    assert_rows(lab, "before", "after")


@pytest.mark.snapshot(POSTGRESQL)
def test_restore_whose_backup_failed_is_reported_and_not_resumed_silently(lab: Lab) -> None:
    lab.sql("CREATE ROLE removed LOGIN PASSWORD 'revoked after the target'")
    variables = create_target(lab)
    lab.sql("ALTER ROLE removed NOLOGIN PASSWORD NULL")
    # Starts a process that holds the lock of a running backup. pgBackRest 2.54 added the repository number to its name.
    lock = "/var/spool/pgbackrest/lock/lab-backup"
    hold = f"systemd-run --collect --unit=hold-lock --uid=postgres flock {lock}.lock flock {lock}-1.lock sleep infinity"
    lab.backup.check_output(hold)
    assert "unable to acquire lock" in restore(lab, expect="failure", restore_timeout=20, **variables).stdout
    assert "[operation_unfinished]" in lab.play("check", expect="failure").stdout
    lab.sql("INSERT INTO marks VALUES ('after')", "orderdb")
    assert "restore_unfinished=restart" in restore(lab, expect="failure", **variables).failures
    assert_rows(lab, "before", "after")

    # The lock is released only after this run has tried to take its backup.
    log = "/var/log/pgbackrest/lab-backup.log"
    release = f"until grep -q 'unable to acquire lock' {log}; do sleep 1; done; systemctl stop hold-lock"
    lab.backup.check_output(f"truncate --size=0 {log} && systemd-run --collect sh -c %s", release)
    assert (
        "PostgreSQL was restored" in restore(lab, restore_unfinished="restart", restore_timeout=60, **variables).stdout
    )
    assert lab.sql("SELECT rolcanlogin, rolpassword FROM pg_authid WHERE rolname = 'removed'") == "f|"
    assert_rows(lab, "before")
    assert "[operation_unfinished]" not in lab.play("check", expect="any").stdout


@pytest.mark.snapshot(POSTGRESQL)
def test_overridden_archive_command_is_reported(lab: Lab) -> None:
    back_up(lab)
    replica = next(name for name in lab.hosts if name != lab.leader())
    lab.sql("ALTER SYSTEM SET archive_command = '/bin/true'; SELECT pg_reload_conf()", host=replica)
    assert "[archive_override]" in lab.play("check", expect="failure").stdout
    lab.hosts[replica].check_output(f"patronictl -c /etc/patroni/config.yml switchover --force --candidate {replica}")
    lab.wait_for_replicas()
    assert "[backup_history_missing]" in lab.play("check", expect="failure").stdout
    assert "ALTER SYSTEM RESET archive_command" in lab.play("site", "--tags=patroni", expect="failure").failures
    assert "cannot be restored" in restore(lab, expect="failure").failures
    lab.wait_for_replicas()


def test_bad_input_is_rejected_before_anything_changes(lab: Lab) -> None:
    def assert_rejected(message: str, **variables: Any) -> None:
        done = restore(lab, expect="failure", **variables)
        assert message in done.failures
        assert len(done.failures.splitlines()) == 1, done.failures
        assert done.changes == {}

    timeline = lab.wait_for_replicas()
    assert_rejected("outside the archive", restore_type="lsn", restore_target="FF/0")
    reload = "systemctl restart pgbackrest-server"
    lab.backup.check_output(f"sed -i.saved 's/cipher-pass=/&x/' /etc/pgbackrest.conf && {reload}")
    assert_rejected("passphrase", restore_type="backup", restore_target="20260101-000000F")
    lab.backup.check_output(
        f"sed 's,^repo1-path=.*,&/other,' /etc/pgbackrest.conf.saved > /etc/pgbackrest.conf && {reload}"
    )
    assert_rejected("has no stanza", restore_type="backup", restore_target="20260101-000000F")
    assert lab.wait_for_replicas() == timeline


def kill(lab: Lab, random: Random, longest: float, variables: dict[str, Any]) -> bool:
    """Kill the playbook, and half of the time its running modules too. Returns False if it had already finished."""
    seconds = random.uniform(4, longest)
    if "restore_unfinished=resume" in lab.play("restore_postgresql", "--check", expect="any", **variables).failures:
        variables = {**variables, "restore_unfinished": "resume"}
    interrupted = lab.interrupt(seconds, "restore_postgresql", confirm_restore=lab.cluster, **variables)
    print(interrupted)
    if not interrupted.finished and random.random() < 0.5:
        for host in lab.hosts.values():
            host.run("pkill --signal KILL --full %s", MODULE)
    return not interrupted.finished


@pytest.mark.snapshot(POSTGRESQL)
def test_killed_restore_resumes(lab: Lab) -> None:
    random, kills = create_seeded_random(), 0
    # Kills must fall within a restore, whose duration depends on the machine.
    variables, started = create_target(lab), time.monotonic()
    restore(lab, **variables)
    duration = time.monotonic() - started
    while kills < KILLS:
        variables = create_target(lab)
        while kills < KILLS and kill(lab, random, duration, variables):
            kills += 1
        # After a resumed run has finished, another restore would hide its result.
        if kills == KILLS:
            assert resume(lab, **variables).returncode == 0
        assert_rows(lab, "before")
    assert lab.play("site").changes == {}


class LabCluster:
    """The lab as restore_model drives it."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.revoked: list[str] = []
        lab.sql("CREATE TABLE model (number int); SELECT pg_sleep(1)", "orderdb")

    def write(self, row: int) -> str:
        return self.lab.sql(f"DO 'BEGIN PERFORM pg_sleep(1); END'; INSERT INTO model VALUES ({row}); {NOW}", "orderdb")

    def failover(self) -> None:
        self.lab.hosts[stop_primary(self.lab)].check_output("systemctl start patroni")

    def backup(self) -> None:
        back_up(self.lab)

    def rotate(self) -> None:
        self.revoked.append(rotate_passwords(self.lab))

    def restore(self, target: str, *, probe: bool = True) -> bool:
        probes = [{"database": "orderdb", "query": f"select {probe}"}]
        done = resume(self.lab, restore_probes=probes, **self._target(target))
        assert done.returncode == 0 or "select False" in done.failures, done.failures
        return done.returncode == 0

    def kill(self, target: str, random: Random) -> bool:
        return kill(self.lab, random, 35, self._target(target))

    def back(self) -> Literal["rolled back", "not started", "too late"]:
        done = restore(self.lab, expect="any", restore_action="rollback")
        if "No restore is in progress" in done.failures:
            return "not started"
        assert done.returncode == 0 or "is already accepting connections" in done.failures, done.failures
        return "too late" if done.returncode else "rolled back"

    def observe(self) -> set[restore_model.Rows]:
        def rows() -> set[restore_model.Rows]:
            found = (
                self.lab.sql("SELECT number FROM model ORDER BY 1", "orderdb", host=host) for host in self.lab.hosts
            )
            return {tuple(map(int, text.split())) for text in found}

        self.lab.wait_for_replicas()
        assert_passwords(self.lab, *self.revoked[-1:])
        return eventually(rows, lambda found: len(found) == 1, 10)

    @staticmethod
    def _target(target: str) -> dict[str, Any]:
        return {"restore_type": "time" if target else "latest", "restore_target": target}


@pytest.mark.snapshot(POSTGRESQL)
def test_random_operations_match_the_model(lab: Lab, tmp_path: Path) -> None:
    """One sequence shows that real servers agree with the model. The unit tests run many more in the simulator."""
    lab = backups.retain_two_full_backups(lab, tmp_path)
    assert restore_model.run(LabCluster(lab), seed=88, steps=5) == ["write", "backup", "failover", "kill", "restore"]
