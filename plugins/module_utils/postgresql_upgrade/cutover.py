# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Upgrade steps from the first start of the new version through cleanup or rollback."""

from __future__ import annotations

import contextlib
import math
import os
import shutil
from collections.abc import Collection, Sequence

from ansible.module_utils.common.yaml import yaml_dump, yaml_load

from ..errors import OperationError
from ..host.files.content import read_text, replace_file
from ..host.files.privileges import run_as_directory_owner
from ..host.polling import Deadline, poll
from ..patroni import ha_loop
from ..patroni.agent import connect_to_etcd_keyspace, create_patroni_client
from ..postgresql import wal_directory
from . import patroni_handover, stages
from .host import UpgradeHost
from .server import POLL_SECONDS, PostgresServer

ETCD_SECONDS = 5.0
# Approximate duration of a Patroni HA cycle.
WAKE_SECONDS = 0.5
# Number of consecutive polls that must find no clients. Together they outlast a login, during which a client is not listed yet.
QUIET_POLLS = 4
QUIET_POLL_SECONDS = 0.03


def start_new_version(host: UpgradeHost, *, lead: bool) -> None:
    """Start Patroni on the new data. If lead is true, clients are blocked. Raises OperationError, OSError, EtcdError."""
    if not stages.has_reached_stage(host.state, stages.STARTED):
        if stages.is_logical_upgrade(host.state):
            if not stages.has_reached_stage(host.state, stages.STOPPED):
                # An interrupted run did not stop the old server, so it may be missing WAL.
                host.run_systemctl("disable", "--now")
                host.old.stop()
                host.save_state(late=True)
            host.stop_target_and_move_wal()
        point_patroni_at_new_data(host, lead=lead)
    # Start first, so that Patroni's startup overlaps the one-second systemd reload triggered by enable.
    host.run_systemctl("start")
    host.run_systemctl("enable")
    host.save_state(reached=stages.RUNNING)


def point_patroni_at_new_data(host: UpgradeHost, *, lead: bool) -> None:
    """Configure Patroni to use the new data directory on its next start. Raises OperationError, OSError, EtcdError.

    If lead is true, also update etcd and block client connections. Replicas are read-only and need no such block.
    """
    if not os.path.exists(host.paths.old_patroni_config):
        replace_file(host.paths.old_patroni_config, read_text(host.paths.patroni_config), mode=0o600)
    text = read_text(host.paths.new_patroni_config)
    config = yaml_load(text)
    _replace_patroni_config(host, yaml_dump(patroni_handover.add_client_reject_rules(config)) if lead else text)
    # A server started on the old data would modify shared files, and pgBackRest would select the old cluster's archive.
    host.disable_old_pg_control()
    if lead:
        patroni_handover.replace_dcs_system_id(
            connect_to_etcd_keyspace(config, ETCD_SECONDS),
            host.state["system"],
            config,
            # Reverse replication needs the same settings.
            logical=stages.is_logical_upgrade(host.state) and not host.state.get("reverse"),
        )
    host.save_state(reached=stages.STARTED)


def wait_until_primary(server: PostgresServer, seconds: float) -> None:
    """Wait until the server accepts writes. Raises OperationError."""
    # There is no notification for promotion, so poll.
    for _attempt in poll(seconds, POLL_SECONDS):
        # The server refuses connections during startup.
        with contextlib.suppress(OperationError):
            if not server.query("SELECT pg_is_in_recovery()"):
                return
    raise OperationError(
        f"PostgreSQL {server.version} did not become primary within {seconds:.0f} s",
        "Check the Patroni journal",
    )


def wait_for_replica(host: UpgradeHost, replica: str, seconds: float) -> None:
    """Wait for a replica of this kind: `streaming`, `synchronous` or `none`. Raises OperationError, PatroniError.

    Patroni checks replicas only once per HA cycle, so wake it up to reduce downtime.
    """
    if replica == "none":
        return
    config, synchronous = yaml_load(read_text(host.paths.patroni_config)), replica == "synchronous"
    patroni = create_patroni_client(config, ETCD_SECONDS)
    call = ha_loop.build_noop_patch(patroni.get("/config"))
    states = "'sync', 'quorum'" if synchronous else "'async', 'potential', 'sync', 'quorum'"
    query = f"SELECT count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state IN ({states})"
    deadline = Deadline(seconds)
    while not host.new.query(query):
        ha_loop.trigger_ha_loops([patroni], call)
        if not deadline.wait_to_retry(WAKE_SECONDS):
            kind = "synchronous replica" if synchronous else "replica"
            raise OperationError(
                f"No {kind} is streaming after {seconds:.0f} s", "Check the Patroni journal on the replicas"
            )


