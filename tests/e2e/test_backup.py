# SPDX-License-Identifier: Apache-2.0
"""Backups of all engines: on demand, on a schedule, when they are killed, across failovers, and with a lost or full repository."""

from __future__ import annotations

import json
import os
import re
import shlex
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from support import backups
from support.backups import DIRECTORY, REPOSITORY, build_job_arguments, run_pgbackrest
from support.lab import Lab, eventually, parse_segment_number
from support.ledger import Ledger
from support.playbook import KILLS, create_seeded_random
from support.snapshots import POSTGRESQL

# How long the repository is unavailable or full, under load.
LOST_SECONDS = float(os.environ.get("HOLDFAST_LOST_SECONDS", "15"))
SCHEDULE = ("playbooks/_site/backup_schedule.yml", "--limit", "backup1")
UNIT = "test-backup"
# Prints the processes of a unit until it ends: name, then real, effective and saved user.
WATCH = """
systemctl start "$1" & job=$!
while kill -0 $job 2>/dev/null; do ps -eo unit:50=,comm=,ruser:20=,euser:20=,suser:20= | grep "^$1 "; sleep 0.1; done
wait $job
"""


@pytest.fixture
def stopped_schedule(lab: Lab) -> Iterator[None]:
    """Keep scheduled jobs from competing with a test that calls pgBackRest directly; a stanza allows one backup at a time."""
    lab.backup.check_output("systemctl stop 'holdfast-backup-*.timer' 'holdfast-backup-*.service'")
    yield
    lab.backup.check_output("cd /etc/systemd/system && systemctl start holdfast-backup-*.timer")


def physical_backups(lab: Lab) -> list[dict[str, Any]]:
    """Return the backups that pgBackRest lists, oldest first."""
    return list(json.loads(run_pgbackrest(lab, "--output=json --log-level-console=off info"))[0]["backup"])


def archived(lab: Lab) -> set[int]:
    """Return the sequence numbers of the complete WAL segments in the repository, on any timeline."""
    listed = json.loads(run_pgbackrest(lab, f"repo-ls --repo=1 --recurse --output=json archive/{lab.cluster}"))
    names = [path.rpartition("/")[2] for path in listed]
    return {parse_segment_number(name) for name in names if re.match("[0-9A-F]{24}-", name)}


def partial_directories(lab: Lab) -> list[str]:
    """Return the directories of unfinished backups."""
    return str(lab.backup.check_output(f"find {DIRECTORY} -mindepth 2 -maxdepth 2 -name '*.partial'")).split()


def labels(lab: Lab, engine: str) -> set[str]:
    """Return an engine's backups, and assert that every backup in the catalog is complete."""
    entries = backups.run(lab, "catalog", "--deep")["backups"]
    assert [entry for entry in entries if not entry["good"]] == []
    return {entry["label"] for entry in entries if entry["engine"] == engine}


@pytest.mark.e2e("backup", "status", seconds=25)
@pytest.mark.nondestructive
def test_playbook_backs_up_every_engine_as_one_set(lab: Lab) -> None:
    assert physical_backups(lab), "site.yml takes the first backup"
    before = {entry["label"] for entry in backups.run(lab, "catalog")["backups"]}
    lab.play("backup")
    catalog = backups.run(lab, "catalog", "--deep")
    created = [entry for entry in catalog["backups"] if entry["label"] not in before]
    newest = [entry for entry in created if entry["set"] == max(entry["set"] for entry in created)]
    assert {entry["engine"] for entry in newest} == {"postgresql", "logical", "valkey"}
    assert {entry["kind"] for entry in newest if entry["engine"] == "logical"} == {"full", "globals"}
    assert all(entry["good"] for entry in newest)
    assert catalog["repositories"] == {"main": "", "local": ""}
    assert [finding for finding in catalog["findings"] if finding["severity"] == "critical"] == []
    status = lab.play("status").stdout
    assert "BACKUPS  backup1" in status
    assert "PostgreSQL can be restored to any time from" in status
    assert "NOT SCHEDULED" not in status


