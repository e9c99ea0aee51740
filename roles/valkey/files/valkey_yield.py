# SPDX-License-Identifier: Apache-2.0
"""Delay the startup of a Valkey primary that may have lost recent writes until a replica has been promoted.

    valkey-yield starting CONFIGURATION     run before the server starts
    valkey-yield stopped CONFIGURATION      run after the server exits; reads EXIT_CODE and EXIT_STATUS from systemd
    valkey-yield sentinel CONFIGURATION     generate the Sentinel configuration file before Sentinel starts
    valkey-yield spare CONFIGURATION        check that Sentinel can be restarted now; HOSTS_DOWN is the number of hosts that are down

Each instance's systemd unit runs the first two. `starting` also protects nodes.conf from a power failure, and repairs the AOF after one.
It logs in to the replicas as the replication user. In replication mode, it takes the server's role from the Sentinels.
"""

from __future__ import annotations

import array
import contextlib
import fcntl
import glob
import json
import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence

from ansible_collections.holdfast.persistence.plugins.module_utils.files.content import read_text, replace_file, sync
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey import replication
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import (
    Client,
    Endpoint,
    Fleet,
    Options,
    ValkeyError,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import identity, startup, yielding
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host.config import mode_of, parse_config
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.nodes import endpoints
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.sentinel import observe
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import Node, parse_info

# Clean shutdown marker in the data directory, removed at the next start. It is absent after a kill or power failure.
MARK = "shut-down"
NODES = "nodes.conf"
PROTECTED = "cluster/nodes.conf"
# There is no notification of an election, so the replicas are polled at this interval.
POLL_SECONDS = 0.2
ANSWER_SECONDS = 1.0
GROUP = "/etc/holdfast/valkey-yield.json"
SENTINEL_SETTINGS = "/etc/valkey/sentinel-holdfast.conf"
# Startup fails after this timeout so that it does not block the boot. systemd then retries.
ATTEMPT_SECONDS = 60
BLOCK_BYTES = 65536
# From linux/fs.h, for amd64 and arm64 (ioctl_iflags(2)).
FS_IOC_GETFLAGS, FS_IOC_SETFLAGS, FS_SYNC_FL = 0x80086601, 0x40086602, 0x8


def login(settings: Mapping[str, str], sentinel_port: int = 0) -> Options:
    """Return the connection options of the replication user."""
    return Options(
        username=settings.get("primaryuser"),
        password=settings.get("primaryauth"),
        tls=settings.get("tls-replication") == "yes",
        ca_cert=settings.get("tls-ca-cert-file"),
        client_cert=settings.get("tls-cert-file"),
        # A busy replica that is mistaken for a stopped one would lose its data to this server.
        timeout=ANSWER_SECONDS * (5 if sentinel_port else 1),
        sentinel_port=sentinel_port,
    )


def replication_info(endpoint: Endpoint, settings: Mapping[str, str]) -> dict[str, str]:
    """Return a server's INFO REPLICATION fields, or only `error` if it is unreachable."""
    try:
        with contextlib.closing(Client(endpoint, login(settings))) as client:
            return parse_info(client.call("INFO", "replication"))
    except ValkeyError as error:
        return {"error": str(error)}


def wait(successors: Sequence[Node], settings: Mapping[str, str]) -> str:
    """Wait until a replica has been promoted or none can be, and return a message describing the outcome."""
    patience = yielding.patience(settings)
    deadline = time.monotonic() + patience
    while True:
        replicas = {n.endpoint: replication_info(Endpoint(n.address, n.port), settings) for n in successors}
        if outcome := yielding.outcome(replicas, settings):
            return outcome
        if time.monotonic() > deadline:
            errors = "".join(f" ({info['error']})" for info in replicas.values() if "error" in info)
            return f"No replica was promoted within {patience:g} s{errors}. Starting with the local data."
        time.sleep(POLL_SECONDS)


def trim_zeros(path: str) -> int:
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
            os.ftruncate(stream.fileno(), end)
            os.fsync(stream.fileno())
    return size - end


def protect_nodes_file(directory: str) -> None:
    """Move nodes.conf to its own directory, leave a link to it, and make writes there synchronous. Raises OSError.

    Valkey 8.1.1 often replaces the file without fsync (clusterBeforeSleep), so a power failure can destroy it. New files inherit
    the attribute from their directory, which therefore must not hold the data.
    """
    link, path = os.path.join(directory, NODES), os.path.join(directory, PROTECTED)
    os.makedirs(os.path.dirname(path), mode=0o750, exist_ok=True)
    if not os.path.islink(link):
        # A new instance has no file yet, and an interrupted start may have moved it already.
        with contextlib.suppress(FileNotFoundError):
            os.replace(link, path)
        os.symlink(PROTECTED, link)
        sync(directory)
    descriptor, flags = os.open(os.path.dirname(path), os.O_RDONLY), array.array("i", [0])
    try:
        fcntl.ioctl(descriptor, FS_IOC_GETFLAGS, flags)
        flags[0] |= FS_SYNC_FL
        fcntl.ioctl(descriptor, FS_IOC_SETFLAGS, flags)
    except OSError as error:
        print(f"This file system does not support synchronous writes to {path}: {error.strerror}.", file=sys.stderr)
    finally:
        os.close(descriptor)


class Member:
    """A server in replication mode, with the Sentinel on its host. The methods raise Refusal and OSError."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        with open(GROUP, encoding="utf-8") as stream:
            declared = json.load(stream)
        self._settings, self._name = settings, declared["name"]
        self._node, *self._nodes = endpoints([declared["node"], *declared["nodes"]])
        self._fleet = Fleet(login(settings, declared["sentinel_port"]))

    def _path(self, name: str) -> str:
        return os.path.join(self._settings["dir"], name)

    def prepare_server(self, complete: bool) -> None:
        """Wait until the server can start, and generate its configuration. complete: every acknowledged write is on disk."""
        primary = self._await_primary(complete)
        print("Starting as the primary." if primary == self._node else f"Starting as a replica of {primary}.")
        text = f"include /etc/valkey/valkey-{self._node.port}.conf\n"
        text += "" if primary == self._node else f"replicaof {primary.address} {primary.port}\n"
        replace_file(f"/run/valkey-{self._node.port}/valkey.conf", text, mode=0o600)
        # A full disk must not prevent a restart.
        if not os.path.exists(self._path(startup.MEMBER)):
            replace_file(self._path(startup.MEMBER), "", mode=0o640)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._path(startup.FORCE))
            sync(self._settings["dir"])

    def _await_primary(self, complete: bool) -> Endpoint:
        deadline, logged = time.monotonic() + ATTEMPT_SECONDS, ""
        while True:
            member, forced = (os.path.exists(self._path(name)) for name in (startup.MEMBER, startup.FORCE))
            try:
                found = observe(self._fleet, self._nodes)
                return replication.primary_at_start(
                    found, self._node, complete=complete, empty=not member, forced=forced
                )
            except Refusal as error:
                if time.monotonic() > deadline:
                    raise
                if error.problem != logged:
                    logged = error.problem
                    print(f"Waiting: {logged}.", flush=True)
            time.sleep(POLL_SECONDS)

    def prepare_sentinel(self) -> None:
        """Generate the Sentinel configuration file."""
        path, myself = self._path(startup.STATE), Endpoint(self._node.address, self._fleet.options.sentinel_port)
        with open(SENTINEL_SETTINGS, encoding="utf-8") as stream:
            text = startup.sentinel_file(stream.read(), read_text(path), self._name, self._nodes, myself)
        replace_file(path, text, mode=0o600)

    def require_spare_sentinel(self) -> None:
        """Fail unless this Sentinel can be restarted safely."""
        replication.require_spare_sentinel(
            observe(self._fleet, self._nodes), self._node, int(os.environ.get("HOSTS_DOWN", "0"))
        )


def starting(settings: Mapping[str, str]) -> None:
    """Block until the server can start safely. Raises Refusal, OSError."""
    if clustered := mode_of(settings) == "cluster":
        protect_nodes_file(settings["dir"])
    for path in glob.glob(os.path.join(settings["dir"], "*", "*.incr.aof")):
        if removed := trim_zeros(path):
            print(f"Removed {removed} null bytes from the end of {path}.", flush=True)
    mark = os.path.join(settings["dir"], MARK)
    whole = yielding.kept_everything(settings, shut_down=os.path.exists(mark))
    nodes = read_text(os.path.join(settings["dir"], NODES))
    if not clustered:
        Member(settings).prepare_server(whole)
    elif not whole and not identity.problem(nodes) and (successors := yielding.successors(identity.view_of(nodes))):
        print(
            "This primary may have lost recent writes. Delaying startup until a replica has been promoted.", flush=True
        )
        print(wait(successors, settings))
    with contextlib.suppress(FileNotFoundError):
        os.unlink(mark)
        sync(settings["dir"])


def stopped(settings: Mapping[str, str]) -> None:
    """Create the marker file if the server shut down cleanly. Raises OSError."""
    if (os.environ.get("EXIT_CODE"), os.environ.get("EXIT_STATUS")) == ("exited", "0"):
        replace_file(os.path.join(settings["dir"], MARK), "", mode=0o640)


def main() -> int:
    """Run the script and return the exit status."""
    steps: dict[str, Callable[[Mapping[str, str]], None]] = {
        "starting": starting,
        "stopped": stopped,
        "sentinel": lambda settings: Member(settings).prepare_sentinel(),
        "spare": lambda settings: Member(settings).require_spare_sentinel(),
    }
    if len(sys.argv) != 3 or sys.argv[1] not in steps:
        print(__doc__, file=sys.stderr)
        return 2
    _program, step, path = sys.argv
    try:
        with open(path, encoding="utf-8") as stream:
            steps[step](parse_config(stream.read(), path))
    except (Refusal, OSError) as error:
        print(f"valkey-yield {step}: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
