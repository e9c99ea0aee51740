# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0
"""Create a replica from the newest backup if that backup is on the primary's timeline.

Patroni calls this script (`create_replica_methods`) with --scope, --role, --datadir and --connstring. On exit status 1, Patroni falls
back to the next method, which clones the primary.

A restore calls it with --backup while the primary is still being restored; see module_utils/pgbackrest/replica_copy.py.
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
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import replica_copy, repository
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


def restore_backup(scope: str, data_dir: str, *options: str) -> None:
    """Run pgBackRest with additional options. Raises OperationError, OSError."""
    os.makedirs(data_dir, mode=0o700, exist_ok=True)
    command = ["pgbackrest", f"--stanza={scope}", f"--pg1-path={data_dir}", "--type=standby", *options]
    status, reported = run_with_progress(
        [*command, PGBACKREST_PROGRESS_OPTION, "restore"], "Copying data from a backup"
    )
    if status:
        raise OperationError(reported)


def create_replica(scope: str, data_dir: str, connstring: str) -> None:
    """Finish the copy that a restore has approved, or else restore the newest backup. Raises OperationError, OSError."""
    if approved := replica_copy.read_approval(data_dir):
        # pgBackRest writes this file last.
        if not os.path.exists(f"{data_dir}/global/pg_control"):
            restore_backup(scope, data_dir, *replica_copy.build_restore_options(*approved["backup"]))
        replica_copy.prepare_for_replay(data_dir, range(*approved["timelines"]))
    elif reason := find_backup_problem(scope, connstring):
        raise OperationError(reason)
    else:
        restore_backup(scope, data_dir)
    if wal_dir := read_json(SETTINGS)["wal_dir"]:
        wal_directory.create_wal_directory(data_dir, wal_dir)


def main() -> int:
    """Create the replica and return the exit status."""
    parser = argparse.ArgumentParser(prog="pgbackrest-replica", description="Create a replica from a backup.")
    for name in ("scope", "datadir"):
        parser.add_argument(f"--{name}", required=True)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--connstring")
    source.add_argument("--backup", nargs=2, metavar=("REPOSITORY", "LABEL"), help="only copy this backup")
    options, _others = parser.parse_known_args()
    try:
        if options.backup:
            restore_backup(options.scope, options.datadir, *replica_copy.build_restore_options(*options.backup))
        else:
            create_replica(options.scope, options.datadir, options.connstring)
    except (OperationError, OSError) as error:
        print(f"pgbackrest-replica: Cannot create the replica from a backup: {error}", file=sys.stderr)
        return 1
    return 0