@pytest.mark.e2e(seconds=5)
@pytest.mark.nondestructive
def test_failed_job_reports_one_error_and_records_it(lab: Lab) -> None:
    message = backups.run_expecting_error(lab, *build_job_arguments("logical", databases=["nowhere"]))
    assert "nowhere" in message
    assert len(message.splitlines()) == 1
    record = "/var/lib/holdfast/backup-jobs/test.json"
    last = json.loads(lab.backup.check_output(f"cat {record} && rm {record}"))
    assert (last["state"], last["ok"]) == ("failed", False)


@pytest.mark.e2e(seconds=25)
@pytest.mark.nondestructive
def test_scheduled_jobs_run_without_root(lab: Lab) -> None:
    seen: dict[str, set[tuple[str, ...]]] = {}
    for name in ("physical-diff", "logical", "valkey", "drill"):
        for line in lab.backup.check_output("sh -c %s - %s", WATCH, f"holdfast-backup-{name}.service").splitlines():
            words = line.split()
            seen.setdefault(words[1], set()).add(tuple(words[-3:]))
    assert ("postgres", "holdfast-backup", "holdfast-backup") in seen["python3"]
    assert seen["pgbackrest"] == seen["postgres"] == {("postgres",) * 3}
    # Any one of these can start and end between two samples.
    clients = {users for name in ("psql", "pg_dump", "valkey-server") for users in seen.get(name, ())}
    assert clients - {("postgres",) * 3} == {("holdfast-backup",) * 3}
    owners = lab.backup.check_output(f"cd {DIRECTORY} && find logical valkey proofs -printf '%u\\n'")
    assert set(owners.split()) == {"holdfast-backup"}
    assert lab.backup.run(f"runuser -u postgres -- ls {DIRECTORY}/logical").rc != 0
    assert "holdfast_backup" in lab.backup.check_output(
        "runuser -u nobody -- cat /var/lib/prometheus/node-exporter/holdfast_backup.prom"
    )


def switch_over(lab: Lab) -> None:
    """Promote another member, and wait until the others stream from it."""
    old = lab.leader()
    lab.hosts[old].check_output("patronictl -c /etc/patroni/config.yml switchover --force")
    lab.wait_for_replicas()
    assert lab.leader() != old


def assert_no_gap(lab: Lab) -> None:
    """Assert that the repository has every segment since the start of the oldest backup."""
    run_pgbackrest(lab, "check")
    numbers = archived(lab)
    # A promoted replica can archive an older segment again after it has expired.
    first = min(parse_segment_number(backup["archive"]["start"]) for backup in physical_backups(lab))
    assert set(range(first, max(numbers) + 1)) - numbers == set()


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.nondestructive
@pytest.mark.usefixtures("stopped_schedule")
def test_backups_come_from_a_standby_and_continue_after_a_switchover(lab: Lab) -> None:
    for kind in ("full", "diff", "incr"):
        if kind == "incr":
            lab.sql("SELECT pg_switch_wal()")
            switch_over(lab)
        output = run_pgbackrest(lab, f"--type={kind} --log-level-console=info backup")
        newest = physical_backups(lab)[-1]
        assert (newest["type"], newest["error"]) == (kind, False), output
        assert "wait for replay on the standby" in output
    assert_no_gap(lab)


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.nondestructive
@pytest.mark.usefixtures("stopped_schedule")
def test_switchover_during_a_backup_leaves_no_partial_backup(lab: Lab) -> None:
    def state() -> str:
        return str(lab.backup.run(f"systemctl is-active {UNIT}").stdout).strip()

    before, primary = physical_backups(lab), lab.leader()
    lab.backup.check_output(
        f"systemd-run --quiet --unit={UNIT} --uid=postgres "
        f"pgbackrest --stanza={lab.cluster} --type=full --process-max=1 --compress-level=9 backup"
    )
    # The database is small, so the backup is frozen once it has a session on the primary.
    session = "SELECT pid FROM pg_stat_activity WHERE application_name = 'pgBackRest [backup]'"
    assert eventually(lambda: lab.sql(session, host=primary), bool), "the backup never started"
    lab.backup.check_output(f"systemctl kill --signal=STOP {UNIT}")
    assert state() == "active"
    switch_over(lab)
    lab.backup.check_output(f"systemctl kill --signal=CONT {UNIT}")
    assert eventually(state, lambda found: found != "active", 120) == "failed"
    lab.backup.check_output(f"systemctl reset-failed {UNIT}")
    assert physical_backups(lab) == before
    run_pgbackrest(lab, "--type=incr backup")
    assert_no_gap(lab)


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.parametrize("during", [False, True], ids=["between backups", "during a backup"])
@pytest.mark.shared
def test_backup_job_follows_a_failover(lab: Lab, during: bool) -> None:
    def timeline() -> int:
        running = [m["TL"] for m in lab.members() if (m["Role"], m["State"]) == ("Leader", "running")]
        return int(running[0] or 0) if running else 0

    full = build_job_arguments("pgbackrest", type="full")
    before, primary = timeline(), lab.hosts[lab.leader()]
    if during:
        lab.backup.check_output(f"systemd-run --quiet --unit={UNIT} holdfast-backup {shlex.join(full)}")
        time.sleep(2)  # Long enough for the job to reach the primary, and too short for it to finish.
    primary.check_output("systemctl kill --signal=KILL patroni.service")
    assert eventually(timeline, lambda found: found > before, 120) > before
    assert eventually(lambda: lab.backup.run(f"systemctl is-active {UNIT}").rc, bool, 240), "the backup hangs"
    (label,) = backups.run(lab, *full)["labels"]["postgresql"]
    run_pgbackrest(lab, "check")
    assert label in labels(lab, "postgresql")
    lab.backup.run(f"systemctl reset-failed {UNIT}")
    lab.fault_targets().await_health(180)


