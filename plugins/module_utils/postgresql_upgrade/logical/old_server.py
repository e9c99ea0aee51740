# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Keep the old version's data current after the cutover, on the host that was its primary.

The old server runs there without Patroni, on the copy's former port and without a network address. The host's state has `reverse`: for
each database, the `name` of its replication, which is empty if it has no tables, and the `tables` hash of the new server.
A rollback sets `returning` while clients may be blocked, and `drained` once the old server has every write.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ansible.module_utils.common.yaml import yaml_load

from ...errors import OperationError
from ...host.files.content import read_text, replace_file
from ...host.files.privileges import run_as_directory_owner
from ...patroni.config import UPGRADE_REVERSE_PREFIX
from .. import cutover
from .. import queries as common_queries
from ..host import UpgradeHost
from ..server import PostgresServer
from . import queries
from .reverse import ReverseReplication, open_reader

LOG = "reverse.log"
REMEDY = "To roll back anyway and lose what is missing, use -e upgrade_accept=writes"


def publish_copy(host: UpgradeHost, copy: PostgresServer, databases: list[str]) -> dict[str, str]:
    """Prepare to replicate these databases back, and no others. Return the statement that activates each. Raises OperationError."""
    unpublish_all(copy)
    state, statements = {}, {}
    for database in copy.query(common_queries.DATABASES, "template1") if databases else ():
        number = copy.query("SELECT oid FROM pg_database WHERE datname = current_database()", database)
        name = f"{UPGRADE_REVERSE_PREFIX}{number}" if database in databases else ""
        if name:
            (replication := ReverseReplication(name, copy, database, host.old, database, REMEDY)).publish()
            statements[database] = replication.activation_sql
        state[database] = {"name": name, "tables": copy.query(queries.COLUMNS_HASH, database)}
    host.save_state(reverse=state)
    return statements


def unpublish_all(new: PostgresServer) -> None:
    """Remove the reverse replication's publications and roles from the new version's primary. Raises OperationError."""
    for database in new.query(common_queries.DATABASES, "template1"):
        own = f"SELECT pubname FROM pg_publication WHERE pubname ~ '^{UPGRADE_REVERSE_PREFIX}\\d+$'"
        for name in new.client.fetch_column(own, database):
            ReverseReplication(name, new, database, new, database, REMEDY).unpublish()


class OldServer:
    """The old server after the cutover. It listens on `port`. Methods raise OperationError and OSError."""

    def __init__(self, host: UpgradeHost, port: int) -> None:
        self._host, self._server = host, replace(host.old, port=port)

    def _list_replications(self) -> Iterator[tuple[ReverseReplication, str]]:
        for database, one in self._host.state["reverse"].items():
            yield (
                ReverseReplication(one["name"], self._host.new, database, self._server, database, REMEDY),
                one["tables"],
            )

    def _read_hba_rules(self) -> list[str]:
        return list(yaml_load(read_text(self._host.paths.patroni_config))["postgresql"]["pg_hba"])

    def _ensure_running(self) -> None:
        host, server = self._host, self._server
        host.restore_old_pg_control()
        if server.is_running():
            return
        # The cutover has left rules that reject everyone.
        with run_as_directory_owner(server.data_dir):
            rules = [line for line in self._read_hba_rules() if line.startswith("local ")]
            replace_file(os.path.join(server.data_dir, "pg_hba.conf"), "\n".join([*rules, ""]), mode=0o600)
        workers = sum(bool(one["name"]) for one in host.state["reverse"].values())
        settings = {
            # The host's memory is sized for one server.
            "shared_buffers": "256MB",
            "huge_pages": "off",
            "max_logical_replication_workers": str(workers),
            "max_worker_processes": str(max(int(host.state["carried"]["max_worker_processes"]), workers + 1)),
        }
        host.start_detached_server(server, settings, os.path.join(server.data_dir, LOG))

    def start_replication(self, address: Mapping[str, str]) -> None:
        """Start the server, and subscribe it to the new version. address has libpq's parameters for that."""
        self._ensure_running()
        # Their consumers are gone, so they would keep all new WAL.
        self._server.query("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
        for replication, _tables in self._list_replications():
            if replication.name:
                replication.subscribe(address)
                replication.start()

    def compare(self, address: Mapping[str, str], timeout: float) -> None:
        """Verify that the old server has every row, while the new one is in use. The replication is started if it is not running."""
        self._reopen_new_server()
        self._require_same_databases()
        self.start_replication(address)
        for replication, tables in self._list_replications():
            replication.require_same_tables(tables)
            if replication.name:
                with open_reader(self._server, replication.database) as reader:
                    replication.compare(reader, timeout)
        self._host.save_state(returning=True)

    def _reopen_new_server(self) -> None:
        if self._host.state.get("returning"):
            cutover.apply_hba_rules(self._host.new, self._read_hba_rules())
            self._host.save_state(returning=False)

    def _require_same_databases(self) -> None:
        if self._host.new.query("SELECT pg_is_in_recovery()"):
            raise OperationError("The primary has changed", "Switch over to this host, then rerun the playbook")
        if names := sorted({*self._host.new.query(common_queries.DATABASES)} ^ self._host.state["reverse"].keys()):
            raise OperationError(f"The databases {', '.join(names)} were created or dropped after the cutover", REMEDY)

    def drain(self) -> None:
        """Block the clients, and wait for the last changes. Patroni must be paused. After a failure, clients can connect again."""
        try:
            cutover.block_clients(self._host.new, self._host.paths.patroni_config)
            self._require_same_databases()
            for replication, tables in self._list_replications():
                replication.drain(tables, has_tables=bool(replication.name))
        except BaseException:
            self._reopen_new_server()
            raise
        self._host.save_state(rolling_back=True, drained=True)
        # Patroni would let the clients in again with its next reload.
        self._host.run_systemctl("disable", "--now")
        self._host.new.stop()
        self._host.save_state(final_position=self._read_new_position())

    def _read_new_position(self) -> str:
        return (
            "running"
            if self._host.new.is_running()
            else self._host.new.read_control_data()["Latest checkpoint location"]
        )

    def detach(self, *, accepts_loss: bool) -> None:
        """End the replication and stop the server, so that Patroni can take it over."""
        host = self._host
        if not accepts_loss and host.state.get("final_position", position := self._read_new_position()) != position:
            raise OperationError("The new version was started again after the rollback had stopped it", REMEDY)
        # If the old server cannot start, the new one must stay usable.
        self._ensure_running()
        host.save_state(rolling_back=True)
        databases = host.new.query(common_queries.DATABASES) if host.new.is_running() else ()
        for replication, _tables in self._list_replications():
            replication.unsubscribe()
            if replication.database in databases:
                replication.copy_sequences()
        self._server.stop()
        with run_as_directory_owner(self._server.data_dir), contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(self._server.data_dir, LOG))
        host.save_state(reverse={})
