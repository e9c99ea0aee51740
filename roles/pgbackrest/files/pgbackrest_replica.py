# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0
"""Create a replica from the newest backup if that backup is on the primary's timeline.

Patroni calls this script (`create_replica_methods`) with --scope, --role, --datadir and --connstring. On exit status 1, Patroni falls
back to the next method, which clones the primary.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.estimate import (
    PGBACKREST_PROGRESS_OPTION,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.output_tracker import run_with_progress
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import repository
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import wal_directory
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import SqlClient

SETTINGS = "/etc/holdfast/pgbackrest-replica.json"
INFO_SECONDS = 60


def query_primary_identity(connstring: str) -> tuple[int, int]:
    """Return the primary's system identifier and timeline. Raises OperationError."""
    # Patroni's connection string also has the TLS options. A physical replication connection has no database to inherit settings from.
    parameters = {"dsn": connstring, "replication": "true", **dict.fromkeys(("host", "port", "user", "dbname"))}
    with SqlClient(parameters=parameters, settings=None).connect() as connection:
        ((system, timeline, *_position),) = connection.fetch_rows("IDENTIFY_SYSTEM")
    return int(system), int(timeline)


def find_backup_problem(scope: str, connstring: str) -> str:
    """Return the reason the newest backup cannot be used, or an empty string."""
    try:
        identity = query_primary_identity(connstring)
        reported = subprocess.run(
            ["pgbackrest", f"--stanza={scope}", "--log-level-console=off", "--output=json", "info"],
            capture_output=True,
            text=True,
            check=True,
            timeout=INFO_SECONDS,
        )
        return repository.explain_unusable_backup(repository.parse_pgbackrest_info(reported.stdout, scope), *identity)
    except (OSError, subprocess.SubprocessError, OperationError) as error:
        return str(error).strip()


def main() -> int:
    """Create the replica and return the exit status."""
    parser = argparse.ArgumentParser(prog="pgbackrest-replica", description="Create a replica from the newest backup.")
    for name in ("scope", "datadir", "connstring"):
        parser.add_argument(f"--{name}", required=True)
    options, _others = parser.parse_known_args()
    reason = find_backup_problem(options.scope, options.connstring)
    if reason:
        print(f"pgbackrest-replica: Cannot create the replica from a backup: {reason}", file=sys.stderr)
        return 1
    os.makedirs(options.datadir, mode=0o700, exist_ok=True)
    command = [
        "pgbackrest",
        f"--stanza={options.scope}",
        f"--pg1-path={options.datadir}",
        "--type=standby",
        PGBACKREST_PROGRESS_OPTION,
        "restore",
    ]
    status, reported = run_with_progress(command, "Copying data from the newest backup")
    if status:
        print(reported, file=sys.stderr)
        return 1
    wal_dir = read_json(SETTINGS)["wal_dir"]
    try:
        if wal_dir:
            wal_directory.create_wal_directory(options.datadir, wal_dir)
    except (OperationError, OSError) as error:
        print(f"pgbackrest-replica: Cannot set up the WAL directory: {error}", file=sys.stderr)
        return 1
    return 0
