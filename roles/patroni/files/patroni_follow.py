# SPDX-License-Identifier: Apache-2.0
"""Repoint the local replica as soon as a new leader acquires the lock.

A Patroni member that finds no leader sleeps for two seconds before checking again (process_unhealthy_cluster in 3.0 to 4.1), which blocks
synchronous commits. This agent writes the same settings that Patroni would, and Patroni corrects any difference on its next HA cycle.
On the leader, the agent writes a WAL record whenever a replica connects (see write_wal_for_new_replicas()).
On every member, it cleans up the replication slots that Patroni leaves behind (see clean_up_replication_slots()).
"""

from __future__ import annotations

import functools
import json
import os
import signal
import sys
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import KeyEntry, Keyspace
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.retries import (
    call_and_log_errors,
    run_forever,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import iterate_attempts
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.primary_conninfo import (
    find_passfile,
    replace_passfile_address,
    rewrite_primary_conninfo,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.slots import plan_slot_cleanup
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.client import (
    Connection,
    SqlClient,
    SqlError,
    load_driver,
)

SETTINGS = "/etc/holdfast/patroni-follow.json"
REQUEST_SECONDS = 2.0
# The leader key changes only when another member acquires it. Restart the watch after this much idle time.
IDLE_SECONDS = 30.0
RETRY_SECONDS = 2.0
# Members with these tags do not stream from the leader.
CUSTOM_UPSTREAM_TAGS = ("replicatefrom", "nostream")
# While a replica uses an invalidated slot, PostgreSQL 17 shows it as unreserved. A valid slot has that status only once its
# safe_wal_size is used up.
IS_INVALID = "(wal_status = 'lost' OR wal_status = 'unreserved' AND coalesce(safe_wal_size > 0, true))"
# One statement, so that an interruption cannot leave a replica without a slot.
RECREATE_SLOT = f"""
SELECT pg_catalog.pg_terminate_backend(active_pid), pg_catalog.pg_drop_replication_slot(slot_name),
  pg_catalog.pg_create_physical_replication_slot(slot_name, true)
FROM pg_catalog.pg_replication_slots WHERE slot_name = %s AND {IS_INVALID}"""
OBJECT_IN_USE = "55006"
RECREATE_ATTEMPTS = 50
RECREATE_PAUSE_SECONDS = 0.005


def connect_to_postgresql(server: Mapping[str, Any]) -> Connection:
    """Connect to the local server. Raises OperationError."""
    return SqlClient(**server, connect_timeout=2).connect()


def repoint_replica(server: Mapping[str, Any], host: str, port: int) -> bool:
    """Point the local replica at the primary at `host` and `port`, and return whether anything changed. Raises OperationError and OSError.

    `server` contains the local server's socket directory (as host) and port.
    """
    with connect_to_postgresql(server) as connection:
        directory, is_replica = connection.fetch_rows("SELECT current_setting('data_directory'), pg_is_in_recovery()")[
            0
        ]
        if not is_replica or not rewrite_upstream_config(os.path.join(directory, "postgresql.conf"), host, port):
            return False
        connection.execute("SELECT pg_reload_conf()")
    return True


def write_wal_for_new_replicas(server: Mapping[str, Any], known: frozenset[int]) -> frozenset[int]:
    """Write a WAL record on the local primary if a new replica has connected, and return the walsender PIDs. Raises OperationError.

    A rejoining member may need one more record before it accepts connections (observed on PostgreSQL 17), and applications may be idle.
    This is done only once per replica, because each record causes an idle cluster to archive a segment.
    `known` contains the walsender PIDs from the previous check.
    """
    with connect_to_postgresql(server) as connection:
        senders = frozenset(
            connection.fetch_column("SELECT pid FROM pg_stat_replication WHERE NOT pg_is_in_recovery()")
        )
        if senders - known:
            # A transaction that only allocates an XID does not wait for synchronous replication.
            connection.execute("SELECT pg_current_xact_id()")
    return senders


def recreate_slot(connection: Connection, name: str) -> None:
    """Disconnect an invalidated slot's consumer and recreate the slot. Raises SqlError."""
    # A replica reconnects faster than pg_terminate_backend() polls for the exit, so retry at shorter intervals.
    for is_last in iterate_attempts(RECREATE_ATTEMPTS, RECREATE_PAUSE_SECONDS):
        try:
            connection.execute(RECREATE_SLOT, name)
            return
        except SqlError as error:
            if is_last or error.state != OBJECT_IN_USE:
                raise


def clean_up_replication_slots(server: Mapping[str, Any], keys: Keyspace) -> None:
    """Recreate the cluster's invalidated physical slots, and drop those left by an upgrade. Raises OperationError and EtcdError."""
    with connect_to_postgresql(server) as connection:
        slots = connection.fetch_rows(
            f"SELECT slot_name, slot_type, active, {IS_INVALID} FROM pg_catalog.pg_replication_slots"
        )
        config = keys.get("config")
        if config is None:
            return
        recreate, drop = plan_slot_cleanup(slots, keys.get_by_prefix(agent.MEMBERS), json.loads(config.value))
        for name in recreate:
            recreate_slot(connection, name)
            print(f"recreated the invalidated replication slot {name}", flush=True)
        for name in drop:
            connection.execute("SELECT pg_catalog.pg_drop_replication_slot(%s)", name)
            print(f"dropped the replication slot {name}, which an upgrade left behind", flush=True)


def rewrite_upstream_config(path: str, host: str, port: int) -> bool:
    """Set the primary in postgresql.conf and the password file, and return whether it changed."""
    with open(path, encoding="utf-8") as stream:
        found = stream.read()
    wanted = rewrite_primary_conninfo(found, host, port)
    if wanted == found:
        return False
    passfile = find_passfile(found)
    if passfile:
        with open(passfile, encoding="utf-8") as stream:
            replace_private_file(passfile, replace_passfile_address(stream.read(), host, port))
    replace_private_file(path, wanted)
    return True


def replace_private_file(path: str, text: str) -> None:
    """Atomically replace a file, using mode 0600."""
    temporary = f"{path}.holdfast"
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8") as stream:
        stream.write(text)
    os.replace(temporary, path)


class LeaderWatcher:
    """Watches the leader key. Methods raise OSError and EtcdError, after which the caller restarts the watch."""

    def __init__(self, server: Mapping[str, Any]) -> None:
        self._server = server
        self._config: dict[str, Any] = {}
        self._keys: Keyspace | None = None
        # The last known leader, or empty until one is seen.
        self._leader = ""
        self._senders = frozenset[int]()
        self._slot_error = ""

    def watch(self) -> None:
        """Handle leader changes until the watch has been idle for IDLE_SECONDS."""
        try:
            if self._keys is None:
                # Certificates and passwords may have been rotated.
                with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
                    self._config = yaml.safe_load(stream)
                self._keys = agent.connect_to_etcd_keyspace(self._config, REQUEST_SECONDS)
            with self._keys.watch(agent.LEADER, IDLE_SECONDS) as changes:
                self._follow_new_leader(self._keys, self._keys.get(agent.LEADER))
                for found in changes:
                    self._follow_new_leader(self._keys, found)
            clean_up = functools.partial(clean_up_replication_slots, self._server, self._keys)
            self._slot_error = call_and_log_errors(
                clean_up, (OperationError,), "cannot clean up replication slots", self._slot_error
            )
        except EtcdError:
            self._keys = None
            raise
        if self._leader == self._config["name"]:
            try:
                self._senders = write_wal_for_new_replicas(self._server, self._senders)
            except OperationError as error:
                print(f"cannot check for new replicas, will retry: {error}", flush=True)

    def _follow_new_leader(self, keys: Keyspace, found: KeyEntry | None) -> None:
        if found is None or found.value == self._leader:
            return
        known, self._leader = self._leader, found.value
        custom_upstream = [tag for tag in CUSTOM_UPSTREAM_TAGS if self._config.get("tags", {}).get(tag)]
        if not known or found.value == self._config["name"] or custom_upstream:
            return
        member = keys.get(agent.MEMBERS + found.value)
        if member is None:
            return
        where = urlsplit(json.loads(member.value)["conn_url"])
        try:
            if repoint_replica(self._server, str(where.hostname), where.port or 5432):
                print(f"streaming from new leader {found.value}", flush=True)
        except OperationError as error:
            print(f"cannot switch to new leader {found.value}, deferring to Patroni: {error}", flush=True)


def main() -> int:
    """Run until terminated."""
    server = read_json(SETTINGS)
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    # The import must not delay a failover.
    load_driver()
    watcher = LeaderWatcher(server)
    # Wait after an error to give etcd or the network time to recover.
    run_forever(watcher.watch, (EtcdError, OSError), "cannot watch the leader key", RETRY_SECONDS)
