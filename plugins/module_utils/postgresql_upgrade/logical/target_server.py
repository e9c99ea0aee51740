# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage the copy's servers: an initially empty cluster on the primary host and its physical standbys.

They run alongside the Patroni-managed servers on a separate port. After a reboot, the next playbook run restarts them.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from ansible.module_utils.common.yaml import yaml_load

from ...errors import OperationError
from ...host.files.content import read_text, replace_file
from ...host.files.privileges import run_as_directory_owner
from ...host.polling import wait_until
from ...postgresql import wal_directory
from .. import prerequisites, stages
from ..data_directory import begin_upgrade_record
from ..host import COPY_LOG, UpgradeHost
from ..server import initialize_cluster
from . import queries, settings
from .replication_objects import ReplicationObjects
from .schema import copy_roles

# Timeout for a standby to start streaming, assuming the primary still has the required WAL.
STREAM_SECONDS = 15
POLL_SECONDS = 0.1


@dataclass(frozen=True)
class TargetPrimary:
    """The address, temporary port, final port and system identifier of the copy's primary."""

    host: str
    target_port: int
    port: int
    system: str


class TargetServer:
    """The copy's server on one host. It listens on `port` until cutover."""

    def __init__(self, host: UpgradeHost, port: int) -> None:
        self.host = host
        self.server = replace(host.new, port=port)
        self.member: Mapping[str, Any] = yaml_load(read_text(host.paths.new_patroni_config)) or {}

    @property
    def log_path(self) -> str:
        """Path to the server log."""
        return os.path.join(self.server.data_dir, COPY_LOG)

    def read_log_errors(self) -> list[str]:
        """Return the errors in the server log, oldest first. Raises OSError."""
        with run_as_directory_owner(self.server.data_dir):
            return prerequisites.parse_restore_errors(read_text(self.log_path))

    def ensure_running(self) -> bool:
        """Start the server if necessary and return whether it was already running. Raises OperationError."""
        if self.server.is_running():
            return True
        wal_directory.repair_interrupted_move(self.server.data_dir)
        options = settings.build_server_settings(self.host.state, self.member, self.server.version)
        self.host.start_detached_server(self.server, options, self.log_path)
        return False

    def create_unless_reusable(self, plan: Mapping[str, Any], source: TargetPrimary | None) -> bool:
        """Create and start an empty copy, or a standby of source if given. Return whether anything changed.

        plan comes from planning.py. An existing copy is reused. Raises OperationError, OSError.
        """
        if self._is_existing_data_reusable(source):
            ran = self.ensure_running()
            if source is None or self._wait_for_streaming():
                return not ran
        self._reset_data_and_state(plan, primary=source is None)
        if source is None:
            self._initialize_primary()
        else:
            self._clone_primary(source)
        self.host.move_new_wal(f".{self.server.version}")
        self.ensure_running()
        if source is None:
            # Standbys need the replication role to connect.
            copy_roles(self.host.old, self.server)
        elif not self._wait_for_streaming():
            raise OperationError(
                f"The new replica is not streaming from {source.host}:{source.target_port} after {STREAM_SECONDS} s",
                f"See {self.log_path} for details",
            )
        # Save this last, so that an interrupted setup starts over.
        self.host.save_state(system=self.server.read_control_data()["Database system identifier"])
        return True

    def _is_existing_data_reusable(self, source: TargetPrimary | None) -> bool:
        """Return whether the existing data matches the requested role and system identifier."""
        state = self.host.state
        is_recorded = (
            stages.is_logical_upgrade(state) and stages.has_upgrade_record(state) and self.host.new.has_data_directory
        )
        system = source.system if source else state.get("system")
        return is_recorded and state["primary"] == (source is None) and bool(system) and state.get("system") == system

    def _reset_data_and_state(self, plan: Mapping[str, Any], *, primary: bool) -> None:
        """Remove any existing copy and reset the state. Raises OperationError, OSError."""
        host = self.host
        if host.new.has_data_directory:
            host.new.stop()
        if stages.is_logical_upgrade(host.state):
            # Slots may be left over from when this host was the primary.
            ReplicationObjects(host.old, host.state.get("system", "")).drop_slots()
        host.remove_new_data()
        needed = {name: plan[name] for name in ("carried", "base", "databases", "tables")}
        begin_upgrade_record(host, way=stages.LOGICAL, primary=primary, shares=False, **needed)

    def _initialize_primary(self) -> None:
        """Initialize an empty cluster matching the old one, with checksums enabled. Raises OperationError, OSError."""
        capacity = self.host.old.query(queries.CAPACITY)
        options = settings.build_locale_options(capacity["template"], capacity["encoding"])
        initialize_cluster(
            self.host.old.read_control_data(), self.host.new, self.host.state["base"], *options, "--data-checksums"
        )
        path = os.path.join(self.host.new.data_dir, "pg_hba.conf")
        with run_as_directory_owner(self.host.new.data_dir):
            replace_file(path, "\n".join([*settings.build_hba_rules(self.member), ""]), mode=0o600)

    def _clone_primary(self, source: TargetPrimary) -> None:
        """Clone the copy's primary while it is still nearly empty. Raises OperationError."""
        where = settings.build_primary_conninfo(self.member, source.host, (source.target_port, source.port))
        login = self.member["postgresql"]["authentication"]["replication"]
        options = ["--write-recovery-conf", "--checkpoint=fast", "--wal-method=stream", "--progress"]
        self.server.run_as_server_user(
            "pg_basebackup", f"--pgdata={self.server.data_dir}", f"--dbname={where}", *options,
            environment={"PGPASSWORD": login.get("password", "")}, progress="Cloning the new primary",
        )  # fmt: skip

    def _wait_for_streaming(self) -> bool:
        """Wait for the standby to start streaming. Return False on timeout."""
        query = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"
        return wait_until(lambda: self.server.query(query) == 1, STREAM_SECONDS, POLL_SECONDS)
