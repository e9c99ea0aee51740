# SPDX-License-Identifier: Apache-2.0
"""Backup jobs: they wait for their time without a controller, and tell of themselves."""

from __future__ import annotations

import json
from typing import Any

from support.lab import Lab, eventually


def test_every_job_waits_for_its_next_run(lab: Lab) -> None:
    def waiting(jobs: list[dict[str, Any]]) -> bool:
        return all(job["scheduled"] and job["next"] for job in jobs)

    # A job that runs at this moment, as that of the metrics does every quarter of an hour, has its next run when it has ended.
    jobs = eventually(lambda: json.loads(lab.backup.check_output("holdfast-backup status")), waiting)
    assert {job["kind"] for job in jobs} >= {"pgbackrest", "logical", "valkey", "prune", "metrics"}
    assert waiting(jobs), jobs


def test_secrets_are_readable_only_by_their_owner(lab: Lab) -> None:
    for path, user in (("/etc/holdfast/backup.json", "root"), ("/etc/ssl/holdfast/backup.pem", "holdfast-backup")):
        file = lab.backup.file(path)
        assert (file.user, oct(file.mode)) == (user, "0o600")
    assert "password" not in lab.backup.file("/etc/holdfast/backup-jobs.json").content_string
