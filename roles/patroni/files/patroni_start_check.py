# SPDX-License-Identifier: Apache-2.0
"""Keep Patroni from starting on outdated data until another member is the leader.

This runs before Patroni and not in its pre_promote hook. By then, crash recovery has written new WAL at the old position, and replicas
that stream it overwrite their own copy of the missing WAL.
"""

from __future__ import annotations

import contextlib
import json
import math
import signal
import struct
import subprocess
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline, wait_until
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent, outdated_data, wal
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniError

SETTINGS = "/etc/holdfast/patroni-start-check.json"
REQUEST_SECONDS = 2.0
POLL_SECONDS = 0.5
# Then `systemctl start` reports the failure, and systemd tries again.
WAIT_SECONDS = 25.0
# While etcd has no record of the cluster, waiting members publish their positions under this prefix.
POSITIONS_PREFIX = "positions/"
LEASE_SECONDS = 60
OVERRIDE_FILE = "holdfast-accept-data-loss"
# ControlFileData in PostgreSQL's src/include/catalog/pg_control.h: the system identifier and the DBState.
PG_CONTROL_LAYOUT = struct.Struct("=Q8xi")
SHUT_DOWN, SHUTTING_DOWN, IN_CRASH_RECOVERY, IN_PRODUCTION = 1, 3, 4, 6


class DataDirectory:
    """The local member's data. Methods raise OSError."""

    def __init__(self, path: str) -> None:
        self.path = Path(path)
        self._control = self.path / "global/pg_control"

    def read_pg_control(self) -> tuple[str, int]:
        """Return the system identifier and the DBState, or an empty string and 0 if there is no data."""
        content = self._control.read_bytes() if self._control.exists() else b""
        system, state = PG_CONTROL_LAYOUT.unpack_from(content) if len(content) >= PG_CONTROL_LAYOUT.size else ("", 0)
        # A base backup has the state of the server that it was taken from.
        return str(system), 0 if (self.path / "backup_label").exists() else state

    def has_crashed_as_primary(self) -> bool:
        """Return whether Patroni would run crash recovery in single-user mode."""
        return self.read_pg_control()[1] in (SHUTTING_DOWN, IN_CRASH_RECOVERY, IN_PRODUCTION)

    def is_in_use(self) -> bool:
        """Return whether PostgreSQL is running. After a reboot, the PID in postmaster.pid may belong to another process."""
        try:
            pid = (self.path / "postmaster.pid").read_text(encoding="utf-8").partition("\n")[0]
            return self.path.samefile(f"/proc/{pid}/cwd")
        except (FileNotFoundError, PermissionError):
            return False

    def recover_as_replica(self, bin_dir: str) -> None:
        """Replay the local WAL without writing any. Single-user mode would add a checkpoint that the leader's history lacks."""
        (self.path / "standby.signal").touch()
        command = [f"{bin_dir}/postgres", "-D", str(self.path), "--hot_standby=off", "--listen_addresses="]
        with subprocess.Popen(command) as server:
            try:
                wait_until(
                    lambda: server.poll() is not None or not self.has_crashed_as_primary(), math.inf, POLL_SECONDS
                )
            finally:
                server.send_signal(signal.SIGINT)


def query_patroni_member(config: Mapping[str, Any], url: str) -> dict[str, Any]:
    """Return a member's response to GET /patroni, or an empty dict if it does not respond."""
    with contextlib.suppress(PatroniError):
        return dict(agent.create_patroni_client(config, REQUEST_SECONDS, url).get_allowing_503())
    return {}


def find_start_blocker(config: Mapping[str, Any], peers: Mapping[str, str], data: DataDirectory) -> str:
    """Return why Patroni must wait, or prepare the data and return an empty string. Raises EtcdError and OSError.

    peers contains the REST API URL of every other member, by name.
    """
    name, (system, state) = config["name"], data.read_pg_control()
    own = wal.read_wal_end_position(data.path / "pg_wal") if system else outdated_data.WalPosition()
    keys = agent.connect_to_etcd_keyspace(config, REQUEST_SECONDS)
    entries = keys.get_by_prefix("")
    values = {key: entry.value for key, entry in entries.items()}
    records, leader = outdated_data.parse_dcs_state(values), values.get(agent.LEADER, "")
    if records.is_lost and POSITIONS_PREFIX + name not in values:
        keys.put(POSITIONS_PREFIX + name, json.dumps(own), keys.grant_lease(LEASE_SECONDS))
    # Patroni promotes neither an empty member nor one with another cluster's data.
    if not system or (values.get("initialize") or system) != system:
        return ""
    # The leader may have been added or renumbered while this host was down, so peers may not have its URL.
    url = json.loads(values.get(agent.MEMBERS + leader, "{}")).get("api_url", "").removesuffix("/patroni")
    if (
        leader != name
        and url
        and query_patroni_member(config, url).get("role") in ("primary", "master", "standby_leader")
    ):
        if data.has_crashed_as_primary() and own.lsn < records.timeline_ends.get(own.timeline, sys.maxsize):
            print(f"the WAL of this former primary ends at {own}: recovering it as a replica of {leader}", flush=True)
            data.recover_as_replica(config["postgresql"]["bin_dir"])
        return ""
    with ThreadPoolExecutor(len(peers)) as workers:
        states = dict(
            zip(peers, workers.map(lambda url: query_patroni_member(config, url), peers.values()), strict=True)
        )
    published = {
        peer: outdated_data.WalPosition(*json.loads(values[POSITIONS_PREFIX + peer]))
        for peer in peers
        if POSITIONS_PREFIX + peer in values
    }
    positions = {peer: outdated_data.parse_wal_position(states[peer], system) or published.get(peer) for peer in peers}
    reason = outdated_data.find_election_blocker(
        name, own, state == SHUT_DOWN or data.has_crashed_as_primary(), records, positions
    )
    if reason and leader == name:
        # Neither Patroni nor PostgreSQL is running, so the others need not wait for the lock to expire.
        keys.revoke_lease(entries[agent.LEADER].lease)
    return reason


def main() -> int:
    """Return 0 if Patroni may start, or 1 if it still may not after WAIT_SECONDS."""
    config, settings = (
        yaml.safe_load(Path(path).read_text(encoding="utf-8")) for path in (agent.CONFIG_PATH, SETTINGS)
    )
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(1))
    data, override = DataDirectory(config["postgresql"]["data_dir"]), Path(settings["run_dir"], OVERRIDE_FILE)
    if not settings["peers"] or data.is_in_use():
        return 0
    deadline, logged = Deadline(WAIT_SECONDS), ""
    while not override.exists():
        try:
            reason = find_start_blocker(config, settings["peers"], data)
        except EtcdError as error:
            message = f"Waiting for etcd before starting Patroni: {error}"
        else:
            if not reason:
                return 0
            message = (
                f"Not starting Patroni until another member is the leader, because {config['name']} may lack data: {reason}. "
                f"Start the other members. If their data is permanently lost, run: touch {override}"
            )
        if message != logged:
            print(logged := message, flush=True)
        if not deadline.wait_to_retry(POLL_SECONDS):
            return 1
    override.unlink()
    print(f"{override} exists: starting Patroni without comparing its data with the cluster's", flush=True)
    return 0