def kill_after(lab: Lab, seconds: float, *arguments: str) -> None:
    """Start holdfast-backup, and kill all of its processes after some seconds."""
    lab.backup.check_output(f"systemd-run --quiet --collect --unit={UNIT} holdfast-backup {shlex.join(arguments)}")
    time.sleep(seconds)  # The moment of the kill is the test's input.
    lab.backup.run(f"systemctl kill --signal=KILL {UNIT}; systemctl stop {UNIT}")


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.parametrize(
    ("engine", "arguments"),
    [
        ("logical", build_job_arguments("logical", sections=["full", "globals"])),
        ("postgresql", build_job_arguments("pgbackrest", type="full")),
    ],
    ids=["logical", "pgbackrest"],
)
@pytest.mark.shared
def test_killed_backups_are_not_listed(lab: Lab, engine: str, arguments: tuple[str, ...]) -> None:
    random, started = create_seeded_random(), time.monotonic()
    backups.run(lab, *arguments)
    duration = time.monotonic() - started
    for _kill in range(KILLS):
        kill_after(lab, random.uniform(0.1, duration), *arguments)
        assert labels(lab, engine)
    assert set(backups.run(lab, *arguments)["labels"][engine]) <= labels(lab, engine)
    assert partial_directories(lab) == []


@pytest.mark.snapshot(POSTGRESQL)
def test_killed_prunes_delete_only_expired_backups(lab: Lab) -> None:
    random, dump = create_seeded_random(), build_job_arguments("logical", sections=["globals"])
    for _backup in range(5):
        backups.run(lab, *dump)
    expired = {entry["label"] for entry in backups.run(lab, "prune", "--dry-run")["logical"]}
    retained = labels(lab, "logical") - expired
    assert len(expired) >= 4
    for _kill in range(KILLS):
        kill_after(lab, random.uniform(0.2, 1.5), "prune")
        assert retained <= labels(lab, "logical")
    backups.run(lab, "prune")
    assert labels(lab, "logical") == retained
    assert expired <= {event["label"] for event in backups.run(lab, "deletions")}
    backups.run(lab, *dump)
    assert partial_directories(lab) == []


