# SPDX-License-Identifier: Apache-2.0
"""Keep a Valkey server from becoming the primary while another server holds data that it lacks.

    valkey-yield starting CONFIGURATION     run before the server starts; exits with 75 if it must not start yet
    valkey-yield started CONFIGURATION      run once the server is ready, in replication mode; reads MAINPID from systemd
    valkey-yield stopping CONFIGURATION     run before the server is told to stop; reads MAINPID from systemd
    valkey-yield stopped CONFIGURATION      run after the server exits; reads EXIT_CODE and EXIT_STATUS from systemd
    valkey-yield sentinel CONFIGURATION     generate the Sentinel configuration file before Sentinel starts
    valkey-yield spare CONFIGURATION        check that Sentinel can be restarted now; HOSTS_DOWN is the number of hosts that are down

Each instance's systemd unit runs the first four. `starting` also protects nodes.conf from a power failure, and repairs the AOF after one.
It logs in to the other servers as the replication user. In replication mode, it takes the server's role from the Sentinels.
"""

from __future__ import annotations

import array
import contextlib
import fcntl
import glob
import json
import math
import os
import re
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from typing import TypeVar

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.content import (
    fsync_path,
    read_text,
    replace_file,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline, poll
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import replication
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import (
    Client,
    ClientPool,
    ConnectionOptions,
    Endpoint,
    ValkeyError,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import (
    identity,
    startup_files,
    startup_gate,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.config import (
    detect_valkey_mode,
    parse_config,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.node_options import (
    parse_endpoints,
    resolve_address,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.sentinel import query_sentinel_group
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterView,
    ServerInfo,
    parse_cluster_nodes,
    parse_server_info,
)

Result = TypeVar("Result")
# The record of a clean shutdown in the data directory, removed at the next start.
SHUTDOWN_RECORD = "shut-down"
NODES_FILE = "nodes.conf"
PROTECTED_NODES = "cluster/nodes.conf"
# There is no notification of an election, so the replicas are polled at this interval.
POLL_SECONDS = 0.2
REPLY_SECONDS = 1.0
# A manual failover is abandoned after 5 s (CLUSTER_MF_TIMEOUT), and repeating the command sooner would restart its election.
FAILOVER_SECONDS = 5
# An RDB file with no keys and no checksum.
EMPTY_RDB = b"REDIS0009\xff" + bytes(8)
GROUP_CONFIG = "/etc/holdfast/valkey-yield.json"
SENTINEL_SETTINGS = "/etc/valkey/sentinel-holdfast.conf"
# Startup fails after this timeout so that it does not block the boot. systemd then retries.
ATTEMPT_SECONDS = 60
BLOCK_BYTES = 65536
# From linux/fs.h, for amd64 and arm64 (ioctl_iflags(2)).
FS_IOC_GETFLAGS, FS_IOC_SETFLAGS, FS_SYNC_FL = 0x80086601, 0x40086602, 0x8


def build_connection_options(settings: Mapping[str, str], sentinel_port: int = 0) -> ConnectionOptions:
    """Return the connection options of the replication user."""
    return ConnectionOptions(
        username=settings.get("primaryuser"),
        password=settings.get("primaryauth"),
        tls=settings.get("tls-replication") == "yes",
        ca_cert=settings.get("tls-ca-cert-file"),
        client_cert=settings.get("tls-cert-file"),
        client_key=settings.get("tls-key-file"),
        # A busy replica that is mistaken for a stopped one would lose its data to this server.
        timeout=REPLY_SECONDS * (5 if sentinel_port else 1),
        sentinel_port=sentinel_port,
    )


def resolve_own_endpoint(settings: Mapping[str, str]) -> Endpoint:
    """Return the endpoint at which the other servers reach this one. Raises OperationError."""
    address = settings.get("cluster-announce-ip") or settings.get("replica-announce-ip") or "127.0.0.1"
    return Endpoint(resolve_address(address), int(settings.get("tls-port", "0")) or int(settings["port"]))


def list_peers(own: ClusterView | None) -> set[Endpoint]:
    """Return the nodes in nodes.conf and, because it may be lost or old, those in the inventory. Raises OSError."""
    peers = {
        Endpoint(one.address, one.port) for one in (own.members if own else ()) if one.address and not one.is_myself
    }
    for declared in json.loads(read_text(GROUP_CONFIG) or "{}").get("nodes", ()):
        # A name that does not resolve is one more node that does not answer.
        with contextlib.suppress(OperationError):
            peers.update(parse_endpoints([declared]))
    return peers


def query_server_state(endpoint: Endpoint, options: ConnectionOptions) -> ServerInfo | None:
    """Return a server's state, or None if it does not answer."""
    try:
        with contextlib.closing(Client(endpoint, options)) as client:
            return parse_server_info(client.run_command("INFO"))
    except ValkeyError:
        return None


def retry_and_log_reasons(attempt: Callable[[float], Result], seconds: float) -> Result:
    """Call attempt with the elapsed seconds until it raises no OperationError, and log each new reason. Raises the last one on timeout."""
    deadline, logged = Deadline(seconds), ""
    while True:
        try:
            return attempt(deadline.elapsed)
        except OperationError as error:
            if deadline.is_expired:
                raise
            if error.problem != logged:
                logged = error.problem
                print(f"Waiting: {logged}.", flush=True)
        deadline.wait_to_retry(POLL_SECONDS)


class DataDirectory:
    """A server's data directory. The methods raise OSError."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        self._settings = settings

    def get_path(self, name: str) -> str:
        """Return the path of a file in the directory."""
        return os.path.join(self._settings["dir"], name)

    def has_file(self, name: str) -> bool:
        """Return whether a file exists."""
        return os.path.exists(self.get_path(name))

    def remove_files(self, *names: str) -> None:
        """Durably remove those of the files that exist."""
        for name in filter(self.has_file, names):
            os.unlink(self.get_path(name))
            fsync_path(self._settings["dir"])

    def list_data_files(self) -> dict[str, int]:
        """Return the sizes of the files that the server would load. With the AOF enabled, it ignores the RDB file."""
        names = [self._settings.get("dbfilename", "dump.rdb")]
        if self._settings.get("appendonly") == "yes":
            directory, name = (
                self._settings.get("appenddirname", "appendonlydir"),
                self._settings.get("appendfilename", "appendonly.aof"),
            )
            stem = os.path.join(directory, name)
            names = (
                glob.glob(f"{glob.escape(stem)}.*", root_dir=self._settings["dir"])
                if self.has_file(f"{stem}.manifest")
                else []
            )
        return {name: os.path.getsize(self.get_path(name)) for name in names if self.has_file(name)}

    def create_empty_snapshot(self) -> None:
        """Create an RDB file without keys, unless the server has written one."""
        with tempfile.NamedTemporaryFile(dir=self._settings["dir"], buffering=0) as stream:
            stream.write(EMPTY_RDB)
            os.fsync(stream.fileno())
            with contextlib.suppress(FileExistsError):
                os.link(stream.name, self.get_path(self._settings.get("dbfilename", "dump.rdb")))

    def read_shutdown_record(self) -> startup_gate.ShutdownRecord:
        """Return the record of the last shutdown. An unreadable one, such as release 0.3's empty file, counts as a crash."""
        try:
            return startup_gate.ShutdownRecord(**json.loads(read_text(self.get_path(SHUTDOWN_RECORD))))
        except (ValueError, TypeError):
            return startup_gate.ShutdownRecord()

    def write_shutdown_record(self, shutdown: startup_gate.ShutdownRecord) -> None:
        """Replace the record of the last shutdown."""
        replace_file(self.get_path(SHUTDOWN_RECORD), json.dumps(asdict(shutdown)), mode=0o640)

    def classify_data_files(self) -> startup_gate.DataFileState:
        """Return the state of the data files."""
        files = self.list_data_files()
        written = max((os.path.getmtime(self.get_path(name)) for name in files), default=0)
        return startup_gate.classify_data_files(
            self._settings, files, max(0, time.time() - written), self.read_shutdown_record()
        )


class ClusterNodeStartupGate:
    """A server in cluster mode that is about to start."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        self._directory, self._clients = DataDirectory(settings), ClientPool(build_connection_options(settings))
        self._settings, self._election_timeout = settings, startup_gate.compute_election_timeout(settings)
        self._failover_requested_at = -float(FAILOVER_SECONDS)

    def wait_until_safe_to_start(self) -> None:
        """Block until starting cannot erase a replica's data, promoting one if necessary. Raises OperationError, OSError."""
        with self._clients:
            if message := retry_and_log_reasons(self._require_safe_start, ATTEMPT_SECONDS + self._election_timeout):
                print(message)
        self._directory.remove_files(startup_files.FORCE_START_MARKER, startup_files.FIRST_START_MARKER)

    def _require_safe_start(self, waited: float) -> str:
        if self._directory.has_file(startup_files.FORCE_START_MARKER):
            return "Starting with the local data, because the start was forced."
        own, where = self._read_nodes_conf(), resolve_own_endpoint(self._settings)
        others = list_peers(own) - {where}
        with ThreadPoolExecutor(len(others) or 1) as pool:
            peers = {node: peer for node, peer in zip(others, pool.map(self._query_peer, others), strict=True) if peer}
        if others and not (own or peers or self._directory.has_file(startup_files.FIRST_START_MARKER)):
            raise OperationError(
                f"{NODES_FILE} is lost, and no other node can confirm that this one owns no slots", startup_gate.RUNBOOK
            )
        step = startup_gate.plan_startup_step(
            self._directory.classify_data_files(), own, peers, where, overdue=waited > self._election_timeout
        )
        if step.promote is None:
            if not self._directory.has_file(NODES_FILE) and (text := startup_gate.recover_nodes_file(peers, where)):
                replace_file(self._directory.get_path(PROTECTED_NODES), text, mode=0o640)
            return step.message
        if waited - self._failover_requested_at >= FAILOVER_SECONDS:
            self._failover_requested_at = waited
            try:
                self._clients.get_client(step.promote).run_command("CLUSTER", "FAILOVER", step.option)
            except ValkeyError as error:
                raise OperationError(f"{step.message}, which failed ({error})", startup_gate.RUNBOOK) from error
        raise OperationError(step.message, startup_gate.RUNBOOK)

    def _read_nodes_conf(self) -> ClusterView | None:
        try:
            text = read_text(self._directory.get_path(NODES_FILE))
        except UnicodeDecodeError:
            return None
        return None if identity.diagnose_nodes_file(text) else identity.parse_nodes_file(text)

    def _query_peer(self, endpoint: Endpoint) -> startup_gate.PeerState | None:
        try:
            client = self._clients.get_client(endpoint)
            server, view = (
                parse_server_info(client.run_command("INFO")),
                parse_cluster_nodes(client.run_command("CLUSTER", "NODES")),
            )
        except ValkeyError:
            self._clients.disconnect(endpoint)
            return None
        # While it loads, a replica reports neither its role nor its keys.
        return None if server.loading else startup_gate.PeerState(view, server)


def trim_aof_trailing_zeros(path: str) -> int:
    """Remove trailing zero bytes from an incremental AOF, and return the number removed. Raises OSError.

    After a power failure, ext4 can have a file's new size without the appended data. Valkey 8.1.1 loads a truncated AOF, but
    rejects this one with "Bad file format". Every complete command ends with a line feed, so none is removed.
    """
    with os.fdopen(os.open(path, os.O_RDWR | os.O_NOFOLLOW), "r+b") as stream:
        size = end = stream.seek(0, os.SEEK_END)
        data = b""
        while end and not data:
            start = stream.seek(max(0, end - BLOCK_BYTES))
            data = stream.read(end - start).rstrip(b"\0")
            end = start + len(data)
        if end < size:
            before = os.fstat(stream.fileno())
            os.ftruncate(stream.fileno(), end)
            # The time of the last write decides whether a disconnected replica is behind.
            os.utime(stream.fileno(), ns=(before.st_atime_ns, before.st_mtime_ns))
            os.fsync(stream.fileno())
    return size - end


def make_nodes_conf_durable(directory: str) -> None:
    """Move nodes.conf to its own directory, leave a link to it, and make writes there synchronous. Raises OSError.

    Valkey 8.1.1 often replaces the file without fsync (clusterBeforeSleep), so a power failure can destroy it. New files inherit
    the attribute from their directory, which therefore must not hold the data.
    """
    link, path = os.path.join(directory, NODES_FILE), os.path.join(directory, PROTECTED_NODES)
    os.makedirs(os.path.dirname(path), mode=0o750, exist_ok=True)
    if not os.path.islink(link):
        # A new instance has no file yet, and an interrupted start may have moved it already.
        with contextlib.suppress(FileNotFoundError):
            os.replace(link, path)
        os.symlink(PROTECTED_NODES, link)
        fsync_path(directory)
    descriptor, flags = os.open(os.path.dirname(path), os.O_RDONLY), array.array("i", [0])
    try:
        fcntl.ioctl(descriptor, FS_IOC_GETFLAGS, flags)
        flags[0] |= FS_SYNC_FL
        fcntl.ioctl(descriptor, FS_IOC_SETFLAGS, flags)
    except OSError as error:
        print(f"This file system does not support synchronous writes to {path}: {error.strerror}.", file=sys.stderr)
    finally:
        os.close(descriptor)


class SentinelGroupMember:
    """A server in replication mode, with the Sentinel on its host. The methods raise OperationError and OSError."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        declared = read_json(GROUP_CONFIG)
        self._settings, self._name, self._directory = settings, declared["name"], DataDirectory(settings)
        self._node, *self._nodes = parse_endpoints([declared["node"], *declared["nodes"]])
        self._clients = ClientPool(build_connection_options(settings, declared["sentinel_port"]))

    def prepare_server_start(self) -> None:
        """Wait until the server can start, and generate its configuration."""
        primary = retry_and_log_reasons(self._choose_primary, ATTEMPT_SECONDS)
        print("Starting as the primary." if primary == self._node else f"Starting as a replica of {primary}.")
        text = f"include /etc/valkey/valkey-{self._node.port}.conf\n"
        text += "" if primary == self._node else f"replicaof {primary.address} {primary.port}\n"
        replace_file(f"/run/valkey-{self._node.port}/valkey.conf", text, mode=0o600)

    def _choose_primary(self, waited: float) -> Endpoint:
        group, disk = query_sentinel_group(self._clients, self._nodes), self._directory.classify_data_files()
        return replication.choose_startup_primary(
            group,
            self._node,
            complete=startup_gate.has_latest_data(disk, group, self._node, waited),
            empty=disk.lost or not self._directory.has_file(startup_files.MEMBER_MARKER),
            forced=self._directory.has_file(startup_files.FORCE_START_MARKER),
        )

    def record_start_and_supervise_sync(self) -> None:
        """Record that the server has run, and supervise its first synchronization in the background unless it was forced."""
        # The child stays in the unit's control group, so it neither delays the start nor outlives the server.
        if not self._directory.has_file(startup_files.FORCE_START_MARKER) and os.fork() == 0:
            self._supervise_first_sync(int(os.environ["MAINPID"]))
            return
        if (
            self._settings.get("appendonly") != "yes"
            and startup_gate.is_persistence_enabled(self._settings)
            and not self._directory.list_data_files()
        ):
            # Otherwise, a crash before the first snapshot would look like a lost file and block the next start.
            self._directory.create_empty_snapshot()
        if not self._directory.has_file(startup_files.MEMBER_MARKER):
            replace_file(self._directory.get_path(startup_files.MEMBER_MARKER), "", mode=0o640)
        self._directory.remove_files(startup_files.FORCE_START_MARKER)

    def _supervise_first_sync(self, pid: int) -> None:
        """Stop a replica if its primary fails before their first synchronization. systemd restarts it, and it waits again.

        Sentinel would promote it however little data it has: -1 seconds without a link pass sentinelSelectReplica (Valkey 8.1).
        """
        limit = re.search(r"down-after-milliseconds \S+ (\d+)", read_text(SENTINEL_SETTINGS))
        # Half of Sentinel's timeout leaves time to stop.
        options = replace(self._clients.options, timeout=int(limit[1]) / 2000 if limit else REPLY_SECONDS)
        upstream = ""
        for _attempt in poll(math.inf, POLL_SECONDS):
            if not os.path.exists(f"/proc/{pid}"):
                return
            if server := query_server_state(self._node, replace(options, timeout=REPLY_SECONDS)):
                if server.has_synchronized:
                    return
                upstream = server.upstream
            if upstream and not query_server_state(parse_endpoints([upstream])[0], options):
                print(
                    f"Stopping, so that Sentinel cannot promote this replica: {upstream} failed before it was in sync."
                )
                os.kill(pid, signal.SIGTERM)
                return

    def write_sentinel_config(self) -> None:
        """Generate the Sentinel configuration file."""
        path, myself = (
            self._directory.get_path(startup_files.SENTINEL_STATE),
            Endpoint(self._node.address, self._clients.options.sentinel_port),
        )
        with open(SENTINEL_SETTINGS, encoding="utf-8") as stream:
            text = startup_files.render_sentinel_config(stream.read(), read_text(path), self._name, self._nodes, myself)
        replace_file(path, text, mode=0o600)

    def require_safe_sentinel_restart(self) -> None:
        """Fail unless this Sentinel can be restarted safely."""
        replication.check_sentinel_restart_safe(
            query_sentinel_group(self._clients, self._nodes), self._node, int(os.environ.get("HOSTS_DOWN", "0"))
        )


def prepare_server_start(settings: Mapping[str, str]) -> None:
    """Block until the server can start safely. Raises OperationError, OSError."""
    if clustered := detect_valkey_mode(settings) == "cluster":
        make_nodes_conf_durable(settings["dir"])
    for path in glob.glob(os.path.join(settings["dir"], "*", "*.incr.aof")):
        if removed := trim_aof_trailing_zeros(path):
            print(f"Removed {removed} null bytes from the end of {path}.", flush=True)
    if clustered:
        ClusterNodeStartupGate(settings).wait_until_safe_to_start()
    else:
        SentinelGroupMember(settings).prepare_server_start()
    DataDirectory(settings).remove_files(SHUTDOWN_RECORD)


def record_replication_position(settings: Mapping[str, str]) -> None:
    """Record the replication position, which shows at the next start whether a replica is behind. Raises OperationError, OSError."""
    # systemd also runs this step after the server has died.
    if "MAINPID" in os.environ and (
        server := query_server_state(resolve_own_endpoint(settings), build_connection_options(settings))
    ):
        DataDirectory(settings).write_shutdown_record(startup_gate.ShutdownRecord(server.replication_id, server.offset))


def record_clean_shutdown(settings: Mapping[str, str]) -> None:
    """Complete the record if the server shut down cleanly. Raises OSError."""
    if (os.environ.get("EXIT_CODE"), os.environ.get("EXIT_STATUS")) == ("exited", "0"):
        directory = DataDirectory(settings)
        directory.write_shutdown_record(replace(directory.read_shutdown_record(), files=directory.list_data_files()))


def main() -> int:
    """Run the script and return the exit status."""
    steps: dict[str, Callable[[Mapping[str, str]], None]] = {
        "starting": prepare_server_start,
        "started": lambda settings: SentinelGroupMember(settings).record_start_and_supervise_sync(),
        "stopping": record_replication_position,
        "stopped": record_clean_shutdown,
        "sentinel": lambda settings: SentinelGroupMember(settings).write_sentinel_config(),
        "spare": lambda settings: SentinelGroupMember(settings).require_safe_sentinel_restart(),
    }
    if len(sys.argv) != 3 or sys.argv[1] not in steps:
        print(__doc__, file=sys.stderr)
        return 2
    _program, step, path = sys.argv
    try:
        with open(path, encoding="utf-8") as stream:
            steps[step](parse_config(stream.read(), path))
    except (OperationError, OSError) as error:
        print(f"valkey-yield {step}: {error}", file=sys.stderr)
        return os.EX_TEMPFAIL if step == "starting" and isinstance(error, OperationError) else 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