def allow_clients(host: UpgradeHost) -> None:
    """Allow client connections. After this point, a rollback would lose data. Raises OperationError, OSError."""
    text = read_text(host.paths.new_patroni_config)
    host.save_state(reached=stages.OPEN)
    _replace_patroni_config(host, text)
    # Apply the rules directly, because Patroni would not reload them until its next HA cycle.
    apply_hba_rules(host.new, yaml_load(text)["postgresql"]["pg_hba"])


def block_clients(old: PostgresServer, config_file: str) -> None:
    """Disconnect clients from the old server and block them until Patroni rewrites pg_hba.conf. Raises OperationError, OSError."""
    apply_hba_rules(
        old, patroni_handover.add_client_reject_rules(yaml_load(read_text(config_file)))["postgresql"]["pg_hba"]
    )
    users = ", ".join(f"'{name}'" for name in patroni_handover.OWN_USERS)
    clients = f"FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename NOT IN ({users})"
    end = f"SELECT count(pg_terminate_backend(pid, 1000)) {clients}"
    # The reload is asynchronous, so clients may briefly still connect under the old rules.
    quiet_polls = 0
    for _attempt in poll(math.inf, QUIET_POLL_SECONDS):
        quiet_polls = quiet_polls + 1 if old.query(end) == 0 else 0
        if quiet_polls == QUIET_POLLS:
            return


def apply_hba_rules(server: PostgresServer, lines: Sequence[str]) -> None:
    """Replace and reload pg_hba.conf. The rules apply until Patroni rewrites the file. Raises OperationError, OSError."""
    with run_as_directory_owner(server.data_dir):
        replace_file(os.path.join(server.data_dir, "pg_hba.conf"), "\n".join([*lines, ""]), mode=0o600)
    server.run_as_server_user("pg_ctl", "reload", f"--pgdata={server.data_dir}")


def roll_back(host: UpgradeHost, accepted: Collection[str], *, lead: bool) -> None:
    """Roll back to the old data directory. Raises OperationError, OSError, EtcdError.

    If lead is true, this host's old data becomes authoritative. Old data modified by the new version is deleted, and Patroni
    clones the member from the leader.
    """
    stages.require_safe_rollback(host.state, accepted)
    host.run_systemctl("disable", "--now")
    for server in (host.new, host.old):
        if server.has_data_directory:
            server.stop()
    is_intact = stages.is_old_data_intact(host.state)
    if lead and not stages.has_rollback_data(host.state):
        raise OperationError(f"{host.old.data_dir} is missing client writes or was modified by the new version")
    host.save_state(rolling_back=True)
    host.remove_new_data()
    if is_intact:
        host.restore_old_pg_control()
        host.restore_old_wal()
        host.remove_upgrade_slots()
    elif os.path.exists(host.old.data_dir):
        wal_directory.remove_data_and_wal(host.old.data_dir, host.paths.wal_dir)
    old_config = read_text(host.paths.old_patroni_config)
    if old_config:
        _replace_patroni_config(host, old_config)
    if lead:
        config = yaml_load(read_text(host.paths.patroni_config))
        system = host.old.read_control_data()["Database system identifier"]
        patroni_handover.replace_dcs_system_id(connect_to_etcd_keyspace(config, ETCD_SECONDS), system, config)
    host.save_state(restored_as="leader" if lead else "replica")


def finish_upgrade(host: UpgradeHost) -> None:
    """Mark the upgrade complete and delete the transferred files, which contain passwords. Raises OSError."""
    for path in (
        host.paths.catalog_archive,
        host.paths.new_patroni_config,
        host.paths.old_patroni_config,
        host.paths.final_changes_file,
    ):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
    host.save_state(reached=stages.DONE)


def discard_upgrade(host: UpgradeHost, accepted: Collection[str]) -> None:
    """Discard an upgrade that was rolled back or never stopped the cluster. Raises OperationError, OSError."""
    stages.require_safe_rollback(host.state, accepted)
    if host.new.has_data_directory:
        host.new.stop()
    host.remove_new_data()
    shutil.rmtree(host.paths.directory)


def delete_old_data(host: UpgradeHost) -> None:
    """Delete the old data. Raises OperationError, OSError."""
    stages.require_upgrade_finished(host.state)
    if os.path.exists(host.old.data_dir):
        wal_directory.remove_data_and_wal(host.old.data_dir, host.paths.wal_dir)
    shutil.rmtree(host.paths.directory)


def _replace_patroni_config(host: UpgradeHost, text: str) -> None:
    """Replace Patroni's configuration file, preserving its ownership and mode. Raises OSError."""
    found = os.stat(host.paths.patroni_config)
    replace_file(host.paths.patroni_config, text, mode=found.st_mode & 0o7777, uid=found.st_uid, gid=found.st_gid)
