# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Upgrade steps that build the new data directory on each host. Each step can be safely interrupted and rerun."""

from __future__ import annotations

import base64
import os
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ..errors import OperationError
from ..host.files.privileges import run_as_directory_owner
from . import data_transfer, planning, stages
from .host import UpgradeHost, find_existing_parent
from .server import CLEAN_SHUTDOWN_STATES, initialize_cluster


def checkpoint_and_initdb(host: UpgradeHost, plan: Mapping[str, Any], *, lead: bool) -> None:
    """Run a checkpoint and, on the primary, initialize the new cluster in advance to reduce downtime. Raises OperationError, OSError."""
    begin_upgrade_record(host, primary=lead, **plan)
    if lead:
        _initialize_new_cluster(host)
    host.old.query("CHECKPOINT")
    host.save_state(reached=stages.PREPARED)


def begin_upgrade_record(host: UpgradeHost, **fields: Any) -> None:
    """Replace the record, and create the parent of the new data directory, which Patroni also uses. Raises OperationError, OSError."""
    host.state = {"old": str(host.old.version), "new": str(host.new.version), "kept": host.old.data_dir}
    host.save_state(reached=stages.PLANNED, **fields)
    directory = os.path.dirname(host.new.data_dir)
    if not os.path.isdir(directory):
        with run_as_directory_owner(find_existing_parent(directory)):
            os.makedirs(directory, mode=0o755)


def _initialize_new_cluster(host: UpgradeHost) -> None:
    host.remove_new_data()
    initialize_cluster(host.old.read_control_data(), host.new, host.state["base"])


def stop_member(host: UpgradeHost, position: str, timeout: float) -> None:
    """Stop Patroni and then PostgreSQL, which a paused Patroni leaves running. See stop_old_server(). Raises OperationError, OSError."""
    host.save_state(reached=stages.STOPPING)
    host.run_systemctl("stop")
    stop_old_server(host, position, timeout, disable=True)


def stop_old_server(host: UpgradeHost, position: str, timeout: float, *, disable: bool = False) -> None:
    """Stop the old server once Patroni no longer manages it. Raises OperationError, OSError.

    position: the primary's last checkpoint LSN. A replica waits up to `timeout` seconds to reach it.
    disable: whether to also disable the Patroni unit, so that a reboot does not start the old cluster.
    """
    # Connecting changes the effective user of all threads, so this cannot overlap with systemctl.
    if position and host.old.is_running():
        host.old.wait_for_replay_lsn(position, timeout)
    with ThreadPoolExecutor() as workers:
        disabled = workers.submit(host.run_systemctl, "disable") if disable else None
        host.old.stop()
        if disabled:
            disabled.result()
    control = host.old.read_control_data()
    if control["Database cluster state"] not in CLEAN_SHUTDOWN_STATES:
        raise OperationError(
            f"{host.old.data_dir} was not shut down cleanly",
            "Run the playbook with upgrade_action=rollback, then restart the upgrade",
        )
    last = control["Latest checkpoint location"]
    # This is the only way to detect a replica that missed WAL. Data built from its files would silently diverge.
    late = bool(position) and last != position
    host.save_state(reached=stages.STOPPED, late=late, position=last, old_system=control["Database system identifier"])


def upgrade_primary(host: UpgradeHost) -> None:
    """Upgrade the primary's data and archive the files replicas need. Raises OSError, or OperationError with pg_upgrade's diagnostics."""
    with host.open_temp_directory() as work:
        if host.state.get("begun"):
            # An interrupted pg_upgrade can leave running servers, a renamed control file and an incomplete new cluster.
            if host.new.has_data_directory:
                host.new.stop()
            host.restore_old_pg_control()
            host.old.recover_and_stop(work)
            _initialize_new_cluster(host)
        host.save_state(begun=True)
        host.move_old_wal_aside()
        planning.run_pg_upgrade(host.old, host.new, host.state["carried"], work, host.jobs)
    host.move_new_wal()
    host.fsync_new_data()
    control = host.new.read_control_data()
    data_transfer.archive_files_for_replicas(
        host.old.data_dir, host.new.data_dir, control["Latest checkpoint's REDO WAL file"], host.paths.catalog_archive
    )
    host.save_state(reached=stages.READY, system=control["Database system identifier"], shares=True)


def hard_link_replica_data(host: UpgradeHost, archive: str | None) -> None:
    """Build a replica's new data directory from its old files and the primary's Base64-encoded archive. Raises OSError.

    If that is not possible, Patroni clones the primary later. Without `archive`, the file must already be on the host.
    """
    if archive:
        data_transfer.save_archive_on_replica(host.paths.catalog_archive, base64.b64decode(archive))
    host.move_old_wal_aside()
    host.remove_new_data()
    if host.state["late"]:
        host.save_state(reached=stages.READY, shares=False)
        return
    try:
        data_transfer.build_replica_directory(host.paths.catalog_archive, host.old.data_dir, host.new.data_dir)
    except OperationError as error:
        host.save_state(reached=stages.READY, shares=False, late=True, reason=str(error))
        return
    host.move_new_wal()
    host.fsync_new_data()
    host.save_state(reached=stages.READY, shares=True)
