# SPDX-License-Identifier: Apache-2.0
"""Backup jobs: they wait for their time without a controller, and tell of themselves."""

from __future__ import annotations

import json
from typing import Any

from .conftest import Lab, eventually


def test_every_job_waits_for_its_next_run(lab: Lab) -> None:
    def waiting(jobs: list[dict[str, Any]]) -> bool:
        return all(job["scheduled"] and job["next"] for job in jobs)

    # A job that runs at this moment, as that of the metrics does every quarter of an hour, has its next run when it has ended.
    jobs = eventually(lambda: json.loads(lab.backup.check_output("holdfast-backup status")), waiting)
    assert {job["kind"] for job in jobs} >= {"pgbackrest", "logical", "valkey", "prune", "metrics"}
    assert waiting(jobs), jobs


def test_secrets_have_one_reader(lab: Lab) -> None:
    for path, user in (("/etc/holdfast/backup.json", "root"), ("/etc/ssl/holdfast/backup.pem", "holdfast-backup")):
        file = lab.backup.file(path)
        assert (file.user, oct(file.mode)) == (user, "0o600")
    assert "password" not in lab.backup.file("/etc/holdfast/backup-jobs.json").content_string


def test_a_dump_is_made_and_listed(lab: Lab) -> None:
    command = 'holdfast-backup run verify --kind logical --options \'{"databases": ["orderdb"], "parallel": 1}\''
    made = json.loads(lab.backup.check_output(command))["labels"]["logical"]
    found = json.loads(lab.backup.check_output("holdfast-backup catalogue --deep"))
    assert found["repositories"] == {"main": "", "local": ""}
    listed = {entry["label"]: entry for entry in found["backups"]}
    assert all(listed[label]["good"] for label in made)
    assert {listed[label]["kind"] for label in made} == {"full", "globals"}
    assert [finding for finding in found["findings"] if finding["severity"] == "critical"] == []


def test_a_job_that_cannot_run_says_why_in_one_line(lab: Lab) -> None:
    done = lab.backup.run('holdfast-backup run verify --kind logical --options \'{"databases": ["nowhere"]}\'')
    assert done.rc == 1
    assert done.stderr.startswith("holdfast-backup: there is no database nowhere; there are ")
    last = json.loads(lab.backup.check_output("cat /var/lib/holdfast/backup-jobs/verify.json"))
    assert (last["state"], last["ok"]) == ("failed", False)


# Lists the processes of a unit until it has ended: name, then real, effective and saved user.
WATCH = """
systemctl start "$1" & job=$!
while kill -0 $job 2>/dev/null; do ps -eo unit:50=,comm=,ruser:20=,euser:20=,suser:20= | grep "^$1 "; sleep 0.05; done
wait $job
"""


def test_jobs_and_their_servers_work_without_root(lab: Lab) -> None:
    seen: dict[str, set[tuple[str, ...]]] = {}
    for job in ("physical-diff", "logical", "valkey", "drill"):
        for line in lab.backup.check_output("sh -c %s - %s", WATCH, f"holdfast-backup-{job}.service").splitlines():
            words = line.split()
            seen.setdefault(words[1], set()).add(tuple(words[-3:]))
    assert ("postgres", "holdfast-backup", "holdfast-backup") in seen["python3"]
    assert seen["pgbackrest"] == seen["postgres"] == {("postgres",) * 3}
    # Each of these may have ended between two looks.
    own = {users for name in ("psql", "pg_dump", "valkey-server") for users in seen.get(name, ())}
    assert own - {("postgres",) * 3} == {("holdfast-backup",) * 3}
    owners = lab.backup.check_output("cd /var/lib/holdfast/backup && find logical valkey proofs -printf '%u\\n'")
    assert set(owners.split()) == {"holdfast-backup"}
    assert lab.backup.run("runuser -u postgres -- ls /var/lib/holdfast/backup/logical").rc != 0
    assert "holdfast_backup" in lab.backup.check_output(
        "runuser -u nobody -- cat /var/lib/prometheus/node-exporter/holdfast_backup.prom"
    )