def assert_archive_catches_up(lab: Lab, repair: Callable[[], object]) -> None:
    """Assert that clients are served and check.yml reports the problem, and that no WAL is missing after the repair."""

    def last_archived() -> int:
        return parse_segment_number(lab.sql("SELECT last_archived_wal FROM pg_stat_archiver"))

    def reported() -> bool:
        done = lab.play("check", expect="any")
        return done.returncode == 2 and bool(re.search(r"^CRITICAL.*\[archiving\]", done.stdout, re.MULTILINE))

    # Random text, so that the segments do not compress well.
    segment = (
        "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_logical_emit_message("
        "false, 'test', (SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 300000)));"
    )
    first = parse_segment_number(lab.sql("SELECT pg_walfile_name(pg_current_wal_lsn())"))
    with Ledger.pooled(lab, prepared=True, pause=0.2) as ledger:
        lab.sql(segment * 4)
        time.sleep(LOST_SECONDS)  # The length of the outage is the test's input.
        assert eventually(reported, bool, 90)
        repair()
        last = parse_segment_number(lab.sql(segment))
        assert eventually(last_archived, lambda number: number >= last, 600) >= last
    assert ledger.errors == []
    assert ledger.lost() == []
    assert set(range(first, last + 1)) - archived(lab) == set()
    run_pgbackrest(lab, "check")
    backups.run(lab, "now", "--engines", "postgresql", "--type", "incr")


def limit_space(lab: Lab, directory: str, mebibytes: int) -> None:
    """Move a directory of the backup host to a file system with this much free space."""
    used = int(lab.backup.check_output(f"du -sm {directory}").split()[0])
    lab.backup.check_output(
        "systemctl stop pgbackrest-server && mkdir /srv/small"
        f" && mount -t tmpfs -o size={used + mebibytes}m tmpfs /srv/small && cp -a {directory}/. /srv/small/"
        f" && mount --bind /srv/small {directory} && systemctl start pgbackrest-server"
    )


def add_space(lab: Lab, mebibytes: int = 2048) -> None:
    """Enlarge the file system of limit_space."""
    size = int(lab.backup.check_output("df -m --output=size /srv/small").split()[-1])
    lab.backup.check_output(f"mount -o remount,size={size + mebibytes}m /srv/small")


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.shared
def test_archive_catches_up_after_the_repository_was_unavailable(lab: Lab) -> None:
    lab.backup.check_output("systemctl stop pgbackrest-server")
    assert_archive_catches_up(lab, lambda: lab.backup.check_output("systemctl start pgbackrest-server"))


@pytest.mark.snapshot(POSTGRESQL)
def test_archive_catches_up_after_the_repository_was_full(lab: Lab) -> None:
    limit_space(lab, REPOSITORY, 2)
    assert "free" in backups.run_expecting_error(lab, "now", "--engines", "postgresql", "--type", "full")
    assert_archive_catches_up(lab, lambda: add_space(lab))


@pytest.mark.snapshot(POSTGRESQL)
def test_dump_to_a_full_disk_fails_and_leaves_nothing(lab: Lab) -> None:
    dump = build_job_arguments("logical", databases=["orderdb"], sections=["full"])
    # The estimate of the space comes from the previous dump, which does not include the large object.
    backups.run(lab, *dump)
    lab.hosts[lab.leader()].check_output("head -c 120M /dev/urandom > /var/lib/postgresql/random")
    lab.sql("SELECT lo_import('/var/lib/postgresql/random')", "orderdb")
    before = labels(lab, "logical")
    limit_space(lab, DIRECTORY, 30)
    for extra, message in ((0, "Nothing was started"), (65, "failed on every member")):
        add_space(lab, extra)
        assert message in backups.run_expecting_error(lab, *dump)
        assert partial_directories(lab) == []
        assert labels(lab, "logical") == before
    add_space(lab)
    backups.run(lab, *dump)


