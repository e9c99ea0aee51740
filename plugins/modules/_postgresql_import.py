#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import a database from a running PostgreSQL server."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_import
short_description: Import a database from a running PostgreSQL server
author: The holdfast.persistence authors (@holdfast)
description:
  - Performs an action of C(import_postgresql.yml) on the primary, and returns a C(summary) for the operator.
  - Also returns the C(slots) that the replicas must have or drop.
options:
  action: {description: The action., type: str, choices: [copy, cutover, rollback, cleanup], default: copy}
  source: {description: The connection string of the source., type: str, required: true}
  source_ca: {description: The PEM certificate of the source's CA. It is saved in O(ca_dir)., type: str, default: ""}
  ca_dir: {description: The directory for that certificate., type: path, default: /etc/holdfast}
  is_primary: {description: Whether this member is the primary. The others only save the certificate., type: bool, default: true}
  database: {description: The target database. Defaults to the name of the source's., type: str, default: ""}
  roles: {description: The target's role for each role of the source., type: dict, default: {}}
  accept: {description: The obstacles to accept., type: list, elements: str, default: []}
  reverse: {description: Whether the cutover starts replicating changes back to the source., type: bool, default: false}
  reverse_hosts: {description: The addresses at which the source reaches the primary., type: list, elements: str, default: []}
  reverse_port: {description: The port at those addresses., type: int, default: 5000}
  patroni: {description: The connection options of the Patroni modules., type: dict, default: {}}
  auth_sql: {description: The SQL that creates PgBouncer's authentication function., type: str, default: ""}
  auth_databases: {description: The databases that need that function., type: list, elements: str, default: []}
  max_retained_wal: {description: The MiB of WAL that the source can keep., type: int, default: 10240}
  jobs: {description: The number of parallel processes. V(0) is one for each core., type: int, default: 0}
  stall_timeout: {description: The seconds for which the copy may make no progress., type: int, default: 600}
  data_dir: {description: The data directory., type: path, required: true}
  bin_dir: {description: The directory of the PostgreSQL programs., type: path, required: true}
  user: {description: The name of the system user and of the superuser., type: str, default: postgres}
  socket_dir: {description: The directory of the Unix socket., type: path, default: /var/run/postgresql}
  port: {description: The PostgreSQL port., type: int, default: 5432}
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import hashlib
import os
import tempfile
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.formatting import list_unaccepted_obstacles
from ..module_utils.host.files.content import read_text, replace_file
from ..module_utils.host.files.privileges import run_as_directory_owner
from ..module_utils.module_runner import run_module
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.postgresql.sql import quote_identifier
from ..module_utils.postgresql_import import cutover, planning, queries, records, replication, reverse, rollback
from ..module_utils.postgresql_import.database_copy import (
    DatabaseCopy,
    ImportOptions,
    has_database,
    name_import,
    plan_import,
)
from ..module_utils.postgresql_import.records import ImportRecord
from ..module_utils.postgresql_import.source import READ_ONLY, SourceServer, parse_source
from ..module_utils.postgresql_import.status import read_import_status
from ..module_utils.postgresql_upgrade.server import PostgresServer
from ..module_utils.postgresql_upgrade.step_runner import lock_directory

ARGUMENTS: dict[str, Any] = {
    "action": {"type": "str", "choices": ["copy", "cutover", "rollback", "cleanup"], "default": "copy"},
    "source": {"type": "str", "required": True, "no_log": True},
    "source_ca": {"type": "str", "default": ""},
    "ca_dir": {"type": "path", "default": "/etc/holdfast"},
    "is_primary": {"type": "bool", "default": True},
    "database": {"type": "str", "default": ""},
    "roles": {"type": "dict", "default": {}},
    "accept": {"type": "list", "elements": "str", "default": []},
    "reverse": {"type": "bool", "default": False},
    "reverse_hosts": {"type": "list", "elements": "str", "default": []},
    "reverse_port": {"type": "int", "default": 5000},
    "patroni": {"type": "dict", "default": {}},
    "auth_sql": {"type": "str", "default": ""},
    "auth_databases": {"type": "list", "elements": "str", "default": []},
    "max_retained_wal": {"type": "int", "default": 10240},
    "jobs": {"type": "int", "default": 0},
    "stall_timeout": {"type": "int", "default": 600},
    "data_dir": {"type": "path", "required": True},
    "bin_dir": {"type": "path", "required": True},
    "user": {"type": "str", "default": "postgres"},
    "socket_dir": {"type": "path", "default": "/var/run/postgresql"},
    "port": {"type": "int", "default": 5432},
}
CUT_OVER = (records.OPEN, records.DONE, records.RETURNING)


def parse_options(params: Mapping[str, Any], source_database: str) -> ImportOptions:
    """Return the options of the import. Raises PatroniError."""
    # The source has no CA of this cluster. With channel binding, the password verifies the server instead.
    address = {
        "host": ",".join(params["reverse_hosts"]),
        "port": str(params["reverse_port"]),
        "sslmode": "require",
        "channel_binding": "require",
    }
    defaults = {name: option.get("default") for name, option in build_argument_spec().items()}
    return ImportOptions(
        params["database"] or source_database,
        params["roles"],
        params["accept"],
        params["jobs"] or os.cpu_count() or 1,
        params["stall_timeout"],
        params["max_retained_wal"] << 20,
        params["reverse"],
        address,
        create_client({**defaults, **params["patroni"]}) if params["patroni"] else None,
    )


class ImportRun:
    """One action on one import. Each action returns whether it changed anything, and a summary. Raises OperationError, OSError."""

    def __init__(self, module: AnsibleModule, ca_file: str) -> None:
        params, self._module = module.params, module
        with run_as_directory_owner(params["data_dir"]):
            version = int(read_text(os.path.join(params["data_dir"], "PG_VERSION")))
        location = {name: params[name] for name in ("data_dir", "bin_dir", "user", "socket_dir", "port")}
        self.target = PostgresServer(version, **location)
        self._source = SourceServer.from_target(self.target, parse_source(params["source"], ca_file))
        self.options = parse_options(params, self._source.database)
        with self.target.client.connect() as postgres:
            if postgres.fetch_value("SELECT pg_is_in_recovery()"):
                raise OperationError(
                    "Nothing was changed. The leader is read-only",
                    "Promote the standby cluster, or rerun after the failover",
                )
            self._record = next(
                (one for one in records.read_records(postgres) if one.database == self.options.database), None
            )
        if self._record and self._record.source != self._source.address:
            raise OperationError(
                f"Nothing was changed. import_source is {self._source.address}, but {self._record.database} is being imported from"
                f" {self._record.source}",
                "Finish that import or roll it back",
            )
        if (
            self._record
            and self._record.phase in (records.RETURNING, records.ROLLING_BACK)
            and params["action"] != "rollback"
        ):
            raise OperationError(
                "Nothing was changed. A rollback is unfinished", "Rerun the playbook with import_action=rollback"
            )

    def _open(self, record: ImportRecord) -> DatabaseCopy:
        return DatabaseCopy(self._source, self.target, self.options, record, self._module.warn)

    def _describe(self) -> str:
        found = read_import_status(self.target.client)
        return "".join(f"{one.summary_line}." for one in found if one.record.database == self.options.database)

    def copy(self) -> tuple[bool, str]:
        """Start or resume the copy."""
        record, plan, check_mode = self._record, "", self._module.check_mode
        if record and record.phase not in records.BEFORE_CUTOVER:
            return False, self._describe()
        if record and "recopy" in self.options.accepted:
            if check_mode:
                return True, "The copy would be discarded, and the import would start over."
            rollback.roll_back(self._open(record))
            try:
                record, plan = plan_import(self._source, self.target, self.options)
            except OperationError as error:
                raise OperationError(
                    str(error).replace("Nothing was changed", "The earlier copy was discarded")
                ) from error
        elif record is None:
            record, plan = plan_import(self._source, self.target, self.options)
        if record.is_offline:
            return False, f"{plan} Nothing is copied before import_action=cutover.".strip()
        copy = self._open(record)
        if check_mode:
            if copy.is_subscribed:
                copy.require_usable()
            return record.phase != records.REPLICATING or bool(plan), plan or self._describe()
        is_new_limit = record.max_retained != self.options.max_retained
        if is_new_limit:
            copy.save(max_retained=self.options.max_retained)
        # An interrupted cutover may have left a slot that nothing reads.
        reverse.stop(copy)
        changed = replication.replicate(copy) or is_new_limit
        return changed, f"{plan} {self._describe()} To finish, run the playbook with import_action=cutover.".strip()

    def cutover(self) -> tuple[bool, str]:
        """Finish the copy if necessary, and cut over."""
        if self._record and self._record.phase == records.DONE:
            return False, self._describe()
        record, plan = (self._record, "") if self._record else plan_import(self._source, self.target, self.options)
        copy = self._open(record)
        if self._record and self.options.reverse and record.phase in records.BEFORE_CUTOVER:
            plan = check_reverse_replication(copy)
        if self._module.check_mode:
            if record.phase == records.REPLICATING:
                copy.require_usable()
            return True, f"{plan or self._describe()} The cutover would block all logins to the source database."
        params = self._module.params
        cutover.Cutover(copy, params["auth_sql"] if record.database in params["auth_databases"] else "").run()
        return True, (
            f"{plan} Imported and verified {record.database}. Writes were blocked for {copy.record.pause:.1f} s. The source rejects logins,"
            " and applications can now use this cluster. Run site.yml to apply the inventory's privileges. When you no longer need a"
            " rollback, run this playbook with import_action=cleanup."
        ).strip()

    def rollback(self) -> tuple[bool, str]:
        """Abort the import, or return to the source after the cutover."""
        if not (record := self._record):
            raise OperationError(f"Nothing was changed. There is no import of {self.options.database} to roll back")
        is_open = record.phase in CUT_OVER or bool(record.kept and not has_database(self.target, record.name))
        is_lossless = is_open and "writes" not in self.options.accepted
        if (
            is_lossless
            and record.phase != records.ROLLING_BACK
            and not (record.reverse_tables and record.phase != records.BLOCKING)
        ):
            raise OperationError(
                f"Nothing was changed. The source lacks whatever applications have written to {record.database} since the cutover",
                "To return to it anyway, add writes to import_accept",
            )
        if self._module.check_mode:
            return (
                True,
                f"The import from {record.source} would be ended, and applications would have to use the source.",
            )
        copy, summary = self._open(record), f"The import is rolled back. Applications must use {record.source}."
        if is_lossless and record.phase != records.ROLLING_BACK:
            rollback.return_writes(copy)
            summary += " It has every write, except to unlogged tables and those of extensions. Refresh its materialized views."
        kept = rollback.roll_back(copy)
        return True, summary + (kept and f" The copy is kept as {kept}.")

    def cleanup(self) -> tuple[bool, str]:
        """Delete the record of a finished import."""
        if not (record := self._record):
            return False, f"There is no import of {self.options.database} to clean up."
        if record.phase != records.DONE:
            raise OperationError(
                f"Nothing was changed. The import of {record.database} is not finished",
                "Finish it with import_action=cutover, or abort it with import_action=rollback",
            )
        kept = "" if self._module.check_mode else rollback.clean_up(self._open(record))
        alter = f"ALTER DATABASE {quote_identifier(self._source.database)}"
        return True, (
            f"The import from {record.source} is finished. To open the source again, run {alter} CONNECTION LIMIT"
            f" {record.connection_limit} and {alter} RESET {READ_ONLY} there."
        ) + (kept and f" The previous database is kept as {kept}.")


def check_reverse_replication(copy: DatabaseCopy) -> str:
    """Return what replicating back involves. Raises OperationError with the obstacles to it."""
    found = copy.source.query(queries.SOURCE), copy.target.query(queries.TARGET)
    if problems := list_unaccepted_obstacles(
        planning.find_reverse_obstacles(*found, is_offline=copy.record.is_offline), ()
    ):
        raise OperationError(" ".join(["Nothing was changed.", *problems]))
    return planning.REVERSE_NOTE


def list_slots(target: PostgresServer, database: str) -> list[dict[str, str]]:
    """Return the slot of an import's reverse replication, in the form of patroni_logical_slots. Raises SqlError."""
    with target.client.connect() as postgres:
        found = [one for one in records.read_records(postgres) if one.database == database]
    record = found[0] if found else ImportRecord(database, name_import(target, database), "")
    state = "present" if record.reverse_tables and record.phase == records.DONE else "absent"
    slot = {"name": f"{record.reverse_name}_slot", "database": database, "plugin": "pgoutput", "state": state}
    # A record without the slot needs no change, but one that was just deleted may have left copies of it.
    return [slot] if state == "present" or not found else []


def run(module: AnsibleModule) -> dict[str, Any]:
    """Perform the action, and return the module result. Raises OperationError, OSError."""
    params, summary, slots = module.params, "", []
    with contextlib.ExitStack() as stack:
        certificate, directory = params["source_ca"], params["ca_dir"]
        if module.check_mode and certificate:
            os.chmod(directory := stack.enter_context(tempfile.TemporaryDirectory()), 0o755)
        ca_file = certificate and os.path.join(
            directory, f"import-ca-{hashlib.sha256(certificate.encode()).hexdigest()[:8]}.crt"
        )
        if changed := bool(ca_file and not os.path.exists(ca_file)):
            replace_file(ca_file, certificate, mode=0o644)
        changed &= not module.check_mode
        if params["is_primary"]:
            if not module.check_mode:
                stack.enter_context(lock_directory(os.path.dirname(params["data_dir"])))
            has_acted, summary = getattr(started := ImportRun(module, ca_file), params["action"])()
            slots = list_slots(started.target, started.options.database)
            changed |= has_acted
    return {"changed": changed, "summary": summary, "slots": slots}


def main() -> None:
    """Run the module."""
    run_module(
        run,
        ARGUMENTS,
        {
            OperationError: "{error}",
            PatroniError: "{error}",
            OSError: "{error}. Fix the error, then rerun the playbook.",
        },
    )


if __name__ == "__main__":
    main()
