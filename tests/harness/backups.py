# SPDX-License-Identifier: Apache-2.0
"""The backup programs of the lab's backup host."""

from __future__ import annotations

import json
import shlex
from typing import Any

from harness.lab import Lab

DIRECTORY = "/var/lib/holdfast/backup"
REPOSITORY = "/var/lib/pgbackrest"


def job(kind: str, **options: Any) -> tuple[str, ...]:
    """Return the arguments that run a job which is not in the schedule."""
    return ("run", "test", "--kind", kind, "--options", json.dumps(options))


def run(lab: Lab, *arguments: str) -> Any:
    """Run holdfast-backup and return its JSON output."""
    return json.loads(lab.backup.check_output(shlex.join(("holdfast-backup", *arguments))))


def error(lab: Lab, *arguments: str) -> str:
    """Run holdfast-backup, assert that it fails without a traceback, and return its message."""
    done = lab.backup.run(shlex.join(("holdfast-backup", *arguments)))
    assert done.rc == 1, done.stdout + done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return str(done.stderr)


def pgbackrest(lab: Lab, arguments: str) -> str:
    """Run pgBackRest for the lab's stanza and return its output."""
    return str(lab.backup.check_output(f"runuser -u postgres -- pgbackrest --stanza={lab.cluster} {arguments}"))