@pytest.mark.snapshot(POSTGRESQL)
@pytest.mark.nondestructive
def test_schedule_is_validated_and_then_replaced(lab: Lab) -> None:
    def timers() -> set[str]:
        return {entry["name"] for entry in backups.run(lab, "status")}

    before = timers()
    extra = {"name": "extra", "kind": "logical", "calendar": "Sun 03:00"}
    for jobs, message in (
        ([{**extra, "calendar": "every night"}], "not a valid calendar expression"),
        ([extra, extra], "duplicate job name extra"),
        ([{**extra, "options": {"sections": ["half"]}}], "half"),
    ):
        assert message in lab.play(*SCHEDULE, expect="failure", backup_jobs=jobs).failures
        assert timers() == before
    assert lab.play(*SCHEDULE, "--check", backup_jobs=[extra]).changes == {"backup1": 1}
    assert timers() == before
    lab.play(*SCHEDULE, backup_jobs=[extra])
    # docs/backup_schedule.md lists the jobs that are added to every schedule.
    assert timers() == {"extra", "names", "snapshot"}
    assert "holdfast-backup-physical" not in lab.backup.check_output("ls /etc/systemd/system")
    lab.play(*SCHEDULE)
    assert timers() == before
    assert lab.play(*SCHEDULE).changes == {}


def critical_rules(lab: Lab) -> set[str]:
    """Return the critical findings of the backup host."""
    return {finding["rule"] for finding in backups.run(lab, "catalog")["findings"] if finding["severity"] == "critical"}


@pytest.mark.snapshot(POSTGRESQL)
def test_missing_backup_and_missing_wal_are_reported(lab: Lab) -> None:
    switch = "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_logical_emit_message(false, 'test', '')"
    segment = lab.sql(switch)
    run_pgbackrest(lab, "check")
    lab.backup.check_output(f"find {REPOSITORY}/archive -name '{segment}-*' -delete")
    assert critical_rules(lab) == {"backup_archive_gap"}
    assert "accept the data loss" in lab.play("restore_postgresql", "--check", expect="failure").failures
    lab.backup.check_output(f"rm -r {REPOSITORY}/*")
    run_pgbackrest(lab, "stanza-create")
    assert "[backup_missing]" in lab.play("check", expect="failure").stdout
    assert lab.play(*SCHEDULE).changes == {"backup1": 1}
    assert critical_rules(lab) == set()


@pytest.mark.snapshot(POSTGRESQL)
def test_last_backup_without_checksum_errors_is_kept(lab: Lab, tmp_path: Path) -> None:
    lab = backups.retain_two_full_backups(lab, tmp_path)
    (clean,) = (backup["label"] for backup in physical_backups(lab))
    path = lab.sql("CREATE TABLE damaged AS SELECT 1 AS number; SELECT pg_relation_filepath('damaged')", "orderdb")
    lab.sql("VACUUM FREEZE damaged; CHECKPOINT", "orderdb")
    lab.wait_for_replicas()
    for name, host in lab.hosts.items():
        lab.sql("CHECKPOINT", host=name)
        host.check_output(f"echo x | dd of=/var/lib/postgresql/17/lab/{path} bs=1 seek=4000 conv=notrunc")
    for _backup in range(3):
        assert "page checksum errors" in backups.run_expecting_error(
            lab, *build_job_arguments("pgbackrest", type="full")
        )
    assert [backup["error"] for backup in physical_backups(lab)] == [False, True, True]
    assert physical_backups(lab)[0]["label"] == clean
    assert critical_rules(lab) == {"backup_checksum_errors"}


@pytest.mark.snapshot(POSTGRESQL)
def test_failing_repository_does_not_stop_the_next_one(lab: Lab) -> None:
    second = {"name": "second", "type": "host", "path": "/srv/second", "encrypt": False}
    repositories = [{"name": "main", "type": "host"}, second]
    for tier in ("pgbackrest", "archiving", "backup_schedule"):
        lab.play(f"_site/{tier}", pgbackrest_repositories=repositories)
    before = len(physical_backups(lab))
    lab.backup.check_output(f"chmod 500 {REPOSITORY}/backup/{lab.cluster}")
    assert "repository main" in backups.run_expecting_error(lab, *build_job_arguments("pgbackrest", type="diff"))
    after = physical_backups(lab)
    assert (len(after), after[-1]["database"]["repo-key"]) == (before + 1, 2)
