# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Verify the copy's schemas and rows and test the deferred DDL while the cluster is online."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from ...errors import OperationError
from ...host.files.content import read_text, replace_file
from .. import queries as common_queries
from ..host import UpgradeHost
from . import queries
from .old_server import publish_copy
from .replication_objects import ReplicationObjects
from .row_comparison import Table, compare_tables, list_tables
from .schema import SchemaDump, compute_schema_fingerprint, copy_roles
from .target_server import TargetServer

# Timeout for the copy to catch up with the old server.
CATCH_UP_SECONDS = 60.0


@dataclass(frozen=True)
class VerificationResult:
    """Verification results, saved on the primary host for the cutover.

    horizon: transaction ID from which schema changes invalidate the verification.
    tables: result of queries.TABLES_HASH for each database.
    follows: number of subscribed databases.
    last: DDL deferred until cutover, by database.
    busy: tables that changed during the comparison.
    values: statements that set the sequences, by database, captured after clients are disconnected.
    """

    horizon: str
    tables: Mapping[str, str]
    follows: int
    last: Mapping[str, str]
    busy: tuple[Table, ...]
    values: Mapping[str, str] = field(default_factory=dict)

    @staticmethod
    def read(host: UpgradeHost) -> VerificationResult:
        """Load the saved results. Raises OperationError, OSError."""
        text = read_text(host.paths.final_changes_file)
        if not text:
            raise OperationError(
                "The replicated data has not been verified yet", "Rerun the playbook to verify the data"
            )
        data = json.loads(text)
        busy = tuple(Table(item["database"], item["name"], tuple(item["columns"])) for item in data.pop("busy"))
        return VerificationResult(busy=busy, **data)

    def write(self, host: UpgradeHost) -> None:
        """Save the results. Raises OSError."""
        replace_file(host.paths.final_changes_file, json.dumps(asdict(self)), mode=0o600)


def verify_replicated_data(target: TargetServer, seconds: float, *, reverse: bool = False) -> None:
    """Compare schemas, then tables for up to `seconds`. With `reverse`, prepare to replicate back. Raises OperationError, OSError."""
    host, old, new = target.host, target.host.old, target.server
    horizon = old.query(queries.HORIZON)
    copy_roles(old, new)
    subscribed = new.query(queries.SUBSCRIBED, "template1")
    last, tables = {}, {}
    for database in old.query(common_queries.DATABASES):
        tables[database] = old.query(queries.TABLES_HASH, database)
        if host.state["schemas"].get(database) != compute_schema_fingerprint(old, database):
            raise OperationError(
                f"The schema of {database} has changed since it was copied", "Rerun the playbook to recopy the database"
            )
        last[database] = _dry_run_deferred_ddl(target, database) if database in subscribed else ""
    replication = ReplicationObjects(old, host.state["system"])

    def wait_for_catch_up() -> None:
        if not replication.wait_for_subscriber_flush(len(subscribed), CATCH_UP_SECONDS):
            raise OperationError(
                f"The new server did not catch up within {CATCH_UP_SECONDS:.0f} s",
                f"Check {target.log_path}, and rerun the playbook once replication has caught up",
            )

    wait_for_catch_up()
    busy = compare_tables(old, new, list_tables(old, last) if seconds else (), seconds, wait_for_catch_up)
    for database, statement in publish_copy(host, new, subscribed if reverse else []).items():
        last[database] += f"\n{statement}"
    # Checkpoint now to reduce the amount of data flushed during cutover.
    for server in (new, old):
        server.query("CHECKPOINT", "template1")
    VerificationResult(horizon, tables, len(subscribed), last, tuple(busy)).write(host)


def _dry_run_deferred_ddl(target: TargetServer, database: str) -> str:
    """Return the DDL deferred until cutover, after testing it in a rolled-back transaction."""
    old, new = target.host.old, target.server
    with target.host.open_temp_directory() as work:
        schema = SchemaDump(old, new, database, work)
        script = schema.render_sql(schema.list_restore_phases(old.query(queries.CONTENTS, database)["keys"]).last)
    new.restore_script(f"BEGIN; {script}\nROLLBACK;", database)
    return script
