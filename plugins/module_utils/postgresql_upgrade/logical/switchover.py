# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Cut over to the copy. A single process on the primary host runs every step to minimize downtime.

If a step fails before the old server stops, that server stays in service. After that, saved state allows an interrupted run to resume.
"""

from __future__ import annotations

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from urllib.parse import urlsplit

from ansible.module_utils.common.yaml import yaml_load

from ...errors import OperationError
from ...host.files.content import read_text
from ...host.polling import Deadline, poll, wait_until
from ...patroni.agent import connect_to_etcd_keyspace, read_api_urls
from ...pgbouncer.remote_pools import RemotePools
from .. import cutover, data_directory, stages
from ..server import PostgresServer
from . import queries
from .replication_objects import NO_TRIGGERS, UNSUBSCRIBE, ReplicationObjects
from .row_comparison import compare_tables
from .schema import build_sequence_sync_sql
from .target_server import TargetServer
from .verification import VerificationResult

# Timeouts for the copy to catch up and for members to start or stop.
CATCH_UP_SECONDS = 10.0
MEMBER_SECONDS = 30.0
# The timers that resume the pools wait at most one minute for the pause to begin.
CHECKPOINT_SECONDS = 30.0
POLL_SECONDS = 0.05
# Downtime budget for comparing busy tables.
FINAL_COMPARISON_SECONDS = 0.5


class LogicalSwitchover:
    """Replace the old server with the copy. All methods can raise OperationError, OSError, EtcdError and PatroniError.

    pools are the pools to pause, if any, and seconds is the timeout for open transactions. replica (`none`, `streaming` or
    `synchronous`) is the kind of replica required before clients can write.
    """

    def __init__(self, target: TargetServer, pools: RemotePools | None, seconds: float, replica: str) -> None:
        self._target, self._config_file = target, target.host.paths.patroni_config
        self._pools, self._seconds, self._replica = pools, seconds, replica
        self._host, self._old, self._new = target.host, target.host.old, target.server
        self._replication = ReplicationObjects(self._old, self._host.state["system"])
        self._begun = 0.0

    def cut_over(self) -> dict[str, float | bool]:
        """Run or resume the cutover. Return the downtime and whether clients can write."""
        self._begun = time.monotonic()
        if not stages.has_reached_stage(self._host.state, stages.STOPPED):
            # If a run was interrupted while stopping the old server, the remaining changes are already saved.
            if self._old.is_running():
                self._drain_old_server()
            else:
                self._pause_pools()
            self._stop_old_server()
        if not stages.has_reached_stage(self._host.state, stages.READY):
            self._apply_final_changes()
        if not stages.has_reached_stage(self._host.state, stages.RUNNING):
            self._start_as_leader()
        is_open = self._allow_clients()
        waited = time.monotonic() - self._begun
        self._host.run_systemctl("enable")
        return {"seconds": round(waited, 1), "opened": is_open}

    def _drain_old_server(self) -> None:
        """Pause clients, wait for the copy to catch up and save the remaining changes. On failure, resume on the old server."""
        verified = VerificationResult.read(self._host)
        # The first round writes everything since the last checkpoint. Only the second shows how long clients would wait.
        for _round in range(2):
            deadline = Deadline(CHECKPOINT_SECONDS)
            for server in (self._new, self._old):
                server.query("CHECKPOINT", "template1")
        if deadline.is_expired:
            raise OperationError(
                f"Checkpoints took longer than {CHECKPOINT_SECONDS:.0f} s",
                "Rerun the playbook when the write load is lower",
            )
        # A reboot during cutover must not start the old cluster.
        self._host.run_systemctl("disable")
        try:
            self._pause_pools()
            self._host.save_state(reached=stages.STOPPING)
            cutover.block_clients(self._old, self._config_file)
            with ThreadPoolExecutor() as workers:
                changed = workers.map(
                    lambda name: self._old.query(
                        queries.build_ddl_detection_query(verified.horizon, verified.tables[name]), name
                    ),
                    verified.last,
                )
                values = workers.map(lambda name: _build_sequence_sync_sql(self._old, name), verified.last)
                if names := [name for name, does in zip(verified.last, changed, strict=True) if does]:
                    raise OperationError(
                        f"A role or schema change was detected in {', '.join(names)} after verification",
                        "Rerun the playbook",
                    )
                found = dict(zip(verified.last, values, strict=True))
            if not self._replication.wait_for_subscriber_flush(verified.follows, CATCH_UP_SECONDS):
                raise OperationError(
                    f"The new server did not catch up within {CATCH_UP_SECONDS:.0f} s",
                    f"See {self._target.log_path} for details",
                )
            compare_tables(self._old, self._new, verified.busy, FINAL_COMPARISON_SECONDS, lambda: None)
            replace(verified, values=found).write(self._host)
        except BaseException:
            cutover.apply_hba_rules(self._old, yaml_load(read_text(self._config_file))["postgresql"]["pg_hba"])
            self._host.save_state(reached=stages.PREPARED)
            if self._pools:
                self._pools.resume(renew=False)
            self._host.run_systemctl("enable")
            raise

    def _pause_pools(self) -> None:
        self._begun = time.monotonic()
        if self._pools:
            self._pools.pause(self._seconds)

    def _stop_old_server(self) -> None:
        """Signal the other members through etcd and stop the old server. Shutdown waits until the copy has all changes."""
        keyspace = connect_to_etcd_keyspace(self._target.member, cutover.ETCD_SECONDS)
        keyspace.put("initialize", self._host.state["system"])
        with ThreadPoolExecutor() as workers:
            patroni = workers.submit(self._host.run_systemctl, "stop")
            data_directory.stop_old_server(self._host, "", 0)
            patroni.result()

    def _apply_final_changes(self) -> None:
        """Apply the remaining changes and drop the subscriptions, in parallel and in one transaction per database."""
        self._target.ensure_running()
        verified = VerificationResult.read(self._host)
        subscribed = self._new.query(queries.SUBSCRIBED, "template1")

        def apply_to_database(database: str) -> None:
            ends = f"{verified.last[database]}\n{UNSUBSCRIBE}" if database in subscribed else ""
            self._new.restore_script(
                f"BEGIN; {ends}\n{verified.values[database]}\nCOMMIT;", database, session_replication_role=NO_TRIGGERS
            )

        with ThreadPoolExecutor() as workers:
            list(workers.map(apply_to_database, verified.last))
        self._host.stop_target_and_move_wal()
        self._host.save_state(reached=stages.READY)

    def _start_as_leader(self) -> None:
        """Start Patroni as leader on the copy, with clients still blocked."""
        self._wait_for_members_to_stop()
        cutover.point_patroni_at_new_data(self._host, lead=True)
        self._host.run_systemctl("start")
        self._host.save_state(reached=stages.RUNNING)

    def _wait_for_members_to_stop(self) -> None:
        """Wait for Patroni to exit on the other members. With old data and the new configuration, it would stop PostgreSQL."""
        member = self._target.member
        urls = {
            name: url
            for name, url in read_api_urls(connect_to_etcd_keyspace(member, cutover.ETCD_SECONDS)).items()
            if name != member["name"] and url
        }
        for _attempt in poll(MEMBER_SECONDS, POLL_SECONDS):
            if not (left := [name for name, url in urls.items() if _is_port_listening(url)]):
                return
        raise OperationError(
            f"Patroni is still running on {', '.join(left)} after {MEMBER_SECONDS:.0f} s", "Check the Patroni journal"
        )

    def _allow_clients(self) -> bool:
        """Allow client connections once a replica is streaming. Return False if none is streaming in time."""
        cutover.wait_until_primary(self._host.new, MEMBER_SECONDS)
        try:
            cutover.wait_for_replica(self._host, self._replica, CATCH_UP_SECONDS)
        except OperationError:
            return False
        cutover.allow_clients(self._host)
        if self._pools:
            self._pools.resume(renew=True)
        self._host.run_systemctl("reload")
        return True


def _is_port_listening(url: str) -> bool:
    """Return whether the URL's host and port accept TCP connections."""
    where = urlsplit(url)
    try:
        socket.create_connection((where.hostname, where.port), 1).close()
    except OSError:
        return False
    return True


def stop_replica_patroni(target: TargetServer, seconds: float) -> None:
    """Stop Patroni on a replica as soon as the old primary shuts down, to prevent stale reads.

    PostgreSQL keeps running to receive the final WAL. Raises EtcdError, OSError, or OperationError on timeout.
    """
    # After an interrupted cutover, Patroni may already be running the new version here.
    if stages.has_reached_stage(target.host.state, stages.STOPPED):
        return
    keys, system = connect_to_etcd_keyspace(target.member, cutover.ETCD_SECONDS), target.host.state["system"]
    if not wait_until(
        lambda: (found := keys.get("initialize")) is not None and found.value == system, seconds, POLL_SECONDS
    ):
        raise OperationError(
            f"The old primary did not stop within {seconds:.0f} s", "Check the task output for the primary"
        )
    target.host.save_state(reached=stages.STOPPING)
    target.host.run_systemctl("stop")


def _build_sequence_sync_sql(old: PostgresServer, database: str) -> str:
    with old.client.connect(database) as connection:
        return build_sequence_sync_sql(connection)
